//! S3 and compatible stores, with the variables and profiles of the AWS command line.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};

use crate::carry_out::backup::storage::StorageError;
use crate::model::backup::place::Bucket;

use super::Environment;
use super::aws_profile::AwsProfile;
use super::credential_process::CredentialProcess;
use super::environment::{invalid_settings, no_credentials, parse_endpoint};
use super::http_client::{RETRIES, Transport};

const DEFAULT_REGION: &str = "us-east-1";
const DISCOVERY_LIMIT: Duration = Duration::from_secs(10);
/// A profile with one of these settings gets its credentials from the AWS command line.
const CLI_SETTINGS: [&str; 4] = ["role_arn", "sso_session", "sso_start_url", "login_session"];

pub(super) async fn connect(
    bucket: &Bucket,
    environment: &Environment,
) -> Result<AmazonS3, StorageError> {
    let settings = S3Settings {
        environment,
        profile: AwsProfile::load(environment)?,
    };
    let credentials = settings.credentials(bucket)?;
    let endpoint = settings.endpoint()?;
    let transport = Transport::new(environment, settings.get("AWS_CA_BUNDLE", "ca_bundle"))?;

    // The region of a profile is a default for new resources, and often not that of the bucket.
    let configured = environment
        .first(&["AWS_REGION", "AWS_DEFAULT_REGION"])
        .or(settings.profile.get("region"));
    let url = |region: &str| settings.bucket_url(&bucket.name, endpoint.as_deref(), region);
    let mut region = configured.unwrap_or(DEFAULT_REGION).to_owned();
    if (endpoint.is_none() || configured.is_none())
        && let Some(discovered) = discover_region(&transport, &url(&region)?).await
    {
        region = discovered;
    }

    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        // In this style, the library takes the endpoint as the whole address of the bucket.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(url(&region)?)
        .with_config(Key::StsEndpoint, settings.sts_endpoint(&region)?)
        .with_region(region)
        .with_disable_bulk_delete(true)
        .with_retry(RETRIES)
        .with_http_connector(transport);
    if settings.sends_checksums(endpoint.as_deref()) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(key) = environment.get("AWS_SSE_CUSTOMER_KEY_BASE64") {
        builder = builder.with_ssec_encryption(key);
    }
    builder = match credentials {
        S3Credentials::Library(options) => options
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .fold(builder, |builder, (key, value)| {
                builder.with_config(key, value)
            }),
        S3Credentials::Program(command) => {
            builder.with_credentials(Arc::new(CredentialProcess::new(command, environment)))
        }
    };
    builder
        .build()
        .map_err(|error| invalid_settings(bucket, &error))
}

/// S3 names the region of a bucket also when it refuses the request.
async fn discover_region(transport: &Transport, bucket_url: &str) -> Option<String> {
    let request = transport.0.head(bucket_url).timeout(DISCOVERY_LIMIT);
    let response = request.send().await.ok()?;
    let region = response
        .headers()
        .get("x-amz-bucket-region")?
        .to_str()
        .ok()?;
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    (!region.is_empty() && region.chars().all(is_name)).then(|| region.to_owned())
}

#[derive(Debug, PartialEq, Eq)]
enum S3Credentials<'a> {
    /// Options from which the library gets them. Without keys and without a web identity, it asks
    /// the metadata address.
    Library(Vec<(Key, Option<&'a str>)>),
    /// A program prints them.
    Program(Vec<String>),
}

struct S3Settings<'a> {
    environment: &'a Environment,
    profile: AwsProfile,
}

impl S3Settings<'_> {
    fn get(&self, variable: &str, setting: &str) -> Option<&str> {
        self.environment.get(variable).or(self.profile.get(setting))
    }

    /// Variables come before the profile, as in the AWS command line.
    fn credentials(&self, bucket: &Bucket) -> Result<S3Credentials<'_>, StorageError> {
        let variable = |name: &str| self.environment.get(&name.to_uppercase());
        let setting = |name: &str| self.profile.get(name);
        let role_setting = |name: &str| setting(name.trim_start_matches("aws_"));

        if let Some(credentials) = access_keys(variable)?.or_else(|| web_identity(variable)) {
            return Ok(credentials);
        }
        if let Some(credentials) = web_identity(role_setting) {
            return Ok(credentials);
        }
        if CLI_SETTINGS.iter().any(|name| setting(name).is_some()) {
            let export = "aws configure export-credentials --format process --profile";
            let words = export.split(' ').chain([self.profile.name.as_str()]);
            return Ok(S3Credentials::Program(words.map(str::to_owned).collect()));
        }
        if let Some(credentials) = access_keys(setting)? {
            return Ok(credentials);
        }
        if let Some(command) = setting("credential_process") {
            let [shell, flag] = if cfg!(windows) {
                ["cmd", "/C"]
            } else {
                ["sh", "-c"]
            };
            return Ok(S3Credentials::Program(
                [shell, flag, command].map(str::to_owned).into(),
            ));
        }

        if !self.environment.allows_metadata() {
            let how = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE";
            return Err(no_credentials(bucket, how));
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
        Ok(S3Credentials::Library(options.map(option).into()))
    }

    /// `None`: that of AWS.
    fn endpoint(&self) -> Result<Option<String>, StorageError> {
        let endpoint = self.environment.get("AWS_ENDPOINT_URL_S3");
        let endpoint = endpoint.or(self.get("AWS_ENDPOINT_URL", "endpoint_url"));
        endpoint.map(parse_endpoint).transpose()
    }

    fn sts_endpoint(&self, region: &str) -> Result<String, StorageError> {
        let endpoint = self.environment.get("AWS_ENDPOINT_URL_STS");
        match endpoint.or(self.get("AWS_ENDPOINT_URL", "endpoint_url")) {
            Some(endpoint) => parse_endpoint(endpoint),
            None => Ok(aws_endpoint("sts", region)),
        }
    }

    /// Other stores than AWS often have no host name for each bucket, and the certificate of AWS
    /// does not match a name with dots.
    fn bucket_url(
        &self,
        bucket: &str,
        endpoint: Option<&str>,
        region: &str,
    ) -> Result<String, StorageError> {
        let is_host_name = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '-');
        let is_virtual = match self.profile.get("addressing_style") {
            Some("virtual") => true,
            Some("path") => false,
            _ => endpoint.is_none() && bucket.chars().all(is_host_name),
        };
        let endpoint = endpoint.map_or_else(|| aws_endpoint("s3", region), str::to_owned);
        parse_endpoint(&if is_virtual {
            endpoint.replacen("://", &format!("://{bucket}."), 1)
        } else {
            format!("{endpoint}/{bucket}")
        })
    }

    /// Object Lock requires checksums, and the S3 interface of Google rejects them.
    fn sends_checksums(&self, endpoint: Option<&str>) -> bool {
        match self.get(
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

fn access_keys<'a>(
    get: impl Fn(&str) -> Option<&'a str>,
) -> Result<Option<S3Credentials<'a>>, StorageError> {
    let (id, secret) = (get("aws_access_key_id"), get("aws_secret_access_key"));
    let missing = match (id, secret) {
        (None, None) => return Ok(None),
        (None, Some(_)) => "AWS_ACCESS_KEY_ID",
        (Some(_), None) => "AWS_SECRET_ACCESS_KEY",
        (Some(_), Some(_)) => {
            return Ok(Some(S3Credentials::Library(vec![
                (Key::AccessKeyId, id),
                (Key::SecretAccessKey, secret),
                (Key::Token, get("aws_session_token")),
            ])));
        }
    };
    Err(StorageError::settings(
        format!("{missing} is not set, but the other half of the access key is"),
        "set both, or neither",
    ))
}

fn web_identity<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Option<S3Credentials<'a>> {
    let (token_file, role) = (get("aws_web_identity_token_file")?, get("aws_role_arn")?);
    Some(S3Credentials::Library(vec![
        (Key::WebIdentityTokenFile, Some(token_file)),
        (Key::RoleArn, Some(role)),
        (Key::RoleSessionName, get("aws_role_session_name")),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_a_bucket_fits_its_name_and_region() {
        let environment = Environment::default();
        let settings = S3Settings {
            environment: &environment,
            profile: AwsProfile::load(&environment).unwrap(),
        };
        for (bucket, endpoint, region, expected) in [
            (
                "shop",
                None,
                "eu-west-1",
                "https://shop.s3.eu-west-1.amazonaws.com",
            ),
            (
                "a.b",
                None,
                "eu-west-1",
                "https://s3.eu-west-1.amazonaws.com/a.b",
            ),
            (
                "shop",
                None,
                "cn-north-1",
                "https://shop.s3.cn-north-1.amazonaws.com.cn",
            ),
            (
                "shop",
                Some("https://host/v1/s3"),
                "auto",
                "https://host/v1/s3/shop",
            ),
        ] {
            assert_eq!(
                settings.bucket_url(bucket, endpoint, region).unwrap(),
                expected
            );
        }
        assert!(settings.sends_checksums(None));
        assert!(!settings.sends_checksums(Some("https://storage.googleapis.com")));
    }
}
