//! The next steps of a restore in place, and of its revert.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::PreRestoreDump;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};

use crate::operations::restore::{describe_backup, server_to_load_into};

use super::InPlaceRestore;

impl InPlaceRestore {
    /// The step that reloads the contents that the databases had before the restore.
    fn load_pre_restore_dump_step(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        saved: &PreRestoreDump,
    ) -> Step {
        let file = self.pre_restore_dump_path.clone();
        let exceptions = self.loss_of_revert();
        let description = (
            format!("load {file} on {}", snapshot.pod_name(ordinal)),
            format!(": it undoes what the restore has changed{exceptions}"),
        );
        let added = self
            .databases
            .iter()
            .filter(|name| !saved.databases.contains(name));

        let action = Action::LoadDump {
            ordinal,
            file,
            dump_file_info: saved.file_info.clone(),
            databases: saved.databases.clone(),
            databases_to_drop: added.cloned().collect(),
        };
        Step::new(StepId::LoadSavedData, description, action)
    }

    /// The step that dumps the databases to a file, if clients may have written to them since a load
    /// began. `is_writable` says whether any server currently accepts writes.
    fn save_client_writes_step(&self, target: Ordinal, is_writable: bool) -> Option<Step> {
        (self.has_load_begun && (self.may_have_unsaved_client_writes || is_writable)).then(|| {
            let databases = self.databases.clone();
            let file = format!(
                "{}.{}",
                self.pre_restore_dump_path,
                self.files_with_writes_during_load.len() + 2
            );
            let description = format!(
                "save what clients may have written to {} since the load began to {file}",
                self.format_database_names()
            );
            Step {
                skips_confirmation: true,
                ..Step::new(
                    StepId::SaveLaterWrites,
                    description,
                    Action::DumpDatabases {
                        ordinal: target,
                        databases,
                        file,
                    },
                )
            }
        })
    }
}

pub(super) fn currently_writable_servers(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
    snapshot.expected_ordinals().filter(|ordinal| {
        responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    })
}

pub(super) fn has_read_only_transactions(snapshot: &Snapshot, member: Ordinal) -> bool {
    responding_server(snapshot, member).is_some_and(|it| it.client_access.tx_read_only)
}

pub(super) fn decide_in_place_restore(
    snapshot: &Snapshot,
    restore: &InPlaceRestore,
) -> Result<Decision, Why> {
    if restore.is_backup_loaded {
        return Ok(decide_making_servers_writable(snapshot, restore));
    }
    if let Some(wait) = wait_for_unresponsive_server(snapshot, restore) {
        return Ok(wait);
    }

    let target = server_to_load_into(snapshot).map_err(|failure| Why::Failed(failure.message))?;
    let make_read_only = block_writes_step(snapshot, restore);
    // If clients have been able to write since, the saved data is outdated. But once the databases
    // may be incomplete, it is the only complete copy.
    let is_saved =
        restore.pre_restore_dump.is_some() && (restore.has_load_begun || make_read_only.is_none());
    let save_writes = restore.save_client_writes_step(target, make_read_only.is_some());

    let mut steps: Vec<Step> = make_read_only.into_iter().chain(save_writes).collect();
    let names = restore.format_database_names();
    if !is_saved {
        let databases = restore.databases.clone();
        let file = restore.pre_restore_dump_path.clone();
        let description = format!("save {names}, as they are now, to {file}");
        steps.push(Step::new(
            StepId::SaveDatabases,
            description,
            Action::DumpDatabases {
                ordinal: target,
                databases,
                file,
            },
        ));
    }

    if let Some(saved) = &restore.pre_restore_dump
        && restore.has_load_begun
        && !restore.is_rolled_back_for_retry
        && !restore.can_repeat_partial_load()
    {
        steps.push(Step {
            skips_confirmation: saved.omissions.is_empty(),
            ..restore.load_pre_restore_dump_step(snapshot, target, saved)
        });
    }

    let description = format!(
        "load {} into {names} on {}",
        describe_backup(&restore.backup_source_name, &restore.backup_time),
        snapshot.pod_name(target)
    );
    let file = restore.dump_path.clone();
    let dump_file_info = Some(restore.dump_file_info.clone());
    let databases = restore.databases.clone();
    steps.push(Step::new(
        StepId::LoadBackup,
        description,
        Action::LoadDump {
            ordinal: target,
            file,
            dump_file_info,
            databases,
            databases_to_drop: Vec::new(),
        },
    ));

    steps.extend(allow_writes_step(
        snapshot,
        restore.originally_writable_servers.iter().copied(),
    ));
    Ok(Decision::take_with_notes(steps, restore.plan_notes.clone()))
}

/// Decides the next step in reverting an in-place restore. If the databases were changed, their
/// saved contents are reloaded.
pub(super) fn decide_loading_saved_databases(
    snapshot: &Snapshot,
    restore: &InPlaceRestore,
) -> Decision {
    let Some(saved) = restore
        .pre_restore_dump
        .as_ref()
        .filter(|_| restore.has_load_begun && !restore.is_reverted_by_abort)
    else {
        return decide_making_servers_writable(snapshot, restore);
    };

    if let Some(wait) = wait_for_unresponsive_server(snapshot, restore) {
        return wait;
    }
    let target = match server_to_load_into(snapshot) {
        Ok(target) => target,
        Err(failure) => return wait_decision(failure.message, CONVERGENCE_TIMEOUT),
    };

    let make_read_only = block_writes_step(snapshot, restore);
    let save_writes = restore.save_client_writes_step(target, make_read_only.is_some());
    let mut steps: Vec<Step> = make_read_only.into_iter().chain(save_writes).collect();
    steps.push(restore.load_pre_restore_dump_step(snapshot, target, saved));
    steps.extend(allow_writes_step(
        snapshot,
        restore.originally_writable_servers.iter().copied(),
    ));
    Decision::take(steps)
}

/// Decides the next step in making the servers writable again after an in-place restore. Responding
/// servers come first, and then it waits for the others. It must wait because a hung server may
/// still be read-only, unlike a restarted one.
fn decide_making_servers_writable(snapshot: &Snapshot, restore: &InPlaceRestore) -> Decision {
    match allow_writes_step(snapshot, servers_to_make_writable(snapshot, restore)) {
        None => wait_for_unresponsive_server(snapshot, restore).unwrap_or(Decision::Done),
        Some(step) => Decision::take(vec![step]),
    }
}

/// Decides to wait if a server that was writable before the restore does not respond, because it
/// may still be read-only.
fn wait_for_unresponsive_server(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<Decision> {
    let ordinal = restore
        .originally_writable_servers
        .iter()
        .find(|ordinal| responding_server(snapshot, **ordinal).is_none())?;
    Some(wait_decision(
        format!("{} does not respond", snapshot.pod_name(*ordinal)),
        CONVERGENCE_TIMEOUT,
    ))
}

/// The servers that accepted writes before the restore, and are read-only now.
pub(super) fn servers_to_make_writable(
    snapshot: &Snapshot,
    restore: &InPlaceRestore,
) -> impl Iterator<Item = Ordinal> {
    restore
        .originally_writable_servers
        .iter()
        .copied()
        .filter(|ordinal| {
            responding_server(snapshot, *ordinal).is_some_and(|server| server.read_only)
                || restore.stops_privileged_writers
                    && has_read_only_transactions(snapshot, *ordinal)
        })
}

fn block_writes_step(snapshot: &Snapshot, restore: &InPlaceRestore) -> Option<Step> {
    let ordinals: Vec<Ordinal> = currently_writable_servers(snapshot)
        .filter(|ordinal| restore.originally_writable_servers.contains(ordinal))
        .collect();
    let pods = join_pod_names(snapshot, &ordinals)?;

    let description = (
        format!("make {pods} read-only"),
        ", so that no write is lost",
    );
    Some(Step::new(
        StepId::BlockWrites,
        description,
        Action::SetReadOnly {
            ordinals,
            read_only: true,
        },
    ))
}

pub(super) fn allow_writes_step(
    snapshot: &Snapshot,
    ordinals: impl Iterator<Item = Ordinal>,
) -> Option<Step> {
    let ordinals: Vec<Ordinal> = ordinals.collect();
    let description = format!(
        "make {} writable again",
        join_pod_names(snapshot, &ordinals)?
    );
    Some(Step::new(
        StepId::AllowWrites,
        description,
        Action::SetReadOnly {
            ordinals,
            read_only: false,
        },
    ))
}

pub(super) fn join_pod_names(snapshot: &Snapshot, ordinals: &[Ordinal]) -> Option<String> {
    let pods = snapshot.pod_names(ordinals.iter());
    (!pods.is_empty()).then(|| pods.join(", "))
}
