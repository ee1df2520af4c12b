//! `repair`. A server that does not start is held, and then tested and treated in turns, because
//! one fault can hide the next. Remedies stay only if the server then starts.

pub mod begin;
pub mod diagnosis;

pub mod running;
pub mod sources;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::start_fault::{StartFault, outdated_system_tables};
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::IRREVERSIBLE;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::FileRepair;
use model::fact::{SqlObstacle, Why};
use model::names::Ordinal;

use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::maintenance::{Diagnosis, Maintenance, Remedy, Treatment};
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::procedure::{GivenUp, Leftovers, OperationSummary, Procedure, Traits};
use crate::operations::hold::{ServerHold, lacks_primary_component};
use crate::operations::upgrade::planner::upgrade_system_tables_step;

/// A configuration for another product can have dozens of unknown options.
const MAX_REMEDIES: usize = 40;
/// How long a pod may take to become Ready after its server has started, beside the delays of its probes.
const READINESS_SECONDS: i64 = 60;

/// The state of the operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartRepair {
    pub hold: ServerHold,
    /// The name of the folder with the files that are set aside.
    pub run_id: String,
    pub given_image: Option<String>,
    pub salvage_file: String,
    cause: String,
    stage: Stage,
    /// The remedies that have begun, and are not reverted.
    applied: Vec<Remedy>,
    /// How the user continues, if the repair cannot.
    referral: Option<Vec<NextCommand>>,
    can_roll_back: bool,
    remarks: Vec<String>,
    running_since: Option<Timestamp>,
    has_upgraded_tables: bool,
    /// The paths of files that are still to be removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bootstrap_files: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Stage {
    /// With the remedy that the container's log lets expect.
    Test(Option<Remedy>),
    Apply(Remedy),
    Revert,
    Start,
}

/// How the start in the new pod goes.
enum StartProgress {
    Pending,
    Ready,
    Failed(String, Vec<NextCommand>),
}

impl StartRepair {
    fn test_step(&self) -> Step {
        let step = self.hold.step(
            StepId::TestStart,
            "test the start in a helper pod without network",
            Maintenance::TestStart,
        );
        step.into_unconfirmed()
    }

    fn removal_step(&self, path: &str) -> Step {
        let text = format!("remove {path}");
        let reason = if path.ends_with("/gvwstate.dat") {
            ", and the outdated seqno beside it, with which it would start a second cluster"
        } else {
            ", with which it would start a second cluster"
        };
        Step::new(
            StepId::Repair(text.clone()),
            (text, reason),
            Action::RemoveBootstrapFile {
                ordinal: self.hold.ordinal,
                path: path.to_owned(),
            },
        )
    }

    fn remedy_steps(&self, remedy: &Remedy) -> Vec<Step> {
        let text = remedy.describe();
        let step = self.hold.step(
            StepId::Repair(text.clone()),
            &text,
            Maintenance::Apply(remedy.clone()),
        );
        let test = (!matches!(remedy, Remedy::Salvage(_))).then(|| self.test_step());
        [step].into_iter().chain(test).collect()
    }

    fn revert_steps(&self) -> Vec<Step> {
        let step = |remedy: &Remedy| {
            let text = format!("undo: {}", remedy.describe());
            self.hold
                .step(
                    StepId::Repair(text.clone()),
                    &text,
                    Maintenance::Revert(remedy.clone()),
                )
                .into_unconfirmed()
        };
        self.applied
            .iter()
            .rev()
            .filter(|it| it.is_revertible())
            .map(step)
            .collect()
    }

    fn repair_command(&self, flags: &str) -> NextCommand {
        Verb::Repair.command(&format!("{}{flags}", self.hold.ordinal.workload_name()))
    }

    fn last_resorts(&self) -> Vec<NextCommand> {
        let roll_back = self
            .can_roll_back
            .then(|| self.repair_command(" --roll-back"));
        roll_back
            .into_iter()
            .chain([self.repair_command(" --shell")])
            .collect()
    }

    fn start_progress(&self, snapshot: &Snapshot) -> StartProgress {
        let ordinal = self.hold.ordinal;
        let fail = |why: &str, verb: &str| {
            StartProgress::Failed(
                why.to_owned(),
                vec![NextCommand::plugin(&format!(
                    "{verb} {}",
                    snapshot.target.name
                ))],
            )
        };
        if let Some(commands) = &self.referral {
            return StartProgress::Failed(self.cause.clone(), commands.clone());
        }
        if lacks_primary_component(snapshot) {
            return fail(
                "the cluster has no primary component that it could join",
                "galera recover",
            );
        }
        let Some(pod) = self.hold.staying_pod(snapshot) else {
            return why_pod_would_not_be_recreated(snapshot, ordinal)
                .map_or(StartProgress::Pending, |why| fail(&why, "status"));
        };
        let seconds_since = |at| snapshot.taken_at.duration_since(at).as_secs();
        // A Galera member may need a second attempt, and a scheduler a moment.
        let has_had_time = |fault: &StartFault| match fault {
            StartFault::Blocked(_)
            | StartFault::ImageUnavailable(_)
            | StartFault::ProgramMissing => seconds_since(pod.created_at) > READINESS_SECONDS,
            _ => {
                pod.all_containers().any(|it| it.restart_count >= 2)
                    || (seconds_since(pod.created_at) > READINESS_SECONDS
                        && !begin::is_server_process_running(snapshot, ordinal))
            }
        };
        let layout = snapshot.layout_of(ordinal);
        let delay: u32 = layout
            .startup_probe
            .iter()
            .chain(&layout.readiness_probe)
            .map(|it| it.initial_delay_seconds + it.period_seconds)
            .sum();
        match (
            StartFault::find(snapshot, ordinal).filter(has_had_time),
            self.running_since,
        ) {
            // A test in a helper pod runs no probe, so only the real start shows these.
            (Some(fault @ (StartFault::TooLittleCpu(_) | StartFault::KilledWhileStarting)), _) => {
                fail(&fault.explain(), "repair")
            }
            (Some(fault), _) if fault.cure().is_none() || self.applied.is_empty() => {
                StartProgress::Failed(fault.explain(), self.last_resorts())
            }
            (Some(fault), _) => fail(&fault.explain(), "repair"),
            (None, Some(_)) if pod.is_ready => StartProgress::Ready,
            (None, Some(since)) if seconds_since(since) > READINESS_SECONDS + i64::from(delay) => {
                fail("its server runs, but its pod is not Ready", "status")
            }
            (None, _) => StartProgress::Pending,
        }
    }

    fn decide_after_release(&self, snapshot: &Snapshot) -> Decision {
        let ordinal = self.hold.ordinal;
        if let Some(step) = self.hold.role_step(snapshot) {
            return Decision::Done.with_steps_appended([step]);
        }
        match self.start_progress(snapshot) {
            StartProgress::Pending => wait_decision(
                format!("{} is starting", self.hold.server_name(snapshot)),
                MEMBER_JOIN_TIMEOUT,
            ),
            StartProgress::Ready
                if !self.has_upgraded_tables
                    && outdated_system_tables(snapshot, ordinal).is_some()
                    && running::can_administer(snapshot, ordinal) =>
            {
                Decision::Done.with_steps_appended([upgrade_system_tables_step(snapshot, ordinal)])
            }
            StartProgress::Ready | StartProgress::Failed(..) => Decision::Done,
        }
    }

    fn follow(&mut self, Diagnosis { cause, treatment }: Diagnosis) {
        let needs_proof = self.applied.iter().any(Remedy::needs_proof);
        let give_up = if needs_proof {
            Stage::Revert
        } else {
            Stage::Start
        };
        if treatment != Treatment::NotNeeded {
            self.cause = cause;
        }
        let treatment = match (&self.stage, treatment) {
            // A test runs no probe, and without Galera it may not need tc.log.
            (
                Stage::Test(Some(
                    expected @ Remedy::Files(FileRepair::TcLog | FileRepair::HealthcheckAccount),
                )),
                Treatment::NotNeeded,
            ) => Treatment::Apply(expected.clone()),
            (_, treatment) => treatment,
        };
        (self.stage, self.referral) = match treatment {
            Treatment::NotNeeded => (Stage::Start, None),
            Treatment::ResetPassword => {
                let reset = format!("password reset {}", self.hold.ordinal.workload_name());
                (Stage::Start, Some(vec![NextCommand::plugin(&reset)]))
            }
            Treatment::Unknown if !needs_proof => {
                self.remarks
                    .push(format!("In the helper pod: {}.", self.cause));
                (Stage::Start, None)
            }
            Treatment::Apply(remedy)
                if !self.applied.contains(&remedy) && self.applied.len() < MAX_REMEDIES =>
            {
                (Stage::Apply(remedy), None)
            }
            Treatment::Apply(_) | Treatment::Unknown => (give_up, Some(self.last_resorts())),
            Treatment::Refer(commands) => (give_up, Some(commands)),
        };
    }
}

impl Procedure for StartRepair {
    fn decide(&self, snapshot: &Snapshot, _: &Memo) -> Result<Decision, Why> {
        if self.hold.has_started_by_itself(snapshot) {
            return Ok(Decision::Done);
        }
        let (work, remedy) = match &self.stage {
            _ if self.hold.is_released() => (Vec::new(), None),
            Stage::Test(expected) => {
                let later = expected.iter().flat_map(|it| self.remedy_steps(it));
                (
                    [self.test_step()].into_iter().chain(later).collect(),
                    expected.as_ref(),
                )
            }
            Stage::Apply(remedy) => (self.remedy_steps(remedy), Some(remedy)),
            Stage::Revert => (self.revert_steps(), None),
            Stage::Start => (Vec::new(), None),
        };
        if work.is_empty() {
            return Ok(self
                .hold
                .decide_release(snapshot)
                .unwrap_or_else(|| self.decide_after_release(snapshot)));
        }

        let removals = self.bootstrap_files.iter().map(|it| self.removal_step(it));
        let mut decision = self
            .hold
            .decide_around(snapshot, removals.chain(work).collect());
        if let Decision::Proceed(plan) = &mut decision {
            plan.notes.push(Note::warning(format!(
                "{} does not start: {}.",
                self.hold.server_name(snapshot),
                self.cause
            )));
            plan.notes
                .extend(remedy.and_then(Remedy::cost).map(Note::warning));
            if snapshot.desired_member_count() > 1 && matches!(remedy, Some(Remedy::Edit(_))) {
                plan.notes.push(Note::warning("The change applies to all members. If it is in the pod template, they are restarted one at a time afterwards."));
            }
            plan.notes.extend([
                Note::data("No data file is deleted."),
                Note::detail("If the test finds another fault, you get a new plan to confirm."),
            ]);
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: true,
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let set_aside = format!(
            "files that were set aside, if any: .kubectl-mariadb-repair/{} on the volume",
            self.run_id
        );
        Leftovers {
            state_lines: vec![set_aside],
            commands: self.hold.manual_release(given_up.snapshot),
            ..Leftovers::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let server = self.hold.server_name(snapshot);
        match self.start_progress(snapshot) {
            StartProgress::Failed(why, next_commands) => OperationSummary {
                message: format!("{server} is not repaired: {why}."),
                next_commands,
            },
            _ => OperationSummary::new(format!("{server} is running and Ready."))
                .suggest(Verb::Status, &snapshot.target.name),
        }
    }

    fn has_missed_goal(&self, snapshot: &Snapshot) -> bool {
        matches!(self.start_progress(snapshot), StartProgress::Failed(..))
    }

    fn final_remarks(&self, _: &Snapshot) -> Vec<String> {
        let changes = self
            .applied
            .iter()
            .filter(|it| !matches!(it, Remedy::Salvage(_) | Remedy::Shell));
        let costs = BTreeSet::from_iter(changes.clone().filter_map(Remedy::cost));
        let changes = changes.map(|it| match &self.stage {
            Stage::Apply(unfinished) if unfinished == it => format!(
                "Not finished, because another client has started the server: {}.",
                it.describe()
            ),
            _ => format!("Done: {}.", it.describe()),
        });
        changes
            .chain(costs.into_iter().map(str::to_owned))
            .chain(self.remarks.iter().cloned())
            .collect()
    }

    fn pause_after(&self, action: &Action) -> Option<OperationSummary> {
        matches!(action, Action::Maintain { work, .. } if **work == Maintenance::Apply(Remedy::Shell)).then(|| OperationSummary {
            message: "The server is held, and a pod has its volume and configuration for 24 hours. Copy each file before you change it: an abort does not undo your changes. Resume to test and start the server.".to_owned(),
            next_commands: vec![
                NextCommand::kubectl(&format!("exec -it job/{} -- sh", self.hold.helper_name())),
                Verb::Resume.command(self.hold.ordinal.workload_name()),
            ],
        })
    }

    fn plan_abort(&self, snapshot: &Snapshot, _: &Memo, _: &[StartedStep]) -> Decision {
        let steps = self.revert_steps();
        if steps.is_empty() {
            return self.hold.decide_release(snapshot).unwrap_or(Decision::Done);
        }
        if !self.hold.is_released() {
            return self.hold.decide_around(snapshot, steps);
        }
        let name = &snapshot.target.name;
        let summary =
            format!("{name} has been started after its repair, so clients may have written since");
        Decision::Refuse(
            Refusal::new(&IRREVERSIBLE, summary)
                .suggest(Verb::Resume, name)
                .suggest(Verb::GiveUp, name),
        )
    }

    fn tolerates_failed_start(&self, _: Ordinal) -> bool {
        true
    }

    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.hold.record_observations(snapshot);
        let is_running = match server_availability(snapshot, self.hold.ordinal) {
            ServerAvailability::Responding => true,
            ServerAvailability::Unknown(why) => is_login_denied(why),
            _ => false,
        };
        self.running_since = (is_running && self.hold.is_released())
            .then(|| self.running_since.unwrap_or(snapshot.taken_at));
    }

    fn record_step_start(&mut self, step: &Step, _: Timestamp) {
        self.hold.record_step_start(step);
        if let Action::Maintain { work, .. } = &step.action
            && let Maintenance::Apply(remedy) = &**work
            && !self.applied.contains(remedy)
        {
            self.applied.push(remedy.clone());
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _: bool) {
        self.has_upgraded_tables |= matches!(action, Action::UpgradeSystemTables { .. });
        if let Action::RemoveBootstrapFile { path, .. } = action {
            self.bootstrap_files.retain(|it| it != path);
        }
        let Action::Maintain { work, .. } = action else {
            return;
        };
        if **work != Maintenance::Apply(Remedy::Shell) {
            self.hold.record_helper_removed();
        }
        self.remarks.retain(|it| !results.remarks.contains(it));
        self.remarks.extend_from_slice(&results.remarks);

        match (&**work, results.diagnosis.clone()) {
            (Maintenance::Revert(remedy), _) => {
                self.applied.retain(|it| it != remedy);
                self.remarks =
                    vec!["The changes of this repair did not help, and were undone.".to_owned()];
                self.remarks.extend_from_slice(&results.remarks);
            }
            // Earlier remedies have made the files readable, so they stay.
            (Maintenance::Apply(Remedy::Salvage(_)), Some(diagnosis)) => {
                self.follow(diagnosis);
                self.stage = Stage::Start;
            }
            // The remedy has failed.
            (Maintenance::Apply(remedy), Some(diagnosis)) => {
                self.applied.retain(|it| it != remedy || it.is_revertible());
                self.follow(diagnosis);
                self.stage = Stage::Revert;
            }
            (_, Some(diagnosis)) => self.follow(diagnosis),
            (Maintenance::Apply(_), None) => self.stage = Stage::Test(None),
            (_, None) => {}
        }
    }
}

/// Whether a server runs, but lets none of the container's accounts in.
#[must_use]
pub const fn is_login_denied(why: &Why) -> bool {
    matches!(
        why,
        Why::SqlUnavailable {
            obstacle: SqlObstacle::WrongPassword | SqlObstacle::NoPassword,
            ..
        }
    )
}
