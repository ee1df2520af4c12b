//! Suggested `kubectl` commands that can stop a server. They are values with effects, so that they
//! are judged like our own steps (safety J6).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::kubernetes::{RESTARTED_AT_ANNOTATION, Workload, WorkloadKind};
use model::names::Ordinal;
use model::operator::OperatorApiGroup;

use crate::report::command::NextCommand;

pub const ADMINISTRATOR_HINT: &str = "name the root password with --password-from secret/NAME:KEY; `kubectl mariadb explain MDB910` shows a way without it";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ManualChange {
    DeletePods(Vec<String>),
    /// Removes the finalizer of a held pod.
    ReleasePod(String),
    /// The object is written as `KIND NAME` or `KIND/NAME`.
    Object(String, SpecChange),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SpecChange {
    Edit,
    Restart,
    UndoRollout,
    Scale(u32),
    SetImage {
        container: String,
        image: String,
    },
    SetVariable {
        container: String,
        assignment: String,
    },
    /// A JSON merge patch of `spec`.
    Merge(Value),
    /// A strategic merge patch of `spec`.
    MergeByKeys(Value),
    JsonPatch(Value),
}

/// The fields of a workload's or `MariaDB` object's spec whose change replaces no pod.
const FIELDS_THAT_KEEP_PODS: [&str; 5] = [
    "galera",
    "maintenance",
    "persistentVolumeClaimRetentionPolicy",
    "replication",
    "strategy",
];

impl SpecChange {
    #[must_use]
    pub fn of(self, object: impl Into<String>) -> NextCommand {
        NextCommand::Change(ManualChange::Object(object.into(), self))
    }

    #[must_use]
    pub fn of_stateful_set(self, name: &str) -> NextCommand {
        self.of(format!("statefulset {name}"))
    }

    #[must_use]
    pub fn of_mariadb(self, group: OperatorApiGroup, name: &str) -> NextCommand {
        self.of(format!("mariadbs.{} {name}", group.name()))
    }

    #[must_use]
    pub fn retain_pvcs(when: &str) -> Self {
        Self::Merge(json!({"persistentVolumeClaimRetentionPolicy": {when: "Retain"}}))
    }

    /// Whether the pod with this index in its workload may be deleted.
    fn ends_pod(&self, index: u32) -> bool {
        match self {
            Self::Edit
            | Self::Restart
            | Self::UndoRollout
            | Self::SetImage { .. }
            | Self::SetVariable { .. }
            | Self::JsonPatch(_) => true,
            Self::Scale(replicas) => index >= *replicas,
            Self::Merge(spec) | Self::MergeByKeys(spec) => {
                let mut fields = spec.as_object().into_iter().flatten();
                fields.any(|(field, value)| match field.as_str() {
                    "replicas" => Some(u64::from(index)) >= value.as_u64(),
                    "updateStrategy" => {
                        Some(u64::from(index)) >= value["rollingUpdate"]["partition"].as_u64()
                    }
                    _ => !FIELDS_THAT_KEEP_PODS.contains(&field.as_str()),
                })
            }
        }
    }

    fn verb_and_flags(&self) -> (&'static str, Vec<String>) {
        match self {
            Self::Edit => ("edit", Vec::new()),
            Self::Restart => ("rollout restart", Vec::new()),
            Self::UndoRollout => ("rollout undo", Vec::new()),
            Self::Scale(replicas) => ("scale", vec![format!("--replicas={replicas}")]),
            Self::SetImage { container, image } => {
                ("set image", vec![format!("{container}={image}")])
            }
            Self::SetVariable {
                container,
                assignment,
            } => (
                "set env",
                vec!["-c".to_owned(), container.clone(), assignment.clone()],
            ),
            Self::Merge(spec) => ("patch", patch_flags("merge", &json!({"spec": spec}))),
            Self::MergeByKeys(spec) => ("patch", patch_flags("strategic", &json!({"spec": spec}))),
            Self::JsonPatch(patch) => ("patch", patch_flags("json", patch)),
        }
    }
}

fn patch_flags(format: &str, patch: &Value) -> Vec<String> {
    vec![
        format!("--type={format}"),
        "-p".to_owned(),
        patch.to_string(),
    ]
}

impl ManualChange {
    /// The words after `kubectl`.
    pub fn words(&self) -> Vec<String> {
        let (start, rest) = match self {
            Self::DeletePods(pods) => ("delete pod".to_owned(), pods.clone()),
            Self::ReleasePod(pod) => (
                format!("patch pod {pod}"),
                patch_flags("merge", &json!({"metadata": {"finalizers": null}})),
            ),
            Self::Object(object, change) => {
                let (verb, flags) = change.verb_and_flags();
                (format!("{verb} {object}"), flags)
            }
        };
        start.split(' ').map(str::to_owned).chain(rest).collect()
    }

    pub(crate) fn ends_pod(&self, snapshot: &Snapshot, member: Ordinal) -> bool {
        let set = snapshot.workload_of(member);
        match self {
            Self::DeletePods(pods) => pods.contains(&snapshot.pod_name(member)),
            Self::ReleasePod(pod) => *pod == snapshot.pod_name(member),
            // This ends the new pod of a stalled rollout, and keeps the old one.
            Self::Object(_, SpecChange::UndoRollout) if set.has_stalled_rollout() => false,
            Self::Object(object, change) => {
                let is_owner = object.split_once([' ', '/']).is_some_and(|(kind, name)| {
                    name == set.object_name
                        && (kind == set.kind.argument() || kind.starts_with("mariadb"))
                });
                is_owner && change.ends_pod(member.number().saturating_sub(set.start_ordinal))
            }
        }
    }
}

/// Whether these arguments of `kubectl` have to be written as a [`ManualChange`].
pub(crate) fn can_stop_server(arguments: &str) -> bool {
    let mut words = arguments.split([' ', '/', '.']).take(3);
    let changes = words
        .next()
        .is_some_and(|verb| ["delete", "edit", "patch", "scale", "set"].contains(&verb));
    let kind = words.find(|it| !["env", "image"].contains(it));
    changes
        && kind.is_some_and(|it| {
            [
                "deployment",
                "mariadb",
                "mariadbs",
                "pod",
                "statefulset",
                "sts",
            ]
            .contains(&it)
        })
}

impl NextCommand {
    pub fn delete_pods(pods: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::Change(ManualChange::DeletePods(
            pods.into_iter().map(Into::into).collect(),
        ))
    }

    #[must_use]
    pub fn set_image(set: &Workload, image: &str) -> Self {
        let (container, image) = (set.pod_layout.server_container.clone(), image.to_owned());
        SpecChange::SetImage { container, image }.of(set.reference())
    }

    /// Sets the image in the object that declares the member's pod.
    #[must_use]
    pub fn set_server_image(snapshot: &Snapshot, member: Ordinal, image: &str) -> Self {
        match snapshot.mariadb_object() {
            Some(object) => SpecChange::Merge(json!({"image": image}))
                .of_mariadb(object.api_group, &object.name),
            None => Self::set_image(snapshot.workload_of(member), image),
        }
    }

    /// A Deployment gets the strategy `Recreate` in the same patch, so that no second server starts
    /// on its volume.
    #[must_use]
    pub fn merge_into_spec(set: &Workload, mut spec: Value) -> Self {
        if set.overlapping_strategy.is_some() {
            spec["strategy"] = json!({"type": "Recreate", "rollingUpdate": null});
        }
        SpecChange::Merge(spec).of(set.reference())
    }

    /// Merges `fields` into the server's container, in the object that declares the member's pod.
    #[must_use]
    pub fn patch_server_container(snapshot: &Snapshot, member: Ordinal, mut fields: Value) -> Self {
        if let Some(object) = snapshot.mariadb_object() {
            return SpecChange::Merge(fields).of_mariadb(object.api_group, &object.name);
        }
        let set = snapshot.workload_of(member);
        fields["name"] = json!(set.pod_layout.server_container);
        let mut spec = json!({"template": {"spec": {"containers": [fields]}}});
        if set.overlapping_strategy.is_some() {
            spec["strategy"] = json!({"type": "Recreate", "rollingUpdate": null});
        }
        SpecChange::MergeByKeys(spec).of(set.reference())
    }

    /// Safety B12.
    #[must_use]
    pub fn replace_pod(snapshot: &Snapshot, member: Ordinal) -> Self {
        let set = snapshot.workload_of(member);
        match (set.kind, &set.overlapping_strategy) {
            (WorkloadKind::Deployment, None) => SpecChange::Restart.of(set.reference()),
            (WorkloadKind::Deployment, Some(_)) => {
                let annotations = json!({RESTARTED_AT_ANNOTATION: snapshot.taken_at});
                Self::merge_into_spec(
                    set,
                    json!({"template": {"metadata": {"annotations": annotations}}}),
                )
            }
            _ => Self::delete_pods([snapshot.pod_name(member)]),
        }
    }
}
