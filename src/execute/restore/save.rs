//! Saves the tables that a swap has taken out of use to a local file, which `restore` accepts.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use api::writes::ChangeFailure;
use model::backup::format::FileFormat;
use model::backup::{BackupDescription, BackupFileInfo, Database};
use model::names::Ordinal;
use plan::engine::decision::staged_restore::RestoreStepResult;
use plan::operations::restore::logical::saved::{SAVED_DUMP_HEADER, ScratchDumpTranslator};
use plan::operations::restore::logical::swap::DatabaseSwapRecord;

use crate::backup::local_dump::write_dump;
use crate::backup::reader::read_dump;
use crate::backup::storage::Storage as _;
use crate::backup::storage::local::{LocalStorage, PartialFile, remove_local_backup};
use crate::backup::{BackupTask, run_in_thread};
use crate::executor::handover::UnsharedTables;

use super::Restorer;
use super::encryption::{encrypt_file, read_key_of};
use super::session::RestoreSession;

impl Restorer<'_> {
    pub(super) async fn save_replaced_tables(
        &self,
        session: &mut RestoreSession,
        file: &str,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut records = self.read_swap_records(session).await?;
        records.retain(|record| !record.replaced_objects.is_empty());
        if records.is_empty() {
            return Ok(Vec::new());
        }

        let retired_databases = records
            .iter()
            .map(|it| self.job.scope.replaced_tables_database_name(&it.database))
            .collect();
        let omissions = self
            .save_scratch_databases(session, retired_databases, records, file)
            .await?;

        let remark = format!("What was replaced is in {file}, which `restore` accepts as well.");
        Ok(with_omissions(remark, &omissions))
    }

    /// After an aborted restore, dumps the tables that had been restored to `file`. If the file
    /// cannot be written, the abort still finishes, and the tables are left on the server.
    pub(super) async fn save_reverted_tables(
        &self,
        session: &mut RestoreSession,
        file: &str,
    ) -> Result<RestoreStepResult, ChangeFailure> {
        let mut records = self.read_swap_records(session).await?;
        for record in &mut records {
            record.replaced_programs = record.reverted_triggers.take().unwrap_or_default();
            record.database.is_replaced_entirely = false;
        }

        let staging_databases = records
            .iter()
            .map(|it| self.job.scope.staging_database_name(&it.database))
            .collect();
        match self
            .save_scratch_databases(session, staging_databases, records, file)
            .await
        {
            Ok(omissions) => {
                let remark = format!(
                    "The restored tables, with what clients wrote to them after the swap, are in {file}."
                );
                Ok(RestoreStepResult::Done(with_omissions(remark, &omissions)))
            }
            Err(error @ (ChangeFailure::Rejected(_) | ChangeFailure::SqlError { .. })) => {
                let mut remarks = self.revert_settings(session).await?;
                remarks.push(format!(
                    "The restored tables could not be saved: {error}. They are in the databases {}_new*, with what clients wrote to them \
                     after the swap. Drop the databases {0}* when you do not need them.",
                    self.job.scope.control_database
                ));
                Ok(RestoreStepResult::ContinueAtStep(None, remarks))
            }
            Err(other) => Err(other),
        }
    }

    /// Dumps temporary databases of the restore to `file`, under the names of the real databases.
    /// Returns notes on what the dump could not include.
    async fn save_scratch_databases(
        &self,
        session: &mut RestoreSession,
        databases: Vec<String>,
        records: Vec<DatabaseSwapRecord>,
        file: &str,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut save = async |member, file: &str| {
            self.save_on_member(session, member, &databases, &records, file)
                .await
        };
        let omissions = Box::pin(save(self.ordinal, file)).await?;
        let unshared =
            UnsharedTables::find(self.api, (self.snapshot, self.ordinal), &databases).await?;
        let of_others = unshared
            .save_members(self.snapshot, file, async |member, file| {
                save(member, file).await.map(drop)
            })
            .await?;
        Ok([omissions, of_others].concat())
    }

    async fn save_on_member(
        &self,
        session: &mut RestoreSession,
        member: Ordinal,
        databases: &[String],
        records: &[DatabaseSwapRecord],
        file: &str,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut task = BackupTask::for_member(self.api, self.snapshot, member, self.clock)
            .map_err(|why| ChangeFailure::Rejected(why.to_string()))?;
        // These tables match no position of the binary log.
        task.has_binlog = false;
        task.galera_position = None;
        task.options.other_members.clear();
        task.options.has_no_concurrent_writes = true;
        task.contents.has_only_replaced_tables = true;
        task.contents.lower_case_table_names =
            self.job.read_options.has_case_insensitive_names.into();

        for name in databases {
            let table_count = session.list_tables(name).await?.len() as u64;
            task.contents.databases.push(Database {
                name: name.clone(),
                table_count,
                data_bytes: None,
            });
        }

        let scratch_file = format!("{file}.tables.zst");
        remove_local_backup(Path::new(&scratch_file));
        let mut backup: BackupDescription = task
            .create_local_file(Path::new(&scratch_file), |_| {})
            .await
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        let saved = ScratchDumpTranslator::new(self.job.scope.clone(), records.to_vec());
        let key = read_key_of(self.api, Some(self.job)).await?;
        let unwritten = |error: &dyn Display| {
            ChangeFailure::Rejected(format!("{file} cannot be written: {error}"))
        };
        let format = FileFormat::from_file_name(file).map_err(|error| unwritten(&error))?;
        let clear_file = PathBuf::from(match key {
            Some(_) => format!("{file}.clear"),
            None => file.to_owned(),
        });
        if key.is_some() {
            remove_local_backup(&clear_file);
        }
        let (from, to) = (scratch_file.clone(), clear_file.clone());
        let written =
            run_in_thread(move || write_translated_dump(saved, Path::new(&from), &to, format))
                .await;
        remove_local_backup(Path::new(&scratch_file));
        backup.file = written.map_err(|error| unwritten(&error))?;

        if let Some(key) = key {
            remove_local_backup(Path::new(file));
            let encrypted = encrypt_file(&key, &clear_file, file).await;
            remove_local_backup(&clear_file);
            let checksum = encrypted.map_err(|error| unwritten(&error))?;
            (backup.file.size_bytes, backup.file.sha256) = (checksum.size, Some(checksum.sha256));
            backup = backup.with_encryption(Some(key.description()));
        }

        for database in &mut backup.contents.databases {
            database.name = self
                .job
                .scope
                .replace_temporary_database_names(&database.name);
        }
        for part in &mut backup.omissions {
            *part = self.job.scope.replace_temporary_database_names(part);
        }

        let described = LocalStorage.write_description(file, &backup).await;
        described.map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        Ok(backup.omissions)
    }
}

fn with_omissions(remark: String, omissions: &[String]) -> Vec<String> {
    let lacks = omissions.iter().map(|it| format!("That file lacks {it}."));
    std::iter::once(remark).chain(lacks).collect()
}

/// Rewrites the dump `from` into the file `to`.
fn write_translated_dump(
    mut saved: ScratchDumpTranslator,
    from: &Path,
    to: &Path,
    format: FileFormat,
) -> io::Result<BackupFileInfo> {
    let mut part = PartialFile::create(to)?;
    let ((), file) = write_dump(&mut part.file, format, |out| {
        out.write_all(SAVED_DUMP_HEADER)?;
        for statement in read_dump(from).map_err(io::Error::other)? {
            out.write_all(&saved.translate(statement.map_err(io::Error::other)?))?;
        }
        out.write_all(&saved.epilogue())
    })?;
    part.commit()?;
    Ok(file)
}
