//! Where a Backup or PhysicalBackup of mariadb-operator keeps its files, and which of them is
//! restored.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use model::backup::StoredBackupFile;
use model::backup::place::{
    BackupLocation, Bucket, BucketSettings, BucketSettingsSource, ObjectStoreProvider,
    OperatorBackupName, PvcPath,
};
use model::names::secret_key::SecretKey;
use model::operator::{BackupKind, BackupRun, BackupRunState};

/// The tolerated difference between the clock of the backup storage and that of Kubernetes.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(2);

/// The S3 settings of a backup object that refer to a key of a Secret. Each entry pairs the field
/// with the equivalent environment variable.
const SECRET_FIELDS_AND_VARIABLES: [(&str, &str); 5] = [
    ("/accessKeyIdSecretKeyRef", "AWS_ACCESS_KEY_ID"),
    ("/secretAccessKeySecretKeyRef", "AWS_SECRET_ACCESS_KEY"),
    ("/sessionTokenSecretKeyRef", "AWS_SESSION_TOKEN"),
    (
        "/ssec/customerKeySecretKeyRef",
        "AWS_SSE_CUSTOMER_KEY_BASE64",
    ),
    ("/storageAccountKey", "AZURE_STORAGE_KEY"),
];

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} stores its files on a volume that is no PVC, and they cannot be read from there")]
pub struct UnsupportedStorageError(OperatorBackupName);

fn non_empty_string_at<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    object
        .pointer(pointer)?
        .as_str()
        .filter(|it| !it.is_empty())
}

/// Returns the folder with the files of a backup object.
///
/// # Errors
/// If the files are on an unsupported kind of volume, such as NFS.
pub fn storage_folder(
    object: &OperatorBackupName,
    spec: &Value,
) -> Result<BackupLocation, UnsupportedStorageError> {
    let storage = &spec["storage"];
    let buckets = [
        (ObjectStoreProvider::S3, &storage["s3"], "/bucket"),
        (
            ObjectStoreProvider::Azure,
            &storage["azureBlob"],
            "/containerName",
        ),
    ];
    for (provider, fields, name) in buckets {
        let Some(name) = non_empty_string_at(fields, name) else {
            continue;
        };
        let prefix = non_empty_string_at(fields, "/prefix").map(|prefix| prefix.trim_matches('/'));
        let key = match prefix {
            None | Some("") => String::new(),
            Some(prefix) => format!("{prefix}/"),
        };
        let bucket = Bucket {
            provider,
            name: name.to_owned(),
            configured_by: Some(BucketSettingsSource::Operator(object.clone())),
        };
        return Ok(BackupLocation::Bucket { bucket, key });
    }

    if !storage["volumeSnapshot"].is_null() {
        return Ok(BackupLocation::Snapshot(format!("{}-", object.name)));
    }

    // A PVC that the operator creates has the name of the object.
    let own_claim = storage.get("persistentVolumeClaim").map(|_| &*object.name);
    let claim = own_claim.or(non_empty_string_at(
        storage,
        "/volume/persistentVolumeClaim/claimName",
    ));
    let claim = claim.ok_or_else(|| UnsupportedStorageError(object.clone()))?;
    Ok(BackupLocation::Pvc(PvcPath {
        pvc_name: claim.to_owned(),
        path: None,
    }))
}

#[must_use]
pub fn parse_bucket_settings(spec: &Value) -> BucketSettings {
    let storage = &spec["storage"];
    let fields = storage.get("s3").unwrap_or(&storage["azureBlob"]);
    let secret = |pointer: &str| {
        Some(SecretKey {
            name: non_empty_string_at(fields, &format!("{pointer}/name"))?.to_owned(),
            key: non_empty_string_at(fields, &format!("{pointer}/key"))?.to_owned(),
        })
    };

    // For AWS itself, the address follows from the region of the bucket.
    let scheme = if fields["tls"]["enabled"] == true {
        "https"
    } else {
        "http"
    };
    let endpoint = non_empty_string_at(fields, "/endpoint")
        .filter(|host| *host != "s3.amazonaws.com")
        .map(|host| ("AWS_ENDPOINT_URL", format!("{scheme}://{host}")));
    let variables = [
        ("/region", "AWS_REGION"),
        ("/serviceURL", "AZURE_STORAGE_SERVICE_ENDPOINT"),
        ("/storageAccountName", "AZURE_STORAGE_ACCOUNT"),
    ];
    let variables = variables.into_iter().filter_map(|(pointer, variable)| {
        Some((variable, non_empty_string_at(fields, pointer)?.to_owned()))
    });

    BucketSettings {
        env_variables: variables.chain(endpoint).collect(),
        env_variables_from_secrets: SECRET_FIELDS_AND_VARIABLES
            .into_iter()
            .filter_map(|(pointer, variable)| Some((variable, secret(pointer)?)))
            .collect(),
        ca_secret: secret("/tls/caSecretKeyRef"),
    }
}

/// What is known about the runs of a backup object.
pub struct BackupRunHistory<'a> {
    pub backup_object: &'a OperatorBackupName,
    pub runs: &'a [BackupRun],
    /// When the only run of an unscheduled backup object succeeded. Newer files in the same folder
    /// were therefore written by other backup objects.
    pub single_run_succeeded_at: Option<Timestamp>,
}

impl BackupRunHistory<'_> {
    /// Returns the newest complete backup among `files`. The file name does not show completeness:
    /// the operator writes directly to the final name, so a failed Job leaves a partial file there.
    #[must_use]
    pub fn newest_complete_file<'f>(
        &self,
        folder: &BackupLocation,
        files: &'f [StoredBackupFile],
    ) -> Option<&'f StoredBackupFile> {
        let is_complete = |file: &&StoredBackupFile| {
            !file.is_incomplete
                && self.matches_naming_scheme(folder, &file.name)
                && !self.is_from_unsuccessful_run(file.modified)
                && self
                    .single_run_succeeded_at
                    .is_none_or(|end| file.modified <= end + CLOCK_TOLERANCE)
        };

        // A name contains the time of its run, and keeps it when the file is copied. Snapshots are
        // not copied, and their names have several forms.
        let is_snapshot = matches!(folder, BackupLocation::Snapshot(_));
        files
            .iter()
            .filter(is_complete)
            .max_by_key(|file| (is_snapshot.then_some(file.modified), &file.name))
    }

    fn matches_naming_scheme(&self, folder: &BackupLocation, name: &str) -> bool {
        let prefix = match (folder, self.backup_object.kind) {
            (BackupLocation::Snapshot(prefix), _) => prefix,
            (_, BackupKind::Logical) => "backup.",
            (_, BackupKind::Physical) => "physicalbackup-",
        };
        let year = name.strip_prefix(prefix).and_then(|time| time.get(..4));
        year.is_some_and(|year| year.bytes().all(|digit| digit.is_ascii_digit()))
    }

    fn is_from_unsuccessful_run(&self, modified: Timestamp) -> bool {
        self.runs.iter().any(|run| {
            let has_begun = run
                .started_at
                .is_some_and(|start| start <= modified + CLOCK_TOLERANCE);
            match run.state {
                BackupRunState::Succeeded { .. } => false,
                BackupRunState::Running | BackupRunState::Failed { at: None, .. } => has_begun,
                BackupRunState::Failed { at: Some(end), .. } => {
                    has_begun && modified <= end + CLOCK_TOLERANCE
                }
            }
        })
    }
}

#[cfg(test)]
mod tests;
