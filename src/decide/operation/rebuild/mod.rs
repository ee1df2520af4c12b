//! `rebuild`: replaces the data of one Galera member, or of one replica ([`replica`]), by a copy while the others run.
//!
//! The data directory of a member is marked as not to be trusted, even while its server runs, and its pod is deleted: the next server
//! that starts there receives an SST (safety B10). A volume that is lost with its node is replaced by a new one. The operation is
//! complete when the data directory shows that an SST has arrived: a server that was never restarted stays Synced with the old data, and
//! the mark stays.

mod loss;
pub mod replica;
mod source;
#[cfg(test)]
mod tests;
pub(super) mod volume;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::can_stop::Load;
use crate::decide::helper::taken;
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::ONE_POD_ONLY;
use crate::model::disk::{Disk, StateFile, TransferSide};
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::beginning::Beginning;
use super::gates::{AGREE, JOIN, changed_outside, synced, wait};
use super::learned::Learned;
use super::memo::Memo;
use super::plan::{Decision, Loss, Plan, Refusal, Step};
use super::procedure::{Completion, Inquiry, Procedure};
use super::stopped::Stopped;

pub(super) use source::held_back;
pub use source::{account_rejected, donors_with_account};

use source::DonorComponent;

/// The Galera member that gets a new copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rebuild {
    pub ordinal: Ordinal,
    /// The state UUID of the others.
    pub state_uuid: Uuid,
    /// Those that were in the primary component when it began.
    pub with: BTreeSet<Ordinal>,
    /// uid of the pod that runs on the old data. `None`: there was no pod.
    pub pod: Option<String>,
    /// As the container of its server showed it. `None`: it could not be read.
    pub datadir: Option<String>,
    /// The position was removed from the data directory.
    #[serde(default)]
    pub reset: bool,
    /// PVCs that are lost with their node, and their uids: new ones replace them. Without any, the volume stays.
    #[serde(default)]
    pub claims: BTreeMap<String, String>,
    /// What may be lost.
    #[serde(default)]
    pub accepted: Option<Loss>,
}

/// What the user requests.
#[derive(Clone, Debug)]
pub struct RebuildRequest {
    pub ordinal: Ordinal,
    /// Its volume is lost with its node: it gets another one.
    pub new_volume: bool,
    /// What may be lost, in the words of the refusal that named it.
    pub accepted: Option<Loss>,
}

/// The refusal if there is no such member.
pub fn unwanted(asked: &RebuildRequest, seen: &Snapshot) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    (!set.wants(asked.ordinal)).then(|| {
        let summary = format!(
            "{} is not a member of {}",
            seen.pod_name(asked.ordinal),
            set.name
        );
        Refusal::new(&rules::NOT_THIS_KIND, summary)
            .because([format!("spec.replicas: {}", set.replicas)])
    })
}

/// Of a Galera member.
pub fn begin(asked: &RebuildRequest, seen: &Snapshot) -> Result<Beginning<Rebuild>, Why> {
    let ordinal = asked.ordinal;
    // Checked first: a member on a node that does not respond does not respond either.
    let claims = if asked.new_volume {
        volume::lost(seen, ordinal)?
    } else {
        volume::in_reach(seen, ordinal)?
    };
    let claims = match claims {
        Ok(claims) => claims,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    if let Some(why) = taken(seen, ordinal).filter(|_| !asked.new_volume) {
        let summary = format!(
            "the data of {} cannot be marked while its pod exists: {why}",
            seen.pod_name(ordinal)
        );
        let refusal = Refusal::new(&ONE_POD_ONLY, summary);
        return Ok(Beginning::Refuse(refusal.because(modes(seen, ordinal))));
    }
    let source = match source::of(seen, ordinal) {
        Ok(Ok(source)) => source,
        Ok(Err(refusal)) => return Ok(Beginning::Refuse(refusal)),
        Err(why) if source::crashes(seen, ordinal) => {
            return Ok(Beginning::Wait {
                why: why.to_string(),
                limit: AGREE,
                then: None,
            });
        }
        Err(why) => return Err(why),
    };
    if let Some(refusal) = source::rejects_account(seen) {
        return Ok(Beginning::Refuse(refusal));
    }
    // Both checks before the first step require that the load of the others is within the limit (safety D7). Later steps do not wait for
    // that: a busy cluster may never have such a moment, and the data is marked already.
    if let Some(refusal) = source::spares(seen, &source, ordinal, Load::Burst)? {
        return Ok(Beginning::Refuse(refusal));
    }
    let rebuild = Rebuild {
        ordinal,
        state_uuid: source.component.state_uuid,
        with: source.others(ordinal),
        pod: pod(seen, ordinal).map(|pod| pod.uid.clone()),
        datadir: disk(seen, ordinal).map(|disk| disk.datadir.clone()),
        reset: false,
        claims,
        accepted: asked.accepted.clone(),
    };
    Ok(Beginning::of(seen, rebuild))
}

impl Procedure for Rebuild {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide(seen, memo, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let (pod, name) = (seen.pod_name(self.ordinal), &seen.target.name);
        Completion::new(format!(
            "{pod} has taken an SST, and is Synced in the primary component of {name}."
        ))
    }

    fn pod(&self) -> Option<Ordinal> {
        Some(self.ordinal)
    }

    fn asks(&self, _seen: &Snapshot) -> Vec<Inquiry> {
        vec![Inquiry::Donors(self.ordinal)]
    }

    fn learns(&mut self, act: &Action, _learned: &Learned, _aborting: bool) {
        if let Action::Reset { pod, .. } = act {
            (self.reset, self.pod) = (true, pod.clone());
        }
    }
}

fn decide(seen: &Snapshot, memo: &Memo, rebuild: &Rebuild) -> Result<Decision, Why> {
    if memo.stray.is_some() {
        return Ok(Decision::Refuse(bootstrapped_apart(seen, rebuild)));
    }
    if let Some(decision) = changed_outside(seen, memo) {
        return Ok(decision);
    }
    if let Some(step) = stop_second(seen, rebuild) {
        return Ok(Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }));
    }
    let steps = forecast(seen, memo, rebuild)?;
    if steps.is_empty() {
        return Ok(match joined(seen, rebuild) {
            Ok(()) => Decision::Done,
            Err(why) => {
                source::rejects_account(seen).map_or_else(|| wait(why, JOIN), Decision::Refuse)
            }
        });
    }
    if rebuild.claims.is_empty()
        && let Some(refusal) = loss::refusal(seen, memo, rebuild)
    {
        return Ok(Decision::Refuse(refusal));
    }
    // A marked member continues to serve, and receives an SST whenever it restarts: a short limit would have no benefit.
    let limit = if rebuild.reset { JOIN } else { AGREE };
    let source = match source::of(seen, rebuild.ordinal)? {
        Ok(source) if source.component.state_uuid == rebuild.state_uuid => source,
        Ok(_) => return Ok(Decision::Refuse(source::another_history(seen))),
        // A missing donor may come back. Without one, the old data is the better copy.
        Err(refusal) => return Ok(wait(refusal.summary, limit)),
    };
    if let Some(refusal) = source::spares(seen, &source, rebuild.ordinal, Load::Any)? {
        return Ok(wait(
            format!("{}: {}", refusal.summary, refusal.because.join("; ")),
            limit,
        ));
    }
    if let Some(refusal) = volume::came_back(seen, rebuild.ordinal, &rebuild.claims)? {
        return Ok(Decision::Refuse(refusal));
    }
    let losses = loss::of(seen, memo, rebuild).into_iter().collect();
    Ok(Decision::Go(Plan {
        steps,
        losses,
        notes: notes(seen, memo, rebuild, &source),
        ..Plan::default()
    }))
}

/// The remaining changes. What follows is only waited for.
fn forecast(seen: &Snapshot, memo: &Memo, rebuild: &Rebuild) -> Result<Vec<Step>, Why> {
    let mut steps = Vec::new();
    let name = seen.pod_name(rebuild.ordinal);
    if rebuild.claims.is_empty() {
        if !rebuild.reset {
            if rebuild.datadir.is_none() && !memo.recovery.files.contains_key(&rebuild.ordinal) {
                let say = format!(
                    "read the state files of {name} with a helper pod that mounts its volume read-only"
                );
                let act = Action::Read {
                    ordinals: vec![rebuild.ordinal],
                };
                steps.push(Step::new(
                    format!("read the state files of {name}"),
                    say,
                    act,
                ));
            }
            let say = format!(
                "mark the data of {name} in grastate.dat as not to be trusted, with a helper pod: at its next start it requests an SST"
            );
            let read = memo
                .recovery
                .files
                .get(&rebuild.ordinal)
                .map(|disk| disk.datadir.clone());
            let likely = || {
                seen.objects
                    .stateful_set
                    .layout
                    .mounts
                    .first()
                    .map(|mount| mount.path.clone())
            };
            let datadir = read.or_else(|| rebuild.datadir.clone()).or_else(likely);
            let datadir = datadir.ok_or_else(|| {
                Why::Failed(format!(
                    "the path of the data directory of {name} is unknown"
                ))
            })?;
            let act = Action::Reset {
                ordinal: rebuild.ordinal,
                datadir,
                pod: pod(seen, rebuild.ordinal).map(|pod| pod.uid.clone()),
            };
            steps.push(Step::new(format!("mark {name}"), say, act).without_return());
        }
    } else {
        steps.extend(volume::replace(seen, rebuild.ordinal, &rebuild.claims)?);
    }
    if must_restart(seen, rebuild) {
        let say = format!(
            "delete the pod {name} with its own grace period, and wait until it has received an SST and is Synced"
        );
        let act = Action::DeletePods {
            ordinals: vec![rebuild.ordinal],
        };
        steps.push(Step::new(format!("restart {name}"), say, act).without_return());
    }
    Ok(steps)
}

/// Whether the pod runs on the old data. A container that crashed may have restarted after the mark was set; it is not disturbed while it
/// receives its SST.
fn must_restart(seen: &Snapshot, rebuild: &Rebuild) -> bool {
    let Some(pod) = pod(seen, rebuild.ordinal).filter(|pod| pod.deletion.is_none()) else {
        return false;
    };
    if (rebuild.reset || !rebuild.claims.is_empty()) && has_copy(seen, rebuild).is_ok() {
        return false;
    }
    let marked = disk(seen, rebuild.ordinal).is_some_and(|disk| !is_trusted(disk));
    let old_server =
        rebuild.reset && marked && synced(seen, rebuild.ordinal, rebuild.state_uuid).is_ok();
    old_server || rebuild.pod.as_ref() == Some(&pod.uid) && !takes_copy(seen, rebuild)
}

/// A transfer into the member that began after the mark.
fn takes_copy(seen: &Snapshot, rebuild: &Rebuild) -> bool {
    let copying = disk(seen, rebuild.ordinal).and_then(|disk| disk.copying.as_ref());
    rebuild.reset && copying.is_some_and(|copying| copying.side == TransferSide::Joiner)
}

/// Whether the data has arrived after the operation began.
fn has_copy(seen: &Snapshot, rebuild: &Rebuild) -> Result<(), String> {
    let name = seen.pod_name(rebuild.ordinal);
    let Some(pod) = pod(seen, rebuild.ordinal) else {
        let why = source::held_back(seen, rebuild.ordinal)
            .map(|why| format!(": {why}"))
            .unwrap_or_default();
        return Err(format!("{name} has no pod yet{why}"));
    };
    if pod.deletion.is_some() {
        return Err(format!("{name} is stopping"));
    }
    if let Some(why) = &pod.unscheduled {
        return Err(format!("{name} cannot be scheduled: {why}"));
    }
    volume::is_new(seen, rebuild.ordinal, &rebuild.claims)?;
    synced(seen, rebuild.ordinal, rebuild.state_uuid)?;
    let member = &seen.members[&rebuild.ordinal];
    let disk = member
        .files
        .known()
        .map_err(|why| format!("the files of {name} are not known: {why}"))?;
    if disk
        .grastate
        .parsed()
        .is_some_and(|state| state.uuid == rebuild.state_uuid)
    {
        Ok(())
    } else {
        Err(format!(
            "{name} is Synced, but its grastate.dat does not show that it has received an SST"
        ))
    }
}

/// Whether the member is in the primary component again, with all that were in it (safety A7).
fn joined(seen: &Snapshot, rebuild: &Rebuild) -> Result<(), String> {
    has_copy(seen, rebuild)?;
    let groups = Groups::of(seen);
    let primaries: Vec<_> = groups.primaries().collect();
    let [one] = primaries[..] else {
        return Err("the members do not see each other in one primary component yet".to_owned());
    };
    let missing = rebuild
        .with
        .iter()
        .chain([&rebuild.ordinal])
        .filter(|ordinal| !one.ordinals.contains(ordinal));
    let missing: Vec<String> = missing.map(|ordinal| seen.pod_name(*ordinal)).collect();
    if missing.is_empty() {
        Ok(())
    } else {
        Err(format!(
            "{} is not in the primary component",
            missing.join(", ")
        ))
    }
}

/// A member that is Primary without the others has bootstrapped a second cluster: it is stopped at once (safety A7).
fn stop_second(seen: &Snapshot, rebuild: &Rebuild) -> Option<Step> {
    let pod = pod(seen, rebuild.ordinal).filter(|pod| pod.deletion.is_none())?;
    let restarted = rebuild.pod.as_ref() != Some(&pod.uid)
        && (rebuild.reset || volume::is_new(seen, rebuild.ordinal, &rebuild.claims).is_ok());
    let groups = Groups::of(seen);
    let apart = groups
        .primaries()
        .any(|one| one.ordinals.iter().eq([&rebuild.ordinal]) && one.others.is_empty());
    let others = groups
        .primaries()
        .any(|one| one.ordinals.is_superset(&rebuild.with));
    (restarted && apart && others).then(|| {
        let say = format!(
            "stop {} again: it bootstrapped a second cluster instead of joining",
            pod.name
        );
        let act = Action::DeletePods {
            ordinals: vec![rebuild.ordinal],
        };
        Step {
            emergency: true,
            ..Step::new(format!("stop the second cluster in {}", pod.name), say, act)
        }
    })
}

fn bootstrapped_apart(seen: &Snapshot, rebuild: &Rebuild) -> Refusal {
    let (pod, set) = (seen.pod_name(rebuild.ordinal), &seen.target.name);
    let summary = format!(
        "{pod} bootstrapped a second cluster instead of joining; its pod was deleted, and {set} starts it again"
    );
    Refusal::new(&rules::SECOND_CLUSTER, summary)
        .because([format!("rebuilt: {pod}")])
        .plugin(&format!("status {set}"))
        .plugin(&format!("operation resume {set}"))
}

/// What the user should know before confirming.
fn notes(seen: &Snapshot, memo: &Memo, rebuild: &Rebuild, source: &DonorComponent) -> Vec<String> {
    let name = seen.pod_name(rebuild.ordinal);
    let mut notes = vec![source.predicts(seen, &name)];
    if pod(seen, rebuild.ordinal).is_some() {
        // For three members, a budget usually allows one disruption. A broken member is one already, so the budget would prevent its
        // repair.
        notes.push(format!(
            "The pod {name} is deleted, not evicted, so no PodDisruptionBudget applies. This command checks that the others can continue \
             without it."
        ));
    }
    notes.extend(loss::note(seen, memo, rebuild));
    notes.extend(volume::notes(seen, &rebuild.claims));
    notes
}

fn pod(seen: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    seen.members.get(&ordinal)?.pod.as_ref()
}

fn disk(seen: &Snapshot, ordinal: Ordinal) -> Option<&Disk> {
    seen.members.get(&ordinal)?.files.known().ok()
}

fn modes(seen: &Snapshot, ordinal: Ordinal) -> Vec<String> {
    let own: Vec<String> = seen.objects.stateful_set.claims_of(ordinal).collect();
    let claims = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| own.contains(&claim.name));
    claims
        .map(|claim| {
            format!(
                "spec.accessModes of PVC {}: {}",
                claim.name,
                claim.access_modes.join(", ")
            )
        })
        .collect()
}

/// Whether a server that starts there would trust its own position.
fn is_trusted(disk: &Disk) -> bool {
    matches!(&disk.grastate, StateFile::Parsed(state) if !state.uuid.is_nil())
}
