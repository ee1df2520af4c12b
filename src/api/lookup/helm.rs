//! The objects of a Helm release, from the Secret in which Helm stores it.

use std::io::Read as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value;

use model::declared::{HelmRelease, StoredRelease};
use model::fact::Why;

use crate::Api;
use crate::writes::{ResourceKind, read_labelled_objects};

/// A Secret holds 1 MiB, and a chart compresses about tenfold.
const MAX_RELEASE_BYTES: u64 = 64 << 20;
const COMPARED_KINDS: [&str; 4] = ["StatefulSet", "Deployment", "ConfigMap", "MariaDB"];

/// The workloads, ConfigMaps and `MariaDB` objects of the revision from which `helm upgrade` would
/// continue: the deployed one, or else the last that has failed.
pub async fn read_release(api: &Api, release: &HelmRelease) -> Result<StoredRelease, Why> {
    let HelmRelease { namespace, name } = release;
    let selector = format!("owner=helm,name={name},status in (deployed,failed)");
    let secrets = read_labelled_objects(api, ResourceKind::Secrets, namespace, &selector).await?;
    let secret = secrets.iter().max_by_key(|secret| {
        let labels = &secret["metadata"]["labels"];
        let revision = labels["version"]
            .as_str()
            .and_then(|it| it.parse::<u32>().ok());
        (labels["status"] == "deployed", revision)
    });
    let secret = secret.ok_or_else(|| {
        Why::Failed(format!(
            "namespace {namespace} has no Secret of Helm release {name}"
        ))
    })?;
    parse_release(secret["data"]["release"].as_str().unwrap_or_default())
        .ok_or_else(|| Why::Failed(format!("Helm release {name} is not understood")))
}

/// Kubernetes and Helm each encode it with base64.
fn parse_release(encoded: &str) -> Option<StoredRelease> {
    #[derive(Deserialize)]
    struct Record {
        manifest: String,
        apply_method: Option<String>,
    }

    let packed = BASE64_STANDARD
        .decode(BASE64_STANDARD.decode(encoded).ok()?)
        .ok()?;
    let text = std::io::BufReader::new(GzDecoder::new(&packed[..]).take(MAX_RELEASE_BYTES));
    let release: Record = serde_json::from_reader(text).ok()?;
    // Like Helm, this lets the last of two equal keys win.
    let options =
        serde_saphyr::options! { duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins };
    let is_compared = |document: &&str| COMPARED_KINDS.iter().any(|kind| document.contains(kind));
    let manifests = (release.manifest.split("\n---\n").filter(is_compared))
        .map(|document| {
            serde_saphyr::from_str_with_options::<Value>(document, options.clone()).ok()
        })
        .filter(|object| {
            object
                .as_ref()
                .is_none_or(|it| COMPARED_KINDS.iter().any(|kind| it["kind"] == *kind))
        });
    Some(StoredRelease {
        manifests: manifests.collect::<Option<_>>()?,
        is_server_side: release.apply_method.as_deref() == Some("ssa"),
    })
}
