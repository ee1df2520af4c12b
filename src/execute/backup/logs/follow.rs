//! Reads logs in the order of their history, and writes the transactions to apply as one log.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use diagnose::backup::logs::history::{
    BinlogCandidate, BinlogChain, BinlogMismatch, BinlogScan, ReplayProgress, TransactionTreatment,
};
use diagnose::backup::logs::scope::{BackupScope, BinlogEventFilter};
use model::replication::log_event::{BINLOG_MAGIC, EventKind};

use super::BinlogError;
use super::reader::{BinlogFileError, BinlogReader};

/// The minimum number of bytes of binary log events that are collected before they are compressed.
const MIN_BATCH_BYTES: usize = 256 << 10;

/// A temporary, gzip-compressed binary log that collects the transactions to apply. Each source log
/// becomes a separate gzip member, so that a rejected log can be undone by truncating the file.
pub(super) struct BinlogReplayFile {
    pub file: File,
    pub filter: BinlogEventFilter,
}

impl BinlogReplayFile {
    pub(super) fn create(scope: BackupScope) -> io::Result<Self> {
        let mut first_member = GzEncoder::new(tempfile::tempfile()?, Compression::fast());
        first_member.write_all(&BINLOG_MAGIC)?;
        Ok(Self {
            file: first_member.finish()?,
            filter: BinlogEventFilter::new(scope),
        })
    }
}

/// Reads the candidate binary logs that continue `history` without a gap, and returns them as a
/// chain. `files` holds the local path of each candidate.
pub(super) fn build_binlog_chain<'a>(
    candidates: &'a [BinlogCandidate],
    files: &[PathBuf],
    history: ReplayProgress,
    mut changes: Option<&mut BinlogReplayFile>,
) -> Result<BinlogChain<'a>, BinlogError> {
    let mut route = BinlogChain::new(candidates, history);
    while let Some(mut pass) = route.start_next_scan() {
        let candidate = &candidates[pass.candidate_index()];
        let path = &files[pass.candidate_index()];
        let Some(changes) = changes.as_deref_mut() else {
            let rejection = read_log(candidate, path, &mut pass, None)?;
            route.finish_scan(pass, rejection);
            continue;
        };

        let previous_length = changes.file.stream_position()?;
        let mut filter = changes.filter.clone();
        let mut gzip_member = GzEncoder::new(&changes.file, Compression::fast());
        let rejection = read_log(
            candidate,
            path,
            &mut pass,
            Some((&mut filter, &mut gzip_member)),
        )?;
        gzip_member.finish()?;

        if route.finish_scan(pass, rejection) {
            changes.filter = filter;
        } else {
            changes.file.set_len(previous_length)?;
            changes.file.seek(SeekFrom::Start(previous_length))?;
        }
    }

    Ok(route)
}

fn read_log(
    candidate: &BinlogCandidate,
    path: &Path,
    pass: &mut BinlogScan,
    mut output: Option<(&mut BinlogEventFilter, &mut dyn io::Write)>,
) -> Result<Option<BinlogMismatch>, BinlogError> {
    let unusable_error = |source: BinlogFileError| BinlogError::UnusableFile {
        name: candidate.name.log_name.clone(),
        source,
    };
    let damaged_error = |error| unusable_error(BinlogFileError::Damaged(error));
    let mut reader = BinlogReader::open(path).map_err(unusable_error)?;
    let mut batch = reader
        .current_event()
        .map_err(damaged_error)?
        .with_file_marked_closed();

    let mut is_applied = false;
    while let Some(event) = reader.next_event().map_err(unusable_error)? {
        match event.kind() {
            EventKind::Gtid => {
                match pass.decide_treatment(&event.transaction().map_err(damaged_error)?)? {
                    TransactionTreatment::StopReading => break,
                    TransactionTreatment::Reject(mismatch) => return Ok(Some(mismatch)),
                    treatment => is_applied = treatment == TransactionTreatment::Apply,
                }
            }
            EventKind::Incident => pass.record_incident(event.time().map_err(damaged_error)?),
            _ => {}
        }

        if let Some((filter, writer)) = output.as_mut().filter(|_| is_applied) {
            filter
                .filter_event(&event, &mut batch)
                .map_err(damaged_error)?;
            if batch.len() >= MIN_BATCH_BYTES {
                writer.write_all(&batch)?;
                batch.clear();
            }
        }
    }

    if let Some((_, writer)) = output {
        writer.write_all(&batch)?;
    }
    Ok(None)
}
