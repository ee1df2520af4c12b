//! The Job of a helper pod, created from the pod template of the StatefulSet.

pub(super) mod pod_spec;

use k8s_openapi::api::batch::v1::{Job, JobSpec};
use serde_json::{Value, json};
use uuid::Uuid;

use model::containers::image_profile::with_image_lists;
use model::galera::grastate::Grastate;
use model::kubernetes::{Pod, Workload};
use model::names::Ordinal;

use super::containers::{container_with_small_limits, wsrep_recover_container};
use super::variables::{array_items, copy_sub_path_variables, push_item, set_pod_name_variables};
use super::{GrastateChange, Helper, HelperKind, PodTemplateError};

/// The name of the main container of a helper pod.
pub const HELPER_CONTAINER_NAME: &str = "helper";
/// The label of every helper pod and Job, with the helper's kind as its value. No Service,
/// PodDisruptionBudget or StatefulSet selects by it.
pub const HELPER_LABEL: &str = "kubectl-mariadb/helper";
/// The label that names the StatefulSet that a helper belongs to.
pub const STATEFUL_SET_LABEL: &str = "kubectl-mariadb/set";

/// How long a finished Job is kept, so that its log can be read.
const FINISHED_JOB_TTL_SECONDS: i32 = 60;

/// How much of a StatefulSet's name is used in helper names. Job names are limited to 63
/// characters, and their pods get five more.
const MAX_STATEFUL_SET_NAME_LENGTH: usize = 40;

/// The name of the `emptyDir` volume that init containers get instead of the data volume.
pub(super) const SCRATCH_VOLUME: &str = "kubectl-mariadb-scratch";

/// The script that keeps a pod running for exec. It exits at once on SIGTERM.
pub(super) const SLEEP_SCRIPT: &str = "trap 'exit 0' TERM INT; sleep \"$1\" & wait";

/// The script that rewrites `grastate.dat` and prints the result. It refuses if the file does not
/// have the expected old contents.
const WRITE_GRASTATE_SCRIPT: &str = include_str!("write.sh");

const WRITE_GVWSTATE_SCRIPT: &str = include_str!("form.sh");

/// The script that marks a data directory as invalid, even while a server runs on it.
const RESET_POSITION_SCRIPT: &str = include_str!("reset.sh");

const CHECK_IMAGE_SCRIPT: &str = include_str!("check_image.sh");

/// Builds the Job manifest of a helper from the `spec` of its pod.
pub(super) fn helper_job(
    name: &str,
    kind: HelperKind,
    spec: &Value,
    set: Option<&Workload>,
) -> Value {
    let labels =
        json!({HELPER_LABEL: kind.name(), "app.kubernetes.io/managed-by": "kubectl-mariadb"});
    let metadata = metadata_without_sidecars(labels, json!({}));

    let job_spec = JobSpec {
        parallelism: Some(1),
        completions: Some(1),
        backoff_limit: Some(0),
        // This also covers a pod that is never scheduled: the pod's own deadline starts only on
        // a node.
        active_deadline_seconds: Some(kind.max_lifetime().as_secs().cast_signed()),
        ttl_seconds_after_finished: Some(FINISHED_JOB_TTL_SECONDS),
        ..Default::default()
    };
    let mut job = json!(Job {
        spec: Some(job_spec),
        ..Default::default()
    });
    job["spec"]["template"] = json!({"metadata": metadata, "spec": spec});
    job["metadata"] = metadata;
    job["metadata"]["name"] = json!(name);
    super::admission::adapt_job(&mut job, set);
    job
}

/// Builds helper pods from the pod template of a StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct HelperBuilder<'a> {
    pub set: &'a Workload,
    /// The StatefulSet's `spec.template`, as the API server returned it.
    pub pod_template: &'a Value,
}

impl HelperBuilder<'_> {
    /// Builds a helper that reads the volume of the member `ordinal`, purges its binary logs or
    /// recovers its Galera position, depending on `kind`. `pod` is the member's pod, if any.
    /// `datadir` is the path of the data directory, if already known.
    pub fn volume_helper(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        datadir: Option<&str>,
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let image = self.member_image(database, pod);

        if kind == HelperKind::RecoverPosition {
            // The template can have another series than the pod whose server has written last.
            let mut containers = pod.into_iter().flat_map(|pod| &pod.containers);
            let image = containers
                .find(|container| container.name == self.set.pod_layout.server_container)
                .filter(|container| container.has_run() && container.image_by_digest().is_none())
                .map_or(image, |container| container.image.clone());
            let datadir = datadir.ok_or(PodTemplateError::UnknownDatadir)?;
            let init_containers =
                self.required_init_containers(database, data_volume_name(database, datadir));
            return self.assemble_helper(
                ordinal,
                kind,
                pod,
                &image,
                wsrep_recover_container(database, &image, datadir),
                &init_containers,
            );
        }

        let command = json!([
            "sh",
            "-c",
            SLEEP_SCRIPT,
            "sh",
            kind.max_run_time().as_secs().to_string()
        ]);
        let container = container_with_small_limits(
            database,
            &image,
            &command,
            self.pvc_mounts(ordinal, kind, database),
            kind != HelperKind::PurgeBinlogs,
        );

        self.assemble_helper(ordinal, kind, pod, &image, container, &[])
    }

    /// Builds a helper that applies `change` to the `grastate.dat` of one ordinal.
    pub fn write_grastate_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        change: &GrastateChange,
    ) -> Result<Helper, PodTemplateError> {
        let text =
            |state: &Option<Grastate>| state.as_ref().map(ToString::to_string).unwrap_or_default();
        let command = json!([
            "sh",
            "-c",
            WRITE_GRASTATE_SCRIPT,
            "write",
            datadir,
            text(&change.before),
            text(&change.after)
        ]);
        self.data_writing_helper(ordinal, HelperKind::WriteStateFile, pod, datadir, &command)
    }

    /// Builds a helper that writes a `gvwstate.dat` with only one member, so that its server forms
    /// the primary component alone.
    pub fn write_gvwstate_helper(
        &self,
        ordinal: Ordinal,
        datadir: &str,
        member: Uuid,
    ) -> Result<Helper, PodTemplateError> {
        let view = format!(
            "my_uuid: {member}\n#vwbeg\nview_id: 3 {member} 100\nbootstrap: 0\nmember: {member} 0\n#vwend"
        );
        let command = json!(["sh", "-c", WRITE_GVWSTATE_SCRIPT, "form", datadir, view]);
        self.data_writing_helper(ordinal, HelperKind::WriteStateFile, None, datadir, &command)
    }

    /// Builds a helper that removes a file from a PVC of one ordinal.
    pub fn remove_file_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        path: &str,
    ) -> Result<Helper, PodTemplateError> {
        // Without `gvwstate.dat`, the seqno of a killed server would pass for that of a graceful stop.
        let script = r#"state=${1%/gvwstate.dat}/grastate.dat
if [ -e "$1" ] && grep -qs '^seqno: *[0-9]' "$state"; then sed -i 's/^seqno:.*/seqno:   -1/' "$state" && sync "$state" || exit; fi
rm -f "$1" && sync "${1%/*}" && echo 'kubectl-mariadb: changed'"#;
        self.data_writing_helper(
            ordinal,
            HelperKind::WriteStateFile,
            pod,
            path,
            &json!(["sh", "-c", script, "remove", path]),
        )
    }

    /// Builds a helper that writes the option file with which a server starts read-only.
    pub fn start_mark_helper(
        &self,
        ordinal: Ordinal,
        pod: &Pod,
        datadir: &str,
    ) -> Result<Helper, PodTemplateError> {
        let script = format!(
            "datadir=$1\n{}add_start_mark && echo 'kubectl-mariadb: changed'",
            super::START_MARK_SHELL_FUNCTIONS
        );
        let command = json!(["sh", "-c", script, "mark", datadir]);
        self.data_writing_helper(
            ordinal,
            HelperKind::WriteStateFile,
            Some(pod),
            datadir,
            &command,
        )
    }

    /// Builds a helper that removes the position from the data directory of one ordinal.
    pub fn reset_position_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
    ) -> Result<Helper, PodTemplateError> {
        let command = json!([
            "sh",
            "-c",
            RESET_POSITION_SCRIPT,
            "reset",
            datadir,
            Grastate::forcing_sst().to_string()
        ]);
        self.data_writing_helper(ordinal, HelperKind::ResetPosition, pod, datadir, &command)
    }

    /// Builds a helper that starts `image` without the volumes of the cluster. `provider` is the
    /// path of the Galera library that the image must contain.
    pub fn image_test_helper(
        &self,
        image: &str,
        provider: Option<&str>,
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let kind = HelperKind::CheckImage;
        let ordinal = self.set.first_ordinal();
        let mut container = container_with_small_limits(
            database,
            image,
            &json!([
                "sh",
                "-c",
                with_image_lists(CHECK_IMAGE_SCRIPT),
                "try",
                provider.unwrap_or_default()
            ]),
            Vec::new(),
            true,
        );
        if !database["imagePullPolicy"].is_null() {
            container["imagePullPolicy"] = database["imagePullPolicy"].clone();
        }

        let mut spec = self.base_pod_spec(None);
        if provider.is_some() {
            container["volumeMounts"] = json!([{"name": "work", "mountPath": "/kubectl-mariadb"}]);
            spec["volumes"] = json!([{"name": "work", "emptyDir": {}}]);
        }
        spec["containers"] = json!([container]);
        Ok(self.helper_from_spec(ordinal, kind, image, &spec))
    }

    /// Builds a helper from the complete `spec` of a pod. Its list of PVCs is left empty.
    #[must_use]
    pub fn helper_from_spec(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        image: &str,
        spec: &Value,
    ) -> Helper {
        let mut spec = spec.clone();
        spec["activeDeadlineSeconds"] = json!(kind.max_lifetime().as_secs());

        let name = helper_name(&self.set.name, ordinal, kind);
        let containers =
            array_items(&spec["containers"]).chain(array_items(&spec["initContainers"]));
        let container_names = containers
            .filter_map(|container| container["name"].as_str())
            .map(str::to_owned)
            .collect();
        let job_manifest = self.job_owned_by_stateful_set(&name, kind, &spec);
        let image = image.to_owned();

        Helper {
            job_manifest,
            name,
            ordinal,
            kind,
            pvc_names_and_writability: Vec::new(),
            required_node: None,
            mount_paths: Vec::new(),
            image,
            container_names,
        }
    }

    /// Builds a helper that runs `command` with the data volume of one ordinal mounted writable.
    pub(super) fn data_writing_helper(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        datadir: &str,
        command: &Value,
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let image = self.member_image(database, pod);

        let holds_datadir = |mount: &&Value| {
            mount["mountPath"]
                .as_str()
                .is_some_and(|path| is_inside_folder(datadir, path))
        };
        let data = self
            .pvc_mounts(ordinal, kind, database)
            .into_iter()
            .filter(holds_datadir);

        // The keys of an encrypted database are needed to prepare a copy of it.
        let keys = self
            .configuration_mounts_and_volumes()
            .into_iter()
            .filter(|_| kind == HelperKind::ReceiveCopy)
            .map(|(mount, _)| mount);
        let mounts = data.chain(keys).collect();

        let container = container_with_small_limits(database, &image, command, mounts, false);
        self.assemble_helper(ordinal, kind, pod, &image, container, &[])
    }

    pub fn database_container(&self) -> Result<&Value, PodTemplateError> {
        let name = self.set.pod_layout.server_container.as_str();
        let database = array_items(&self.pod_template["spec"]["containers"])
            .find(|container| container["name"] == name);
        database.ok_or_else(|| PodTemplateError::MissingContainer(name.to_owned()))
    }

    /// The mounts of the database container that come from ConfigMaps, Secrets or projected
    /// volumes, each with its volume. They hold configuration, certificates and keys.
    pub(super) fn configuration_mounts_and_volumes(&self) -> Vec<(&Value, &Value)> {
        let volume_of = |mount: &'_ Value| {
            let mut volumes = array_items(&self.pod_template["spec"]["volumes"]);
            let volume = volumes.find(|it| it["name"] == mount["name"])?;
            let has = |kind: &str| !volume[kind].is_null();
            let is_time_zone = has("hostPath") && mount["mountPath"] == "/etc/localtime";
            (is_time_zone || ["configMap", "secret", "projected"].into_iter().any(has))
                .then_some(volume)
        };

        let mounts = self
            .database_container()
            .ok()
            .into_iter()
            .flat_map(|database| array_items(&database["volumeMounts"]));
        mounts
            .filter_map(|mount| Some((mount, volume_of(mount)?)))
            .collect()
    }

    /// Mounts of the database container that are on PVCs.
    fn pvc_mounts<'a>(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        database: &'a Value,
    ) -> Vec<&'a Value> {
        let volumes = self.member_volumes(ordinal, kind);
        let is_on_claim = |mount: &&Value| {
            volumes
                .iter()
                .any(|volume| volume["name"] == mount["name"] && is_claim_volume(volume))
        };
        array_items(&database["volumeMounts"])
            .filter(is_on_claim)
            .collect()
    }

    /// Builds a helper for one ordinal from its main container and its init containers, with the
    /// volumes that they mount.
    fn assemble_helper(
        &self,
        ordinal: Ordinal,
        kind: HelperKind,
        pod: Option<&Pod>,
        image: &str,
        mut container: Value,
        init_containers: &[Value],
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let member_pod_name = ordinal.name();
        if kind == HelperKind::RecoverPosition {
            set_pod_name_variables(&mut container, &member_pod_name);
        } else {
            copy_sub_path_variables(&mut container, database, &member_pod_name);
        }
        let init_containers: Vec<Value> = init_containers
            .iter()
            .cloned()
            .map(|mut container| {
                set_pod_name_variables(&mut container, &member_pod_name);
                container
            })
            .collect();

        let pvc_mounts = self.pvc_mounts(ordinal, kind, database);
        let mount_paths: Vec<String> = pvc_mounts
            .iter()
            .filter_map(|mount| mount["mountPath"].as_str())
            .map(str::to_owned)
            .collect();
        let mut volumes = self.member_volumes(ordinal, kind);
        volumes.push(json!({"name": SCRATCH_VOLUME, "emptyDir": {}}));
        if mount_paths.is_empty() {
            return Err(PodTemplateError::DataNotOnPvc);
        }

        let mut spec = self.base_pod_spec(pod);
        let mounted_names: Vec<&str> = std::iter::once(&container)
            .chain(&init_containers)
            .flat_map(|container| array_items(&container["volumeMounts"]))
            .filter_map(|mount| mount["name"].as_str())
            .collect();
        let volumes: Vec<Value> = volumes
            .into_iter()
            .filter(|volume| {
                volume["name"]
                    .as_str()
                    .is_some_and(|name| mounted_names.contains(&name))
            })
            .collect();

        let claims = volumes.iter().filter_map(|volume| {
            Some((
                volume["persistentVolumeClaim"]["claimName"].as_str()?,
                volume,
            ))
        });
        let pvc_names_and_writability = claims
            .map(|(claim, volume)| (claim.to_owned(), can_write_volume(&container, volume)))
            .collect();

        if kind == HelperKind::RecoverPosition {
            // Start scripts read the ordinal from it.
            spec["hostname"] = json!(member_pod_name);
        }
        let containers = std::iter::once(&container)
            .chain(&init_containers)
            .filter_map(|container| container["name"].as_str())
            .map(str::to_owned);
        let container_names = containers.collect();
        spec["containers"] = json!([container]);
        spec["initContainers"] = json!(init_containers);
        spec["volumes"] = json!(volumes);
        spec["activeDeadlineSeconds"] = json!(kind.max_lifetime().as_secs());

        let name = helper_name(&self.set.name, ordinal, kind);
        let required_node = pod.and_then(|pod| pod.node.clone());
        let image = image.to_owned();
        Ok(Helper {
            job_manifest: self.job_owned_by_stateful_set(&name, kind, &spec),
            name,
            ordinal,
            kind,
            pvc_names_and_writability,
            required_node,
            mount_paths,
            image,
            container_names,
        })
    }

    fn job_owned_by_stateful_set(&self, name: &str, kind: HelperKind, spec: &Value) -> Value {
        let mut spec = spec.clone();
        // A trial start must fail where the start of a member would.
        if !matches!(
            kind,
            HelperKind::TestBootstrapOption | HelperKind::RehearseStart
        ) {
            add_temporary_folder(&mut spec);
        }

        let mut job = helper_job(name, kind, &spec, Some(self.set));
        for metadata in ["/metadata", "/spec/template/metadata"] {
            if let Some(metadata) = job.pointer_mut(metadata) {
                metadata["labels"][STATEFUL_SET_LABEL] =
                    json!(truncate_stateful_set_name(&self.set.name));
                metadata["annotations"]["kubectl-mariadb/stateful-set"] = json!(self.set.name);
            }
        }

        // The StatefulSet is an owner, so that the Job is deleted with it. It is not the
        // controller, or the pod would count as a member.
        job["metadata"]["ownerReferences"] = json!([self.set.owner_reference()]);
        job
    }
}

/// Builds pod metadata that opts out of service mesh sidecars, which would keep the pod from
/// terminating.
#[must_use]
pub(crate) fn metadata_without_sidecars(mut labels: Value, mut annotations: Value) -> Value {
    labels["sidecar.istio.io/inject"] = json!("false");
    labels["kuma.io/sidecar-injection"] = json!("disabled");
    annotations["sidecar.istio.io/inject"] = json!("false");
    annotations["linkerd.io/inject"] = json!("disabled");
    annotations["consul.hashicorp.com/connect-inject"] = json!("false");
    json!({"labels": labels, "annotations": annotations})
}

/// Mounts an empty volume at `/tmp` of the helper container, unless something is mounted there.
/// InnoDB needs temporary files, and the container may have inherited `readOnlyRootFilesystem`.
fn add_temporary_folder(spec: &mut Value) {
    const VOLUME: &str = "kubectl-mariadb-tmp";
    let mounts = &mut spec["containers"][0]["volumeMounts"];
    if array_items(mounts)
        .any(|mount| matches!(mount["mountPath"].as_str(), Some("/tmp" | "/tmp/")))
    {
        return;
    }

    push_item(mounts, json!({"name": VOLUME, "mountPath": "/tmp"}));
    push_item(
        &mut spec["volumes"],
        json!({"name": VOLUME, "emptyDir": {}}),
    );
}

/// The name of the volume that holds the data directory.
pub(super) fn data_volume_name<'a>(database: &'a Value, datadir: &str) -> Option<&'a Value> {
    let containing_mounts = array_items(&database["volumeMounts"]).filter(|mount| {
        mount["mountPath"]
            .as_str()
            .is_some_and(|path| is_inside_folder(datadir, path))
    });
    containing_mounts
        .max_by_key(|mount| mount["mountPath"].as_str().map_or(0, str::len))
        .map(|mount| &mount["name"])
}

/// Removes the service account token from a projected volume. mariadb-operator mounts its token
/// this way, regardless of `automountServiceAccountToken`.
pub(super) fn remove_service_account_token(volume: &mut Value) {
    if let Some(sources) = volume
        .pointer_mut("/projected/sources")
        .and_then(Value::as_array_mut)
    {
        sources.retain(|source| source["serviceAccountToken"].is_null());
    }
}

fn can_write_volume(container: &Value, volume: &Value) -> bool {
    volume["persistentVolumeClaim"]["readOnly"] != json!(true)
        && array_items(&container["volumeMounts"])
            .any(|mount| mount["name"] == volume["name"] && mount["readOnly"] != json!(true))
}

fn mounts_volume(container: &Value, name: &Value) -> bool {
    array_items(&container["volumeMounts"]).any(|mount| mount["name"] == *name)
}

/// Whether a directory is `folder` or inside of it.
fn is_inside_folder(directory: &str, folder: &str) -> bool {
    std::path::Path::new(directory).starts_with(folder)
}

pub(super) fn is_claim_volume(volume: &Value) -> bool {
    !volume["persistentVolumeClaim"].is_null()
}

/// Returns the name of a helper's Job. The name is deterministic, so that a repeated command finds
/// the existing Job. It never looks like the name of a StatefulSet pod (`SET-N`).
pub fn helper_name(set: &str, ordinal: Ordinal, kind: HelperKind) -> String {
    format!(
        "{}-{}",
        Ordinal::of(truncate_stateful_set_name(set), ordinal.number()).name(),
        kind.name()
    )
}

/// The label selector for all helper pods of a StatefulSet.
#[must_use]
pub fn helper_selector(set: &str) -> String {
    format!("{STATEFUL_SET_LABEL}={}", truncate_stateful_set_name(set))
}

fn truncate_stateful_set_name(set: &str) -> &str {
    let end = set
        .char_indices()
        .map(|(at, _)| at)
        .nth(MAX_STATEFUL_SET_NAME_LENGTH)
        .unwrap_or(set.len());
    set[..end].trim_end_matches(['-', '.'])
}
