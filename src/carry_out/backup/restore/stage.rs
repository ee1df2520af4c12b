//! Fills the staging databases, adds rows to tables that stay, and drops the scratch databases.

use futures::future::try_join_all;

use crate::api::writes::Denied;
use crate::decide::restore::accounts::select_system_rows;
use crate::decide::restore::programs::{ProgramScript, Side};
use crate::decide::restore::script::Pass;
use crate::decide::restore::survey::Survey;
use crate::decide::restore::swap::Marker;
use crate::model::dump::inventory::{Inventory, SYSTEM_TABLES};
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::{Sql, qualify, quote_name};
use crate::model::sql::literal;

use super::session::Session;
use super::survey::read_objects;
use super::{Restorer, StepError};

/// The table of the control database with a record of the swap for each database.
pub(super) const RECORDS: &str = "records";
/// Its table that gets a row in the same transaction as the tables that stay.
pub(super) const APPENDED: &str = "appended";

impl Restorer<'_> {
    /// Loads the file, and tries its programs. What an earlier attempt has left is dropped first.
    pub(super) async fn stage(&self, session: &mut Session) -> Result<(), StepError> {
        let scope = &self.job.scope;
        let inventory = self.inventory().await?;
        self.drop_scratch_databases(session).await?;
        self.create_scratch_databases(session).await?;

        for round in Pass::staging_rounds(self.job, &inventory) {
            let passes = round
                .into_iter()
                .map(|pass| self.run_pass(&inventory, pass, Vec::new()));
            try_join_all(passes).await?;
        }
        self.try_programs(session, &inventory).await?;

        let marker = qualify(&scope.control, Marker::Staged.table());
        session
            .execute(&format!(
                "CREATE TABLE {marker} (id INT PRIMARY KEY) ENGINE=InnoDB"
            ))
            .await?;
        Ok(())
    }

    async fn create_scratch_databases(&self, session: &mut Session) -> Result<(), Denied> {
        let scope = &self.job.scope;
        session
            .execute(&format!("CREATE DATABASE {}", quote_name(&scope.control)))
            .await?;
        for table in [RECORDS, APPENDED] {
            let table = qualify(&scope.control, table);
            session
                .execute(&format!(
                    "CREATE TABLE {table} (id INT PRIMARY KEY, text LONGBLOB) ENGINE=InnoDB"
                ))
                .await?;
        }

        for database in &scope.databases {
            // Tables inherit the character set of their database.
            let options = session.database_options(&database.target).await?;
            let options = options.as_deref().unwrap_or("");
            for name in [scope.staging(database), scope.retired(database)] {
                session
                    .execute(&format!("CREATE DATABASE {} {options}", quote_name(&name)))
                    .await?;
            }
        }
        Ok(())
    }

    async fn try_programs(
        &self,
        session: &mut Session,
        inventory: &Inventory,
    ) -> Result<(), StepError> {
        let scope = &self.job.scope;
        let mut survey = Survey::default();
        for database in &scope.databases {
            let objects = read_objects(session, &database.target).await?;
            survey.databases.insert(database.target.clone(), objects);
        }

        let script = ProgramScript::new(scope, inventory, &survey, Side::Staging);
        if !script.is_empty() {
            let parts = [script.preparation, script.triggers, script.others];
            self.run_script(parts.concat()).await?;
        }

        // A table with a trigger cannot be renamed to another database.
        for database in &scope.databases {
            let staging = scope.staging(database);
            let objects = read_objects(session, &staging).await?.into_keys();
            for trigger in objects.filter(|key| key.kind == ObjectKind::Trigger) {
                session
                    .execute(&format!(
                        "DROP TRIGGER {}",
                        qualify(&staging, &trigger.name)
                    ))
                    .await?;
            }
        }
        Ok(())
    }

    /// Adds the file's rows to the tables that stay, exactly once, and to those of the server.
    pub(super) async fn append(&self, session: &mut Session) -> Result<Vec<String>, StepError> {
        let inventory = self.inventory().await?;
        if self.job.appends(&inventory) && !self.has_appended(session).await? {
            let table = qualify(&self.job.scope.control, APPENDED);
            let epilogue = [
                format!("INSERT INTO {table} (id) VALUES (1)"),
                "COMMIT".to_owned(),
            ];
            self.run_pass(&inventory, Pass::Append, epilogue.map(Sql::from).into())
                .await?;
        }
        Ok(self.copy_system_tables(session, &inventory).await?)
    }

    pub(super) async fn has_appended(&self, session: &mut Session) -> Result<bool, Denied> {
        let table = qualify(&self.job.scope.control, APPENDED);
        Ok(session
            .value(&format!("SELECT COUNT(*) FROM {table}"))
            .await?
            != "0")
    }

    /// Copies missing routines and accounts from the file's `mysql` database, and returns remarks
    /// about those that the server rejects.
    pub(super) async fn copy_system_tables(
        &self,
        session: &mut Session,
        inventory: &Inventory,
    ) -> Result<Vec<String>, Denied> {
        if !self.job.copies_system_tables {
            return Ok(Vec::new());
        }

        let mut remarks = Vec::new();
        for table in SYSTEM_TABLES {
            let columns_in = |database: &str| {
                format!(
                    "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {} AND TABLE_NAME = '{table}'",
                    literal(database)
                )
            };
            let query = format!(
                "{} INTERSECT {}",
                columns_in("mysql"),
                columns_in(&self.job.scope.control)
            );
            let columns = session.column(&query).await?;
            let Some(query) = select_system_rows(self.job, inventory, table, &columns) else {
                continue;
            };

            let names: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
            for row in session.column(&query).await? {
                let insert = format!(
                    "INSERT IGNORE INTO mysql.{table} ({}) VALUES ({row})",
                    names.join(", ")
                );
                match session.execute(&insert).await {
                    Err(Denied::Refused(error)) => {
                        remarks.push(format!(
                            "The rows of mysql.{table} were not restored: {error}."
                        ));
                        break;
                    }
                    other => other?,
                }
            }
        }
        session.execute("FLUSH PRIVILEGES").await?;
        Ok(remarks)
    }

    /// The control database is dropped last: its marker tells whether the others may be dropped.
    pub(super) async fn drop_scratch_databases(&self, session: &mut Session) -> Result<(), Denied> {
        let scope = &self.job.scope;

        // The last statement of an interrupted load runs on, and keeps its table locked.
        let prefix = literal(&scope.control);
        let loaders = format!(
            "SELECT ID FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() \
             AND USER <> 'system user' AND (LOCATE({prefix}, DB) = 1 OR LOCATE({prefix}, INFO))"
        );
        session.kill_sessions(&loaders).await?;

        let own = scope
            .databases
            .iter()
            .flat_map(|it| [scope.staging(it), scope.retired(it)]);
        for name in own.chain([scope.control.clone()]) {
            session
                .execute(&format!("DROP DATABASE IF EXISTS {}", quote_name(&name)))
                .await?;
        }
        Ok(())
    }
}
