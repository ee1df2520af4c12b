//! What is known about a stopped cluster: the record of the stop, on which `start` relies, and the
//! positions of its members.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use model::fact::Why;
use model::galera::grastate::Grastate;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::OperatorControls;

/// What `stop` saves about a cluster, so that `start` can bring it back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStopRecord {
    #[serde(rename = "at")]
    pub stopped_at: Timestamp,
    #[serde(rename = "by")]
    pub stopped_by: String,
    /// The ordinals that the StatefulSet had before the stop, which `start` restores.
    #[serde(rename = "range")]
    pub original_ordinals: OrdinalRange,
    /// Whether `persistentVolumeClaimRetentionPolicy.whenScaled` was `Delete` before the stop. If
    /// so, `start` sets it back.
    #[serde(rename = "deletedClaims")]
    pub had_delete_on_scale_policy: bool,
    #[serde(rename = "last")]
    pub last_stopped_member: Ordinal,
    pub state_uuid: Uuid,
    /// The state file of each member after it stopped.
    #[serde(rename = "positions")]
    pub grastates: BTreeMap<Ordinal, StoppedGrastate>,
    /// The image that each pod actually ran before the stop, by pod name.
    #[serde(default)]
    #[serde(rename = "images")]
    pub pod_images: BTreeMap<String, String>,
    /// The image in the pod template.
    #[serde(rename = "image")]
    pub template_image: String,
    /// The settings of mariadb-operator before the stop.
    #[serde(default)]
    #[serde(rename = "steering")]
    pub original_operator_settings: Option<OperatorControls>,
    /// Only without Galera. There is then no state UUID and no state file, and the primary counts
    /// as the member that stopped last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub servers: Option<StoppedServers>,
}

/// How servers without Galera ran before they were stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedServers {
    /// The first one has the journal.
    pub workloads: Vec<StoppedWorkload>,
    pub roles: ServerRoles,
    /// The labels that pods had in addition to those of their template.
    pub pod_labels: BTreeMap<Ordinal, BTreeMap<String, String>>,
}

impl StoppedServers {
    pub fn members(&self) -> impl Iterator<Item = Ordinal> {
        self.workloads.iter().flat_map(|it| it.range.ordinals())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedWorkload {
    pub range: OrdinalRange,
    /// Whether `whenScaled` was `Delete`.
    pub deleted_pvcs: bool,
    pub image: String,
    /// `metadata.generation` after the stop.
    pub generation: i64,
}

impl StoppedWorkload {
    #[must_use]
    pub fn from_workload(set: &Workload) -> Self {
        Self {
            range: set.ordinal_range(),
            deleted_pvcs: set.deletes_claims_when_scaled,
            image: set.pod_layout.image.clone(),
            generation: set.generation,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerRoles {
    /// The primary or the single server. `None`: it is unknown, or no member.
    pub primary: Option<Ordinal>,
    /// The PersistentVolume with the data of the primary, if there are several servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_volume: Option<String>,
    pub writable_servers: BTreeSet<Ordinal>,
    /// Servers that were down, or did not replicate. A start does not wait for them.
    pub faulty_servers: BTreeSet<Ordinal>,
}

/// The member that bootstraps a Galera cluster, and the state UUID that the cluster must have
/// afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapNode {
    pub ordinal: Ordinal,
    pub state_uuid: Uuid,
}

impl BootstrapNode {
    /// Returns the bootstrap node that the journal stores, for an operation that must have one.
    ///
    /// # Errors
    /// If `stored` is `None`.
    pub fn require_stored(stored: Option<Self>) -> Result<Self, Why> {
        stored.ok_or_else(|| Why::Failed("the journal does not name the bootstrap node".to_owned()))
    }
}

/// The contents of a stopped member's `grastate.dat`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedGrastate {
    pub state_uuid: Uuid,
    #[serde(with = "as_text")]
    pub seqno: Option<u64>,
    pub safe_to_bootstrap: bool,
    /// Whether a `gvwstate.dat` exists too, which means that the server did not shut down
    /// gracefully.
    #[serde(rename = "unclean")]
    pub has_gvwstate: bool,
    /// The data directory that contains the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datadir: Option<String>,
}

impl StoppedGrastate {
    #[must_use]
    pub fn new(grastate: &Grastate, has_gvwstate: bool, datadir: &str) -> Self {
        let safe_to_bootstrap = grastate.safe_to_bootstrap == Some(true);
        let datadir = Some(datadir.to_owned());
        Self {
            state_uuid: grastate.uuid,
            seqno: grastate.seqno,
            safe_to_bootstrap,
            has_gvwstate,
            datadir,
        }
    }

    #[must_use]
    pub const fn was_shut_down_gracefully(&self) -> bool {
        !self.has_gvwstate && self.seqno.is_some()
    }

    /// Whether the member can be bootstrapped as it could when the stop `recorded` its files. Its
    /// seqno is higher if it has run alone since.
    #[must_use]
    pub fn is_still_safe_to_bootstrap(&self, recorded: &Self) -> bool {
        self.safe_to_bootstrap
            && !self.has_gvwstate
            && self.state_uuid == recorded.state_uuid
            && self.seqno >= recorded.seqno
    }

    /// The position and flags, formatted for the user.
    #[must_use]
    pub fn describe(&self) -> String {
        let seqno = self
            .seqno
            .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        let gvwstate_note = if self.has_gvwstate {
            ", gvwstate.dat present"
        } else {
            ""
        };

        format!(
            "{}:{seqno}, safe_to_bootstrap {}{gvwstate_note}",
            self.state_uuid,
            u8::from(self.safe_to_bootstrap)
        )
    }
}

/// Serializes 64-bit numbers as strings, because JavaScript and jq keep only 53 bits.
mod as_text {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer, de::Error as _};

    #[expect(clippy::ref_option, reason = "the form serde asks for")]
    pub fn serialize<S: Serializer>(value: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
        value.map(|value| value.to_string()).serialize(serializer)
    }

    pub fn deserialize<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<u64>, D::Error> {
        let text: Option<String> = Option::deserialize(deserializer)?;
        text.map(|text| text.parse().map_err(D::Error::custom))
            .transpose()
    }
}
