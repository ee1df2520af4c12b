//! Saves the transactions that a server has and its primary lacks, from its binary log to a local
//! file.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;

use anyhow::{anyhow, bail};

use api::exec::in_pod;
use api::exec::transfer::{FileTransferError, receive_file};
use api::{Api, PodRef};
use model::replication::changes::{ExtractedTransactions, LoggedTransaction};
use model::replication::gtid::ErrantRange;

use super::SEND_BACKUP_SCRIPT;
use super::storage::local::PartialFile;

const SEND_ERRANT_TRANSACTIONS_SCRIPT: &str = include_str!("errant.sh");

/// Writes the errant transactions from the binary log of `pod` to `file`, and returns a summary of
/// the file.
///
/// # Errors
/// If the binary log cannot be read, or the file cannot be written.
pub async fn save_errant_transactions(
    api: &Api,
    pod: &PodRef,
    errant: &[ErrantRange],
    file: &Path,
) -> anyhow::Result<ExtractedTransactions> {
    let write_error = |source: io::Error| anyhow!("{} cannot be written: {source}", file.display());
    let start_gtids: Vec<String> = errant
        .iter()
        .map(|gtids| {
            format!(
                "{}-{}-{}",
                gtids.domain,
                gtids.server,
                gtids.first_sequence - 1
            )
        })
        .collect();
    let script = in_pod::build_sql_script(
        api,
        pod,
        &[("to", "")],
        &[SEND_BACKUP_SCRIPT, SEND_ERRANT_TRANSACTIONS_SCRIPT],
        &format!("errant {}", start_gtids.join(" ")),
    );

    let mut part = PartialFile::create(file).map_err(write_error)?;
    receive_file(api, pod, &script, async |bytes: &[u8]| {
        part.file.write_all(bytes)
    })
    .await
    .map_err(|error| match error {
        FileTransferError::Local(error) => write_error(error),
        FileTransferError::Remote(error) => error.into(),
    })?;

    let extracted = summarize_saved_file(&part.temporary_path).map_err(write_error)?;
    if let Some(missing) = errant
        .iter()
        .find(|gtids| !extracted.includes_end_of(gtids))
    {
        anyhow::ensure!(!missing.is_unlogged(), "they were {missing}");
        bail!(
            "the binary log of {} does not contain {missing} any more",
            pod.name
        );
    }

    part.commit().map_err(write_error)?;
    Ok(extracted)
}

fn summarize_saved_file(file: &Path) -> io::Result<ExtractedTransactions> {
    let mut extracted = ExtractedTransactions::default();
    for line in BufReader::new(File::open(file)?).split(b'\n') {
        let line = line?;
        let change = std::str::from_utf8(&line)
            .ok()
            .filter(|line| line.contains("\tGTID "))
            .and_then(|line| line.parse::<LoggedTransaction>().ok());
        if let Some(gtid) = change.map(|change| change.gtid) {
            extracted.add(gtid);
        }
    }

    Ok(extracted)
}
