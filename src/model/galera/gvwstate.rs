//! `gvwstate.dat`: the last Primary view, present unless the server was shut down gracefully.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::position::parse_uuid;
use super::state_file_error::StateFileError;

/// The view type of a Primary component; Galera saves no other.
pub(crate) const PRIMARY_VIEW_TYPE: &str = "3";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gvwstate {
    pub my_uuid: Uuid,
    pub view_uuid: Uuid,
    pub view_number: u64,
    /// Whether the view was created by `pc.bootstrap`, by a new cluster or by automatic recovery.
    #[serde(rename = "bootstrap")]
    pub is_bootstrap_view: bool,
    /// The network segment of every member of the view, including joiners and arbitrators.
    #[serde(rename = "members")]
    pub segments_by_member: BTreeMap<Uuid, u8>,
}

impl Gvwstate {
    /// Parses `gvwstate.dat`. A restarting server waits for all members that this file lists before
    /// it does anything else.
    pub fn parse(text: &str) -> Result<Self, StateFileError> {
        let mut my_uuid = None;
        let mut view = None;
        let mut bootstrap = None;
        let mut segments_by_member = BTreeMap::new();
        for line in text.lines() {
            let Some((key, value)) = line.split_once(':') else {
                continue;
            };
            let mut words = value.split_whitespace();
            let mut next_word = || {
                words
                    .next()
                    .ok_or_else(|| StateFileError::TruncatedLine(line.trim().to_owned()))
            };

            match key.trim() {
                "my_uuid" => my_uuid = Some(parse_uuid(next_word()?)?),
                "view_id" => {
                    let kind = next_word()?;
                    if kind != PRIMARY_VIEW_TYPE {
                        return Err(StateFileError::NonPrimaryView(kind.to_owned()));
                    }
                    let uuid = parse_uuid(next_word()?)?;
                    let number = next_word()?;
                    view = Some((
                        uuid,
                        number
                            .parse()
                            .map_err(|_| StateFileError::InvalidViewNumber(number.to_owned()))?,
                    ));
                }
                "bootstrap" => bootstrap = Some(next_word()? != "0"),
                "member" => {
                    let uuid = parse_uuid(next_word()?)?;
                    let segment = next_word()?;
                    segments_by_member.insert(
                        uuid,
                        segment
                            .parse()
                            .map_err(|_| StateFileError::InvalidSegment(segment.to_owned()))?,
                    );
                }
                _ => {}
            }
        }

        let (view_uuid, view_number) =
            view.ok_or(StateFileError::MissingLine { key: "view_id" })?;
        Ok(Self {
            my_uuid: my_uuid.ok_or(StateFileError::MissingLine { key: "my_uuid" })?,
            view_uuid,
            view_number,
            is_bootstrap_view: bootstrap.ok_or(StateFileError::MissingLine { key: "bootstrap" })?,
            segments_by_member,
        })
    }
}

/// Whether two gcomm ids belong to the same server, ignoring bytes 8 and 9. A server increments
/// those bytes when it restarts with a saved view (observed on 11.8.6 with Galera 26.4.23:
/// `b43f2610-e559-11f1-a17c-…` came back as `…-a17d-…` and waited for the others).
#[must_use]
pub fn is_same_server(a: Uuid, b: Uuid) -> bool {
    let without_restart_count = |uuid: Uuid| {
        let mut bytes = uuid.into_bytes();
        bytes[8..10].fill(0);
        bytes
    };
    without_restart_count(a) == without_restart_count(b)
}

/// Formats the file as Galera writes it.
impl fmt::Display for Gvwstate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "my_uuid: {}\n#vwbeg", self.my_uuid)?;
        writeln!(
            f,
            "view_id: {PRIMARY_VIEW_TYPE} {} {}",
            self.view_uuid, self.view_number
        )?;
        writeln!(f, "bootstrap: {}", u8::from(self.is_bootstrap_view))?;
        for (uuid, segment) in &self.segments_by_member {
            writeln!(f, "member: {uuid} {segment}")?;
        }
        writeln!(f, "#vwend")
    }
}

#[cfg(test)]
mod tests;
