//! `Backup` and `PhysicalBackup` objects of mariadb-operator.

use serde_json::{Value, json};

use model::names::Target;
use model::operator::BackupKind;
use model::schedules::retention::Retention;

use super::objects::{copy_fields, object_metadata};
use super::plan::ScheduleManifests;
use super::request::{CronOrNone, S3BucketAccess, ScheduleError, ScheduleRequest, ScheduleStorage};

const AWS_ENDPOINT: &str = "s3.amazonaws.com";

/// Builds the object that backs up the `MariaDB` object `mariadb` on a schedule.
///
/// # Errors
/// If the operator cannot do what is requested.
pub fn operator_manifests(
    request: &ScheduleRequest,
    target: &Target,
    mariadb: &Value,
) -> Result<ScheduleManifests, ScheduleError> {
    let Retention::MaxAgeSeconds(retention_seconds) = request.retention else {
        return Err(ScheduleError::RetentionCountWithOperator);
    };
    if matches!(request.binlog_copy_schedule, Some(CronOrNone::OnCron(_))) {
        return Err(ScheduleError::UnsupportedByOperator("--logs-cron"));
    }
    if request.restore_test.is_some() {
        return Err(ScheduleError::UnsupportedByOperator("--verify-cron"));
    }
    if request.sql_user.is_some() {
        return Err(ScheduleError::UnsupportedByOperator("--db-user"));
    }

    let metadata = json!(object_metadata(
        request.name.as_str(),
        &request.name,
        target
    ));
    let mut object = build_backup_object(
        request.kind,
        metadata,
        mariadb,
        storage_spec(&request.storage)?,
    );
    let spec = &mut object["spec"];
    spec["schedule"] = json!({"cron": request.cron.to_string(), "suspend": false});
    // Use the operator's own format, so that a GitOps tool sees no difference.
    spec["maxRetention"] = json!(format!("{}h0m0s", retention_seconds / 3600));
    match (request.kind, &request.time_zone) {
        (BackupKind::Logical, Some(zone)) => spec["timeZone"] = json!(zone),
        (BackupKind::Logical, None) => {}
        (BackupKind::Physical, Some(_)) => return Err(ScheduleError::TimeZoneWithPhysicalBackup),
        (BackupKind::Physical, None) => spec["schedule"]["immediate"] = json!(false),
    }

    let mut notes = vec![
        format!(
            "mariadb-operator deletes all of its older {} backups in {}, also those of other clusters.",
            if request.kind == BackupKind::Logical { "logical" } else { "physical" },
            request.storage
        ),
        "This schedule copies no binary logs. For a point in time when the cluster is gone, use --by cronjob, or a \
         PointInTimeRecovery object of mariadb-operator 26.3 or later."
            .to_owned(),
    ];
    if request.kind == BackupKind::Logical && mariadb["spec"]["galera"]["enabled"] == true {
        notes.push("With Galera, the operator's dumps have no accounts. If you create accounts by SQL, use --by cronjob.".to_owned());
    }
    Ok(ScheduleManifests {
        objects: vec![object],
        own_account: None,
        binlog_copy_cron: None,
        notes,
    })
}

/// Builds an unscheduled backup object of mariadb-operator. Its pod may be placed on the same nodes
/// as the pods of `mariadb`.
#[must_use]
pub(crate) fn build_backup_object(
    kind: BackupKind,
    metadata: Value,
    mariadb: &Value,
    storage: Value,
) -> Value {
    let mut spec = common_job_spec(mariadb);
    spec["compression"] = json!("gzip");
    spec["storage"] = storage;
    if kind == BackupKind::Physical {
        // By default the operator waits for a replica, without a message.
        spec["target"] = json!("PreferReplica");
        // A physical backup runs on the node of its server.
        if let Some(fields) = spec.as_object_mut() {
            fields.remove("nodeSelector");
        }
    }

    let mut object = json!({"apiVersion": mariadb["apiVersion"], "kind": kind.kind_name()});
    object["metadata"] = metadata;
    object["spec"] = spec;
    object
}

/// Returns the spec fields that the Backup, PhysicalBackup and Restore objects for `mariadb` have
/// in common.
#[must_use]
pub(crate) fn common_job_spec(mariadb: &Value) -> Value {
    const INHERITED_FIELDS: [&str; 4] = [
        "securityContext",
        "podSecurityContext",
        "tolerations",
        "nodeSelector",
    ];

    let mut spec = json!({"mariaDbRef": {"name": mariadb["metadata"]["name"]}});
    copy_fields(&mariadb["spec"], &mut spec, &INHERITED_FIELDS);
    spec
}

/// Returns `spec.storage` for an existing PVC.
#[must_use]
pub(crate) fn existing_pvc_storage_spec(claim: &str) -> Value {
    json!({"volume": {"persistentVolumeClaim": {"claimName": claim}}})
}

fn storage_spec(storage: &ScheduleStorage) -> Result<Value, ScheduleError> {
    match storage {
        ScheduleStorage::Pvc { name, folder, .. } => match folder {
            Some(_) => Err(ScheduleError::UnsupportedByOperator("a folder on a PVC")),
            None => Ok(existing_pvc_storage_spec(name)),
        },
        ScheduleStorage::Bucket {
            bucket,
            prefix,
            access,
            staging_pvc,
        } => {
            let unsupported = (staging_pvc.as_ref().map(|_| "--size with a bucket"))
                .or(access.rclone_image.as_ref().map(|_| "--rclone-image"))
                .or(access
                    .service_account
                    .as_ref()
                    .map(|_| "--s3-service-account"));
            match unsupported {
                Some(flag) => Err(ScheduleError::UnsupportedByOperator(flag)),
                None => Ok(json!({"s3": s3_storage_spec(bucket, prefix, access)})),
            }
        }
    }
}

fn s3_storage_spec(bucket: &str, prefix: &str, access: &S3BucketAccess) -> Value {
    let url = access.endpoint.as_deref().unwrap_or(AWS_ENDPOINT);
    let (scheme, host) = url.split_once("://").unwrap_or(("https", url));
    let mut s3 = json!({"bucket": bucket, "endpoint": host.trim_end_matches('/')});

    let prefix = prefix.trim_end_matches('/');
    if !prefix.is_empty() {
        s3["prefix"] = json!(prefix);
    }
    if let Some(region) = &access.region {
        s3["region"] = json!(region);
    }
    if let Some(secret) = &access.credentials_secret {
        s3["accessKeyIdSecretKeyRef"] = json!({"name": secret, "key": "AWS_ACCESS_KEY_ID"});
        s3["secretAccessKeySecretKeyRef"] = json!({"name": secret, "key": "AWS_SECRET_ACCESS_KEY"});
    }
    if scheme != "http" {
        s3["tls"] = json!({"enabled": true});
        if let Some(authority) = &access.ca_secret {
            s3["tls"]["caSecretKeyRef"] = json!({"name": authority.name, "key": authority.key});
        }
    }

    s3
}
