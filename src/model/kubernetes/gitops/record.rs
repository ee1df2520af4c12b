//! What the journal stores about GitOps. It outlasts an operation, because a pause does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::GitOpsOwner;
use crate::operator::OperatorApiGroup;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GitOpsRecord {
    /// A parent comes before the objects that it applies.
    pub pauses: Vec<Pause>,
    pub paused_at: Option<Timestamp>,
    /// When the last operation during the pause ended.
    pub changed_at: Option<Timestamp>,
    pub fields: Vec<TrackedField>,
    pub rollout_holds: Vec<RolloutHold>,
    /// The last release of each HelmRelease before it was resumed. Only a later one shows a commit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub releases_before_resume: BTreeMap<String, u64>,
    /// The fields that the repository has ever been seen to set. After a change, Kubernetes does not
    /// show that any more, until the tool has another reason to apply the object.
    pub known_fields: BTreeSet<(AppliedObject, String)>,
}

impl GitOpsRecord {
    #[must_use]
    pub fn is_paused(&self, owner: &GitOpsOwner) -> bool {
        self.pauses.iter().any(|it| it.owner == *owner)
    }

    /// Whether `owner` applies an object of the cluster itself, and not only through another owner.
    #[must_use]
    pub fn is_direct(&self, owner: &GitOpsOwner) -> bool {
        self.fields.iter().any(|it| it.owner == *owner)
    }

    /// Their names. An ApplicationSet keeps working.
    #[must_use]
    pub fn paused_owners(&self) -> Vec<String> {
        let paused = self
            .pauses
            .iter()
            .rev()
            .filter(|it| it.application.is_none());
        paused.map(|it| it.owner.to_string()).collect()
    }

    #[must_use]
    pub fn ended(&self) -> Self {
        Self {
            known_fields: self.known_fields.clone(),
            ..Self::default()
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    pub owner: GitOpsOwner,
    /// The former value of `spec.suspend` or `spec.syncPolicy.automated`.
    pub before: Value,
    /// The Application that an ApplicationSet leaves alone.
    pub application: Option<GitOpsOwner>,
    /// What the owner applied when it was paused.
    pub revision: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AppliedKind {
    StatefulSet,
    Deployment,
    MariaDb(OperatorApiGroup),
    User(OperatorApiGroup),
    Service,
    PersistentVolumeClaim,
    ConfigMap,
}

impl AppliedKind {
    #[must_use]
    pub const fn api_group(self) -> &'static str {
        match self {
            Self::StatefulSet | Self::Deployment => "apps",
            Self::MariaDb(group) | Self::User(group) => group.name(),
            Self::Service | Self::PersistentVolumeClaim | Self::ConfigMap => "",
        }
    }
}

impl fmt::Display for AppliedKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MariaDb(_) => f.write_str("MariaDB"),
            Self::User(_) => f.write_str("User"),
            other => write!(f, "{other:?}"),
        }
    }
}

/// An object in the namespace of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AppliedObject {
    pub kind: AppliedKind,
    pub name: String,
}

impl fmt::Display for AppliedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// Keeps a workload from replacing its pods while a sync may bring the old image or volume back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutHold {
    pub object: AppliedObject,
    pub pointer: String,
    pub before: Value,
    pub held: Value,
    /// The pointer and value of that field, in case the command is killed after a sync.
    #[serde(rename = "image")]
    pub guarded: (String, Value),
}

/// What a field means to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FieldRole {
    Replicas,
    Image,
    Partition,
    /// The `podIndex` of a `MariaDB` object.
    Primary,
    Selector,
    /// With the new size. A volume cannot shrink, so no sync reverts it.
    Size(String),
    OperatorSuspension,
    /// Another field that a manifest may omit.
    Setting,
    /// All requests and limits of a container.
    Resources,
    /// With the description of a repair. The value may contain a password.
    Repair(String),
    /// One of the fields that put the data on the PVC of a move.
    DataMount {
        claim: String,
        path: String,
    },
}

impl FieldRole {
    /// What a chart's value has to be for a field to get `value`.
    #[must_use]
    pub fn chart_setting(&self, value: &Value) -> Value {
        match self {
            Self::DataMount { claim, .. } => {
                serde_json::json!({"enabled": true, "existingClaim": claim})
            }
            _ => value.clone(),
        }
    }
}

/// A field that the repository sets, and that an operation changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrackedField {
    pub owner: GitOpsOwner,
    pub object: AppliedObject,
    pub pointer: String,
    pub role: FieldRole,
    /// The name of the chart's value, if the chart is known.
    pub chart_value: Option<String>,
    pub before: Value,
    /// The user was asked for a commit, so the repository may not have `before` any more.
    pub may_be_committed: bool,
    /// Argo CD saw a difference in the object before the change. Some never end.
    #[serde(default)]
    pub was_out_of_sync: bool,
    /// The repository seems not to set the field, but a mistake about that would be an outage.
    #[serde(default)]
    pub is_precaution: bool,
}

impl TrackedField {
    /// Whether the former value can damage, split or delete data.
    #[must_use]
    pub fn is_dangerous_to_revert(&self) -> bool {
        match self.role {
            FieldRole::Image
            | FieldRole::Primary
            | FieldRole::Selector
            | FieldRole::DataMount { .. } => true,
            FieldRole::Replicas => self.before != 0,
            _ => false,
        }
    }

    #[must_use]
    pub fn value_in<'a>(&self, object: &'a Value) -> &'a Value {
        object.pointer(&self.pointer).unwrap_or(&Value::Null)
    }

    /// The value in the form of `before`.
    #[must_use]
    pub fn stored_value_in(&self, object: &Value) -> Value {
        match (&self.role, self.value_in(object)) {
            (FieldRole::Repair(_), value) => digest(value).into(),
            (FieldRole::OperatorSuspension, value) => (*value == true).into(),
            (_, value) => value.clone(),
        }
    }
}

#[must_use]
pub fn digest(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    Sha256::digest(sorted.to_string())[..6]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
