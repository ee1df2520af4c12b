//! A profile in the files `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;
use std::{fs, io};

use crate::carry_out::backup::storage::StorageError;

use super::Environment;
use super::environment::unreadable_file;

pub(super) struct AwsProfile {
    pub name: String,
    settings: BTreeMap<String, String>,
}

impl AwsProfile {
    /// The profile that `AWS_PROFILE` names, or else the default one, which need not exist.
    pub(super) fn load(environment: &Environment) -> Result<Self, StorageError> {
        let chosen = environment.first(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
        let name = chosen.unwrap_or("default");

        let mut settings = BTreeMap::new();
        for (variable, default) in [
            ("AWS_CONFIG_FILE", ".aws/config"),
            ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"),
        ] {
            let Some(file) = environment.path(variable, default) else {
                continue;
            };
            match fs::read_to_string(&file) {
                Ok(text) => settings.extend(parse_section(&text, name)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(unreadable_file(&file, &error)),
            }
        }

        if settings.is_empty() && name != "default" {
            return Err(StorageError::settings(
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

/// The settings in `[NAME]` and `[profile NAME]`. Those that are indented below `s3 =` are included,
/// and those of other services are not.
fn parse_section(text: &str, name: &str) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let (mut is_wanted, mut is_other_service) = (false, false);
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

        let (key, value) = (key.trim().to_lowercase(), value.trim());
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
mod tests {
    use super::*;

    #[test]
    fn only_the_named_profile_and_its_s3_settings_are_read() {
        let text = "[default]\nregion = us-east-1\n\n[profile shop] # prod\r\nRegion=eu-west-1\n\
                    # output = json\nsts =\n  endpoint_url = https://sts\ns3 =\n  addressing_style = virtual\n\
                    aws_secret_access_key = a=b\n[sso-session shop]\nsso_region = x\n";
        let settings = parse_section(text, "shop");
        let settings: Vec<_> = settings
            .iter()
            .map(|(key, value)| format!("{key} {value}"))
            .collect();
        assert_eq!(
            settings,
            [
                "addressing_style virtual",
                "aws_secret_access_key a=b",
                "region eu-west-1"
            ]
        );
    }
}
