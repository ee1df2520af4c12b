//! Saves the transactions that a server has and its primary lacks, from its binary log to a local file.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;

use crate::api::transfer::receive;
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::model::changes::{Change, Extracted};
use crate::model::fact::Why;
use crate::model::gtid::Errant;

use super::SEND;
use super::storage::local::Part;

const ERRANT: &str = include_str!("errant.sh");

/// Writes them to `file`, and returns what it contains.
///
/// # Errors
/// The binary log cannot be read, or the file cannot be written.
pub async fn save(
    api: &Api,
    pod: &PodRef,
    errant: &[Errant],
    file: &Path,
) -> Result<Extracted, Why> {
    let local = |problem| Why::Failed(format!("{} cannot be written: {problem}", file.display()));
    let starts: Vec<String> = errant
        .iter()
        .map(|gtids| format!("{}-{}-{}", gtids.domain, gtids.server, gtids.from - 1))
        .collect();
    let script = in_pod::script(
        api,
        &[("to", "")],
        &[SEND, ERRANT],
        &format!("errant {}", starts.join(" ")),
    );
    let mut part = Part::create(file).map_err(local)?;
    receive(api, pod, &script, async |bytes: &[u8]| {
        part.file.write_all(bytes)
    })
    .await
    .map_err(|cut| cut.why(local))?;
    let extracted = read_back(&part.path).map_err(local)?;
    if let Some(missing) = errant.iter().find(|gtids| !extracted.ends_with(gtids)) {
        return Err(Why::Failed(format!(
            "the binary log of {} does not contain {missing} any more",
            pod.name
        )));
    }
    part.keep().map_err(local)?;
    Ok(extracted)
}

fn read_back(file: &Path) -> io::Result<Extracted> {
    let mut extracted = Extracted::default();
    for line in BufReader::new(File::open(file)?).split(b'\n') {
        let line = line?;
        let change = std::str::from_utf8(&line)
            .ok()
            .filter(|line| line.contains("\tGTID "))
            .and_then(|line| line.parse::<Change>().ok());
        if let Some(gtid) = change.map(|change| change.gtid) {
            extracted.add(gtid);
        }
    }
    Ok(extracted)
}
