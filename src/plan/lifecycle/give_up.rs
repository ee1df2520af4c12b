//! For an operation that is given up: what it has changed, and the commands that finish the work
//! manually.

use std::collections::BTreeSet;

use serde_json::json;

use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::pod_loss::{commands_to_keep_volumes, doomed_claims};
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::topology::Topology;
use model::fact::Fact;
use model::galera::grastate::Grastate;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::{Container, ContainerState, Workload};
use model::names::Ordinal;

use diagnose::manager;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;

use super::journal::{Journal, Operation};
use super::other_volume::PresentData;
use crate::engine::decision::action::Action;
use crate::engine::procedure::{GivenUp, Leftovers, describe_field, plugin_command};
use crate::operations::galera::bootstrap_sequence::ordinals_joining_bootstrap_pod;
use crate::operations::galera::client_route::commands_to_move_services_back;
use crate::operations::galera::init_containers::requires_template_change;
use crate::operations::galera::progress::RecoveryProgress;
use crate::operations::restore::server_to_load_into;

/// What the user needs after abandoning an operation with `--give-up`: the current state of the
/// cluster, and the commands that finish the operation manually.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ManualCompletion {
    /// The current state of the cluster as text, with one line for each change and for each pod.
    pub state_lines: Vec<String>,
    /// The commands to run, in order.
    pub commands: Vec<NextCommand>,
    /// Commands that come first, under conditions that only the user can check.
    pub alternatives: Vec<(&'static str, Vec<NextCommand>)>,
}

/// Only the journal can give the tables of half a swap their triggers and keys back. So it is kept
/// until an abort has failed, unless no server could run one.
#[must_use]
pub fn refusal_to_give_up(snapshot: &Snapshot, operation: &Operation) -> Option<Refusal> {
    let is_swapping = operation.is_swapping_tables()
        && !matches!(operation.other_volume_refusal(snapshot), Ok(Some(_)));
    (is_swapping && !operation.is_aborting && server_to_load_into(snapshot).is_ok()).then(|| {
        let summary = "the restore is in the middle of its swap, so tables may reject clients";
        Refusal::new(&rules::UNFINISHED, summary)
            .with_evidence([
                "an abort brings them back without the dump; if it fails, you can give up"
                    .to_owned(),
            ])
            .suggest(Verb::Abort, &snapshot.target.name)
    })
}

/// Describes how to finish an operation manually. `journal` is `None` if it cannot be read; the
/// original state is unknown then.
#[must_use]
pub fn plan_manual_completion(snapshot: &Snapshot, journal: Option<&Journal>) -> ManualCompletion {
    let operation = journal.and_then(|journal| journal.current_operation.as_ref());
    let mut state_lines: Vec<String> = operation.map_or_else(
        || describe_current_spec(snapshot),
        |operation| describe_changes(snapshot, operation),
    );
    state_lines.extend(
        snapshot
            .members
            .iter()
            .map(|(ordinal, member)| describe_pod(snapshot, *ordinal, member)),
    );

    if let Some(operation) = operation
        && !operation.leftovers(snapshot, true).replaces_write_warning
    {
        state_lines.extend(operation.blocked_writes_warning(snapshot));
    }

    // The later commands may remove the last pod of a PVC that is being deleted.
    let members = Vec::from_iter(snapshot.members.keys().copied());
    let doomed = doomed_claims(snapshot, &members).unwrap_or_else(|why| {
        state_lines.push(format!(
            "the PVCs are unknown ({why}): stop no pod whose PVC is Terminating"
        ));
        Vec::new()
    });
    let [on_same_data, on_other_data] = [true, false].map(|is_same_data| {
        let mut builder = ManualCommandList {
            snapshot,
            commands: commands_to_keep_volumes(snapshot, &doomed),
        };
        builder.push_commands_to_finish(journal, is_same_data);
        builder.commands
    });
    let data = operation.map_or(PresentData::Same, |it| {
        it.identify_data_to_give_up(snapshot)
    });
    let (mut commands, alternatives) = match data {
        PresentData::Same => (on_same_data, Vec::new()),
        // Another volume can be a copy of the half-restored one.
        PresentData::Other(reason) | PresentData::Unknown(reason) => {
            let scope = "the lines about data apply only to the volume on which the restore began, and to later copies of it";
            state_lines.splice(..0, [reason, scope.to_owned()]);
            if on_same_data == on_other_data {
                (on_same_data, Vec::new())
            } else {
                (
                    Vec::new(),
                    vec![
                        (
                            "if the present data is the half-restored data, or a copy of it",
                            on_same_data,
                        ),
                        ("if it is other data that you want to keep", on_other_data),
                    ],
                )
            }
        }
    };
    commands.push(Verb::Status.command(&snapshot.target.name));
    ManualCompletion {
        state_lines,
        commands,
        alternatives,
    }
}

/// The commands that do the rest of an operation's work, after a failover has ended it. `set` names
/// the StatefulSet that was the operation's target.
#[must_use]
pub(crate) fn commands_to_complete(
    snapshot: &Snapshot,
    set: &str,
    operation: &Operation,
) -> Vec<NextCommand> {
    let Some(own_view) = snapshot.targeting(set) else {
        return Vec::new();
    };
    let mut builder = ManualCommandList {
        snapshot: &own_view,
        commands: Vec::new(),
    };
    builder.push_commands_to_restore_settings(operation);
    builder.commands
}

impl Operation {
    fn leftovers(&self, snapshot: &Snapshot, is_same_data: bool) -> Leftovers {
        self.task.leftovers(&GivenUp {
            snapshot,
            memo: &self.memo,
            started_steps: &self.started_steps,
            is_same_data,
        })
    }
}

fn describe_current_spec(snapshot: &Snapshot) -> Vec<String> {
    let set = snapshot.target_workload();
    vec![format!(
        "replicas {}, ordinals.start {}, whenScaled {}",
        set.replicas,
        set.start_ordinal,
        when_scaled_policy(set.deletes_claims_when_scaled)
    )]
}

const fn when_scaled_policy(deletes_pvcs: bool) -> &'static str {
    if deletes_pvcs { "Delete" } else { "Retain" }
}

/// Describes each field that the operation may have changed, with its original value.
fn describe_changes(snapshot: &Snapshot, operation: &Operation) -> Vec<String> {
    let set = snapshot.target_workload();
    let original_range = operation.memo.original_ordinal_range;
    let mut lines = vec![
        describe_field(
            "replicas",
            &set.replicas.to_string(),
            &original_range.replicas.to_string(),
        ),
        describe_field(
            "ordinals.start",
            &set.start_ordinal.to_string(),
            &original_range.start().to_string(),
        ),
        describe_field(
            "whenScaled",
            when_scaled_policy(set.deletes_claims_when_scaled),
            when_scaled_policy(operation.memo.was_pvc_retention_delete),
        ),
    ];
    lines.extend(operation.leftovers(snapshot, true).state_lines);
    let steps = operation.started_steps.iter();
    let changes = steps.filter(|step| !step.undoes_earlier_step);
    lines.extend(changes.filter_map(|step| describe_state_file_change(&step.action, snapshot)));
    lines
}

fn describe_state_file_change(action: &Action, snapshot: &Snapshot) -> Option<String> {
    match action {
        Action::WriteGrastate {
            ordinal, change, ..
        } => Some(format!(
            "grastate.dat of {}: written as {}; before: {}",
            snapshot.pod_name(*ordinal),
            describe_grastate(change.after.as_ref()),
            describe_grastate(change.before.as_ref())
        )),
        Action::InvalidateGaleraPosition { ordinal, .. } => Some(format!(
            "data of {}: marked as not to be trusted, so that its next start takes an SST",
            snapshot.pod_name(*ordinal)
        )),
        _ => None,
    }
}

fn describe_grastate(state: Option<&Grastate>) -> String {
    let Some(state) = state else {
        return "none".to_owned();
    };
    let seqno = (state.seqno).map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
    let is_safe = u8::from(state.safe_to_bootstrap == Some(true));
    format!("{}:{seqno}, safe_to_bootstrap {is_safe}", state.uuid)
}

fn describe_pod(snapshot: &Snapshot, ordinal: Ordinal, member: &Member) -> String {
    let Some(pod) = &member.pod else {
        return format!("{}: no pod", snapshot.pod_name(ordinal));
    };

    let container = pod
        .containers
        .iter()
        .find(|container| container.name == snapshot.layout_of(ordinal).server_container);
    let status = match container.map(|container| &container.state) {
        Some(ContainerState::Running { .. }) => "running".to_owned(),
        Some(ContainerState::Terminated(end)) => format!("ended with exit code {}", end.exit_code),
        Some(ContainerState::Waiting { reason, .. }) => reason.clone(),
        Some(ContainerState::Unreported) | None => pod.phase.clone(),
    };
    let blocking_init = pod.blocking_init_container(&snapshot.layout_of(ordinal).server_container);
    let status = blocking_init.map_or(status, Container::describe_init_state);

    let galera = match &member.server {
        Fact::Known(server) => server
            .galera
            .as_ref()
            .map(|galera| format!(", {}", galera.status.state_comment)),
        Fact::Unknown(_) => None,
    };

    format!("{}: {status}{}", pod.name, galera.unwrap_or_default())
}

/// Collects the commands that finish a given-up operation manually.
struct ManualCommandList<'a> {
    snapshot: &'a Snapshot,
    commands: Vec<NextCommand>,
}

impl ManualCommandList<'_> {
    fn push_plugin_command(&mut self, arguments: &[&str]) {
        self.commands.push(plugin_command(arguments));
    }

    fn push_change(&mut self, change: SpecChange) {
        self.commands
            .push(change.of(self.snapshot.target_workload().reference()));
    }

    fn push_ordinal_range_patch(&mut self, to: OrdinalRange) {
        let ordinals = if to.start() == 0 {
            json!(null)
        } else {
            json!({"start": to.start()})
        };
        let mut spec = json!({"replicas": to.replicas, "ordinals": ordinals});
        // A partition counts from the first ordinal.
        let set = self.snapshot.target_workload();
        if set.has_partition() {
            let partition = set.first_released_ordinal().saturating_sub(to.start());
            spec["updateStrategy"] = json!({"rollingUpdate": {"partition": partition}});
        }
        self.push_change(SpecChange::Merge(spec));
    }

    fn push_commands_to_finish(&mut self, journal: Option<&Journal>, is_same_data: bool) {
        let snapshot = self.snapshot;
        let operation = journal.and_then(|it| it.current_operation.as_ref());
        let has_stop_record = journal.is_some_and(|journal| journal.valid_stop_record().is_some());
        match operation
            .and_then(|operation| operation.leftovers(snapshot, is_same_data).start_commands)
        {
            Some(commands) => self.commands.extend(commands),
            None if operation.is_some_and(|operation| operation.goal.kind().is_maintenance) => {}
            None => self.push_commands_to_start_members(operation, has_stop_record),
        }
        if let Some(operation) = operation {
            self.push_command_to_restore_writes(operation);
            self.push_commands_to_restore_settings(operation);
        }
        if !is_same_data {
            self.commands.retain(|it| it.verb() != Some(Verb::Restore));
        }
    }

    /// Adds the commands that get all members of the StatefulSet running again.
    fn push_commands_to_start_members(
        &mut self,
        operation: Option<&Operation>,
        has_stop_record: bool,
    ) {
        let snapshot = self.snapshot;
        let set = self.snapshot.target_workload();
        let name = snapshot.target.name.as_str();
        let mut current_range = set.ordinal_range();
        let original_range = operation.map_or_else(
            || range_of_pods_and_pvcs(set, snapshot),
            |operation| operation.memo.original_ordinal_range,
        );
        let is_galera = match Topology::from_snapshot(snapshot) {
            Topology::Galera => true,
            Topology::Unknown { .. } => operation.is_none_or(|operation| {
                let restore = operation.task.traits().restore;
                restore.map_or(operation.goal.is_galera_only(), |restore| restore.is_galera)
            }),
            _ => false,
        };
        // Only a recovery can start a StatefulSet that has forgotten the revision of its members.
        let is_held = operation.is_some_and(|operation| operation.memo.held_rollout.is_some());
        let has_primary = GaleraComponents::from_snapshot(snapshot).has_primary()
            && !(is_held && current_range.replicas == 0);

        let progress = operation.and_then(|operation| operation.task.bootstrap_progress());
        if let Some(operation) = operation
            && let Some(bootstrap_node) = operation.task.bootstrap_node()
            && let Some(pod) = member_pod(snapshot, bootstrap_node.ordinal)
            && pod.name == bootstrap_pod_name(bootstrap_node.ordinal)
        {
            let borrowed_host =
                progress.and_then(|progress| progress.recovery.borrowed_host_name_ordinal);
            let all_joiners_range =
                ordinals_joining_bootstrap_pod(&operation.memo, bootstrap_node, borrowed_host);
            if has_primary {
                // The other members must have the data before the bootstrap pod is deleted.
                if current_range != all_joiners_range {
                    self.push_ordinal_range_patch(all_joiners_range);
                }
                self.push_plugin_command(&["wait", name, "--for=synced"]);
            }
            self.commands.push(NextCommand::delete_pods([&pod.name]));
        }

        // After an unclear trial, the start program waits until all members run, and then
        // bootstraps one of them itself.
        if !has_primary
            && !is_held
            && operation.is_some_and(|operation| {
                matches!(
                    operation.task.startup_test_result(),
                    Some(BootstrapTestResult::Inconclusive(_))
                )
            })
        {
            return self.push_ordinal_range_patch(original_range);
        }

        if is_galera && !has_primary {
            let no_recovery = RecoveryProgress::default();
            let recovery = progress.map_or(&no_recovery, |progress| &progress.recovery);
            if let Some(operation) = operation
                && let Some(node) = operation.task.bootstrap_node()
                && requires_template_change(snapshot, &operation.memo, recovery, node.ordinal)
            {
                self.push_change(SpecChange::Edit);
            }
            if current_range.replicas == 0 && current_range.start() != original_range.start() {
                current_range.first = original_range.first;
                self.push_ordinal_range_patch(current_range);
            }
            let members = original_range.replicas.to_string();
            let operator_bootstraps = manager::operator_handles_bootstrap(snapshot);
            return match current_range.replicas {
                0 if has_stop_record => self.push_plugin_command(&["start", name]),
                0 if !operator_bootstraps => {
                    self.push_plugin_command(&["galera", "recover", name, "--replicas", &members]);
                }
                _ => {
                    if current_range != original_range && !operator_bootstraps {
                        self.push_ordinal_range_patch(original_range);
                    }
                    self.push_plugin_command(&["galera", "recover", name]);
                }
            };
        }

        if current_range != original_range
            && !operation.is_some_and(|operation| operation.goal.kind().changes_member_count)
        {
            self.push_ordinal_range_patch(original_range);
        }
    }

    /// Adds the commands that let clients write again after an interrupted switchover.
    fn push_command_to_restore_writes(&mut self, operation: &Operation) {
        let snapshot = self.snapshot;
        let name = snapshot.target.name.as_str();
        let Some(primary_move) = operation.task.primary_move() else {
            return;
        };
        let is_promoting = primary_move.has_begun_promotion;
        let pod = snapshot.pod_name(if is_promoting {
            primary_move.to
        } else {
            primary_move.from
        });
        if operation.blocked_writes_warning(snapshot).is_some() {
            let statements = "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only=OFF";
            self.push_plugin_command(&["sql", name, "--on", &pod, "--write", "-e", statements]);
        }
        if is_promoting {
            // This moves the Services, and only then unlocks the old primary.
            let mut words = vec!["switchover", name, "--to", &pod];
            if primary_move.primary_service_names.is_empty() {
                words.extend(["--routing", "external"]);
            }
            self.push_plugin_command(&words);
        }
    }

    /// Adds the commands that finish the operation's own work, and restore changed settings other
    /// than `replicas` and `ordinals.start`.
    fn push_commands_to_restore_settings(&mut self, operation: &Operation) {
        let snapshot = self.snapshot;
        let set = self.snapshot.target_workload();
        let name = snapshot.target.name.as_str();

        if let Some(progress) = operation.task.bootstrap_progress() {
            self.commands
                .extend(commands_to_move_services_back(snapshot, progress));
        }
        for member in &operation.memo.desynced_members {
            let resync = "SET GLOBAL wsrep_desync = OFF";
            self.commands
                .push(NextCommand::sql_write(name, &member.name(), resync));
        }
        self.commands
            .extend(operation.leftovers(snapshot, true).commands);

        if operation.memo.was_pvc_retention_delete && !set.deletes_claims_when_scaled {
            self.push_change(SpecChange::Merge(
                json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}),
            ));
        }
        let was_operator_active = (operation.memo.original_operator_settings.as_ref())
            .is_some_and(|before| !before.is_suspended)
            || (operation.task.primary_move()).is_some_and(|it| it.suspends_operator);
        if was_operator_active
            && manager::operator_settings(snapshot).is_some_and(|now| now.is_suspended)
        {
            self.push_plugin_command(&["unsuspend", name]);
        }
    }
}

/// The range of ordinals that have a pod or a PVC.
fn range_of_pods_and_pvcs(set: &Workload, snapshot: &Snapshot) -> OrdinalRange {
    let claims = snapshot
        .known_claims()
        .filter_map(|claim| set.ordinal_with_data_in(claim));
    let ordinals: BTreeSet<Ordinal> = claims.chain(set.desired_ordinals()).collect();

    let start = ordinals.first().map_or(set.start_ordinal, |first| {
        first.number().min(set.start_ordinal)
    });
    OrdinalRange {
        first: set.ordinal(start),
        replicas: ordinals
            .last()
            .map_or(set.replicas, |last| last.number() + 1 - start),
    }
}
