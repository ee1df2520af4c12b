//! Copies the new binary logs of a cluster beside a backup.

use jiff::Timestamp;

use crate::api::{Api, PodRef};
use crate::decide::backup::logs::{LogSource, StoredTail, StoredTails};
use crate::model::backup::Backup;
use crate::model::log_summary::StoredLogName;
use crate::model::snapshot::Snapshot;

use super::reader::{LogFileError, summarize};
use super::server::LogServer;
use super::{LogsError, StoredLogs};

/// The result of one copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedLogs {
    pub pod: String,
    /// The names of the stored files that were written.
    pub files: Vec<String>,
    pub size_bytes: u64,
    /// The stored logs contain everything that was committed before this time.
    pub began: Timestamp,
    /// The server encrypts its logs, and the copies are not encrypted.
    pub was_decrypted: bool,
}

/// Copies the logs that are not stored yet, the oldest first, and then records the time.
///
/// # Errors
/// The logs of the cluster do not continue the stored ones, or cannot be copied.
pub async fn copy_logs(
    api: &Api,
    seen: &Snapshot,
    backup: &Backup,
    stored: &StoredLogs<'_>,
    mut progress: impl FnMut(&str),
) -> Result<CopiedLogs, LogsError> {
    let source = LogSource::choose_current(seen, backup)?;
    let temporary = tempfile::tempdir()?;
    let tails = read_tails(stored, temporary.path()).await?;
    let server = LogServer {
        api,
        pod: PodRef::of(&seen.objects.stateful_set, source.ordinal),
    };
    let logs = server.list(source.is_galera_member()).await?;

    let mut copied = CopiedLogs {
        pod: source.pod.clone(),
        files: Vec::new(),
        size_bytes: 0,
        began: logs.listed,
        was_decrypted: false,
    };
    for log in source.files_to_copy(&logs, &tails)? {
        let name =
            StoredLogName::new(logs.server_id, &log.name).ok_or_else(|| LogsError::File {
                name: log.name.clone(),
                source: LogFileError::OtherFormat,
            })?;
        progress(&format!("copying {} of {}", log.name, source.pod));
        let file = temporary.path().join("new");
        copied.was_decrypted |= server.fetch(&logs, log, &file).await?.was_decrypted;
        copied.size_bytes += stored.store(&name, &file).await?;
        copied.files.push(name.file());
    }
    stored.record_copy(logs.listed).await?;
    Ok(copied)
}

async fn read_tails(
    stored: &StoredLogs<'_>,
    temporary: &std::path::Path,
) -> Result<StoredTails, LogsError> {
    let names = stored.names().await?;
    let mut found = StoredTails::default();
    for of_server in names.chunk_by(|one, other| one.server_id == other.server_id) {
        // A damaged log counts as missing, so that it is copied again.
        for (index, name) in of_server.iter().enumerate().rev() {
            if let Ok((summary, size)) = summarize(stored.local_file(name, temporary).await?).await
            {
                found.names.extend_from_slice(&of_server[..=index]);
                found.tails.push(StoredTail {
                    name: name.clone(),
                    summary,
                    size,
                });
                break;
            }
        }
    }
    Ok(found)
}
