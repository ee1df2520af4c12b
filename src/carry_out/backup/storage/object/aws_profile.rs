//! A profile in the files `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;
use std::{fs, io};

use crate::carry_out::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::environment::unreadable_file_error;

pub(super) struct AwsProfile {
    pub name: String,
    settings: BTreeMap<String, String>,
}

impl AwsProfile {
    /// Loads the profile that `AWS_PROFILE` names, or else the default one, which need not exist.
    pub(super) fn load(environment: &ObjectStoreEnvironment) -> Result<Self, StorageError> {
        let chosen = environment.first_non_empty(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
        let name = chosen.unwrap_or("default");

        let mut settings = BTreeMap::new();
        for (variable, default) in [
            ("AWS_CONFIG_FILE", ".aws/config"),
            ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"),
        ] {
            let Some(file) = environment.config_path(variable, default) else {
                continue;
            };
            match fs::read_to_string(&file) {
                Ok(text) => settings.extend(parse_profile_section(&text, name)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(unreadable_file_error(&file, &error)),
            }
        }

        if settings.is_empty() && name != "default" {
            return Err(StorageError::invalid_settings(
                format!("the AWS profile {name} is not in ~/.aws/config or ~/.aws/credentials"),
                "correct AWS_PROFILE, or unset it",
            ));
        }

        Ok(Self {
            name: name.to_owned(),
            settings,
        })
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.settings.get(key).map(String::as_str)
    }
}

/// Parses the settings of one profile from an AWS configuration file, in the sections `[NAME]` and
/// `[profile NAME]`. Of the nested per-service settings, only those under `s3 =` are included.
fn parse_profile_section(text: &str, name: &str) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let mut is_wanted = false;
    let mut is_other_service = false;
    for line in text.lines() {
        let content = line.trim();
        if let Some((header, _)) = content
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
        {
            let header = header.trim();
            let section = header.strip_prefix("profile ").unwrap_or(header);
            (is_wanted, is_other_service) = (section.trim().trim_matches('"') == name, false);
            continue;
        }

        let Some((key, value)) = content.split_once('=') else {
            continue;
        };
        if !is_wanted || content.starts_with(['#', ';']) {
            continue;
        }

        let key = key.trim().to_lowercase();
        let value = value.trim();
        if !line.starts_with([' ', '\t']) {
            is_other_service = value.is_empty() && key != "s3";
        }
        if !value.is_empty() && !is_other_service {
            settings.insert(key, value.to_owned());
        }
    }

    settings
}

#[cfg(test)]
mod tests;
