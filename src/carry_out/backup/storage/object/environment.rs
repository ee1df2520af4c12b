//! Where the settings of an object store come from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::carry_out::backup::storage::StorageError;
use crate::model::backup::place::Bucket;

/// Only with this variable set to `true` are credentials requested from the metadata address of
/// the cloud: on a shared host, that would be another identity than the user's.
const METADATA_VARIABLE: &str = "KUBECTL_MARIADB_CLOUD_METADATA";

/// The variables and files of the user, or the same settings from an object of mariadb-operator.
#[derive(Clone, Default)]
pub struct Environment {
    pub variables: BTreeMap<String, String>,
    pub home: Option<PathBuf>,
    /// More trusted certificates, in PEM.
    pub ca_bundle: Option<Vec<u8>>,
}

impl Environment {
    /// The value of the first of these variables that is not empty.
    pub(super) fn first(&self, names: &[&str]) -> Option<&str> {
        let values = names.iter().filter_map(|name| self.variables.get(*name));
        values.map(String::as_str).find(|value| !value.is_empty())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.first(&[name])
    }

    pub(super) fn allows_metadata(&self) -> bool {
        matches!(self.get(METADATA_VARIABLE), Some("true" | "1"))
    }

    /// The file that `variable` names, or else `default` in the home folder.
    pub(super) fn path(&self, variable: &str, default: &str) -> Option<PathBuf> {
        match self.get(variable) {
            Some(path) => Some(path.into()),
            None => self.home.as_ref().map(|home| home.join(default)),
        }
    }
}

/// `how`: the usual ways to provide credentials for this kind of store.
pub(super) fn no_credentials(bucket: &Bucket, how: &str) -> StorageError {
    StorageError::settings(
        format!("there are no credentials for {bucket}"),
        format!("{how}; {METADATA_VARIABLE}=true uses the identity of this cloud machine"),
    )
}

pub(super) fn unreadable_file(path: &Path, error: &dyn std::fmt::Display) -> StorageError {
    StorageError::settings(
        format!("{} cannot be read: {error}", path.display()),
        "correct the file, or the setting that names it",
    )
}

pub(super) fn invalid_settings(bucket: &Bucket, error: &object_store::Error) -> StorageError {
    let reason =
        std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string);
    StorageError::settings(
        format!("the settings for {bucket} are not usable: {reason}"),
        "check the variables with its address and credentials",
    )
}

/// An endpoint without a slash at its end.
pub(super) fn parse_endpoint(text: &str) -> Result<String, StorageError> {
    let url = reqwest::Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
        .filter(|url| url.as_str().parse::<http::Uri>().is_ok());
    let url = url.ok_or_else(|| {
        StorageError::settings(
            format!("the address of the object store, {text}, is no usable URL"),
            "write it as https://HOST[:PORT]",
        )
    })?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

#[cfg(test)]
impl Environment {
    pub(super) fn of(variables: &[(&str, &str)]) -> Self {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Self {
            variables: variables.iter().map(owned).collect(),
            ..Self::default()
        }
    }
}
