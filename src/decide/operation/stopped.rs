//! What is known about a stopped cluster: the record of the stop, on which `start` relies, and the positions of its members.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::operator::Steering;

use super::action::Range;

/// How a cluster was stopped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Stopped {
    pub at: Timestamp,
    pub by: String,
    /// The range to restore.
    pub range: Range,
    /// `whenScaled` was `Delete` and is to be so again.
    pub deleted_claims: bool,
    pub last: Ordinal,
    pub state_uuid: Uuid,
    /// Where each member stopped.
    pub positions: BTreeMap<Ordinal, Closed>,
    /// What each pod really ran.
    #[serde(default)]
    pub images: BTreeMap<String, String>,
    /// The image in the pod template.
    pub image: String,
    /// The settings of mariadb-operator before the stop.
    #[serde(default)]
    pub steering: Option<Steering>,
}

/// The bootstrap node, and the state UUID, which must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapNode {
    pub ordinal: Ordinal,
    pub state_uuid: Uuid,
}

/// A `grastate.dat` of a stopped member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Closed {
    pub state_uuid: Uuid,
    #[serde(with = "as_text")]
    pub seqno: Option<u64>,
    pub safe_to_bootstrap: bool,
    /// There is also a `gvwstate.dat`: the server did not shut down gracefully.
    pub unclean: bool,
    /// The data directory that contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datadir: Option<String>,
}

impl Closed {
    #[must_use]
    pub fn new(grastate: &Grastate, unclean: bool, datadir: &str) -> Self {
        let safe_to_bootstrap = grastate.safe_to_bootstrap == Some(true);
        let datadir = Some(datadir.to_owned());
        Self {
            state_uuid: grastate.uuid,
            seqno: grastate.seqno,
            safe_to_bootstrap,
            unclean,
            datadir,
        }
    }

    /// Whether its server shut down gracefully.
    #[must_use]
    pub const fn left(&self) -> bool {
        !self.unclean && self.seqno.is_some()
    }

    /// For the user.
    #[must_use]
    pub fn told(&self) -> String {
        let seqno = self
            .seqno
            .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        let unclean = if self.unclean {
            ", gvwstate.dat present"
        } else {
            ""
        };
        format!(
            "{}:{seqno}, safe_to_bootstrap {}{unclean}",
            self.state_uuid,
            u8::from(self.safe_to_bootstrap)
        )
    }
}

/// 64-bit numbers are strings in documents: JavaScript and jq keep only 53 bits.
mod as_text {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer, de::Error as _};

    #[expect(clippy::ref_option, reason = "the form serde asks for")]
    pub(super) fn serialize<S: Serializer>(
        value: &Option<u64>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        value.map(|value| value.to_string()).serialize(serializer)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(
        deserializer: D,
    ) -> Result<Option<u64>, D::Error> {
        let text: Option<String> = Option::deserialize(deserializer)?;
        text.map(|text| text.parse().map_err(D::Error::custom))
            .transpose()
    }
}
