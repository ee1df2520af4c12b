//! Where a Backup or PhysicalBackup of mariadb-operator keeps its files, and which of them is
//! restored.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::model::backup::Stored;
use crate::model::backup::place::{Bucket, OnClaim, OperatorObject, Place, Provider};
use crate::model::operator::{BackupKind, BackupRun, RunEnd};
use crate::model::secret_key::SecretKey;

/// The clocks of the storage and of Kubernetes may differ by this much.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(2);

/// Fields of a bucket that name a key of a Secret, and the variable with the same meaning.
const SECRET_FIELDS: [(&str, &str); 5] = [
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
pub struct UnsupportedStorage(OperatorObject);

/// How to reach the bucket of an object, in the variables that a user would set.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BucketAccess {
    pub variables: Vec<(&'static str, String)>,
    /// Variables whose values are in Secrets.
    pub secrets: Vec<(&'static str, SecretKey)>,
    pub ca: Option<SecretKey>,
}

fn text<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    object
        .pointer(pointer)?
        .as_str()
        .filter(|it| !it.is_empty())
}

/// The folder with the files of an object.
///
/// # Errors
/// They are on another kind of volume, such as NFS.
pub fn storage_folder(object: &OperatorObject, spec: &Value) -> Result<Place, UnsupportedStorage> {
    let storage = &spec["storage"];
    let buckets = [
        (Provider::S3, &storage["s3"], "/bucket"),
        (Provider::Azure, &storage["azureBlob"], "/containerName"),
    ];
    for (provider, fields, name) in buckets {
        let Some(name) = text(fields, name) else {
            continue;
        };
        let prefix = text(fields, "/prefix").map(|prefix| prefix.trim_matches('/'));
        let key = match prefix {
            None | Some("") => String::new(),
            Some(prefix) => format!("{prefix}/"),
        };
        let bucket = Bucket {
            provider,
            name: name.to_owned(),
            configured_by: Some(object.clone()),
        };
        return Ok(Place::Bucket { bucket, key });
    }

    if !storage["volumeSnapshot"].is_null() {
        return Ok(Place::Snapshot(format!("{}-", object.name)));
    }
    // A PVC that the operator creates has the name of the object.
    let own_claim = storage.get("persistentVolumeClaim").map(|_| &*object.name);
    let claim = own_claim.or(text(storage, "/volume/persistentVolumeClaim/claimName"));
    let claim = claim.ok_or_else(|| UnsupportedStorage(object.clone()))?;
    Ok(Place::Claim(OnClaim {
        claim: claim.to_owned(),
        file: None,
    }))
}

#[must_use]
pub fn bucket_access(spec: &Value) -> BucketAccess {
    let storage = &spec["storage"];
    let fields = storage.get("s3").unwrap_or(&storage["azureBlob"]);
    let secret = |pointer: &str| {
        Some(SecretKey {
            name: text(fields, &format!("{pointer}/name"))?.to_owned(),
            key: text(fields, &format!("{pointer}/key"))?.to_owned(),
        })
    };

    // For AWS itself, the address follows from the region of the bucket.
    let scheme = if fields["tls"]["enabled"] == true {
        "https"
    } else {
        "http"
    };
    let endpoint = text(fields, "/endpoint")
        .filter(|host| *host != "s3.amazonaws.com")
        .map(|host| ("AWS_ENDPOINT_URL", format!("{scheme}://{host}")));
    let variables = [
        ("/region", "AWS_REGION"),
        ("/serviceURL", "AZURE_STORAGE_SERVICE_ENDPOINT"),
        ("/storageAccountName", "AZURE_STORAGE_ACCOUNT"),
    ];
    let variables = variables
        .into_iter()
        .filter_map(|(pointer, variable)| Some((variable, text(fields, pointer)?.to_owned())));
    BucketAccess {
        variables: variables.chain(endpoint).collect(),
        secrets: SECRET_FIELDS
            .into_iter()
            .filter_map(|(pointer, variable)| Some((variable, secret(pointer)?)))
            .collect(),
        ca: secret("/tls/caSecretKeyRef"),
    }
}

/// What is known of the runs of an object.
pub struct RunHistory<'a> {
    pub object: &'a OperatorObject,
    pub runs: &'a [BackupRun],
    /// Of an object without a schedule: when its only run succeeded. Later files in the same
    /// folder belong to other objects.
    pub only_success: Option<Timestamp>,
}

impl RunHistory<'_> {
    /// The operator writes to the final name, and a failed Job leaves its part there.
    #[must_use]
    pub fn newest_complete<'f>(&self, folder: &Place, files: &'f [Stored]) -> Option<&'f Stored> {
        let is_complete = |file: &&Stored| {
            !file.is_cut
                && self.has_own_name(folder, &file.name)
                && !self.is_of_unsuccessful_run(file.modified)
                && self
                    .only_success
                    .is_none_or(|end| file.modified <= end + CLOCK_TOLERANCE)
        };
        // A name contains the time of its run, and keeps it when the file is copied. Snapshots are
        // not copied, and their names have several forms.
        let is_snapshot = matches!(folder, Place::Snapshot(_));
        files
            .iter()
            .filter(is_complete)
            .max_by_key(|file| (is_snapshot.then_some(file.modified), &file.name))
    }

    fn has_own_name(&self, folder: &Place, name: &str) -> bool {
        let prefix = match (folder, self.object.kind) {
            (Place::Snapshot(prefix), _) => prefix,
            (_, BackupKind::Logical) => "backup.",
            (_, BackupKind::Physical) => "physicalbackup-",
        };
        let year = name.strip_prefix(prefix).and_then(|time| time.get(..4));
        year.is_some_and(|year| year.bytes().all(|digit| digit.is_ascii_digit()))
    }

    fn is_of_unsuccessful_run(&self, modified: Timestamp) -> bool {
        self.runs.iter().any(|run| {
            let has_begun = run
                .started
                .is_some_and(|start| start <= modified + CLOCK_TOLERANCE);
            match run.end {
                RunEnd::Succeeded { .. } => false,
                RunEnd::Running | RunEnd::Failed { at: None, .. } => has_begun,
                RunEnd::Failed { at: Some(end), .. } => {
                    has_begun && modified <= end + CLOCK_TOLERANCE
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn nightly() -> OperatorObject {
        OperatorObject {
            kind: BackupKind::Logical,
            name: "nightly".to_owned(),
        }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn every_storage_of_the_operator_is_a_place() {
        let folder = |storage: Value| {
            storage_folder(&nightly(), &json!({"storage": storage})).map(|it| it.to_string())
        };
        for (storage, expected) in [
            (json!({"persistentVolumeClaim": {}}), "pvc/nightly"),
            (
                json!({"volume": {"persistentVolumeClaim": {"claimName": "b"}}}),
                "pvc/b",
            ),
            (
                json!({"s3": {"bucket": "b", "prefix": "/db"}}),
                "s3://b/db/",
            ),
            (json!({"azureBlob": {"containerName": "b"}}), "az://b/"),
            (json!({"volumeSnapshot": {}}), "volumesnapshot/nightly-"),
        ] {
            assert_eq!(folder(storage).as_deref(), Ok(expected));
        }
        assert!(folder(json!({"volume": {"nfs": {}}})).is_err());
    }

    #[test]
    fn endpoint_ca_and_keys_come_from_the_object() {
        let reference = |key: &str| json!({"name": "minio", "key": key});
        let access = bucket_access(&json!({"storage": {"s3": {
            "endpoint": "minio:9000", "accessKeyIdSecretKeyRef": reference("id"),
            "tls": {"enabled": true, "caSecretKeyRef": reference("ca")},
        }}}));
        assert_eq!(
            access.variables,
            [("AWS_ENDPOINT_URL", "https://minio:9000".to_owned())]
        );
        assert_eq!(
            (access.secrets[0].0, &*access.secrets[0].1.key),
            ("AWS_ACCESS_KEY_ID", "id")
        );
        assert_eq!(access.ca.unwrap().key, "ca");
    }

    #[test]
    fn files_of_failed_runs_and_of_other_objects_are_passed_over() {
        let files = [
            ("backup.2026-01-01T03:00:00Z.sql", 100),
            ("backup.2026-01-02T03:00:00Z.sql", 200),
            ("backup.2026-01-03T03:00:00Z.sql", 300),
            ("backup.2026-01-04T03:00:00Z.sql", 400),
            ("backup.notes.txt", 200),
            ("physicalbackup-20260102030000.xb", 200),
        ]
        .map(|(name, second)| Stored::new(name.to_owned(), 9, at(second)));
        let run = |started, end| BackupRun {
            job: "job".to_owned(),
            started: Some(at(started)),
            end,
        };
        let failed = RunEnd::Failed {
            at: Some(at(310)),
            why: String::new(),
        };
        let newest = |runs: &[BackupRun], only_success| {
            let history = RunHistory {
                object: &nightly(),
                runs,
                only_success,
            };
            let folder = Place::Local(".".into());
            history
                .newest_complete(&folder, &files)
                .map(|file| file.modified)
        };

        assert_eq!(newest(&[], None), Some(at(400)));
        assert_eq!(
            newest(&[run(290, failed), run(390, RunEnd::Running)], None),
            Some(at(200))
        );
        assert_eq!(newest(&[], Some(at(105))), Some(at(100)));
        assert_eq!(newest(&[], Some(at(50))), None);
    }
}
