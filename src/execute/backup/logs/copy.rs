//! Copies the new binary logs of a cluster beside a backup.

use api::{Api, PodRef};
use diagnose::backup::logs::{BinlogSource, LastStoredBinlog, StoredBinlogIndex};
use model::backup::BackupDescription;
use model::cluster::snapshot::Snapshot;
use model::replication::binary_log::CopiedBinlogs;
use model::replication::log_summary::StoredLogName;

use crate::backup::storage::StorageError;

use super::reader::{BinlogFileError, summarize_log};
use super::server::BinlogServer;
use super::{BinlogError, StoredBinlogs};

/// Copies the logs that are not stored yet, oldest first, and then records the time of the copy.
///
/// # Errors
/// If the logs of the cluster do not continue the stored ones, or cannot be copied.
pub async fn copy_logs(
    api: &Api,
    snapshot: &Snapshot,
    backup: &BackupDescription,
    stored: &StoredBinlogs<'_>,
    mut report_progress: impl FnMut(&str),
) -> Result<CopiedBinlogs, BinlogError> {
    let source = BinlogSource::choose_with_latest_commits(snapshot, backup)?;
    let temp_dir = tempfile::tempdir()?;
    let tails = index_stored_logs(stored, temp_dir.path()).await?;
    let server = BinlogServer {
        api,
        pod: PodRef::for_member(snapshot, source.ordinal),
    };
    let logs = server.list_logs(source.is_galera_member()).await?;

    let mut copied = CopiedBinlogs {
        pod: source.pod.clone(),
        files: Vec::new(),
        size_bytes: 0,
        complete_until: logs.listed_at,
        was_decrypted: false,
    };
    let wanted = source.files_to_copy(&logs, &tails)?;
    if let Some(settings) = server.read_settings().await? {
        stored.save_settings(&settings).await?;
    }
    for log in wanted {
        let name = StoredLogName::new(logs.server_id, &log.name).ok_or_else(|| {
            BinlogError::UnusableFile {
                name: log.name.clone(),
                source: BinlogFileError::NotABinlog,
            }
        })?;
        report_progress(&format!("copying {} of {}", log.name, source.pod));
        let file = temp_dir.path().join("new");
        copied.was_decrypted |= server.fetch_log(&logs, log, &file).await?.was_decrypted;
        copied.size_bytes += stored.store_log(&name, &file).await?;
        copied.files.push(name.file_name());
    }

    stored.save_copy_time(logs.listed_at).await?;
    Ok(copied)
}

async fn index_stored_logs(
    stored: &StoredBinlogs<'_>,
    temp_dir: &std::path::Path,
) -> Result<StoredBinlogIndex, BinlogError> {
    let names = stored.list_names().await?;
    let mut found = StoredBinlogIndex::default();
    for names_of_server in names.chunk_by(|one, other| one.server_id == other.server_id) {
        // A damaged log counts as missing, so that it is copied again.
        for (index, name) in names_of_server.iter().enumerate().rev() {
            let file = match stored.local_file(name, temp_dir).await {
                Err(BinlogError::Storage(StorageError::UnusableBackup(_))) => continue,
                file => file?,
            };
            if let Ok((summary, uncompressed_size)) = summarize_log(file).await {
                found.names.extend_from_slice(&names_of_server[..=index]);
                found.last_logs.push(LastStoredBinlog {
                    name: name.clone(),
                    summary,
                    uncompressed_size,
                });
                break;
            }
        }
    }

    Ok(found)
}
