//! What mariadb-operator and a plain StatefulSet do differently for the same intent. Of all operations, only this module reads the
//! `MariaDB` object: the others ask the questions below, or take steps and refusals from the submodules.

pub mod primary;
pub mod rebuild;
pub mod refusals;
pub mod rollout;
pub mod scale;
pub mod steering;
pub mod suspension;
pub mod switchover;

use crate::model::manager::Operator;
use crate::model::operator::{ClusterMode, OperatorView, Steering};
use crate::model::snapshot::Snapshot;

/// The operator whose `MariaDB` object owns the StatefulSet.
fn owner(seen: &Snapshot) -> Option<&Operator> {
    seen.objects
        .manager
        .operator()
        .filter(|operator| operator.owns)
}

/// Spec and status of that object. `None`: there is none, or it could not be read.
fn view(seen: &Snapshot) -> Option<&OperatorView> {
    owner(seen)?.view.known().ok()
}

/// Whether the manager sets `read_only`, the sources of replicas and the selectors of Services. Otherwise the operation does.
#[must_use]
pub fn sets_roles(seen: &Snapshot) -> bool {
    view(seen).is_some()
}

/// Whether the manager may write the role labels of pods.
#[must_use]
pub fn sets_labels(seen: &Snapshot) -> bool {
    seen.objects.manager.operator().is_some()
}

/// Whether the manager bootstraps clusters itself: then its start program supports that, and it restores `replicas` afterwards.
#[must_use]
pub fn bootstraps(seen: &Snapshot) -> bool {
    seen.objects.manager.view().is_some()
}

/// How far the manager may act now, if it can be told.
#[must_use]
pub fn settings(seen: &Snapshot) -> Option<Steering> {
    seen.objects.manager.view().map(Steering::of)
}

/// The number of members, if the manager knows it even while the StatefulSet is scaled to 0.
#[must_use]
pub fn declared_members(seen: &Snapshot) -> Option<u32> {
    view(seen).map(|view| view.spec.replicas)
}

/// The topology, if the manager knows it even while no server responds.
#[must_use]
pub fn declared_mode(seen: &Snapshot) -> Option<ClusterMode> {
    view(seen).map(|view| view.spec.mode)
}

/// Where the user sets how long a server may take to shut down.
#[must_use]
pub fn grace_period_field(seen: &Snapshot) -> String {
    match view(seen) {
        Some(view) => format!(
            "spec.terminationGracePeriodSeconds of MariaDB {}, if its version supports that",
            view.name
        ),
        None => format!(
            "spec.template.spec.terminationGracePeriodSeconds of StatefulSet {}",
            seen.target.name
        ),
    }
}

/// The other cluster of which the manager has made this one a standby.
#[must_use]
pub fn primary_cluster(seen: &Snapshot) -> Option<&str> {
    let view = view(seen)?;
    view.spec
        .primary_cluster
        .as_deref()
        .filter(|primary| *primary != view.name)
}

/// The `PointInTimeRecovery` object by which the manager archives the binary logs.
#[must_use]
pub fn binary_log_archive(seen: &Snapshot) -> Option<&str> {
    view(seen)?.spec.binary_log_archive.as_deref()
}
