//! The last step of `pvc expand` on a cluster of mariadb-operator: the new size in its object.
//!
//! It follows the expansion of the PVCs, because the operator would expand all of them at once, and
//! would stop working on the cluster for good if one could not be expanded.

use serde::{Deserialize, Serialize};

use diagnose::manager::conditions::unmet_conditions;
use diagnose::manager::mariadb_object;
use diagnose::manager::storage::operator_resize_obstacles;
use model::cluster::snapshot::Snapshot;
use model::volumes::quantity::Quantity;

use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};
use crate::engine::operator_settings::wait_for_operator_object;

use super::claim_template_size_below;

/// How far the `MariaDB` object is from having the new size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum OperatorResize {
    Planned,
    /// The object keeps its size, for these reasons.
    Postponed(Vec<String>),
    Requested,
}

impl OperatorResize {
    pub(super) fn from_snapshot(snapshot: &Snapshot) -> Self {
        match operator_resize_obstacles(snapshot) {
            obstacles if obstacles.is_empty() => Self::Planned,
            obstacles => Self::Postponed(obstacles),
        }
    }

    /// Adds the operator's part to the `decision` about the PVCs.
    pub(super) fn complete(
        &self,
        snapshot: &Snapshot,
        size: &Quantity,
        decision: Decision,
    ) -> Decision {
        match self {
            Self::Planned => decision.with_steps_appended([set_size_step(snapshot, size)]),
            Self::Requested if decision == Decision::Done => wait_for_resize(snapshot, size),
            Self::Requested | Self::Postponed(_) => decision,
        }
    }

    pub(super) fn note(&self, name: &str, old_size: &Quantity, size: &Quantity) -> String {
        match self {
            Self::Planned | Self::Requested => format!(
                "If MariaDB {name} comes from Git or Helm, set spec.storage.size to {size} there as well."
            ),
            Self::Postponed(obstacles) => format!(
                "MariaDB {name} still requests {old_size}, so a new member would get a volume of that \
                 size. mariadb-operator would not finish a resize now, and does no failover until it \
                 has: {}. Run this command again when that is solved.",
                obstacles.join("; ")
            ),
        }
    }
}

fn set_size_step(snapshot: &Snapshot, size: &Quantity) -> Step {
    let description = (
        format!(
            "set spec.storage.size of MariaDB {} to {size}",
            snapshot.target.name
        ),
        ": mariadb-operator recreates the StatefulSet, and its pods keep running",
    );
    let action = Action::SetOperatorStorageSize { size: size.clone() };
    Step {
        // A pod whose disk was full becomes Ready only after the plan was confirmed.
        skips_confirmation: true,
        ..Step::new(StepId::SetOperatorSize, description, action).into_irreversible()
    }
}

fn wait_for_resize(snapshot: &Snapshot, size: &Quantity) -> Decision {
    let Some(view) = mariadb_object(snapshot) else {
        return wait_for_operator_object();
    };

    let is_unfinished = claim_template_size_below(snapshot, size).is_some()
        || unmet_conditions(view, &["StorageResized"]).next().is_some();
    if is_unfinished {
        let why = format!(
            "mariadb-operator has not applied the new size yet: {}",
            view.describe_status()
        );
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    }
    Decision::Done
}
