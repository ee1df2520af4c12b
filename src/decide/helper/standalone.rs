//! A helper that mounts a PVC with backups in a namespace without a cluster.

use serde_json::{Value, json};

use crate::model::names::Ordinal;

use super::backups::{mounted, standing_command};
use super::containers::small;
use super::manifest::{CONTAINER, helper_job};
use super::{Helper, HelperKind};

/// The user `mysql` of the official image.
const MYSQL_USER: u32 = 999;

/// Helpers for the PVC `claim`, the best first. The user of the image, usually root, can read the
/// files of any owner; a namespace with the restricted Pod Security Standard accepts only the second.
#[must_use]
pub fn standalone_stores(mark: &str, image: &str, claim: &str, writes: bool) -> [Helper; 2] {
    let restricted = json!({
        "runAsNonRoot": true, "runAsUser": MYSQL_USER, "runAsGroup": MYSQL_USER,
        "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    [Value::Null, restricted].map(|context| {
        let (kind, name) = (HelperKind::Store, format!("kubectl-mariadb-store-{mark}"));
        let (volume, mount) = mounted(claim, writes);
        let like = json!({"securityContext": context});
        let spec = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 5,
            "activeDeadlineSeconds": kind.lifetime().as_secs(),
            "containers": [small(&like, image, &standing_command(), vec![&mount], !writes)],
            "volumes": [volume],
        });
        Helper {
            job: helper_job(&name, kind, &spec),
            name,
            ordinal: Ordinal(0),
            kind,
            claims: vec![(claim.to_owned(), writes)],
            node: None,
            mounts: Vec::new(),
            image: image.to_owned(),
            containers: vec![CONTAINER.to_owned()],
        }
    })
}
