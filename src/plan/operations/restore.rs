//! Restores a dump into a running cluster: through staging databases if possible, otherwise in
//! place.

pub mod in_place;
pub mod logical;
pub mod physical;
pub mod replicas;
pub mod staged;

#[cfg(test)]
mod tests;

use diagnose::report::advice::ADMINISTRATOR_HINT;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::restore as rules;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use diagnose::volumes::data_volume::commands_to_save_each_server;
use model::backup::BackupDescription;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::failure::Failure;
use model::names::Ordinal;
use model::version::Version;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;
use sql::quote::quote_qualified_name;

use crate::engine::procedure::{Outlook, Wording};
use crate::operations::restore::logical::job::{RestoreInputs, RestoreJob};
use crate::operations::restore::logical::space::SpaceShortage;

use crate::engine::checks::standby::refuse_restore_into_standby;
use crate::engine::decision::begin_decision::BeginDecision;

use in_place::InPlaceRestore;
use in_place::writers::EndangeredClients;
use staged::StagedRestore;

/// What the user requests with a logical `restore`.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The command-line flags that select the backup and the parts of it to restore.
    pub backup_selection_flags: String,
    /// The cluster that the backup was taken from, or the name of a dump made by another program.
    pub backup_source_name: String,
    /// The point in time of the restored data. Empty if it is not known.
    pub backup_time: String,
    /// The description that this plugin wrote with the backup. `None` if another program made the
    /// dump.
    pub backup_description: Option<BackupDescription>,
    /// The local file in which the replaced data is saved.
    pub pre_restore_dump_path: String,
    /// The key of an encrypted backup, as `--decrypt-with` would name it.
    pub key_source: Option<String>,
    /// The contents of the dump and of the cluster, from which the restore is planned. Holds a
    /// refusal if the cluster could not be queried.
    pub dump_and_cluster_contents: Result<RestoreInputs, Refusal>,
    pub endangered_clients: Option<EndangeredClients>,
}

/// The two ways to restore a dump: through staging databases, or directly into the live databases.
#[derive(Debug)]
pub enum LogicalRestore {
    Staged(Box<StagedRestore>),
    InPlace(Box<InPlaceRestore>),
}

/// Names the backup, for use in a sentence.
fn describe_backup(source_name: &str, as_of: &str) -> String {
    match as_of {
        "" => source_name.to_owned(),
        time => format!("the backup of {source_name} as of {time}"),
    }
}

pub(crate) fn begin_logical_restore(
    request: &RestoreRequest,
    snapshot: &Snapshot,
) -> BeginDecision<LogicalRestore> {
    match choose_procedure(request, snapshot) {
        Ok(procedure) => BeginDecision::begin_from_snapshot(snapshot, procedure),
        Err(refusal) => BeginDecision::Refuse(refusal),
    }
}

fn choose_procedure(
    request: &RestoreRequest,
    snapshot: &Snapshot,
) -> Result<LogicalRestore, Refusal> {
    let target = choose_restore_server(snapshot)?;
    let situation = request
        .dump_and_cluster_contents
        .as_ref()
        .map_err(Clone::clone)?;
    let mut job = RestoreJob::new(situation, snapshot, target);
    job.key_source.clone_from(&request.key_source);
    if let Some(backup) = request
        .backup_description
        .as_ref()
        .filter(|it| it.is_incomplete)
    {
        job.missing_parts.clone_from(&backup.omissions);
    }
    ensure_dump_suits_server(request, snapshot, target)?;
    let mut settings = situation.pre_restore_state.server_settings.iter();
    if let Some((ordinal, _)) = settings.find(|(_, it)| it.has_old_routine_table) {
        let pod = snapshot.pod_name(*ordinal);
        let summary = format!("{pod} cannot replace a database until mariadb-upgrade has run");
        return Err(
            Refusal::new(&rules::NO_TARGET, summary).suggest(Verb::Repair, &snapshot.target.name)
        );
    }
    if let Some(account) = &situation.pre_restore_state.limited_account {
        let obstacles = situation.obstacles_for_account(account, &job);
        if !obstacles.is_empty() {
            let summary = format!("the account {account} may not restore this backup");
            return Err(Refusal::new(&rules::NO_TARGET, summary)
                .with_evidence(obstacles)
                .with_evidence([ADMINISTRATOR_HINT.to_owned()]));
        }
    }
    ensure_other_tables_stay_intact(situation)?;
    let bytes = if situation.inventory.has_only_database_names {
        restored_database_bytes(request, &job)
    } else {
        situation.estimate_table_bytes()
    };

    let Some(reason) = situation.obstacle_to_staging(snapshot, bytes) else {
        ensure_triggers_parse(situation, &job, snapshot, target)?;
        // A member that applies `CREATE FUNCTION` without this setting would stop, or leave.
        if job.needs_trust_function_creators() {
            ensure_all_servers_respond(
                snapshot,
                "cannot be prepared for the functions of the backup",
            )?;
        }
        let is_galera = responding_server(snapshot, target).is_some_and(|it| it.galera.is_some());
        return Ok(LogicalRestore::Staged(Box::new(StagedRestore::new(
            request, situation, job, is_galera,
        ))));
    };

    ensure_dump_is_not_newer(request, snapshot, target).map_err(|refusal| {
        refusal.with_evidence([format!("it must be loaded in place: {reason}")])
    })?;
    if let Some(shortage) = situation.shortage_in_place(snapshot, bytes) {
        return Err(no_space_refusal(snapshot, &shortage));
    }
    // A server that returns during the restore would accept writes.
    ensure_all_servers_respond(snapshot, "cannot be made read-only").map_err(|refusal| {
        refusal.with_evidence([format!("it must be loaded in place: {reason}")])
    })?;
    if let Some(clients) = &request.endangered_clients {
        return Err(clients.refusal(situation));
    }
    Ok(LogicalRestore::InPlace(Box::new(InPlaceRestore::new(
        request, situation, job, &reason, snapshot,
    ))))
}

/// The server does not rename a table with a trigger that it cannot parse.
fn ensure_triggers_parse(
    situation: &RestoreInputs,
    job: &RestoreJob,
    snapshot: &Snapshot,
    target: Ordinal,
) -> Result<(), Refusal> {
    let state = &situation.pre_restore_state;
    let is_replaced = |(database, trigger): &&(String, String)| {
        let mut restored = job.scope.databases.iter();
        let restored = restored.find(|it| it.name_on_cluster == *database);
        (restored.zip(state.databases.get(database))).is_some_and(|(restored, live)| {
            restored
                .objects_to_replace_or_drop(&situation.inventory, live)
                .contains(&ObjectKey::new(ObjectKind::Trigger, trigger))
        })
    };
    let Some((database, trigger)) = state.unparsed_triggers.iter().find(is_replaced) else {
        return Ok(());
    };
    let name = quote_qualified_name(database, trigger);
    let (cluster, pod) = (&snapshot.target.name, snapshot.pod_name(target));
    let show = format!("SHOW CREATE TRIGGER {name}");
    let commands = vec![
        NextCommand::from_words(["sql", cluster, "-e", &show]),
        NextCommand::sql_write(cluster, &pod, &format!("DROP TRIGGER {name}")),
    ];
    let summary =
        format!("the server cannot parse its trigger {database}.{trigger}, or replace that table");
    Err(Refusal::new(&rules::NO_TARGET, summary)
        .with_evidence(["keep the text of the trigger, drop it, and restore again".to_owned()])
        .with_commands(commands))
}

fn ensure_other_tables_stay_intact(situation: &RestoreInputs) -> Result<(), Refusal> {
    if let Some((database, trigger, table)) = situation.find_displaced_trigger() {
        let (source, live) = (&database.name_in_dump, &database.name_on_cluster);
        let summary =
            format!("{live}.{table} is not restored, and would lose its trigger {trigger}");
        return Err(Refusal::new(&rules::NO_TARGET, summary).with_evidence([
            "the backup has a trigger of that name on another table".to_owned(),
            format!("restore beside the database with -D {source} --into {live}_before, or first drop the trigger"),
        ]));
    }
    if let Some((database, column)) = situation.find_renumbered_key() {
        let (source, live) = (&database.name_in_dump, &database.name_on_cluster);
        let summary =
            format!("{column} is not restored, and a foreign key would link it to the wrong rows");
        return Err(Refusal::new(&rules::NO_TARGET, summary).with_evidence([
            "the file has ? for the emojis of that ENUM or SET, so their order is unknown".to_owned(),
            format!("restore both tables together, or beside the database with -D {source} --into {live}_before"),
        ]));
    }
    Ok(())
}

/// Chooses the server into which a dump is loaded.
///
/// # Errors
/// The cluster cannot accept a dump now, for example because it is a standby.
pub fn choose_restore_server(snapshot: &Snapshot) -> Result<Ordinal, Refusal> {
    if let Some(refusal) = refuse_restore_into_standby(snapshot) {
        return Err(refusal);
    }
    server_to_load_into(snapshot).map_err(|failure| {
        let mut refusal = cannot_load_refusal(snapshot, failure.message);
        if Topology::from_snapshot(snapshot) != Topology::IndependentServers {
            return refusal;
        }
        refusal.suggested_commands = commands_to_save_each_server(snapshot).collect();
        let advice = "stop the clients, save each server, keep one of them, and restore into that";
        let workload = snapshot.target_workload().reference();
        refusal
            .with_evidence([advice.to_owned()])
            .with_command(SpecChange::Scale(1).of(workload))
    })
}

/// The server to load a dump into. This is the primary, so that all other servers get the data by
/// replication.
pub(crate) fn server_to_load_into(snapshot: &Snapshot) -> Result<Ordinal, Failure> {
    choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)
        .map(|choice| choice.ordinal)
}

fn ensure_all_servers_respond(snapshot: &Snapshot, consequence: &str) -> Result<(), Refusal> {
    let unresponsive = snapshot
        .expected_members()
        .find_map(|(ordinal, member)| Some((ordinal, member.server.as_result().err()?)));
    match unresponsive {
        Some((ordinal, why)) => Err(cannot_load_refusal(
            snapshot,
            format!("{} {consequence}: {why}", snapshot.pod_name(ordinal)),
        )),
        None => Ok(()),
    }
}

fn cannot_load_refusal(snapshot: &Snapshot, reason: String) -> Refusal {
    let name = &snapshot.target.name;
    Refusal::new(
        &rules::NO_TARGET,
        format!("the backup cannot be loaded into {name} now"),
    )
    .with_evidence([reason])
    .suggest(Verb::Status, name)
}

/// The size in bytes of the databases that are restored in full, according to the backup's
/// description. Databases without a stated size count as 0.
fn restored_database_bytes(request: &RestoreRequest, job: &RestoreJob) -> u64 {
    let described = request
        .backup_description
        .iter()
        .flat_map(|backup| &backup.contents.databases);
    described
        .filter(|database| {
            job.scope
                .find_database(&database.name)
                .is_some_and(|restored| restored.selected_tables.is_empty())
        })
        .filter_map(|database| database.data_bytes)
        .sum()
}

/// Staging databases show whether an older server accepts a dump. In place, it could stop halfway.
fn ensure_dump_is_not_newer(
    request: &RestoreRequest,
    snapshot: &Snapshot,
    target: Ordinal,
) -> Result<(), Refusal> {
    let name = &snapshot.target.name;
    let (Some(backup), Some(server)) = (
        &request.backup_description,
        responding_server(snapshot, target),
    ) else {
        return Ok(());
    };

    let backup_version = backup
        .origin
        .as_ref()
        .and_then(|origin| origin.server_version.parse::<Version>().ok());
    if let Some(backup_version) =
        backup_version.filter(|backup_version| backup_version.is_of_later_series(&server.version))
    {
        let summary = format!(
            "the backup was made by MariaDB {backup_version}, and {name} runs {}",
            server.version
        );
        let set = snapshot.workload_of(target);
        let finish = (snapshot.held_rollout(set)).map(|_| Verb::Upgrade.command(&set.name));
        return Err(
            Refusal::new(&rules::NEWER_BACKUP, summary).with_commands(Vec::from_iter(finish))
        );
    }
    Ok(())
}

fn ensure_dump_suits_server(
    request: &RestoreRequest,
    snapshot: &Snapshot,
    target: Ordinal,
) -> Result<(), Refusal> {
    let (Some(backup), Some(server)) = (
        &request.backup_description,
        responding_server(snapshot, target),
    ) else {
        return Ok(());
    };

    if backup.contents.lower_case_table_names == 0 && server.has_case_insensitive_names {
        let reason = format!(
            "lower_case_table_names of {} is not 0, and of the backup it is: of two tables whose names differ only in case, one would \
             be lost",
            snapshot.pod_name(target)
        );
        return Err(cannot_load_refusal(snapshot, reason));
    }

    Ok(())
}

fn no_space_refusal(snapshot: &Snapshot, shortage: &SpaceShortage) -> Refusal {
    let name = &snapshot.target.name;
    let SpaceShortage {
        pod,
        available,
        required,
        replaced,
        ..
    } = shortage;
    Refusal::new(
        &rules::NO_TARGET,
        format!("the backup would fill the volume of {pod}"),
    )
    .with_evidence([
        format!("loading it writes about {required}, with indexes and logs"),
        format!("{available} are free, and the tables that it replaces have {replaced}"),
        "free some space, expand the volume, or restore a part with -D or --table".to_owned(),
    ])
    .suggest(Verb::ShowUsage, name)
    .suggest(
        Verb::ExpandPvcs,
        &format!("{name} --size {}Gi", shortage.sufficient_gibibytes()),
    )
}

/// `saved_data` is the file that gets what is replaced.
fn logical_restore_wording(
    outlook: &Outlook<'_>,
    saved_data: Option<&str>,
    job: Option<&RestoreJob>,
) -> Wording {
    let key = job.and_then(|job| job.key_source.as_ref());
    let flag = key.map_or_else(String::new, |key| format!(" with --decrypt-with {key}"));
    let data = if outlook.is_aborting {
        "The former tables return."
    } else {
        "Tables are replaced by those of the backup."
    };
    Wording {
        title: None,
        data: Some(data.to_owned()),
        way_back: saved_data
            .map(|file| format!("Restore {file}{flag}, which has what was replaced.")),
    }
}
