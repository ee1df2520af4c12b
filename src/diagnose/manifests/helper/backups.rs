//! Helper pods that mount a PVC with backups, or run a temporary server on a backup.

use serde_json::{Value, json};

use model::kubernetes::Pod;
use model::names::Ordinal;
use model::schedules::CLUSTER_LABEL;
use model::volumes::quantity::Quantity;

use crate::manifests::helper::rehearsal::ConfigMaps;

use super::containers::container_with_small_limits;
use super::manifest::{is_claim_volume, remove_service_account_token};
use super::selinux::share_selinux_level;
use super::server_option::set_env_variable;
use super::variables::array_items;
use super::{Helper, HelperBuilder, HelperKind, PodTemplateError};

/// The error codes for a database, table, view, function or definer that does not exist. A temporary
/// server may lack what the dump's own cluster has.
pub(crate) const MISSING_OBJECT_ERRORS: &str = "1049, 1146, 1305, 1356, 1446, 1449";
/// Accounts may need these, and an empty server lacks them.
pub(crate) const AUTHENTICATION_PLUGINS: [&str; 2] = ["auth_ed25519", "auth_parsec"];

/// The script that keeps a helper pod running. It exits when no exec has arrived for a while, so
/// that the pod ends even if the plugin has crashed.
const IDLE_SCRIPT: &str = include_str!("stand.sh");

/// Where the PVC with backups is mounted.
pub const BACKUPS_MOUNT_PATH: &str = "/kubectl-mariadb/backups";
/// The label on pods that mount a PVC with backups. Its value is the name of the PVC.
const BACKUP_PVC_LABEL: &str = "kubectl-mariadb/backup-pvc";
const MAX_LABEL_LENGTH: usize = 63;
/// The directory in a helper pod that holds the files of a temporary server.
pub const TEMPORARY_SERVER_PATH: &str = "/kubectl-mariadb/server";
pub const SUCCESSOR_CONTAINER_NAME: &str = "successor";
/// The account of a temporary server. The scripts read it from `MARIADB_ROOT_USER`.
pub(super) const TEMPORARY_SERVER_ACCOUNT: &str = "kubectl-mariadb";

/// Prefixes of the variables that a temporary server does not inherit: they are for the start script
/// and the real accounts, or name files that its pod may lack.
const OMITTED_VARIABLE_PREFIXES: [&str; 5] = ["MARIADB_", "MYSQL_", "LD_", "PATH", "TMPDIR"];
/// The variables with which a client would miss the temporary server or its account.
const CLIENT_VARIABLES: [&str; 4] = [
    "MARIADB_ROOT_PASSWORD",
    "MYSQL_ROOT_PASSWORD",
    "MYSQL_PWD",
    "MYSQL_HOST",
];

/// The volume that holds the files of a temporary server.
pub enum TemporaryServerVolume {
    /// An `emptyDir` on the disk of the node.
    NodeDisk,
    /// An ephemeral PVC with this spec, which is deleted with the pod.
    Ephemeral(Value),
    ExistingClaim(String),
}

/// The requested size in the spec of a PVC.
#[must_use]
pub fn requested_claim_size(spec: &Value) -> Option<u64> {
    spec["resources"]["requests"]["storage"]
        .as_str()?
        .parse::<Quantity>()
        .ok()?
        .bytes
        .try_into()
        .ok()
}

/// Builds the spec of a new PVC with the access modes, size, class and volume mode of `spec`. If
/// `snapshot` is given, as the name and size of a VolumeSnapshot, the PVC is filled from it.
#[must_use]
pub fn clone_claim_spec(spec: &Value, snapshot: Option<(&str, u64)>) -> Value {
    let fields = ["accessModes", "resources", "storageClassName", "volumeMode"]
        .into_iter()
        .filter(|field| !spec[field].is_null());
    let mut new_spec: Value = fields.map(|field| (field, spec[field].clone())).collect();

    if let Some((name, size)) = snapshot {
        new_spec["dataSource"] =
            json!({"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": name});
        if requested_claim_size(spec) < Some(size) {
            new_spec["resources"] = json!({"requests": {"storage": size.to_string()}});
        }
    }

    new_spec
}

/// Makes the pods of `template` prefer the node on which another pod has mounted the PVC `claim`: a
/// ReadWriteOnce volume is attached to one node, which the scheduler does not consider. A required
/// affinity would let a pod on a lost node block all backups and restores, even with ReadWriteMany.
pub(crate) fn place_with_other_pvc_users(template: &mut Value, claim: &str) {
    let label: String = claim.chars().take(MAX_LABEL_LENGTH).collect();
    let label = label.trim_end_matches(['-', '.']);
    template["metadata"]["labels"][BACKUP_PVC_LABEL] = json!(label);

    let own = json!({"weight": 100, "podAffinityTerm": {
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {BACKUP_PVC_LABEL: label}},
    }});
    let affinity = &mut template["spec"]["affinity"]["podAffinity"];
    let terms = &mut affinity["preferredDuringSchedulingIgnoredDuringExecution"];
    *terms = array_items(terms)
        .filter(|it| **it != own)
        .chain([&own])
        .cloned()
        .collect();
}

impl Helper {
    /// This helper with room for a server and its client, if its memory limit is lower than that. A
    /// quota may reject it.
    pub fn with_more_memory(&self) -> Option<Self> {
        let mut helper = self.clone();
        for container in
            helper.job_manifest["spec"]["template"]["spec"]["containers"].as_array_mut()?
        {
            let limit = container.pointer_mut("/resources/limits/memory")?;
            (limit.as_str()?.parse::<Quantity>().ok()?.bytes < 1 << 30)
                .then(|| *limit = json!("1Gi"))?;
        }
        Some(helper)
    }

    /// Adds a container with another image, and with the volumes of the temporary server.
    pub fn add_successor_container(&mut self, image: &str) {
        let containers = &mut self.job_manifest["spec"]["template"]["spec"]["containers"];
        let mut successor = containers[0].clone();
        successor["name"] = json!(SUCCESSOR_CONTAINER_NAME);
        successor["image"] = json!(image);
        // The kubelet starts containers in their order, so this one runs when the helper does.
        *containers = json!([successor, containers[0]]);
        self.container_names
            .push(SUCCESSOR_CONTAINER_NAME.to_owned());
    }

    pub(super) fn record_backup_pvc(&mut self, claim: &str, is_writable: bool) {
        self.pvc_names_and_writability
            .push((claim.to_owned(), is_writable));
        place_with_other_pvc_users(&mut self.job_manifest["spec"]["template"], claim);
    }
}

impl HelperBuilder<'_> {
    /// Builds a helper that mounts the PVC `claim`, to read or write backups. `name_suffix` lets
    /// several of them run at once.
    pub fn backup_storage_helper(
        &self,
        name_suffix: &str,
        claim: &str,
        is_writable: bool,
    ) -> Result<Helper, PodTemplateError> {
        let (volume, mount) = backup_volume_and_mount(claim, is_writable);
        let mut helper = self.idle_helper(
            (HelperKind::BackupStorage, name_suffix),
            None,
            &[mount],
            &[volume],
            !is_writable,
        )?;

        helper.record_backup_pvc(claim, is_writable);
        self.with_server_resource_limits(helper)
    }

    /// Builds a helper that mounts the data directory of the member `ordinal`, and the PVC `claim`
    /// that holds an archive file of that directory. `pod` is the member's pod.
    pub fn datadir_archive_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        claim: &str,
    ) -> Result<Helper, PodTemplateError> {
        let mut helper = self.data_writing_helper(
            ordinal,
            HelperKind::BackupStorage,
            pod,
            datadir,
            &idle_command(),
        )?;

        let (volume, mount) = backup_volume_and_mount(claim, true);
        for (path, entry) in [("/volumes", volume), ("/containers/0/volumeMounts", mount)] {
            let list = helper.job_manifest["spec"]["template"]["spec"]
                .pointer_mut(path)
                .and_then(Value::as_array_mut);
            list.ok_or(PodTemplateError::NoVolumes)?.push(entry);
        }

        helper.record_backup_pvc(claim, true);
        self.with_server_resource_limits(helper)
    }

    /// Builds a helper that runs a temporary server. `claim` is the PVC with the backup. `image`
    /// overrides the image of the cluster.
    pub fn temporary_server_helper(
        &self,
        name_suffix: &str,
        volume: &TemporaryServerVolume,
        claim: Option<&str>,
        image: Option<&str>,
    ) -> Result<Helper, PodTemplateError> {
        let (volume_of_backup, mount) = claim
            .map(|claim| backup_volume_and_mount(claim, false))
            .unzip();
        let mut helper = self.idle_helper(
            (HelperKind::TemporaryServer, name_suffix),
            image,
            mount.as_slice(),
            volume_of_backup.as_slice(),
            false,
        )?;
        if let Some(claim) = claim {
            helper.record_backup_pvc(claim, false);
        }
        self.add_temporary_server(&mut helper.job_manifest["spec"]["template"]["spec"], volume)?;
        self.with_server_resource_limits(helper)
    }

    /// Adds the volume, the configuration and the environment of a temporary server to the spec of a
    /// pod. The variables that its container has already take precedence.
    pub(crate) fn add_temporary_server(
        &self,
        pod: &mut Value,
        volume: &TemporaryServerVolume,
    ) -> Result<(), PodTemplateError> {
        let volume = match volume {
            TemporaryServerVolume::NodeDisk => json!({"name": "server", "emptyDir": {}}),
            TemporaryServerVolume::Ephemeral(spec) => {
                json!({"name": "server", "ephemeral": {"volumeClaimTemplate": {"spec": spec}}})
            }
            TemporaryServerVolume::ExistingClaim(name) => {
                json!({"name": "server", "persistentVolumeClaim": {"claimName": name}})
            }
        };
        let mut volumes = vec![volume];
        let mut mounts = vec![json!({"name": "server", "mountPath": TEMPORARY_SERVER_PATH})];
        // A server needs the keys of an encrypted database.
        self.add_configuration(&mut mounts, &mut volumes);
        pod["volumes"] = array_items(&pod["volumes"])
            .cloned()
            .chain(volumes)
            .collect();

        let database = self.database_container()?;
        let options = self.options_of_start_command(database, &ConfigMaps::default());
        let container = &mut pod["containers"][0];
        let own_mounts = array_items(&container["volumeMounts"]).cloned();
        container["volumeMounts"] = own_mounts.chain(mounts).collect();
        let own_variables = container["env"].take();
        inherit_environment(container, database, &OMITTED_VARIABLE_PREFIXES);
        let is_inherited = |variable: &&Value| {
            array_items(&own_variables).all(|own| own["name"] != variable["name"])
        };
        let inherited = array_items(&container["env"]).filter(is_inherited);
        container["env"] = inherited
            .chain(array_items(&own_variables))
            .cloned()
            .collect();
        if !database["envFrom"].is_null() {
            for name in CLIENT_VARIABLES {
                set_env_variable(container, name, "");
            }
        }
        set_env_variable(container, "MARIADB_ROOT_USER", TEMPORARY_SERVER_ACCOUNT);
        set_env_variable(container, "SERVER_OPTIONS", &options.join("\n"));
        Ok(())
    }

    /// Builds a helper that logs in to the server in `pod` as its own container does. With `member`, it
    /// also mounts that member's data.
    pub fn client_helper(
        &self,
        name_suffix: &str,
        pod: &Pod,
        member: Option<Ordinal>,
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let (mut mounts, mut volumes) = (Vec::new(), Vec::new());
        self.add_configuration(&mut mounts, &mut volumes);
        for volume in member
            .into_iter()
            .flat_map(|it| self.member_volumes(it, HelperKind::Client))
        {
            if (is_claim_volume(&volume) || !volume["hostPath"].is_null())
                && !volumes.contains(&volume)
            {
                mounts.extend(
                    array_items(&database["volumeMounts"])
                        .filter(|it| it["name"] == volume["name"])
                        .cloned(),
                );
                volumes.push(volume);
            }
        }

        let image = self.member_image(database, Some(pod));
        let mut helper = self.idle_helper(
            (HelperKind::Client, name_suffix),
            Some(&image),
            &mounts,
            &volumes,
            false,
        )?;
        let template = &mut helper.job_manifest["spec"]["template"];
        // The label that NetworkPolicies allow for the Jobs of schedules.
        template["metadata"]["labels"][CLUSTER_LABEL] = json!(self.set.name);
        // The server's node has the image and the volume, and the data does not leave it.
        template["spec"]["affinity"] = self.base_pod_spec(Some(pod))["affinity"].take();
        share_selinux_level(&mut template["spec"], Some(pod));
        let container = &mut template["spec"]["containers"][0];
        inherit_environment(container, database, &["LD_", "TMPDIR"]);
        // `subPathExpr` must lead to the member's folder.
        for variable in container["env"].as_array_mut().into_iter().flatten() {
            if variable.pointer("/valueFrom/fieldRef/fieldPath") == Some(&json!("metadata.name")) {
                *variable = json!({"name": variable["name"], "value": pod.name});
            }
        }

        self.with_server_resource_limits(helper)
    }

    fn add_configuration(&self, mounts: &mut Vec<Value>, volumes: &mut Vec<Value>) {
        for (mount, volume) in self.configuration_mounts_and_volumes() {
            let mut volume = volume.clone();
            remove_service_account_token(&mut volume);
            mounts.push(mount.clone());
            if !volumes.contains(&volume) {
                volumes.push(volume);
            }
        }
    }

    /// Gives a helper the resource limits of the database container instead of the small defaults.
    /// Also removes the helper's priority class, so that it cannot preempt other pods.
    fn with_server_resource_limits(&self, mut helper: Helper) -> Result<Helper, PodTemplateError> {
        let spec = &mut helper.job_manifest["spec"]["template"]["spec"];
        let limits = &self.database_container()?["resources"]["limits"];
        spec["containers"][0]["resources"] = json!({"requests": {"cpu": "10m", "memory": "32Mi"}});
        if !limits.is_null() {
            spec["containers"][0]["resources"]["limits"] = limits.clone();
            remove_disk_limit(&mut spec["containers"][0]);
        }

        if let Some(spec) = spec.as_object_mut() {
            spec.remove("priorityClassName");
        }
        Ok(helper)
    }

    /// Builds a helper that idles, so that commands can be run in it by exec.
    fn idle_helper(
        &self,
        (kind, name_suffix): (HelperKind, &str),
        image: Option<&str>,
        mounts: &[Value],
        volumes: &[Value],
        read_only: bool,
    ) -> Result<Helper, PodTemplateError> {
        let database = self.database_container()?;
        let image = image.map_or_else(|| self.member_image(database, None), str::to_owned);
        let command = idle_command();
        let container = container_with_small_limits(
            database,
            &image,
            &command,
            mounts.iter().collect(),
            read_only,
        );

        let mut spec = self.base_pod_spec(None);
        spec["containers"] = json!([container]);
        spec["volumes"] = json!(volumes);

        let mut helper = self.helper_from_spec(self.set.first_ordinal(), kind, &image, &spec);
        helper.name = format!("{}-{name_suffix}", helper.name);
        helper.job_manifest["metadata"]["name"] = json!(helper.name);
        Ok(helper)
    }
}

/// `TZ` decides what replayed statements write, and key plugins read their access data from
/// variables. A lost Secret must not prevent a restore, so all references become optional.
fn inherit_environment(container: &mut Value, database: &Value, omitted_prefixes: &[&str]) {
    let as_optional = |entry: &Value| {
        let mut entry = entry.clone();
        for path in [
            "/secretRef",
            "/configMapRef",
            "/valueFrom/secretKeyRef",
            "/valueFrom/configMapKeyRef",
        ] {
            if let Some(reference) = entry.pointer_mut(path) {
                reference["optional"] = json!(true);
            }
        }
        entry
    };
    let is_inherited = |variable: &&Value| {
        let name = variable["name"].as_str().unwrap_or_default();
        !omitted_prefixes.iter().any(|it| name.starts_with(it))
            && variable["valueFrom"]["resourceFieldRef"].is_null()
    };

    container["env"] = array_items(&database["env"])
        .filter(is_inherited)
        .map(as_optional)
        .collect();
    if !database["envFrom"].is_null() {
        container["envFrom"] = array_items(&database["envFrom"]).map(as_optional).collect();
    }
}

/// The container command of a helper that idles, so that commands can be run in it by exec.
pub(super) fn idle_command() -> Value {
    json!(["sh", "-c", IDLE_SCRIPT, "stand", BACKUPS_MOUNT_PATH])
}

pub(super) fn backup_volume_and_mount(claim: &str, is_writable: bool) -> (Value, Value) {
    let volume = json!({"name": "kubectl-mariadb-backups", "persistentVolumeClaim": {"claimName": claim, "readOnly": !is_writable}});
    (
        volume,
        json!({"name": "kubectl-mariadb-backups", "mountPath": BACKUPS_MOUNT_PATH}),
    )
}

/// A server's `ephemeral-storage` is meant for its logs. It would evict a pod with a database or a
/// dump on an `emptyDir`.
pub(crate) fn remove_disk_limit(container: &mut Value) {
    if let Some(Value::Object(limits)) = container.pointer_mut("/resources/limits") {
        limits.remove("ephemeral-storage");
    }
}
