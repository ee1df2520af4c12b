//! An object of Argo CD or Flux: what it applies, and the patches that pause and resume it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::record::{AppliedObject, Pause, TrackedField, digest};
use super::{GitOpsKind, GitOpsOwner};
use crate::kubernetes::json::items;

/// A parent Kustomization removes the fields of every manager whose name begins with `kubectl`.
pub const PAUSE_FIELD_MANAGER: &str = "flux-client-side-apply";
const MARK_ANNOTATION: &str = "kubectl-mariadb/pause";
const MARK_POINTER: &str = "/metadata/annotations/kubectl-mariadb~1pause";
const EXEMPTIONS: &str = "ignoreApplicationDifferences";

/// Several clusters can share an owner. The last one to leave resumes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseMark {
    /// Each as `NAMESPACE/NAME`.
    pub clusters: BTreeSet<String>,
    pub before: Value,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitOpsDefinition {
    pub owner: GitOpsOwner,
    pub object: Value,
}

impl GitOpsKind {
    /// The merge patch that sets the field which turns syncing on and off.
    #[must_use]
    pub fn switch_patch(self, value: &Value) -> Value {
        match self {
            Self::Application => json!({"spec": {"syncPolicy": {"automated": value}}}),
            Self::ApplicationSet => json!({"spec": {EXEMPTIONS: value}}),
            Self::Kustomization | Self::HelmRelease => json!({"spec": {"suspend": value}}),
        }
    }
}

impl GitOpsDefinition {
    /// Whether a sync deletes `live` and creates it again, if its manifest differs in an immutable field.
    #[must_use]
    pub fn would_recreate(&self, live: &Value) -> bool {
        let (spec, metadata) = (&self.object["spec"], &live["metadata"]);
        let is_marked = |marks: &str| {
            metadata[marks]["kustomize.toolkit.fluxcd.io/force"]
                .as_str()
                .is_some_and(|it| it.eq_ignore_ascii_case("enabled"))
        };
        let sync_options = [
            &spec["syncPolicy"]["syncOptions"],
            &metadata["annotations"]["argocd.argoproj.io/sync-options"],
        ];
        spec["force"] == true
            || is_marked("labels")
            || is_marked("annotations")
            || sync_options
                .iter()
                .any(|it| it.to_string().contains("Force=true"))
    }

    #[must_use]
    pub fn switch(&self) -> &Value {
        let spec = &self.object["spec"];
        match self.owner.kind {
            GitOpsKind::Application => &spec["syncPolicy"]["automated"],
            GitOpsKind::ApplicationSet => &spec[EXEMPTIONS],
            GitOpsKind::Kustomization | GitOpsKind::HelmRelease => &spec["suspend"],
        }
    }

    /// Whether it applies its objects without being asked to.
    #[must_use]
    pub fn is_active(&self) -> bool {
        match self.owner.kind {
            GitOpsKind::Application => {
                self.switch().is_object() && self.switch()["enabled"] != false
            }
            GitOpsKind::ApplicationSet => true,
            GitOpsKind::Kustomization | GitOpsKind::HelmRelease => *self.switch() != true,
        }
    }

    /// Whether a sync is under way or due. A pause does not end one.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        let status = &self.object["status"];
        if !self.owner.kind.is_flux() {
            return self.object["operation"].is_object();
        }
        let is_due = self.is_active()
            && status
                .get("observedGeneration")
                .is_some_and(|it| *it != self.object["metadata"]["generation"]);
        let has = |kind: &str, reason: &str| {
            items(&status["conditions"])
                .iter()
                .any(|it| it["type"] == kind && it["reason"] == reason)
        };
        // Health checks follow the apply.
        is_due || (has("Reconciling", "Progressing") && !has("Healthy", "Progressing"))
    }

    /// The number of the newest Helm release that a HelmRelease has made.
    #[must_use]
    pub fn last_release(&self) -> Option<u64> {
        let history = items(&self.object["status"]["history"]).iter();
        history
            .filter_map(|it| it["version"].as_u64())
            .max()
            .filter(|_| self.owner.kind == GitOpsKind::HelmRelease)
    }

    /// Whether a HelmRelease has applied nothing since `release`. Without drift detection, it applies
    /// only when its chart or its values change.
    #[must_use]
    pub fn rests_at_release(&self, release: u64) -> bool {
        self.last_release() == Some(release)
            && self.object["spec"]["driftDetection"]["mode"] != "enabled"
    }

    /// Why it has not applied its newest commit.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        let is_failure = |it: &&Value| {
            it["type"] == "ComparisonError"
                || (it["type"] == "Ready"
                    && it["status"] == "False"
                    && it["reason"] != "HealthCheckFailed")
        };
        items(&self.object["status"]["conditions"])
            .iter()
            .find(is_failure)?["message"]
            .as_str()?
            .lines()
            .next()
    }

    /// The mark of this program's pause. One that a user has ended does not count.
    #[must_use]
    pub fn mark(&self) -> Option<PauseMark> {
        let text = self.object.pointer(MARK_POINTER)?.as_str()?;
        serde_json::from_str(text)
            .ok()
            .filter(|_| !self.has_left_pause())
    }

    /// Whether it runs, or has run and was then suspended by a user.
    #[must_use]
    pub fn has_left_pause(&self) -> bool {
        self.is_active()
            || (self.suspending_managers().next().is_some()
                && self
                    .suspending_managers()
                    .all(|it| it != PAUSE_FIELD_MANAGER))
    }

    /// The switch as it is without this program's pauses.
    #[must_use]
    pub fn unpaused_switch(&self) -> Value {
        self.mark()
            .map_or_else(|| self.switch().clone(), |mark| mark.before)
    }

    /// The object that would end a pause of this one.
    #[must_use]
    pub fn reverting_parent(&self) -> Option<GitOpsOwner> {
        let metadata = &self.object["metadata"];
        let is_reverted = match self.owner.kind {
            GitOpsKind::Application => self.is_active() || self.mark().is_some(),
            // A list is applied as a whole.
            GitOpsKind::ApplicationSet => self.switch().as_array().is_some_and(|rules| {
                rules.is_empty() || rules.iter().any(|it| it["jsonPointers"][1] != MARK_POINTER)
            }),
            GitOpsKind::Kustomization | GitOpsKind::HelmRelease => {
                self.unpaused_switch() == false
                    || self
                        .suspending_managers()
                        .any(|it| it.starts_with("kubectl"))
            }
        };
        let generator = items(&metadata["ownerReferences"])
            .iter()
            .find(|it| it["kind"] == "ApplicationSet");
        let parent = match generator {
            Some(set) => GitOpsOwner {
                kind: GitOpsKind::ApplicationSet,
                namespace: self.owner.namespace.clone(),
                name: set["name"].as_str()?.to_owned(),
            },
            None => GitOpsOwner::of_object(&self.object)?,
        };
        is_reverted.then_some(parent)
    }

    fn suspending_managers(&self) -> impl Iterator<Item = &str> {
        items(&self.object["metadata"]["managedFields"])
            .iter()
            .filter(|it| it["fieldsV1"]["f:spec"]["f:suspend"].is_object())
            .filter_map(|it| it["manager"].as_str())
    }

    /// The value of the switch during `pause`.
    #[must_use]
    pub fn paused_switch(&self, pause: &Pause) -> Value {
        match exemption(pause) {
            Some(rule) if items(self.switch()).contains(&rule) => self.switch().clone(),
            Some(rule) => [items(self.switch()), &[rule]].concat().into(),
            None if self.owner.kind.is_flux() => true.into(),
            None => Value::Null,
        }
    }

    /// The merge patch that pauses it for `cluster`. `None` if that is done.
    #[must_use]
    pub fn pause_patch(&self, pause: &Pause, cluster: &str) -> Option<Value> {
        if self.has_left_pause() && !self.is_active() {
            return None;
        }
        let mark = pause.application.is_none().then(|| {
            let before = if self.is_active() {
                self.switch()
            } else {
                &pause.before
            };
            let mut mark = self.mark().unwrap_or_else(|| PauseMark {
                clusters: BTreeSet::new(),
                before: before.clone(),
            });
            mark.clusters.insert(cluster.to_owned());
            mark
        });
        self.patch(&self.paused_switch(pause), mark.as_ref())
    }

    /// The merge patch that ends `pause`, or leaves it to `other_clusters`. `None` if that is done.
    #[must_use]
    pub fn resume_patch(&self, pause: &Pause, other_clusters: &BTreeSet<String>) -> Option<Value> {
        if let Some(rule) = exemption(pause) {
            let rest: Vec<_> = items(self.switch())
                .iter()
                .filter(|it| **it != rule)
                .collect();
            let is_absent = rest.is_empty() && pause.before != json!([]);
            return self.patch(&json!((!is_absent).then_some(rest)), None);
        }
        match self.mark() {
            Some(mark) if other_clusters.is_empty() => self.patch(&mark.before, None),
            Some(mark) => self.patch(
                self.switch(),
                Some(&PauseMark {
                    clusters: other_clusters.clone(),
                    ..mark
                }),
            ),
            None if self.has_left_pause() => self.patch(self.switch(), None),
            None => self.patch(&pause.before, None),
        }
    }

    fn patch(&self, switch: &Value, mark: Option<&PauseMark>) -> Option<Value> {
        let mark = json!(mark.map(|it| json!(it).to_string()));
        let metadata = &self.object["metadata"];
        if self.switch() == switch && metadata["annotations"][MARK_ANNOTATION] == mark {
            return None;
        }
        let mut patch = self.owner.kind.switch_patch(switch);
        patch["metadata"] = json!({"resourceVersion": metadata["resourceVersion"], "annotations": {MARK_ANNOTATION: mark}});
        Some(patch)
    }

    /// Identifies what it applies: for a Kustomization the last commit that it applied, otherwise the
    /// newest input. `None` if values come from elsewhere, too.
    #[must_use]
    pub fn revision(&self) -> Option<String> {
        let (spec, status) = (&self.object["spec"], &self.object["status"]);
        match self.owner.kind {
            GitOpsKind::Application => status["sync"]
                .get("revisions")
                .or(status["sync"].get("revision"))
                .map(|commits| digest(&json!([commits, spec["source"], spec["sources"]]))),
            GitOpsKind::ApplicationSet => None,
            GitOpsKind::Kustomization => status["lastAppliedRevision"]
                .as_str()
                .filter(|_| spec["postBuild"].is_null())
                .map(str::to_owned),
            GitOpsKind::HelmRelease => {
                let is_closed = spec["valuesFrom"].is_null()
                    && spec["chart"]["spec"]["sourceRef"]["kind"] == "HelmRepository";
                is_closed.then(|| {
                    digest(&json!(
                        ["chart", "values", "postRenderers"].map(|it| &spec[it])
                    ))
                })
            }
        }
    }

    /// The kind and name of each object that it applies, as far as its status lists them.
    #[must_use]
    pub fn inventory(&self) -> Vec<(&str, &str)> {
        let status = &self.object["status"];
        let of_argo = items(&status["resources"])
            .iter()
            .filter_map(|it| it["kind"].as_str().zip(it["name"].as_str()));
        // An id is NAMESPACE_NAME_GROUP_KIND.
        let of_flux = items(&status["inventory"]["entries"])
            .iter()
            .filter_map(|it| {
                let id = it["id"].as_str()?;
                id.rsplit('_').next().zip(id.split('_').nth(1))
            });
        of_argo.chain(of_flux).collect()
    }

    /// Argo CD's last comparison of an object with the repository.
    #[must_use]
    pub fn sync_status(&self, namespace: &str, object: &AppliedObject) -> Option<&str> {
        items(&self.object["status"]["resources"])
            .iter()
            .find(|it| {
                it["kind"] == object.kind.to_string()
                    && it["name"] == object.name
                    && it["namespace"] == namespace
            })?["status"]
            .as_str()
    }

    /// Whether Argo CD's last sync was of the newest commit.
    #[must_use]
    pub fn has_synced_newest_commit(&self) -> bool {
        let status = &self.object["status"];
        ["revision", "revisions"].into_iter().any(|key| {
            status["sync"].get(key) == Some(&status["operationState"]["syncResult"][key])
        })
    }

    /// Whether a sync leaves `field` as it is.
    #[must_use]
    pub fn ignores(&self, namespace: &str, field: &TrackedField) -> bool {
        let spec = &self.object["spec"];
        let covers = |pointers: &Value| {
            items(pointers)
                .iter()
                .filter_map(Value::as_str)
                .any(|it| format!("{}/", field.pointer).starts_with(&format!("{it}/")))
        };
        let group = field.object.kind.api_group();
        let selects = |target: &Value| {
            let names = [
                ("group", group),
                ("kind", &*field.object.kind.to_string()),
                ("name", &field.object.name),
                ("namespace", namespace),
            ]
            .into_iter()
            .all(|(key, value)| target[key].is_null() || target[key] == value);
            names && target["labelSelector"].is_null() && target["annotationSelector"].is_null()
        };
        let respects_rules = items(&spec["syncPolicy"]["syncOptions"])
            .contains(&json!("RespectIgnoreDifferences=true"));

        items(&spec["ignore"])
            .iter()
            .any(|it| selects(&it["target"]) && covers(&it["paths"]))
            || items(&spec["ignoreDifferences"]).iter().any(|it| {
                respects_rules
                    && it["group"].as_str().unwrap_or_default() == group
                    && selects(it)
                    && covers(&it["jsonPointers"])
            })
    }
}

/// The rule that keeps an ApplicationSet from ending the pause of one Application.
fn exemption(pause: &Pause) -> Option<Value> {
    let application = pause.application.as_ref()?;
    Some(
        json!({"name": application.name, "jsonPointers": ["/spec/syncPolicy/automated", MARK_POINTER]}),
    )
}
