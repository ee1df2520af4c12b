//! Google Cloud Storage, with the credentials that Google's own libraries find.

use std::path::PathBuf;

use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};

use model::backup::place::Bucket;

use crate::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::environment::{invalid_settings_error, no_credentials_error, parse_endpoint};
use super::http_client::{ObjectStoreHttpClient, RETRY_CONFIG};

pub(super) fn build_gcs_client(
    bucket: &Bucket,
    environment: &ObjectStoreEnvironment,
) -> Result<GoogleCloudStorage, StorageError> {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&bucket.name)
        .with_retry(RETRY_CONFIG);

    let emulator = environment.get("STORAGE_EMULATOR_HOST");
    if let Some(host) = emulator {
        let scheme = if host.contains("://") { "" } else { "http://" };
        builder = builder.with_base_url(&parse_endpoint(&format!("{scheme}{host}"))?);
    }

    let token =
        environment.first_non_empty(&["GOOGLE_OAUTH_ACCESS_TOKEN", "CLOUDSDK_AUTH_ACCESS_TOKEN"]);
    builder = match (token, find_credentials_file(environment)) {
        (Some(token), _) => builder.with_bearer_token(token),
        // An emulator gets no real credentials.
        _ if emulator.is_some() => builder.with_bearer_token("").with_skip_signature(true),
        (None, Some(file)) => builder.with_application_credentials(file.to_string_lossy()),
        (None, None) if environment.allows_instance_metadata_credentials() => builder,
        (None, None) => {
            let hint = "run `gcloud auth application-default login`, or set GOOGLE_APPLICATION_CREDENTIALS";
            return Err(no_credentials_error(bucket, hint));
        }
    };

    let built = builder
        .with_http_connector(ObjectStoreHttpClient::new(environment, None)?)
        .build();
    built.map_err(|error| invalid_settings_error(bucket, &error))
}

/// Finds the key file of a service account, or the file that `gcloud auth application-default
/// login` wrote.
fn find_credentials_file(environment: &ObjectStoreEnvironment) -> Option<PathBuf> {
    if let Some(file) = environment.get("GOOGLE_APPLICATION_CREDENTIALS") {
        return Some(file.into());
    }

    let default = if cfg!(windows) {
        "AppData/Roaming/gcloud"
    } else {
        ".config/gcloud"
    };
    let folder = environment.config_path("CLOUDSDK_CONFIG", default)?;
    Some(folder.join("application_default_credentials.json")).filter(|file| file.exists())
}
