//! Reads the result of a helper pod from its log.

use model::version::{InvalidVersion, Version};

use super::GrastateChange;
use super::refusal::find_script_refusal;

/// Why the log of a helper pod does not show the expected result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HelperLogError {
    /// The helper's script gave up. The text is the reason that it printed.
    #[error("{0}")]
    ScriptRefused(String),
    #[error("no MariaDB server in the image prints its version; last output: {last_line}")]
    NoVersion { last_line: String },
    #[error(transparent)]
    InvalidVersion(#[from] InvalidVersion),
    #[error("the log of the helper pod does not say that it was written")]
    GvwstateWriteUnconfirmed,
    /// The helper's script refused to write `grastate.dat`. The text is the reason that it printed.
    #[error("it was refused: {0}")]
    GrastateWriteRefused(String),
    #[error(
        "it is unknown whether grastate.dat was written: the log of the helper pod does not say so"
    )]
    GrastateWriteUnconfirmed,
    #[error("grastate.dat now says `{reported_contents}`")]
    GrastateDiffers { reported_contents: String },
    #[error("its helper pod did not finish; last output: {last_line}")]
    CopyUnfinished { last_line: String },
}

/// Parses the server version from the log of a `CheckImage` helper.
pub fn parse_server_version(log: &str) -> Result<Version, HelperLogError> {
    let version = log
        .lines()
        .find_map(|line| line.split_once(" Ver ")?.1.split_whitespace().next());
    let version = version.ok_or_else(|| HelperLogError::NoVersion {
        last_line: last_output_line(log),
    })?;

    Ok(version.parse()?)
}

/// Checks that the log of a helper confirms that it wrote `gvwstate.dat`.
pub fn confirm_gvwstate_written(log: &str) -> Result<(), HelperLogError> {
    if log
        .lines()
        .any(|line| line.trim_end() == "kubectl-mariadb: gvwstate.dat: written")
    {
        return Ok(());
    }

    Err(find_script_refusal(log).map_or(
        HelperLogError::GvwstateWriteUnconfirmed,
        HelperLogError::ScriptRefused,
    ))
}

pub fn confirm_file_changed(log: &str) -> Result<(), HelperLogError> {
    match log.lines().last() {
        Some("kubectl-mariadb: changed") => Ok(()),
        other => Err(HelperLogError::ScriptRefused(
            other.unwrap_or("the log is empty").to_owned(),
        )),
    }
}

/// The path of the Galera library that the image lacks, according to the log of a `CheckImage`
/// helper.
#[must_use]
pub fn missing_galera_library(log: &str) -> Option<&str> {
    log.lines()
        .find_map(|line| line.strip_prefix("kubectl-mariadb: missing: "))
}

/// Checks that the log of a helper confirms the `change` of `grastate.dat`.
///
/// # Errors
/// If the script refused, its log does not show the result, or the file has other contents.
pub fn confirm_grastate_written(log: &str, change: &GrastateChange) -> Result<(), HelperLogError> {
    const RESULT_PREFIX: &str = "kubectl-mariadb: grastate.dat: ";

    if let Some(why) = find_script_refusal(log) {
        return Err(HelperLogError::GrastateWriteRefused(why));
    }

    let Some((_, reported)) = log
        .lines()
        .rev()
        .find_map(|line| line.split_once(RESULT_PREFIX))
    else {
        return Err(HelperLogError::GrastateWriteUnconfirmed);
    };

    let expected = change.after.as_ref().map(|state| {
        let seqno = state
            .seqno
            .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        let safe = state
            .safe_to_bootstrap
            .map(|safe| format!(" safe_to_bootstrap {}", u8::from(safe)))
            .unwrap_or_default();
        format!("uuid {} seqno {seqno}{safe}", state.uuid)
    });

    let reported = reported.trim_end();
    if reported == expected.unwrap_or_default() {
        Ok(())
    } else {
        Err(HelperLogError::GrastateDiffers {
            reported_contents: reported.to_owned(),
        })
    }
}

/// Checks that a helper's log reports success. The helper has received, installed or deleted a copy
/// of another server's data.
pub fn confirm_copy_task_finished(log: &str) -> Result<(), HelperLogError> {
    if let Some(why) = find_script_refusal(log) {
        return Err(HelperLogError::ScriptRefused(why));
    }

    if log
        .lines()
        .any(|line| line.trim_end() == "kubectl-mariadb: finished")
    {
        return Ok(());
    }

    Err(HelperLogError::CopyUnfinished {
        last_line: last_output_line(log),
    })
}

/// Returns the last line of a log that is not blank, or the word `nothing` if there is no such
/// line.
fn last_output_line(log: &str) -> String {
    let last_line = log.lines().map(str::trim).rfind(|line| !line.is_empty());
    last_line.unwrap_or("nothing").to_owned()
}
