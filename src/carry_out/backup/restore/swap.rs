//! Exchanges the staged tables with those in use, and reverts that.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::api::writes::Denied;
use crate::carry_out::backup::loader::LoadError;
use crate::decide::operation::restore::staged::{RestoreStep, StepResult};
use crate::decide::restore::accounts::account_statements;
use crate::decide::restore::programs::{ProgramScript, Side};
use crate::decide::restore::survey::{LiveDatabase, Survey};
use crate::decide::restore::swap::{
    Exchange, Marker, StrayForeignKey, SwapRecord, drop_obsolete, exchange_tables,
    recreate_programs, target_list, with_quoted_target_names,
};
use crate::model::dump::inventory::Inventory;
use crate::model::dump::tokens::decode;
use crate::model::dump::{Sql, qualify, quote_name};
use crate::model::sql::literal;

use super::session::Session;
use super::survey::read_objects;
use super::{Restorer, StepError};

/// `ER_LOCK_WAIT_TIMEOUT` and `ER_LOCK_DEADLOCK`.
const LOCK_ERRORS: [u32; 2] = [1205, 1213];
/// Writers that have queued behind one attempt get through before the next.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Transactions that have been open for so long while the swap waits are rolled back.
const BLOCKER_PATIENCE: Duration = Duration::from_secs(5);
const SWAP_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a statement has failed only because clients hold its tables.
pub(super) fn is_blocked(error: &LoadError) -> bool {
    matches!(error, LoadError::Rejected { code, .. } if LOCK_ERRORS.contains(code))
}

impl Restorer<'_> {
    /// Swaps the tables in, unless `marker` shows that this was done, and creates the rest.
    pub(super) async fn swap(
        &self,
        session: &mut Session,
        marker: Marker,
    ) -> Result<StepResult, StepError> {
        let scope = &self.job.scope;
        let inventory = self.inventory().await?;
        let mut records = self.read_records(session).await?;
        let programs = ProgramScript::new(scope, &inventory, &Survey::default(), Side::Live);

        if marker == Marker::Staged {
            self.recreate_missing_programs(session, &records).await?;
            records = self.write_records(session, &inventory, &records).await?;
            for database in &scope.databases {
                let options = session.database_options(&scope.staging(database)).await?;
                self.set_database_options(session, &database.target, options)
                    .await?;
            }
            // A view on a view requires its definer. Grants on tables fail now, and are repeated.
            self.create_accounts(session, &inventory).await?;
        }

        let exchanges: Vec<Exchange<'_>> =
            records.iter().map(|record| record.forward(scope)).collect();
        if marker == Marker::Staged {
            let swap = exchange_tables(scope, &exchanges, (Marker::Staged, Marker::Swapped));
            let script = [&programs.preparation[..], &swap, &programs.triggers].concat();
            self.exchange(session, &records, script, Marker::Staged)
                .await?;
        } else {
            self.run_script([&programs.preparation[..], &programs.triggers].concat())
                .await?;
        }
        self.repair_references(session).await?;

        let rest = [drop_obsolete(&exchanges), programs.others].concat();
        if !rest.is_empty() {
            self.run_script([programs.preparation, rest].concat())
                .await?;
        }
        self.verify_swap(session, &records).await?;

        let remarks = self.create_accounts(session, &inventory).await?;
        if records.iter().all(|record| record.outgoing.is_empty()) {
            return Ok(StepResult::ContinueAt(Some(RestoreStep::Append), remarks));
        }
        Ok(StepResult::Done(remarks))
    }

    /// Brings back what the swap has replaced, as far as it has come.
    pub(super) async fn swap_back(
        &self,
        session: &mut Session,
        marker: Option<Marker>,
    ) -> Result<Vec<String>, StepError> {
        let scope = &self.job.scope;
        if marker.is_none() {
            return Ok(Vec::new());
        }
        let records = self.read_records(session).await?;

        if marker == Some(Marker::Swapped) {
            let live = self.read_live(session, &records).await?;
            let backward = records
                .iter()
                .map(|record| record.backward(scope, &live[&record.database.target]));
            let exchanges: Vec<Exchange<'_>> = backward.collect();
            let swap = exchange_tables(scope, &exchanges, (Marker::Swapped, Marker::Reverted));
            self.exchange(session, &[], swap, Marker::Swapped).await?;
        }
        for record in &records {
            self.set_database_options(session, &record.database.target, record.options.clone())
                .await?;
        }
        self.repair_references(session).await?;

        let mut remarks = if marker == Some(Marker::Staged) {
            self.recreate_missing_programs(session, &records).await?
        } else {
            let live = self.read_live(session, &records).await?;
            let backward = records
                .iter()
                .map(|record| record.backward(scope, &live[&record.database.target]));
            let obsolete = drop_obsolete(&backward.collect::<Vec<_>>());
            self.run_tolerantly([vec![obsolete], recreate_programs(&records, |_, _| true)].concat())
                .await?
        };

        for record in records.iter().filter(|record| record.options.is_none()) {
            let name = &record.database.target;
            if read_objects(session, name).await?.is_empty() {
                session
                    .execute(&format!("DROP DATABASE IF EXISTS {}", quote_name(name)))
                    .await?;
            }
        }
        // Another client, such as an operator, may have created them since the plan was made.
        if !self.job.accounts.is_empty() && !records.is_empty() {
            remarks.push("Accounts that the restore has created stay.".to_owned());
        }
        if self.has_appended(session).await? {
            remarks.push("The rows that were added to existing tables stay.".to_owned());
        }
        Ok(remarks)
    }

    /// Runs a script that renames tables, and repeats it while clients hold them. `before`: the
    /// marker until the rename. The triggers of `records` are kept in place between the attempts.
    async fn exchange(
        &self,
        session: &mut Session,
        records: &[SwapRecord],
        script: Vec<Sql>,
        before: Marker,
    ) -> Result<(), StepError> {
        let began = Instant::now();
        loop {
            let Err(error) = self.run_script(script.clone()).await else {
                return Ok(());
            };
            // After a lost connection, the statement may still be running.
            let is_rejected = matches!(error, LoadError::Rejected { .. });
            if !is_rejected || self.marker(session).await? != Some(before) {
                return Err(error.into());
            }
            self.recreate_missing_programs(session, records).await?;

            if !is_blocked(&error) {
                return Err(error.into());
            }
            if began.elapsed() >= SWAP_TIMEOUT {
                let reason = format!(
                    "clients of {} keep the tables locked: find their sessions with SHOW PROCESSLIST there, and end them with KILL",
                    self.pod.name
                );
                return Err(Denied::Refused(reason).into());
            }
            sleep(RETRY_PAUSE).await;
            if began.elapsed() >= BLOCKER_PATIENCE {
                self.end_blockers(session).await?;
            }
        }
    }

    /// Closes the connections to the restored databases whose transaction has been open during the
    /// whole wait. Nothing of it was acknowledged.
    async fn end_blockers(&self, session: &mut Session) -> Result<(), Denied> {
        let query = format!(
            "SELECT p.ID FROM information_schema.INNODB_TRX t JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id \
             WHERE (p.DB IN ({}) OR p.DB IS NULL AND p.COMMAND = 'Sleep') AND p.USER <> 'system user' \
             AND t.trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL {} SECOND",
            target_list(&self.job.scope),
            BLOCKER_PATIENCE.as_secs()
        );
        session.kill_sessions(&query).await
    }

    /// Creates the triggers and views again that were dropped for a rename that did not happen.
    async fn recreate_missing_programs(
        &self,
        session: &mut Session,
        records: &[SwapRecord],
    ) -> Result<Vec<String>, StepError> {
        let live = self.read_live(session, records).await?;
        self.run_tolerantly(recreate_programs(records, |database, key| {
            !live[database].contains_key(key)
        }))
        .await
    }

    /// Runs scripts whose statements name their program, and returns a remark for each that fails.
    async fn run_tolerantly(&self, mut scripts: Vec<Vec<Sql>>) -> Result<Vec<String>, StepError> {
        let mut remarks = Vec::new();
        scripts.retain(|script| !script.is_empty());
        while !scripts.is_empty() {
            let (program, message) = match self.run_script(scripts.concat()).await {
                Ok(()) => break,
                Err(LoadError::Rejected {
                    code,
                    message,
                    location: Some(at),
                }) if !LOCK_ERRORS.contains(&code) => (at.file, message),
                Err(error) => return Err(error.into()),
            };

            let is_failed = |script: &Vec<Sql>| {
                script[0]
                    .location
                    .as_ref()
                    .is_some_and(|at| at.file == program)
            };
            let failed = scripts
                .iter()
                .position(is_failed)
                .unwrap_or(scripts.len() - 1);
            scripts.drain(..=failed);
            remarks.extend(program.map(|program| {
                format!("The server does not accept {program} any more: {message}.")
            }));
        }
        Ok(remarks)
    }

    async fn read_live(
        &self,
        session: &mut Session,
        records: &[SwapRecord],
    ) -> Result<BTreeMap<String, LiveDatabase>, Denied> {
        let mut live = BTreeMap::new();
        for record in records {
            let name = &record.database.target;
            live.insert(name.clone(), read_objects(session, name).await?);
        }
        Ok(live)
    }

    /// Creates or alters a database. `None`: it stays as it is.
    async fn set_database_options(
        &self,
        session: &mut Session,
        database: &str,
        options: Option<String>,
    ) -> Result<(), Denied> {
        let Some(options) = options else {
            return Ok(());
        };
        let verb = match session.database_options(database).await? {
            Some(current) if current == options => return Ok(()),
            Some(_) => "ALTER",
            None => "CREATE",
        };
        session
            .execute(&format!(
                "{verb} DATABASE {} {options}",
                quote_name(database)
            ))
            .await
    }

    /// A rename leaves references to scratch databases behind: a foreign key follows its parent
    /// table there, and the default of a column keeps naming its sequence there.
    async fn repair_references(&self, session: &mut Session) -> Result<(), Denied> {
        let scope = &self.job.scope;
        let control = &scope.control;
        // InnoDB's own list is read without opening every table of the server.
        let query = format!(
            "SELECT DISTINCT CONVERT(CONVERT(BINARY SUBSTRING_INDEX(FOR_NAME, '/', 1) USING filename) USING utf8mb4) \
             FROM information_schema.INNODB_SYS_FOREIGN WHERE LOCATE('{control}', REF_NAME) = 1 AND LOCATE('{control}', FOR_NAME) <> 1"
        );
        for database in session.column(&query).await? {
            for key in stray_foreign_keys(session, &database, control).await? {
                session.execute(&key.repair(scope)).await?;
            }
        }

        for database in &scope.databases {
            let query = format!(
                "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {} \
                 AND LOCATE('`{control}', COLUMN_DEFAULT)",
                literal(&database.target)
            );
            for [table, column, default] in session.rows(&query).await? {
                let table = qualify(&database.target, &table);
                let default = decode(&with_quoted_target_names(scope, default.as_bytes()));
                session
                    .execute(&format!(
                        "ALTER TABLE {table} ALTER {} SET DEFAULT ({default})",
                        quote_name(&column)
                    ))
                    .await?;
            }
        }
        Ok(())
    }

    async fn verify_swap(
        &self,
        session: &mut Session,
        records: &[SwapRecord],
    ) -> Result<(), Denied> {
        use crate::model::dump::meaning::ObjectKind::Event;

        let live = self.read_live(session, records).await?;
        for SwapRecord {
            database, incoming, ..
        } in records
        {
            // The server drops an event whose time has passed.
            let missing = incoming
                .iter()
                .find(|key| key.kind != Event && !live[&database.target].contains_key(key));
            if let Some(key) = missing {
                return Err(Denied::Refused(format!(
                    "{} lacks {}.{} after the swap",
                    self.pod.name, database.target, key.name
                )));
            }
        }
        Ok(())
    }

    /// Returns a remark for each account with a statement that the server rejects.
    pub(super) async fn create_accounts(
        &self,
        session: &mut Session,
        inventory: &Inventory,
    ) -> Result<Vec<String>, Denied> {
        const EXISTS: &str = "1396 ";

        let mut errors = BTreeMap::new();
        for (account, statement) in account_statements(self.job, inventory) {
            match session.execute(&statement).await {
                Err(Denied::Refused(error)) if error.starts_with(EXISTS) => {}
                Err(Denied::Refused(error)) => drop(errors.entry(account).or_insert(error)),
                other => other?,
            }
        }
        let remark = |(account, error)| format!("The account {account} is incomplete: {error}.");
        Ok(errors.into_iter().map(remark).collect())
    }
}

async fn stray_foreign_keys(
    session: &mut Session,
    database: &str,
    control: &str,
) -> Result<Vec<StrayForeignKey>, Denied> {
    let list = |column| {
        format!(
            "GROUP_CONCAT(CONCAT('`', REPLACE(k.{column}, '`', '``'), '`') ORDER BY k.ORDINAL_POSITION)"
        )
    };
    let name = literal(database);
    let query = format!(
        "SELECT k.TABLE_NAME, k.CONSTRAINT_NAME, k.REFERENCED_TABLE_SCHEMA, k.REFERENCED_TABLE_NAME, {}, {}, r.UPDATE_RULE, r.DELETE_RULE \
         FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r \
         ON r.TABLE_NAME = BINARY k.TABLE_NAME AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME \
         WHERE k.TABLE_SCHEMA = {name} AND r.CONSTRAINT_SCHEMA = {name} AND LOCATE('{control}', k.REFERENCED_TABLE_SCHEMA) = 1 \
         GROUP BY BINARY k.TABLE_NAME, k.CONSTRAINT_NAME",
        list("COLUMN_NAME"),
        list("REFERENCED_COLUMN_NAME")
    );

    let mut keys = Vec::new();
    for row in session.rows(&query).await? {
        let [
            table,
            constraint,
            parent_database,
            parent,
            own,
            referenced,
            on_update,
            on_delete,
        ] = row;
        let indexes = format!(
            "SELECT DISTINCT INDEX_NAME FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = {name} AND TABLE_NAME = {} \
             AND NON_UNIQUE AND INDEX_TYPE = 'BTREE'",
            literal(&table)
        );
        keys.push(StrayForeignKey {
            table: (database.to_owned(), table),
            name: constraint,
            parent: (parent_database, parent),
            columns: (own, referenced),
            indexes: session.column(&indexes).await?,
            on_update,
            on_delete,
        });
    }
    Ok(keys)
}
