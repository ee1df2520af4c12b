//! The Secrets from which a container gets the root password.

use serde::Deserialize;

use model::names::secret_key::SecretKey;

use super::TemplateContainer;

/// The variables that hold the root password, in the order in which `client.sh` reads them.
const ROOT_PASSWORD_VARIABLES: [&str; 3] = [
    "MARIADB_ROOT_PASSWORD",
    "MYSQL_ROOT_PASSWORD",
    "MARIADB_MASTER_ROOT_PASSWORD",
];

/// `valueFrom` of a variable.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ValueSource {
    secret_key_ref: Option<SecretRef>,
    #[serde(default)]
    field_ref: serde_json::Value,
}

impl ValueSource {
    pub(super) fn names_pod(&self) -> bool {
        matches!(
            self.field_ref["fieldPath"].as_str(),
            Some("metadata.name" | "metadata.namespace")
        )
    }
}

/// An entry of `envFrom`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct EnvSource {
    prefix: String,
    secret_ref: Option<SecretRef>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SecretRef {
    name: String,
    key: String,
}

/// The keys of Secrets that may hold the root password. `envFrom` does not show which variables a
/// Secret sets, so it yields a key for each possible one.
pub(super) fn find_root_password_secrets(container: &TemplateContainer) -> Vec<SecretKey> {
    let secret_key = |secret: &SecretRef, key: &str| SecretKey {
        name: secret.name.clone(),
        key: key.to_owned(),
    };

    let variable = ROOT_PASSWORD_VARIABLES.iter().find_map(|name| {
        container
            .env
            .iter()
            .rfind(|variable| variable.name == *name)
    });
    if let Some(variable) = variable {
        let source = variable.value_from.as_ref();
        let secret = source.and_then(|source| source.secret_key_ref.as_ref());
        return Vec::from_iter(secret.map(|secret| secret_key(secret, &secret.key)));
    }

    // The last source of a variable wins.
    let keys = ROOT_PASSWORD_VARIABLES.iter().flat_map(|name| {
        container.env_from.iter().rev().filter_map(move |source| {
            let key = name.strip_prefix(source.prefix.as_str())?;
            Some(secret_key(source.secret_ref.as_ref()?, key))
        })
    });
    keys.collect()
}

#[cfg(test)]
mod tests;
