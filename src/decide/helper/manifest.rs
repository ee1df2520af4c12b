//! The Job of a helper pod, created from the pod template of the StatefulSet.

use serde_json::{Value, json};
use uuid::Uuid;

use crate::model::grastate::Grastate;
use crate::model::kubernetes::{Owner, Pod, StatefulSet};
use crate::model::names::Ordinal;

use super::containers::{recoverer, small};
use super::variables::{for_paths, list, name_as, push};
use super::{Helper, HelperKind, StateChange};

/// The container of a helper pod that does the work.
pub const CONTAINER: &str = "helper";
/// Marks every helper pod and Job; the value is its kind. No Service, PodDisruptionBudget or StatefulSet selects by it.
pub const HELPER_LABEL: &str = "kubectl-mariadb/helper";
/// The StatefulSet that a helper belongs to.
pub const SET_LABEL: &str = "kubectl-mariadb/set";

/// How long a Job stays after its end, so that its log can be read.
const KEPT_SECONDS: u64 = 60;

/// Names of Jobs are limited to 63 characters, and their pods get five more.
const LONGEST_SET: usize = 40;

/// An empty directory instead of the data.
pub(super) const SCRATCH: &str = "kubectl-mariadb-scratch";

/// Keeps the pod running for exec; ends at once on SIGTERM.
const WAIT: &str = "trap 'exit 0' TERM INT; sleep \"$1\" & wait";

/// Writes `grastate.dat` if it still has the contents that were read, and prints the new ones.
const WRITE: &str = include_str!("write.sh");

/// Writes `gvwstate.dat`.
const FORM: &str = include_str!("form.sh");

/// Marks the data in a data directory as invalid, also while a server runs on it.
const RESET: &str = include_str!("reset.sh");

/// Prints the version of the server in an image. `$1`: the Galera library that is required; empty: none.
const TRY: &str = "[ -z \"$1\" ] || [ -e \"$1\" ] || echo \"kubectl-mariadb: missing: $1\"; for server in mariadbd mysqld /usr/sbin/mariadbd /opt/bitnami/mariadb/sbin/mariadbd /opt/bitnami/mariadb/sbin/mysqld; do \
                   command -v \"$server\" >/dev/null 2>&1 && exec \"$server\" --no-defaults --version; done; echo 'no server program is in the usual places'";

/// The Job of a helper, with the `spec` of its pod.
pub(super) fn helper_job(name: &str, kind: HelperKind, spec: &Value) -> Value {
    let labels =
        json!({HELPER_LABEL: kind.name(), "app.kubernetes.io/managed-by": "kubectl-mariadb"});
    let metadata = without_sidecars(labels, json!({}));
    let (labels, annotations) = (&metadata["labels"], &metadata["annotations"]);
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": name, "labels": labels, "annotations": annotations},
        "spec": {
            "parallelism": 1, "completions": 1, "backoffLimit": 0,
            // Also for a pod that is never scheduled: the deadline of the pod itself begins only on a node.
            "activeDeadlineSeconds": kind.lifetime().as_secs(),
            "ttlSecondsAfterFinished": KEPT_SECONDS,
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec},
        },
    })
}

/// `spec.template` of the StatefulSet, and the StatefulSet itself.
#[derive(Clone, Copy, Debug)]
pub struct Template<'a> {
    pub set: &'a StatefulSet,
    /// `spec.template` as the API server wrote it.
    pub template: &'a Value,
}

impl Template<'_> {
    /// A helper for one ordinal. `pod`: the pod of the ordinal, if there is one. `datadir`: as an earlier helper found it.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn helper(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        datadir: Option<&str>,
    ) -> Result<Helper, String> {
        let database = self.database()?;
        let image = self.image(database, pod);
        if kind == HelperKind::Recover {
            let datadir = datadir
                .ok_or("its data directory was not found, and recovery would use another one")?;
            let initial = self.initial(database, data_volume(database, datadir));
            return self.assembled(
                ordinal,
                kind,
                pod,
                &image,
                recoverer(database, &image, datadir),
                &initial,
            );
        }
        let command = json!([
            "sh",
            "-c",
            WAIT,
            "sh",
            kind.lifetime().as_secs().to_string()
        ]);
        let container = small(
            database,
            &image,
            &command,
            self.claimed(ordinal, kind, database),
            true,
        );
        self.assembled(ordinal, kind, pod, &image, container, &[])
    }

    /// A helper that makes `change` in the data directory of one ordinal.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn writer(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        change: &StateChange,
    ) -> Result<Helper, String> {
        let text =
            |state: &Option<Grastate>| state.as_ref().map(ToString::to_string).unwrap_or_default();
        let command = json!([
            "sh",
            "-c",
            WRITE,
            "write",
            datadir,
            text(&change.before),
            text(&change.after)
        ]);
        self.changer(ordinal, HelperKind::Write, pod, datadir, &command)
    }

    /// A helper that writes a `gvwstate.dat` that names only one member: with it, its server forms the primary component alone.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn former(&self, ordinal: Ordinal, datadir: &str, member: Uuid) -> Result<Helper, String> {
        let view = format!(
            "my_uuid: {member}\n#vwbeg\nview_id: 3 {member} 100\nbootstrap: 0\nmember: {member} 0\n#vwend"
        );
        let command = json!(["sh", "-c", FORM, "form", datadir, view]);
        self.changer(ordinal, HelperKind::Write, None, datadir, &command)
    }

    /// A helper that removes the position from the data directory of one ordinal.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn resetter(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
    ) -> Result<Helper, String> {
        let command = json!([
            "sh",
            "-c",
            RESET,
            "reset",
            datadir,
            Grastate::distrusted().to_string()
        ]);
        self.changer(ordinal, HelperKind::Reset, pod, datadir, &command)
    }

    /// A helper that starts `image` without any volume. `provider`: the path of the Galera library that it must have.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn trier(&self, image: &str, provider: Option<&str>) -> Result<Helper, String> {
        let (database, kind, ordinal) =
            (self.database()?, HelperKind::Try, Ordinal(self.set.start));
        let mut container = small(
            database,
            image,
            &json!(["sh", "-c", TRY, "try", provider.unwrap_or_default()]),
            Vec::new(),
            true,
        );
        if !database["imagePullPolicy"].is_null() {
            container["imagePullPolicy"] = database["imagePullPolicy"].clone();
        }
        let mut spec = self.pod_spec(None);
        spec["containers"] = json!([container]);
        Ok(self.unclaimed(ordinal, kind, image, &spec))
    }

    /// A helper that mounts no PVC, from the complete `spec` of a pod.
    pub(super) fn unclaimed(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        image: &str,
        spec: &Value,
    ) -> Helper {
        let mut spec = spec.clone();
        spec["activeDeadlineSeconds"] = json!(kind.lifetime().as_secs());
        let name = helper_name(&self.set.name, ordinal, kind);
        let containers = list(&spec["containers"]).chain(list(&spec["initContainers"]));
        let containers = containers
            .filter_map(|one| one["name"].as_str())
            .map(str::to_owned)
            .collect();
        let (job, image) = (self.job(&name, kind, &spec), image.to_owned());
        Helper {
            job,
            name,
            ordinal,
            kind,
            claims: Vec::new(),
            node: None,
            mounts: Vec::new(),
            image,
            containers,
        }
    }

    pub(super) fn changer(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        datadir: &str,
        command: &Value,
    ) -> Result<Helper, String> {
        let database = self.database()?;
        let image = self.image(database, pod);
        let on_data = |mount: &&Value| {
            mount["mountPath"]
                .as_str()
                .is_some_and(|path| is_under(datadir, path))
        };
        let data = self
            .claimed(ordinal, kind, database)
            .into_iter()
            .filter(on_data);
        // The keys of an encrypted database are needed to prepare a copy of it.
        let keys = self
            .configuration()
            .into_iter()
            .filter(|_| kind == HelperKind::Seed)
            .map(|(mount, _)| mount);
        let mounts = data.chain(keys).collect();
        let container = small(database, &image, command, mounts, false);
        self.assembled(ordinal, kind, pod, &image, container, &[])
    }

    pub(in crate::decide) fn database(&self) -> Result<&Value, String> {
        let name = self.set.layout.container.as_str();
        let database =
            list(&self.template["spec"]["containers"]).find(|container| container["name"] == name);
        database.ok_or_else(|| format!("the pod template has no container {name}"))
    }

    /// The files that Kubernetes mounts in the database container from objects: configuration, certificates and keys.
    pub(super) fn configuration(&self) -> Vec<(&Value, &Value)> {
        let is_one = |volume: &&Value| {
            ["configMap", "secret", "projected"]
                .iter()
                .any(|kind| !volume[*kind].is_null())
        };
        let volumes: Vec<&Value> = list(&self.template["spec"]["volumes"])
            .filter(is_one)
            .collect();
        let with_volume = |mount: &'_ Value| {
            volumes
                .iter()
                .find(|volume| volume["name"] == mount["name"])
                .copied()
        };
        let mounts = self
            .database()
            .ok()
            .into_iter()
            .flat_map(|database| list(&database["volumeMounts"]));
        mounts
            .filter_map(|mount| Some((mount, with_volume(mount)?)))
            .collect()
    }

    /// Mounts of the database container that are on PVCs.
    fn claimed<'a>(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        database: &'a Value,
    ) -> Vec<&'a Value> {
        let volumes = self.volumes(ordinal, kind);
        let on_claim = |mount: &&Value| {
            volumes
                .iter()
                .any(|volume| volume["name"] == mount["name"] && is_claim(volume))
        };
        list(&database["volumeMounts"]).filter(on_claim).collect()
    }

    /// The helper with its container, and its init containers.
    fn assembled(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        image: &str,
        mut container: Value,
        initial: &[Value],
    ) -> Result<Helper, String> {
        let (database, own) = (self.database()?, ordinal.pod(&self.set.name));
        if kind == HelperKind::Recover {
            name_as(&mut container, &own);
        } else {
            for_paths(&mut container, database, &own);
        }
        let initial: Vec<Value> = initial
            .iter()
            .cloned()
            .map(|mut one| {
                name_as(&mut one, &own);
                one
            })
            .collect();
        let claimed = self.claimed(ordinal, kind, database);
        let mounts: Vec<String> = claimed
            .iter()
            .filter_map(|mount| mount["mountPath"].as_str())
            .map(str::to_owned)
            .collect();
        let mut volumes = self.volumes(ordinal, kind);
        volumes.push(json!({"name": SCRATCH, "emptyDir": {}}));
        if mounts.is_empty() {
            return Err("its data is not on a PVC, so it was deleted with its pod".to_owned());
        }
        let mut spec = self.pod_spec(pod);
        let used: Vec<&str> = std::iter::once(&container)
            .chain(&initial)
            .flat_map(|container| list(&container["volumeMounts"]))
            .filter_map(|mount| mount["name"].as_str())
            .collect();
        let volumes: Vec<Value> = volumes
            .into_iter()
            .filter(|volume| {
                volume["name"]
                    .as_str()
                    .is_some_and(|name| used.contains(&name))
            })
            .collect();
        let claims = volumes.iter().filter_map(|volume| {
            Some((
                volume["persistentVolumeClaim"]["claimName"].as_str()?,
                volume,
            ))
        });
        let claims = claims
            .map(|(claim, volume)| (claim.to_owned(), is_written(&container, volume)))
            .collect();
        if kind == HelperKind::Recover {
            // Start scripts read the ordinal from it.
            spec["hostname"] = json!(own);
        }
        let containers = std::iter::once(&container)
            .chain(&initial)
            .filter_map(|one| one["name"].as_str())
            .map(str::to_owned);
        let containers = containers.collect();
        spec["containers"] = json!([container]);
        spec["initContainers"] = json!(initial);
        spec["volumes"] = json!(volumes);
        spec["activeDeadlineSeconds"] = json!(kind.lifetime().as_secs());
        let name = helper_name(&self.set.name, ordinal, kind);
        let node = pod.and_then(|pod| pod.node.clone());
        let image = image.to_owned();
        Ok(Helper {
            job: self.job(&name, kind, &spec),
            name,
            ordinal,
            kind,
            claims,
            node,
            mounts,
            image,
            containers,
        })
    }

    fn job(&self, name: &str, kind: HelperKind, spec: &Value) -> Value {
        let mut spec = spec.clone();
        // A trial start must fail where the start of a member would.
        if kind != HelperKind::Trial {
            add_temporary_folder(&mut spec);
        }

        let mut job = helper_job(name, kind, &spec);
        for metadata in ["/metadata", "/spec/template/metadata"] {
            if let Some(metadata) = job.pointer_mut(metadata) {
                metadata["labels"][SET_LABEL] = json!(shortened(&self.set.name));
                metadata["annotations"]["kubectl-mariadb/stateful-set"] = json!(self.set.name);
            }
        }
        // Not as controller: then it would be a member. The garbage collector deletes it with the StatefulSet.
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": self.set.name, "uid": self.set.uid});
        job["metadata"]["ownerReferences"] = json!([owner]);
        job
    }

    /// The fields of the pod template that a helper keeps: where it may run, and as which user. No affinity between pods, no probes.
    pub(in crate::decide) fn pod_spec(&self, pod: Option<&Pod>) -> Value {
        const KEPT: [&str; 8] = [
            "nodeSelector",
            "tolerations",
            "imagePullSecrets",
            "securityContext",
            "serviceAccountName",
            "priorityClassName",
            "runtimeClassName",
            "schedulerName",
        ];
        let from = &self.template["spec"];
        let mut spec = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 5,
        });
        for field in KEPT.into_iter().filter(|field| !from[*field].is_null()) {
            spec[field] = from[field].clone();
        }
        let node = pod.and_then(|pod| pod.node.as_deref());
        if let Some(node) = node {
            // By affinity, and not by `nodeName`, which bypasses the scheduler and so limits and taints (safety C2).
            let here = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
            spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [here]}}});
            if let Some(spec) = spec.as_object_mut() {
                spec.remove("nodeSelector");
            }
        } else if !from["affinity"]["nodeAffinity"].is_null() {
            spec["affinity"] = json!({"nodeAffinity": from["affinity"]["nodeAffinity"]});
        }
        spec
    }

    /// The image that the container of the ordinal actually ran, if its digest is known: a tag may mean another one by now.
    pub(super) fn image(&self, database: &Value, pod: Option<&Pod>) -> String {
        let container = pod.and_then(|pod| {
            pod.containers
                .iter()
                .find(|container| container.name == self.set.layout.container)
        });
        let id =
            container.map(|container| container.image_id.trim_start_matches("docker-pullable://"));
        // A digest without a name is only known to one node, and cannot be pulled.
        let by_digest = id.filter(|id| {
            id.split_once("@sha256:")
                .is_some_and(|(name, _)| !name.is_empty())
        });
        by_digest
            .or(database["image"].as_str())
            .unwrap_or_default()
            .to_owned()
    }

    /// The volumes of the pod of this ordinal. For a helper that only reads, PVCs are read-only.
    fn volumes(&self, ordinal: Ordinal, kind: HelperKind) -> Vec<Value> {
        let read_only = kind == HelperKind::Inspect;
        let of_template = self.set.claim_templates.iter().map(|template| {
            let claim = format!("{template}-{}", ordinal.pod(&self.set.name));
            json!({"name": template, "persistentVolumeClaim": {"claimName": claim, "readOnly": read_only}})
        });
        let named = |volume: &&Value| {
            !self
                .set
                .claim_templates
                .iter()
                .any(|template| volume["name"] == template.as_str())
        };
        let of_pod = list(&self.template["spec"]["volumes"])
            .filter(named)
            .map(|volume| {
                let mut volume = volume.clone();
                if is_claim(&volume) && read_only {
                    volume["persistentVolumeClaim"]["readOnly"] = json!(true);
                }
                without_token(&mut volume);
                volume
            });
        of_template.chain(of_pod).collect()
    }

    /// Init containers that prepare what the database container reads from a volume of the pod itself, such as a rendered
    /// configuration. They may write there, but to no PVC. Instead of the data (`data`: its volume) they get an empty directory:
    /// many change its owner, which must not fail, and must not happen to the data.
    pub(super) fn initial(&self, database: &Value, data: Option<&Value>) -> Vec<Value> {
        let own: Vec<&Value> = list(&self.template["spec"]["volumes"])
            .filter(|volume| !volume["emptyDir"].is_null())
            .collect();
        let shares = |container: &&Value, with: &Value| {
            list(&container["volumeMounts"]).any(|mount| {
                own.iter().any(|volume| volume["name"] == mount["name"])
                    && mounts(with, &mount["name"])
            })
        };
        // That of mariadb-operator gets every volume of the server, but requires a token, and writes only to a PVC.
        let is_operated = self.set.owner.as_ref().and_then(Owner::operator).is_some();
        list(&self.template["spec"]["initContainers"])
            .filter(|container| !(is_operated && container["name"] == "init"))
            .filter(|container| {
                container["restartPolicy"] != "Always" && shares(container, database)
            })
            .map(|container| {
                let mut container = container.clone();
                let claims = |name: &Value| {
                    self.set
                        .claim_templates
                        .iter()
                        .any(|template| name == template.as_str())
                };
                let volumes = &self.template["spec"]["volumes"];
                for mount in container["volumeMounts"]
                    .as_array_mut()
                    .into_iter()
                    .flatten()
                {
                    let named = list(volumes)
                        .any(|volume| volume["name"] == mount["name"] && is_claim(volume));
                    if data == Some(&mount["name"]) {
                        mount["name"] = json!(SCRATCH);
                    } else if named || claims(&mount["name"]) {
                        mount["readOnly"] = json!(true);
                    }
                }
                container
            })
            .collect()
    }
}

/// The metadata of a pod into which no service mesh injects a sidecar, with which it would never end.
#[must_use]
pub fn without_sidecars(mut labels: Value, mut annotations: Value) -> Value {
    labels["sidecar.istio.io/inject"] = json!("false");
    labels["kuma.io/sidecar-injection"] = json!("disabled");
    annotations["sidecar.istio.io/inject"] = json!("false");
    annotations["linkerd.io/inject"] = json!("disabled");
    annotations["consul.hashicorp.com/connect-inject"] = json!("false");
    json!({"labels": labels, "annotations": annotations})
}

/// Mounts an empty volume at `/tmp` of the helper container, unless it has one. The container
/// inherits `readOnlyRootFilesystem`, and InnoDB does not start without temporary files.
fn add_temporary_folder(spec: &mut Value) {
    const VOLUME: &str = "kubectl-mariadb-tmp";
    let mounts = &mut spec["containers"][0]["volumeMounts"];
    if list(mounts).any(|mount| matches!(mount["mountPath"].as_str(), Some("/tmp" | "/tmp/"))) {
        return;
    }

    push(mounts, json!({"name": VOLUME, "mountPath": "/tmp"}));
    push(
        &mut spec["volumes"],
        json!({"name": VOLUME, "emptyDir": {}}),
    );
}

/// The name of the volume that holds the data directory.
pub(super) fn data_volume<'a>(database: &'a Value, datadir: &str) -> Option<&'a Value> {
    let over = list(&database["volumeMounts"]).filter(|mount| {
        mount["mountPath"]
            .as_str()
            .is_some_and(|path| is_under(datadir, path))
    });
    over.max_by_key(|mount| mount["mountPath"].as_str().map_or(0, str::len))
        .map(|mount| &mount["name"])
}

/// mariadb-operator mounts its token itself, whatever `automountServiceAccountToken` says.
pub(super) fn without_token(volume: &mut Value) {
    if let Some(sources) = volume
        .pointer_mut("/projected/sources")
        .and_then(Value::as_array_mut)
    {
        sources.retain(|source| source["serviceAccountToken"].is_null());
    }
}

fn is_written(container: &Value, volume: &Value) -> bool {
    volume["persistentVolumeClaim"]["readOnly"] != json!(true)
        && list(&container["volumeMounts"])
            .any(|mount| mount["name"] == volume["name"] && mount["readOnly"] != json!(true))
}

fn mounts(container: &Value, name: &Value) -> bool {
    list(&container["volumeMounts"]).any(|mount| mount["name"] == *name)
}

/// Whether a directory is `folder` or inside of it.
fn is_under(directory: &str, folder: &str) -> bool {
    std::path::Path::new(directory).starts_with(folder)
}

pub(super) fn is_claim(volume: &Value) -> bool {
    !volume["persistentVolumeClaim"].is_null()
}

/// The same name in every run, so that a second run finds the Job of the first. No pod of a StatefulSet has such a name (`SET-N`).
fn helper_name(set: &str, ordinal: Ordinal, kind: HelperKind) -> String {
    format!("{}-{}", ordinal.pod(shortened(set)), kind.name())
}

/// Selects every helper pod of a StatefulSet.
#[must_use]
pub fn selector(set: &str) -> String {
    format!("{SET_LABEL}={}", shortened(set))
}

fn shortened(set: &str) -> &str {
    let end = set
        .char_indices()
        .map(|(at, _)| at)
        .nth(LONGEST_SET)
        .unwrap_or(set.len());
    set[..end].trim_end_matches(['-', '.'])
}
