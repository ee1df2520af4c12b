//! What a restart will do to the roles after a switchover, where the configuration of the servers
//! names another primary.

use diagnose::replication::roles::restore_roles_arguments;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::writable_replicas::starts_writable;

use super::broken_replica::start_hook_warning;

/// The warnings about restarts while `primary` is the primary. There are none if the configuration
/// of every other server suits a replica.
#[must_use]
pub(crate) fn restart_forecast_notes(snapshot: &Snapshot, primary: Ordinal) -> Vec<String> {
    let writable = snapshot.pod_names(
        snapshot
            .expected_ordinals()
            .filter(|ordinal| *ordinal != primary && starts_writable(snapshot, *ordinal)),
    );

    let primary_clause = if starts_writable(snapshot, primary) {
        String::new()
    } else {
        let pod = snapshot.pod_name(primary);
        format!(", and a restart of {pod} makes it read-only, so that writes fail")
    };
    let role_note = (!writable.is_empty()).then(|| {
        format!(
            "By the configuration, a restart of {} makes that replica writable{primary_clause}. \
             `restart` and `upgrade` restore the roles. After any other restart, run \
             `kubectl mariadb {}`.",
            writable.join(" or "),
            restore_roles_arguments(snapshot, primary)
        )
    });

    role_note
        .into_iter()
        .chain(start_hook_warning(snapshot, primary))
        .collect()
}
