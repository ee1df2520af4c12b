//! `pvc expand`: one PVC after the other, each until its file system shows the new size.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decide::finding::NextCommand;
use crate::decide::rules::volumes::NOT_EXPANDED;
use crate::decide::volumes::claim_template::ClaimTemplate;
use crate::decide::volumes::data_template;
use crate::decide::volumes::expand::{Expansion, expansion, has, is_shown};
use crate::decide::volumes::report::{Did, Item, VolumeOutcome, VolumeReport, volumes, was};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::quantity::Quantity;
use crate::model::snapshot::Snapshot;
use crate::model::volumes::Volume;

use super::action::Action;
use super::beginning::Beginning;
use super::gates::wait;
use super::learned::Learned;
use super::manager::rollout::rolling_out;
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::procedure::{Completion, Procedure};
use super::stopped::Stopped;

/// The time limit for one PVC: some storage copies the data.
const GROWS: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Expanding {
    size: Quantity,
    items: Vec<Item>,
    /// The request of each PVC before the first step.
    requests: BTreeMap<Ordinal, String>,
    /// The bytes of each file system then, if a pod showed them.
    file_systems: BTreeMap<Ordinal, u64>,
    /// The size in the claim template, if it is smaller.
    template: Option<Quantity>,
    /// Which claim template to change. `None` while a rollout is unfinished.
    #[serde(default)]
    replaceable: Option<ClaimTemplate>,
}

pub(super) fn begin(size: &Quantity, seen: &Snapshot) -> Result<Beginning<Expanding>, Why> {
    let classes: Vec<_> = seen
        .storage
        .classes
        .iter()
        .map(|(name, class)| (name.as_str(), class.clone()))
        .collect();
    let growths = match expansion(
        seen,
        seen.storage.volumes.known().map_err(Clone::clone)?,
        &classes,
        size,
    )? {
        Expansion::Refuse(refusal) => return Ok(Beginning::Refuse(refusal)),
        Expansion::Nothing => Vec::new(),
        Expansion::Go(growths) => growths,
    };
    let (mut items, mut requests, mut file_systems) =
        (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for growth in growths {
        let now = growth.volume.requested.clone().unwrap_or_default();
        let because = if growth.asked {
            format!("{size} was requested before, and is not finished")
        } else {
            format!("from {now} to {size}")
        };
        items.push(Item::new(
            &growth.volume,
            growth.ordinal,
            Did::WouldExpand,
            because,
        ));
        requests.insert(growth.ordinal, now);
        file_systems.extend(
            total(seen, growth.ordinal)
                .known()
                .map(|bytes| (growth.ordinal, *bytes)),
        );
    }
    let template = data_template(seen).and_then(|name| {
        seen.storage
            .template_sizes
            .get(name)?
            .parse::<Quantity>()
            .ok()
    });
    let template = template.filter(|template| template.bytes < size.bytes);
    Ok(Beginning::of(
        seen,
        Expanding {
            size: size.clone(),
            items,
            requests,
            file_systems,
            template,
            replaceable: replaceable_template(seen),
        },
    ))
}

impl Expanding {
    /// The state of an unfinished PVC, and the reason.
    fn progress(&self, seen: &Snapshot, item: &Item) -> Result<(Did, String), Why> {
        let Some(claim) = claim(seen, item)? else {
            return Ok((
                Did::Failed,
                "it was deleted, or replaced by a new one".to_owned(),
            ));
        };
        let now = claim.requested.as_deref().unwrap_or("nothing");
        // The API server writes sizes in a form of its own: 2048Mi is 2Gi.
        let is_requested = now
            .parse::<Quantity>()
            .is_ok_and(|now| now.bytes == self.size.bytes);
        let is_as_before = self
            .requests
            .get(&item.ordinal)
            .is_some_and(|before| before == now);
        Ok(match claim.cannot_grow() {
            _ if item.did == Did::WouldExpand && is_as_before => (item.did, item.because.clone()),
            _ if !is_requested => (
                Did::Failed,
                format!("another client has changed its request to {now}"),
            ),
            Some(status) => (
                Did::Failed,
                format!("the storage cannot expand it: {status}"),
            ),
            None => self.growth(seen, claim, item.ordinal),
        })
    }

    /// Only a running pod shows the size of the file system (safety G6).
    fn growth(&self, seen: &Snapshot, claim: &Volume, ordinal: Ordinal) -> (Did, String) {
        let pending = claim
            .conditions
            .iter()
            .any(|condition| condition == "FileSystemResizePending");
        if !has(claim, &self.size) && !pending {
            return (
                Did::Growing,
                format!(
                    "the capacity of {} is {}",
                    claim.name,
                    claim.capacity.as_deref().unwrap_or("unknown")
                ),
            );
        }
        let (pod, before) = (
            seen.pod_name(ordinal),
            self.file_systems.get(&ordinal).copied(),
        );
        match total(seen, ordinal) {
            Fact::Unknown(Why::NotRunning(why)) if pending => (
                Did::Pending,
                format!("its file system grows at the next start of its pod: {why}"),
            ),
            Fact::Unknown(Why::NotRunning(why)) => (
                Did::Expanded,
                format!("Kubernetes reports it; no pod shows the file system: {why}"),
            ),
            Fact::Unknown(why @ Why::Forbidden(_)) if !pending => (
                Did::Expanded,
                format!("Kubernetes reports it; the file system could not be checked: {why}"),
            ),
            Fact::Unknown(why) => (
                Did::Growing,
                format!("the file system in {pod} cannot be checked: {why}"),
            ),
            Fact::Known(total) if !pending && is_shown(total, before, &self.size) => {
                (Did::Expanded, format!("{} MiB in {pod}", total >> 20))
            }
            Fact::Known(total) => (
                Did::Growing,
                format!("the file system in {pod} has {} MiB", total >> 20),
            ),
        }
    }

    fn failed(&self) -> Option<&Item> {
        self.items.iter().find(|item| item.did == Did::Failed)
    }

    fn counted(&self, name: &str) -> String {
        let done = self
            .items
            .iter()
            .filter(|item| matches!(item.did, Did::Expanded | Did::Pending))
            .count();
        if done == self.items.len() {
            return format!(
                "{} of {name} {} {} now.",
                volumes(done),
                if done == 1 { "has" } else { "have" },
                self.size
            );
        }
        format!(
            "{done} of {} of {name} {} expanded. Kubernetes continues an expansion that was requested.",
            volumes(self.items.len()),
            was(done)
        )
    }

    /// The claim template cannot be changed, so a new member gets a volume of its size.
    fn template_note(&self, name: &str) -> Option<String> {
        let (template, size) = (self.template.as_ref()?, &self.size);
        let fact = format!(
            "The claim template of {name} still requests {template}, so a new member would get a \
             volume of that size. Kubernetes does not allow a change of it."
        );

        Some(if self.replaceable.is_some() {
            format!(
                "{fact} After the expansion, replace the StatefulSet by one with {size}; its pods \
                 keep running. With Helm or GitOps, change the size there, and delete the \
                 StatefulSet with --cascade=orphan before the change is applied."
            )
        } else {
            format!(
                "{fact} Finish the rollout of {name}, then run this command again: it prints how \
                 to replace the StatefulSet."
            )
        })
    }
}

/// A new StatefulSet knows no earlier revision, so a pod that a partition holds back would get the
/// newest template at its next start. That is why no replacement is offered during a rollout.
fn replaceable_template(seen: &Snapshot) -> Option<ClaimTemplate> {
    ClaimTemplate::of_data(seen).filter(|_| !rolling_out(seen))
}

impl Procedure for Expanding {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if let Some(item) = self.failed() {
            let refusal = Refusal::new(
                &NOT_EXPANDED,
                format!("{} was not expanded: {}", item.name, item.because),
            );
            return Ok(Decision::Refuse(
                refusal.kubectl(&format!("describe pvc {}", item.name)),
            ));
        }
        let mut steps = Vec::new();
        for item in self.items.iter().filter(|item| item.is_open()) {
            let from = claim(seen, item)?
                .and_then(|claim| claim.requested.clone())
                .unwrap_or_default();
            if item.did == Did::Growing {
                return Ok(wait(&item.because, GROWS));
            }
            let say = format!(
                "expand PVC {} from {from} to {}, and wait for its file system",
                item.name, self.size
            );
            let act = Action::ExpandClaim {
                name: item.name.clone(),
                uid: item.uid.clone(),
                from,
                to: self.size.to_string(),
            };
            steps.push(Step::new(format!("expand {}", item.name), say, act).without_return());
        }
        let notes = self.template_note(&seen.target.name).into_iter().collect();
        Ok(Decision::Go(Plan {
            notes,
            ..Plan::default()
        })
        .then(steps))
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        Completion::new(self.counted(&seen.target.name))
    }

    /// A volume cannot shrink.
    fn back(&self, _seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Decision {
        Decision::Done
    }

    fn abort_summary(&self, seen: &Snapshot, _memo: &Memo, _reverted: Completion) -> Completion {
        self.summary(seen, None)
    }

    /// It does not depend on the servers.
    fn is_proven(&self) -> bool {
        true
    }

    fn notices(&mut self, seen: &Snapshot) {
        self.replaceable = replaceable_template(seen);
        while let Some(index) = self
            .items
            .iter()
            .position(Item::is_open)
            .filter(|_| self.failed().is_none())
        {
            let Ok(progress) = self.progress(seen, &self.items[index]) else {
                return;
            };
            let item = &mut self.items[index];
            (item.did, item.because) = progress;
            if item.is_open() {
                return;
            }
        }
    }

    fn learns(&mut self, act: &Action, _learned: &Learned, _aborting: bool) {
        if let Some(item) = self
            .items
            .iter_mut()
            .find(|item| act.claim() == Some(&item.name))
        {
            item.did = Did::Growing;
        }
    }

    fn volume_report(
        &self,
        name: &str,
        outcome: VolumeOutcome,
        why: Option<&str>,
    ) -> Option<VolumeReport> {
        let (outcome, why) = if self.failed().is_some() {
            (VolumeOutcome::Failed, None)
        } else {
            (outcome, why)
        };
        let mut report = VolumeReport::new(outcome, &self.items, why);
        report.message = match outcome {
            VolumeOutcome::Declined | VolumeOutcome::NoTerminal => {
                return Some(VolumeReport {
                    message: "Nothing was changed.".to_owned(),
                    ..report
                });
            }
            VolumeOutcome::NothingToDo => {
                format!("Every volume of {name} already has {} or more.", self.size)
            }
            VolumeOutcome::Planned | VolumeOutcome::Denied => {
                format!(
                    "{} would be expanded to {}, one after the other.",
                    volumes(report.count(Did::WouldExpand)),
                    self.size
                )
            }
            _ => self.counted(name),
        };
        if let Some(item) = report.items.iter().find(|item| item.did == Did::Failed) {
            (report.rule, report.next) = (
                Some(&NOT_EXPANDED),
                vec![NextCommand::kubectl(&format!("describe pvc {}", item.name))],
            );
        } else if let Some(note) = self
            .template_note(name)
            .filter(|_| outcome != VolumeOutcome::Stopped)
        {
            report.notes = vec![note];
            let is_expanded = matches!(outcome, VolumeOutcome::Done | VolumeOutcome::NothingToDo);
            if let Some(template) = self.replaceable.as_ref().filter(|_| is_expanded) {
                report.next = template.resize_commands(name, &self.size);
            }
        }
        Some(report)
    }
}

fn claim<'a>(seen: &'a Snapshot, item: &Item) -> Result<Option<&'a Volume>, Why> {
    Ok(seen
        .storage
        .volumes
        .known()
        .map_err(Clone::clone)?
        .iter()
        .find(|claim| claim.uid == item.uid))
}

/// Bytes of the file system of the data directory.
fn total(seen: &Snapshot, ordinal: Ordinal) -> Fact<u64> {
    let member = seen.members.get(&ordinal);
    member.map_or_else(
        || Fact::Unknown(Why::NotRunning("there is no pod".to_owned())),
        |member| member.files.clone().map(|files| files.space.total),
    )
}
