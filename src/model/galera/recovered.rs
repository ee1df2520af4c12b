//! Galera positions recovered from InnoDB: by `mariadbd --wsrep-recover`, or from the log of a
//! server's last start.

use serde::{Deserialize, Serialize};

use super::position::{GaleraPosition, InvalidPosition};
use crate::fact::{Fact, Why};

/// The result of position recovery for one data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveredPosition {
    #[serde(rename = "by")]
    pub recovered_by: RecoveredBy,
    /// The recovered position. Even if it is `Known`, it may have a nil UUID or no seqno; see
    /// [`GaleraPosition::uuid_and_seqno`].
    pub position: Fact<GaleraPosition>,
}

/// What ran the position recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecoveredBy {
    /// A helper pod ran the recovery, after the user confirmed it.
    #[serde(rename = "helper")]
    HelperPod,
    /// The pod's own start script recovered the position and logged it. The server applied no write
    /// set after that.
    #[serde(rename = "startLog")]
    PodStartScript,
}

/// How the latest run of a crash-looping member ended, according to its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LastStartOutcome {
    /// The server started from the given Galera position, and applied no write set.
    NoWriteSetsApplied(GaleraPosition),
    /// The server exited with "Reversing history", because it was ahead of the group that it tried
    /// to join (same state UUID, lower seqno). The exit erases its saved state, so its next start
    /// requests an SST (observed on 10.11).
    AheadOfGroup { own_seqno: u64, group_seqno: u64 },
}

/// Reads from a container's log how its latest run ended.
#[must_use]
pub fn parse_last_start(log: &str) -> Option<LastStartOutcome> {
    parse_reversing_history(log)
        .or_else(|| start_position_if_still_valid(log).map(LastStartOutcome::NoWriteSetsApplied))
}

/// The Galera position from which a server started, according to its log. This is the recovered
/// position or, if no recovery was logged, the position that the start script passed in. `None` if
/// the server may have applied write sets after starting.
fn start_position_if_still_valid(log: &str) -> Option<GaleraPosition> {
    recovered_position_if_still_valid(log).or_else(|| {
        logged_position_if_still_valid(log, "initial position: ")
            .filter(|position| !position.uuid.is_nil())
    })
}

fn parse_reversing_history(log: &str) -> Option<LastStartOutcome> {
    let (_, seqnos) = log
        .lines()
        .rev()
        .find_map(|line| line.split_once("Reversing history: "))?;
    let (own, rest) = seqnos.split_once(" -> ")?;
    let (group, _) = rest.split_once(',')?;

    Some(LastStartOutcome::AheadOfGroup {
        own_seqno: own.parse().ok()?,
        group_seqno: group.parse().ok()?,
    })
}

/// Parses the log of a helper pod that ran `mariadbd --wsrep-recover`. The log may instead say why
/// the helper refused to run it.
#[must_use]
pub fn parse_helper_output(log: &str) -> RecoveredPosition {
    RecoveredPosition {
        recovered_by: RecoveredBy::HelperPod,
        position: Fact::from(
            parse_recovery_log(log).map_err(|error| Why::Failed(error.to_string())),
        ),
    }
}

/// Why a recovery helper pod found no position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum PositionRecoveryError {
    /// The helper's script refused to run the recovery. Holds the reason that it printed.
    #[error("recovery was refused: {0}")]
    Refused(String),
    #[error("the server's own options switch Galera off (wsrep_on), so it looked for no position")]
    GaleraDisabled,
    #[error("another server uses the data directory")]
    DatadirLocked,
    /// The server failed during the recovery. Holds the last error that it logged.
    #[error("recovery failed: {0}")]
    ServerFailed(String),
    #[error(transparent)]
    NoPosition(InvalidPosition),
}

fn parse_recovery_log(log: &str) -> Result<GaleraPosition, PositionRecoveryError> {
    if let Some((_, why)) = log
        .lines()
        .rev()
        .find_map(|line| line.split_once("kubectl-mariadb: refused: "))
    {
        return Err(PositionRecoveryError::Refused(why.to_owned()));
    }

    let is_lock_error =
        |line: &str| line.contains("lock") && (line.contains("ibdata1") || line.contains("aria"));
    match GaleraPosition::from_recover_log(log) {
        Ok(Some(position)) => Ok(position),
        Ok(None) => Err(PositionRecoveryError::GaleraDisabled),
        Err(_) if log.lines().any(is_lock_error) => Err(PositionRecoveryError::DatadirLocked),
        Err(invalid) => {
            // The server's last error line is always "Aborting", which says nothing.
            let mut errors = log.lines().rev().filter_map(|line| {
                Some(line.split_once("[ERROR] ")?.1.trim().trim_end_matches('.'))
            });
            Err(match errors.find(|error| *error != "Aborting") {
                Some(error) => PositionRecoveryError::ServerFailed(error.to_owned()),
                None => PositionRecoveryError::NoPosition(invalid),
            })
        }
    }
}

/// The position that a container recovered at its latest start, according to its log. `None` if the
/// position may be outdated, because the server went on to join a primary component or to accept
/// clients.
#[must_use]
pub fn recovered_position_if_still_valid(log: &str) -> Option<GaleraPosition> {
    logged_position_if_still_valid(log, "WSREP: Recovered position: ")
}

fn logged_position_if_still_valid(log: &str, marker: &str) -> Option<GaleraPosition> {
    // After one of these, a server may apply write sets.
    const MAY_APPLY_MARKERS: [&str; 6] = [
        "-> PRIMARY (",
        "-> JOINER (",
        "-> joiner",
        "Synchronized with group",
        "ready for connections",
        "State transfer",
    ];

    let lines: Vec<&str> = log.lines().collect();
    let marker_index = lines.iter().rposition(|line| line.contains(marker))?;
    let (_, text) = lines[marker_index].split_once(marker)?;

    let may_have_applied = lines[marker_index + 1..]
        .iter()
        .any(|line| MAY_APPLY_MARKERS.iter().any(|sign| line.contains(sign)));
    GaleraPosition::parse(text.trim_end())
        .ok()
        .filter(|_| !may_have_applied)
}

#[cfg(test)]
mod tests;
