//! Runs a `Restore` object of mariadb-operator, and reads what it has loaded.

use std::collections::BTreeSet;

use serde_json::Value;

use api::PodRef;
use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, ResourceKind, create_object, delete_object};
use diagnose::backup::operator_restore::RestoreRun;
use model::operator::OperatorApiGroup;

use crate::backup::job::{JobClient, JobError, metadata_field};

pub struct OperatorRestore<'a> {
    pub job_client: JobClient<'a>,
    pub group: OperatorApiGroup,
    /// The server that the operator loads into.
    pub primary: PodRef,
}

impl OperatorRestore<'_> {
    /// Checks with a dry run that the API server accepts `object`.
    pub async fn validate(&self, object: &Value) -> Result<(), JobError> {
        let JobClient { api, namespace, .. } = self.job_client;
        create_object(
            &api.dry_run(),
            ResourceKind::Restores(self.group),
            namespace,
            object,
        )
        .await?;
        Ok(())
    }

    /// Deletes the `superseded` Restore objects, creates the new Restore `object`, and waits for
    /// its Job. Returns the `(database, table)` names of the tables that were created on the
    /// primary during the restore.
    ///
    /// # Errors
    /// If the restore was not started, or failed.
    pub async fn run(
        &self,
        object: &Value,
        superseded: &[&RestoreRun],
        mut report_progress: impl FnMut(&str),
    ) -> Result<BTreeSet<(String, String)>, JobError> {
        let JobClient { api, namespace, .. } = self.job_client;
        let resource = ResourceKind::Restores(self.group);

        let server_time = self
            .query("SELECT UNIX_TIMESTAMP()")
            .await?
            .concat()
            .pop()
            .flatten();
        let started_at: Option<u64> = server_time.and_then(|seconds| seconds.parse().ok());
        let started_at = started_at.ok_or_else(|| {
            ChangeFailure::NotRun("the primary does not report its time".to_owned())
        })?;

        for run in superseded {
            match delete_object(api, resource, namespace, &run.name, &run.uid).await {
                Ok(()) | Err(ChangeFailure::NotFound) => {}
                Err(denied) => return Err(denied.into()),
            }
        }

        let object = create_object(api, resource, namespace, object).await?;
        let job = self
            .job_client
            .wait_for_new_job(resource, &object, &[])
            .await;
        if let Err(JobError::NotStarted(_)) = job {
            // A restore that has not started must not replace data at some later time.
            let name = metadata_field(&object, "name");
            let uid = metadata_field(&object, "uid");
            delete_object(api, resource, namespace, name, uid).await?;
        }
        self.job_client
            .wait_for_job_success(&job?, &mut report_progress)
            .await?;

        // Some storage engines report no creation time.
        let created = self
            .query(&format!(
                "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
             WHERE CREATE_TIME IS NULL OR UNIX_TIMESTAMP(CREATE_TIME) >= {started_at} - 1"
            ))
            .await?;
        let parse_table_name = |row: Vec<Option<String>>| {
            let mut fields = row.into_iter().flatten();
            fields.next().zip(fields.next())
        };
        Ok(created.into_iter().filter_map(parse_table_name).collect())
    }

    async fn query(&self, sql: &str) -> Result<Vec<Vec<Option<String>>>, ChangeFailure> {
        let mut connection = SqlConnection::open(self.job_client.api, &self.primary).await?;
        let rows = connection.execute(sql).await?;
        connection.close();
        Ok(rows)
    }
}
