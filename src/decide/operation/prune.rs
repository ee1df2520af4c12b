//! `pvc prune`: helper pods read the left-over volumes, and those whose data every member has are deleted, one after the other (safety D5).

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::finding::NextCommand;
use crate::decide::rules::volumes::{CHANGED_MEANWHILE, VOLUMES_STAY};
use crate::decide::volumes::prune::{
    Fate, Leftover, Survivors, apart, autoscaled, fate, leftovers, of_the_set, same_history,
    survivors, survivors_of_both, unfit,
};
use crate::decide::volumes::report::{Did, Item, VolumeOutcome, VolumeReport, volumes, was};
use crate::model::custody::Custody;
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::beginning::Beginning;
use super::gates::wait;
use super::learned::Learned;
use super::memo::Memo;
use super::plan::{Begun, Decision, Loss, Plan, Refusal, Step};
use super::procedure::{Completion, Procedure};
use super::stopped::Stopped;

/// A PVC that no pod mounts is gone within a second.
const GONE: Duration = Duration::from_secs(30);
const UNREAD: &str = "its contents are not read yet";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pruning {
    accepted: Option<Loss>,
    /// The uid and `metadata.generation` of the StatefulSet: after a change, a server may have run on the volumes.
    set: (String, i64),
    /// By ordinal, the PVC with the data first.
    items: Vec<Item>,
    /// What the helper pods have read, until it is judged.
    files: BTreeMap<Ordinal, Fact<Disk>>,
    /// The data of the members at the beginning: a volume that is ahead must not be deleted when they have passed its seqno.
    survivors: Option<Survivors>,
    /// A deletion has begun, so two checks some seconds apart have shown healthy members.
    deleting: bool,
    notes: Vec<String>,
    /// Jobs whose deletion is not confirmed.
    left: Vec<String>,
}

pub(super) fn begin(
    accepted: Option<&Loss>,
    seen: &Snapshot,
    custody: &Custody,
    stopped: Option<&Stopped>,
) -> Result<Beginning<Pruning>, Why> {
    let set = &seen.objects.stateful_set;
    if let Some(refusal) = of_the_set(seen, stopped)?.or_else(|| autoscaled(&set.name, custody)) {
        return Ok(Beginning::Refuse(refusal));
    }
    let mut items = Vec::new();
    for left in left_over(seen)? {
        for claim in &left.claims {
            let reclaim = claim.reclaim_policy(&seen.storage.reclaim);
            let (did, because) = users(&left).map_or((Did::WouldRead, UNREAD.to_owned()), |pods| {
                (Did::Kept, format!("it is used by {pods}"))
            });
            items.push(Item {
                reclaim,
                ..Item::new(claim, left.ordinal, did, because)
            });
        }
    }
    let survivors = match survivors(seen) {
        Err(wrong) if !items.is_empty() => return Ok(Beginning::Refuse(unfit(seen, wrong))),
        members => members.ok(),
    };
    let mut notes = Vec::new();
    if set.deletes_claims_when_scaled {
        let older = if items.is_empty() {
            ""
        } else {
            "; these are from before"
        };
        notes.push(format!("Kubernetes itself deletes the PVCs of {} after a scale-in (whenScaled: Delete){older}.", set.name));
    }
    if let (Err(why), false) = (custody.horizontal.known(), items.is_empty()) {
        notes.push(format!(
            "It is unknown whether an autoscaler could use these volumes again: {why}."
        ));
    }
    let (accepted, set, files) = (
        accepted.cloned(),
        (set.uid.clone(), set.generation),
        BTreeMap::new(),
    );
    Ok(Beginning::of(
        seen,
        Pruning {
            accepted,
            set,
            items,
            files,
            survivors,
            deleting: false,
            notes,
            left: Vec::new(),
        },
    ))
}

fn left_over(seen: &Snapshot) -> Result<Vec<Leftover>, Why> {
    seen.storage.mounts.known().map_err(Clone::clone)?;
    Ok(leftovers(
        seen,
        seen.storage.volumes.known().map_err(Clone::clone)?,
        &seen.storage.mounts,
    ))
}

/// The pods that mount it, if there are any.
fn users(left: &Leftover) -> Option<String> {
    let pods: Vec<&str> = left
        .used_by
        .known()
        .ok()?
        .iter()
        .map(String::as_str)
        .collect();
    (!pods.is_empty()).then(|| pods.join(", "))
}

impl Pruning {
    fn with(&self, did: Did) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(move |item| item.did == did)
    }

    /// The refusal if the state on which the decision about `item` is based has changed.
    fn basis(&self, seen: &Snapshot, item: &Item) -> Result<Result<(), Refusal>, Why> {
        let (set, (uid, generation)) = (&seen.objects.stateful_set, &self.set);
        let changed = |because: String| {
            let refusal = Refusal::new(
                &CHANGED_MEANWHILE,
                format!("{} has changed since its volumes were checked", set.name),
            );
            Ok(Err(refusal
                .because([because])
                .plugin(&format!("pvc list {}", set.name))))
        };
        if set.uid != *uid || set.generation != *generation {
            return changed(format!(
                "metadata.generation of the StatefulSet: {}, not {generation}",
                set.generation
            ));
        }
        if let Some(refusal) = of_the_set(seen, None)? {
            return Ok(Err(refusal));
        }
        let members = match survivors(seen) {
            Ok(members) => members,
            Err(wrong) => return Ok(Err(unfit(seen, wrong))),
        };
        if self
            .survivors
            .as_ref()
            .is_some_and(|before| !same_history(&members, before))
        {
            return changed("the members have another history now".to_owned());
        }
        match left_over(seen)?
            .iter()
            .find(|left| left.claims.iter().any(|claim| claim.uid == item.uid))
            .map(users)
        {
            None => changed(format!(
                "the PVC {} was deleted or replaced by another client",
                item.name
            )),
            // Before it is read, the helper pod of an interrupted run may still mount it.
            Some(Some(pods)) if item.did == Did::WouldDelete => {
                changed(format!("{} is used by {pods}", item.name))
            }
            Some(_) => Ok(Ok(())),
        }
    }

    /// Decides about the volumes that were read. `None`: not now.
    fn judge(&mut self, seen: &Snapshot) -> Option<()> {
        let first = self
            .with(Did::WouldRead)
            .next()
            .filter(|_| !self.files.is_empty())?;
        self.basis(seen, first).ok()?.ok()?;
        let members = self.survivors.as_ref()?;
        let mut all = left_over(seen).ok()?;
        for left in &mut all {
            left.files = self
                .files
                .remove(&left.ordinal)
                .unwrap_or(Fact::Unknown(Why::NotAsked));
        }
        for item in self
            .items
            .iter_mut()
            .filter(|item| item.did == Did::WouldRead)
        {
            let Some(left) = all
                .iter()
                .find(|left| left.claims.iter().any(|claim| claim.uid == item.uid))
            else {
                continue;
            };
            (item.did, item.because, item.loss) = match fate(
                left,
                apart(&all, members),
                members,
                self.accepted.as_slice(),
            ) {
                // After a resume, the volume that showed this loss may be gone.
                Fate::Goes { loss: None, .. } if item.loss.is_some() => {
                    (Did::WouldDelete, item.because.clone(), item.loss.take())
                }
                Fate::Goes { because, loss } => (Did::WouldDelete, because, loss),
                Fate::Stays { because, loss } => (Did::Kept, because, loss),
            };
        }
        Some(())
    }

    /// The deletions of unread volumes are only a forecast. They have other ids, so that the user confirms the real ones.
    fn plan(&self, seen: &Snapshot) -> Plan {
        let mut ordinals: Vec<Ordinal> =
            self.with(Did::WouldRead).map(|item| item.ordinal).collect();
        ordinals.dedup();
        let pods = ordinals
            .iter()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ");
        let say = format!(
            "read the volumes of {pods} with helper pods, read-only; the deletions are confirmed after that"
        );
        let reading = (!ordinals.is_empty())
            .then(|| Step::new("read the volumes", say, Action::ReadVolumes { ordinals }));
        let deletions = self.items.iter().filter(|item| item.is_open()).map(|item| {
            let (name, act) = (
                &item.name,
                Action::DeleteClaim {
                    name: item.name.clone(),
                    uid: item.uid.clone(),
                },
            );
            match item.consequence() {
                Some(data) => Step::new(
                    format!("delete {name}"),
                    format!("delete PVC {name}; {data}"),
                    act,
                )
                .without_return(),
                None => Step::new(
                    format!("judge {name}"),
                    format!("delete PVC {name}, if the members have all of its data"),
                    act,
                ),
            }
        });
        let mut losses: Vec<Loss> = self
            .with(Did::WouldDelete)
            .filter_map(|item| item.loss.clone())
            .collect();
        losses.dedup();
        let redundant = self
            .with(Did::WouldDelete)
            .map(|item| format!("{}: {}.", item.name, item.because));
        let kept = self
            .with(Did::Kept)
            .map(|item| format!("{} is kept: {}.", item.name, item.because));
        let notes = redundant.chain(kept).chain(self.notes.clone()).collect();
        Plan {
            steps: reading.into_iter().chain(deletions).collect(),
            losses,
            notes,
            ..Plan::default()
        }
    }

    /// One command for each kept volume, so that no loss is accepted unread.
    fn accepting(&self, name: &str) -> Vec<NextCommand> {
        let mut losses: Vec<&Loss> = self
            .with(Did::Kept)
            .filter_map(|item| item.loss.as_ref())
            .collect();
        losses.dedup();
        losses
            .iter()
            .map(|loss| {
                NextCommand::plugin(&format!("pvc prune {name} --accept-data-loss={}", loss.0))
            })
            .collect()
    }

    fn all_stay(&self, name: &str) -> Refusal {
        let names = |items: &[Item]| {
            items
                .iter()
                .map(|item| item.name.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        };
        let reasons = self
            .items
            .chunk_by(|a, b| a.ordinal == b.ordinal)
            .map(|of_pod| format!("{}: {}", names(of_pod), of_pod[0].because));
        let summary = format!(
            "no left-over volume of {name} can be deleted: {}",
            names(&self.items)
        );
        let refusal = Refusal::new(&VOLUMES_STAY, summary)
            .because(reasons)
            .commands(self.accepting(name));
        if refusal.by_hand.is_empty() {
            refusal.plugin(&format!("pvc list {name}"))
        } else {
            refusal
        }
    }
}

impl Procedure for Pruning {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if let Some(item) = self
            .with(Did::WouldRead)
            .chain(self.with(Did::WouldDelete))
            .next()
        {
            return Ok(self
                .basis(seen, item)?
                .map_or_else(Decision::Refuse, |()| Decision::Go(self.plan(seen))));
        }
        if let Some(item) = self.with(Did::Going).next() {
            return Ok(wait(format!("the PVC {} still exists", item.name), GONE));
        }
        let all_stay = !self.items.is_empty() && self.with(Did::Deleted).next().is_none();
        Ok(if all_stay {
            Decision::Refuse(self.all_stay(&seen.target.name))
        } else {
            Decision::Done
        })
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        Completion::new(counted(
            &seen.target.name,
            &VolumeReport::new(VolumeOutcome::Done, &self.items, None),
        ))
    }

    /// A deletion cannot be reverted.
    fn back(&self, _seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Decision {
        Decision::Done
    }

    fn abort_summary(&self, seen: &Snapshot, _memo: &Memo, _reverted: Completion) -> Completion {
        self.summary(seen, None)
    }

    fn is_proven(&self) -> bool {
        self.deleting
    }

    fn confirmed(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        _aborting: bool,
    ) -> Result<(), String> {
        survivors_of_both(first, second)
            .map(drop)
            .map_err(|refusal| refusal.reason())
    }

    /// A deletion counts only when the PVC is gone (safety G6).
    fn notices(&mut self, seen: &Snapshot) {
        self.judge(seen);
        let Ok(claims) = seen.storage.volumes.known() else {
            return;
        };
        for item in self
            .items
            .iter_mut()
            .filter(|item| matches!(item.did, Did::WouldDelete | Did::Going))
        {
            match claims.iter().find(|claim| claim.uid == item.uid) {
                None => item.did = Did::Deleted,
                Some(claim) if claim.deletion.is_some() => item.did = Did::Going,
                Some(_) => {}
            }
        }
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        self.deleting = step.no_return;
    }

    fn learns(&mut self, _act: &Action, learned: &Learned, _aborting: bool) {
        self.files.clone_from(&learned.volumes);
        self.left.extend(learned.left.clone());
    }

    /// Another pod may have written to a volume since it was read. The other PVCs of an ordinal whose data is deleted cannot be read again.
    fn adopts(&mut self, _seen: &Snapshot, _begun: &[Begun]) -> bool {
        self.files.clear();
        self.deleting = false;
        let whole = self
            .items
            .chunk_by_mut(|a, b| a.ordinal == b.ordinal)
            .filter(|of_pod| of_pod[0].did == Did::WouldDelete);
        for item in whole.flatten() {
            item.did = Did::WouldRead;
        }
        true
    }

    fn volume_report(
        &self,
        name: &str,
        outcome: VolumeOutcome,
        why: Option<&str>,
    ) -> Option<VolumeReport> {
        if outcome == VolumeOutcome::Stopped
            && self
                .items
                .iter()
                .all(|item| matches!(item.did, Did::Kept | Did::WouldRead))
        {
            return None;
        }
        let mut report = VolumeReport::new(outcome, &self.items, why);
        for item in report
            .items
            .iter_mut()
            .filter(|item| item.did == Did::Going)
        {
            item.because = "it is being deleted, but a finalizer keeps it".to_owned();
        }
        if outcome == VolumeOutcome::TimedOut && !self.items.iter().any(Item::is_open) {
            report.outcome = VolumeOutcome::Failed;
        }
        report.message = match outcome {
            VolumeOutcome::NothingToDo => format!("No volume of {name} is left over."),
            VolumeOutcome::Planned | VolumeOutcome::Denied => {
                "The contents of the volumes decide. Helper pods would read them first.".to_owned()
            }
            VolumeOutcome::Declined | VolumeOutcome::NoTerminal
                if report.count(Did::Deleted) == 0 =>
            {
                "Nothing was deleted.".to_owned()
            }
            _ => counted(name, &report),
        };
        Some(VolumeReport {
            notes: self.notes.clone(),
            next: self.accepting(name),
            left: self.left.clone(),
            ..report
        })
    }
}

fn counted(name: &str, report: &VolumeReport) -> String {
    let deleted = report.count(Did::Deleted);
    let others = [
        (report.count(Did::Kept), "kept"),
        (
            report.count(Did::Going) + report.count(Did::Failed),
            "not confirmed",
        ),
        (report.count(Did::NotReached), "not deleted"),
    ];
    let others: String = others
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!(", {count} {} {what}", was(*count)))
        .collect();
    format!(
        "{} of {name} {} deleted{others}.",
        volumes(deleted),
        was(deleted)
    )
}
