//! `Restore` objects of mariadb-operator: the one that loads a given file, and how one has ended.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::decide::helper::variables::list;
use crate::decide::schedules::on_demand::{MAX_OBJECT_NAME, with_suffix};
use crate::decide::schedules::{claim_storage, job_spec_for};
use crate::failure::{Failure, Kind};
use crate::model::backup::is_own;
use crate::model::backup::place::Place;
use crate::model::dump::meaning::{Meaning, ObjectKind, ObjectName};
use crate::model::dump::{DumpError, DumpReader};
use crate::model::job::{JobEnd, is_owned_by};

/// On the objects of this program: the name of the cluster.
pub const RESTORE_LABEL: &str = "kubectl-mariadb/restore-of";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperatorRestoreError {
    #[error("{0} is not managed by mariadb-operator")]
    NoOperator(String),
    #[error(
        "a Restore object loads only the whole newest dump of --from backup/NAME, and saves nothing"
    )]
    UnsupportedRequest,
    #[error("mariadb-operator selects a file by the time in its name, and {0} has none")]
    NoTimeInName(String),
    #[error("{0} has not ended")]
    Running(String),
    #[error("the operation `{goal}` on {cluster} is not finished")]
    Unfinished { cluster: String, goal: String },
    #[error("{file} cannot be restored: {source}")]
    Damaged { file: String, source: DumpError },
    #[error("its Job has succeeded, but {count} of the tables were not loaded, such as {example}")]
    NotLoaded { count: usize, example: String },
}

impl From<OperatorRestoreError> for Failure {
    fn from(error: OperatorRestoreError) -> Self {
        use OperatorRestoreError as E;
        let (kind, hint) = match error {
            E::NoOperator(_) | E::UnsupportedRequest | E::NoTimeInName(_) => {
                (Kind::Usage, "leave out --method operator")
            }
            E::Running(_) => (Kind::Refused, "wait for its end, or delete it"),
            E::Unfinished { .. } => (
                Kind::Refused,
                "end it with `operation resume` or `operation abort`",
            ),
            E::Damaged { .. } => (Kind::Other, "`backup list` shows older backups"),
            E::NotLoaded { .. } => (Kind::Other, "repeat the command without --method operator"),
        };
        Self::new(kind, error.to_string()).hint(hint)
    }
}

/// The tables that a dump leaves behind.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedTables {
    /// Database and name, without those of the server itself.
    pub tables: BTreeSet<(String, String)>,
    /// It replaces tables of the database `mysql`, which hold accounts and grants.
    pub has_system_tables: bool,
}

impl DumpedTables {
    /// # Errors
    /// The dump cannot be read to its end, or is incomplete.
    pub fn scan(dump: DumpReader) -> Result<Self, DumpError> {
        let mut tables = BTreeSet::new();
        for statement in dump {
            let statement = statement?;
            let key = |object: &ObjectName| {
                (
                    statement.database_of(object).to_owned(),
                    object.name.clone(),
                )
            };
            match &statement.meaning {
                Meaning::Create(it) if it.kind == ObjectKind::Table => {
                    tables.insert(key(&it.name));
                }
                // Older dumps create a table in place of a view first.
                Meaning::Drop {
                    kind: ObjectKind::Table,
                    names,
                } => {
                    for name in names {
                        tables.remove(&key(name));
                    }
                }
                _ => {}
            }
        }

        let has_system_tables = tables.iter().any(|(database, _)| database == "mysql");
        tables.retain(|(database, _)| !is_own(database));
        Ok(Self {
            tables,
            has_system_tables,
        })
    }

    /// `created`: the tables that the server has created since the restore began.
    ///
    /// # Errors
    /// One of the dump is not among them.
    pub fn ensure_loaded(
        &self,
        created: &BTreeSet<(String, String)>,
    ) -> Result<(), OperatorRestoreError> {
        let missing: Vec<_> = self.tables.difference(created).collect();
        missing.first().map_or(Ok(()), |(database, table)| {
            Err(OperatorRestoreError::NotLoaded {
                count: missing.len(),
                example: format!("{database}.{table}"),
            })
        })
    }
}

/// The object that loads `file` of the `Backup` object `backup` into `mariadb`.
///
/// It names the storage and not the object, which would have to be `Complete`; and the time in the
/// name of the file, because the operator otherwise takes the newest file, also an incomplete one.
///
/// # Errors
/// The name is not that of a dump of the operator.
pub fn restore_object(
    mariadb: &Value,
    backup: &Value,
    file: &str,
    stamp: &str,
) -> Result<Value, OperatorRestoreError> {
    let time = file
        .strip_prefix("backup.")
        .and_then(|rest| rest.split('.').next());
    let time: Option<Timestamp> = time.and_then(|time| time.parse().ok());
    let time = time.ok_or_else(|| OperatorRestoreError::NoTimeInName(file.to_owned()))?;

    let mut spec = job_spec_for(mariadb);
    let mut storage = backup["spec"]["storage"].clone();
    if let (Some(_), Some(name)) = (
        storage.get("persistentVolumeClaim"),
        backup["metadata"]["name"].as_str(),
    ) {
        storage = claim_storage(name);
    }
    json_patch::merge(&mut spec, &storage);
    json_patch::merge(
        &mut spec,
        &json!({
            "stagingStorage": backup["spec"]["stagingStorage"],
            "targetRecoveryTime": time,
            // The operator takes 0 for its default of five repetitions.
            "backoffLimit": 1,
            "restartPolicy": "Never",
        }),
    );
    // It may carry the identity for a bucket. One that the operator has created has the name of its object.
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
            "name": with_suffix(cluster, &format!("restore-{stamp}"), MAX_OBJECT_NAME),
            "labels": {RESTORE_LABEL: cluster},
        },
        "spec": spec,
    }))
}

/// The path of the file that the operator leaves on a PVC when it restores a compressed one.
#[must_use]
pub fn decompressed_copy(file: &Place) -> Option<String> {
    let path = file.path();
    let time = path.strip_prefix("backup.")?.split('.').next()?;
    let copy = format!("backup.{time}.sql");
    (matches!(file, Place::Claim(_)) && copy != *path).then_some(copy)
}

/// A `Restore` object, judged by its Job: its condition `Complete` is also true after a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreRun {
    pub name: String,
    pub uid: String,
    pub created: Option<Timestamp>,
    /// This program has created it.
    pub is_own: bool,
    pub state: RestoreState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreState {
    /// It has no Job, with the message of the operator if there is one.
    Waiting(Option<String>),
    Running,
    Succeeded,
    Failed(String),
}

/// The `Restore` objects of one cluster, the newest first.
#[must_use]
pub fn restore_runs(cluster: &str, restores: &[Value], jobs: &[Value]) -> Vec<RestoreRun> {
    let judge = |restore: &Value| {
        let job = jobs.iter().find(|job| is_owned_by(job, restore));
        let message = list(&restore["status"]["conditions"]).find_map(|it| it["message"].as_str());
        let state = match job.map(JobEnd::of) {
            None => RestoreState::Waiting(message.map(str::to_owned)),
            Some(None) => RestoreState::Running,
            Some(Some(JobEnd::Succeeded)) => RestoreState::Succeeded,
            Some(Some(JobEnd::Failed(reason))) => RestoreState::Failed(reason),
        };

        let metadata = &restore["metadata"];
        Some(RestoreRun {
            name: metadata["name"].as_str()?.to_owned(),
            uid: metadata["uid"].as_str()?.to_owned(),
            created: metadata["creationTimestamp"]
                .as_str()
                .and_then(|it| it.parse().ok()),
            is_own: metadata["labels"][RESTORE_LABEL] == cluster,
            state,
        })
    };

    let of_cluster = restores
        .iter()
        .filter(|it| it["spec"]["mariaDbRef"]["name"] == cluster);
    let mut runs: Vec<RestoreRun> = of_cluster.filter_map(judge).collect();
    runs.sort_by_key(|run| std::cmp::Reverse(run.created));
    runs
}

/// The earlier objects of this program, which a new one replaces.
///
/// # Errors
/// Two restores would write at once.
pub fn superseded_runs(runs: &[RestoreRun]) -> Result<Vec<&RestoreRun>, OperatorRestoreError> {
    let will_write = |run: &&RestoreRun| match run.state {
        RestoreState::Running => true,
        // The operator may create its Job at any time. An own object is deleted first.
        RestoreState::Waiting(_) => !run.is_own,
        RestoreState::Succeeded | RestoreState::Failed(_) => false,
    };

    match runs.iter().find(will_write) {
        Some(run) => Err(OperatorRestoreError::Running(format!(
            "restore/{}",
            run.name
        ))),
        None => Ok(runs.iter().filter(|run| run.is_own).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_is_pinned_to_its_file_and_names_no_backup_object() {
        let mariadb = json!({"apiVersion": "k8s.mariadb.com/v1alpha1", "metadata": {"name": "db"}});
        let backup = json!({"metadata": {"name": "nightly"}, "spec": {"storage": {"persistentVolumeClaim": {}}}});
        let object = |file| restore_object(&mariadb, &backup, file, "20260102030000");

        let spec = &object("backup.2026-01-01T03:00:07Z.gzip.sql").unwrap()["spec"];
        assert_eq!(spec["targetRecoveryTime"], "2026-01-01T03:00:07Z");
        assert_eq!(
            spec["volume"]["persistentVolumeClaim"]["claimName"],
            "nightly"
        );
        assert!(spec.get("backupRef").is_none() && spec.get("stagingStorage").is_none());
        assert!(object("backup.latest.sql").is_err());
    }

    #[test]
    fn a_backup_is_never_its_own_decompressed_copy() {
        let copy = |place: &str| decompressed_copy(&Place::parse(place.into()).unwrap());
        assert_eq!(
            copy("pvc/b/backup.T.gzip.sql").as_deref(),
            Some("backup.T.sql")
        );
        assert_eq!(copy("pvc/b/backup.T.sql"), None);
        assert_eq!(copy("s3://b/backup.T.sql.gz"), None);
    }

    #[test]
    fn the_job_counts_and_not_the_condition() {
        let restore = json!({
            "metadata": {"name": "r", "uid": "1"},
            "spec": {"mariaDbRef": {"name": "db"}},
            "status": {"conditions": [{"type": "Complete", "status": "True", "message": "Failed"}]},
        });
        let runs = |cluster, conditions: Value| {
            let job = json!({"metadata": {"ownerReferences": [{"uid": "1"}]}, "status": {"conditions": conditions}});
            restore_runs(cluster, std::slice::from_ref(&restore), &[job])
        };

        let failed = runs(
            "db",
            json!([{"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded"}]),
        );
        assert_eq!(
            failed[0].state,
            RestoreState::Failed("BackoffLimitExceeded".to_owned())
        );
        assert_eq!(superseded_runs(&failed), Ok(Vec::new()), "it is the user's");
        assert!(superseded_runs(&runs("db", json!([]))).is_err());
        assert_eq!(runs("other", json!([])), []);

        let without_job = restore_runs("db", std::slice::from_ref(&restore), &[]);
        assert!(superseded_runs(&without_job).is_err());
    }

    #[test]
    fn every_table_of_the_dump_must_have_been_created() {
        let dump = "USE mysql; CREATE TABLE db (a INT); USE shop; CREATE TABLE orders (a INT);\n\
                    CREATE TABLE v (a INT); DROP TABLE v; CREATE VIEW v AS SELECT 1;\n";
        let dumped = DumpedTables::scan(DumpReader::of_text(dump)).unwrap();
        let orders = BTreeSet::from([("shop".to_owned(), "orders".to_owned())]);

        assert!(dumped.has_system_tables);
        assert_eq!(dumped.ensure_loaded(&orders), Ok(()));
        assert!(dumped.ensure_loaded(&BTreeSet::new()).is_err());
    }
}
