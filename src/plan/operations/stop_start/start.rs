//! `start` without Galera, after `stop` or after any other scale to 0.

use serde::{Deserialize, Serialize};
use serde_json::json;

use diagnose::galera::stop_record::{
    ClusterStopRecord, ServerRoles, StoppedServers, StoppedWorkload,
};
use diagnose::manager;
use diagnose::replication::errant::transactions_missing_on_primary;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::data_volume::member_count_from_claims;
use diagnose::volumes::missing_claims::{
    commands_to_recreate_claim, describe_kept_data, find_kept_volume,
};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Workload;
use model::names::Ordinal;
use model::volumes::disk::StateFile;

use super::roles::{
    are_roles_of_other_data, decide_starting, recorded_or_evident_roles, replicates,
};
use super::steps::{decide_stopping, existing_workloads, restore_retention_steps};
use crate::engine::checks::gates::{check_external_changes, wait_for_controller};
use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::operator_settings::revert_operator_settings_steps;
use crate::engine::procedure::stop_all::wait_until_stopped;
use crate::engine::procedure::{GivenUp, Leftovers, OperationSummary, Procedure, Traits};
use crate::operations::galera::start::{changed_image_refusal, missing_stop_record_refusal};

/// The state of the operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartServers {
    servers: StoppedServers,
    /// Only the data directories can show that these servers do not use Galera.
    must_read_volumes: bool,
    /// The number of servers is that of the PVCs, some of which may be left over.
    is_size_inferred: bool,
}

impl StartServers {
    /// `replicas` is the size of the target, if the user has given it.
    ///
    /// # Errors
    /// The PVCs, or the other StatefulSets of the record, cannot be read.
    pub fn begin(
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
        replicas: Option<u32>,
    ) -> Result<BeginDecision<Self>, Why> {
        let set = snapshot.target_workload();
        let name = &set.name;
        let recorded = stop_record.and_then(|it| it.servers.as_ref());
        if recorded.is_none() && set.replicas > 0 {
            return Ok(BeginDecision::NothingToDo(format!(
                "{name} is not stopped: replicas is {}",
                set.replicas
            )));
        }
        if let Some(why) = &snapshot.why_peers_unknown
            && recorded.is_some_and(|it| it.workloads.len() > 1)
        {
            return Err(why.clone());
        }
        let stopped_sets = Vec::from_iter(snapshot.workloads().filter(|it| it.replicas == 0));
        if let Some(Decision::Wait { why, limit }) =
            wait_for_controller(snapshot).or_else(|| wait_until_stopped(snapshot, &stopped_sets))
        {
            return Ok(BeginDecision::Wait {
                why,
                limit,
                operation_after_timeout: None,
            });
        }

        let servers = match recorded {
            Some(recorded) => still_valid_parts(snapshot, recorded),
            None => infer_servers(snapshot, replicas),
        };
        if let Some(refusal) = size_refusal(snapshot, &servers, replicas)
            .or_else(|| image_refusal(snapshot, recorded?))
            .or(missing_pvc_refusal(snapshot, &servers)?)
        {
            return Ok(BeginDecision::Refuse(refusal));
        }

        let is_unknown = recorded.is_none()
            && manager::declared_cluster_mode(snapshot).is_none()
            && (servers.members().count() > 1 || member_count_from_claims(snapshot) > Some(1));
        let range = servers
            .workloads
            .first()
            .map_or(set.ordinal_range(), |it| it.range);
        let start = Self {
            servers,
            must_read_volumes: is_unknown,
            is_size_inferred: is_unknown && replicas.is_none(),
        };
        Ok(
            BeginDecision::begin_from_snapshot(snapshot, start).map_memo(|memo| Memo {
                original_ordinal_range: range,
                was_pvc_retention_delete: stop_record
                    .is_some_and(|it| it.had_delete_on_scale_policy),
                is_stop_record_current: stop_record.is_none(),
                original_operator_settings: stop_record
                    .and_then(|it| it.original_operator_settings.clone()),
                ..memo
            }),
        )
    }

    /// Refuses if the volumes are those of Galera, or of servers that may be unrelated.
    fn volume_refusal(&self, snapshot: &Snapshot, memo: &Memo) -> Option<Refusal> {
        let files = &memo.volume_read_results.data_directories;
        if files.values().any(|it| it.grastate != StateFile::Absent) {
            return Some(missing_stop_record_refusal(snapshot));
        }

        let without_source: Vec<String> = files
            .iter()
            .filter(|(_, disk)| !disk.has_replication_source)
            .map(|(ordinal, _)| {
                format!("{} has no replication source", snapshot.pod_name(*ordinal))
            })
            .collect();
        (self.is_size_inferred && without_source.len() > 1).then(|| {
            let name = &snapshot.target.name;
            let summary =
                format!("some PVCs of {name} may be left over: give the number of servers");
            Refusal::new(&rules::NO_STOP_RECORD, summary)
                .with_evidence(without_source)
                .suggest(Verb::Start, &format!("{name} --replicas 1"))
                .suggest(Verb::Start, &format!("{name} --replicas {}", files.len()))
        })
    }

    fn plan_notes(&self, snapshot: &Snapshot) -> Vec<Note> {
        let mut notes = Vec::new();
        if self.is_size_inferred {
            notes.push(Note::warning("The stop was not recorded, so one server starts for each PVC. --replicas sets another number."));
        }
        if self.servers.members().count() > 1 {
            notes.push(match self.servers.roles.primary {
                Some(primary) => Note::detail(format!(
                    "{} will be the primary again.",
                    snapshot.pod_name(primary)
                )),
                None => Note::detail(
                    "The server that the others replicate from will be the only writable one.",
                ),
            });
        }
        if self.servers.members().count() > 1
            && !manager::operator_manages_replication_roles(snapshot)
        {
            notes.push(Note::warning("Keep clients away from the replicas until the end: one that is configured as writable accepts writes at first, and no other server gets them."));
        }
        notes
    }
}

/// A start and another stop take two changes of the spec.
const fn has_not_run_since(set: &Workload, stopped: &StoppedWorkload) -> bool {
    set.replicas == 0 && set.generation <= stopped.generation + 1
}

/// The record, without the roles if servers may have run since.
fn still_valid_parts(snapshot: &Snapshot, recorded: &StoppedServers) -> StoppedServers {
    let sets = existing_workloads(recorded, snapshot);
    let has_stayed_down = sets.len() == recorded.workloads.len()
        && sets
            .iter()
            .all(|(set, stopped)| has_not_run_since(set, stopped));
    let is_single = recorded.members().count() == 1;

    let mut servers = recorded.clone();
    if !is_single && (!has_stayed_down || are_roles_of_other_data(&recorded.roles, snapshot)) {
        servers.roles = ServerRoles::default();
        servers.pod_labels.clear();
    }
    // The start has succeeded only if clients have a server.
    let primary = servers.roles.primary;
    servers
        .roles
        .faulty_servers
        .retain(|it| primary.is_some_and(|primary| primary != *it));
    servers
}

/// The servers of a cluster whose stop was not recorded. While some run, only the target starts.
fn infer_servers(snapshot: &Snapshot, replicas: Option<u32>) -> StoppedServers {
    let with_size = |set: &Workload, size: u32| StoppedWorkload {
        range: set.ordinal_range().with_replicas(size),
        ..StoppedWorkload::from_workload(set)
    };
    let set = snapshot.target_workload();
    let size = manager::declared_member_count(snapshot)
        .or((!set.is_stateful_set()).then_some(1))
        .or(replicas)
        .or_else(|| member_count_from_claims(snapshot));
    let peers = snapshot
        .with_each_peer_as_target()
        .filter(|_| snapshot.is_scaled_to_zero())
        .filter_map(|peer| {
            Some(with_size(
                peer.target_workload(),
                member_count_from_claims(&peer)?,
            ))
        });
    StoppedServers {
        workloads: std::iter::once(with_size(set, size.unwrap_or(1)))
            .chain(peers)
            .collect(),
        ..StoppedServers::default()
    }
}

fn size_refusal(
    snapshot: &Snapshot,
    servers: &StoppedServers,
    given: Option<u32>,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    if manager::declared_member_count(snapshot) == Some(0) {
        let size = given
            .or_else(|| member_count_from_claims(snapshot))
            .unwrap_or(1);
        let summary = format!(
            "spec.replicas of MariaDB {name} is 0, so mariadb-operator would stop it again"
        );
        return Some(
            Refusal::new(&rules::REPLICAS_MISMATCH, summary).with_command(
                SpecChange::Merge(json!({"replicas": size})).of(format!("mariadb {name}")),
            ),
        );
    }
    other_size_refusal(name, servers.workloads.first()?.range.replicas, given)
}

/// Refuses a `--replicas` that differs from the known size.
#[must_use]
pub(crate) fn other_size_refusal(name: &str, known: u32, given: Option<u32>) -> Option<Refusal> {
    let given = given.filter(|given| *given != known)?;
    let summary = format!("{name} starts with replicas {known}, not {given}");
    Some(Refusal::new(&rules::REPLICAS_MISMATCH, summary).suggest(Verb::Start, name))
}

/// Another image is accepted for servers that did not work with the old one, or may have run
/// with the new one: the way back could then be a downgrade.
fn image_refusal(snapshot: &Snapshot, recorded: &StoppedServers) -> Option<Refusal> {
    let sets = existing_workloads(recorded, snapshot).into_iter();
    sets.filter(|(set, stopped)| {
        has_not_run_since(set, stopped)
            && stopped
                .range
                .ordinals()
                .any(|it| !recorded.roles.faulty_servers.contains(&it))
    })
    .find_map(|(set, stopped)| changed_image_refusal(snapshot, set, &stopped.image))
}

/// Refuses if a server that may be the primary would start on a new, empty volume, or wait for its PVC.
fn missing_pvc_refusal(
    snapshot: &Snapshot,
    servers: &StoppedServers,
) -> Result<Option<Refusal>, Why> {
    let claims = snapshot.objects.claims.required()?;
    let may_be_primary = |member: &Ordinal| servers.roles.primary.is_none_or(|it| it == *member);
    Ok(existing_workloads(servers, snapshot)
        .into_iter()
        .find_map(|(set, stopped)| {
            let shared = || set.pod_layout.shared_pvcs_by_volume.values();
            let missing = stopped
                .range
                .ordinals()
                .filter(|member| set.replicas == 0 && may_be_primary(member))
                .flat_map(|member| set.server_claim_names(member).chain(shared().cloned()))
                .find(|name| claims.iter().all(|claim| claim.name != *name))?;
            let refusal = |effect: &str| {
                Refusal::new(
                    &rules::PVC_GONE,
                    format!("the PVC {missing} does not exist, {effect}"),
                )
            };
            if let Some(volume) = find_kept_volume(snapshot, &missing) {
                let start = format!("start {}", snapshot.target.name);
                return Some(
                    refusal(&format!(
                        "but a volume {}",
                        describe_kept_data(snapshot, volume)
                    ))
                    .with_commands(commands_to_recreate_claim(volume))
                    .suggest_plugin_command(&start),
                );
            }
            if shared().any(|it| *it == missing) {
                let advice =
                    "create it for its old volume, or apply your manifest and restore a backup";
                return Some(
                    refusal("so its server cannot start")
                        .with_evidence([advice.to_owned()])
                        .with_command(NextCommand::kubectl("get pv")),
                );
            }
            Some(
                refusal("so its server would start without data")
                    .with_evidence([
                        "bring the PVC back, or start an empty server and restore a backup"
                            .to_owned(),
                    ])
                    .with_command(SpecChange::Scale(stopped.range.replicas).of(set.reference())),
            )
        }))
}

impl Procedure for StartServers {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        // Once it is resumed, the operator applies what was changed during the stop.
        let mut expected = memo.clone();
        if manager::operator_settings(snapshot).is_some_and(|it| !it.is_suspended) {
            expected
                .update_revision
                .clone_from(&snapshot.target_workload().update_revision);
        }
        if let Some(decision) = check_external_changes(snapshot, &expected)
            .or_else(|| wait_for_controller(snapshot))
            .or_else(|| self.volume_refusal(snapshot, memo).map(Decision::Refuse))
        {
            return Ok(decision);
        }

        // Without the record, an abort could not leave the cluster as `stop` did.
        let forget =
            (!memo.is_stop_record_current).then(|| Step::remove_stop_record().into_irreversible());
        let mut decision = decide_starting(&self.servers, snapshot)
            .with_steps_appended(restore_retention_steps(&self.servers, snapshot))
            .with_steps_appended(forget);
        if let Decision::Proceed(plan) = &mut decision {
            if self.must_read_volumes
                && snapshot.ordinal_range().replicas == 0
                && memo.volume_read_results.data_directories.is_empty()
            {
                let ordinals = memo.original_ordinal_range.ordinals().collect();
                let description = (
                    "read the state files of every server",
                    " with helper pods, and check that they are not those of Galera",
                );
                plan.steps.insert(
                    0,
                    Step::new(
                        StepId::ReadStateFiles,
                        description,
                        Action::ReadDataDirectories { ordinals },
                    ),
                );
            }
            plan.notes = self.plan_notes(snapshot);
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: true,
            // The stop record stays, so that another `start` does the rest.
            yields_to_repair: true,
            only_starts_servers: true,
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        super::leftovers_of_stopped_workloads(given_up.snapshot)
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        let primary = recorded_or_evident_roles(&self.servers.roles, snapshot).primary;
        let is_single = snapshot.desired_member_count() == 1;
        let fault = |ordinal: Ordinal| {
            let takes_writes = is_single || primary == Some(ordinal);
            let state = match responding_server(snapshot, ordinal) {
                None => "does not respond yet",
                Some(_)
                    if primary
                        .filter(|it| *it != ordinal)
                        .and_then(|it| transactions_missing_on_primary(snapshot, ordinal, it))
                        .is_some_and(|it| !it.is_empty()) =>
                {
                    "has transactions that the primary lacks"
                }
                Some(server) if takes_writes && server.read_only => "is read-only",
                Some(_) if !takes_writes && !replicates(snapshot, ordinal) => "does not replicate",
                Some(_) => return None,
            };
            Some(format!("{} {state}", snapshot.pod_name(ordinal)))
        };
        let faults = Vec::from_iter(snapshot.desired_ordinals().filter_map(fault));
        let role = primary
            .filter(|_| !is_single)
            .map_or_else(String::new, |primary| {
                format!(" with the primary {}", snapshot.pod_name(primary))
            });

        if faults.is_empty() {
            return OperationSummary::new(format!("{name} is running{role}."));
        }
        OperationSummary::new(format!(
            "{name} is running{role}, but {}.",
            faults.join(", and ")
        ))
        .suggest(Verb::Status, name)
    }

    /// Stops what this operation has started.
    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        let was_started = |set: &&Workload| {
            let mut changes = started_steps
                .iter()
                .filter_map(|it| it.action.old_and_new_ordinal_range());
            changes.any(|(_, to)| set.owns_member(to.first))
        };
        let sets = Vec::from_iter(snapshot.workloads().filter(was_started));
        wait_for_controller(snapshot)
            .unwrap_or_else(|| decide_stopping(snapshot, &sets))
            .with_steps_appended(revert_operator_settings_steps(
                snapshot,
                memo,
                started_steps,
                None,
            ))
    }

    fn tolerates_failed_start(&self, member: Ordinal) -> bool {
        self.servers.roles.faulty_servers.contains(&member)
    }

    /// Servers that start late do no harm, and the primary may be one of them.
    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }
}
