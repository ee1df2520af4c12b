//! Azure Blob Storage, with the variables of the Azure command line and of its libraries.

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzure, MicrosoftAzureBuilder};

use crate::carry_out::backup::storage::StorageError;
use crate::model::backup::place::Bucket;

use super::Environment;
use super::environment::{invalid_settings, no_credentials, parse_endpoint};
use super::http_client::{RETRIES, Transport};

/// Options of the library that have a variable of the same meaning.
const IDENTITY_OPTIONS: [(Key, &str); 6] = [
    (Key::ClientId, "AZURE_CLIENT_ID"),
    (Key::ClientSecret, "AZURE_CLIENT_SECRET"),
    (Key::AuthorityId, "AZURE_TENANT_ID"),
    (Key::AuthorityHost, "AZURE_AUTHORITY_HOST"),
    (Key::FederatedTokenFile, "AZURE_FEDERATED_TOKEN_FILE"),
    (Key::MsiEndpoint, "IDENTITY_ENDPOINT"),
];

pub(super) fn connect(
    bucket: &Bucket,
    environment: &Environment,
) -> Result<MicrosoftAzure, StorageError> {
    let account = StorageAccount::read(environment);
    let name = account.name.ok_or_else(|| {
        StorageError::settings(
            format!("the storage account of {bucket} is not known"),
            "set AZURE_STORAGE_ACCOUNT or AZURE_STORAGE_CONNECTION_STRING",
        )
    })?;
    let credential_type = account.credential_type(environment).ok_or_else(|| {
        let how = "set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or AZURE_STORAGE_AUTH_MODE=login after `az login`";
        no_credentials(bucket, how)
    })?;
    let endpoint = account.endpoint.map_or_else(
        || format!("https://{name}.blob.{}", account.suffix),
        str::to_owned,
    );

    let builder = MicrosoftAzureBuilder::new()
        .with_account(name)
        .with_container_name(&bucket.name)
        .with_endpoint(parse_endpoint(&endpoint)?)
        // Left to itself, the library would fall back on the metadata address.
        .with_config(Key::CredentialType, credential_type)
        .with_retry(RETRIES)
        .with_http_connector(Transport::new(environment, None)?);
    let options = IDENTITY_OPTIONS
        .map(|(key, variable)| (key, environment.get(variable)))
        .into_iter()
        .chain([
            (Key::AccessKey, account.key),
            (Key::SasKey, account.sas_token),
        ]);
    let builder = options.fold(builder, |builder, (key, value)| match value {
        Some(value) => builder.with_config(key, value),
        None => builder,
    });
    builder
        .build()
        .map_err(|error| invalid_settings(bucket, &error))
}

struct StorageAccount<'a> {
    name: Option<&'a str>,
    key: Option<&'a str>,
    sas_token: Option<&'a str>,
    endpoint: Option<&'a str>,
    /// The domain of the cloud.
    suffix: &'a str,
}

impl<'a> StorageAccount<'a> {
    /// A connection string comes before the single variables.
    fn read(environment: &'a Environment) -> Self {
        let connection = environment.get("AZURE_STORAGE_CONNECTION_STRING");
        let setting = |field: &str, variables: &[&str]| {
            let mut fields = connection.into_iter().flat_map(|text| text.split(';'));
            fields
                .find_map(|pair| pair.trim().strip_prefix(field)?.strip_prefix('='))
                .or_else(|| environment.first(variables))
        };
        Self {
            name: setting(
                "AccountName",
                &["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"],
            ),
            key: setting(
                "AccountKey",
                &["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"],
            ),
            sas_token: setting("SharedAccessSignature", &["AZURE_STORAGE_SAS_TOKEN"]),
            endpoint: setting("BlobEndpoint", &["AZURE_STORAGE_SERVICE_ENDPOINT"]),
            suffix: setting("EndpointSuffix", &[]).unwrap_or("core.windows.net"),
        }
    }

    /// In the words of the library. `None`: there are no credentials.
    fn credential_type(&self, environment: &Environment) -> Option<&'static str> {
        let has = |variable| environment.get(variable).is_some();
        let has_application = has("AZURE_CLIENT_ID") && has("AZURE_TENANT_ID");
        let types = [
            (
                environment.get("AZURE_STORAGE_AUTH_MODE") == Some("login"),
                "azure_cli",
            ),
            (self.key.is_some(), "access_key"),
            (self.sas_token.is_some(), "sas_token"),
            (
                has_application && has("AZURE_CLIENT_SECRET"),
                "client_secret",
            ),
            (
                has_application && has("AZURE_FEDERATED_TOKEN_FILE"),
                "workload_identity",
            ),
            (environment.allows_metadata(), "managed_identity"),
        ];
        types
            .into_iter()
            .find(|(applies, _)| *applies)
            .map(|(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_managed_identity_is_used_only_on_request() {
        let credential_type = |variables: &[(&str, &str)]| {
            let environment = Environment::of(variables);
            StorageAccount::read(&environment).credential_type(&environment)
        };
        assert_eq!(credential_type(&[("AZURE_CLIENT_ID", "a")]), None);
        assert_eq!(
            credential_type(&[("KUBECTL_MARIADB_CLOUD_METADATA", "true")]),
            Some("managed_identity")
        );
        assert_eq!(
            credential_type(&[(
                "AZURE_STORAGE_CONNECTION_STRING",
                "AccountName=a;AccountKey=b=="
            )]),
            Some("access_key")
        );
    }
}
