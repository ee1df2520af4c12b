//! Azure Blob Storage, with the variables of the Azure command line and of its libraries.

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzure, MicrosoftAzureBuilder};

use model::backup::place::Bucket;

use crate::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::environment::{invalid_settings_error, no_credentials_error, parse_endpoint};
use super::http_client::{ObjectStoreHttpClient, RETRY_CONFIG};

/// The identity options of `object_store`, each with the environment variable that sets it.
const IDENTITY_OPTIONS: [(Key, &str); 6] = [
    (Key::ClientId, "AZURE_CLIENT_ID"),
    (Key::ClientSecret, "AZURE_CLIENT_SECRET"),
    (Key::AuthorityId, "AZURE_TENANT_ID"),
    (Key::AuthorityHost, "AZURE_AUTHORITY_HOST"),
    (Key::FederatedTokenFile, "AZURE_FEDERATED_TOKEN_FILE"),
    (Key::MsiEndpoint, "IDENTITY_ENDPOINT"),
];

pub(super) fn build_azure_client(
    bucket: &Bucket,
    environment: &ObjectStoreEnvironment,
) -> Result<MicrosoftAzure, StorageError> {
    let account = AzureStorageAccount::from_environment(environment);
    let name = account.name.ok_or_else(|| {
        StorageError::invalid_settings(
            format!("the storage account of {bucket} is not known"),
            "set AZURE_STORAGE_ACCOUNT or AZURE_STORAGE_CONNECTION_STRING",
        )
    })?;
    let credential_type = account.credential_type(environment).ok_or_else(|| {
        let hint = "set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or AZURE_STORAGE_AUTH_MODE=login after `az login`";
        no_credentials_error(bucket, hint)
    })?;
    let endpoint = account.endpoint.map_or_else(
        || format!("https://{name}.blob.{}", account.endpoint_suffix),
        str::to_owned,
    );

    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(name)
        .with_container_name(&bucket.name)
        .with_endpoint(parse_endpoint(&endpoint)?)
        // Without an explicit credential type, `object_store` would fall back on the metadata
        // address.
        .with_config(Key::CredentialType, credential_type)
        .with_retry(RETRY_CONFIG)
        .with_http_connector(ObjectStoreHttpClient::new(environment, None)?);

    let identity_options = IDENTITY_OPTIONS.map(|(key, variable)| (key, environment.get(variable)));
    let account_options = [
        (Key::AccessKey, account.key),
        (Key::SasKey, account.sas_token),
    ];
    for (key, value) in identity_options.into_iter().chain(account_options) {
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }

    builder
        .build()
        .map_err(|error| invalid_settings_error(bucket, &error))
}

struct AzureStorageAccount<'a> {
    name: Option<&'a str>,
    key: Option<&'a str>,
    sas_token: Option<&'a str>,
    endpoint: Option<&'a str>,
    /// The domain of the Azure cloud, such as `core.windows.net`.
    endpoint_suffix: &'a str,
}

impl<'a> AzureStorageAccount<'a> {
    /// Reads the account settings. A connection string takes precedence over the individual
    /// variables.
    fn from_environment(environment: &'a ObjectStoreEnvironment) -> Self {
        let connection = environment.get("AZURE_STORAGE_CONNECTION_STRING");
        let setting = |field: &str, variables: &[&str]| {
            let mut fields = connection.into_iter().flat_map(|text| text.split(';'));
            fields
                .find_map(|pair| pair.trim().strip_prefix(field)?.strip_prefix('='))
                .or_else(|| environment.first_non_empty(variables))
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
            endpoint_suffix: setting("EndpointSuffix", &[]).unwrap_or("core.windows.net"),
        }
    }

    /// Returns the credential type as `object_store` names it, or `None` if there are no
    /// credentials.
    fn credential_type(&self, environment: &ObjectStoreEnvironment) -> Option<&'static str> {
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
            (
                environment.allows_instance_metadata_credentials(),
                "managed_identity",
            ),
        ];

        types
            .into_iter()
            .find(|(applies, _)| *applies)
            .map(|(_, name)| name)
    }
}

#[cfg(test)]
mod tests;
