//! `Restore` objects of mariadb-operator: builds one that loads a given file, and judges how one
//! has ended.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use model::backup::place::BackupLocation;
use model::failure::{Failure, FailureKind};
use model::kubernetes::job::{JobOutcome, is_owned_by};
use sql::dump::meaning::{ObjectKind, ObjectName, StatementMeaning};
use sql::dump::{DumpError, DumpReader};
use sql::statement::database_name::is_builtin_database;

use crate::manifests::helper::variables::array_items;
use crate::manifests::schedules::on_demand::{MAX_OBJECT_NAME_LENGTH, name_with_suffix};
use crate::manifests::schedules::{common_job_spec, existing_pvc_storage_spec};
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::operations::OPERATOR_BUSY;

/// The label that marks the `Restore` objects of this plugin. Its value is the name of the cluster.
pub(crate) const RESTORED_CLUSTER_LABEL: &str = "kubectl-mariadb/restore-of";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperatorRestoreError {
    #[error("{0} is not managed by mariadb-operator")]
    NoOperator(String),
    #[error(
        "a Restore object loads only the whole newest dump of --from backup/NAME, and saves nothing"
    )]
    UnsupportedRequest,
    #[error("mariadb-operator selects a file by the time in its name, and {0} has none")]
    NoTimeInFileName(String),
    #[error("{0} has not ended")]
    AlreadyRunning(String),

    #[error("{file} cannot be restored: {source}")]
    DamagedDump { file: String, source: DumpError },
    #[error(
        "its Job has succeeded, but {count} of the tables were not loaded, such as {example_table}"
    )]
    TablesNotLoaded { count: usize, example_table: String },
}

impl From<OperatorRestoreError> for Failure {
    fn from(error: OperatorRestoreError) -> Self {
        use OperatorRestoreError as E;
        let (kind, hint) = match error {
            E::NoOperator(_) | E::UnsupportedRequest | E::NoTimeInFileName(_) => {
                (FailureKind::Usage, "leave out --method operator")
            }
            E::AlreadyRunning(_) => (FailureKind::Refused, "wait for its end, or delete it"),

            E::DamagedDump { .. } => (FailureKind::Other, "`backup list` shows older backups"),
            E::TablesNotLoaded { .. } => (
                FailureKind::Other,
                "repeat the command without --method operator",
            ),
        };
        Self::new(kind, error.to_string()).with_hint(hint)
    }
}

/// The tables that exist after a dump is loaded.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedTables {
    /// The database and name of each table, without system tables.
    pub database_and_table_names: BTreeSet<(String, String)>,
    /// Whether the dump replaces tables of the database `mysql`, which hold accounts and grants.
    pub has_system_tables: bool,
}

impl DumpedTables {
    /// Reads a dump and collects its tables.
    ///
    /// # Errors
    /// If the dump cannot be read to its end, or is incomplete.
    pub fn scan(dump: DumpReader) -> Result<Self, DumpError> {
        let mut database_and_table_names = BTreeSet::new();
        for statement in dump {
            let statement = statement?;
            let key = |object: &ObjectName| {
                (
                    statement.database_of(object).to_owned(),
                    object.name.clone(),
                )
            };
            match &statement.meaning {
                StatementMeaning::Create(it) if it.kind == ObjectKind::Table => {
                    database_and_table_names.insert(key(&it.name));
                }
                // Older dumps first create a placeholder table for a view.
                StatementMeaning::Drop {
                    kind: ObjectKind::Table,
                    names,
                } => {
                    for name in names {
                        database_and_table_names.remove(&key(name));
                    }
                }
                _ => {}
            }
        }

        let has_system_tables = database_and_table_names
            .iter()
            .any(|(database, _)| database == "mysql");
        database_and_table_names.retain(|(database, _)| !is_builtin_database(database));
        Ok(Self {
            database_and_table_names,
            has_system_tables,
        })
    }

    /// Checks that every table of the dump is among `created`, the tables that the server has
    /// created since the restore began.
    pub fn ensure_all_tables_loaded(
        &self,
        created: &BTreeSet<(String, String)>,
    ) -> Result<(), OperatorRestoreError> {
        let missing: Vec<_> = self.database_and_table_names.difference(created).collect();
        let Some((database, table)) = missing.first() else {
            return Ok(());
        };

        Err(OperatorRestoreError::TablesNotLoaded {
            count: missing.len(),
            example_table: format!("{database}.{table}"),
        })
    }
}

/// Builds the `Restore` object that loads `file` of the `Backup` object `backup` into `mariadb`.
///
/// The object names the storage directly, because a reference to the `Backup` works only while that
/// is `Complete`. It also sets the time from the file name. Without a time, the operator takes the
/// newest file, even an incomplete one.
///
/// # Errors
/// If the file is not named like a dump of the operator.
pub fn build_restore_object(
    mariadb: &Value,
    backup: &Value,
    file: &str,
    timestamp: &str,
) -> Result<Value, OperatorRestoreError> {
    let time = file
        .strip_prefix("backup.")
        .and_then(|rest| rest.split('.').next());
    let time: Option<Timestamp> = time.and_then(|time| time.parse().ok());
    let time = time.ok_or_else(|| OperatorRestoreError::NoTimeInFileName(file.to_owned()))?;

    let mut spec = common_job_spec(mariadb);
    let mut storage = backup["spec"]["storage"].clone();
    if let (Some(_), Some(name)) = (
        storage.get("persistentVolumeClaim"),
        backup["metadata"]["name"].as_str(),
    ) {
        storage = existing_pvc_storage_spec(name);
    }
    json_patch::merge(&mut spec, &storage);

    json_patch::merge(
        &mut spec,
        &json!({
            "stagingStorage": backup["spec"]["stagingStorage"],
            "targetRecoveryTime": time,
            // The operator treats 0 as its default of five retries.
            "backoffLimit": 1,
            "restartPolicy": "Never",
        }),
    );

    // The service account may carry the identity for a bucket. One that the operator has created is
    // named like its `Backup`, and is not copied.
    if backup["spec"]["serviceAccountName"].is_string()
        && backup["spec"]["serviceAccountName"] != backup["metadata"]["name"]
    {
        spec["serviceAccountName"] = backup["spec"]["serviceAccountName"].clone();
    }

    let cluster = mariadb["metadata"]["name"].as_str().unwrap_or("mariadb");
    Ok(json!({
        "apiVersion": mariadb["apiVersion"],
        "kind": "Restore",
        "metadata": {
            "name": name_with_suffix(cluster, &format!("restore-{timestamp}"), MAX_OBJECT_NAME_LENGTH),
            "labels": {RESTORED_CLUSTER_LABEL: cluster},
        },
        "spec": spec,
    }))
}

/// Returns the path of the file that the operator leaves on a PVC when it restores a compressed
/// dump.
#[must_use]
pub fn decompressed_copy_path(file: &BackupLocation) -> Option<String> {
    let path = file.path();
    let time = path.strip_prefix("backup.")?.split('.').next()?;
    let copy = format!("backup.{time}.sql");
    (matches!(file, BackupLocation::Pvc(_)) && copy != *path).then_some(copy)
}

/// The state of a `Restore` object of mariadb-operator. The state is read from the Job, because the
/// object's condition `Complete` is true even after a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreRun {
    pub name: String,
    pub uid: String,
    pub created_at: Option<Timestamp>,
    /// Whether this plugin has created the object.
    pub is_from_plugin: bool,
    pub state: RestoreState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreState {
    /// The object has no Job yet. Holds the operator's message, if there is one.
    Waiting(Option<String>),
    Running,
    Succeeded,
    Failed(String),
}

/// Returns the `Restore` objects of one cluster, newest first.
#[must_use]
pub fn parse_restore_runs(cluster: &str, restores: &[Value], jobs: &[Value]) -> Vec<RestoreRun> {
    let parse_run = |restore: &Value| {
        let job = jobs.iter().find(|job| is_owned_by(job, restore));
        let message =
            array_items(&restore["status"]["conditions"]).find_map(|it| it["message"].as_str());
        let state = match job.map(JobOutcome::from_job) {
            None => RestoreState::Waiting(message.map(str::to_owned)),
            Some(None) => RestoreState::Running,
            Some(Some(JobOutcome::Succeeded)) => RestoreState::Succeeded,
            Some(Some(JobOutcome::Failed(reason))) => RestoreState::Failed(reason),
        };

        let metadata = &restore["metadata"];
        Some(RestoreRun {
            name: metadata["name"].as_str()?.to_owned(),
            uid: metadata["uid"].as_str()?.to_owned(),
            created_at: metadata["creationTimestamp"]
                .as_str()
                .and_then(|it| it.parse().ok()),
            is_from_plugin: metadata["labels"][RESTORED_CLUSTER_LABEL] == cluster,
            state,
        })
    };

    let of_cluster = restores
        .iter()
        .filter(|it| it["spec"]["mariaDbRef"]["name"] == cluster);
    let mut runs: Vec<RestoreRun> = of_cluster.filter_map(parse_run).collect();
    runs.sort_by_key(|run| std::cmp::Reverse(run.created_at));
    runs
}

/// Returns the earlier `Restore` objects of this plugin, which a new one replaces.
///
/// # Errors
/// If a restore is still running, because two would then write at once.
pub fn restore_runs_to_replace(
    runs: &[RestoreRun],
) -> Result<Vec<&RestoreRun>, OperatorRestoreError> {
    let will_write = |run: &&RestoreRun| match run.state {
        RestoreState::Running => true,
        // The operator may create its Job at any time. An own object is deleted first.
        RestoreState::Waiting(_) => !run.is_from_plugin,
        RestoreState::Succeeded | RestoreState::Failed(_) => false,
    };

    match runs.iter().find(will_write) {
        Some(run) => Err(OperatorRestoreError::AlreadyRunning(format!(
            "restore/{}",
            run.name
        ))),
        None => Ok(runs.iter().filter(|run| run.is_from_plugin).collect()),
    }
}

/// A restart or a switchover would leave the databases half loaded.
#[must_use]
pub fn running_restore_refusal(cluster: &str, runs: &[RestoreRun]) -> Option<Refusal> {
    let run = runs.iter().find(|it| it.state == RestoreState::Running)?;
    let summary = format!(
        "mariadb-operator is loading restore/{} into {cluster}",
        run.name
    );
    Some(
        Refusal::new(&OPERATOR_BUSY, summary)
            .with_evidence([
                "wait for its end; deleting that object leaves the databases half loaded"
                    .to_owned(),
            ])
            .suggest(Verb::ShowBackup, cluster),
    )
}

#[cfg(test)]
mod tests;
