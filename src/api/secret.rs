//! Values of Secrets, such as the password that `--password-from` names. The user requires the
//! permission to read them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::names::secret_key::SecretKey;

use crate::{Api, ApiRequest, Password, PodRef};

#[derive(Deserialize)]
struct RawSecret {
    #[serde(default)]
    data: BTreeMap<String, String>,
}

/// What a command has learned about each pod. Clones share the values.
pub struct PodMemory<T>(Arc<Mutex<BTreeMap<PodRef, Arc<T>>>>);

impl<T> Default for PodMemory<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Clone for PodMemory<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> PodMemory<T> {
    pub(super) fn get(&self, pod: &PodRef) -> Option<Arc<T>> {
        self.lock().get(pod).cloned()
    }

    pub fn remember(&self, pod: &PodRef, value: T) {
        self.lock().insert(pod.clone(), Arc::new(value));
    }

    /// Returns whether there was a value for this pod.
    #[must_use]
    pub fn forget(&self, pod: &PodRef) -> bool {
        self.lock().remove(pod).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PodRef, Arc<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the database password from the Secret that `--password-from` names, and returns `api` with
/// that password. Without the flag, `api` is returned unchanged.
///
/// # Errors
/// The Secret does not exist, cannot be read, or has no password under that key. `-A` is an error
/// too, because it leaves the namespace of the Secret unknown. The message never contains the
/// password.
pub async fn with_password_from_secret(
    api: Api,
    key: Option<&SecretKey>,
    all_namespaces: bool,
) -> Result<Api, Failure> {
    let Some(key) = key else { return Ok(api) };
    if all_namespaces {
        let message = "--password-from names a Secret of one namespace, and cannot be used with -A";
        return Err(Failure::usage(message));
    }

    let password = read_password(&api, api.namespace(), key, "--password-from").await?;
    Ok(api.with_password(password))
}

/// Reads a password from a Secret. `named_by` is what names the Secret, for error messages.
pub async fn read_password(
    api: &Api,
    namespace: &str,
    key: &SecretKey,
    named_by: &str,
) -> Result<Password, Failure> {
    let encoded = read_base64_value(api, namespace, key, named_by).await?;
    decode_password(&encoded).map(Password).ok_or_else(|| {
        let message = format!(
            "{key} in namespace {namespace} contains no password: it is empty, or not one line of text"
        );
        Failure::not_found(message)
    })
}

/// Reads one key of a Secret in the current namespace. `named_by` is the flag or field that names
/// the Secret, for error messages.
pub async fn read_secret_key(
    api: &Api,
    key: &SecretKey,
    named_by: &str,
) -> Result<Vec<u8>, Failure> {
    let encoded = read_base64_value(api, api.namespace(), key, named_by).await?;
    let invalid = |_| Failure::other(format!("{key} is not valid base64"));
    STANDARD.decode(encoded).map_err(invalid)
}

/// Reads a whole Secret. `None` if it does not exist.
pub async fn read_secret_object(
    api: &Api,
    namespace: &str,
    name: &str,
) -> Result<Option<serde_json::Value>, Why> {
    match api.get_object(&secret_request(namespace, name)).await {
        Ok(secret) => Ok(Some(secret)),
        Err(api_error) if api_error.kind == FailureKind::NotFound => Ok(None),
        Err(api_error) => Err(api_error.into()),
    }
}

const fn secret_request<'a>(namespace: &'a str, name: &'a str) -> ApiRequest<'a> {
    ApiRequest::get_core("secrets", Some(namespace), name)
}

async fn read_base64_value(
    api: &Api,
    namespace: &str,
    key: &SecretKey,
    named_by: &str,
) -> Result<String, Failure> {
    let api_request = secret_request(namespace, &key.name);
    let secret: RawSecret = api.get_object(&api_request).await.map_err(
        |api_error| match api_error.kind {
            FailureKind::NotFound => {
                let message = format!(
                    "the Secret {} that {named_by} names does not exist in namespace {namespace}",
                    key.name
                );
                Failure::not_found(message)
                    .with_hint("`kubectl get secrets` lists them; -n names another namespace")
            }
            _ => api_error.into(),
        },
    )?;

    let Some(encoded) = secret.data.get(&key.key) else {
        let keys: Vec<&str> = secret.data.keys().map(String::as_str).collect();
        let available_keys = if keys.is_empty() {
            "it is empty".to_owned()
        } else {
            format!("it has {}", keys.join(", "))
        };
        let message = format!(
            "the Secret {} in namespace {namespace} has no key {}: {available_keys}",
            key.name, key.key
        );
        return Err(Failure::not_found(message));
    };
    Ok(encoded.clone())
}

/// Decodes a password, which must be one line of text. A trailing newline, which editors and `echo`
/// add, is removed.
fn decode_password(encoded: &str) -> Option<String> {
    let text = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let line = text.trim_end_matches(['\r', '\n']);
    (!line.is_empty() && !line.contains(['\n', '\0'])).then(|| line.to_owned())
}

#[cfg(test)]
mod tests;
