//! Where the settings of an object store come from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use model::backup::place::Bucket;

use crate::backup::storage::StorageError;

/// The environment variable that allows fetching credentials from the cloud's instance metadata
/// service. This is off by default, because on a shared host those credentials are not the user's
/// own.
const ALLOW_INSTANCE_METADATA_ENV_VAR: &str = "KUBECTL_MARIADB_CLOUD_METADATA";

/// The source of the settings for an object store: either the user's environment variables and
/// files, or the same settings taken from a mariadb-operator backup object.
#[derive(Clone, Default)]
pub struct ObjectStoreEnvironment {
    pub variables: BTreeMap<String, String>,
    pub home: Option<PathBuf>,
    /// Additional trusted certificates, in PEM.
    pub ca_bundle: Option<Vec<u8>>,
}

impl ObjectStoreEnvironment {
    /// Returns the value of the first of these variables that is set and not empty.
    pub(super) fn first_non_empty(&self, names: &[&str]) -> Option<&str> {
        let values = names.iter().filter_map(|name| self.variables.get(*name));
        values.map(String::as_str).find(|value| !value.is_empty())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.first_non_empty(&[name])
    }

    pub(super) fn allows_instance_metadata_credentials(&self) -> bool {
        matches!(
            self.get(ALLOW_INSTANCE_METADATA_ENV_VAR),
            Some("true" | "1")
        )
    }

    /// Returns the file that `variable` names, or else `default` in the home folder.
    pub(super) fn config_path(&self, variable: &str, default: &str) -> Option<PathBuf> {
        match self.get(variable) {
            Some(path) => Some(path.into()),
            None => self.home.as_ref().map(|home| home.join(default)),
        }
    }
}

/// Builds the error for missing credentials. `hint` names the usual ways to provide them for this
/// kind of store.
pub(super) fn no_credentials_error(bucket: &Bucket, hint: &str) -> StorageError {
    StorageError::invalid_settings(
        format!("there are no credentials for {bucket}"),
        format!(
            "{hint}; {ALLOW_INSTANCE_METADATA_ENV_VAR}=true uses the identity of this cloud machine"
        ),
    )
}

pub(super) fn unreadable_file_error(path: &Path, error: &dyn std::fmt::Display) -> StorageError {
    StorageError::invalid_settings(
        format!("{} cannot be read: {error}", path.display()),
        "correct the file, or the setting that names it",
    )
}

pub(super) fn invalid_settings_error(bucket: &Bucket, error: &object_store::Error) -> StorageError {
    let reason =
        std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string);
    StorageError::invalid_settings(
        format!("the settings for {bucket} are not usable: {reason}"),
        "check the variables with its address and credentials",
    )
}

/// Validates the URL of an endpoint, and returns it without a trailing slash.
pub(super) fn parse_endpoint(text: &str) -> Result<String, StorageError> {
    let url = reqwest::Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
        .filter(|url| url.as_str().parse::<http::Uri>().is_ok());
    let url = url.ok_or_else(|| {
        StorageError::invalid_settings(
            format!("the address of the object store, {text}, is no usable URL"),
            "write it as https://HOST[:PORT]",
        )
    })?;

    Ok(url.as_str().trim_end_matches('/').to_owned())
}

#[cfg(test)]
impl ObjectStoreEnvironment {
    pub(super) fn from_variables(variables: &[(&str, &str)]) -> Self {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Self {
            variables: variables.iter().map(owned).collect(),
            ..Self::default()
        }
    }
}
