//! Reads from a member what its backup is to contain.

use api::Api;
use api::process::Clock;
use diagnose::backup::databases::select_databases;
use diagnose::backup::saved_accounts::AccountScope;
use diagnose::backup::source::catch_up_target;
use diagnose::report::advice::ADMINISTRATOR_HINT;
use diagnose::servers::limited_account::limited_account;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::Failure;
use model::names::Ordinal;
use observe::backup::provenance::{read_data_directories, read_server_settings};
use sql::statement::database_name::is_builtin_database;

use super::task::{BackupTask, read_enabled_events, read_server_contents};

/// Builds the backup task for a member. It first waits until the member has applied all
/// transactions committed so far.
pub async fn prepare_backup_task<'a>(
    (api, clock): (&'a Api, Clock),
    snapshot: &'a Snapshot,
    ordinal: Ordinal,
    databases: &[String],
    includes_accounts: bool,
) -> Result<BackupTask<'a>, Failure> {
    let unobserved_error = |why: Why| {
        Failure::unobserved(format!(
            "{} cannot be backed up: {why}",
            snapshot.pod_name(ordinal)
        ))
    };

    let mut task =
        BackupTask::for_member(api, snapshot, ordinal, clock).map_err(unobserved_error)?;
    if includes_accounts {
        task.options.accounts_to_include = AccountScope::for_databases(databases);
    }

    let awaited = catch_up_target(snapshot, ordinal);
    let logged_settings = async {
        let is_logged = snapshot.servers().any(|it| it.binlog.is_enabled);
        if is_logged {
            read_server_settings(api, &task.pod).await
        } else {
            Ok(None)
        }
    };
    let (settings, data_directories, server_contents, events) = tokio::join!(
        Box::pin(logged_settings),
        Box::pin(read_data_directories(api, snapshot)),
        read_server_contents(api, &task.pod, &awaited),
        read_enabled_events(api, snapshot)
    );
    let mut server_contents = server_contents.map_err(|denied| unobserved_error(denied.into()))?;
    if let Some(user) = limited_account(snapshot)
        && server_contents
            .databases
            .iter()
            .all(|it| is_builtin_database(&it.name))
    {
        let message = format!("{user} may not read any database of {}", task.pod.name);
        return Err(Failure::unobserved(message).with_hint(ADMINISTRATOR_HINT));
    }
    server_contents.databases =
        select_databases(server_contents.databases, databases, &task.pod.name)?;
    server_contents.has_all_databases = Some(databases.is_empty());
    server_contents.set_enabled_events(events);
    server_contents.data_directories = Some(data_directories);
    server_contents.server_settings = settings.map_err(|it| unobserved_error(it.into()))?;
    if snapshot
        .objects
        .journal_summary
        .known()
        .is_some_and(|it| it.is_overwriting_databases)
    {
        task.options.is_original_backup_incomplete = true;
        task.options
            .omissions_of_original_backup
            .push("what an unfinished restore has not loaded yet".to_owned());
    }
    Ok(BackupTask {
        contents: server_contents,
        ..task
    })
}
