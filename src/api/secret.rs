//! Values of Secrets, such as the password that `--password-from` names. The user requires the permission to read them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use crate::failure::{Failure, Kind};
use crate::model::secret_key::SecretKey;

use super::{Api, ApiRequest, Password};

#[derive(Deserialize)]
struct Secret {
    #[serde(default)]
    data: BTreeMap<String, String>,
}

/// The connection, with the password of the Secret that the flag names in the current namespace, if any.
///
/// # Errors
/// With all namespaces, the Secret cannot be found, because it is in one of them. The Secret does not exist, cannot be read, or has no
/// such key or no password in it. The message never contains the password.
pub async fn with_password(
    api: Api,
    key: Option<&SecretKey>,
    all_namespaces: bool,
) -> Result<Api, Failure> {
    let Some(key) = key else { return Ok(api) };
    if all_namespaces {
        let message = "--password-from names a Secret of one namespace, and cannot be used with -A";
        return Err(Failure::new(Kind::Usage, message));
    }
    let namespace = api.namespace().to_owned();
    let encoded = read_encoded(&api, key, "--password-from").await?;
    match read(&encoded) {
        Some(password) => Ok(api.with_password(Password(password))),
        None => {
            let message = format!(
                "{key} in namespace {namespace} contains no password: it is empty, or not one line of text"
            );
            Err(Failure::new(Kind::NotFound, message))
        }
    }
}

/// The value of a key of a Secret in the current namespace. `named_by`: what names it, for messages.
///
/// # Errors
/// The Secret does not exist, cannot be read, or has no such key.
pub async fn read_secret_key(
    api: &Api,
    key: &SecretKey,
    named_by: &str,
) -> Result<Vec<u8>, Failure> {
    let encoded = read_encoded(api, key, named_by).await?;
    let invalid = |_| Failure::new(Kind::Other, format!("{key} is not valid base64"));
    STANDARD.decode(encoded).map_err(invalid)
}

async fn read_encoded(api: &Api, key: &SecretKey, named_by: &str) -> Result<String, Failure> {
    let namespace = api.namespace().to_owned();
    let ask = ApiRequest {
        verb: "get",
        group: "/api/v1",
        resource: "secrets",
        namespace: Some(&namespace),
        name: Some(&key.name),
    };
    let secret: Secret = api.get(&ask).await.map_err(|trouble| match trouble.kind {
        Kind::NotFound => {
            let message = format!(
                "the Secret {} that {named_by} names does not exist in namespace {namespace}",
                key.name
            );
            Failure::new(Kind::NotFound, message)
                .hint("`kubectl get secrets` lists them; -n names another namespace")
        }
        _ => trouble.into(),
    })?;
    let Some(encoded) = secret.data.get(&key.key) else {
        let keys: Vec<&str> = secret.data.keys().map(String::as_str).collect();
        let has = if keys.is_empty() {
            "it is empty".to_owned()
        } else {
            format!("it has {}", keys.join(", "))
        };
        let message = format!(
            "the Secret {} in namespace {namespace} has no key {}: {has}",
            key.name, key.key
        );
        return Err(Failure::new(Kind::NotFound, message));
    };
    Ok(encoded.clone())
}

/// One line of text. A newline at the end, which editors and `echo` add, is removed.
fn read(encoded: &str) -> Option<String> {
    let text = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let line = text.trim_end_matches(['\r', '\n']);
    (!line.is_empty() && !line.contains(['\n', '\0'])).then(|| line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line() {
        for (bytes, expected) in [
            ("s3cret!", Some("s3cret!")),
            ("it's $(x) \\ \"\n", Some("it's $(x) \\ \"")),
            ("", None),
            ("\n", None),
            ("a\n--go\nb", None),
        ] {
            assert_eq!(
                read(&STANDARD.encode(bytes)).as_deref(),
                expected,
                "{bytes:?}"
            );
        }
        assert_eq!(read("not base64!"), None);
    }
}
