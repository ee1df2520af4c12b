//! Which left-over volumes can be deleted: never the best copy, never the only one (safety D5).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::finding::Severity;
use crate::decide::operation::gates::together_or_arbitrated;
use crate::decide::operation::manager::refusals;
use crate::decide::operation::plan::{Loss, Refusal};
use crate::decide::operation::stopped::Stopped;
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::{NOT_AS_WANTED, SURVIVORS_UNWELL};
use crate::decide::settled::settled;
use crate::decide::verdict::verdict;
use crate::model::custody::Custody;
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::Topology;
use crate::model::volumes::{Holds, Mounts, Volume};

use super::data_template;
use super::logs::BinlogHistory;

/// The volumes of an ordinal that the StatefulSet no longer has.
#[derive(Clone, Debug, PartialEq)]
pub struct Leftover {
    pub ordinal: Ordinal,
    /// The name of its former pod.
    pub pod: String,
    /// The one with the data first, if it exists.
    pub claims: Vec<Volume>,
    /// Pods that use any of them.
    pub used_by: Fact<BTreeSet<String>>,
    /// Of the data directory, read while no server used it.
    pub files: Fact<Disk>,
}

impl Leftover {
    /// Whether it is known that no pod uses it: only then is it read.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.used_by.known().is_ok_and(BTreeSet::is_empty)
    }
}

/// The data that every remaining member has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Survivors {
    /// Every write set of `state_uuid` up to `committed`.
    Galera { state_uuid: Uuid, committed: u64 },
    /// What they have replicated.
    Replication { logs: BinlogHistory },
    /// The files of a stopped server cannot be compared with it, and why.
    Other(String),
}

/// What becomes of a left-over volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is deleted. `loss`: what was accepted for that, if necessary.
    Goes { because: String, loss: Option<Loss> },
    /// It stays. `loss`: what would have to be accepted to delete it; none: it cannot be deleted now.
    Stays { because: String, loss: Option<Loss> },
}

/// The left-over volumes of the StatefulSet, by ordinal, without PVCs that are already being deleted.
#[must_use]
pub fn leftovers(seen: &Snapshot, volumes: &[Volume], mounts: &Fact<Mounts>) -> Vec<Leftover> {
    let set = &seen.objects.stateful_set;
    let data = data_template(seen).map(|template| format!("{template}-"));
    let mut found: BTreeMap<Ordinal, Vec<Volume>> = BTreeMap::new();
    for volume in volumes.iter().filter(|volume| volume.deletion.is_none()) {
        if let Some(ordinal) = set
            .ordinal_of_claim(&volume.name)
            .filter(|ordinal| !set.wants(*ordinal))
            && set
                .server_claims_of(ordinal)
                .any(|name| name == volume.name)
        {
            found.entry(ordinal).or_default().push(volume.clone());
        }
    }
    let leftover = |(ordinal, mut claims): (Ordinal, Vec<Volume>)| {
        claims.sort_by_key(|claim| {
            !data
                .as_ref()
                .is_some_and(|data| claim.name.starts_with(data))
        });
        let member = seen.members.get(&ordinal);
        let own = member
            .and_then(|member| member.pod.as_ref())
            .map(|pod| pod.name.clone());
        let used_by = mounts.clone().map(|mounts| {
            let others = claims
                .iter()
                .filter_map(|claim| mounts.get(&claim.name))
                .flatten()
                .cloned();
            others.chain(own).collect()
        });
        Leftover {
            ordinal,
            pod: seen.pod_name(ordinal),
            claims,
            used_by,
            files: Fact::Unknown(Why::NotAsked),
        }
    };
    found.into_iter().map(leftover).collect()
}

/// Reasons in the StatefulSet itself, whatever the servers report.
///
/// # Errors
/// The settings of mariadb-operator are unknown.
pub fn of_the_set(seen: &Snapshot, stopped: Option<&Stopped>) -> Result<Option<Refusal>, Why> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    if set.deletion.is_some() {
        return Ok(Some(Refusal::new(
            &rules::GOING,
            format!("the StatefulSet {name} is being deleted"),
        )));
    }
    let refused =
        |summary: String, because: String| Refusal::new(&NOT_AS_WANTED, summary).because([because]);
    if let Some(stopped) = stopped {
        let summary =
            format!("{name} was stopped, so its volumes may have the only copy of its data");
        let refusal = refused(
            summary,
            format!("record of the stop: {} by {}", stopped.at, stopped.by),
        );
        return Ok(Some(refusal.plugin(&format!("start {name}"))));
    }
    if set.replicas == 0 {
        let summary = format!(
            "{name} is scaled to 0: no member runs that could have the data of its volumes"
        );
        return Ok(Some(
            refused(summary, "spec.replicas: 0".to_owned()).plugin(&format!("status {name}")),
        ));
    }
    if set.observed_generation < set.generation {
        let summary = format!("Kubernetes has not processed the last change of {name} yet");
        let because = format!(
            "status.observedGeneration: {} of {}",
            set.observed_generation, set.generation
        );
        return Ok(Some(
            refused(summary, because).plugin(&format!("pvc prune {name}")),
        ));
    }
    refusals::pruning(seen)
}

/// The refusal if an autoscaler may add members.
#[must_use]
pub fn autoscaled(name: &str, custody: &Custody) -> Option<Refusal> {
    let scalers = custody.horizontal.known().into_iter().flatten();
    let scalers: Vec<_> = scalers.collect();
    let first = scalers.first()?;
    let summary = format!(
        "{} may add members to {name} at any moment, which would use the left-over volumes",
        first.told()
    );
    let refusal = Refusal::new(&rules::AUTOSCALED, summary).because(
        scalers
            .iter()
            .map(|scaler| format!("target of {}: StatefulSet {name}", scaler.told())),
    );
    Some(
        scalers
            .iter()
            .fold(refusal, |refusal, scaler| refusal.kubectl(&scaler.pause())),
    )
}

/// The data that the members have, if all of them are healthy in this check.
///
/// # Errors
/// What is wrong, a sentence each.
pub fn survivors(seen: &Snapshot) -> Result<Survivors, Vec<String>> {
    let mut wrong: Vec<String> = seen
        .expected()
        .filter_map(|(ordinal, member)| unwell(&seen.pod_name(ordinal), member))
        .collect();
    // Failed backups do not matter for these volumes.
    let findings = verdict(seen).findings;
    let errors = findings
        .iter()
        .filter(|finding| finding.rule.severity == Severity::Error && !finding.rule.is_unseen());
    wrong.extend(
        errors
            .filter(|finding| !finding.rule.code.starts_with("MDB6"))
            .map(|finding| format!("{}: {}", finding.rule.code, finding.summary)),
    );
    match Topology::of(seen) {
        _ if !wrong.is_empty() => Err(wrong),
        Topology::Unknown { .. } => Err(vec![
            "it is unknown what kind of cluster this is".to_owned(),
        ]),
        Topology::Galera => of_galera(seen).map_err(|why| vec![why]),
        Topology::Replication { .. } => Ok(match BinlogHistory::of(seen) {
            Ok(Ok(logs)) => Survivors::Replication { logs },
            Ok(Err(why)) => Survivors::Other(why),
            Err(why) => Survivors::Other(why.to_string()),
        }),
        Topology::Single | Topology::Independent => {
            Ok(Survivors::Other("they do not replicate".to_owned()))
        }
    }
}

fn unwell(name: &str, member: &Member) -> Option<String> {
    let Some(pod) = &member.pod else {
        return Some(format!("{name} has no pod"));
    };
    if pod.deletion.is_some() {
        return Some(format!("{name} is being deleted"));
    }
    if let Err(why) = member.server.known() {
        return Some(format!("the server of {name} does not respond: {why}"));
    }
    (!pod.ready).then(|| format!("{name} is not Ready"))
}

fn of_galera(seen: &Snapshot) -> Result<Survivors, String> {
    let members: BTreeSet<Ordinal> = seen.expected().map(|(ordinal, _)| ordinal).collect();
    let status =
        |member: &Member| Some(member.server.known().ok()?.galera.as_ref()?.status.clone());
    let all: Option<Vec<_>> = seen.expected().map(|(_, member)| status(member)).collect();
    let all = all
        .filter(|all| !all.is_empty())
        .ok_or("not every member runs with Galera")?;
    let state_uuid = all[0].cluster_state_uuid;
    if state_uuid.is_nil()
        || all
            .iter()
            .any(|status| status.local_state_uuid != state_uuid)
    {
        return Err("the members do not have the same state UUID".to_owned());
    }
    together_or_arbitrated(seen, &members, state_uuid)?;
    // That of the member that is furthest behind.
    let committed = all
        .iter()
        .map(|status| status.last_committed)
        .collect::<Option<Vec<_>>>();
    let committed = committed
        .and_then(|all| all.into_iter().min())
        .ok_or("a member does not report its last commit")?;
    Ok(Survivors::Galera {
        state_uuid,
        committed,
    })
}

/// The same by two checks with the required time between them (safety D5, G1).
///
/// # Errors
/// The refusal.
pub fn survivors_of_both(first: &Snapshot, second: &Snapshot) -> Result<Survivors, Refusal> {
    let wrong = match (survivors(first), survivors(second)) {
        // Positions only grow, so the second check counts.
        (Ok(before), Ok(now)) => {
            let settlement = settled(first, second);
            let moved = [settlement.moved, settlement.unseen].concat();
            if moved.is_empty() && same_history(&before, &now) {
                return Ok(now);
            }
            moved
        }
        (Err(wrong), _) | (_, Err(wrong)) => wrong,
    };
    Err(unfit(second, wrong))
}

/// Whether two checks show the same data.
#[must_use]
pub fn same_history(one: &Survivors, other: &Survivors) -> bool {
    match (one, other) {
        (
            Survivors::Galera {
                state_uuid: one, ..
            },
            Survivors::Galera {
                state_uuid: other, ..
            },
        ) => one == other,
        (Survivors::Replication { logs: one }, Survivors::Replication { logs: other }) => {
            one.is_of_one_history(other)
        }
        (Survivors::Other(_), Survivors::Other(_)) => true,
        _ => false,
    }
}

/// The refusal because of unhealthy members.
#[must_use]
pub fn unfit(seen: &Snapshot, wrong: Vec<String>) -> Refusal {
    let name = &seen.target.name;
    let summary =
        format!("{name} is not healthy: until it is, a left-over volume may be the best copy");
    Refusal::new(&SURVIVORS_UNWELL, summary)
        .because(wrong)
        .plugin(&format!("status {name}"))
}

/// The volume whose server was alone in a primary component with the members' state UUID when it ended. Any other one may have been in
/// that component before, and no file shows that.
#[must_use]
pub fn apart<'a>(all: &'a [Leftover], survivors: &Survivors) -> Option<&'a Leftover> {
    let Survivors::Galera { state_uuid, .. } = survivors else {
        return None;
    };
    all.iter().find(|left| {
        let files = left.files.known().ok();
        files.is_some_and(|files| {
            files.was_alone()
                && files
                    .grastate
                    .parsed()
                    .is_some_and(|state| state.uuid == *state_uuid)
        })
    })
}

/// Decides about the volumes of one ordinal. `apart`: as [`apart`].
#[must_use]
pub fn fate(
    left: &Leftover,
    apart: Option<&Leftover>,
    survivors: &Survivors,
    accepted: &[Loss],
) -> Fate {
    let stays = |because: String| Fate::Stays {
        because,
        loss: None,
    };
    match left.used_by.known() {
        Err(why) => return stays(format!("it is unknown which pods use it: {why}")),
        Ok(pods) if !pods.is_empty() => {
            let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
            return stays(format!("it is used by {}", pods.join(", ")));
        }
        Ok(_) => {}
    }
    let (because, what) = match (left.files.known().map(Holds::at_rest), survivors) {
        (Ok(Holds::Nothing), _) => {
            return Fate::Goes {
                because: "it is empty".to_owned(),
                loss: None,
            };
        }
        (Ok(Holds::At { uuid, seqno, alone }), survivors) => {
            match beyond(uuid, seqno, alone, apart, survivors) {
                Ok(because) => {
                    return Fate::Goes {
                        because,
                        loss: None,
                    };
                }
                Err(because) => (because, format!("{uuid}:{seqno}")),
            }
        }
        (Ok(Holds::Logged(found)), Survivors::Replication { logs }) => {
            match logs.ended(&left.pod, &found) {
                Err(why) => (
                    format!("its transactions are unknown: {why}"),
                    unknown(left),
                ),
                Ok(state) => {
                    let lacking = logs.lacking(state);
                    if lacking.is_empty() {
                        let because =
                            format!("every member has all transactions of its log, up to {state}");
                        return Fate::Goes {
                            because,
                            loss: None,
                        };
                    }
                    let lacking = lacking.into_iter().collect::<Vec<_>>().join("+");
                    (
                        format!(
                            "its log has transactions that the primary has not logged or a replica has not reached: {lacking}"
                        ),
                        lacking,
                    )
                }
            }
        }
        (Ok(logged @ Holds::Logged(_)), Survivors::Other(why)) => (
            format!(
                "its log ended with {logged}, and the members have no log to compare it with: {why}"
            ),
            unknown(left),
        ),
        (Ok(logged @ Holds::Logged(_)), Survivors::Galera { .. }) => (
            format!("its log ended with {logged}, and the members have no log to compare it with"),
            unknown(left),
        ),
        (Ok(Holds::Unknown(why)), _) => (format!("its position is unknown: {why}"), unknown(left)),
        (Err(why), _) => (format!("its files could not be read: {why}"), unknown(left)),
    };
    let name = left.claims.first().map_or("", |claim| claim.name.as_str());
    let loss = Loss(format!("{name}:{what}"));
    // One value of the flag may name several volumes, and one volume several GTID ranges.
    if loss.parts().all(|part| {
        accepted
            .iter()
            .flat_map(Loss::parts)
            .any(|accepted| accepted == part)
    }) {
        return Fate::Goes {
            because: format!("its loss was accepted; {because}"),
            loss: Some(loss),
        };
    }
    Fate::Stays {
        because,
        loss: Some(loss),
    }
}

/// Why every member has the data of a Galera member that stopped there.
///
/// # Errors
/// Why not.
fn beyond(
    uuid: Uuid,
    seqno: u64,
    alone: bool,
    apart: Option<&Leftover>,
    survivors: &Survivors,
) -> Result<String, String> {
    let committed = match survivors {
        Survivors::Galera {
            state_uuid,
            committed,
        } if uuid == *state_uuid => *committed,
        _ => {
            return Err(
                "it has another state UUID than the members: no other server has its data"
                    .to_owned(),
            );
        }
    };
    if seqno > committed {
        return Err(format!(
            "it is ahead of the members, which are at {committed}: no other server has its last write sets"
        ));
    }
    let others = "the same seqnos may be other rows there";
    match apart {
        _ if alone => Err(format!(
            "its server was alone in a primary component when it ended, and the members continued without it: {others}"
        )),
        Some(apart) => Err(format!(
            "the server of {} was alone in a primary component when it ended, and this one may have been with it before: {others}",
            apart.pod
        )),
        None => Ok(format!(
            "every member has {uuid}:{seqno} and all before it: the members are at {committed} or later"
        )),
    }
}

/// Without a position, the uid of the PVC identifies the loss, so that it fits no other one.
fn unknown(left: &Leftover) -> String {
    format!(
        "unknown:{}",
        left.claims.first().map_or("", |claim| claim.uid.as_str())
    )
}
