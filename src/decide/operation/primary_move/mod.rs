//! A switchover between servers of a StatefulSet without an operator, without losing a row (safety D3, F2, F6).
//!
//! The old primary is made read-only first, and the next step comes when every replica has applied all of its transactions. The new primary
//! replicates from the old one until its promotion, also when other replicas already replicate from it: accounts that `read_only` does not
//! stop may still write on the old one. Each step is decided by what the servers report. In an abort the old primary is made writable
//! before anything else, because it depends on no other server.

mod back;
#[cfg(test)]
mod habits_tests;
pub mod logins;
mod obstacle;
pub mod routing;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::model::fact::Why;
use crate::model::gtid::{Errant, Gtid};
use crate::model::names::Ordinal;
use crate::model::replica::{Channel, IoThread};
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, service_at, source_of};

use super::action::{Action, PrimaryMove, SemiSyncWait};
use super::formation::server;
use super::plan::Step;

pub use obstacle::{
    PromotionObstacle, away, cannot_attach, cannot_lead, host_of, incomplete, needs_logs, remedies,
};
pub use routing::services;

use obstacle::{no_service, obstacle};
use routing::leading_to;

/// The time limit of a wait during which no client can write.
pub const AWAITED: Duration = Duration::from_secs(20);

impl PrimaryMove {
    /// From one server to another, with nothing begun.
    #[must_use]
    pub const fn new(from: Ordinal, to: Ordinal) -> Self {
        Self {
            from,
            to,
            services: Vec::new(),
            label: None,
            promoting: false,
            away: BTreeSet::new(),
            detached: Vec::new(),
            forfeited: BTreeSet::new(),
            semi_sync: None,
        }
    }

    /// The switchover from `from` to `to` that loses no row, together with the clients. The replicas in `away` are not waited for.
    ///
    /// # Errors
    /// A fact that is needed is not known. Inside of it: why it cannot be done here.
    pub fn of(
        seen: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        away: BTreeSet<Ordinal>,
    ) -> Result<Result<Self, PromotionObstacle>, Why> {
        let services = leading_to(seen, from)?;
        Ok(
            Self::without_services(seen, from, to, away).and_then(|primary_move| {
                if services.is_empty() {
                    Err(no_service(&seen.pod_name(from)))
                } else {
                    Ok(primary_move.moving(seen, services))
                }
            }),
        )
    }

    /// The same where clients find the primary by other means than a Service.
    ///
    /// # Errors
    /// Why it cannot be done here.
    pub fn without_services(
        seen: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        away: BTreeSet<Ordinal>,
    ) -> Result<Self, PromotionObstacle> {
        obstacle(seen, from, to, &away).map_or(
            Ok(Self {
                away,
                semi_sync: moved_semi_sync(seen, from, to),
                ..Self::new(from, to)
            }),
            Err,
        )
    }

    /// The same where the old primary does not respond.
    ///
    /// # Errors
    /// As [`Self::of`].
    pub fn of_failed(
        seen: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        external: bool,
    ) -> Result<Result<Self, PromotionObstacle>, Why> {
        let services = if external {
            Vec::new()
        } else {
            leading_to(seen, from)?
        };
        if services.is_empty() && !external {
            return Ok(Err(no_service(&seen.pod_name(from))));
        }
        Ok(Ok(Self::new(from, to).moving(seen, services)))
    }

    /// The steps of a failover, as foreseen. The Services are pointed to the new primary first: if the old one starts again in that
    /// moment, clients do not reach it.
    #[must_use]
    pub fn failed_over(&self, seen: &Snapshot) -> Vec<Step> {
        let others = seen.expected().map(|(ordinal, _)| ordinal);
        let others: Vec<Ordinal> = others
            .filter(|ordinal| {
                *ordinal != self.from && self.attaches(*ordinal) && server(seen, *ordinal).is_some()
            })
            .collect();
        let mut steps: Vec<Step> = self.lead(seen).ok().flatten().into_iter().collect();
        steps.push(self.promote(seen, self.to).without_return());
        steps.extend((!others.is_empty()).then(|| self.follow(seen, others)));
        steps.push(noted(seen, self.to, self.from));
        steps
    }

    /// The new server stays the primary, whatever state the others are in: `status` shows what is wrong with them.
    pub fn ended(&self, seen: &Snapshot) -> Result<Vec<Step>, String> {
        let new = asked(seen, self.to)?;
        if !is_writable(new) {
            return self.finish_promotion(seen);
        }
        self.may_be_writable(seen, self.to)?;
        let others: Vec<Ordinal> = seen
            .expected()
            .map(|(ordinal, _)| ordinal)
            .filter(|ordinal| self.attaches(*ordinal))
            .collect();
        // If no server replicates any more, none has the replication account.
        let told = others
            .iter()
            .any(|ordinal| server(seen, *ordinal).is_some_and(|other| !other.channels.is_empty()));
        let strays = |ordinal: Ordinal, other: &Server| {
            told && following(seen, ordinal, self.to) == Following::No
                && written_alone(other, new).is_none()
        };
        let follows: Vec<Ordinal> = others
            .into_iter()
            .filter(|ordinal| server(seen, *ordinal).is_some_and(|other| strays(*ordinal, other)))
            .collect();
        let mut steps = Vec::new();
        if !follows.is_empty() {
            steps.push(self.follow(seen, follows));
        }
        steps.extend(self.lead(seen)?);
        steps.push(noted(seen, self.to, self.from));
        Ok(steps)
    }

    /// Every replica had applied everything before the promotion began, so the promotion waits for no other server: no client can write
    /// now.
    fn finish_promotion(&self, seen: &Snapshot) -> Result<Vec<Step>, String> {
        self.may_be_writable(seen, self.to)?;
        Ok(vec![
            self.promote(seen, self.to),
            noted(seen, self.to, self.from),
        ])
    }

    /// Whether no other server is writable, so that this one may be.
    ///
    /// # Errors
    /// Which other server is writable.
    fn may_be_writable(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<(), String> {
        no_other_writable(seen, &[ordinal], ordinal)
    }

    /// Whether this server is to replicate from the new primary.
    #[must_use]
    pub fn attaches(&self, ordinal: Ordinal) -> bool {
        ordinal != self.to
            && self
                .detached
                .iter()
                .all(|(detached, _)| *detached != ordinal)
    }

    fn promote(&self, seen: &Snapshot, ordinal: Ordinal) -> Step {
        let pod = seen.pod_name(ordinal);
        let also = if self.semi_sync.is_some() {
            ", enable semi-synchronous replication,"
        } else {
            ""
        };
        let say = format!("promote {pod}: end its replication{also} and make it writable");
        Step::new(
            format!("promote {pod}"),
            say,
            Action::Promote {
                ordinal,
                semi_sync: self.semi_sync,
            },
        )
    }

    /// Notes that a server is being promoted.
    pub fn begins_to_promote(&mut self, ordinal: Ordinal) {
        self.promoting |= ordinal == self.to;
    }

    /// The first step.
    #[must_use]
    pub fn begun(&self, seen: &Snapshot) -> Step {
        let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
        let say = format!(
            "note in the journal that {new} is to replace {old}; the others can log in to {new} as replicas"
        );
        Step::new(
            format!("hand over to {new}"),
            say,
            Action::BeginPrimaryMove {
                primary_move: self.clone(),
            },
        )
    }

    /// The remaining steps.
    ///
    /// # Errors
    /// What is waited for, in words that follow "waiting: ".
    pub fn left(&self, seen: &Snapshot) -> Result<Vec<Step>, String> {
        let new = asked(seen, self.to)?;
        if self.promoting && !is_writable(new) {
            return self.finish_promotion(seen);
        }
        no_other_writable(seen, &[self.from, self.to], self.to)?;
        let old = asked(seen, self.from)?;
        let mut steps = Vec::new();
        match (is_writable(old), is_writable(new)) {
            (true, true) => {
                return Err(format!(
                    "{} and {} are both writable",
                    seen.pod_name(self.from),
                    seen.pod_name(self.to)
                ));
            }
            (_, true) => {}
            (_, false) if old.read_only => self.all_have_it(seen, old)?,
            (_, false) => steps.push(make_read_only(seen, self.from)),
        }
        let mut lead = self.lead(seen)?;
        steps.extend(lead.take_if(|_| self.replicates_through_service(seen)));
        let (follows, pending) = self.followers(seen)?;
        if !follows.is_empty() {
            steps.push(self.follow(seen, follows));
        } else if let Some(why) = pending.filter(|_| steps.is_empty() && !is_writable(new)) {
            return Err(why);
        }
        steps.extend(lead);
        if is_writable(new) {
            if let Some(errant) = written_alone(old, new) {
                let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
                return Err(format!(
                    "{old} has transactions that {new} lacks ({errant}): an account wrote there although it was read-only; after \
                     `operation abort`, which leaves {new} the primary, `status` shows what to do with them"
                ));
            }
        } else if let Some(errant) = written_alone(new, old) {
            let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
            return Err(format!(
                "{new} has transactions that {old} lacks ({errant}): the others would never get them"
            ));
        } else {
            steps.push(self.promote(seen, self.to));
        }
        steps.push(noted(seen, self.to, self.from));
        Ok(steps)
    }

    /// Whether the new primary is writable.
    #[must_use]
    pub fn is_promoted(&self, seen: &Snapshot) -> bool {
        server(seen, self.to).is_some_and(is_writable)
    }

    /// Whether the promotion has begun, or is complete.
    #[must_use]
    pub fn has_promoted(&self, seen: &Snapshot) -> bool {
        self.promoting || self.is_promoted(seen)
    }

    /// Whether two checks show no new transactions on the read-only server: some accounts can still write there. After the promotion, that
    /// does not matter any more.
    ///
    /// # Errors
    /// There are some.
    pub fn is_confirmed(&self, first: &Snapshot, second: &Snapshot) -> Result<(), String> {
        if self.has_promoted(second) {
            return Ok(());
        }
        let own = |server: &Server| -> Vec<Gtid> {
            server
                .gtid
                .binlog_state
                .0
                .iter()
                .copied()
                .filter(|gtid| gtid.server == server.server_id)
                .collect()
        };
        let closed = |seen| {
            server(seen, self.from)
                .filter(|server| server.read_only)
                .map(own)
        };
        match (closed(first), closed(second)) {
            (Some(before), Some(after)) if before != after => Err(format!(
                "an account still writes on {} although it is read-only",
                second.pod_name(self.from)
            )),
            _ => Ok(()),
        }
    }

    /// Whether every server has applied what the read-only old primary has logged. An empty position would prove nothing (V38).
    fn all_have_it(&self, seen: &Snapshot, old: &Server) -> Result<(), String> {
        let (had, source) = (&old.gtid.binlog_pos, seen.pod_name(self.from));
        // After a physical restore, the binary logs are empty until the first write.
        let has_written_nothing = old.binlog.enabled && old.gtid.current_pos.is_empty();
        if had.is_empty() && !has_written_nothing {
            return Err(format!("the GTID position of {source} is not known"));
        }
        if !had.is_where(&old.gtid.current_pos) {
            return Err(format!(
                "gtid_current_pos of {source} is not the last position in its binary log, so it could not continue from there"
            ));
        }
        for ordinal in self.others(seen, self.from) {
            let other = asked(seen, ordinal)?;
            if self.awaits(seen, ordinal) && !other.gtid.applied().covers(had) {
                return Err(format!(
                    "{} has not applied all that {source} has written",
                    seen.pod_name(ordinal)
                ));
            }
        }
        Ok(())
    }

    /// Whether this server must have applied everything before the promotion. A delayed replica gets the rest from the new primary.
    #[must_use]
    pub fn awaits(&self, seen: &Snapshot, ordinal: Ordinal) -> bool {
        ordinal == self.to
            || (ordinal != self.from
                && self.attaches(ordinal)
                && !server(seen, ordinal).is_some_and(Server::is_delayed))
    }

    /// All servers except this one, detached replicas, and those that still do not run.
    fn others(&self, seen: &Snapshot, but: Ordinal) -> Vec<Ordinal> {
        seen.expected()
            .map(|(ordinal, _)| ordinal)
            .filter(|ordinal| {
                *ordinal != but
                    && (*ordinal == self.to || self.attaches(*ordinal))
                    && !self.is_away(seen, *ordinal)
            })
            .collect()
    }

    /// Whether this replica ran no server when it was begun, and still runs none.
    #[must_use]
    pub fn is_away(&self, seen: &Snapshot, ordinal: Ordinal) -> bool {
        (self.away.contains(&ordinal) || self.forfeited.contains(&ordinal))
            && server(seen, ordinal).is_none()
    }

    /// The servers that must still be told to replicate from the new primary, and what prevents one that was told.
    fn followers(&self, seen: &Snapshot) -> Result<(Vec<Ordinal>, Option<String>), String> {
        let (mut follows, mut pending) = (Vec::new(), None);
        for ordinal in self.others(seen, self.to) {
            asked(seen, ordinal)?;
            match following(seen, ordinal, self.to) {
                Following::No => follows.push(ordinal),
                Following::Yes => {}
                Following::Waits(why) => drop(pending.get_or_insert(why)),
            }
        }
        Ok((follows, pending))
    }

    pub fn follow(&self, seen: &Snapshot, ordinals: Vec<Ordinal>) -> Step {
        let pods: Vec<String> = ordinals
            .iter()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect();
        let source = seen.pod_name(self.to);
        let say = format!("let {} replicate from {source}", pods.join(" and "));
        Step::new(
            format!("follow {source}"),
            say,
            Action::Follow {
                ordinals,
                source: self.to,
            },
        )
    }

    /// What the user should know before the switchover.
    #[must_use]
    pub fn note(&self, seen: &Snapshot) -> String {
        let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
        format!(
            "{} Scheduled events (`CREATE EVENT`) then run on {new}, and are disabled on {old}. Client connections to {old} are closed. Accounts that may write on a read-only server must not write meanwhile.",
            self.clients_note(seen)
        )
    }
}

/// What becomes of the replicas that run no server. `None`: there are none.
#[must_use]
pub fn away_note(
    seen: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    away: &BTreeSet<Ordinal>,
) -> Option<String> {
    let (name, old, new) = (&seen.target.name, seen.pod_name(from), seen.pod_name(to));
    let pods: Vec<String> = away.iter().map(|ordinal| seen.pod_name(*ordinal)).collect();
    let (run, is) = if pods.len() == 1 {
        ("does not respond", "it is")
    } else {
        ("do not respond", "they are")
    };
    (!pods.is_empty()).then(|| {
        format!(
            "{} {run}, and will replicate from {old} when {is} back: `kubectl mariadb switchover {name} --to {new}` then changes that to \
             {new}.",
            pods.join(" and ")
        )
    })
}

/// Whether no server but these is writable, so that `ordinal` may be.
fn no_other_writable(seen: &Snapshot, but: &[Ordinal], ordinal: Ordinal) -> Result<(), String> {
    let is_writable = |other: &Ordinal| {
        !but.contains(other) && server(seen, *other).is_some_and(|server| !server.read_only)
    };
    match seen.expected().map(|(other, _)| other).find(is_writable) {
        Some(other) => {
            let (other, ordinal) = (seen.pod_name(other), seen.pod_name(ordinal));
            Err(format!(
                "{other} is writable, so {ordinal} must not be; this continues when {other} is read-only"
            ))
        }
        None => Ok(()),
    }
}

fn asked(seen: &Snapshot, ordinal: Ordinal) -> Result<&Server, String> {
    server(seen, ordinal).ok_or_else(|| format!("{} does not respond", seen.pod_name(ordinal)))
}

/// Whether a server replicates from another one of the set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Following {
    Yes,
    /// It was not told to, or its replication was stopped by a statement and not by an error.
    No,
    /// It was told to, but does not replicate yet. In words that follow "waiting: ".
    Waits(String),
}

pub fn following(seen: &Snapshot, ordinal: Ordinal, source: Ordinal) -> Following {
    let mut channels = server(seen, ordinal)
        .into_iter()
        .flat_map(|server| &server.channels);
    let channel = channels.find(|channel| source_of(seen, ordinal, channel) == Source::Pod(source));
    match channel.filter(|channel| !was_stopped(channel) && !has_reached_itself(seen, channel)) {
        None => Following::No,
        Some(channel) if channel.runs() => Following::Yes,
        Some(channel) => {
            let (name, source) = (seen.pod_name(ordinal), seen.pod_name(source));
            Following::Waits(format!(
                "{name} does not replicate from {source} yet{}",
                channel.because()
            ))
        }
    }
}

/// Whether the IO thread has stopped because a Service, which is moved with a delay, still led to
/// the replica itself.
fn has_reached_itself(seen: &Snapshot, channel: &Channel) -> bool {
    const SAME_SERVER_ID: u32 = 1593;
    let error = channel
        .io_error
        .as_ref()
        .filter(|_| channel.io == IoThread::No);
    error.is_some_and(|error| error.code == SAME_SERVER_ID)
        && service_at(seen, &channel.source_host).is_some()
}

fn was_stopped(channel: &Channel) -> bool {
    let stopped = channel.io == IoThread::No || !channel.sql_running;
    stopped && channel.io_error.is_none() && channel.sql_error.is_none()
}

fn is_writable(server: &Server) -> bool {
    !server.read_only && server.channels.is_empty()
}

/// Makes a primary read-only.
pub fn make_read_only(seen: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    let say = format!(
        "make {pod} read-only, and wait until every replica has applied everything; until the promotion no client can write"
    );
    Step::new(
        format!("close {pod}"),
        say,
        Action::MakeReadOnly { ordinal },
    )
}

/// The settings that `to` gets from `from`, so that commits still wait for a replica. Where every server has semi-synchronous replication
/// enabled, nothing is changed: a later failover relies on that.
#[must_use]
pub fn moved_semi_sync(seen: &Snapshot, from: Ordinal, to: Ordinal) -> Option<SemiSyncWait> {
    let (old, new) = (server(seen, from)?, server(seen, to)?);
    let timeout_ms = old
        .semi_sync_timeout_ms
        .filter(|_| old.semi_sync.as_primary && !new.semi_sync.as_primary)?;
    Some(SemiSyncWait {
        timeout_ms,
        after_sync: old.semi_sync.after_sync,
    })
}

fn noted(seen: &Snapshot, ordinal: Ordinal, from: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    Step::new(
        format!("note {pod}"),
        format!("note in the journal that {pod} is the primary"),
        Action::FinishPrimaryMove {
            ordinal,
            from: Some(from),
        },
    )
}

/// What a server has written itself and another one lacks. Transactions of other servers may have arrived since the other one was asked.
pub fn written_alone(server: &Server, other: &Server) -> Option<Errant> {
    server
        .errant_against(other)
        .into_iter()
        .find(|errant| errant.server == server.server_id)
}
