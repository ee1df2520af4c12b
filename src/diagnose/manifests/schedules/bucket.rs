//! What the Jobs of a schedule need for a bucket. An init container copies rclone, a static program,
//! out of its image, so that the script can run it between its other steps.

use serde_json::{Value, json};

use super::objects::{backup_pvc_spec, copy_fields, extend_pod, literal_env_variable};
use super::request::{NewPvcSpec, S3BucketAccess};
use crate::manifests::helper::variables::array_items;

const DEFAULT_RCLONE_IMAGE: &str = "docker.io/rclone/rclone:1.73.3";
/// The ID of the user `rclone` of that image, which starts as root by default.
const RCLONE_UID: u32 = 1009;
const RCLONE_FOLDER: &str = "/kubectl-mariadb/rclone";
const CA_FOLDER: &str = "/kubectl-mariadb/store-ca";

pub(super) const CA_VOLUME: &str = "store-ca";
pub(super) const ENDPOINT_VARIABLE: &str = "RCLONE_S3_ENDPOINT";
pub(super) const REGION_VARIABLE: &str = "RCLONE_S3_REGION";
/// The variables of rclone, each with its key in the Secret.
pub(super) const KEY_VARIABLES: [(&str, &str); 2] = [
    ("RCLONE_S3_ACCESS_KEY_ID", "AWS_ACCESS_KEY_ID"),
    ("RCLONE_S3_SECRET_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY"),
];

/// The stores that rclone has to know by name, by the end of their address.
const PROVIDERS: [(&str, &str); 4] = [
    (".amazonaws.com", "AWS"),
    (".googleapis.com", "GCS"),
    (".r2.cloudflarestorage.com", "Cloudflare"),
    (".aliyuncs.com", "Alibaba"),
];

/// Adds rclone to the spec of a Job's pod.
/// `server_pod` is the spec of a server's pod after admission, where OpenShift chooses the user.
pub(super) fn add_rclone(pod: &mut Value, image: Option<&str>, server_pod: Option<&Value>) {
    let mount = json!({"name": "rclone", "mountPath": RCLONE_FOLDER});
    let mut installer = json!({
        "name": "rclone",
        "image": image.unwrap_or(DEFAULT_RCLONE_IMAGE),
        // The image of a server may have no certificate authorities.
        "command": ["cp", "/usr/local/bin/rclone", "/etc/ssl/certs/ca-certificates.crt", RCLONE_FOLDER],
        "volumeMounts": [mount],
    });
    copy_fields(
        &pod["containers"][0],
        &mut installer,
        &["securityContext", "resources"],
    );
    if needs_non_root_image(pod) && server_pod.is_none_or(needs_non_root_image) {
        installer["securityContext"]["runAsUser"] = json!(RCLONE_UID);
    }
    pod["initContainers"] = json!([installer]);

    extend_pod(
        pod,
        vec![literal_env_variable("RCLONE_FOLDER", RCLONE_FOLDER)],
        vec![mount],
        vec![json!({"name": "rclone", "emptyDir": {}})],
    );
}

/// Adds rclone and its settings for `folder`, which is `BUCKET/PREFIX/`.
pub(super) fn add_uploader(
    pod: &mut Value,
    folder: &str,
    access: &S3BucketAccess,
    server_pod: Option<&Value>,
) {
    add_rclone(pod, access.rclone_image.as_deref(), server_pod);
    let (mut mounts, mut volumes) = (Vec::new(), Vec::new());
    if let Some(authority) = &access.ca_secret {
        let items = json!([{"key": authority.key, "path": "ca.crt"}]);
        mounts.push(json!({"name": CA_VOLUME, "mountPath": CA_FOLDER, "readOnly": true}));
        volumes.push(
            json!({"name": CA_VOLUME, "secret": {"secretName": authority.name, "items": items}}),
        );
    }
    extend_pod(pod, uploader_variables(folder, access), mounts, volumes);

    if let Some(account) = &access.service_account {
        pod["serviceAccountName"] = json!(account);
    }
}

/// Whether a container of the pod must not run as root, and takes its user from its image.
fn needs_non_root_image(pod: &Value) -> bool {
    array_items(&pod["containers"]).any(|container| {
        let setting = |name: &str| {
            let own = container["securityContext"].get(name);
            own.unwrap_or(&pod["securityContext"][name])
        };
        *setting("runAsNonRoot") == true && setting("runAsUser").is_null()
    })
}

fn uploader_variables(folder: &str, access: &S3BucketAccess) -> Vec<Value> {
    let endpoint = access.endpoint_url();
    let provider = endpoint.as_ref().map_or("AWS", |url| {
        let known = PROVIDERS.iter().find(|(end, _)| url.ends_with(end));
        known.map_or("Other", |(_, name)| name)
    });
    let uses_pod_identity = access.credentials_secret.is_none();
    let literals = [
        ("BUCKET", Some(folder)),
        ("RCLONE_S3_PROVIDER", Some(provider)),
        (ENDPOINT_VARIABLE, endpoint.as_deref()),
        (REGION_VARIABLE, access.region.as_deref()),
        ("RCLONE_S3_ENV_AUTH", uses_pod_identity.then_some("true")),
        ("SSL_CERT_DIR", access.ca_secret.as_ref().map(|_| CA_FOLDER)),
    ];

    let keys = access.credentials_secret.iter().flat_map(|secret| {
        KEY_VARIABLES.map(|(name, key)| {
            json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
        })
    });
    literals
        .into_iter()
        .filter_map(|(name, value)| Some(literal_env_variable(name, value?)))
        .chain(keys)
        .collect()
}

/// Gives each pod of the CronJob a PVC for its dump, in place of the disk of the node.
pub(super) fn stage_on_pvc(cron_job: &mut Value, staging_pvc: &NewPvcSpec) {
    // Such a PVC exists as long as its pod.
    cron_job["spec"]["successfulJobsHistoryLimit"] = json!(1);
    let volume = &mut cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["volumes"][0];
    let template = json!({"spec": backup_pvc_spec(staging_pvc)});
    *volume = json!({"name": volume["name"], "ephemeral": {"volumeClaimTemplate": template}});
}

pub(super) fn bucket_notes(access: &S3BucketAccess, has_staging_pvc: bool) -> Vec<String> {
    let notes = [
        (!has_staging_pvc).then_some("Each compressed dump is on the disk of a node until it is uploaded. For a large database, --size gives the Job a PVC instead."),
        access
            .credentials_secret
            .is_none()
            .then_some("The Jobs use the cloud identity of their pod. For access keys, add --s3-secret."),
    ];
    notes.into_iter().flatten().map(str::to_owned).collect()
}
