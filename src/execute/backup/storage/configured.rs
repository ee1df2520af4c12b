//! Storage whose address and credentials come from an object in Kubernetes.

use api::Api;
use api::secret::read_secret_key;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use diagnose::manifests::schedules::source::ScheduledBackups;
use model::backup::place::BucketSettingsSource;
use model::failure::Failure;

use super::StorageError;
use super::object::ObjectStoreEnvironment;
use super::operator::OperatorBackupStorage;

/// Reads where the CronJob `name` stores its backups.
///
/// # Errors
/// If it cannot be read, or `backup schedule` did not create it.
pub async fn read_scheduled_backups(api: &Api, name: &str) -> Result<ScheduledBackups, Failure> {
    let namespace = api.namespace();
    let found = match read_object(api, ResourceKind::CronJobs, namespace, name).await {
        Ok(cron_job) => ScheduledBackups::from_cron_job(&cron_job),
        Err(ChangeFailure::NotFound) => None,
        Err(denied) => return Err(StorageError::RequestFailed(denied).into()),
    };
    found.ok_or_else(|| {
        let message = format!(
            "namespace {namespace} has no CronJob {name} that `backup schedule` has created"
        );
        Failure::not_found(message)
            .with_hint("name the storage itself: pvc/NAME or s3://BUCKET/PREFIX/")
    })
}

/// Returns the settings for the bucket of an object, with the credentials that it names. If it names
/// none, for example because its service account has a role, those in `environment` are used.
///
/// # Errors
/// If the object, or a Secret that it names, cannot be read.
pub async fn read_bucket_environment(
    api: &Api,
    source: &BucketSettingsSource,
    mut environment: ObjectStoreEnvironment,
) -> Result<ObjectStoreEnvironment, Failure> {
    let (access, named_by) = match source {
        BucketSettingsSource::Operator(object) => {
            let storage = OperatorBackupStorage::read(api, object).await?;
            (storage.bucket_settings(), object.to_string())
        }
        BucketSettingsSource::CronJob(name) => {
            let backups = read_scheduled_backups(api, name).await?;
            (backups.bucket_settings, format!("cronjob/{name}"))
        }
    };

    let has_credentials = access
        .env_variables_from_secrets
        .iter()
        .any(|(name, _)| !name.contains("SSE"));
    environment.variables.retain(|name, _| {
        let is_store_variable = name.starts_with("AWS_") || name.starts_with("AZURE_");
        !(is_store_variable && (has_credentials || name.contains("ENDPOINT_URL")))
    });
    environment.home.take_if(|_| has_credentials);

    for (name, value) in access.env_variables {
        environment.variables.insert(name.to_owned(), value);
    }
    for (name, key) in &access.env_variables_from_secrets {
        let value = read_secret_key(api, key, &named_by).await?;
        let value = String::from_utf8_lossy(&value).trim().to_owned();
        environment.variables.insert((*name).to_owned(), value);
    }
    if let Some(key) = &access.ca_secret {
        environment.ca_bundle = Some(read_secret_key(api, key, &named_by).await?);
    }

    Ok(environment)
}
