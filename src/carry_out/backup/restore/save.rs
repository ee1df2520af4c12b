//! Saves the tables that a swap has taken out of use to a local file, which `restore` accepts.

use std::io::{self, BufWriter, Write};
use std::path::Path;

use flate2::write::GzEncoder;

use crate::api::transfer::checksum;
use crate::api::writes::Denied;
use crate::carry_out::backup::reader::read_dump;
use crate::carry_out::backup::storage::Storage as _;
use crate::carry_out::backup::storage::local::{LocalStorage, Part, remove};
use crate::carry_out::backup::{Order, To};
use crate::decide::operation::restore::staged::StepResult;
use crate::decide::restore::saved::{HEADER, SavedDump};
use crate::decide::restore::swap::SwapRecord;
use crate::model::backup::format::FileFormat;
use crate::model::backup::{Backup, Compression, Database, Dump};
use crate::model::fact::Why;

use super::session::Session;
use super::{Restorer, in_background};

impl Restorer<'_> {
    pub(super) async fn save_replaced(
        &self,
        session: &mut Session,
        file: &str,
    ) -> Result<Vec<String>, Denied> {
        let mut records = self.read_records(session).await?;
        records.retain(|record| !record.outgoing.is_empty());
        if records.is_empty() {
            return Ok(Vec::new());
        }

        let retired = records
            .iter()
            .map(|it| self.job.scope.retired(&it.database))
            .collect();
        let left_out = self.save(session, retired, records, file).await?;

        let saved = format!("What was replaced is in {file}, which `restore` accepts as well.");
        let lacks = left_out
            .iter()
            .map(|part| format!("That file lacks {part}."));
        Ok([saved].into_iter().chain(lacks).collect())
    }

    /// An abort must end also where no file can be written: then the tables stay on the cluster.
    pub(super) async fn save_reverted(
        &self,
        session: &mut Session,
        file: &str,
    ) -> Result<StepResult, Denied> {
        let mut records = self.read_records(session).await?;
        for record in &mut records {
            record.programs.clear();
            record.database.is_replaced = false;
        }

        let staging = records
            .iter()
            .map(|it| self.job.scope.staging(&it.database))
            .collect();
        match self.save(session, staging, records, file).await {
            Ok(_) => Ok(StepResult::Done(vec![format!(
                "The restored tables, with what clients wrote to them after the swap, are in {file}."
            )])),
            Err(Denied::Refused(why)) => {
                let mut remarks = self.revert_settings(session).await?;
                remarks.push(format!(
                    "The restored tables could not be saved: {why}. They are in the databases {}_new*, with what clients wrote to them \
                     after the swap. Drop the databases {0}* when you do not need them.",
                    self.job.scope.control
                ));
                Ok(StepResult::ContinueAt(None, remarks))
            }
            Err(other) => Err(other),
        }
    }

    /// Returns what a dump cannot keep of these databases.
    async fn save(
        &self,
        session: &mut Session,
        databases: Vec<String>,
        records: Vec<SwapRecord>,
        file: &str,
    ) -> Result<Vec<String>, Denied> {
        let failed = |why: Why| Denied::Refused(why.to_string());
        let mut order = Order::of(self.api, self.seen, self.ordinal, self.clock).map_err(failed)?;
        // The tables are not as they were at any position of the binary log.
        order.has_binlog = false;
        order.galera_position = None;
        order.options.is_frozen = true;
        order.contents.is_replaced_data = true;
        order.contents.lower_case_table_names = self.job.read_options.folds_names.into();
        for name in databases {
            let tables = session.tables(&name).await?.len() as u64;
            order.contents.databases.push(Database {
                name,
                tables,
                data_bytes: None,
            });
        }

        let scratch_file = format!("{file}.tables.zst");
        remove(Path::new(&scratch_file));
        let mut backup: Backup = order
            .make(To::Local(Path::new(&scratch_file)), |_| {})
            .await
            .map_err(failed)?;

        let saved = SavedDump::new(self.job.scope.clone(), records);
        let (from, to) = (scratch_file.clone(), file.to_owned());
        let written =
            in_background(move || write_saved_file(saved, Path::new(&from), Path::new(&to))).await;
        remove(Path::new(&scratch_file));
        backup.dump = written
            .map_err(|error| Denied::Refused(format!("{file} cannot be written: {error}")))?;

        for database in &mut backup.contents.databases {
            database.name = self.job.scope.with_target_names(&database.name);
        }
        for part in &mut backup.left_out {
            *part = self.job.scope.with_target_names(part);
        }
        let described = LocalStorage.write_description(file, &backup).await;
        described.map_err(|error| Denied::Refused(error.to_string()))?;
        Ok(backup.left_out)
    }
}

/// Writes the file in the format that its name tells.
fn write_saved_file(saved: SavedDump, from: &Path, to: &Path) -> io::Result<Dump> {
    let mut part = Part::create(to)?;
    let compression = match FileFormat::of_name(&to.to_string_lossy()).map_err(io::Error::other)? {
        FileFormat::Plain => {
            write_statements(saved, from, BufWriter::new(&mut part.file))?.flush()?;
            None
        }
        FileFormat::Compressed(Compression::Gzip) => {
            let encoder = GzEncoder::new(&mut part.file, flate2::Compression::fast());
            write_statements(saved, from, encoder)?.finish()?;
            Some(Compression::Gzip)
        }
        FileFormat::Compressed(Compression::Zstd) | FileFormat::AnyCompression => {
            write_statements(saved, from, zstd::Encoder::new(&mut part.file, 1)?)?.finish()?;
            Some(Compression::Zstd)
        }
    };
    part.keep()?;

    let (size_bytes, sha256) = checksum(&mut std::fs::File::open(to)?)?;
    Ok(Dump {
        compression,
        size_bytes,
        sha256: Some(sha256),
    })
}

fn write_statements<W: Write>(mut saved: SavedDump, from: &Path, mut writer: W) -> io::Result<W> {
    writer.write_all(HEADER)?;
    for statement in read_dump(from).map_err(io::Error::other)? {
        writer.write_all(&saved.translate(statement.map_err(io::Error::other)?))?;
    }
    writer.write_all(&saved.ending())?;
    Ok(writer)
}
