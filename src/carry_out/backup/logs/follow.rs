//! Reads logs in the order of their history, and writes the transactions to apply as one log.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::decide::backup::logs::history::{Candidate, History, Mismatch, Pass, Route, Treatment};
use crate::decide::backup::logs::scope::{EventFilter, Scope};
use crate::model::log_event::{EventKind, MAGIC};

use super::LogsError;
use super::reader::{LogFileError, LogReader};

/// Events are compressed in pieces of at least this size.
const BATCH_SIZE: usize = 256 << 10;

/// A binary log in gzip with the transactions to apply. It has one gzip member for each log that
/// they come from, so that a log can be taken back.
pub(super) struct ChangeFile {
    pub file: File,
    pub filter: EventFilter,
}

impl ChangeFile {
    pub(super) fn create(scope: Scope) -> io::Result<Self> {
        let mut first_member = GzEncoder::new(tempfile::tempfile()?, Compression::fast());
        first_member.write_all(&MAGIC)?;
        Ok(Self {
            file: first_member.finish()?,
            filter: EventFilter::new(scope),
        })
    }
}

/// Follows `history` as far as the candidates, which are in `files`, continue it.
pub(super) fn follow<'a>(
    candidates: &'a [Candidate],
    files: &[PathBuf],
    history: History,
    mut changes: Option<&mut ChangeFile>,
) -> Result<Route<'a>, LogsError> {
    let mut route = Route::new(candidates, history);
    while let Some(mut pass) = route.next_pass() {
        let (candidate, path) = (&candidates[pass.index()], &files[pass.index()]);
        let Some(changes) = changes.as_deref_mut() else {
            let rejection = read_log(candidate, path, &mut pass, None)?;
            route.finish(pass, rejection);
            continue;
        };

        let (length, mut filter) = (changes.file.stream_position()?, changes.filter.clone());
        let mut member = GzEncoder::new(&changes.file, Compression::fast());
        let rejection = read_log(candidate, path, &mut pass, Some((&mut filter, &mut member)))?;
        member.finish()?;
        if route.finish(pass, rejection) {
            changes.filter = filter;
        } else {
            changes.file.set_len(length)?;
            changes.file.seek(SeekFrom::Start(length))?;
        }
    }
    Ok(route)
}

fn read_log(
    candidate: &Candidate,
    path: &Path,
    pass: &mut Pass,
    mut output: Option<(&mut EventFilter, &mut dyn io::Write)>,
) -> Result<Option<Mismatch>, LogsError> {
    let unusable = |source: LogFileError| LogsError::File {
        name: candidate.name.log.clone(),
        source,
    };
    let damaged = |error| unusable(LogFileError::Damaged(error));
    let mut reader = LogReader::open(path).map_err(unusable)?;
    let mut batch = reader.current().map_err(damaged)?.as_closed();

    let mut is_applied = false;
    while let Some(event) = reader.next_event().map_err(unusable)? {
        match event.kind() {
            EventKind::Gtid => match pass.treat(&event.transaction().map_err(damaged)?)? {
                Treatment::Leave => break,
                Treatment::Reject(mismatch) => return Ok(Some(mismatch)),
                treatment => is_applied = treatment == Treatment::Apply,
            },
            EventKind::Incident => pass.note_incident(event.time().map_err(damaged)?),
            _ => {}
        }
        if let Some((filter, writer)) = output.as_mut().filter(|_| is_applied) {
            filter.push(&event, &mut batch).map_err(damaged)?;
            if batch.len() >= BATCH_SIZE {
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
