//! `upgrade`: gives the pods another image one at a time, by the partition of the StatefulSet's rolling update.
//!
//! The same request sets the image and a partition that holds all pods, so no pod is replaced before the partition releases it (safety
//! D3). The next one is released when two checks show that the cluster is whole again. Pods below the partition keep their image, also
//! after a restart.

mod path;
mod pods;
#[cfg(test)]
mod tests;
mod way;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::version::Version;

use super::action::{Action, PrimaryMove, Range, Rollout};
use super::beginning::Beginning;
use super::departure::heeded;
use super::formation::{Formation, server};
use super::gates::{bootstrapped_apart, unobserved_change, wait};
use super::learned::{Learned, Tried};
use super::manager::steering::{PASS, is_unread, unread};
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::pod_labels::PodLabels;
use super::primary_move::AWAITED;
use super::procedure::{Completion, Inquiry, Procedure};
use super::restarted_primary::{RestartedPrimary, single_writer, still_read_only_note};
use super::stopped::Stopped;

use super::manager::rollout::{held_back, not_passed_on};
use pods::{due, image_of, is_new, replaced, unstarted};
use way::UpgradePlanner;

pub use path::tag_version;

/// What the journal stores about an upgrade, because the cluster does not show it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// The state of the StatefulSet before the first step.
    pub from: Rollout,
    /// The desired state.
    pub to: Rollout,
    pub formation: Formation,
    /// The update strategy that mariadb-operator had before the upgrade.
    #[serde(default)]
    pub strategy: Option<String>,
    /// The user accepts that a long-term series is skipped.
    pub skips_lts: bool,
    /// The pods that had to be replaced when it began.
    #[serde(default)]
    pub replaces: BTreeSet<Ordinal>,
    /// What each server ran before.
    pub before: BTreeMap<Ordinal, Version>,
    /// The result of starting the image in a pod of its own. `None`: not tried yet.
    #[serde(default)]
    pub tried: Option<Tried>,
    /// `status.updateRevision` with the image in the template, once it was seen.
    #[serde(default)]
    pub revision: Option<String>,
    /// The switchover in progress. Until it is complete, `formation` has the old primary.
    #[serde(default, rename = "handover")]
    pub primary_move: Option<PrimaryMove>,
    /// Every state of the StatefulSet that this operation may have written, like `ranges` of the memo.
    pub rollouts: Vec<Rollout>,
    /// Members whose system tables were converted.
    #[serde(default)]
    pub converted: BTreeSet<Ordinal>,
    /// The only server, if it accepted writes when the operation began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub single_writer: Option<Ordinal>,
    #[serde(default, skip_serializing_if = "PodLabels::is_empty")]
    pub labels: PodLabels,
}

impl Upgrade {
    fn primary(&self, seen: &Snapshot) -> Option<RestartedPrimary> {
        RestartedPrimary::of(seen, self.formation, self.single_writer)
    }

    /// The primary, once the partition has released its pod, or the pod was replaced. During a
    /// switchover it is read-only on purpose.
    fn restarted_primary(&self, seen: &Snapshot, begun: &[Begun]) -> Option<RestartedPrimary> {
        let primary = self.primary(seen).filter(|_| self.primary_move.is_none())?;
        let is_released = begun
            .iter()
            .any(|step| step.id == way::replaces(seen, primary.0));
        let is_replaced =
            self.replaces.contains(&primary.0) && !due(seen, &self.to).contains(&primary.0);

        (is_released || is_replaced).then_some(primary)
    }

    /// The version of the image, as its server reports it, or else from its tag.
    fn version(&self) -> Option<Version> {
        match &self.tried {
            Some(Tried::Version(version)) => Some(version.clone()),
            _ => tag_version(&self.to.image),
        }
    }

    /// Whether a replaced pod must not return to its old image (safety D4). If the version is unknown, it must not.
    fn is_for_good(&self) -> bool {
        let Some(version) = self.version() else {
            return true;
        };
        self.from.image == self.to.image
            || self
                .before
                .values()
                .any(|before| before.series() != version.series())
    }
}

/// What the user requests.
#[derive(Clone, Debug, Default)]
pub struct UpgradeRequest {
    /// The new image. `None`: the one in the pod template.
    pub image: Option<String>,
    /// The lowest ordinal that gets it. `None`: all.
    pub partition: Option<u32>,
    /// A long-term series may be skipped.
    pub skips_lts: bool,
}

impl UpgradeRequest {
    pub(super) fn flags(&self) -> String {
        let image = self
            .image
            .as_ref()
            .map_or_else(String::new, |image| format!(" --image {image}"));
        let partition = self
            .partition
            .map_or_else(String::new, |partition| format!(" --partition {partition}"));
        let skips = if self.skips_lts {
            " --allow-lts-skip"
        } else {
            ""
        };
        format!("{image}{partition}{skips}")
    }
}

pub(super) fn begin(asked: &UpgradeRequest, seen: &Snapshot) -> Result<Beginning<Upgrade>, Why> {
    let set = &seen.objects.stateful_set;
    let from = match held_back(seen) {
        Ok(from) => from,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    let to = match wanted(asked, seen, &from) {
        Ok(to) => to,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    let first = Ordinal(set.start + to.partition);
    let open = due(seen, &to);
    if from.image == to.image && open.is_empty() && from.partition <= to.partition {
        let whom = if to.partition == 0 {
            "every pod".to_owned()
        } else {
            format!("every pod from {} up", seen.pod_name(first))
        };
        return Ok(Beginning::Nothing(format!(
            "{whom} of {} runs {} already",
            set.name, to.image
        )));
    }
    if let Some(refusal) = super::formation::single_member_upgrade(seen, &to.image) {
        return Ok(Beginning::Refuse(refusal));
    }
    let broken = unstarted(seen, &open);
    let formation = match Formation::of(seen, "upgrade", &broken)? {
        Ok(formation) => formation,
        Err(refusal) => return Ok(Beginning::Refuse(refusal)),
    };
    if let Err(why) = formation.whole(seen, &broken) {
        let summary = format!("{} is not healthy, so no pod of it is replaced", set.name);
        let refusal = Refusal::new(&rules::NOT_SETTLED, summary)
            .may_pass()
            .because([why])
            .plugin(&format!("status {}", set.name));
        return Ok(Beginning::Refuse(refusal));
    }
    if let Some(refusal) = pods::misplaced(seen, &formation, &open, &broken, &to) {
        return Ok(Beginning::Refuse(refusal));
    }
    if let Some(refusal) = pods::unwell(seen).filter(|_| broken.is_empty()) {
        return Ok(Beginning::Refuse(refusal));
    }
    let before = seen
        .expected()
        .filter_map(|(ordinal, _)| Some((ordinal, server(seen, ordinal)?.version.clone())))
        .collect();
    let upgrade = Upgrade {
        rollouts: vec![from.clone()],
        strategy: from.strategy.clone(),
        from,
        to,
        formation,
        skips_lts: asked.skips_lts,
        replaces: open.into_iter().collect(),
        before,
        tried: None,
        revision: None,
        primary_move: None,
        converted: BTreeSet::new(),
        single_writer: single_writer(seen, formation),
        labels: PodLabels::of(seen),
    };
    // The tag is sufficient for a refusal. Before anything is changed, the server in the image is asked.
    if let Some(refusal) = path::refused(seen, &upgrade) {
        return Ok(Beginning::Refuse(refusal));
    }
    Ok(Beginning::of(seen, upgrade))
}

/// The desired state of the StatefulSet.
fn wanted(asked: &UpgradeRequest, seen: &Snapshot, from: &Rollout) -> Result<Rollout, Refusal> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    let unfinished = seen.expected().any(|(ordinal, _)| !is_new(seen, ordinal));
    let image = match &asked.image {
        Some(image) => image.clone(),
        None if unfinished => from.image.clone(),
        None => {
            let summary = format!("no rollout of {name} is unfinished, so --image is required");
            return Err(Refusal::new(&rules::UNSAID, summary)
                .because([format!(
                    "image of the pod template, and of every pod: {}",
                    from.image
                )])
                .plugin(&format!("upgrade {name} --image IMAGE")));
        }
    };
    if image.is_empty() || image.contains(char::is_whitespace) {
        let summary = format!("`{image}` is not a valid image name");
        return Err(
            Refusal::new(&rules::UNSAID, summary).plugin(&format!("upgrade {name} --image IMAGE"))
        );
    }
    let lowest = asked.partition.unwrap_or(set.start);
    if !set.wants(Ordinal(lowest)) {
        let range = format!(
            "{} to {}",
            set.start,
            (set.start + set.replicas).saturating_sub(1)
        );
        let summary = format!(
            "no pod of {name} has the ordinal {lowest}: --partition names the lowest one that gets the image"
        );
        return Err(
            Refusal::new(&rules::UNSAID, summary).because([format!("ordinals of {name}: {range}")])
        );
    }
    let partition = lowest - set.start;
    // The operator gets back its own update strategy only when no pod has to be held back.
    let strategy = if partition == 0 {
        from.strategy.clone()
    } else {
        from.held_at(0).strategy
    };
    Ok(Rollout {
        image,
        partition,
        strategy,
    })
}

impl Procedure for Upgrade {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide(seen, memo, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let (completion, set) = (
            Completion::new(told(seen, self)),
            &seen.objects.stateful_set,
        );
        match self.to.partition.checked_sub(1) {
            None => completion,
            Some(below) => completion.plugin(&format!(
                "upgrade {} --partition {}",
                set.name,
                set.start + below
            )),
        }
    }

    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        // Also if another client has changed the StatefulSet, so that nothing else is reverted.
        match back(seen, memo, self, begun) {
            Decision::Done => self
                .labels
                .plan_abort(seen)
                .or_else(|| self.restarted_primary(seen, begun)?.plan_abort(seen))
                .unwrap_or(Decision::Done),
            decision => decision,
        }
    }

    fn called_off(&self, seen: &Snapshot, begun: &[Begun]) -> Vec<Step> {
        if let Some(primary_move) = &self.primary_move {
            return primary_move.called_off(seen, begun);
        }

        let primary = self.restarted_primary(seen, begun);
        let mut steps = self.labels.corrections(seen);
        steps.extend(primary.and_then(|primary| primary.correction(seen)));
        steps
    }

    fn left_closed(&self, seen: &Snapshot, begun: &[Begun]) -> Option<String> {
        if let Some(primary_move) = &self.primary_move {
            return primary_move.closed(seen, begun);
        }

        let primary = self.restarted_primary(seen, begun);
        primary
            .and_then(|primary| primary.warning(seen))
            .or_else(|| self.labels.warning(seen))
    }

    fn holds_writes(&self) -> bool {
        self.formation.primary().is_some()
            || self.single_writer.is_some()
            || !self.labels.is_empty()
    }

    fn notices(&mut self, seen: &Snapshot) {
        self.labels.update(seen);
    }

    fn remarks(&self, seen: &Snapshot) -> Vec<String> {
        still_read_only_note(seen, self.formation)
            .into_iter()
            .collect()
    }

    fn confirmed(&self, first: &Snapshot, second: &Snapshot, aborting: bool) -> Result<(), String> {
        match &self.primary_move {
            // The old primary has every transaction, and depends on no other server.
            Some(_) if aborting => return Ok(()),
            // Its steps are not those of the formation any more.
            Some(primary_move) if primary_move.has_promoted(second) => return Ok(()),
            Some(primary_move) => primary_move.is_confirmed(first, second)?,
            // Replicas may be unable to catch up until the primary has its label.
            None if !self.labels.corrections(second).is_empty() => return Ok(()),
            None if self
                .primary(second)
                .and_then(|it| it.correction(second))
                .is_some() =>
            {
                return Ok(());
            }
            None => {}
        }
        self.formation.confirmed(first, second)
    }

    fn settled(&self, seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Option<Step> {
        let (from, to) = settled_at(seen, self)?;
        let say =
            "set the partition back, so that pods that were not replaced are not replaced later";
        let revision = self.revision.clone();
        Some(
            Step::new(
                format!("settle at partition {}", to.partition),
                say,
                Action::Rollout { from, to, revision },
            )
            .reverting(),
        )
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.primary_move.as_ref()
    }

    fn measures_stops(&self) -> bool {
        true
    }

    fn asks(&self, _seen: &Snapshot) -> Vec<Inquiry> {
        vec![Inquiry::Budgets, Inquiry::ReplicaLogins]
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        match &step.act {
            Action::Promote { ordinal, .. } => {
                self.primary_move
                    .iter_mut()
                    .for_each(|primary_move| primary_move.begins_to_promote(*ordinal));
            }
            Action::Rollout { from, to, revision } => {
                self.rollouts = vec![from.clone(), to.clone()];
                self.revision.clone_from(revision);
            }
            _ => {}
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, _aborting: bool) {
        match act {
            Action::Rollout { to, .. } => self.rollouts = vec![to.clone()],
            Action::Try { .. } => self.tried.clone_from(&learned.tried),
            Action::BeginPrimaryMove { primary_move } => {
                self.primary_move = Some(primary_move.clone());
            }
            Action::MovePrimary { to: primary } => {
                self.formation = Formation::Replication {
                    primary: *primary,
                    writable: true,
                }
            }
            Action::FinishPrimaryMove {
                ordinal: primary, ..
            } => {
                self.primary_move = None;
                self.formation = Formation::Replication {
                    primary: *primary,
                    writable: true,
                };
            }
            Action::Convert { ordinal } => drop(self.converted.insert(*ordinal)),
            _ => {}
        }
    }

    /// An image that another client has set is not adopted.
    fn adopts(&mut self, seen: &Snapshot, _begun: &[Begun]) -> bool {
        if let Some(now) = Rollout::of(seen)
            .filter(|now| now.image == self.to.image || now.image == self.from.image)
        {
            if !self.rollouts.contains(&now) {
                self.rollouts = vec![now];
            }
            self.revision = None;
        }
        false
    }
}

fn decide(seen: &Snapshot, memo: &Memo, upgrade: &Upgrade) -> Result<Decision, Why> {
    if is_unread(seen) {
        return Ok(unread());
    }
    if let Some(decision) = changed(seen, memo, upgrade) {
        return Ok(decision);
    }
    if let Some(refusal) = path::refused(seen, upgrade).or_else(|| pods::failed(seen, upgrade)) {
        return Ok(Decision::Refuse(refusal));
    }
    let open = due(seen, &upgrade.to);
    let mut steps = Vec::new();
    if upgrade.tried.is_none() && !open.is_empty() {
        let say = format!(
            "start {} in a pod without volumes, to check that it can be pulled and to read its version",
            upgrade.to.image
        );
        steps.push(Step::new(
            "try the image",
            say,
            Action::Try {
                image: upgrade.to.image.clone(),
                provider: pods::provider(seen),
            },
        ));
    }
    let restarted: BTreeSet<Ordinal> = upgrade
        .replaces
        .iter()
        .copied()
        .filter(|ordinal| !open.contains(ordinal))
        .collect();
    if let Some(refusal) = bootstrapped_apart(seen, |ordinal| restarted.contains(ordinal)) {
        return Ok(Decision::Refuse(refusal));
    }
    let primary_move = upgrade.primary_move.clone();
    let way = UpgradePlanner {
        seen,
        upgrade,
        aim: &upgrade.to,
        open: open.clone(),
        restarted,
        forth: true,
        primary_move,
    };
    let decision = way.advance(steps);
    Ok(heeded(seen, memo, decision, &open))
}

/// The steps of an abort: the old image and partition, also for the pods that were replaced.
fn back(seen: &Snapshot, memo: &Memo, upgrade: &Upgrade, begun: &[Begun]) -> Decision {
    if is_unread(seen) {
        return unread();
    }
    // Whatever state the StatefulSet is in: clients must have a primary.
    if let Some(primary_move) = &upgrade.primary_move {
        match primary_move.taken_back(seen, begun) {
            Err(why) => return wait(why, AWAITED),
            Ok(steps) if !steps.is_empty() => {
                return Decision::Go(Plan {
                    steps,
                    ..Plan::default()
                });
            }
            Ok(_) => {}
        }
    }
    let now = Rollout::of(seen);
    // What another client has changed stays as it is.
    if now.is_none_or(|now| now != upgrade.from && !upgrade.rollouts.contains(&now)) {
        return Decision::Done;
    }
    if let Some(why) = not_passed_on(seen) {
        return wait(why, PASS);
    }
    if let Some(wait) = unobserved_change(seen) {
        return wait;
    }
    let set = &seen.objects.stateful_set;
    let open = replaced(seen, upgrade);
    // Nothing was changed, so there is nothing to revert.
    if !begun.iter().any(|step| step.act.rollout().is_some()) {
        return Decision::Done;
    }
    // Pods that still have the new image, and those that have the old one again.
    let went_back = |ordinal: &Ordinal| {
        begun
            .iter()
            .any(|step| step.back && step.id == way::replaces(seen, *ordinal))
    };
    // A primary that was stopping when the abort began returns with the old image at once.
    let primary = upgrade
        .restarted_primary(seen, begun)
        .map(|primary| primary.0);
    let restarted = set
        .wanted()
        .filter(|ordinal| open.contains(ordinal) || went_back(ordinal) || primary == Some(*ordinal))
        .collect();
    let way = UpgradePlanner {
        seen,
        upgrade,
        aim: &upgrade.from,
        open: open.clone(),
        restarted,
        forth: false,
        primary_move: None,
    };
    let decision = way.advance(Vec::new());
    heeded(seen, memo, decision, &open)
}

/// Another client has changed what the plan is based on, or the controller has not seen the last change.
fn changed(seen: &Snapshot, memo: &Memo, upgrade: &Upgrade) -> Option<Decision> {
    let set = &seen.objects.stateful_set;
    let refuse = |summary: String, was: String, is: String| {
        let refusal = Refusal::new(&rules::CHANGED_OUTSIDE, summary);
        Some(Decision::Refuse(refusal.because([
            format!("this operation wrote: {was}"),
            format!("the StatefulSet has now: {is}"),
        ])))
    };
    let now = Range::of(set);
    if !memo.ranges.contains(&now) {
        let summary = format!(
            "another client scaled {} during this operation; nothing was overwritten",
            set.name
        );
        return refuse(
            summary,
            format!("replicas {}", memo.range.replicas),
            format!("replicas {}", now.replicas),
        );
    }
    let rollout = Rollout::of(seen);
    if rollout
        .as_ref()
        .is_none_or(|rollout| !upgrade.rollouts.contains(rollout))
    {
        let summary = format!(
            "another client changed the image or the partition of {} during this operation; nothing was overwritten",
            set.name
        );
        let was = upgrade
            .rollouts
            .last()
            .map_or_else(String::new, Rollout::told);
        return refuse(
            summary,
            was,
            rollout.map_or_else(
                || "update strategy OnDelete".to_owned(),
                |rollout| rollout.told(),
            ),
        );
    }
    if let Some(why) = not_passed_on(seen) {
        return Some(wait(why, PASS));
    }
    if let Some(wait) = unobserved_change(seen) {
        return Some(wait);
    }
    let revision = upgrade
        .revision
        .as_ref()
        .filter(|revision| **revision != set.update_revision)?;
    let summary = format!(
        "another client changed the pod template of {} during this operation: restarted pods would get that change, too",
        set.name
    );
    refuse(
        summary,
        format!("status.updateRevision {revision}"),
        format!("status.updateRevision {}", set.update_revision),
    )
}

/// The change after a timeout that holds back the pods that were not replaced yet: otherwise they might be replaced later, while no command
/// checks the cluster (safety B7). `None`: they are held back already.
fn settled_at(seen: &Snapshot, upgrade: &Upgrade) -> Option<(Rollout, Rollout)> {
    let set = &seen.objects.stateful_set;
    let now = Rollout::of(seen).filter(|now| upgrade.rollouts.contains(now))?;
    let replaced = set.wanted().filter(|ordinal| {
        seen.members
            .get(ordinal)
            .is_none_or(|member| member.pod.is_none())
            || is_new(seen, *ordinal)
    });
    let lowest = replaced
        .map(|ordinal| ordinal.0 - set.start)
        .filter(|index| *index >= now.partition)
        .min();
    let to = now.held_at(lowest.unwrap_or(set.replicas));
    (to.partition > now.partition).then_some((now, to))
}

/// The message when it is complete.
#[must_use]
pub fn told(seen: &Snapshot, upgrade: &Upgrade) -> String {
    let set = &seen.objects.stateful_set;
    let versions: BTreeSet<String> = seen
        .expected()
        .filter(|(ordinal, _)| ordinal.0 >= set.start + upgrade.to.partition)
        .filter_map(|(ordinal, _)| Some(server(seen, ordinal)?.version.to_string()))
        .collect();
    let versions = versions.into_iter().collect::<Vec<_>>().join(", ");
    let image = image_of(seen);
    if upgrade.to.partition == 0 {
        return format!("Every pod of {} runs {image} ({versions}).", set.name);
    }
    let first = seen.pod_name(Ordinal(set.start + upgrade.to.partition));
    let kept: BTreeSet<String> = seen
        .expected()
        .filter(|(ordinal, _)| ordinal.0 < set.start + upgrade.to.partition)
        .filter_map(|(ordinal, _)| Some(server(seen, ordinal)?.version.to_string()))
        .collect();
    let kept = kept.into_iter().collect::<Vec<_>>().join(", ");
    format!(
        "Every pod of {} from {first} up runs {image} ({versions}); those below stay as they are ({kept}).",
        set.name
    )
}
