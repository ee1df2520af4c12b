//! Starts the servers on their new data, in their former roles.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::alone::is_alone;
use crate::decide::operation::bootstrapping::{
    afterwards, begin_again, bootstrapping, onward, second_cluster,
};
use crate::decide::operation::formation::{Formation, lead_to, make_writable, server};
use crate::decide::operation::gates::{JOIN, wait};
use crate::decide::operation::memo::{Memo, Recovery};
use crate::decide::operation::plan::{Decision, Refusal, Step};
use crate::decide::operation::procedure::Procedure as _;
use crate::decide::operation::recover;
use crate::decide::operation::stopped::BootstrapNode;
use crate::decide::operation::writable::starts_writable;
use crate::decide::rules::operations::CHANGED_OUTSIDE;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// The id of the first step.
const START: &str = "start on the new data";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FormerRoles {
    pub is_galera: bool,
    /// A new one, so that no volume with old data can join by IST.
    pub state_uuid: Uuid,
    /// `None`: the replicas show it when they run again.
    pub primary: Option<Ordinal>,
    /// The servers that accepted writes before.
    pub writable: BTreeSet<Ordinal>,
}

impl FormerRoles {
    pub(super) fn starts(step: &Step) -> bool {
        step.id == START
    }

    pub(super) fn primary(&self, seen: &Snapshot) -> Option<Ordinal> {
        match Topology::of(seen) {
            Topology::Replication {
                primary: Primary::Pod(primary),
            } => self.primary.or(Some(primary)),
            _ => self.primary,
        }
    }

    /// Every step from the range `now` to the running cluster.
    pub(super) fn forecast(&self, seen: &Snapshot, memo: &Memo, now: Range) -> Vec<Step> {
        let steps = if self.is_galera {
            self.bootstrap(seen, memo, now)
        } else {
            vec![start_all(memo, now)]
        };
        [steps, restoring_fields(seen, memo)].concat()
    }

    /// The same before the state files show whether this is a Galera cluster. The user confirms the steps of both kinds, so that the
    /// restore does not stop halfway for another confirmation.
    pub(super) fn forecast_for_any_kind(
        &self,
        seen: &Snapshot,
        memo: &Memo,
        now: Range,
    ) -> Vec<Step> {
        let mut steps = self.bootstrap(seen, memo, now);
        for step in &mut steps {
            step.say = if Self::starts(step) {
                format!(
                    "{}; or, if the state files are those of Galera, {}",
                    start_all(memo, now).say,
                    step.say
                )
            } else {
                format!("only with Galera: {}", step.say)
            };
        }
        [steps, restoring_fields(seen, memo)].concat()
    }

    fn bootstrap(&self, seen: &Snapshot, memo: &Memo, now: Range) -> Vec<Step> {
        let bootstrap_node = BootstrapNode {
            ordinal: Ordinal(memo.range.start),
            state_uuid: self.state_uuid,
        };
        let say = format!(
            "use {} as the bootstrap node, with a new state UUID: other members take an SST",
            seen.pod_name(bootstrap_node.ordinal)
        );
        let elect = memo
            .bootstrap_node
            .is_none()
            .then(|| Step::new(START, say, Action::Elect { bootstrap_node }));
        elect
            .into_iter()
            .chain(bootstrapping(
                seen,
                &without_files(memo),
                bootstrap_node,
                now,
            ))
            .collect()
    }

    /// What to do from the first of these steps on.
    pub(super) fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let now = Range::of(&seen.objects.stateful_set);
        let from_the_start = || Decision::Done.then(self.forecast(seen, memo, now));
        if !self.is_galera {
            return Ok(if now == memo.range {
                self.replicating(seen).then(afterwards(seen, memo))
            } else {
                from_the_start()
            });
        }
        // The bootstrap pod has ended early, and clients may have written: from then on this is a recovery (safety A8).
        if memo.recovery.elects() {
            return recover::Recovering.decide(seen, memo);
        }
        if let Some(stray) = &memo.stray {
            return Ok(Decision::Refuse(second_cluster(seen, stray)));
        }
        Ok(
            match memo
                .bootstrap_node
                .and_then(|bootstrap_node| onward(seen, &without_files(memo), bootstrap_node, now))
            {
                Some(decision) => decision,
                None if memo.bootstrapped => Decision::Done.then(begin_again(memo, None)),
                None => from_the_start(),
            },
        )
    }

    /// The refusal if another server has become the primary while the backup was staged.
    pub(super) fn moved(&self, seen: &Snapshot) -> Option<Refusal> {
        let Topology::Replication {
            primary: Primary::Pod(now),
        } = Topology::of(seen)
        else {
            return None;
        };
        let summary = format!(
            "{} has become the primary during this restore: abort it, and run it again",
            seen.pod_name(now)
        );
        (self.primary? != now).then(|| {
            Refusal::new(&CHANGED_OUTSIDE, summary)
                .plugin(&format!("operation abort {}", seen.target.name))
        })
    }

    /// In an abort, while the servers start on their old data. `None`: clients can write as before.
    pub(super) fn as_before(&self, seen: &Snapshot) -> Option<Decision> {
        let primary = self
            .primary
            .filter(|primary| self.writable.contains(primary))?;
        let waits = server(seen, primary).is_none_or(|server| server.read_only)
            || seen
                .expected()
                .any(|(_, member)| member.server.known().is_err());
        self.correction(seen, primary)
            .map(|step| Decision::Done.then([step]))
            .or_else(|| waits.then(|| wait("the servers are starting", JOIN)))
    }

    fn replicating(&self, seen: &Snapshot) -> Decision {
        let Some(primary) = self.primary(seen) else {
            return wait("no replica shows yet which server is the primary", JOIN);
        };
        if let Some(step) = self.correction(seen, primary) {
            return Decision::Done.then([Step {
                unasked: true,
                ..step
            }]);
        }
        // Clients write again, so replicas may lag.
        match (Formation::Replication {
            primary,
            writable: true,
        })
        .within(seen, &BTreeSet::new(), u64::MAX)
        {
            Ok(()) => Decision::Done,
            Err(why) => wait(why, JOIN),
        }
    }

    /// What the configuration of a server does not restore at its start.
    fn correction(&self, seen: &Snapshot, primary: Ordinal) -> Option<Step> {
        let source = server(seen, primary).filter(|server| server.channels.is_empty())?;
        let replicas = || {
            seen.objects
                .stateful_set
                .wanted()
                .filter(|ordinal| *ordinal != primary)
        };
        for (ordinal, replica) in
            replicas().filter_map(|ordinal| Some((ordinal, server(seen, ordinal)?)))
        {
            let (pod, stays_writable) = (
                seen.pod_name(ordinal),
                self.writable.contains(&ordinal) && starts_writable(seen, ordinal),
            );
            if !replica.read_only && !stays_writable {
                let say = format!("make {pod} read-only");
                return Some(Step::new(
                    say.clone(),
                    say,
                    Action::MakeReadOnly { ordinal },
                ));
            }
            let is_idle = |channel: &Channel| {
                channel.is_stopped() && channel.io_error.is_none() && channel.sql_error.is_none()
            };
            if replica.channels.iter().all(is_idle) && lead_to(seen, primary).is_ok() {
                let say = format!("start replication on {pod}");
                return Some(Step::new(
                    say.clone(),
                    say,
                    Action::Follow {
                        ordinals: vec![ordinal],
                        source: primary,
                    },
                ));
            }
        }
        let all_follow = replicas()
            .all(|ordinal| server(seen, ordinal).is_some() && lead_to(seen, primary).is_ok());
        (source.read_only && all_follow).then(|| make_writable(seen, primary))
    }
}

/// The start of servers without Galera.
fn start_all(memo: &Memo, now: Range) -> Step {
    let say = "start all servers, and make the primary writable when all replicas follow it";
    Step {
        undo: None,
        ..Step::range(START, say, now, memo.range)
    }
}

/// The last steps, as they will be when `whenScaled` is Retain.
fn restoring_fields(seen: &Snapshot, memo: &Memo) -> Vec<Step> {
    if seen.objects.stateful_set.deletes_claims_when_scaled {
        vec![Step::restore_when_scaled()]
    } else {
        afterwards(seen, memo)
    }
}

/// The state files that were read are replaced. A single member still requires their directory.
fn without_files(memo: &Memo) -> Memo {
    if is_alone(memo) {
        memo.clone()
    } else {
        Memo {
            recovery: Recovery::default(),
            ..memo.clone()
        }
    }
}
