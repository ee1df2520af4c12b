//! `pvc expand`: expands one PVC after the other, and waits until each file system shows the new
//! size.

mod operator;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use diagnose::pvc::claim_template::ClaimTemplate;
use diagnose::pvc::expand::{
    ExpansionDecision, decide_expansion, has_file_system_grown, has_reached_size,
};
use diagnose::pvc::report::{
    ClaimChangeState, ClaimReport, PvcOperationOutcome, PvcOperationReport, format_volume_count,
    was_or_were,
};
use diagnose::report::command::NextCommand;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::volumes::NOT_EXPANDED;
use diagnose::volumes::data_volume::data_claim_template;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::volumes::claims::PvcDetails;
use model::volumes::quantity::Quantity;

use crate::engine::decision::waiting::wait_decision;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, Plan, StartedStep, Step, StepId};
use crate::engine::procedure::{OperationSummary, Procedure, Traits};
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::rollout::is_rolling_out;
use diagnose::manager::storage::operator_sets_volume_size;
use operator::OperatorResize;

/// The time limit for expanding one PVC. Some storage systems copy the data.
const EXPANSION_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpandProcedure {
    #[serde(rename = "size")]
    target_size: Quantity,
    #[serde(rename = "items")]
    pvc_reports: Vec<ClaimReport>,
    /// The requested size of each PVC before the first step.
    #[serde(rename = "requests")]
    original_requested_sizes: BTreeMap<Ordinal, String>,
    /// The size in bytes of each file system before the first step, if a pod showed it.
    #[serde(rename = "fileSystems")]
    original_file_system_sizes: BTreeMap<Ordinal, u64>,
    /// The size in the claim template, if it is smaller than the new size.
    #[serde(rename = "template")]
    claim_template_size_if_smaller: Option<Quantity>,
    /// The volume claim template that the user should change to the new size. `None` while a
    /// rollout is unfinished.
    #[serde(default)]
    #[serde(rename = "replaceable")]
    claim_template_to_enlarge: Option<ClaimTemplate>,
    /// `None` unless mariadb-operator creates the claim template, and with a smaller size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    operator_resize: Option<OperatorResize>,
}

pub(crate) fn begin_expand(
    size: &Quantity,
    snapshot: &Snapshot,
) -> Result<BeginDecision<ExpandProcedure>, Why> {
    let classes: Vec<_> = snapshot
        .storage
        .storage_classes
        .iter()
        .map(|(name, class)| (name.as_str(), class.clone()))
        .collect();
    let growths =
        match decide_expansion(snapshot, snapshot.storage.pvcs.required()?, &classes, size)? {
            ExpansionDecision::Refuse(refusal) => return Ok(BeginDecision::Refuse(refusal)),
            ExpansionDecision::NothingToDo => Vec::new(),
            ExpansionDecision::Expand(growths) => growths,
        };

    let mut pvc_reports = Vec::new();
    let mut original_requested_sizes = BTreeMap::new();
    let mut original_file_system_sizes = BTreeMap::new();
    for growth in growths {
        let requested_size = growth.pvc.requested_size.clone().unwrap_or_default();
        let reason = if growth.is_new_size_requested {
            format!("{size} was requested before, and is not finished")
        } else {
            format!("from {requested_size} to {size}")
        };
        pvc_reports.push(ClaimReport::new(
            &growth.pvc,
            growth.ordinal,
            ClaimChangeState::WouldExpand,
            reason,
        ));
        original_requested_sizes.insert(growth.ordinal, requested_size);
        original_file_system_sizes.extend(
            file_system_size(snapshot, growth.ordinal)
                .as_result()
                .map(|bytes| (growth.ordinal, *bytes)),
        );
    }

    let claim_template_size_if_smaller = claim_template_size_below(snapshot, size);
    let operator_resize = (claim_template_size_if_smaller.is_some()
        && operator_sets_volume_size(snapshot))
    .then(|| OperatorResize::from_snapshot(snapshot));

    Ok(BeginDecision::begin_from_snapshot(
        snapshot,
        ExpandProcedure {
            target_size: size.clone(),
            pvc_reports,
            original_requested_sizes,
            original_file_system_sizes,
            claim_template_size_if_smaller,
            claim_template_to_enlarge: enlargeable_claim_template(snapshot),
            operator_resize,
        },
    ))
}

/// The size in the claim template of the data, if it is smaller than `size`.
fn claim_template_size_below(snapshot: &Snapshot, size: &Quantity) -> Option<Quantity> {
    let sizes = &snapshot.target_workload().claim_template_sizes;
    let template_size = sizes.get(data_claim_template(snapshot)?)?;
    (template_size.bytes < size.bytes).then(|| template_size.clone())
}

impl ExpandProcedure {
    /// The current state of a PVC whose expansion is unfinished, with the reason.
    fn expansion_state_and_reason(
        &self,
        snapshot: &Snapshot,
        item: &ClaimReport,
    ) -> Result<(ClaimChangeState, String), Why> {
        let Some(claim) = find_pvc(snapshot, item)? else {
            return Ok((
                ClaimChangeState::Failed,
                "it was deleted, or replaced by a new one".to_owned(),
            ));
        };

        let requested_size = claim.requested_size.as_deref().unwrap_or("nothing");
        // The API server normalizes sizes: 2048Mi becomes 2Gi.
        let is_requested = requested_size
            .parse::<Quantity>()
            .is_ok_and(|parsed_size| parsed_size.bytes == self.target_size.bytes);
        let is_unchanged = self
            .original_requested_sizes
            .get(&item.ordinal)
            .is_some_and(|before| before == requested_size);

        Ok(match claim.infeasible_resize_status() {
            _ if item.state == ClaimChangeState::WouldExpand && is_unchanged => {
                (item.state, item.reason.clone())
            }
            _ if !is_requested => (
                ClaimChangeState::Failed,
                format!("another client has changed its request to {requested_size}"),
            ),
            Some(status) => (
                ClaimChangeState::Failed,
                format!("the storage cannot expand it: {status}"),
            ),
            None => self.resize_state_and_reason(snapshot, claim, item.ordinal),
        })
    }

    /// How far the volume and its file system have grown. Only a running pod shows the size of the
    /// file system (safety G6).
    fn resize_state_and_reason(
        &self,
        snapshot: &Snapshot,
        claim: &PvcDetails,
        ordinal: Ordinal,
    ) -> (ClaimChangeState, String) {
        let is_resize_pending = claim
            .conditions
            .iter()
            .any(|condition| condition == "FileSystemResizePending");
        if !has_reached_size(claim, &self.target_size) && !is_resize_pending {
            return (
                ClaimChangeState::Expanding,
                format!(
                    "the capacity of {} is {}",
                    claim.name,
                    claim.capacity.as_deref().unwrap_or("unknown")
                ),
            );
        }

        let pod = snapshot.pod_name(ordinal);
        let original_size = self.original_file_system_sizes.get(&ordinal).copied();
        match file_system_size(snapshot, ordinal) {
            Fact::Unknown(Why::NotRunning(why)) if is_resize_pending => (
                ClaimChangeState::Pending,
                format!("its file system grows at the next start of its pod: {why}"),
            ),
            Fact::Unknown(Why::NotRunning(why)) => (
                ClaimChangeState::Expanded,
                format!("Kubernetes reports it; no pod shows the file system: {why}"),
            ),
            Fact::Unknown(why @ Why::Forbidden(_)) if !is_resize_pending => (
                ClaimChangeState::Expanded,
                format!("Kubernetes reports it; the file system could not be checked: {why}"),
            ),
            Fact::Unknown(why) => (
                ClaimChangeState::Expanding,
                format!("the file system in {pod} cannot be checked: {why}"),
            ),
            Fact::Known(total)
                if !is_resize_pending
                    && has_file_system_grown(total, original_size, &self.target_size) =>
            {
                (
                    ClaimChangeState::Expanded,
                    format!("{} MiB in {pod}", total >> 20),
                )
            }
            Fact::Known(total) => (
                ClaimChangeState::Expanding,
                format!("the file system in {pod} has {} MiB", total >> 20),
            ),
        }
    }

    fn first_failed_pvc(&self) -> Option<&ClaimReport> {
        self.pvc_reports
            .iter()
            .find(|item| item.state == ClaimChangeState::Failed)
    }

    fn describe_result(&self, name: &str) -> String {
        if self.pvc_reports.is_empty() {
            return format!("Every volume of {name} has {} or more.", self.target_size);
        }

        let expanded_count = self
            .pvc_reports
            .iter()
            .filter(|item| {
                matches!(
                    item.state,
                    ClaimChangeState::Expanded | ClaimChangeState::Pending
                )
            })
            .count();
        if expanded_count == self.pvc_reports.len() {
            return format!(
                "{} of {name} {} {} now.",
                format_volume_count(expanded_count),
                if expanded_count == 1 { "has" } else { "have" },
                self.target_size
            );
        }

        format!(
            "{expanded_count} of {} of {name} {} expanded. Kubernetes continues an expansion that was requested.",
            format_volume_count(self.pvc_reports.len()),
            was_or_were(expanded_count)
        )
    }

    /// The note on what is left to do about a claim template with a smaller size.
    fn smaller_template_note(&self, name: &str) -> Option<String> {
        let template_size = self.claim_template_size_if_smaller.as_ref()?;
        let size = &self.target_size;
        if let Some(resize) = &self.operator_resize {
            return Some(resize.note(name, template_size, size));
        }

        let fact = format!(
            "The claim template of {name} still requests {template_size} for a new member, and cannot be changed."
        );

        Some(if self.claim_template_to_enlarge.is_some() {
            format!(
                "{fact} Replace the StatefulSet by one with {size}; its pods keep running. With Helm or \
                 GitOps, change the size there, and delete it with --cascade=orphan first."
            )
        } else {
            format!(
                "{fact} Finish the rollout of {name}, then run this command again: it prints how \
                 to replace the StatefulSet."
            )
        })
    }
}

/// The volume claim template that the user could enlarge by recreating the StatefulSet. Returns
/// `None` during a rollout, because a recreated StatefulSet would give the newest pod template even
/// to pods that the partition holds back.
fn enlargeable_claim_template(snapshot: &Snapshot) -> Option<ClaimTemplate> {
    ClaimTemplate::for_data_directory(snapshot)
        .filter(|_| !is_rolling_out(snapshot) && !operator_sets_volume_size(snapshot))
}

impl Procedure for ExpandProcedure {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if let Some(item) = self.first_failed_pvc() {
            let refusal = Refusal::new(
                &NOT_EXPANDED,
                format!("{} was not expanded: {}", item.name, item.reason),
            );
            return Ok(Decision::Refuse(
                refusal.suggest_kubectl(&format!("describe pvc {}", item.name)),
            ));
        }

        let mut steps = Vec::new();
        for item in self.pvc_reports.iter().filter(|item| item.is_unfinished()) {
            let from = find_pvc(snapshot, item)?
                .and_then(|claim| claim.requested_size.clone())
                .unwrap_or_default();
            if item.state == ClaimChangeState::Expanding {
                return Ok(wait_decision(&item.reason, EXPANSION_TIMEOUT));
            }

            let description = (
                format!(
                    "expand PVC {} from {from} to {}",
                    item.name, self.target_size
                ),
                ", and wait for its file system",
            );
            let action = Action::ExpandPvc {
                name: item.name.clone(),
                uid: item.uid.clone(),
                from,
                to: self.target_size.to_string(),
            };
            steps.push(
                Step::new(StepId::ExpandPvc(item.name.clone()), description, action)
                    .into_irreversible(),
            );
        }

        let notes = self
            .smaller_template_note(&snapshot.target.name)
            .into_iter()
            .map(Note::detail)
            .collect();
        let decision = Decision::Proceed(Plan {
            notes,
            ..Plan::default()
        })
        .with_steps_appended(steps);
        Ok(match &self.operator_resize {
            Some(resize) => resize.complete(snapshot, &self.target_size, decision),
            None => decision,
        })
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            // A network partition cannot make an expansion unsafe, because it does not
            // depend on the state of the servers.
            tolerates_network_partition: true,
            ..Traits::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        OperationSummary::new(self.describe_result(&snapshot.target.name))
    }

    /// Plans the abort of a PVC expansion. Nothing is undone, because a volume cannot shrink.
    fn plan_abort(
        &self,
        _snapshot: &Snapshot,
        _memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Decision {
        Decision::Done
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _default_summary: OperationSummary,
    ) -> OperationSummary {
        self.completion_summary(snapshot, None)
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.claim_template_to_enlarge = enlargeable_claim_template(snapshot);
        if let Some(resize) = &mut self.operator_resize
            && *resize != OperatorResize::Requested
        {
            let is_recreated = claim_template_size_below(snapshot, &self.target_size).is_none();
            *resize = if is_recreated {
                OperatorResize::Requested
            } else {
                OperatorResize::from_snapshot(snapshot)
            };
        }

        while let Some(index) = self
            .pvc_reports
            .iter()
            .position(ClaimReport::is_unfinished)
            .filter(|_| self.first_failed_pvc().is_none())
        {
            let Ok(status) = self.expansion_state_and_reason(snapshot, &self.pvc_reports[index])
            else {
                return;
            };
            let item = &mut self.pvc_reports[index];
            (item.state, item.reason) = status;
            if item.is_unfinished() {
                return;
            }
        }
    }

    fn record_result(&mut self, action: &Action, _results: &ActionResults, _is_aborting: bool) {
        if matches!(action, Action::SetOperatorStorageSize { .. }) {
            self.operator_resize = Some(OperatorResize::Requested);
        }
        if let Some(item) = self
            .pvc_reports
            .iter_mut()
            .find(|item| action.pvc_name() == Some(&item.name))
        {
            item.state = ClaimChangeState::Expanding;
        }
    }

    fn volume_report(
        &self,
        name: &str,
        outcome: PvcOperationOutcome,
        why: Option<&str>,
    ) -> Option<PvcOperationReport> {
        let (outcome, why) = if self.first_failed_pvc().is_some() {
            (PvcOperationOutcome::Failed, None)
        } else {
            (outcome, why)
        };

        let mut report = PvcOperationReport::new(outcome, &self.pvc_reports, why);
        report.message = match outcome {
            PvcOperationOutcome::DeclinedByUser | PvcOperationOutcome::NoTerminalToConfirm => {
                return Some(PvcOperationReport {
                    message: "Nothing was changed.".to_owned(),
                    ..report
                });
            }
            PvcOperationOutcome::NothingToDo => {
                format!(
                    "Every volume of {name} already has {} or more.",
                    self.target_size
                )
            }
            PvcOperationOutcome::Planned | PvcOperationOutcome::RejectedByApiServer
                if !self.pvc_reports.is_empty() =>
            {
                format!(
                    "{} would be expanded to {}, one after the other.",
                    format_volume_count(report.count_in_state(ClaimChangeState::WouldExpand)),
                    self.target_size
                )
            }
            _ => self.describe_result(name),
        };

        if let Some(item) = report
            .claim_reports
            .iter()
            .find(|item| item.state == ClaimChangeState::Failed)
        {
            (report.refusal_rule, report.next_commands) = (
                Some(&NOT_EXPANDED),
                vec![NextCommand::kubectl(&format!("describe pvc {}", item.name))],
            );
        } else if let Some(note) = self
            .smaller_template_note(name)
            .filter(|_| outcome != PvcOperationOutcome::StoppedByRefusal)
        {
            report.notes = vec![note];
            let is_expanded = matches!(
                outcome,
                PvcOperationOutcome::Done | PvcOperationOutcome::NothingToDo
            );
            if let Some(template) = self
                .claim_template_to_enlarge
                .as_ref()
                .filter(|_| is_expanded)
            {
                report.next_commands = template.resize_commands(name, &self.target_size);
            }
        }

        Some(report)
    }
}

fn find_pvc<'a>(snapshot: &'a Snapshot, item: &ClaimReport) -> Result<Option<&'a PvcDetails>, Why> {
    Ok(snapshot
        .storage
        .pvcs
        .required()?
        .iter()
        .find(|claim| claim.uid == item.uid))
}

/// The size in bytes of the file system that holds the data directory.
fn file_system_size(snapshot: &Snapshot, ordinal: Ordinal) -> Fact<u64> {
    let member = snapshot.members.get(&ordinal);
    member.map_or_else(
        || Fact::Unknown(Why::NotRunning("there is no pod".to_owned())),
        |member| {
            member
                .data_dir
                .clone()
                .map(|files| files.disk_space.total_bytes)
        },
    )
}
