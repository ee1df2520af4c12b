//! `switchover`: another server becomes the primary, as planned, and its clients come with it. No acknowledged row is lost.
//!
//! A plain replicating set is moved server by server ([`super::primary_move`]). mariadb-operator moves the primary of its clusters itself,
//! told by their object ([`operated`]). Every member of a Galera cluster is writable, so only the clients move ([`writer`]). If the
//! server that is asked for is the primary already, those that do not replicate from it are told to ([`strays`]).

mod candidates;
pub mod failover;
pub mod outcome;
pub(super) mod refusals;
pub mod scorecard;
mod settlement;
mod strays;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::rules::primary as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::action::{Action, PrimaryMove};
use super::beginning::Beginning;
use super::formation::{Formation, server};
use super::gates::{AGREE, wait};
use super::goal::Goal;
use super::learned::Learned;
use super::manager::{self, switchover as operated};
use super::memo::Memo;
use super::plan::{Begun, Decision, Loss, Plan, Refusal, Step};
use super::primary_move::{AWAITED, away, away_note, routing, written_alone};
use super::procedure::{Completion, Inquiry, Procedure};
use super::stopped::Stopped;
use refusals::{cannot, no_role};

/// What is asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promotion {
    /// The pod that becomes the primary; `None`: the best one.
    pub to: Option<String>,
    /// The pod that must be the primary now.
    pub expected: Option<String>,
    /// How many seconds a replica may be behind.
    pub max_lag: u64,
    /// The user moves the clients.
    pub external: bool,
    /// How many seconds the clients of a Galera member may take to leave it. `None`: they may stay.
    pub drain: Option<u64>,
}

impl Promotion {
    /// The flags, as they are typed.
    pub(super) fn flags(&self) -> String {
        let to = self
            .to
            .as_ref()
            .map_or_else(String::new, |pod| format!(" --to {pod}"));
        let expected = self
            .expected
            .as_ref()
            .map_or_else(String::new, |pod| format!(" --expected-primary {pod}"));
        let external = if self.external {
            " --routing external"
        } else {
            ""
        };
        let drain = self
            .drain
            .map_or_else(String::new, |seconds| format!(" --drain {seconds}s"));
        format!("{to}{expected}{external}{drain}")
    }
}

/// What the journal stores about a switchover or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Switchover {
    pub from: Ordinal,
    pub to: Ordinal,
    pub way: SwitchoverMethod,
    /// The switchover between the servers of a plain StatefulSet, once it has begun.
    #[serde(default, rename = "handover")]
    pub primary_move: Option<PrimaryMove>,
    /// The new server is the primary, or mariadb-operator was told to promote it.
    #[serde(default)]
    pub moved: bool,
    /// Replicas that ran no server meanwhile.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub away: BTreeSet<Ordinal>,
    /// For how long no client could write.
    #[serde(default)]
    pub unwritable_ms: Option<u64>,
    /// Of a failover.
    #[serde(default)]
    pub failed: Option<FailedPrimary>,
    /// When the promotion was begun.
    #[serde(default)]
    pub promoted: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Drain>,
    /// The evidence disagreed about the primary, and the user has named it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub settles_dispute: bool,
}

/// The clients of a Galera member have to leave it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    /// The time for their transactions.
    pub seconds: u64,
    #[serde(default)]
    pub done: bool,
}

/// The old primary, which did not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedPrimary {
    /// uid of its pod; `None`: there was no pod.
    pub pod: Option<String>,
    /// The node of that pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The new primary has kept what it replicated from: with that account the old one can replicate from it.
    #[serde(default)]
    pub keeps_source: bool,
    /// It responded, but no replica could connect to it.
    #[serde(default)]
    pub isolated: bool,
    /// The replicas that were left as they are ([`PrimaryMove::detached`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detached: Vec<(Ordinal, String)>,
    /// Another replica than the confirmed one had received most in the end.
    #[serde(default)]
    pub reelected: bool,
    /// What the user has accepted to lose.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
}

/// What is changed, and by whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SwitchoverMethod {
    /// The servers of a plain StatefulSet are changed. `external`: the user moves the clients.
    Servers { external: bool },
    /// Only these Services of a Galera cluster are changed.
    Services { names: Vec<String> },
    /// mariadb-operator does the switchover.
    Operator {},
    /// `to` is the primary already: servers that do not replicate from it are told to.
    Strays,
}

pub(super) fn begin(asked: &Promotion, seen: &Snapshot) -> Result<Beginning<Switchover>, Why> {
    let name = &seen.target.name;
    let to = match asked_for(seen, asked.to.as_ref()) {
        Ok(to) => to,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    // With `--expected-primary`, the user relies on a primary that is certain.
    if let Some(chosen) = to.filter(|_| is_plain(seen) && asked.expected.is_none())
        && let Some(beginning) = settlement::begin(seen, chosen)?
    {
        return Ok(beginning);
    }
    let from = match primary(seen, to)? {
        Ok(from) => from,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    let pod = seen.pod_name(from);
    if let Some(expected) = asked.expected.as_ref().filter(|expected| **expected != pod) {
        let refusal = Refusal::new(
            &rules::OTHER_PRIMARY,
            format!("the primary of {name} is {pod}, not {expected}"),
        );
        return Ok(Beginning::Refuse(refusal.plugin(&format!("status {name}"))));
    }
    let is_plain = is_plain(seen);
    if to == Some(from) {
        let already = || {
            Ok(Beginning::Nothing(format!(
                "{pod} is the primary of {name} already"
            )))
        };
        return if is_plain {
            strays::begin(seen, from)
        } else {
            already()
        };
    }
    if let Err(why) = in_step(seen, from, &left_out(seen, from, to), asked.max_lag) {
        let summary =
            format!("{pod} stays the primary of {name}: not every server has caught up with it");
        let refusal = Refusal::new(&rules::NOT_IN_STEP, summary)
            .may_pass()
            .because([why])
            .plugin(&format!("status {name}"));
        return Ok(Beginning::Refuse(refusal));
    }
    let switchover = if manager::sets_roles(seen) {
        let chosen = candidates::choose(seen, from, to, asked)?;
        operated::is_ready(seen)
            .and(chosen)
            .map(|to| Switchover::new(from, to, SwitchoverMethod::Operator {}))
    } else if is_plain {
        candidates::choose(seen, from, to, asked)?.map(|to| {
            Switchover::new(
                from,
                to,
                SwitchoverMethod::Servers {
                    external: asked.external,
                },
            )
        })
    } else {
        writer::begin(seen, from, to)
    };
    Ok(match switchover {
        Ok(mut switchover) => {
            let is_galera = Topology::of(seen) == Topology::Galera;
            switchover.drain = asked.drain.filter(|_| is_galera).map(|seconds| Drain {
                seconds,
                done: false,
            });
            Beginning::of(seen, switchover)
        }
        Err(refusal) => Beginning::Refuse(refusal),
    })
}

/// The ordinal of the pod that the user names.
fn asked_for(seen: &Snapshot, pod: Option<&String>) -> Result<Option<Ordinal>, Refusal> {
    let set = &seen.objects.stateful_set;
    let Some(pod) = pod else { return Ok(None) };
    if let Some(ordinal) =
        Ordinal::of_pod(&seen.target.name, pod).filter(|ordinal| set.wants(*ordinal))
    {
        return Ok(Some(ordinal));
    }
    let pods: Vec<String> = set.wanted().map(|ordinal| seen.pod_name(ordinal)).collect();
    let refusal = Refusal::new(
        &rules::CANNOT_LEAD,
        format!("{pod} is not a pod of {}", set.name),
    );
    Err(refusal.because([format!("its pods: {}", pods.join(", "))]))
}

/// The primary. Of independent servers, it is the writable one that the user names.
///
/// # Errors
/// A fact that is needed is not known. Inside of it: there is none.
fn primary(seen: &Snapshot, named: Option<Ordinal>) -> Result<Result<Ordinal, Refusal>, Why> {
    let topology = Topology::of(seen);
    let is_meant = |ordinal: &Ordinal| {
        let leads = server(seen, *ordinal)
            .is_some_and(|server| !server.read_only && server.channels.is_empty());
        leads && !manager::sets_roles(seen)
    };
    Ok(match topology {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Ok(primary),
        Topology::Galera => match operated::primary(seen) {
            Some(primary) => Ok(primary),
            None => writer::primary(seen)?,
        },
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: Primary::Unclear,
        } => {
            return Err(Why::Failed(
                "it is unknown which server is the primary: too few servers respond".to_owned(),
            ));
        }
        Topology::Independent => named
            .filter(is_meant)
            .ok_or_else(|| no_role(seen, &topology)),
        Topology::Single
        | Topology::Replication {
            primary: Primary::Outside { .. } | Primary::Several(_),
        } => Err(no_role(seen, &topology)),
    })
}

impl Switchover {
    const fn new(from: Ordinal, to: Ordinal, way: SwitchoverMethod) -> Self {
        Self {
            from,
            to,
            way,
            primary_move: None,
            moved: false,
            away: BTreeSet::new(),
            unwritable_ms: None,
            failed: None,
            promoted: None,
            drain: None,
            settles_dispute: false,
        }
    }

    /// Notes whether the new primary has kept what it replicated from.
    pub fn keeps_source(&mut self, keeps: bool) {
        self.failed
            .iter_mut()
            .for_each(|failed| failed.keeps_source = keeps);
    }

    /// Whether the old primary does not respond, and no other server was promoted yet.
    #[must_use]
    pub const fn is_urgent(&self) -> bool {
        self.failed.is_some() && self.promoted.is_none()
    }

    /// Whether the old primary is back after a failover, with transactions that the new one lacks.
    #[must_use]
    pub fn has_diverged(&self, seen: &Snapshot) -> bool {
        let both = server(seen, self.from).zip(server(seen, self.to));
        self.failed.is_some()
            && self.moved
            && both.is_some_and(|(old, new)| written_alone(old, new).is_some())
    }

    /// One note for each server that was to be attached to the primary, and cannot be.
    fn unattached_notes(&self, seen: &Snapshot) -> Vec<String> {
        match self.way {
            SwitchoverMethod::Strays => strays::unattached_notes(seen, self.to),
            _ => Vec::new(),
        }
    }

    /// How the servers replicate when it is complete.
    pub(super) fn formation(&self, seen: &Snapshot) -> Result<Formation, String> {
        formation(seen, self.to, true)
    }
}

/// Replicas that a switchover between the servers of a set does not wait for.
fn left_out(seen: &Snapshot, from: Ordinal, to: Option<Ordinal>) -> BTreeSet<Ordinal> {
    if is_plain(seen) {
        away(seen, from, to)
    } else {
        BTreeSet::new()
    }
}

/// Whether its servers replicate, and no operator manages them.
fn is_plain(seen: &Snapshot) -> bool {
    !manager::sets_roles(seen) && Topology::of(seen) != Topology::Galera
}

/// Whether every server but these responds and has caught up with the primary.
fn in_step(
    seen: &Snapshot,
    primary: Ordinal,
    but: &BTreeSet<Ordinal>,
    behind: u64,
) -> Result<(), String> {
    let writable = server(seen, primary).is_none_or(|server| !server.read_only);
    formation(seen, primary, writable)?.within(seen, but, behind)
}

pub(super) fn formation(
    seen: &Snapshot,
    primary: Ordinal,
    writable: bool,
) -> Result<Formation, String> {
    if Topology::of(seen) != Topology::Galera {
        return Ok(Formation::Replication { primary, writable });
    }
    let galera = server(seen, primary).and_then(|server| server.galera.as_ref());
    let galera = galera.ok_or_else(|| format!("{} does not respond", seen.pod_name(primary)))?;
    Ok(Formation::Galera {
        state_uuid: galera.status.cluster_state_uuid,
    })
}

impl Procedure for Switchover {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        match &self.failed {
            Some(failed) => failover::decide(seen, self, failed),
            None => decide(seen, self).map(|decision| writer::drained(seen, self, decision)),
        }
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let (name, old, new) = (
            &seen.target.name,
            seen.pod_name(self.from),
            seen.pod_name(self.to),
        );
        let all_respond = seen
            .objects
            .stateful_set
            .wanted()
            .all(|ordinal| server(seen, ordinal).is_some());
        let others = if all_respond {
            "all others"
        } else {
            "the others that respond"
        };
        Completion::new(match (Topology::of(seen), &self.failed) {
            (Topology::Galera, _) => {
                format!("New client connections for writes go to {new} instead of {old}.")
            }
            (_, None) if !self.unattached_notes(seen).is_empty() => {
                format!("{new} is the primary of {name}, but not all others replicate from it.")
            }
            (_, Some(_)) => format!("{new} is the primary of {name}."),
            (_, None) => format!("{new} is the primary of {name}, and {others} replicate from it."),
        })
    }

    fn back(&self, seen: &Snapshot, _memo: &Memo, begun: &[Begun]) -> Decision {
        back(seen, self, begun)
    }

    fn confirmed(&self, first: &Snapshot, second: &Snapshot, aborting: bool) -> Result<(), String> {
        match &self.primary_move {
            Some(primary_move) if !aborting => primary_move.is_confirmed(first, second),
            // The old primary has every transaction, and depends on no other server.
            _ => Ok(()),
        }
    }

    fn settled(&self, seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Option<Step> {
        operated::called_off(seen, self)
            .filter(|_| matches!(self.way, SwitchoverMethod::Operator { .. }))
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.primary_move.as_ref()
    }

    fn asks(&self, seen: &Snapshot) -> Vec<Inquiry> {
        let elsewhere = self.failed.is_some() && !failover::has_started(seen, self.from);
        let elsewhere = elsewhere.then_some(Inquiry::Nodes(self.from));
        let promotes =
            self.way != SwitchoverMethod::Strays && Topology::of(seen) != Topology::Galera;
        elsewhere
            .into_iter()
            .chain(promotes.then_some(Inquiry::Activity {
                from: self.from,
                to: self.to,
            }))
            .chain(self.failed.is_none().then_some(Inquiry::ReplicaLogins))
            .collect()
    }

    fn remarks(&self, seen: &Snapshot) -> Vec<String> {
        let time = self.unwritable_ms.map(|time| {
            format!(
                "No client could write for {}.{:02} s.",
                time / 1000,
                time % 1000 / 10
            )
        });
        let away = away_note(seen, self.from, self.to, &self.away);
        let drained = self.drain.is_some_and(|drain| drain.done);
        let clients = drained.then(|| {
            format!(
                "The client connections to {} were closed.",
                seen.pod_name(self.from)
            )
        });
        let behind = self
            .failed
            .iter()
            .flat_map(|failed| failover::remarks(seen, self, failed));
        time.into_iter()
            .chain(clients)
            .chain(away)
            .chain(behind)
            .chain(self.unattached_notes(seen))
            .collect()
    }

    fn begins(&mut self, step: &Step, at: Timestamp) {
        if let Action::Promote { ordinal, .. } = step.act {
            self.primary_move
                .iter_mut()
                .for_each(|primary_move| primary_move.begins_to_promote(ordinal));
            self.promoted.get_or_insert(at);
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, _aborting: bool) {
        if let Some(time) = learned.unwritable {
            self.unwritable_ms = u64::try_from(time.as_millis()).ok();
        }
        match act {
            Action::MovePrimary { to } => self.moved = *to == self.to,
            Action::Promote { .. } if self.settles_dispute => self.moved = true,
            Action::Drain { .. } => self.drain.iter_mut().for_each(|drain| drain.done = true),
            Action::BeginPrimaryMove { primary_move } => {
                if let Some(failed) = &mut self.failed {
                    (failed.reelected, failed.detached) = (true, primary_move.detached.clone());
                }
                (self.to, self.primary_move) = (primary_move.to, Some(primary_move.clone()));
            }
            Action::FinishPrimaryMove { ordinal, .. } => {
                self.moved = *ordinal == self.to;
                self.away = self
                    .primary_move
                    .take()
                    .map(|primary_move| primary_move.away)
                    .unwrap_or_default();
            }
            _ => {}
        }
    }

    /// What another client has told mariadb-operator.
    fn adopts(&mut self, seen: &Snapshot, _begun: &[Begun]) -> bool {
        if matches!(self.way, SwitchoverMethod::Operator { .. }) {
            self.moved = operated::is_requested(seen, self.to);
        }
        false
    }
}

fn decide(seen: &Snapshot, switchover: &Switchover) -> Result<Decision, Why> {
    let external = match switchover.way {
        SwitchoverMethod::Servers { external } => external,
        SwitchoverMethod::Services { .. } => return Ok(writer::decide(seen, switchover)),
        SwitchoverMethod::Operator { .. } => return Ok(operated::decide(seen, switchover)),
        SwitchoverMethod::Strays if switchover.settles_dispute => {
            return Ok(settlement::decide(seen, switchover));
        }
        SwitchoverMethod::Strays => return Ok(strays::decide(seen, switchover.to)),
    };
    if switchover.moved {
        let whole = switchover
            .formation(seen)
            .and_then(|formation| formation.whole(seen, &switchover.away));
        let whole = whole.and_then(|()| routing::reached(seen, switchover.to));
        return Ok(whole.map_or_else(|why| wait(why, AGREE), |()| Decision::Done));
    }
    if let Some(primary_move) = &switchover.primary_move {
        return Ok(match primary_move.left(seen) {
            Ok(steps) => Decision::Go(Plan {
                steps,
                ..Plan::default()
            }),
            Err(why) => wait(why, AWAITED),
        });
    }
    let (from, to) = (switchover.from, switchover.to);
    Ok(match candidates::planned(seen, from, to, external)? {
        Err(obstacle) => Decision::Refuse(cannot(seen, Goal::Switchover, (from, to), &obstacle)),
        Ok(primary_move) => match primary_move.left(seen) {
            Err(why) => wait(why, AWAITED),
            Ok(left) => {
                let steps = std::iter::once(primary_move.begun(seen))
                    .chain(left)
                    .collect();
                let notes = [primary_move.note(seen)]
                    .into_iter()
                    .chain(away_note(seen, from, to, &primary_move.away))
                    .collect();
                Decision::Go(Plan {
                    steps,
                    notes,
                    ..Plan::default()
                })
            }
        },
    })
}

/// The old server becomes the primary again, unless the new one may have accepted writes already.
fn back(seen: &Snapshot, switchover: &Switchover, begun: &[Begun]) -> Decision {
    match &switchover.way {
        SwitchoverMethod::Services { .. } => return writer::back(seen, switchover),
        SwitchoverMethod::Operator { .. } => return operated::back(seen, switchover),
        // Replicating from the primary is what these servers need, so it is not reverted.
        SwitchoverMethod::Strays => return Decision::Done,
        SwitchoverMethod::Servers { .. } => {}
    }
    let Some(primary_move) = &switchover.primary_move else {
        return Decision::Done;
    };
    match primary_move.taken_back(seen, begun) {
        Err(why) => wait(why, AWAITED),
        Ok(steps) if steps.is_empty() => Decision::Done,
        Ok(steps) => Decision::Go(Plan {
            steps,
            ..Plan::default()
        }),
    }
}
