//! S3 and compatible stores, with the variables and profiles of the AWS command line.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};

use model::backup::place::Bucket;

use crate::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::aws_profile::AwsProfile;
use super::credential_process::{CredentialCommand, CredentialProcess};
use super::environment::{invalid_settings_error, no_credentials_error, parse_endpoint};
use super::http_client::{ObjectStoreHttpClient, RETRY_CONFIG};

const DEFAULT_REGION: &str = "us-east-1";
const REGION_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// A profile with one of these settings gets its credentials from the AWS command line.
const SETTINGS_REQUIRING_AWS_CLI: [&str; 4] =
    ["role_arn", "sso_session", "sso_start_url", "login_session"];

pub(super) async fn build_s3_client(
    bucket: &Bucket,
    environment: &ObjectStoreEnvironment,
) -> Result<AmazonS3, StorageError> {
    let settings = S3Settings {
        environment,
        profile: AwsProfile::load(environment)?,
    };
    let credentials = settings.credential_source(bucket)?;
    let endpoint = settings.custom_endpoint()?;
    let http_client = ObjectStoreHttpClient::new(
        environment,
        settings.env_var_or_profile_setting("AWS_CA_BUNDLE", "ca_bundle"),
    )?;

    // The region of a profile is a default for new resources, and often not that of the bucket.
    let configured_region = environment
        .first_non_empty(&["AWS_REGION", "AWS_DEFAULT_REGION"])
        .or(settings.profile.get("region"));
    let url_in_region =
        |region: &str| settings.bucket_url(&bucket.name, endpoint.as_deref(), region);
    let mut region = configured_region.unwrap_or(DEFAULT_REGION).to_owned();
    if (endpoint.is_none() || configured_region.is_none())
        && let Some(discovered) = discover_region(&http_client, &url_in_region(&region)?).await
    {
        region = discovered;
    }

    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        // In this style, `object_store` takes the endpoint as the whole address of the bucket.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(url_in_region(&region)?)
        .with_config(Key::StsEndpoint, settings.sts_endpoint(&region)?)
        .with_region(region)
        .with_disable_bulk_delete(true)
        .with_retry(RETRY_CONFIG)
        .with_http_connector(http_client);
    if settings.should_send_checksums(endpoint.as_deref()) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(key) = environment.get("AWS_SSE_CUSTOMER_KEY_BASE64") {
        builder = builder.with_ssec_encryption(key);
    }
    match credentials {
        S3CredentialSource::ConfigOptions(options) => {
            for (key, value) in options {
                if let Some(value) = value {
                    builder = builder.with_config(key, value);
                }
            }
        }
        S3CredentialSource::Command(command) => {
            builder =
                builder.with_credentials(Arc::new(CredentialProcess::new(command, environment)));
        }
    }

    builder
        .build()
        .map_err(|error| invalid_settings_error(bucket, &error))
}

/// Asks S3 for the region of a bucket. S3 names it even when it refuses the request.
async fn discover_region(http_client: &ObjectStoreHttpClient, bucket_url: &str) -> Option<String> {
    let request = http_client
        .0
        .head(bucket_url)
        .timeout(REGION_DISCOVERY_TIMEOUT);
    let response = request.send().await.ok()?;
    let region = response
        .headers()
        .get("x-amz-bucket-region")?
        .to_str()
        .ok()?;

    let is_region_character =
        |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    (!region.is_empty() && region.chars().all(is_region_character)).then(|| region.to_owned())
}

#[derive(Debug, PartialEq, Eq)]
enum S3CredentialSource<'a> {
    /// Configuration options from which the `object_store` crate gets the credentials. If they
    /// contain neither access keys nor a web identity, the crate asks the cloud's instance metadata
    /// service.
    ConfigOptions(Vec<(Key, Option<&'a str>)>),
    /// A command line that prints the credentials.
    Command(CredentialCommand),
}

struct S3Settings<'a> {
    environment: &'a ObjectStoreEnvironment,
    profile: AwsProfile,
}

impl S3Settings<'_> {
    fn env_var_or_profile_setting(&self, variable: &str, setting: &str) -> Option<&str> {
        self.environment.get(variable).or(self.profile.get(setting))
    }

    /// Chooses the source of credentials. Variables take precedence over the profile, as in the AWS
    /// CLI.
    fn credential_source(&self, bucket: &Bucket) -> Result<S3CredentialSource<'_>, StorageError> {
        let variable = |name: &str| self.environment.get(&name.to_uppercase());
        let setting = |name: &str| self.profile.get(name);
        let role_setting = |name: &str| setting(name.trim_start_matches("aws_"));

        if let Some(credentials) =
            access_key_credentials(variable)?.or_else(|| web_identity_credentials(variable))
        {
            return Ok(credentials);
        }
        if let Some(credentials) = web_identity_credentials(role_setting) {
            return Ok(credentials);
        }
        if SETTINGS_REQUIRING_AWS_CLI
            .iter()
            .any(|name| setting(name).is_some())
        {
            let profile = self.profile.name.clone();
            return Ok(S3CredentialSource::Command(CredentialCommand::AwsCli {
                profile,
            }));
        }
        if let Some(credentials) = access_key_credentials(setting)? {
            return Ok(credentials);
        }
        if let Some(command) = setting("credential_process") {
            return Ok(S3CredentialSource::Command(CredentialCommand::Shell(
                command.to_owned(),
            )));
        }

        if !self.environment.allows_instance_metadata_credentials() {
            let hint = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE";
            return Err(no_credentials_error(bucket, hint));
        }

        let options = [
            (Key::MetadataEndpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
            (
                Key::ContainerCredentialsRelativeUri,
                "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
            ),
            (
                Key::ContainerCredentialsFullUri,
                "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            ),
            (
                Key::ContainerAuthorizationTokenFile,
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            ),
        ];
        let option = |(key, name)| (key, variable(name).map(|value| value.trim_end_matches('/')));
        Ok(S3CredentialSource::ConfigOptions(
            options.map(option).into(),
        ))
    }

    /// Returns the URL of the configured S3 endpoint, or `None` if the default AWS endpoint is
    /// used.
    fn custom_endpoint(&self) -> Result<Option<String>, StorageError> {
        self.configured_endpoint("s3")
            .map(parse_endpoint)
            .transpose()
    }

    /// Variables take precedence over the profile, and in each the setting for this service alone.
    fn configured_endpoint(&self, service: &str) -> Option<&str> {
        let variable = format!("AWS_ENDPOINT_URL_{}", service.to_uppercase());
        self.environment
            .first_non_empty(&[&variable, "AWS_ENDPOINT_URL"])
            .or(self.profile.service_endpoint(service))
            .or(self.profile.get("endpoint_url"))
    }

    fn sts_endpoint(&self, region: &str) -> Result<String, StorageError> {
        match self.configured_endpoint("sts") {
            Some(endpoint) => parse_endpoint(endpoint),
            None => Ok(aws_endpoint("sts", region)),
        }
    }

    /// Returns the URL of a bucket. Unless the profile sets `addressing_style`, path-style
    /// addressing is used for stores other than AWS, which often have no host name per bucket. It
    /// is also used for bucket names that are not a plain DNS label: the AWS certificate does not
    /// match a name with dots.
    fn bucket_url(
        &self,
        bucket: &str,
        endpoint: Option<&str>,
        region: &str,
    ) -> Result<String, StorageError> {
        let is_host_name_character = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '-');
        let is_virtual = match self.profile.get("addressing_style") {
            Some("virtual") => true,
            Some("path") => false,
            _ => endpoint.is_none() && bucket.chars().all(is_host_name_character),
        };

        let endpoint = endpoint.map_or_else(|| aws_endpoint("s3", region), str::to_owned);
        parse_endpoint(&if is_virtual {
            endpoint.replacen("://", &format!("://{bucket}."), 1)
        } else {
            format!("{endpoint}/{bucket}")
        })
    }

    /// Whether uploads carry checksums. Object Lock requires them, and Google's S3 interface
    /// rejects them. With checksums and SSE-C, AWS requires the key to complete an upload in parts,
    /// and `object_store` does not send it there.
    fn should_send_checksums(&self, endpoint: Option<&str>) -> bool {
        if self
            .environment
            .get("AWS_SSE_CUSTOMER_KEY_BASE64")
            .is_some()
            && endpoint.is_none_or(|url| url.contains(".amazonaws.com"))
        {
            return false;
        }
        match self.env_var_or_profile_setting(
            "AWS_REQUEST_CHECKSUM_CALCULATION",
            "request_checksum_calculation",
        ) {
            Some(when) => !when.eq_ignore_ascii_case("when_required"),
            None => !endpoint.is_some_and(|url| url.ends_with(".googleapis.com")),
        }
    }
}

fn aws_endpoint(service: &str, region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{country}")
}

fn access_key_credentials<'a>(
    lookup: impl Fn(&str) -> Option<&'a str>,
) -> Result<Option<S3CredentialSource<'a>>, StorageError> {
    let id = lookup("aws_access_key_id");
    let secret = lookup("aws_secret_access_key");
    let missing = match (id, secret) {
        (None, None) => return Ok(None),
        (None, Some(_)) => "AWS_ACCESS_KEY_ID",
        (Some(_), None) => "AWS_SECRET_ACCESS_KEY",
        (Some(_), Some(_)) => {
            return Ok(Some(S3CredentialSource::ConfigOptions(vec![
                (Key::AccessKeyId, id),
                (Key::SecretAccessKey, secret),
                (Key::Token, lookup("aws_session_token")),
            ])));
        }
    };

    Err(StorageError::invalid_settings(
        format!("{missing} is not set, but the other half of the access key is"),
        "set both, or neither",
    ))
}

fn web_identity_credentials<'a>(
    lookup: impl Fn(&str) -> Option<&'a str>,
) -> Option<S3CredentialSource<'a>> {
    let token_file = lookup("aws_web_identity_token_file")?;
    let role = lookup("aws_role_arn")?;
    Some(S3CredentialSource::ConfigOptions(vec![
        (Key::WebIdentityTokenFile, Some(token_file)),
        (Key::RoleArn, Some(role)),
        (Key::RoleSessionName, lookup("aws_role_session_name")),
    ]))
}

#[cfg(test)]
mod tests;
