//! A Galera position: `uuid:seqno`, with a GTID behind it when `wsrep_gtid_mode` is ON.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::replication::gtid::{Gtid, InvalidGtid};

/// The position of one data directory. Seqnos of different state UUIDs cannot be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct GaleraPosition {
    pub uuid: Uuid,
    /// `None` if the seqno is unknown (Galera prints -1).
    pub seqno: Option<u64>,
    pub gtid: Option<Gtid>,
}

/// Why a Galera position, or one of its parts, cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPosition {
    #[error("`{0}` is no position (UUID:SEQNO)")]
    Malformed(String),
    #[error("`{0}` is no UUID")]
    MalformedUuid(String),
    #[error("`{0}` is no seqno")]
    MalformedSeqno(String),
    #[error(transparent)]
    MalformedGtid(#[from] InvalidGtid),
    #[error("the server's log contains no recovered position")]
    NotInLog,
}

impl GaleraPosition {
    /// Parses `UUID:SEQNO[,GTID]`.
    pub fn parse(text: &str) -> Result<Self, InvalidPosition> {
        let (uuid, rest) = text
            .split_once(':')
            .ok_or_else(|| InvalidPosition::Malformed(text.to_owned()))?;
        let (seqno, gtid) = match rest.split_once(',') {
            Some((seqno, gtid)) => (seqno, Some(gtid.parse()?)),
            None => (rest, None),
        };

        Ok(Self {
            uuid: parse_uuid(uuid)?,
            seqno: parse_seqno(seqno)?,
            gtid,
        })
    }

    /// Parses the last `Recovered position` line in the error log of `mariadbd --wsrep-recover`.
    /// Returns `None` if Galera was switched off (`wsrep_on=OFF`), so that the server recovered no
    /// position.
    ///
    /// The server's exit code 0 does not prove that the recovery worked. Nor does a valid position
    /// prove that the data directory is complete.
    ///
    /// # Errors
    /// The log has no such line, or the line is unreadable.
    pub(crate) fn from_recover_log(log: &str) -> Result<Option<Self>, InvalidPosition> {
        const RECOVERED_POSITION_PREFIX: &str = "WSREP: Recovered position: ";
        const RECOVERY_SKIPPED_MESSAGE: &str = "WSREP: disabled, skipping position recovery";

        match log
            .lines()
            .rev()
            .find_map(|line| line.split_once(RECOVERED_POSITION_PREFIX))
        {
            Some((_, position)) => Self::parse(position.trim_end()).map(Some),
            None if log.contains(RECOVERY_SKIPPED_MESSAGE) => Ok(None),
            None => Err(InvalidPosition::NotInLog),
        }
    }

    /// The state UUID and the seqno, or `None` if the UUID is nil or the seqno is -1.
    #[must_use]
    pub fn uuid_and_seqno(&self) -> Option<(Uuid, u64)> {
        self.seqno
            .filter(|_| !self.uuid.is_nil())
            .map(|seqno| (self.uuid, seqno))
    }
}

impl fmt::Display for GaleraPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.seqno {
            Some(seqno) => write!(f, "{}:{seqno}", self.uuid)?,
            None => write!(f, "{}:-1", self.uuid)?,
        }
        match self.gtid {
            Some(gtid) => write!(f, ",{gtid}"),
            None => Ok(()),
        }
    }
}

impl FromStr for GaleraPosition {
    type Err = InvalidPosition;

    fn from_str(text: &str) -> Result<Self, InvalidPosition> {
        Self::parse(text)
    }
}

impl TryFrom<String> for GaleraPosition {
    type Error = InvalidPosition;

    fn try_from(text: String) -> Result<Self, InvalidPosition> {
        text.parse()
    }
}

impl From<GaleraPosition> for String {
    fn from(position: GaleraPosition) -> Self {
        position.to_string()
    }
}

/// Parses a UUID in the only form that Galera writes: 36 characters, with hyphens.
pub(crate) fn parse_uuid(text: &str) -> Result<Uuid, InvalidPosition> {
    let uuid = if text.len() == 36 {
        Uuid::try_parse(text).ok()
    } else {
        None
    };
    uuid.ok_or_else(|| InvalidPosition::MalformedUuid(text.to_owned()))
}

/// Parses a Galera seqno. The unknown seqno -1 becomes `None`, and so does 2^64-1, which is how
/// Galera prints -1 from an unsigned variable.
pub(crate) fn parse_seqno(text: &str) -> Result<Option<u64>, InvalidPosition> {
    match text {
        "-1" | "18446744073709551615" => Ok(None),
        _ => text
            .parse()
            .map(Some)
            .map_err(|_| InvalidPosition::MalformedSeqno(text.to_owned())),
    }
}

#[cfg(test)]
mod tests;
