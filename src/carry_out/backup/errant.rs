//! Saves the transactions that a server has and its primary lacks, from its binary log to a local
//! file.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;

use crate::api::transfer::receive_file;
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::model::changes::{ExtractedTransactions, LoggedTransaction};
use crate::model::fact::Why;
use crate::model::gtid::ErrantRange;

use super::SEND_SCRIPT;
use super::storage::local::PartialFile;

const ERRANT_SCRIPT: &str = include_str!("errant.sh");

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
) -> Result<ExtractedTransactions, Why> {
    let write_error =
        |problem| Why::Failed(format!("{} cannot be written: {problem}", file.display()));
    let start_gtids: Vec<String> = errant
        .iter()
        .map(|gtids| format!("{}-{}-{}", gtids.domain, gtids.server, gtids.from - 1))
        .collect();
    let script = in_pod::build_sql_script(
        api,
        &[("to", "")],
        &[SEND_SCRIPT, ERRANT_SCRIPT],
        &format!("errant {}", start_gtids.join(" ")),
    );

    let mut part = PartialFile::create(file).map_err(write_error)?;
    receive_file(api, pod, &script, async |bytes: &[u8]| {
        part.file.write_all(bytes)
    })
    .await
    .map_err(|cut| cut.into_why(write_error))?;

    let extracted = summarize_saved_file(&part.temporary_path).map_err(write_error)?;
    if let Some(missing) = errant
        .iter()
        .find(|gtids| !extracted.includes_end_of(gtids))
    {
        return Err(Why::Failed(format!(
            "the binary log of {} does not contain {missing} any more",
            pod.name
        )));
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
