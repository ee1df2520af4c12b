//! Keeps the time short in which no client can write. From the moment when the old primary becomes read-only, or its pod is deleted, until
//! the new one is promoted, only connections are used that were opened before, and the cluster is not checked. The changes are those of
//! [`crate::decide::operation::primary_move`], so that its steps can continue wherever this stops.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use tokio::time::{sleep, timeout};

use crate::api::writes::Denied;
use crate::carry_out::act::Hands;
use crate::carry_out::drain::release;
use crate::carry_out::events::disable;
use crate::carry_out::follow::{FollowStatements, LoginCheck, promotion};
use crate::carry_out::journal::Held;
use crate::carry_out::relay_log;
use crate::carry_out::server::{BRIEFLY, Connection, READ_ONLY_DELAY};
use crate::decide::operation::action::{Action, PrimaryMove, SemiSyncWait};
use crate::decide::operation::formation::server;
use crate::decide::operation::journal::Operation;
use crate::decide::operation::learned::Learned;
use crate::decide::operation::plan::{Plan, Step};
use crate::decide::operation::switchover::failover::surplus;
use crate::decide::operation::task::Task;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;
use crate::observe::activity::long_statements;

use super::steps::{begin, unwritten};
use super::{OperationEnd, OperationEvent, Run};

/// How long the other servers may take to apply the rest, and to connect to the new primary.
const FOLLOWS: Duration = Duration::from_secs(3);
/// How often the connections to the old primary are closed, and the pause between.
const ROUNDS: u32 = 3;
const PAUSE: Duration = Duration::from_millis(500);
/// Whether a replica is connected to its source and applies what comes from there.
const REPLICATES: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'SLAVE_RUNNING'";
/// What a server has logged, and from where it would continue as a replica.
const POSITION: &str = "SELECT @@GLOBAL.gtid_binlog_pos, @@GLOBAL.gtid_current_pos";

/// A connection to each server, and the statements by which the others will replicate from the new primary.
struct SwitchConnections {
    old: Ordinal,
    new: Ordinal,
    semi_sync: Option<SemiSyncWait>,
    connections: BTreeMap<Ordinal, Connection>,
    followings: BTreeMap<Ordinal, FollowStatements>,
}

impl Run<'_> {
    /// Carries out the steps of `plan` up to the promotion; the first of them was begun. The others follow after the next check.
    pub(super) async fn switch(
        &self,
        held: &mut Held<'_>,
        seen: &Snapshot,
        plan: &Plan,
        primary_move: &PrimaryMove,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<Result<Learned, Denied>, OperationEnd> {
        let hands = self.hands(held);
        let mut servers = match SwitchConnections::open(
            &hands,
            seen,
            primary_move,
            LoginCheck::Required,
            |ordinal| !primary_move.is_away(seen, ordinal),
        )
        .await
        {
            Ok(servers) => servers,
            Err(denied) => return Ok(Err(denied)),
        };
        if let Err(denied) = servers.is_idle(seen).await {
            return Ok(Err(denied));
        }
        let began = Instant::now();
        if let Err(denied) = servers.close().await {
            return Ok(Err(denied));
        }
        let followed = timeout(3 * FOLLOWS, servers.follow(&hands, seen, primary_move)).await;
        if !matches!(followed, Ok(true)) {
            return Ok(Ok(Learned::default()));
        }
        if !self.promote(held, &mut servers, plan, tell).await? {
            return Ok(Ok(Learned::default()));
        }
        let unwritable = began.elapsed();
        servers.release().await;
        Ok(Ok(Learned {
            unwritable: Some(unwritable),
            ..Learned::default()
        }))
    }

    /// The same if the old primary does not run, or is fenced by the first step of `plan`: when the new one has applied
    /// everything, the Services select it, it is promoted, and the replicas replicate from it.
    pub(super) async fn replace(
        &self,
        held: &mut Held<'_>,
        seen: &Snapshot,
        plan: &Plan,
        primary_move: &PrimaryMove,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<Result<Learned, Denied>, OperationEnd> {
        let hands = self.hands(held);
        let responds =
            |ordinal: Ordinal| ordinal != primary_move.from && server(seen, ordinal).is_some();
        let fence = plan
            .steps
            .first()
            .filter(|step| matches!(step.act, Action::Fence { .. }));
        let fencing = async {
            match fence {
                Some(step) => hands.act(&step.act, seen, false).await.map(drop),
                None => Ok(()),
            }
        };
        let opening =
            SwitchConnections::open(&hands, seen, primary_move, LoginCheck::BestEffort, responds);
        let all = async {
            tokio::join!(
                Box::pin(fencing),
                opening,
                hands.keep_source(seen, primary_move.to)
            )
        };
        let (fenced, servers, kept) = self.beating(held, all).await?;
        if let Err(denied) = fenced {
            return Ok(Err(denied));
        }
        let mut servers = match servers {
            Ok(servers) => servers,
            Err(denied) => return Ok(Err(denied)),
        };
        // Only now the old primary is certain to send nothing more. The next check waits for the relay log, or elects another replica.
        if timeout(2 * FOLLOWS, servers.has_all(seen, primary_move)).await != Ok(Some(true)) {
            let pod = seen.pod_name(primary_move.to);
            return Ok(Err(Denied::Busy(format!(
                "{pod} has not yet applied everything that the replicas have received"
            ))));
        }
        // Clients first: if the old primary starts again now, they do not reach it.
        let services = match primary_move.unled(seen) {
            Ok(services) => services,
            Err(why) => return Ok(Err(Denied::Lost(why))),
        };
        if let Err(denied) = hands
            .lead(
                seen,
                &services,
                primary_move.label.as_ref(),
                (primary_move.from, primary_move.to),
                false,
            )
            .await
        {
            return Ok(Err(denied));
        }
        if let Some(Operation {
            task: Task::Switchover(own),
            ..
        }) = &mut held.journal.current
        {
            // Written with the next change.
            own.keeps_source(kept.is_ok());
        }
        if self.promote(held, &mut servers, plan, tell).await? {
            // The next check shows which servers do not replicate yet.
            let _ = timeout(FOLLOWS, servers.told_to_follow()).await;
            servers.connections.into_values().for_each(Connection::end);
        }
        Ok(Ok(Learned::default()))
    }

    /// Whether the new primary accepts writes now. The journal is written first: from then on, the operation is irreversible.
    async fn promote(
        &self,
        held: &mut Held<'_>,
        servers: &mut SwitchConnections,
        plan: &Plan,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<bool, OperationEnd> {
        let steps = up_to_promotion(plan);
        let at = held.now();
        held.write(|journal| steps.iter().for_each(|step| begin(journal, step, at)))
            .await
            .map_err(unwritten)?;
        // If the process was suspended since the write, another client may have taken over (safety E1).
        if held.age() > self.pace.silence / 2 || !servers.promote().await {
            return Ok(false);
        }
        let total = held
            .journal
            .current
            .as_ref()
            .map_or(0, |operation| operation.plan.steps.len())
            .max(plan.steps.len());
        for (number, step) in steps.iter().enumerate() {
            tell(&OperationEvent::Begins {
                number: total + 2 - plan.steps.len() + number,
                total,
                step,
            });
        }
        Ok(true)
    }
}

/// The steps after the first one, the promotion the last of them.
fn up_to_promotion(plan: &Plan) -> Vec<Step> {
    let last = plan
        .steps
        .iter()
        .position(|step| matches!(step.act, Action::Promote { .. }))
        .unwrap_or_default();
    plan.steps.iter().take(last + 1).skip(1).cloned().collect()
}

impl SwitchConnections {
    /// Opens connections to the servers that `which` selects.
    async fn open(
        hands: &Hands<'_>,
        seen: &Snapshot,
        primary_move: &PrimaryMove,
        check: LoginCheck,
        which: impl Fn(Ordinal) -> bool,
    ) -> Result<Self, Denied> {
        let (old, new) = (primary_move.from, primary_move.to);
        let all = seen
            .expected()
            .map(|(ordinal, _)| ordinal)
            .filter(|ordinal| which(*ordinal));
        let ready = all.map(async |ordinal| {
            let following = async {
                if primary_move.attaches(ordinal) {
                    let services = &primary_move.services;
                    hands
                        .following(seen, (ordinal, new), services, check)
                        .await
                        .map(Some)
                } else {
                    Ok(None)
                }
            };
            let (connection, following) =
                tokio::try_join!(hands.connect_to_channel(seen, ordinal), following)?;
            Ok::<_, Denied>((ordinal, connection, following))
        });
        let (mut connections, mut followings) = (BTreeMap::new(), BTreeMap::new());
        for (ordinal, connection, following) in try_join_all(ready).await? {
            connections.insert(ordinal, connection);
            followings.extend(following.map(|following| (ordinal, following)));
        }
        Ok(Self {
            old,
            new,
            semi_sync: primary_move.semi_sync,
            connections,
            followings,
        })
    }

    async fn tell(
        &mut self,
        ordinal: Ordinal,
        statements: &[impl AsRef<str>],
    ) -> Result<(), Denied> {
        let lost = || Denied::Lost("there is no connection".to_owned());
        let connection = self.connections.get_mut(&ordinal).ok_or_else(lost)?;
        for statement in statements {
            connection.tell(statement.as_ref()).await?;
        }
        Ok(())
    }

    /// Whether no statement on the old primary would block every write. Otherwise the switchover waits; clients can still write.
    async fn is_idle(&mut self, seen: &Snapshot) -> Result<(), Denied> {
        let pod = seen.pod_name(self.old);
        let Some(connection) = self.connections.get_mut(&self.old) else {
            return Ok(());
        };
        match long_statements(connection, &pod).await? {
            told if told.is_empty() => Ok(()),
            told => Err(Denied::Busy(told.join("; "))),
        }
    }

    /// Makes the old primary read-only. Clients that may write there all the same have to connect anew, and reach the new one.
    async fn close(&mut self) -> Result<(), Denied> {
        let old = self.old;
        let closing = async {
            self.tell(old, &[BRIEFLY, "SET GLOBAL read_only = ON"])
                .await?;
            let Some(connection) = self.connections.get_mut(&old) else {
                return Ok(());
            };
            disable(connection).await;
            release(connection).await
        };
        match timeout(READ_ONLY_DELAY + FOLLOWS, closing).await {
            Ok(closed) => closed,
            Err(_) => Err(Denied::Lost(
                "no response to `SET GLOBAL read_only = ON`".to_owned(),
            )),
        }
    }

    /// The last transactions in the binary log of the old primary. `None`: unknown, or it could not continue as a replica from there.
    async fn position(&mut self) -> Option<GtidList> {
        let rows = self
            .connections
            .get_mut(&self.old)?
            .tell(POSITION)
            .await
            .ok()?;
        let [logged, current] = rows.first()?.as_slice() else {
            return None;
        };
        let read = |value: &Option<String>| {
            value
                .as_deref()
                .unwrap_or_default()
                .parse::<GtidList>()
                .ok()
        };
        let (logged, current) = (read(logged)?, read(current)?);
        // An empty position would be reached at once.
        (!logged.is_empty() && logged.is_where(&current)).then_some(logged)
    }

    /// Whether all others have applied everything and replicate from the new primary, also the old one, and the Services select it.
    async fn follow(
        &mut self,
        hands: &Hands<'_>,
        seen: &Snapshot,
        primary_move: &PrimaryMove,
    ) -> bool {
        let Some(had) = self.position().await else {
            return false;
        };
        let applied = format!("SELECT MASTER_GTID_WAIT('{had}', {})", FOLLOWS.as_secs());
        if !self
            .all_say(|ordinal| primary_move.awaits(seen, ordinal), &applied, "0")
            .await
        {
            return false;
        }
        let led = hands.lead(
            seen,
            &primary_move.services,
            primary_move.label.as_ref(),
            (primary_move.from, primary_move.to),
            false,
        );
        let is_changed = if self
            .followings
            .values()
            .any(FollowStatements::awaits_service)
        {
            led.await.is_ok() && self.told_to_follow().await.is_ok()
        } else {
            tokio::try_join!(self.told_to_follow(), led).is_ok()
        };
        if !is_changed {
            return false;
        }
        let until = Instant::now() + FOLLOWS;
        while !self
            .all_say(|ordinal| primary_move.attaches(ordinal), REPLICATES, "ON")
            .await
        {
            if Instant::now() >= until {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        // Some accounts can write on a read-only server.
        self.position().await == Some(had)
    }

    /// The state of the replication of a server now.
    async fn channel(&mut self, ordinal: Ordinal) -> Option<Channel> {
        relay_log::channel(self.connections.get_mut(&ordinal)?)
            .await
            .ok()
    }

    /// Whether no replica has received more than the new primary, except for accepted losses. `None`: a server did not say.
    async fn has_most(&mut self, seen: &Snapshot, primary_move: &PrimaryMove) -> Option<bool> {
        let position = self
            .channel(self.new)
            .await?
            .gtid_io_pos
            .furthest(&server(seen, self.new)?.gtid.slave_pos);
        let counts = |ordinal: &Ordinal| {
            *ordinal != primary_move.to
                && !primary_move.forfeited.contains(ordinal)
                && upstream(seen, *ordinal).is_some()
        };
        for ordinal in self
            .connections
            .keys()
            .copied()
            .filter(counts)
            .collect::<Vec<_>>()
        {
            if !surplus(
                server(seen, ordinal)?,
                &self.channel(ordinal).await?.gtid_io_pos,
                &position,
            )
            .is_empty()
            {
                return Some(false);
            }
        }
        Some(true)
    }

    /// Whether the new primary has applied everything that any replica has received. `None`: a server did not say.
    async fn has_all(&mut self, seen: &Snapshot, primary_move: &PrimaryMove) -> Option<bool> {
        Some(
            self.has_most(seen, primary_move).await?
                && relay_log::apply(self.connections.get_mut(&self.new)?)
                    .await
                    .ok()?,
        )
    }

    /// Makes all others replicate from the new primary.
    async fn told_to_follow(&mut self) -> Result<(), Denied> {
        let followings = &self.followings;
        let told = self
            .connections
            .iter_mut()
            .filter_map(|(ordinal, connection)| {
                let following = followings.get(ordinal)?;
                Some(following.tell(connection))
            });
        try_join_all(told).await.map(drop)
    }

    /// Whether every server that `which` selects returns this value.
    async fn all_say(
        &mut self,
        which: impl Fn(Ordinal) -> bool,
        statement: &str,
        expected: &str,
    ) -> bool {
        let others = self
            .connections
            .iter_mut()
            .filter(|(ordinal, _)| which(**ordinal));
        let answers = join_all(others.map(|(_, connection)| connection.tell(statement))).await;
        answers.into_iter().all(|rows| {
            rows.is_ok_and(|rows| {
                rows.first()
                    .and_then(|row| row.first()?.as_deref())
                    .is_some_and(|value| value == expected)
            })
        })
    }

    /// Whether the new primary accepts writes now.
    async fn promote(&mut self) -> bool {
        matches!(
            timeout(FOLLOWS, self.tell(self.new, &promotion(self.semi_sync))).await,
            Ok(Ok(()))
        )
    }

    /// Closes the connections of clients to the old primary: they would otherwise stay on a server that is read-only now. Until every node
    /// knows the new endpoint of the Service, some connect to it again.
    async fn release(mut self) {
        for round in 0..ROUNDS {
            if round > 0 {
                sleep(PAUSE).await;
            }
            if let Some(old) = self.connections.get_mut(&self.old) {
                let _ = timeout(FOLLOWS, release(old)).await;
            }
        }
        self.connections.into_values().for_each(Connection::end);
    }
}
