//! `grastate.dat`: the position that Galera saved at the last graceful shutdown.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::position::{parse_seqno, parse_uuid};
use super::state_file_error::StateFileError;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grastate {
    pub version: Option<String>,
    /// The state UUID. A nil UUID means that the data must not be trusted.
    pub uuid: Uuid,
    /// The saved seqno, or `None` if it is unknown (-1 in the file).
    pub seqno: Option<u64>,
    /// Whether Galera considers it safe to bootstrap a cluster from this member. `None` in files
    /// written by Galera before 3.19, which lack this flag.
    pub safe_to_bootstrap: Option<bool>,
}

impl Grastate {
    /// The `grastate.dat` contents with which Galera marks data as untrustworthy. A server with
    /// this state requests an SST at its start, and must not be bootstrapped.
    #[must_use]
    pub fn forcing_sst() -> Self {
        Self {
            version: Some("2.1".to_owned()),
            uuid: Uuid::nil(),
            seqno: None,
            safe_to_bootstrap: Some(false),
        }
    }

    /// Parses `grastate.dat` as Galera does: one `key: value` per line, and the last of a repeated
    /// key wins. Comments, unknown keys, carriage returns and the spaces with which Galera pads a
    /// rewritten file (also after the last newline) are ignored.
    pub fn parse(text: &str) -> Result<Self, StateFileError> {
        let mut version = None;
        let mut uuid = None;
        let mut seqno = None;
        let mut safe_to_bootstrap = None;
        for line in text
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#'))
        {
            let Some((key, value)) = line.split_once(':') else {
                continue;
            };
            let value = value.trim();
            match key.trim_end() {
                "version" => version = Some(value.to_owned()),
                "uuid" => uuid = Some(parse_uuid(value)?),
                "seqno" => seqno = Some(parse_seqno(value)?),
                "safe_to_bootstrap" => {
                    safe_to_bootstrap = Some(match value {
                        "0" => false,
                        "1" => true,
                        other => {
                            return Err(StateFileError::InvalidSafeToBootstrap(other.to_owned()));
                        }
                    });
                }
                _ => {}
            }
        }

        Ok(Self {
            version,
            uuid: uuid.ok_or(StateFileError::MissingLine { key: "uuid" })?,
            seqno: seqno.ok_or(StateFileError::MissingLine { key: "seqno" })?,
            safe_to_bootstrap,
        })
    }
}

/// Formats the file as Galera writes it.
impl fmt::Display for Grastate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# GALERA saved state")?;
        if let Some(version) = &self.version {
            writeln!(f, "version: {version}")?;
        }
        writeln!(f, "uuid:    {}", self.uuid)?;
        match self.seqno {
            Some(seqno) => writeln!(f, "seqno:   {seqno}")?,
            None => writeln!(f, "seqno:   -1")?,
        }
        match self.safe_to_bootstrap {
            Some(safe) => writeln!(f, "safe_to_bootstrap: {}", u8::from(safe)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
