//! The steps from the present state to the desired one, one pod at a time.

use std::collections::BTreeSet;

use diagnose::manager::mariadb_object;
use diagnose::manager::rollout::RolloutSettings;
use diagnose::replication::binary_log_setup::lacks_binary_log;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::{ExpectedTopology, POD_STARTUP_TIMEOUT};
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, SHUTDOWN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId, StepText};
use crate::operations::replication::primary_move::{PrimaryMoveError, PromotionObstacle};
use crate::operations::rolling::primary_switch::{
    remaining_move_steps, switchover_before_replacing,
};
use crate::operations::rolling::recreate::strategy_clause;
use crate::operations::rolling::restarted_replicas::refuse_if_replica_is_broken;

use super::Upgrade;
use super::pods::{self, has_newest_pod_template, pods_failing_to_start, runs_image};

/// Plans the steps from the current image and partition to `target`: one pod at a time, from the
/// highest ordinal down.
pub struct UpgradePlanner<'a> {
    pub snapshot: &'a Snapshot,
    pub upgrade: &'a Upgrade,
    pub target: &'a RolloutSettings,
    /// The pods that still have to be replaced to reach the target image and partition.
    pub outdated_pods: Vec<Ordinal>,
    /// The pods that have been replaced so far. If the primary is one of them, its `read_only`
    /// setting has been reset to the configured value.
    pub replaced_pods: BTreeSet<Ordinal>,
    /// Whether the planner plans the upgrade itself (`true`) or the rollback during its abort
    /// (`false`).
    pub is_upgrade_not_rollback: bool,
    /// The switchover in progress.
    pub primary_move: Option<PrimaryMove>,
}

impl UpgradePlanner<'_> {
    /// Plans the remaining steps, and appends them to `steps`.
    pub(crate) fn plan_remaining_steps(&self, mut steps: Vec<Step>) -> Decision {
        if let Some(primary_move) = &self.primary_move {
            return match remaining_move_steps(self.snapshot, primary_move) {
                Ok(switchover_steps) => {
                    self.plan_after_switchover(primary_move, [steps, switchover_steps].concat())
                }
                Err(decision) => *decision,
            };
        }

        let Self {
            snapshot, upgrade, ..
        } = *self;
        let broken = pods_failing_to_start(snapshot, &self.outdated_pods);
        let was_restarted = |ordinal: &Ordinal| self.replaced_pods.contains(ordinal);
        let restarted_primary = upgrade
            .originally_writable_primary(snapshot)
            .filter(|primary| was_restarted(&primary.0));
        let correction = (upgrade
            .pod_labels_to_restore
            .steps_to_restore_labels(snapshot)
            .into_iter()
            .next())
        .or_else(|| restarted_primary?.make_writable_step_if_needed(snapshot))
        .or_else(|| {
            upgrade
                .writable_replicas
                .correction_step(snapshot, upgrade.topology, was_restarted)
        })
        .or_else(|| {
            // An undo also begins after a crash, which may have left any replica writable.
            let is_due = |member: &Ordinal| upgrade.is_undo || was_restarted(member);
            upgrade
                .topology
                .make_replica_read_only_step(snapshot, is_due)
        });
        if let Some(step) = correction {
            return Decision::take(vec![step]);
        }

        if let Err(why) = upgrade.topology.verify_healthy(snapshot, &broken) {
            let command = format!(
                "upgrade {} --image {}",
                snapshot.target.name, self.target.image
            );
            let command = (!self.outdated_pods.is_empty()).then_some(command.as_str());
            return refuse_if_replica_is_broken(snapshot, upgrade.topology, command)
                .map_or_else(|| wait_decision(why, POD_STARTUP_TIMEOUT), Decision::Refuse);
        }

        let primary = upgrade
            .topology
            .primary()
            .filter(|_| self.is_upgrade_not_rollback);
        let Some((from, to)) = primary.and_then(|primary| {
            pods::required_switchover_from_and_to(
                snapshot,
                primary,
                &self.outdated_pods,
                &self.target.image,
            )
        }) else {
            return self.plan_pod_replacements(steps);
        };
        if let Some(broken) = broken.first() {
            return Decision::Refuse(self.broken_replica_refusal(*broken, from));
        }

        match PrimaryMove::for_switchover(snapshot, from, to, BTreeSet::new()) {
            Err(PrimaryMoveError::ServicesUnknown(why)) => {
                wait_decision(why.to_string(), CONVERGENCE_TIMEOUT)
            }
            Err(PrimaryMoveError::Obstacle(obstacle)) => Decision::Refuse(
                primary_before_replicas_refusal(snapshot, from, to, &obstacle),
            ),
            Ok(_) if lacks_binary_log(snapshot, to) => {
                let why = format!("{} has no binary log", snapshot.pod_name(to));
                let obstacle = PromotionObstacle::UnfitCandidate(why);
                Decision::Refuse(primary_before_replicas_refusal(
                    snapshot, from, to, &obstacle,
                ))
            }
            Ok(primary_move) => match primary_move.remaining_steps(snapshot) {
                Err(why) => wait_decision(why, CONVERGENCE_TIMEOUT),
                Ok(switchover_steps) => {
                    steps.push(primary_move.record_move_start_step(snapshot));
                    steps.extend(switchover_steps);
                    self.plan_after_switchover(&primary_move, steps)
                }
            },
        }
    }

    /// Builds the refusal for an upgrade that needs a switchover while the replica `broken` cannot
    /// start. A switchover requires every server to replicate from the new primary.
    pub(super) fn broken_replica_refusal(&self, broken: Ordinal, from: Ordinal) -> Refusal {
        let snapshot = self.snapshot;
        let name = &self.snapshot.target.name;
        let pod = snapshot.pod_name(broken);
        let primary = snapshot.pod_name(from);
        let summary = format!(
            "{pod} does not start, and a switchover from {primary} requires that all replicas replicate"
        );
        let refusal = Refusal::new(&rules::PRIMARY_NOT_LAST, summary)
            .with_evidence(pods::why_not_starting(snapshot, broken));

        if broken < from {
            return refusal.suggest_kubectl(&format!("describe pod {pod}"));
        }
        let partition = broken.number();
        refusal.suggest(
            Verb::Upgrade,
            &format!(
                "{name} --image {} --partition {partition}",
                self.target.image
            ),
        )
    }

    /// Appends the steps that follow the switchover to `steps`.
    fn plan_after_switchover(&self, primary_move: &PrimaryMove, steps: Vec<Step>) -> Decision {
        let topology = ExpectedTopology::Replication {
            primary: primary_move.to,
            was_writable: true,
        };
        let upgrade = &Upgrade {
            topology,
            ..self.upgrade.clone()
        };
        let planner = UpgradePlanner {
            upgrade,
            outdated_pods: self.outdated_pods.clone(),
            replaced_pods: self.replaced_pods.clone(),
            primary_move: None,
            ..*self
        };

        match planner.plan_pod_replacements(steps) {
            Decision::Proceed(mut plan) => {
                plan.notes
                    .extend(primary_move.switchover_notes(self.snapshot));
                Decision::Proceed(plan)
            }
            other => other,
        }
    }

    fn plan_pod_replacements(&self, steps: Vec<Step>) -> Decision {
        match RolloutSettings::from_snapshot(self.snapshot) {
            Some(current) => self.plan_replacements_from(current, steps),
            None => wait_decision("the update strategy was changed", CONVERGENCE_TIMEOUT),
        }
    }

    /// Appends to `steps`, after which the rollout is at `current`, those that replace the pods.
    pub(super) fn plan_replacements_from(
        &self,
        current: RolloutSettings,
        mut steps: Vec<Step>,
    ) -> Decision {
        let Self {
            snapshot,
            upgrade,
            target,
            ..
        } = *self;
        let set = snapshot.target_workload();
        let broken = pods_failing_to_start(snapshot, &self.outdated_pods);
        let mut partition = current.partition;
        let is_stalled = set.overlapping_strategy.is_some() && !self.outdated_pods.is_empty();
        if (current.image != target.image || is_stalled) && !set.is_stateful_set() {
            // No partition holds the pod back.
            steps.push(Step {
                is_irreversible: self.is_upgrade_not_rollback && upgrade.is_irreversible(),
                ..replace_pod_step(
                    snapshot,
                    upgrade,
                    set.first_ordinal(),
                    current.clone(),
                    target.clone(),
                )
            });
        } else if current.image != target.image {
            let mut current = current.clone();
            if self.is_upgrade_not_rollback && has_stale_current_revision(snapshot) {
                let closed = current.with_partition(set.replicas);
                if current != closed {
                    steps.push(renew_current_revision_step(current, closed.clone()));
                } else if steps.is_empty() {
                    let why =
                        "the StatefulSet has not made the revision of its pods the current one";
                    return wait_decision(why, CONVERGENCE_TIMEOUT);
                }
                current = closed;
            }
            partition = if self.is_upgrade_not_rollback {
                pods::initial_partition(snapshot, &broken, target)
            } else {
                set.replicas
            };
            steps.push(set_image_step(
                snapshot,
                &current,
                &target.with_partition(partition),
            ));
        } else if let Some(decision) = self
            .wait_for_pending_pod_replacement(&current, &broken)
            .filter(|_| steps.is_empty())
        {
            return decision;
        }

        if self.is_upgrade_not_rollback {
            steps.extend(upgrade.disable_operator_recovery_step(snapshot));
        }
        let mut donors_step = upgrade.donors_step(snapshot, target.partition);
        steps.extend(donors_step.take_if(|step| step.id == StepId::PreferDonors));
        steps.extend(
            self.servers_needing_table_upgrade()
                .map(|ordinal| upgrade_system_tables_step(snapshot, ordinal)),
        );
        let mut primary = upgrade.topology.primary();
        let mut notes = pods::upgrade_notes(snapshot, upgrade, &self.outdated_pods);
        for ordinal in &self.outdated_pods {
            if primary == Some(*ordinal) {
                match switchover_before_replacing(snapshot, *ordinal, &steps) {
                    Ok(Some((primary_move, move_steps))) => {
                        steps.extend(move_steps);
                        if primary_move.suspends_operator {
                            notes.extend(primary_move.switchover_notes(snapshot));
                        }
                        primary = Some(primary_move.to);
                    }
                    Ok(None) => {}
                    Err(decision) => return *decision,
                }
            }
            partition = self.push_replacement_steps(*ordinal, partition, &broken, &mut steps);
        }

        // Nothing was changed yet, so the operator still has its own update strategy.
        let last_written = if self.outdated_pods.is_empty() && current.image == target.image {
            current.clone()
        } else {
            target.with_partition(partition)
        };
        if last_written != *target {
            steps.push(set_final_partition_step(
                snapshot,
                last_written,
                target.clone(),
            ));
        }

        steps.extend(donors_step);
        if target.partition == 0 {
            steps.extend(upgrade.enable_operator_recovery_step(snapshot));
        }

        if steps.is_empty() {
            return Decision::Done;
        }
        Decision::take_with_notes(steps, notes)
    }

    /// Decides to wait if the partition already allows a pod to be replaced, but Kubernetes has not
    /// replaced it yet.
    fn wait_for_pending_pod_replacement(
        &self,
        current: &RolloutSettings,
        broken: &BTreeSet<Ordinal>,
    ) -> Option<Decision> {
        let is_released = |ordinal: &&Ordinal| {
            ordinal.number()
                >= self.snapshot.workload_of(**ordinal).start_ordinal + current.partition
        };
        // Kubernetes might never replace a pod that does not start.
        let ordinal = self
            .outdated_pods
            .iter()
            .filter(is_released)
            .find(|ordinal| !broken.contains(ordinal))?;
        Some(wait_decision(
            format!(
                "Kubernetes has not stopped {} yet",
                self.snapshot.pod_name(*ordinal)
            ),
            SHUTDOWN_TIMEOUT,
        ))
    }

    /// Adds the steps that replace one pod. Returns the partition after them.
    fn push_replacement_steps(
        &self,
        ordinal: Ordinal,
        partition: u32,
        broken: &BTreeSet<Ordinal>,
        steps: &mut Vec<Step>,
    ) -> u32 {
        let Self {
            snapshot,
            upgrade,
            target,
            is_upgrade_not_rollback,
            ..
        } = *self;
        let index = ordinal.number() - snapshot.workload_of(ordinal).start_ordinal;

        if index < partition {
            let step = replace_pod_step(
                snapshot,
                upgrade,
                ordinal,
                target.with_partition(partition),
                target.with_partition(index),
            );
            let is_irreversible = upgrade.is_irreversible()
                || (index == 0 && upgrade.raises_galera_protocol(self.snapshot));
            steps.push(if is_upgrade_not_rollback && is_irreversible {
                step.into_irreversible()
            } else {
                step
            });
        }
        if broken.contains(&ordinal) && snapshot.workload_of(ordinal).is_stateful_set() {
            steps.push(delete_broken_pod_step(snapshot, ordinal));
        }

        steps.extend(
            upgrade
                .pod_labels_to_restore
                .forecast_relabel_step(snapshot, ordinal),
        );
        if let Some(primary) = upgrade
            .originally_writable_primary(snapshot)
            .filter(|primary| primary.0 == ordinal)
        {
            steps.push(primary.forecast_make_writable_step(snapshot));
        }
        if is_upgrade_not_rollback
            && broken.contains(&ordinal)
            && upgrade.topology == ExpectedTopology::SingleServer
        {
            // The upgrade that failed has not converted them.
            steps.push(upgrade_system_tables_step(snapshot, ordinal));
        } else if is_upgrade_not_rollback {
            steps.extend(forecast_table_upgrade_step(snapshot, upgrade, ordinal));
        }

        partition.min(index)
    }

    /// The upgraded servers whose system tables still have the format of an older release series.
    fn servers_needing_table_upgrade(&self) -> impl Iterator<Item = Ordinal> {
        let set = self.snapshot.target_workload();
        set.desired_ordinals().filter(|ordinal| {
            self.is_upgrade_not_rollback
                && needs_system_table_upgrade(self.snapshot, self.upgrade, *ordinal)
        })
    }
}

/// The refusal if the primary would be replaced before a replica, and a switchover is not possible.
fn primary_before_replicas_refusal(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    obstacle: &PromotionObstacle,
) -> Refusal {
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let name = &snapshot.target.name;
    let summary =
        format!("the primary {old} would be newer than {new}, and {new} cannot be promoted first");
    let command = match obstacle {
        PromotionObstacle::NoPrimaryService(_) => {
            format!("switchover {name} --to {new} --routing external")
        }
        _ => format!("status {name}"),
    };

    Refusal::new(&rules::PRIMARY_NOT_LAST, summary)
        .with_evidence([obstacle.reason().to_owned()])
        .suggest_plugin_command(&command)
}

pub(super) fn set_image_and_partition_step(
    id: StepId,
    description: impl Into<StepText>,
    from: RolloutSettings,
    to: RolloutSettings,
    template_revision: Option<String>,
) -> Step {
    let undo_action = Some(Action::SetImageAndPartition {
        from: to.clone(),
        to: from.clone(),
        template_revision: None,
    });
    Step {
        undo_action,
        ..Step::new(
            id,
            description,
            Action::SetImageAndPartition {
                from,
                to,
                template_revision,
            },
        )
    }
}

/// Whether a pod below a partition would return with a revision that no pod has. Under `OnDelete`,
/// which mariadb-operator uses by default, a StatefulSet does not update its current revision.
fn has_stale_current_revision(snapshot: &Snapshot) -> bool {
    let set = snapshot.target_workload();
    let is_current = |member| {
        has_newest_pod_template(snapshot, member)
            && member_pod(snapshot, member).is_some_and(|pod| pod.is_ready)
    };
    mariadb_object(snapshot).is_some()
        && set.current_revision != set.update_revision
        && set.desired_ordinals().all(is_current)
}

fn renew_current_revision_step(from: RolloutSettings, to: RolloutSettings) -> Step {
    let description = (
        "set the update strategy RollingUpdate",
        ", so that the StatefulSet records which revision its pods have",
    );
    set_image_and_partition_step(StepId::PauseRollout, description, from, to, None)
}

fn set_image_step(snapshot: &Snapshot, from: &RolloutSettings, to: &RolloutSettings) -> Step {
    let set = snapshot.target_workload();
    let partition_clause = if to.partition >= set.replicas {
        format!(
            "with the partition at {}, so that no pod is replaced yet",
            to.partition
        )
    } else {
        format!(
            "with the partition at {}, so that only the pod that does not start is replaced",
            to.partition
        )
    };

    // mariadb-operator gives its own containers their images.
    let others: Vec<&str> = set
        .pod_layout
        .containers_with_server_image()
        .filter(|_| to.operator_update_strategy.is_none())
        .collect();
    let others_clause = match &others[..] {
        [] => String::new(),
        [one] => format!(" (also in {one}, which has the same image)"),
        several => format!(
            " (also in {}, which have the same image)",
            several.join(", ")
        ),
    };

    set_image_and_partition_step(
        StepId::SetImage(to.image.clone()),
        (
            format!("set the image {} in the pod template", to.image),
            format!("{others_clause}, {partition_clause}"),
        ),
        from.clone(),
        to.clone(),
        None,
    )
}

fn replace_pod_step(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    ordinal: Ordinal,
    from: RolloutSettings,
    to: RolloutSettings,
) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let wait_condition = match upgrade.topology {
        ExpectedTopology::Galera { .. } => {
            "until it is Synced again in one component with all others"
        }
        ExpectedTopology::Replication { primary, .. } if primary == ordinal => {
            "until it accepts connections again; it is the primary, so no client can write until then"
        }
        ExpectedTopology::Replication { .. } | ExpectedTopology::ExternalPrimary => {
            "until it replicates from the primary again and has caught up"
        }
        ExpectedTopology::SingleServer | ExpectedTopology::UnknownWithServerDown { .. } => {
            "until it accepts connections again; no client can connect until then"
        }
    };

    let (by, how) = if snapshot.workload_of(ordinal).is_stateful_set() {
        (String::new(), format!(" (partition {})", to.partition))
    } else {
        (
            format!(" by a pod of {}", to.image),
            strategy_clause(snapshot).to_owned(),
        )
    };
    let description = (
        format!("replace {pod}{by}"),
        format!("{how}, and wait {wait_condition}"),
    );
    let revision = Some(snapshot.workload_of(ordinal).update_revision.clone())
        .filter(|_| snapshot.layout_of(ordinal).image == to.image);
    set_image_and_partition_step(
        StepId::Replace(ordinal.name()),
        description,
        from,
        to,
        revision,
    )
}

/// The step that deletes a pod whose server cannot start. With `OrderedReady`, Kubernetes would
/// wait forever for that pod to become Ready instead of replacing it (safety D3).
fn delete_broken_pod_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("delete {pod}"),
        ", which does not start: Kubernetes creates it again from the current template",
    );
    Step::new(
        StepId::Delete(ordinal.name()),
        description,
        Action::DeletePods {
            ordinals: vec![ordinal],
        },
    )
}

fn set_final_partition_step(
    snapshot: &Snapshot,
    from: RolloutSettings,
    to: RolloutSettings,
) -> Step {
    let description = if to.partition == 0 {
        let strategy = to
            .operator_update_strategy
            .as_ref()
            .filter(|strategy| from.operator_update_strategy.as_ref() != Some(*strategy));
        let strategy = strategy.map_or_else(String::new, |strategy| {
            format!(" and the update strategy back to {strategy}")
        });
        (
            format!("set the partition back to 0{strategy}"),
            ": every pod runs the image".to_owned(),
        )
    } else {
        (
            format!("leave the partition at {}", to.partition),
            format!(
                ": pods below {} stay as they are",
                snapshot.pod_name(snapshot.target_workload().ordinal_range().nth(to.partition))
            ),
        )
    };

    let revision = Some(snapshot.target_workload().update_revision.clone());
    set_image_and_partition_step(StepId::SetPartition, description, from, to, revision)
}

/// Whether this server's system tables still have the format of an older release series. Each
/// server has to upgrade its own, because the change is neither replicated nor logged.
fn needs_system_table_upgrade(snapshot: &Snapshot, upgrade: &Upgrade, ordinal: Ordinal) -> bool {
    let Some(server) = responding_server(snapshot, ordinal)
        .filter(|_| !upgrade.members_with_upgraded_tables.contains(&ordinal))
    else {
        return false;
    };

    let tables_version =
        member_datadir_state(snapshot, ordinal).and_then(|files| files.tables_version());
    let original_version = || upgrade.original_versions.get(&ordinal).cloned();

    has_newest_pod_template(snapshot, ordinal)
        && runs_image(snapshot, ordinal, &upgrade.to.image)
        && tables_version
            .or_else(original_version)
            .is_some_and(|tables_version| {
                tables_version.series() != server.version.series()
                    && tables_version < server.version
            })
}

pub(crate) fn upgrade_system_tables_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("convert the system tables of {pod}"),
        " (mariadb-upgrade), as every server of a new series requires",
    );
    Step::new(
        StepId::UpgradeTables(ordinal),
        description,
        Action::UpgradeSystemTables { ordinal },
    )
    .into_irreversible()
}

fn forecast_table_upgrade_step(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    ordinal: Ordinal,
) -> Option<Step> {
    let original = upgrade.original_versions.get(&ordinal);
    (!upgrade.is_undo && original.is_none_or(|version| upgrade.changes_series_of(version)))
        .then(|| upgrade_system_tables_step(snapshot, ordinal))
}
