//! A helper that mounts a PVC with backups in a namespace without a cluster.

use serde_json::{Value, json};

use model::names::Ordinal;

use super::backups::{backup_volume_and_mount, idle_command};
use super::containers::container_with_small_limits;
use super::manifest::{HELPER_CONTAINER_NAME, helper_job};
use super::{Helper, HelperKind};

/// The UID of the user `mysql` in the official image.
const MYSQL_UID: u32 = 999;

/// Builds two alternative helpers that mount the PVC `claim`. The first is preferred: it runs as
/// the image's user, usually root, and can read the files of any owner. The second is the fallback
/// for namespaces with the restricted Pod Security Standard.
#[must_use]
pub fn standalone_storage_helpers(
    name_suffix: &str,
    image: &str,
    claim: &str,
    is_writable: bool,
) -> [Helper; 2] {
    let restricted = json!({
        "runAsNonRoot": true, "runAsUser": MYSQL_UID, "runAsGroup": MYSQL_UID,
        "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });

    [Value::Null, restricted].map(|context| {
        let kind = HelperKind::BackupStorage;
        let name = format!("kubectl-mariadb-store-{name_suffix}");
        let (volume, mount) = backup_volume_and_mount(claim, is_writable);
        let container_template = json!({"securityContext": context});
        let spec = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 5,
            "activeDeadlineSeconds": kind.max_lifetime().as_secs(),
            "containers": [container_with_small_limits(&container_template, image, &idle_command(), vec![&mount], !is_writable)],
            "volumes": [volume],
        });

        let mut helper = Helper {
            job_manifest: helper_job(&name, kind, &spec, None),
            ordinal: Ordinal::of(&name, 0),
            name,
            kind,
            pvc_names_and_writability: Vec::new(),
            required_node: None,
            mount_paths: Vec::new(),
            image: image.to_owned(),
            container_names: vec![HELPER_CONTAINER_NAME.to_owned()],
        };
        helper.record_backup_pvc(claim, is_writable);
        helper
    })
}
