//! Lets a load in place replace only rows that are in a saved file.
//!
//! No setting stops every writer: root can override them, and a limited account cannot change them.
//! So each table gets a checksum before it is saved. The load compares that under a lock, and drops
//! the table before it releases the lock. A later write fails, or reaches the restored table.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::Database;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::cluster::verify_data::table::{ComparableTable, KeyRange};
use model::names::Ordinal;
use observe::copy::ComparedServer;
use plan::operations::restore::logical::affected_tables::AffectedTables;
use plan::operations::restore::logical::foreign_keys::{TableName, quote_table};
use plan::operations::restore::logical::script::PLACEHOLDER;
use plan::operations::restore::logical::write_counts::CountedSessions;
use sql::quote::{quote_name, quote_string};
use sql::statement::session::end_sessions_sql;

use crate::executor::StepExecutor;
use crate::executor::handover::{Checksum, SavedTables, UnsharedTables};

use super::RestoreStepError;
use super::blockers::{LOCK_ERROR_CODES, free_tables};
use super::session::RestoreSession;
use super::writers::read_write_counts;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Some versions of Galera let a schema change wait for `LOCK TABLES`. It has its place in the order
/// of the cluster by then, so that later writes fail.
const ORDERING_TIME: Duration = Duration::from_secs(5);

/// A lock must not outlast a plugin that has lost its connection.
const LEASE_SQL: &str = "SET SESSION wait_timeout = 60";
/// How long writers get to show themselves.
const WATCH_TIME: Duration = Duration::from_secs(3);

const ALLOWS_MYISAM_QUERY: &str = "SELECT @@enforce_storage_engine IS NULL";

/// Whether a statement names a database other than its default one.
const NAMES_OTHER_DATABASE_SQL: &str = "EXISTS (SELECT 1 FROM information_schema.SCHEMATA \
    WHERE SCHEMA_NAME <> DB AND LOCATE(CONCAT(' ', SCHEMA_NAME, '.'), REPLACE(INFO, '`', '')))";

/// The plugin's own reads may wait, too: behind a writer of a MyISAM table.
const IS_WAITING_WRITER_SQL: &str = "STATE LIKE 'Waiting for table % lock' \
    AND INFO NOT REGEXP '(?s)^[^a-z]*(select|show)(?!.*for +update)'";

impl SavedTables {
    /// Takes the checksums of `databases`, and then runs `save`. With `should_lock`, no client can
    /// write to them from now until the load.
    pub(super) async fn around<T>(
        (api, pod): (&Api, &PodRef),
        session: &mut RestoreSession,
        databases: &[Database],
        should_lock: bool,
        save: impl Future<Output = Result<T, ChangeFailure>>,
    ) -> Result<(Self, T), ChangeFailure> {
        let mut saved = Self::default();
        for Database { name, .. } in databases {
            for table in session.list_tables(name).await? {
                saved.checksums.insert((name.clone(), table), None);
            }
        }
        let mut tables = (ComparedServer::connect(api, pod).await?)
            .list_tables(databases, false)
            .await?;
        tables.retain(|it| !it.columns.is_empty());
        let name_of = |it: &ComparableTable| (it.database.clone(), it.name.clone());

        if should_lock && !tables.is_empty() {
            let mut holder = RestoreSession::open(api, pod).await?;
            holder.execute(LEASE_SQL).await?;
            let lock = lock_sql(&tables.iter().map(name_of).collect(), "READ", 5);
            match holder.execute(&lock).await {
                Ok(()) => saved.lock_holder = Some(holder.connection),
                // The comparison does not depend on this lock.
                Err(ChangeFailure::SqlError { .. }) => {}
                Err(failure) => return Err(failure),
            }
        }

        let end_writers = saved.end_waiting_writers_sql();
        let work = async {
            for table in &tables {
                let query = table.range_checksum_query(&KeyRange::default());
                let result = session.connection.execute(&query).await?;
                saved
                    .checksums
                    .insert(name_of(table), Some(Checksum { query, result }));
            }
            save.await
        };
        // Waiting writers would use up all connections.
        let holders = saved.lock_holder.as_mut_slice();
        let output = repeat_during(holders, &end_writers, Box::pin(work)).await??;
        Ok((saved, output))
    }

    /// Spares the sessions whose statements are about other databases.
    fn end_waiting_writers_sql(&self) -> String {
        let databases = BTreeSet::from_iter(self.checksums.keys().map(|it| &it.0));
        let uses = databases.into_iter().map(|name| {
            let [name, plain, quoted] = [
                name.clone(),
                format!(" {name}."),
                format!("{}.", quote_name(name)),
            ]
            .map(|it| quote_string(&it));
            format!(
                "DB = {name} AND NOT {NAMES_OTHER_DATABASE_SQL} \
                OR LOCATE({plain}, INFO) OR LOCATE({quoted}, INFO)"
            )
        });
        let uses = Vec::from_iter(uses).join(" OR ");
        end_sessions_sql(&format!("{IS_WAITING_WRITER_SQL} AND ({uses})"))
    }

    /// Lets the comparison find the writers that the lock has kept out.
    pub(super) async fn admit_writers(&mut self) {
        if let Some(holder) = self.lock_holder.take() {
            holder.close();
            sleep(WATCH_TIME).await;
        }
    }

    async fn ensure_unchanged(
        &self,
        session: &mut SqlConnection,
        tables: &BTreeSet<TableName>,
    ) -> Result<(), RestoreStepError> {
        for table in tables {
            let is_saved = match self.checksums.get(table) {
                None => false,
                Some(None) => true,
                Some(Some(Checksum { query, result })) => session.execute(query).await? == *result,
            };
            if !is_saved {
                let (database, name) = table;
                return Err(RestoreStepError::UnsavedWrite(format!("{database}.{name}")));
            }
        }
        Ok(())
    }
}

/// Repeats `statement` in all `sessions` until `work` is done.
async fn repeat_during<T>(
    sessions: &mut [SqlConnection],
    statement: &str,
    mut work: impl Future<Output = T> + Unpin,
) -> Result<T, ChangeFailure> {
    loop {
        let output = timeout(POLL_INTERVAL, &mut work).await;
        for session in &mut *sessions {
            session.execute(statement).await?;
        }
        if let Ok(output) = output {
            return Ok(output);
        }
    }
}

fn lock_sql(tables: &BTreeSet<TableName>, mode: &str, seconds: u32) -> String {
    let locks = tables
        .iter()
        .map(|it| format!("{} {mode}", quote_table(it)));
    format!(
        "LOCK TABLES {} WAIT {seconds}",
        Vec::from_iter(locks).join(", ")
    )
}

/// An account without the privilege to lock still has the comparison.
fn allow_missing_privilege<T>(locked: Result<T, ChangeFailure>) -> Result<(), ChangeFailure> {
    locked
        .map(drop)
        .or_else(|it| it.is_missing_privilege().then_some(()).ok_or(it))
}

impl StepExecutor<'_> {
    /// Drops what the load replaces, unless a client has changed one of `tables` since the save.
    /// Returns the tables whose names are held by placeholders.
    pub(super) async fn drop_saved_tables(
        &self,
        session: &mut RestoreSession,
        server: (&Snapshot, Ordinal),
        saved: &mut SavedTables,
        tables: &AffectedTables,
    ) -> Result<BTreeSet<TableName>, RestoreStepError> {
        let mut reserved = BTreeSet::new();
        if galera_state_of(server.0, server.1).is_none()
            && session.query_value(ALLOWS_MYISAM_QUERY).await? == "1"
        {
            reserved.clone_from(&tables.recreated);
        }
        let dropped = self
            .drop_compared_tables(session, server, saved, tables, &reserved)
            .await?;
        let rest = &tables.dropped - &dropped;
        free_tables(session, server.0, server.1, &rest).await?;
        drop_one_by_one(&mut session.connection, &rest).await?;
        Ok(&reserved & &dropped)
    }

    /// Returns the dropped tables: those that have a checksum.
    async fn drop_compared_tables(
        &self,
        session: &mut RestoreSession,
        (snapshot, ordinal): (&Snapshot, Ordinal),
        saved: &mut SavedTables,
        tables: &AffectedTables,
        reserved: &BTreeSet<TableName>,
    ) -> Result<BTreeSet<TableName>, RestoreStepError> {
        let mut holder = saved.lock_holder.take();
        let mut locked = tables.changed.clone();
        locked.retain(|it| matches!(saved.checksums.get(it), Some(Some(_))));
        let dropped = &(&locked & &tables.dropped) | &tables.diverged;
        locked.extend(tables.diverged.iter().cloned());
        if locked.is_empty() {
            saved
                .ensure_unchanged(&mut session.connection, &tables.changed)
                .await?;
            return Ok(dropped);
        }

        if galera_state_of(snapshot, ordinal).is_some() {
            let mut holders = self.lock_on_all_members(snapshot, &locked).await?;
            let pod = PodRef::for_member(snapshot, ordinal);
            let mut reader = RestoreSession::open_caught_up(self.api, &pod).await?;
            let mut databases = Vec::from_iter(locked.iter().map(|it| it.0.clone()));
            databases.dedup();
            let comparison = async {
                let unshared =
                    UnsharedTables::find(self.api, (snapshot, ordinal), &databases).await?;
                if let Some((database, name)) = unshared
                    .changed_since(&saved.unshared)
                    .find(|it| locked.contains(it))
                {
                    return Err(RestoreStepError::UnsavedWrite(format!("{database}.{name}")));
                }
                saved
                    .ensure_unchanged(&mut reader.connection, &tables.changed)
                    .await
            };
            // It counts only if all locks have lasted until its end.
            repeat_during(&mut holders, LEASE_SQL, Box::pin(comparison)).await??;
            drop_on_galera(session, &Vec::from_iter(&dropped), holders).await?;
            return Ok(dropped);
        }

        // Writers would pass between the two locks, so one request ends them and takes the second.
        let mut lock = lock_sql(&locked, "WRITE", 1);
        if let Some(it) = &mut holder
            && it.execute("DO 0").await.is_ok()
        {
            lock = format!("{}; {lock}", saved.end_waiting_writers_sql());
        } else {
            holder = None;
        }
        let mut holder = match holder {
            Some(it) => it,
            None => {
                RestoreSession::open(self.api, &PodRef::for_member(snapshot, ordinal))
                    .await?
                    .connection
            }
        };
        self.allow_writes(&mut holder).await?;
        holder.execute(LEASE_SQL).await?;
        match holder.execute(&lock).await {
            Err(ChangeFailure::SqlError { code, .. }) if LOCK_ERROR_CODES.contains(&code) => {
                free_tables(session, snapshot, ordinal, &locked).await?;
                holder.execute(&lock_sql(&locked, "WRITE", 60)).await?;
            }
            other => allow_missing_privilege(other)?,
        }

        saved.ensure_unchanged(&mut holder, &tables.changed).await?;
        for table in &dropped & reserved {
            let creation = format!(
                "CREATE OR REPLACE TABLE {} {PLACEHOLDER}",
                quote_table(&table)
            );
            execute_in(&mut holder, &table.0, &creation).await?;
        }
        drop_one_by_one(&mut holder, &(&dropped - reserved)).await?;
        holder.execute("UNLOCK TABLES").await?;
        // A `DROP` deletes rows of statistics.
        let own = read_write_counts(&mut holder, CountedSessions::Own).await?;
        saved.write_counts = saved.write_counts.map(|it| it + own);
        Ok(dropped)
    }

    async fn lock_on_all_members(
        &self,
        snapshot: &Snapshot,
        tables: &BTreeSet<TableName>,
    ) -> Result<Vec<SqlConnection>, ChangeFailure> {
        let mut holders = Vec::new();
        for (member, _) in snapshot.servers_by_member() {
            let pod = PodRef::for_member(snapshot, member);
            let mut holder = RestoreSession::open_caught_up(self.api, &pod).await?;
            holder.execute(LEASE_SQL).await?;
            // A member that has diverged may lack a table, and a restore is what repairs it.
            let mut present = BTreeSet::new();
            for database in BTreeSet::from_iter(tables.iter().map(|it| &it.0)) {
                let names = holder.list_tables(database).await?.into_iter();
                present.extend(names.map(|it| (database.clone(), it)));
            }
            holders.push((holder.connection, &present & tables));
        }
        for (holder, tables) in holders.iter_mut().filter(|it| !it.1.is_empty()) {
            allow_missing_privilege(holder.execute(&lock_sql(tables, "READ", 10)).await)?;
        }
        Ok(holders.into_iter().map(|it| it.0).collect())
    }
}

/// Replication filters judge a whole statement, some by its default database.
pub(super) async fn execute_in(
    session: &mut SqlConnection,
    database: &str,
    statement: &str,
) -> Result<(), ChangeFailure> {
    session
        .execute(&format!("USE {}", quote_name(database)))
        .await?;
    session.execute(statement).await.map(drop)
}

async fn drop_one_by_one(
    session: &mut SqlConnection,
    tables: &BTreeSet<TableName>,
) -> Result<(), ChangeFailure> {
    for table in tables {
        execute_in(session, &table.0, &drop_sql(&[table])).await?;
    }
    Ok(())
}

fn drop_sql(tables: &[&TableName]) -> String {
    let names = Vec::from_iter(tables.iter().copied().map(quote_table));
    format!("DROP TABLE IF EXISTS {}", names.join(", "))
}

/// It is one statement, because that ends the locks of `holders`.
async fn drop_on_galera(
    session: &mut RestoreSession,
    tables: &[&TableName],
    holders: Vec<SqlConnection>,
) -> Result<(), ChangeFailure> {
    if tables.is_empty() {
        return Ok(());
    }
    let release = async {
        sleep(ORDERING_TIME).await;
        drop(holders);
        std::future::pending::<Infallible>().await
    };
    let statement = drop_sql(tables);
    tokio::select! {
        dropped = session.execute(&statement) => dropped,
        never = release => match never {},
    }
}
