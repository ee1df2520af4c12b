//! Saves what InnoDB can read from a copy of damaged files, and gives a server the data of a dump.

use diagnose::backup::databases::select_databases;
use diagnose::backup::saved_accounts::AccountScope;
use diagnose::report::command::Verb;
use model::containers::start_failure::redact_log_line;
use sql::quote::{quote_name, shell_quote, shell_quote_if_needed};
use std::path::Path;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use diagnose::report::age::format_age;
use diagnose::report::command::NextCommand;
use model::backup::BackupCreationMethod;
use model::backup::catalog::QualifiedName;
use model::backup::place::BackupLocation;
use observe::add_backups;
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::maintenance::{Diagnosis, Treatment};

use super::pod::MaintenancePod;
use super::tables::table_of_file;
use super::{HeldMember, results_with_diagnosis};
use crate::backup::storage::Storage;
use crate::backup::storage::local::LocalStorage;
use crate::backup::{BackupTask, DumpOptions};

const MAX_LISTED_TABLES: usize = 20;

fn to_rejection(error: impl ToString) -> ChangeFailure {
    ChangeFailure::Rejected(error.to_string())
}

impl HeldMember<'_> {
    pub(super) async fn salvage(
        &self,
        pod: &MaintenancePod<'_>,
        file: &str,
    ) -> Result<ActionResults, ChangeFailure> {
        let copy = pod.run("copy_for_salvage").await?;
        let level = pod.start_with_least_force().await?;
        let mut connection = pod.connect().await?;
        let (mut missing, mut table_count, mut row_count) = (Vec::new(), 0, 0);
        for table_file in copy.values("table") {
            let Some(table) = table_of_file(&mut connection, table_file).await? else {
                continue;
            };
            let mut rows = read_all_rows(&mut connection, &table).await;
            if rows.is_err() {
                // An earlier table, or a lost connection, may be the reason.
                connection = pod.restart_forced(level, ":").await?;
                rows = read_all_rows(&mut connection, &table).await;
            }
            if let Ok(rows) = rows {
                (table_count, row_count) = (table_count + 1, row_count + rows);
            } else {
                missing.push(pod.save_readable_rows(level, &table).await?);
                connection = pod
                    .restart_forced(level, &format!("hide_table {}", shell_quote(table_file)))
                    .await?;
            }
        }
        connection.close();

        let risk = match level {
            ..=2 => None,
            3..=5 => Some("the rollback of transactions that were open at a crash"),
            _ => Some("the last commits before a crash, which are only in the redo log"),
        };
        let mut contents = pod.server.read_contents().await.map_err(to_rejection)?;
        contents.databases = select_databases(contents.databases, &[], "the copy")
            .map_err(|it| to_rejection(it.message))?;
        contents.has_all_databases = Some(true);
        let task = BackupTask {
            key: None,
            api: pod.server.api(),
            pod: pod.server.pod.clone(),
            member: None,
            method: BackupCreationMethod::Logical,
            has_binlog: false,
            contents,
            options: DumpOptions {
                accounts_to_include: AccountScope::for_databases(&[]),
                has_no_concurrent_writes: true,
                is_original_backup_incomplete: !missing.is_empty(),
                omissions_of_original_backup: missing,
                ..DumpOptions::default()
            },
            origin: None,
            galera_position: None,
            data_time_and_gtid: None,
            clock: self.executor.clock,
        };
        let saved = Box::pin(task.create_local_file(Path::new(file), |_| {}))
            .await
            .map_err(to_rejection)?;

        let mut remarks = vec![format!(
            "Read with innodb_force_recovery={level}. Whole tables: {table_count}; their rows: {row_count}."
        )];
        remarks.extend(
            saved
                .omissions
                .iter()
                .take(MAX_LISTED_TABLES)
                .map(|it| format!("Missing: {it}.")),
        );
        match saved.omissions.len() {
            0 => remarks.push("No table is missing.".to_owned()),
            count if count > MAX_LISTED_TABLES => {
                remarks.push(format!("{file}.json lists all {count} missing parts."));
            }
            _ => {}
        }
        remarks.extend(
            risk.map(|it| {
                format!("Unless the server was shut down cleanly, the file may lack {it}.")
            }),
        );
        remarks.push(self.compare_with_last_backup(saved.is_incomplete).await);

        let diagnosis = Diagnosis {
            cause: format!(
                "its InnoDB files are damaged. What can be read is saved in {file}, and the next command starts the server with that"
            ),
            treatment: Treatment::Refer(vec![self.replace_command(file)]),
        };
        Ok(ActionResults {
            remarks,
            ..results_with_diagnosis(diagnosis)
        })
    }

    async fn compare_with_last_backup(&self, is_incomplete: bool) -> String {
        let mut snapshot = self.snapshot.clone();
        Box::pin(add_backups(
            self.executor.api,
            &mut snapshot,
            std::time::Duration::from_secs(10),
        ))
        .await;
        let Some(backup) = snapshot.last_backup() else {
            return "No earlier backup is recorded.".to_owned();
        };
        let mut text = format!(
            "The last backup, {}, lacks all changes of the last {}",
            backup.location,
            format_age(snapshot.taken_at, backup.as_of)
        );
        if let Ok(description) = LocalStorage.describe_backup(&backup.location).await {
            text += &format!(
                ". Its tables: {}",
                description
                    .contents
                    .databases
                    .iter()
                    .map(|it| it.table_count)
                    .sum::<u64>()
            );
        }
        if is_incomplete {
            text += &format!(
                ". Once the server runs, take a missing table from it with `kubectl mariadb restore {} --from {} --table DB.TABLE`",
                snapshot.target.name,
                shell_quote_if_needed(&backup.location)
            );
        }
        text + "."
    }

    fn replace_command(&self, file: &str) -> NextCommand {
        Verb::Repair.with_arguments([self.ordinal.workload_name(), "--from", file])
    }

    pub(super) fn commands_without_salvage(&self) -> Vec<NextCommand> {
        let mut commands = match self.snapshot.last_backup() {
            Some(backup)
                if backup.local_host.is_some()
                    && backup.method == BackupCreationMethod::Logical =>
            {
                vec![self.replace_command(&backup.location)]
            }
            Some(backup) => {
                let extract = [
                    "backup",
                    "extract",
                    &backup.location,
                    "--to",
                    "last-backup.sql",
                ];
                vec![
                    NextCommand::from_words(extract),
                    self.replace_command("last-backup.sql"),
                ]
            }
            None => vec![self.replace_command("DUMP")],
        };
        commands.push(self.shell_command());
        commands
    }
}

/// Reads every column of every row, and returns the number of rows.
async fn read_all_rows(
    connection: &mut SqlConnection,
    table: &QualifiedName,
) -> Result<u64, ChangeFailure> {
    let name = table.to_sql();
    let checksum = connection
        .execute(&format!("CHECKSUM TABLE {name} EXTENDED"))
        .await?
        .concat()
        .pop()
        .flatten();
    let count = connection
        .execute(&format!("SELECT COUNT(*) FROM {name} USE INDEX ()"))
        .await?
        .concat()
        .pop()
        .flatten();
    checksum
        .and(count)
        .and_then(|it| it.parse().ok())
        .ok_or_else(|| to_rejection("it cannot be read"))
}

impl MaintenancePod<'_> {
    async fn start_with_least_force(&self) -> Result<u8, ChangeFailure> {
        let mut error = String::new();
        for level in 1..=6 {
            match self
                .run(&format!("start_forced {level}"))
                .await?
                .value("error")
            {
                Some(text) => error = redact_log_line(text),
                None => return Ok(level),
            }
        }
        Err(to_rejection(format!(
            "no value lets the server start ({error})"
        )))
    }

    async fn restart_forced(
        &self,
        level: u8,
        meanwhile: &str,
    ) -> Result<SqlConnection, ChangeFailure> {
        match self
            .run(&format!("kill_server; {meanwhile}; start_forced {level}"))
            .await?
            .value("error")
        {
            Some(error) => Err(to_rejection(redact_log_line(error))),
            None => self.connect().await,
        }
    }

    /// Copies the rows before and after the damage to a table without transactions, which keeps them
    /// when the statement fails. Returns the description of what is missing.
    async fn save_readable_rows(
        &self,
        level: u8,
        table: &QualifiedName,
    ) -> Result<String, ChangeFailure> {
        let rest = QualifiedName::new(&table.database, &format!("{}_salvaged", table.name));
        let (from, to) = (table.to_sql(), rest.to_sql());
        let mut connection = self.restart_forced(level, ":").await?;
        let key = connection
            .query_named_rows(&format!("SHOW KEYS FROM {from} WHERE Key_name = 'PRIMARY'"))
            .await
            .unwrap_or_default();
        let key = Vec::from_iter(
            key.iter()
                .filter_map(|row| Some(quote_name(row.get("Column_name")?.as_ref()?))),
        );
        let unique = if key.is_empty() {
            String::new()
        } else {
            format!("(UNIQUE ({}))", key.join(", "))
        };
        if connection
            .execute(&format!(
                "CREATE TABLE {to} {unique} ENGINE = MyISAM SELECT * FROM {from} LIMIT 0"
            ))
            .await
            .is_err()
        {
            return Ok(format!("the table {table}"));
        }

        let backwards = (!key.is_empty()).then(|| {
            format!(
                "FORCE INDEX (PRIMARY) ORDER BY {} DESC",
                key.join(" DESC, ")
            )
        });
        for order in ["USE INDEX ()".to_owned()].into_iter().chain(backwards) {
            // The first is expected to fail, and may crash the server.
            connection
                .execute(&format!(
                    "INSERT IGNORE INTO {to} SELECT * FROM {from} {order}"
                ))
                .await
                .ok();
            connection.execute(&format!("FLUSH TABLES {to}")).await.ok();
            connection = self.restart_forced(level, ":").await?;
            connection
                .execute(&format!("REPAIR LOCAL TABLE {to}"))
                .await?;
        }
        let rows = read_all_rows(&mut connection, &rest).await?;
        Ok(format!(
            "the table {table} with any triggers; {rows} of its rows are saved as {rest}"
        ))
    }

    pub(super) async fn replace_data(&self, file: &str) -> Result<Vec<String>, ChangeFailure> {
        let backup = LocalStorage
            .describe_backup(file)
            .await
            .map_err(to_rejection)?;
        Box::pin(
            self.server
                .start(&backup, &BackupLocation::Local(file.into())),
        )
        .await
        .map_err(to_rejection)?;
        let mut remarks = self
            .run("use_folder databases; install_loaded_data")
            .await?
            .remarks();
        let loaded = self.server.loaded_dump.get();
        remarks.extend(loaded.filter(|it| it.uses_default_database).map(|_| {
            format!(
                "The file names no database: its tables are in {}.",
                self.server.default_database
            )
        }));
        let views = loaded
            .iter()
            .flat_map(|it| &it.rejected_views)
            .map(|it| format!("the view {}", it.name));
        remarks.extend(
            backup
                .omissions
                .into_iter()
                .chain(views)
                .take(MAX_LISTED_TABLES)
                .map(|it| format!("Missing: {it}.")),
        );
        Ok(remarks)
    }
}
