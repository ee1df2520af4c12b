//! What a restart will do to the roles after a switchover, where the configuration of the servers
//! names another primary.

use diagnose::replication::roles::restore_roles_arguments;
use model::cluster::replica_option::PrimaryOptionFile;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::writable_replicas::starts_writable;

use super::broken_replica::start_hook_warning;

/// The option file that has or gets the lines of a replica while `primary` is the primary.
pub(crate) fn file_for_replica_lines(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Option<&PrimaryOptionFile> {
    let file = snapshot.objects.primary_option_file.as_ref()?;
    let can_have_lines = file.has_replica_lines || file.concerns_only_its_member(snapshot);
    (file.member != primary && can_have_lines).then_some(file)
}

pub(crate) fn replica_lines_note(snapshot: &Snapshot, file: &PrimaryOptionFile) -> String {
    format!(
        "{} restarts read-only by an option in configmap/{}, until a switchover back to it.",
        snapshot.pod_name(file.member),
        file.config_map
    )
}

/// The warnings about restarts while `primary` is the primary. There are none if the configuration
/// of every other server suits a replica. `edited` has the lines of a replica by then.
#[must_use]
pub(crate) fn restart_forecast_notes(
    snapshot: &Snapshot,
    primary: Ordinal,
    edited: Option<&PrimaryOptionFile>,
) -> Vec<String> {
    let writable = snapshot.pod_names(snapshot.expected_ordinals().filter(|ordinal| {
        let is_edited = edited.is_some_and(|file| file.member == *ordinal);
        *ordinal != primary && !is_edited && starts_writable(snapshot, *ordinal)
    }));

    let mut effects = Vec::new();
    if !writable.is_empty() {
        let pods = writable.join(" or ");
        effects.push(format!("a restart of {pods} makes that replica writable"));
    }
    if (edited.is_some() || !writable.is_empty()) && !starts_writable(snapshot, primary) {
        let pod = snapshot.pod_name(primary);
        effects.push(format!(
            "a restart of {pod} makes it read-only, so that writes fail"
        ));
    }

    let mut notes = Vec::from_iter(edited.map(|file| replica_lines_note(snapshot, file)));
    if !effects.is_empty() {
        notes.push(format!(
            "By the configuration, {}. `restart` and `upgrade` restore the roles. After any other \
             restart, run `kubectl mariadb {}`.",
            effects.join(", and "),
            restore_roles_arguments(snapshot, primary)
        ));
    }
    notes.extend(start_hook_warning(snapshot, primary));
    notes
}
