//! Takes the plain indexes of large staged tables away for their load, and builds them afterwards.

use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use api::writes::{ChangeFailure, ResourceKind, read_object};
use plan::operations::restore::logical::deferred_indexes::{
    DeferredIndexes, IndexedTable, room_for_sorting,
};
use plan::operations::restore::logical::foreign_keys::{TableName, quote_table};
use sql::dump::OutgoingStatement;
use sql::quote::quote_name;

use super::session::{RestoreSession, SESSION_SETUP_SQL, unreadable_result_error};
use super::{RestoreStepError, Restorer};
use crate::backup::loader::{LoadError, measure_sort_folder};

async fn read_definition(
    session: &mut RestoreSession,
    table: &TableName,
) -> Result<String, ChangeFailure> {
    // Some modes leave out the options of indexes.
    let query = format!(
        "SET STATEMENT sql_mode = '', sql_quote_show_create = 1 FOR SHOW CREATE TABLE {}",
        quote_table(table)
    );
    let row = session.query_rows(&query).await?.pop();
    row.map(|[_, definition]| definition)
        .ok_or_else(|| unreadable_result_error(&query))
}

/// The indexes that are missing during a load.
pub(super) struct PendingIndexes {
    tables: Vec<DeferredIndexes>,
    parallel_builds: usize,
}

impl Restorer<'_> {
    /// Drops the indexes of those of the still empty `candidates` that the server can sort later.
    pub(super) async fn defer_indexes(
        &self,
        session: &mut RestoreSession,
        candidates: &[IndexedTable],
        session_count: usize,
    ) -> Result<Option<PendingIndexes>, ChangeFailure> {
        if candidates.is_empty() {
            return Ok(None);
        }
        let (pod, folder) = tokio::join!(
            read_object(
                self.api,
                ResourceKind::Pods,
                &self.pod.namespace,
                &self.pod.name
            ),
            measure_sort_folder(self.api, &self.pod)
        );
        let (Ok(pod), Some((total_bytes, available_bytes))) = (pod, folder) else {
            return Ok(None);
        };
        let room = room_for_sorting(&pod, total_bytes, available_bytes);

        let (mut tables, mut largest_sort) = (Vec::new(), 1);
        for IndexedTable { name, sort_bytes } in
            candidates.iter().filter(|it| it.sort_bytes <= room)
        {
            let definition = read_definition(session, name).await?;
            let Some(indexes) = DeferredIndexes::from_definition(name, &definition) else {
                continue;
            };
            match session.execute(&indexes.drop_statement).await {
                Err(ChangeFailure::SqlError { .. }) => continue,
                other => other?,
            }
            tables.push(indexes);
            largest_sort = largest_sort.max(*sort_bytes);
        }
        Ok(Some(PendingIndexes {
            tables,
            parallel_builds: (room / largest_sort).clamp(1, session_count as u64) as usize,
        }))
    }

    /// # Errors
    /// [`RestoreStepError::IndexesNotBuilt`] unless each table has its first definition again.
    pub(super) async fn build_indexes(
        &self,
        session: &mut RestoreSession,
        pending: PendingIndexes,
    ) -> Result<(), RestoreStepError> {
        let builds = pending.tables.iter().map(|indexes| {
            // By its default database, a later attempt finds and ends a build that runs on.
            let script = [
                SESSION_SETUP_SQL.to_owned(),
                "SET sql_mode = '', NAMES utf8mb4".to_owned(),
                format!("USE {}", quote_name(&indexes.table.0)),
                indexes.build_statement.clone(),
            ];
            self.run_script(script.map(OutgoingStatement::from).into())
        });
        let built = stream::iter(builds).buffer_unordered(pending.parallel_builds);
        match built.try_collect::<()>().await {
            Err(error @ LoadError::Rejected { .. }) => {
                return Err(RestoreStepError::IndexesNotBuilt(error.to_string()));
            }
            other => other?,
        }

        for indexes in &pending.tables {
            if let Some(statement) = &indexes.foreign_keys_statement {
                match session.execute(statement).await {
                    Err(error @ ChangeFailure::SqlError { .. }) => {
                        return Err(RestoreStepError::IndexesNotBuilt(error.to_string()));
                    }
                    other => other?,
                }
            }
            let definition = read_definition(session, &indexes.table).await?;
            if !indexes.is_restored_in(&definition) {
                let why = format!("{} would get another definition", indexes.table.1);
                return Err(RestoreStepError::IndexesNotBuilt(why));
            }
        }
        Ok(())
    }
}
