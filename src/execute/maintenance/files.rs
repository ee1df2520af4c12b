//! The repairs of the files on a volume.

use api::writes::ChangeFailure;
use model::containers::start_failure::FileRepair;

use super::pod::MaintenancePod;
use super::tables::{TableState, repair_unlogged_table, table_of_file};
use crate::passwords::DeclaredPasswords;

/// Calls a function of `aside.sh` with those that list the files to move, and the files to copy.
pub(super) fn call_with_files(function: &str, repair: FileRepair) -> String {
    let (folder, moved, copied) = match repair {
        FileRepair::AriaLog => ("aria-log", "aria_log_files", "aria_tables"),
        FileRepair::CrashedTables => ("crashed-tables", ":", "aria_tables_and_log"),
        FileRepair::HealthcheckAccount => ("healthcheck", ":", "healthcheck_files"),
        FileRepair::TcLog => ("tc-log", "tc_log", ":"),
        FileRepair::BinaryLog => ("binary-log", "damaged_binlog_files", ":"),
        FileRepair::ReplicationIndex => ("replication", "replication_index", ":"),
        FileRepair::MissingSystemTables => ("system-tables", ":", "system_tables"),
        FileRepair::FirstStart => ("first-start", "all_files", ":"),
        FileRepair::PreparedTransactions => return ":".to_owned(),
    };
    format!("use_folder {folder}; {function} {moved} {copied}")
}

impl MaintenancePod<'_> {
    pub(super) async fn repair_files(
        &self,
        repair: FileRepair,
    ) -> Result<Vec<String>, ChangeFailure> {
        let change = match repair {
            // If the server does not start, the next test shows why.
            FileRepair::AriaLog | FileRepair::CrashedTables => {
                "! start_server --skip-grant-tables || report_unlogged_tables"
            }
            FileRepair::HealthcheckAccount => "restore_healthcheck_account",
            FileRepair::BinaryLog => "write_binlog_index",
            FileRepair::PreparedTransactions => "commit_prepared",
            FileRepair::MissingSystemTables => "add_system_tables",
            FileRepair::TcLog | FileRepair::ReplicationIndex | FileRepair::FirstStart => ":",
        };
        let output = self
            .run(&format!(
                "{}; {change}",
                call_with_files("keep_files", repair)
            ))
            .await?;
        let mut remarks = output.remarks();
        if output.value("table").is_none() {
            return Ok(remarks);
        }

        let mut connection = self.connect().await?;
        for file in output.values("table") {
            let Some(table) = table_of_file(&mut connection, file).await? else {
                continue;
            };
            match repair_unlogged_table(&mut connection, &table).await? {
                TableState::Repaired(Some(change)) => remarks.push(format!("{table}: {change}.")),
                TableState::Damaged(why) => {
                    remarks.push(format!("{table} is still damaged: {why}."));
                }
                TableState::Intact | TableState::Repaired(None) => {}
            }
        }
        connection.close();
        self.run("shut_down").await?;
        Ok(remarks)
    }

    async fn start_without_accounts(&self) -> Result<(), ChangeFailure> {
        let survey = self.survey().await?;
        let obstacle = match survey.newer_data_version() {
            Some(version) => format!(
                "its server is older than the data, which is of MariaDB {}",
                version.series()
            ),
            None if !survey.has_system_folder => {
                "it finds no database that it may write".to_owned()
            }
            None => return self.run("start_without_accounts").await.map(drop),
        };
        Err(ChangeFailure::Rejected(obstacle))
    }

    pub(super) async fn recover_from_crash(&self) -> Result<Vec<String>, ChangeFailure> {
        self.start_without_accounts().await?;
        Ok(self.run("shut_down").await?.remarks())
    }

    pub(super) async fn set_passwords(
        &self,
        declared: &DeclaredPasswords<'_>,
    ) -> Result<Vec<String>, ChangeFailure> {
        self.start_without_accounts().await?;
        let mut connection = self.connect().await?;
        connection.execute("FLUSH LOCAL PRIVILEGES").await?;
        let result = declared.set_on(&mut connection, false).await;
        connection.close();
        let output = self.run("shut_down").await;
        Ok(result.and(output)?.remarks())
    }
}
