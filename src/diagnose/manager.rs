//! Answers what differs between a cluster of mariadb-operator and a plain StatefulSet. Operations
//! do not read the manager of a snapshot themselves: they ask this module.

pub mod chart;
pub mod conditions;
pub mod maintenance;
pub mod max_scale;
pub mod rebuild;
pub mod refusals;
pub mod replica_backup;
pub mod rollout;
pub mod storage;
pub mod switchover;

use model::cluster::manager::OperatorObjects;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::names::Ordinal;
use model::operator::{
    ClusterMode, MariaDbObject, OperatorApiGroup, OperatorControls, OperatorVersion,
};
use model::version::Series;

use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::refusal::Refusal;
use crate::report::rules::primary::OPERATOR_CANNOT_SWITCH;

/// The first mariadb-operator that keeps the binary logs of a server that becomes a replica.
const FIRST_VERSION_KEEPING_LOGS: OperatorVersion = OperatorVersion::new(26, 10, 0);
const FIRST_VERSION_STARTING_READ_ONLY: OperatorVersion = OperatorVersion::new(26, 10, 0);

/// The operator whose `MariaDB` object owns the StatefulSet.
fn owning_operator(snapshot: &Snapshot) -> Option<&OperatorObjects> {
    snapshot
        .operator()
        .filter(|operator| operator.owns_stateful_set)
}

/// Returns the spec and status of the `MariaDB` object that owns the StatefulSet, or `None` if
/// there is no such object or it could not be read.
pub fn mariadb_object(snapshot: &Snapshot) -> Option<&MariaDbObject> {
    owning_operator(snapshot)?.mariadb_object.known()
}

/// Whether mariadb-operator manages the replication roles: `read_only`, the sources of replicas and
/// the selectors of Services. If not, the plugin has to set them.
#[must_use]
pub fn operator_manages_replication_roles(snapshot: &Snapshot) -> bool {
    mariadb_object(snapshot).is_some()
}

/// Whether the `MariaDB` object asks for semi-synchronous replication.
#[must_use]
pub fn declares_semi_sync(snapshot: &Snapshot) -> bool {
    mariadb_object(snapshot).is_some_and(|object| object.spec.is_semi_sync)
}

/// Whether the operator has `replication.semiSyncBootAsReplica`, and could use it here.
#[must_use]
pub fn can_start_servers_read_only(snapshot: &Snapshot) -> bool {
    let version = mariadb_object(snapshot).and_then(MariaDbObject::data_plane_version);
    declares_semi_sync(snapshot)
        && version.is_some_and(|version| version >= FIRST_VERSION_STARTING_READ_ONLY)
}

/// Whether mariadb-operator owns the StatefulSet and is not suspended.
#[must_use]
pub fn is_operator_active(snapshot: &Snapshot) -> bool {
    mariadb_object(snapshot).is_some_and(|view| !view.spec.is_suspended)
}

/// Whether mariadb-operator may write the role labels of pods.
#[must_use]
pub fn operator_manages_role_labels(snapshot: &Snapshot) -> bool {
    snapshot.operator().is_some()
}

/// Whether mariadb-operator bootstraps this cluster itself. If so, the pods' entrypoint is known to
/// support a bootstrap, and the operator restores `replicas` afterwards.
#[must_use]
pub fn operator_handles_bootstrap(snapshot: &Snapshot) -> bool {
    snapshot.mariadb_object().is_some()
}

/// Returns the settings that currently limit what mariadb-operator may do, or `None` if no
/// `MariaDB` object was read.
#[must_use]
pub fn operator_settings(snapshot: &Snapshot) -> Option<OperatorControls> {
    snapshot
        .mariadb_object()
        .map(OperatorControls::from_mariadb_object)
}

/// The number of members in the `MariaDB` object, which is known even while the StatefulSet is
/// scaled to 0.
#[must_use]
pub fn declared_member_count(snapshot: &Snapshot) -> Option<u32> {
    mariadb_object(snapshot).map(|view| view.spec.replicas)
}

/// The topology in the `MariaDB` object, which is known even while no server responds.
#[must_use]
pub fn declared_cluster_mode(snapshot: &Snapshot) -> Option<ClusterMode> {
    mariadb_object(snapshot).map(|view| view.spec.mode)
}

/// Returns the name of the manifest field in which the user sets how long a server may take to shut
/// down.
#[must_use]
pub fn grace_period_field(snapshot: &Snapshot) -> String {
    match mariadb_object(snapshot) {
        Some(view) => format!(
            "spec.terminationGracePeriodSeconds of MariaDB {}, if its version supports that",
            view.name
        ),
        None => format!(
            "spec.template.spec.terminationGracePeriodSeconds of StatefulSet {}",
            snapshot.target.name
        ),
    }
}

/// The name of the primary cluster, if mariadb-operator runs this cluster as a standby of another
/// one.
#[must_use]
pub fn primary_cluster_of_standby(snapshot: &Snapshot) -> Option<&str> {
    let view = mariadb_object(snapshot)?;
    view.spec
        .primary_cluster
        .as_deref()
        .filter(|primary| *primary != view.name)
}

/// The `PointInTimeRecovery` object with which mariadb-operator archives the binary logs.
#[must_use]
pub fn point_in_time_recovery_name(snapshot: &Snapshot) -> Option<&str> {
    mariadb_object(snapshot)?
        .spec
        .point_in_time_recovery_ref
        .as_deref()
}

/// Whether an operator owns the StatefulSet, and its object was read.
pub fn is_mariadb_object_readable(snapshot: &Snapshot) -> bool {
    mariadb_object(snapshot).is_some()
}

/// Whether an operator owns the StatefulSet, and its object cannot be read now.
pub fn is_mariadb_object_unreadable(snapshot: &Snapshot) -> bool {
    snapshot
        .target_workload()
        .owner
        .as_ref()
        .is_some_and(|owner| owner.operator_api_group().is_some())
        && mariadb_object(snapshot).is_none()
}

/// The users that mariadb-operator or the image create for themselves in every new cluster.
#[must_use]
pub fn managed_users(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<String> {
    if snapshot.operator().is_some() {
        let metrics = format!("{}-metrics", snapshot.target.name);
        vec!["repl".to_owned(), metrics]
    } else {
        let users = snapshot.layout_of(ordinal).profile.managed_users;
        users.iter().map(ToString::to_string).collect()
    }
}

/// Whether the operator deletes the binary logs of the old primary in a switchover. `None` if that
/// depends on its version, which is unknown.
pub fn resets_binary_logs(snapshot: &Snapshot) -> Option<bool> {
    match point_in_time_recovery_name(snapshot) {
        Some(_) => Some(false),
        None => resets_returning_server(snapshot),
    }
}

/// Whether the operator deletes the binary logs of a server that it finds without a source, and makes
/// a replica. `None` if neither its Deployment nor its agents show a version.
pub fn resets_returning_server(snapshot: &Snapshot) -> Option<bool> {
    let object = mariadb_object(snapshot)?;
    if object.spec.primary_cluster.is_some() {
        return Some(false);
    }
    let version = match snapshot.operator()?.operator_version() {
        Fact::Known(version) => version,
        Fact::Unknown(_) => object.data_plane_version()?,
    };
    Some(version < FIRST_VERSION_KEEPING_LOGS)
}

/// The refusal of a switchover, or of an upgrade that leads to one, with servers of `series`: from
/// 12.3 on they can reject the `RESET MASTER` with which such an operator ends it.
#[must_use]
pub fn refuse_outdated_operator(snapshot: &Snapshot, series: Series) -> Option<Refusal> {
    let is_affected = series >= (12, 3)
        && mariadb_object(snapshot)?.spec.mode == ClusterMode::Replication
        && resets_binary_logs(snapshot)?;
    is_affected.then(|| {
        let summary = format!(
            "this mariadb-operator cannot switch the primary of MariaDB {}.{}",
            series.0, series.1
        );
        let advice =
            format!("upgrade mariadb-operator to {FIRST_VERSION_KEEPING_LOGS} or later first");
        Refusal::new(&OPERATOR_CANNOT_SWITCH, summary).with_evidence([
            "its RESET MASTER fails with error 4243, and no server stays writable".to_owned(),
            advice,
        ])
    })
}

/// The same for the servers that run now.
#[must_use]
pub fn refuse_switchover_by_outdated_operator(snapshot: &Snapshot) -> Option<Refusal> {
    let series = snapshot.servers().map(|it| it.version.series_numbers());
    refuse_outdated_operator(snapshot, series.max()?)
}

/// With this label, mariadb-operator gives an account the password of a changed Secret at once.
#[must_use]
pub fn watch_label(snapshot: &Snapshot) -> String {
    let group = snapshot
        .operator()
        .map_or(OperatorApiGroup::MariaDb, |operator| operator.api_group);
    format!("{}/watch", group.name())
}

/// True also while the operator is suspended.
#[must_use]
pub fn has_operator(snapshot: &Snapshot) -> bool {
    snapshot.operator().is_some()
}

/// While mariadb-operator is suspended, it does not copy `spec.myCnf` to the ConfigMap that the servers read.
#[must_use]
pub fn edit_copied_options_command(snapshot: &Snapshot, member: Ordinal) -> Option<NextCommand> {
    let object = mariadb_object(snapshot).filter(|it| it.spec.is_suspended)?;
    let generated = format!("{}-config-", object.name);
    let files = snapshot
        .layout_of(member)
        .option_files
        .iter()
        .find(|it| !it.config_map.starts_with(&generated))?;
    Some(NextCommand::kubectl(&format!(
        "edit configmap {}",
        files.config_map
    )))
}

/// The command that opens the option file of a server, if only one object can have it.
#[must_use]
pub fn edit_options_command(snapshot: &Snapshot, member: Ordinal) -> Option<NextCommand> {
    match mariadb_object(snapshot) {
        Some(object) => Some(SpecChange::Edit.of(format!("mariadb/{}", object.name))),
        None => snapshot
            .layout_of(member)
            .only_option_config_map()
            .map(|it| NextCommand::kubectl(&format!("edit configmap {it}"))),
    }
}

#[cfg(test)]
mod tests {
    use model::testing::{managing_operator_mut, operator_managed_galera};

    use super::*;

    #[test]
    fn the_label_of_watched_secrets_has_the_api_group_of_the_operator() {
        let mut snapshot = operator_managed_galera();
        assert_eq!(watch_label(&snapshot), "k8s.mariadb.com/watch");
        managing_operator_mut(&mut snapshot).api_group = OperatorApiGroup::Enterprise;
        assert_eq!(watch_label(&snapshot), "enterprise.mariadb.com/watch");
    }
}
