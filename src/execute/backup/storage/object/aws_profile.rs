//! A profile in the files `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;
use std::{fs, io};

use crate::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::environment::unreadable_file_error;

pub(super) struct AwsProfile {
    pub name: String,
    settings: BTreeMap<String, String>,
    /// The endpoints in the `services` section that the profile names.
    service_endpoints: BTreeMap<&'static str, String>,
}

impl AwsProfile {
    /// Loads the profile that `AWS_PROFILE` names, or else the default one, which need not exist.
    pub(super) fn load(environment: &ObjectStoreEnvironment) -> Result<Self, StorageError> {
        let chosen = environment.first_non_empty(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
        let name = chosen.unwrap_or("default");

        let mut settings = BTreeMap::new();
        let mut texts = String::new();
        for (variable, default) in [
            ("AWS_CONFIG_FILE", ".aws/config"),
            ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"),
        ] {
            let Some(file) = environment.config_path(variable, default) else {
                continue;
            };
            match fs::read_to_string(&file) {
                Ok(text) => {
                    settings.extend(parse_profile_section(&text, name, "s3"));
                    texts.extend([&text, "\n"]);
                }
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

        let service_endpoints = match settings.get("services") {
            Some(section) => parse_service_endpoints(&texts, section)?,
            None => BTreeMap::new(),
        };
        Ok(Self {
            service_endpoints,
            name: name.to_owned(),
            settings,
        })
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.settings.get(key).map(String::as_str)
    }

    pub(super) fn service_endpoint(&self, service: &str) -> Option<&str> {
        self.service_endpoints.get(service).map(String::as_str)
    }
}

/// Fails if `[services NAME]` is missing, because the requests would go to AWS instead.
fn parse_service_endpoints(
    text: &str,
    name: &str,
) -> Result<BTreeMap<&'static str, String>, StorageError> {
    let section = format!("services {name}");
    if !text
        .lines()
        .filter_map(parse_section_name)
        .any(|it| it == section)
    {
        return Err(StorageError::invalid_settings(
            format!("the AWS profile names the section [{section}], which does not exist"),
            "add it to ~/.aws/config, or correct `services` in the profile",
        ));
    }

    let endpoint = |service| {
        let mut settings = parse_profile_section(text, &section, service);
        Some((service, settings.remove("endpoint_url")?))
    };
    Ok(["s3", "sts"].into_iter().filter_map(endpoint).collect())
}

/// The name in a header such as `[profile "NAME"]`, without the word `profile`.
fn parse_section_name(line: &str) -> Option<String> {
    let header = line.trim().strip_prefix('[')?.split_once(']')?.0.trim();
    let name = header.strip_prefix("profile ").unwrap_or(header);
    Some(name.trim().replace('"', ""))
}

/// Parses the settings of one profile from an AWS configuration file, in the sections `[NAME]` and
/// `[profile NAME]`. Of the nested per-service settings, only those of `service` are included.
fn parse_profile_section(text: &str, name: &str, service: &str) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let mut is_wanted = false;
    let mut is_other_service = false;
    for line in text.lines() {
        let content = line.trim();
        if let Some(section) = parse_section_name(line) {
            (is_wanted, is_other_service) = (section == name, false);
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
            is_other_service = value.is_empty() && key != service;
        }
        if !value.is_empty() && !is_other_service {
            settings.insert(key, value.to_owned());
        }
    }

    settings
}

#[cfg(test)]
mod tests;
