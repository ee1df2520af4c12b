//! `restore` of a dump into a running cluster: through staging databases if possible, else in place.

pub mod in_place;
pub mod staged;

#[cfg(test)]
mod tests;

use crate::decide::restore::job::{RestoreJob, Situation};
use crate::decide::rules::restore as rules;
use crate::decide::sql::{On, SqlEffect, choose};
use crate::failure::Failure;
use crate::model::backup::Backup;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::transfer::Bytes;
use crate::model::version::Version;

use super::beginning::Beginning;
use super::formation::server;
use super::plan::Refusal;
use super::standby::standby_refusal;
use super::task::Task;

use in_place::Restoring;
use staged::StagedRestore;

/// What is asked for.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The flags that name the backup and its parts, as they are typed.
    pub flags: String,
    /// The cluster of the backup, or the name of a dump of another program.
    pub source: String,
    /// The time of the restored data. Empty: it is not known.
    pub as_of: String,
    /// `None`: another program has made the dump.
    pub description: Option<Backup>,
    /// The file for what is replaced.
    pub save_to: String,
    /// The refusal if the cluster could not be asked what it has.
    pub situation: Result<Situation, Refusal>,
}

/// The backup, for a sentence.
fn label(source: &str, as_of: &str) -> String {
    match as_of {
        "" => source.to_owned(),
        time => format!("the backup of {source} as of {time}"),
    }
}

pub(super) fn begin(request: &RestoreRequest, seen: &Snapshot) -> Beginning<Task> {
    match choose_procedure(request, seen) {
        Ok(task) => Beginning::of(seen, task),
        Err(refusal) => Beginning::Refuse(refusal),
    }
}

fn choose_procedure(request: &RestoreRequest, seen: &Snapshot) -> Result<Task, Refusal> {
    let target = target_server(seen)?;
    let situation = request.situation.as_ref().map_err(Clone::clone)?;
    let job = RestoreJob::new(situation, seen, target);
    let bytes = recorded_bytes(request, &job).max(job.staged_bytes(&situation.inventory));
    check_compatibility(request, seen, target, bytes)?;

    let Some(reason) = situation.obstacle_to_staging(seen, bytes) else {
        // A member that applies `CREATE FUNCTION` without this setting would stop, or leave.
        if job.trusts_functions() {
            require_all_servers(seen, "cannot be prepared for the functions of the backup")?;
        }
        return Ok(Task::Staging(Box::new(StagedRestore::new(
            request, situation, job,
        ))));
    };

    // A server that returns during the restore would accept writes.
    require_all_servers(seen, "cannot be made read-only")
        .map_err(|refusal| refusal.because([format!("it must be loaded in place: {reason}")]))?;
    Ok(Task::Restoring(Box::new(Restoring::new(
        request, situation, job, &reason, seen,
    ))))
}

/// The server that a dump is loaded into, if one can be loaded now.
///
/// # Errors
/// Why not.
pub fn target_server(seen: &Snapshot) -> Result<Ordinal, Refusal> {
    if let Some(refusal) = standby_refusal(seen) {
        return Err(refusal);
    }
    primary(seen).map_err(|failure| no_target(seen, failure.message))
}

/// All other servers get the dump from this one.
fn primary(seen: &Snapshot) -> Result<Ordinal, Failure> {
    choose(seen, &On::Primary, SqlEffect::Reads).map(|choice| choice.ordinal)
}

fn require_all_servers(seen: &Snapshot, consequence: &str) -> Result<(), Refusal> {
    let unresponsive = seen
        .expected()
        .find_map(|(ordinal, member)| Some((ordinal, member.server.known().err()?)));
    match unresponsive {
        Some((ordinal, why)) => Err(no_target(
            seen,
            format!("{} {consequence}: {why}", seen.pod_name(ordinal)),
        )),
        None => Ok(()),
    }
}

fn no_target(seen: &Snapshot, reason: String) -> Refusal {
    let name = &seen.target.name;
    Refusal::new(
        &rules::NO_TARGET,
        format!("the backup cannot be loaded into {name} now"),
    )
    .because([reason])
    .plugin(&format!("status {name}"))
}

/// The size of the restored databases on a server, as far as the backup has recorded it.
fn recorded_bytes(request: &RestoreRequest, job: &RestoreJob) -> u64 {
    let described = request
        .description
        .iter()
        .flat_map(|backup| &backup.contents.databases);
    described
        .filter(|it| {
            job.scope
                .database(&it.name)
                .is_some_and(|restored| restored.tables.is_empty())
        })
        .filter_map(|database| database.data_bytes)
        .sum()
}

fn check_compatibility(
    request: &RestoreRequest,
    seen: &Snapshot,
    target: Ordinal,
    bytes: u64,
) -> Result<(), Refusal> {
    let name = &seen.target.name;
    let (Some(backup), Some(server)) = (&request.description, server(seen, target)) else {
        return Ok(());
    };

    let made = backup
        .origin
        .as_ref()
        .and_then(|origin| origin.server_version.parse::<Version>().ok());
    if let Some(made) = made.filter(|made| made.is_of_later_series(&server.version)) {
        let summary = format!(
            "the backup was made by MariaDB {made}, and {name} runs {}",
            server.version
        );
        return Err(Refusal::new(&rules::NEWER_BACKUP, summary));
    }
    if backup.contents.lower_case_table_names == 0 && server.folds_names {
        let reason = format!(
            "lower_case_table_names of {} is not 0, and of the backup it is: of two tables whose names differ only in case, one would \
             be lost",
            seen.pod_name(target)
        );
        return Err(no_target(seen, reason));
    }

    let too_small = seen.expected().find_map(|(ordinal, member)| {
        let space = &member.files.known().ok()?.space;
        let capacity = space.used + space.available;
        (capacity > 0 && bytes > capacity).then(|| (seen.pod_name(ordinal), capacity))
    });
    match too_small {
        Some((pod, capacity)) => {
            let reason = format!(
                "the volume of {pod} has {}, and the databases need more than {}",
                Bytes(capacity),
                Bytes(bytes)
            );
            Err(no_target(seen, reason))
        }
        None => Ok(()),
    }
}
