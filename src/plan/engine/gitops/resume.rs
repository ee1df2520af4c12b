//! Whether a sync would undo what operations have done.

use jiff::Timestamp;
use serde_json::Value;

use diagnose::manifests::helper::variables::array_items;
use model::kubernetes::gitops::GitOpsKind;
use model::kubernetes::gitops::definition::GitOpsDefinition;
use model::kubernetes::gitops::record::{
    AppliedKind, FieldRole, GitOpsRecord, RolloutHold, TrackedField,
};
use model::version::image_repository;

use crate::engine::decision::maintenance::is_earlier_image;

/// A field whose value the repository may not have, with its object as it is now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drift {
    pub field: TrackedField,
    pub live: Value,
}

/// Whether the repository has a change. The worse answer is the greater one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommitEvidence {
    Present,
    Unknown(String),
    Absent(String),
}

/// A paused owner as it is now.
pub struct PausedOwner {
    pub definition: GitOpsDefinition,
    /// Whether it is certain that it would apply the same as before the pause.
    pub has_same_input: bool,
}

impl Drift {
    #[must_use]
    pub fn detect(field: &TrackedField, live: Value) -> Option<Self> {
        let differs = field.may_be_committed || field.stored_value_in(&live) != field.before;
        let matters = match &field.role {
            FieldRole::DataMount { claim, path } => {
                differs || mounted_folder(&live, claim, path).is_some()
            }
            FieldRole::Size(_) => true,
            // Once every pod has the newest template, any partition is harmless.
            FieldRole::Partition => differs && field.value_in(&live).as_u64() > Some(0),
            _ => differs,
        };
        matters.then(|| Self {
            field: field.clone(),
            live,
        })
    }

    #[must_use]
    pub fn value(&self) -> &Value {
        self.field.value_in(&self.live)
    }

    #[must_use]
    pub fn has_former_value(&self) -> bool {
        match &self.field.role {
            FieldRole::DataMount { claim, path } => {
                mounted_folder(&self.live, claim, path).is_none()
            }
            _ => self.field.stored_value_in(&self.live) == self.field.before,
        }
    }

    #[must_use]
    pub fn rollout_hold(&self) -> Option<RolloutHold> {
        let spec = &self.live["spec"];
        let (pointer, held) = match self.field.object.kind {
            _ if !matches!(
                self.field.role,
                FieldRole::Image | FieldRole::DataMount { .. }
            ) =>
            {
                return None;
            }
            AppliedKind::Deployment => ("/spec/paused", true.into()),
            AppliedKind::StatefulSet if spec["updateStrategy"]["type"] != "OnDelete" => {
                let mut rolling = spec["updateStrategy"]["rollingUpdate"].clone();
                rolling["partition"] = spec["replicas"].clone();
                ("/spec/updateStrategy/rollingUpdate", rolling)
            }
            _ => return None,
        };
        Some(RolloutHold {
            object: self.field.object.clone(),
            pointer: pointer.to_owned(),
            before: self.live.pointer(pointer).cloned().unwrap_or_default(),
            held,
            guarded: (self.field.pointer.clone(), self.value().clone()),
        })
    }

    /// What a sync does without the commit.
    #[must_use]
    pub fn consequence(&self) -> String {
        let TrackedField { object, before, .. } = &self.field;
        match self.field.role {
            FieldRole::Image => format!(
                "start {} on this data",
                before.as_str().unwrap_or("the old image")
            ),
            FieldRole::Primary | FieldRole::Selector => {
                "send writers to the old primary".to_owned()
            }
            FieldRole::DataMount { .. } => "start the server without its data".to_owned(),
            FieldRole::Replicas => format!("scale {object} back without any check"),
            _ => format!("revert the change of {object}"),
        }
    }

    /// Whether a sync has undone the change in `synced`. Another new value is the user's choice.
    #[must_use]
    pub fn is_reverted_in(&self, synced: &Value) -> bool {
        let (ours, theirs) = (self.value(), self.field.value_in(synced));
        let is_harmful = match &self.field.role {
            FieldRole::DataMount { claim, path } => {
                mounted_folder(synced, claim, path) != mounted_folder(&self.live, claim, path)
            }
            FieldRole::Primary => theirs.is_number(),
            FieldRole::Selector => self
                .field
                .before
                .as_object()
                .into_iter()
                .flatten()
                .any(|(key, old)| theirs[key] == *old && ours[key] != *old),
            FieldRole::Image => theirs
                .as_str()
                .zip(ours.as_str())
                .is_some_and(|(theirs, ours)| is_earlier_image(theirs, ours)),
            _ => false,
        };
        theirs != ours && (is_harmful || self.field.stored_value_in(synced) == self.field.before)
    }

    /// What the paused `owners` show of the repository, which this program cannot read.
    #[must_use]
    pub fn evidence(&self, record: &GitOpsRecord, owners: &[PausedOwner]) -> CommitEvidence {
        use CommitEvidence::{Absent, Present, Unknown};
        let TrackedField { owner, object, .. } = &self.field;
        let unknown = Unknown(format!(
            "{owner}: does not show what it would apply to {object}"
        ));
        let Some(direct) = owners.iter().find(|it| it.definition.owner == *owner) else {
            return unknown;
        };
        let definition = &direct.definition;
        let namespace = self.live["metadata"]["namespace"]
            .as_str()
            .unwrap_or_default();
        if definition.ignores(namespace, &self.field) {
            return Present;
        }

        let evidence = match (
            definition.sync_status(namespace, object),
            self.old_and_new_tag_in(definition),
        ) {
            (Some("Synced"), _) if self.is_compared(definition, record.changed_at) => Present,
            (Some("OutOfSync"), _) if !self.field.was_out_of_sync => Absent(format!(
                "{owner}: {object} is OutOfSync; sync it by hand only if its diff is about other fields"
            )),

            (_, Some((true, false))) => {
                Absent(format!("{owner}: its values still have the old image"))
            }
            (Some("Synced"), _) => return unknown,
            _ if !direct.has_same_input || self.field.is_precaution => return unknown,
            _ if self.has_former_value() => Present,
            _ => Absent(format!(
                "{owner}: has received no commit since its last sync"
            )),
        };

        // A paused parent holds back a commit that changes the owner's own definition.
        let may_be_held_back = owners.iter().any(|it| {
            let parent = &it.definition.owner;
            !record.is_direct(parent)
                && parent.kind != GitOpsKind::ApplicationSet
                && !it.has_same_input
        });
        // The repository may have had such a value all along, as after `kubectl scale` and `start`.
        let is_left_to_user = !self.field.is_dangerous_to_revert();
        match evidence {
            Absent(why) if may_be_held_back || is_left_to_user => Unknown(why),
            other => other,
        }
    }

    /// Whether Argo CD has compared this field after the change.
    fn is_compared(&self, definition: &GitOpsDefinition, changed_at: Option<Timestamp>) -> bool {
        let compared_at = definition.object["status"]["reconciledAt"]
            .as_str()
            .and_then(|it| it.parse().ok());
        let rules = definition.object["spec"]["ignoreDifferences"].to_string();
        let mut names = self
            .field
            .pointer
            .split('/')
            .filter(|it| it.len() > "spec".len());
        changed_at.is_some() && compared_at > changed_at && !names.any(|it| rules.contains(it))
    }

    /// Whether the values of a HelmRelease have the old tag of the image, and the new one.
    fn old_and_new_tag_in(&self, definition: &GitOpsDefinition) -> Option<(bool, bool)> {
        let values = definition.object["spec"]
            .get("values")
            .filter(|_| self.field.role == FieldRole::Image)?
            .to_string();
        let has_tag = |image: &Value| {
            let image = image.as_str()?;
            let tag = image
                .strip_prefix(image_repository(image))?
                .strip_prefix(':')?;
            Some(values.contains(&format!("\"{tag}\"")) || values.contains(&format!("\"{image}\"")))
        };
        has_tag(&self.field.before).zip(has_tag(self.value()))
    }
}

/// The `subPath` and `subPathExpr` with which a workload mounts `claim` at `path`.
fn mounted_folder<'a>(workload: &'a Value, claim: &str, path: &str) -> Option<[&'a Value; 2]> {
    let spec = &workload["spec"]["template"]["spec"];
    let volume = array_items(&spec["volumes"])
        .find(|it| it["persistentVolumeClaim"]["claimName"] == claim)?;
    let mount = array_items(&spec["containers"])
        .flat_map(|it| array_items(&it["volumeMounts"]))
        .find(|it| it["name"] == volume["name"] && it["mountPath"] == path)?;
    Some([&mount["subPath"], &mount["subPathExpr"]])
}

/// The command that ends a state which is not meant to last: a stop, a suspended operator, or a second password.
#[must_use]
pub fn ending_command(name: &str, has_stop_record: bool, drifts: &[Drift]) -> Option<String> {
    let is_stopped = |it: &Drift| {
        (it.field.role == FieldRole::Replicas && *it.value() == 0)
            || (has_stop_record && it.live["spec"]["suspend"] == true)
    };
    let is_suspended =
        |it: &Drift| it.field.role == FieldRole::OperatorSuspension && *it.value() == true;
    let is_rotating =
        |it: &Drift| matches!(it.field.object.kind, AppliedKind::User(_)) && it.value().is_null();
    if drifts.iter().any(is_stopped) {
        Some(format!("start {name}"))
    } else if drifts.iter().any(is_suspended) {
        Some(format!("unsuspend {name}"))
    } else {
        drifts
            .iter()
            .any(is_rotating)
            .then(|| format!("password rotate {name} --finish"))
    }
}
