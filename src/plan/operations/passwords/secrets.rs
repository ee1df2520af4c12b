//! Who writes a Secret, and who reads it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::collections::BTreeMap;
use std::collections::BTreeSet;

use diagnose::manifests::helper::variables::array_items;
use model::cluster::applications::passwords::NamedText;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::gitops::GitOpsOwner;
use model::names::secret_key::SecretKey;
use model::passwords::SecretText;
use model::passwords::ValueOrigin;

/// Names the key for whose rotation that label was removed.
pub const WATCH_PAUSED_ANNOTATION: &str = "kubectl-mariadb/watch-paused";

/// As JSON, the clients that were connected at the last rotation of each key.
pub const CLIENTS_ANNOTATION: &str = "kubectl-mariadb/clients";

#[must_use]
pub fn clients_by_key(secret: &Value) -> BTreeMap<String, Vec<String>> {
    let text = secret["metadata"]["annotations"][CLIENTS_ANNOTATION].as_str();
    text.and_then(|it| serde_json::from_str(it).ok())
        .unwrap_or_default()
}

/// A workload outside of the cluster that gets one of its passwords.
#[derive(Clone, Debug)]
pub struct SecretReader {
    pub key: SecretKey,
    /// Such as `deployment/web`.
    pub path: String,
    /// Whether it is a MariaDB server, which has its own accounts.
    pub is_server: bool,
}

/// Whether a part of a pod spec refers to this key, or to its whole Secret.
#[must_use]
pub fn refers_to(value: &Value, key: &SecretKey) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|it| refers_to(it, key)),
        Value::Object(fields) => fields.iter().any(|(name, field)| match name.as_str() {
            "secretKeyRef" => field["name"] == *key.name && field["key"] == *key.key,
            "secretRef" | "secret" => {
                (field["name"] == *key.name || field["secretName"] == *key.name)
                    && (field["items"].is_null()
                        || array_items(&field["items"]).any(|it| it["key"] == *key.key))
            }
            _ => refers_to(field, key),
        }),
        _ => false,
    }
}

#[must_use]
pub fn helm_release(secret: &Value) -> Option<&str> {
    secret["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str()
}

/// Where a password has to be changed instead of in its Secret, because that would be set back.
/// mariadb-operator and Bitnami's charts take the value that an existing Secret has.
#[must_use]
pub(crate) fn source_of_secret(secret: &Value, is_of_bitnami: bool) -> Option<String> {
    let metadata = &secret["metadata"];
    let owner = array_items(&metadata["ownerReferences"]).find(|it| {
        !matches!(
            it["kind"].as_str(),
            Some("MariaDB" | "StatefulSet" | "Deployment")
        )
    });
    let annotation = |key: &str| metadata["annotations"][key].as_str();
    if let Some(owner) = owner {
        Some(format!(
            "the source of the {} {}",
            owner["kind"].as_str()?,
            owner["name"].as_str()?
        ))
    } else if annotation("reconcile.external-secrets.io/data-hash").is_some() {
        Some("the store that External Secrets reads".to_owned())
    } else if GitOpsOwner::of_object(secret).is_some() {
        Some("the Git repository that it is applied from".to_owned())
    } else if secret["immutable"] == true {
        Some("a new Secret, because this one is immutable".to_owned())
    } else {
        helm_release(secret)
            .filter(|_| !is_of_bitnami)
            .map(|it| format!("the values of the Helm release {it}"))
    }
}

/// The other keys of a Secret that are connection strings with the password of `key`, each with
/// `new_password` instead.
#[must_use]
pub fn rewrite_connection_strings(
    snapshot: &Snapshot,
    secret: &Value,
    key: &str,
    users: &BTreeSet<String>,
    new_password: &str,
) -> BTreeMap<String, SecretText> {
    let decode = |value: &Value| String::from_utf8(STANDARD.decode(value.as_str()?).ok()?).ok();
    let entries = secret["data"].as_object().into_iter().flatten();
    let rewritten = entries.filter_map(|(name, value)| {
        let old = decode(&secret["data"][key])?;
        let copy = NamedText {
            name: String::new(),
            origin: ValueOrigin::Literal,
            text: SecretText::new(decode(value)?),
        };
        Some((
            name.clone(),
            users
                .iter()
                .find_map(|user| copy.with_password(snapshot, user, (&old, new_password)))?,
        ))
    });
    rewritten.collect()
}
