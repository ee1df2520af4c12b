//! Renames PVCs. Kubernetes cannot, so each is deleted and created again while its volume is
//! retained. Every change may be repeated.

use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use api::Api;
use api::writes::ResourceKind::{Claims, Volumes};
use api::writes::apply_merge_patch;
use api::writes::ownership::release_fields;
use api::writes::{ChangeFailure, apply_json_patch, create_object, delete_object, read_object};
use diagnose::manifests::helper::clone_claim_spec;
use diagnose::manifests::helper::requested_claim_size;
use plan::engine::decision::volume_move::{Binding, DISPOSABLE_ANNOTATION, FORMER_ANNOTATION};

const RETAIN: &str = "Retain";
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct ClaimBinder<'a> {
    pub api: &'a Api,
    pub namespace: &'a str,
}

/// The manifest of a PVC keeps them, and they cannot be changed. A PVC that names its volume is not
/// filled from them.
const DATA_SOURCE_FIELDS: [&str; 2] = ["dataSource", "dataSourceRef"];

impl ClaimBinder<'_> {
    /// `Null` if there is none.
    pub async fn read(&self, name: &str) -> Result<Value, ChangeFailure> {
        match read_object(self.api, Claims, self.namespace, name).await {
            Err(ChangeFailure::NotFound) => Ok(Value::Null),
            result => result,
        }
    }

    pub(crate) async fn read_binding(&self, name: &str) -> Result<Box<Binding>, ChangeFailure> {
        let claim = self.read(name).await?;
        let volume = claim["spec"]["volumeName"]
            .as_str()
            .ok_or_else(|| ChangeFailure::Rejected(format!("the PVC {name} has no volume")))?;
        let volume_spec = read_object(self.api, Volumes, "", volume).await?["spec"].take();
        let metadata = &claim["metadata"];
        let annotations = metadata["annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default()
            .into_iter()
            .filter(|it| !it.0.starts_with("pv.kubernetes.io/"));
        let (of_volume, of_name): (Map<_, _>, Map<_, _>) =
            annotations.partition(|it| it.0.starts_with("volume."));
        let mut spec = clone_claim_spec(&claim["spec"], None);
        for field in DATA_SOURCE_FIELDS
            .into_iter()
            .chain(["volumeAttributesClassName"])
        {
            if let Some(value) = claim["spec"].get(field) {
                spec[field] = value.clone();
            }
        }
        spec["storageClassName"] = json!(volume_spec["storageClassName"].as_str().unwrap_or(""));
        // After a failed expansion, a PVC requests more than its volume has.
        let capacity = json!({"resources": {"requests": volume_spec["capacity"]}});
        if requested_claim_size(&spec) > requested_claim_size(&capacity) {
            spec["resources"] = capacity["resources"].clone();
        }
        Ok(Box::new(Binding {
            name: name.to_owned(),
            volume: volume.to_owned(),
            reclaim_policy: volume_spec["persistentVolumeReclaimPolicy"]
                .as_str()
                .unwrap_or(RETAIN)
                .to_owned(),
            metadata: json!({"labels": metadata["labels"], "annotations": of_name, "ownerReferences": metadata["ownerReferences"]}),
            volume_annotations: of_volume.into(),
            spec,
        }))
    }

    pub async fn create(&self, metadata: &Value, spec: &Value) -> Result<(), ChangeFailure> {
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
        match create_object(self.api, Claims, self.namespace, &claim).await {
            Ok(_) | Err(ChangeFailure::AlreadyExists) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub async fn delete(&self, claim: &Value) -> Result<(), ChangeFailure> {
        let [name, uid] = ["name", "uid"].map(|it| claim["metadata"][it].as_str().unwrap_or(""));
        delete_object(self.api, Claims, self.namespace, name, uid).await?;
        self.await_claim(name, "a pod still uses it", |it| {
            it["metadata"]["uid"] != uid
        })
        .await
    }

    async fn await_claim(
        &self,
        name: &str,
        otherwise: &str,
        is_done: impl Fn(&Value) -> bool,
    ) -> Result<(), ChangeFailure> {
        let deadline = Instant::now() + CONTROLLER_TIMEOUT;
        while !self.api.is_dry_run() && !is_done(&self.read(name).await?) {
            if Instant::now() > deadline {
                return Err(ChangeFailure::Rejected(format!("PVC {name}: {otherwise}")));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub async fn annotate(&self, name: &str, annotations: &Value) -> Result<(), ChangeFailure> {
        let patch = json!({"metadata": {"annotations": annotations}});
        apply_merge_patch(self.api, Claims, self.namespace, name, &patch)
            .await
            .map(drop)
    }

    /// Lets a manifest take over the PVC, which must be bound. A failure does not keep the server
    /// down: at worst, a server-side apply reports a conflict.
    pub(crate) async fn disown(&self, name: &str) {
        Box::pin(release_fields(self.api, Claims, self.namespace, name, None)).await;
    }

    async fn patch_volume(
        &self,
        binding: &Binding,
        field: &str,
        value: Value,
    ) -> Result<(), ChangeFailure> {
        let patch = json!([{"op": "add", "path": format!("/spec/{field}"), "value": value}]);
        apply_json_patch(self.api, Volumes, "", &binding.volume, &patch)
            .await
            .map(drop)
    }

    async fn set_policy(&self, binding: &Binding, policy: &str) -> Result<(), ChangeFailure> {
        self.patch_volume(binding, "persistentVolumeReclaimPolicy", json!(policy))
            .await
    }

    /// Whether the PVC `name` has the volume.
    pub async fn has(&self, name: &str, binding: &Binding) -> Result<bool, ChangeFailure> {
        Ok(self.read(name).await?["spec"]["volumeName"] == binding.volume)
    }

    /// Whether a new pod could still get the volume through its original PVC.
    pub(crate) async fn is_mountable(&self, binding: &Binding) -> Result<bool, ChangeFailure> {
        let claim = self.read(&binding.name).await?;
        Ok(claim["spec"]["volumeName"] == binding.volume
            && claim["metadata"]["deletionTimestamp"].is_null())
    }

    /// Takes the volume from its PVC, and keeps it for the PVC `name`.
    pub async fn reserve(&self, binding: &Binding, name: &str) -> Result<(), ChangeFailure> {
        if self.has(name, binding).await? {
            return Ok(());
        }
        self.set_policy(binding, RETAIN).await?;
        let claim = self.read(&binding.name).await?;
        if claim["spec"]["volumeName"] == binding.volume {
            self.delete(&claim).await?;
        }
        let reference = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": self.namespace, "name": name});
        self.patch_volume(binding, "claimRef", reference).await
    }

    async fn bind(
        &self,
        binding: &Binding,
        name: &str,
        mut metadata: Value,
        policy: &str,
    ) -> Result<(), ChangeFailure> {
        self.reserve(binding, name).await?;
        let mut spec = binding.spec.clone();
        (metadata["name"], spec["volumeName"]) = (json!(name), json!(binding.volume));
        json_patch::merge(&mut metadata["annotations"], &binding.volume_annotations);
        self.create(&metadata, &spec).await?;
        // Without a change of the PVC, the controller often binds it only in its next round, after 15 s.
        for value in [Some(""), None] {
            sleep(POLL_INTERVAL).await;
            self.annotate(name, &json!({"kubectl-mariadb/binding": value}))
                .await?;
        }
        let is_bound = |it: &Value| {
            it["status"]["phase"] == "Bound"
                && it["spec"]["volumeName"] == binding.volume
                && it["metadata"]["deletionTimestamp"].is_null()
        };
        self.await_claim(
            name,
            &format!("it has not got the retained volume {}", binding.volume),
            is_bound,
        )
        .await?;
        self.disown(name).await;
        self.set_policy(binding, policy).await
    }

    /// Gives the name of the old PVC to the new volume.
    pub(crate) async fn exchange(
        &self,
        old: &Binding,
        new: &Binding,
        former_claim: &str,
        old_digest: Option<&str>,
    ) -> Result<(), ChangeFailure> {
        self.reserve(old, former_claim).await?;
        let policy = if old.reclaim_policy == RETAIN {
            RETAIN
        } else {
            &new.reclaim_policy
        };
        let mut new_with_source = new.clone();
        for field in DATA_SOURCE_FIELDS {
            new_with_source.spec[field] = old.spec[field].clone();
        }
        self.bind(&new_with_source, &old.name, old.metadata.clone(), policy)
            .await?;
        self.bind(
            old,
            former_claim,
            json!({"annotations": {FORMER_ANNOTATION: old.name, DISPOSABLE_ANNOTATION: old_digest}}),
            &old.reclaim_policy,
        )
        .await
    }

    /// Gives the volume its original PVC and policy again.
    pub async fn restore(&self, binding: &Binding) -> Result<(), ChangeFailure> {
        self.bind(
            binding,
            &binding.name,
            binding.metadata.clone(),
            &binding.reclaim_policy,
        )
        .await
    }
}
