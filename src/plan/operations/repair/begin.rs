//! Whether and how the repair of a server that does not start begins.

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::start_fault::{StartFault, has_outdated_pod};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::NOT_REPAIRABLE;
use diagnose::verdict::compute_verdict;
use model::cluster::member_lookup::{member_datadir_state, member_pod};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::Cure;
use model::galera::bootstrap_switch::OPERATOR_BOOTSTRAP_LEFTOVERS;
use model::kubernetes::WorkloadKind;
use model::names::Ordinal;
use model::volumes::disk::ServerProcess;

use super::diagnosis::{Diagnoser, commands_to_start_others, commands_to_use_other_copy};
use super::sources::PodSources;
use super::{Stage, StartRepair};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::maintenance::EditedObject;
use crate::engine::decision::maintenance::{Diagnosis, Remedy, Treatment};
use crate::engine::operator_settings::member_bootstrapped_by_operator;
use crate::operations::hold::{ServerHold, lacks_primary_component};

/// What the user has chosen, instead of leaving it to the diagnosis.
#[derive(Clone, Debug, Default)]
pub struct RepairChoices {
    pub image: Option<String>,
    pub dump: Option<String>,
    pub rolls_back: bool,
    pub opens_shell: bool,
    pub only_salvages: bool,
    pub salvage_file: String,
}

#[derive(Clone, Debug)]
pub struct RepairRequest {
    repair: Result<StartRepair, Refusal>,
    /// The flags as the user has typed them.
    pub flags: String,
}

/// The first member whose server does not start. With `OrderedReady`, the others wait for it.
#[must_use]
pub fn member_to_repair(snapshot: &Snapshot) -> Option<Ordinal> {
    let first = |accepts: &dyn Fn(&StartFault) -> bool| {
        snapshot
            .desired_ordinals()
            .find(|it| StartFault::find(snapshot, *it).is_some_and(|it| accepts(&it)))
    };
    let is_parked = |it: &Ordinal| {
        member_pod(snapshot, *it).is_some_and(|pod| pod.has_replacement_blocking_finalizer)
    };
    // An image may keep restarting a failing server inside one container.
    let has_no_server = |it: &Ordinal| {
        snapshot.desired_member_count() == 1
            && server_availability(snapshot, *it) == ServerAvailability::NotAcceptingSql
    };
    member_with_operators_switch(snapshot)
        .filter(|it| StartFault::find(snapshot, *it).is_some())
        .or_else(|| first(&|fault| fault.cure() != Some(Cure::GaleraRecovery)))
        .or_else(|| first(&|_| true))
        .or_else(|| {
            snapshot.desired_ordinals().find(|it| {
                is_parked(it) || (has_no_server(it) && !is_server_process_running(snapshot, *it))
            })
        })
}

/// Each failed start has given it another state UUID. Once the fault is gone, it would found a
/// second history, and the other members would discard their data.
fn member_with_operators_switch(snapshot: &Snapshot) -> Option<Ordinal> {
    member_bootstrapped_by_operator(snapshot).filter(|_| lacks_primary_component(snapshot))
}

/// False for a server that merely cannot be queried.
#[must_use]
pub fn is_known_not_to_start(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    StartFault::find(snapshot, ordinal).is_some()
        || match server_availability(snapshot, ordinal) {
            ServerAvailability::Down => true,
            ServerAvailability::NotAcceptingSql => {
                !is_server_process_running(snapshot, ordinal)
                    || member_pod(snapshot, ordinal).is_none_or(|pod| !pod.is_ready)
            }
            _ => member_pod(snapshot, ordinal)
                .is_some_and(|pod| pod.is_parked(&snapshot.layout_of(ordinal).server_container)),
        }
}

pub(super) fn is_server_process_running(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let files = member_datadir_state(snapshot, ordinal);
    files.is_none_or(|it| it.process != ServerProcess::NotRunning)
}

impl RepairRequest {
    pub fn new(
        snapshot: &Snapshot,
        ordinal: Ordinal,
        sources: &PodSources<'_>,
        choices: RepairChoices,
        flags: String,
    ) -> Self {
        Self {
            repair: Self::plan(snapshot, ordinal, sources, choices),
            flags,
        }
    }

    /// Why `repair` cannot help, which the user should learn before any other obstacle.
    #[must_use]
    pub(crate) fn referral(&self) -> Option<&Refusal> {
        self.repair.as_ref().err()
    }

    fn plan(
        snapshot: &Snapshot,
        ordinal: Ordinal,
        sources: &PodSources<'_>,
        choices: RepairChoices,
    ) -> Result<StartRepair, Refusal> {
        let hold = ServerHold::new(snapshot, ordinal);
        let server = hold.server_name(snapshot);
        let fault = StartFault::find(snapshot, ordinal).unwrap_or(StartFault::Hidden);
        let Diagnosis {
            mut cause,
            mut treatment,
        } = Diagnoser {
            snapshot,
            ordinal,
            sources,
            given_image: choices.image.as_deref(),
            salvage_file: &choices.salvage_file,
            survey: None,
        }
        .diagnose(&fault);
        if has_outdated_pod(snapshot, ordinal) {
            cause += ". Its template has changed since, but Kubernetes keeps the old pod";
            treatment = Treatment::Unknown;
        }
        let refuse =
            |why: &str| Refusal::new(&NOT_REPAIRABLE, format!("{server} does not start: {why}"));
        // Members that have run with the new template may have newer data.
        let others_have_template = snapshot.desired_ordinals().any(|it| {
            it != ordinal
                && sources.set.owns_member(it)
                && matches!(
                    server_availability(snapshot, it),
                    ServerAvailability::Responding | ServerAvailability::Unknown(_)
                )
                && !has_outdated_pod(snapshot, it)
        });
        let roll_back = sources.roll_back().filter(|_| !others_have_template);

        let stage = match (choices.dump, treatment) {
            _ if choices.opens_shell => Stage::Apply(Remedy::Shell),
            _ if choices.only_salvages => {
                Stage::Apply(Remedy::Salvage(choices.salvage_file.clone()))
            }
            _ if choices.rolls_back => Stage::Apply(roll_back.clone().ok_or_else(|| {
                refuse("no earlier revision of its template can be read that is safe for its data")
                    .with_command(SpecChange::Edit.of(sources.declaring_path()))
            })?),
            (Some(dump), _) => {
                if let Some(commands) = commands_to_use_other_copy(snapshot, ordinal) {
                    return Err(refuse(
                        "another member has the data, which a dump would make it differ from",
                    )
                    .with_commands(commands));
                }
                if snapshot.desired_member_count() > 1 {
                    return Err(refuse("other members may have newer data than the dump")
                        .with_evidence([
                            "if none of them starts, `restore` the dump into a new installation"
                                .to_owned(),
                        ])
                        .with_commands(commands_to_start_others(snapshot, ordinal)));
                }
                Stage::Apply(Remedy::ReplaceData(dump))
            }
            (_, Treatment::Apply(remedy @ (Remedy::Edit(_) | Remedy::RollBack { .. }))) => {
                let is_downgrade = matches!(&remedy, Remedy::Edit(edit) if edit.is_downgrade());
                if others_have_template
                    && remedy.needs_proof()
                    && (choices.image.is_none() || is_downgrade)
                {
                    return Err(refuse(&cause).with_evidence(["other members run with the same template, so look at the node of this one".to_owned()]).suggest_kubectl(&format!("describe pod {server}")));
                }
                Stage::Apply(remedy)
            }
            (_, Treatment::Apply(remedy)) => Stage::Test(Some(remedy)),
            (_, Treatment::Refer(commands)) => {
                let name = &snapshot.target.name;
                let known = commands_of_status(snapshot, ordinal)
                    .filter(|_| fault.cure() == Some(Cure::Manual));
                let roll_back = roll_back.filter(|_| {
                    !matches!(
                        fault.cure(),
                        Some(Cure::Files(_) | Cure::Salvage | Cure::GaleraRecovery)
                    )
                });
                return Err(refuse(&cause)
                    .with_commands(known.unwrap_or(commands))
                    .with_commands(Vec::from_iter(
                        roll_back.map(|_| Verb::Repair.command(&format!("{name} --roll-back"))),
                    )));
            }
            _ => Stage::Test(None),
        };
        let changes_template = match &stage {
            Stage::Apply(Remedy::Edit(edit)) => !matches!(edit.object, EditedObject::ConfigMap(_)),
            stage => matches!(stage, Stage::Apply(Remedy::RollBack { .. })),
        };
        let rollout = snapshot.held_rollout(sources.set);
        if changes_template && rollout.is_some_and(|rollout| rollout.holds_back(ordinal)) {
            let obstacle = format!("the cure changes the pod template, and {server} is held back");
            let name = &sources.set.name;
            return Err(refuse(&cause)
                .with_evidence([obstacle])
                .suggest(Verb::Upgrade, &format!("{name} --undo"))
                .suggest(Verb::Repair, name));
        }
        if let Stage::Apply(Remedy::Edit(edit)) = &stage
            && (sources.set.kind == WorkloadKind::Pod
                || snapshot.folder_lost_with_pod(ordinal).is_some())
        {
            return Err(refuse(&cause)
                .with_evidence([
                    format!("to do: {}", edit.description),
                    "the pod is not replaced, because it or its data would be lost".to_owned(),
                ])
                .with_command(SpecChange::Edit.of(sources.path_of(&edit.object))));
        }

        Ok(StartRepair {
            hold,
            run_id: snapshot.taken_at.strftime("%Y%m%dT%H%M%SZ").to_string(),
            given_image: choices.image,
            salvage_file: choices.salvage_file,
            cause,
            stage,
            applied: Vec::new(),
            referral: None,
            can_roll_back: roll_back.is_some() && !choices.rolls_back,
            remarks: Vec::new(),
            running_since: None,
            has_upgraded_tables: false,
            bootstrap_files: member_with_operators_switch(snapshot)
                .filter(|it| *it == ordinal)
                .map_or_else(Vec::new, |_| {
                    OPERATOR_BOOTSTRAP_LEFTOVERS.map(str::to_owned).into()
                }),
        })
    }

    #[must_use]
    pub fn begin(&self, snapshot: &Snapshot) -> BeginDecision<StartRepair> {
        let repair = match &self.repair {
            Ok(repair) => repair,
            Err(refusal) => return BeginDecision::Refuse(refusal.clone()),
        };
        let hold = &repair.hold;
        if hold.has_started_by_itself(snapshot) {
            return BeginDecision::NothingToDo(format!(
                "{} is running",
                hold.server_name(snapshot)
            ));
        }
        hold.refusal(snapshot).map_or_else(
            || BeginDecision::begin_from_snapshot(snapshot, repair.clone()),
            BeginDecision::Refuse,
        )
    }
}

fn commands_of_status(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Vec<NextCommand>> {
    let mut findings = compute_verdict(snapshot).findings.into_iter();
    let finding = findings
        .find(|it| it.start_error.is_some() && it.pods.contains(&snapshot.pod_name(ordinal)))?;
    Some(finding.next_commands)
}
