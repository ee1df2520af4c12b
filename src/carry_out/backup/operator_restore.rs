//! Runs a `Restore` object of mariadb-operator, and reads what it has loaded.

use std::collections::BTreeSet;

use serde_json::Value;

use super::job::{JobError, Jobs, metadata};
use crate::api::PodRef;
use crate::api::sql::connection::Connection;
use crate::api::writes::{Denied, Resource, create, delete};
use crate::decide::backup::operator_restore::RestoreRun;
use crate::model::operator::ApiGroup;

pub struct OperatorRestore<'a> {
    pub jobs: Jobs<'a>,
    pub group: ApiGroup,
    /// The server that the operator loads into.
    pub primary: PodRef,
}

impl OperatorRestore<'_> {
    /// # Errors
    /// The API server would not accept `object`.
    pub async fn check(&self, object: &Value) -> Result<(), JobError> {
        let Jobs { api, namespace, .. } = self.jobs;
        create(api, Resource::Restores(self.group), namespace, object, true).await?;
        Ok(())
    }

    /// Creates `object` in place of the `superseded` ones, and waits for its Job. Returns database
    /// and name of the tables that the primary has created meanwhile.
    ///
    /// # Errors
    /// It was not begun, or it failed.
    pub async fn run(
        &self,
        object: &Value,
        superseded: &[&RestoreRun],
        mut report_progress: impl FnMut(&str),
    ) -> Result<BTreeSet<(String, String)>, JobError> {
        let Jobs { api, namespace, .. } = self.jobs;
        let resource = Resource::Restores(self.group);
        let clock = self
            .query("SELECT UNIX_TIMESTAMP()")
            .await?
            .concat()
            .pop()
            .flatten();
        let began: Option<u64> = clock.and_then(|seconds| seconds.parse().ok());
        let began = began
            .ok_or_else(|| Denied::Undone("the primary does not report its time".to_owned()))?;

        for run in superseded {
            match delete(api, resource, namespace, &run.name, &run.uid, false).await {
                Ok(()) | Err(Denied::Gone) => {}
                Err(denied) => return Err(denied.into()),
            }
        }
        let object = create(api, resource, namespace, object, false).await?;
        let job = self.jobs.await_created(resource, &object, &[]).await;
        if let Err(JobError::NotStarted(_)) = job {
            // It must not replace data at some later time.
            let (name, uid) = (metadata(&object, "name"), metadata(&object, "uid"));
            delete(api, resource, namespace, name, uid, false).await?;
        }
        self.jobs.await_success(&job?, &mut report_progress).await?;

        // Some storage engines report no time.
        let created = self
            .query(&format!(
                "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
             WHERE CREATE_TIME IS NULL OR UNIX_TIMESTAMP(CREATE_TIME) >= {began} - 1"
            ))
            .await?;
        let names = |row: Vec<Option<String>>| {
            let mut fields = row.into_iter().flatten();
            fields.next().zip(fields.next())
        };
        Ok(created.into_iter().filter_map(names).collect())
    }

    async fn query(&self, sql: &str) -> Result<Vec<Vec<Option<String>>>, Denied> {
        let mut connection = Connection::open(self.jobs.api, &self.primary).await?;
        let rows = connection.tell(sql).await?;
        connection.end();
        Ok(rows)
    }
}
