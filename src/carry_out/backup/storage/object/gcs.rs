//! Google Cloud Storage, with the credentials that Google's own libraries find.

use std::path::PathBuf;

use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};

use crate::carry_out::backup::storage::StorageError;
use crate::model::backup::place::Bucket;

use super::Environment;
use super::environment::{invalid_settings, no_credentials, parse_endpoint};
use super::http_client::{RETRIES, Transport};

pub(super) fn connect(
    bucket: &Bucket,
    environment: &Environment,
) -> Result<GoogleCloudStorage, StorageError> {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&bucket.name)
        .with_retry(RETRIES);

    let emulator = environment.get("STORAGE_EMULATOR_HOST");
    if let Some(host) = emulator {
        let scheme = if host.contains("://") { "" } else { "http://" };
        builder = builder.with_base_url(&parse_endpoint(&format!("{scheme}{host}"))?);
    }

    let token = environment.first(&["GOOGLE_OAUTH_ACCESS_TOKEN", "CLOUDSDK_AUTH_ACCESS_TOKEN"]);
    builder = match (token, credentials_file(environment)) {
        (Some(token), _) => builder.with_bearer_token(token),
        // An emulator gets no real credentials.
        _ if emulator.is_some() => builder.with_bearer_token("").with_skip_signature(true),
        (None, Some(file)) => builder.with_application_credentials(file.to_string_lossy()),
        (None, None) if environment.allows_metadata() => builder,
        (None, None) => {
            let how = "run `gcloud auth application-default login`, or set GOOGLE_APPLICATION_CREDENTIALS";
            return Err(no_credentials(bucket, how));
        }
    };

    let built = builder
        .with_http_connector(Transport::new(environment, None)?)
        .build();
    built.map_err(|error| invalid_settings(bucket, &error))
}

/// The key of a service account, or the login of `gcloud auth application-default login`.
fn credentials_file(environment: &Environment) -> Option<PathBuf> {
    if let Some(file) = environment.get("GOOGLE_APPLICATION_CREDENTIALS") {
        return Some(file.into());
    }
    let default = if cfg!(windows) {
        "AppData/Roaming/gcloud"
    } else {
        ".config/gcloud"
    };
    let folder = environment.path("CLOUDSDK_CONFIG", default)?;
    Some(folder.join("application_default_credentials.json")).filter(|file| file.exists())
}
