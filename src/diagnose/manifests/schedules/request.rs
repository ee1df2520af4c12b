//! The schedule that a user asks for, and why it may be impossible.

use std::fmt;
use std::str::FromStr;

use model::failure::{Failure, FailureKind};
use model::names::secret_key::SecretKey;
use model::operator::BackupKind;
use model::schedules::cron::Cron;
use model::schedules::retention::Retention;
use model::volumes::quantity::Quantity;

/// The maximum length of a schedule's name. A CronJob's name may have 52 characters, and the
/// CronJobs for binary logs and restore tests add a suffix of five.
const MAX_NAME_LENGTH: usize = 47;

pub(crate) const OWN_SERVICE_PREFIX: &str = "source-of-";

#[derive(Clone, Debug)]
pub struct ScheduleRequest {
    pub name: ScheduleName,
    pub cron: Cron,
    pub time_zone: Option<String>,
    pub storage: ScheduleStorage,
    pub retention: Retention,
    pub kind: BackupKind,
    pub encryption: Option<ScheduleEncryption>,
    /// When binary logs are copied. `None` selects the default, which depends on the cluster.
    pub binlog_copy_schedule: Option<CronOrNone>,
    pub restore_test: Option<RestoreTestRequest>,
    /// The SQL account to use instead of root.
    pub sql_user: Option<String>,
    /// The Secret key with the password. With `None`, the backup Job gets the password in the same
    /// way as the database container.
    pub password_secret: Option<SecretKey>,
}

#[derive(Clone, Debug)]
pub enum ScheduleStorage {
    Pvc {
        name: String,
        folder: Option<String>,
        /// The size and class with which the PVC is created if it does not exist.
        new_pvc: Option<NewPvcSpec>,
    },
    Bucket {
        bucket: String,
        prefix: String,
        access: S3BucketAccess,
        /// The PVC on which a Job keeps its dump until it is uploaded.
        staging_pvc: Option<NewPvcSpec>,
    },
}

impl ScheduleStorage {
    /// Combines a storage address with the flags for a PVC or an S3 bucket.
    ///
    /// # Errors
    /// If bucket flags are given for a PVC, or the endpoint is invalid.
    pub fn new(
        address: StorageAddress,
        new_pvc: Option<NewPvcSpec>,
        access: S3BucketAccess,
    ) -> Result<Self, ScheduleError> {
        let StorageAddress {
            is_bucket,
            name,
            path,
        } = address;
        match (is_bucket, new_pvc) {
            (true, _) if !access.has_valid_endpoint() => Err(ScheduleError::InvalidEndpoint),
            (true, staging_pvc) => Ok(Self::Bucket {
                staging_pvc,
                bucket: name,
                prefix: path.map(|path| path + "/").unwrap_or_default(),
                access,
            }),
            (false, _) if access != S3BucketAccess::default() => {
                Err(ScheduleError::InapplicableFlags(
                    "--rclone-image and the --s3 flags require --to s3://BUCKET",
                ))
            }
            (false, new_pvc) => Ok(Self::Pvc {
                name,
                folder: path,
                new_pvc,
            }),
        }
    }
}

/// Where a schedule stores its backups: `pvc/NAME[/FOLDER]` or `s3://BUCKET[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageAddress {
    pub is_bucket: bool,
    name: String,
    path: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "write pvc/NAME, pvc/NAME/FOLDER or s3://BUCKET/PREFIX: a schedule runs in Kubernetes, and cannot write to this machine"
)]
pub struct InvalidStorageAddress;

impl FromStr for StorageAddress {
    type Err = InvalidStorageAddress;

    fn from_str(text: &str) -> Result<Self, InvalidStorageAddress> {
        let in_bucket = text.strip_prefix("s3://");
        let rest = in_bucket.or_else(|| text.strip_prefix("pvc/"));
        let rest = rest.ok_or(InvalidStorageAddress)?.trim_end_matches('/');
        let (name, path) = rest
            .split_once('/')
            .map_or((rest, None), |(head, tail)| (head, Some(tail)));

        let is_name_byte = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
        let is_folder = |part: &str| {
            !part.is_empty() && !part.starts_with(['.', '-']) && !part.contains(char::is_control)
        };
        let is_valid = name.bytes().all(is_name_byte) && rest.split('/').all(is_folder);
        let address = Self {
            is_bucket: in_bucket.is_some(),
            name: name.to_owned(),
            path: path.map(str::to_owned),
        };
        is_valid.then_some(address).ok_or(InvalidStorageAddress)
    }
}

#[derive(Clone, Debug)]
pub struct ScheduleEncryption {
    pub key: SecretKey,
    pub rclone_image: Option<String>,
}

#[derive(Clone, Debug)]
pub struct RestoreTestRequest {
    pub cron: Cron,
    /// The PVC of the temporary server. Without one, it uses the disk of its node.
    pub pvc: Option<NewPvcSpec>,
}

#[derive(Clone, Debug)]
pub struct NewPvcSpec {
    pub size: Quantity,
    pub storage_class: Option<String>,
}

/// How a Job reaches an S3 bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct S3BucketAccess {
    /// The URL of the store, or `None` for AWS.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// The Secret with the access keys. With `None`, the identity of the pod is used.
    pub credentials_secret: Option<String>,
    pub ca_secret: Option<SecretKey>,
    /// The ServiceAccount of the pod, or `None` for that of the servers.
    pub service_account: Option<String>,
    pub rclone_image: Option<String>,
}

impl S3BucketAccess {
    /// The endpoint with a scheme, and without a final slash.
    pub(super) fn endpoint_url(&self) -> Option<String> {
        let endpoint = self.endpoint.as_deref()?;
        let (scheme, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
        Some(format!("{scheme}://{}", host.trim_end_matches('/')))
    }

    /// Credentials in the URL would be shown in manifests and logs.
    fn has_valid_endpoint(&self) -> bool {
        self.endpoint_url().is_none_or(|url| {
            let host = url.strip_prefix("https://").or(url.strip_prefix("http://"));
            host.is_some_and(|host| !host.is_empty() && !host.contains(['@', '?', ' ']))
        })
    }
}

/// Formats the storage as the argument for `backup list`.
impl fmt::Display for ScheduleStorage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pvc { name, folder, .. } => match folder {
                Some(folder) => write!(f, "pvc/{name}/{folder}/"),
                None => write!(f, "pvc/{name}"),
            },
            Self::Bucket { bucket, prefix, .. } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

/// When an optional CronJob of a schedule runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CronOrNone {
    Never,
    OnCron(Cron),
}

impl FromStr for CronOrNone {
    type Err = <Cron as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "none" => Ok(Self::Never),
            cron => cron.parse().map(Self::OnCron),
        }
    }
}

/// The name of a schedule's objects, which is also the prefix of its file names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleName(String);

#[derive(Debug, thiserror::Error)]
#[error("a name has up to {MAX_NAME_LENGTH} lower-case letters, digits and inner hyphens")]
pub struct InvalidScheduleName;

impl ScheduleName {
    #[must_use]
    pub fn default_for(cluster: &str) -> Self {
        const SUFFIX: &str = "-backup";
        let start: String = cluster
            .chars()
            .take(MAX_NAME_LENGTH - SUFFIX.len())
            .collect();
        Self(start.replace('.', "-") + SUFFIX)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name of the CronJob that copies binary logs.
    #[must_use]
    pub fn binlog_copy_cron_job_name(&self) -> String {
        format!("{self}-logs")
    }

    #[must_use]
    pub fn restore_test_cron_job_name(&self) -> String {
        format!("{self}-test")
    }

    /// The name of the Service that the schedule has if no other one leads to the server.
    #[must_use]
    pub fn service_name(&self) -> String {
        format!("{OWN_SERVICE_PREFIX}{self}")
    }

    /// The name of the Secret that the schedule has if no other object holds its password.
    #[must_use]
    pub fn secret_name(&self) -> String {
        format!("login-of-{self}")
    }

    /// The name of the SQL account that the schedule has if it cannot log in as root.
    #[must_use]
    pub fn account_name(&self) -> String {
        format!("kubectl-mariadb-{self}")
    }
}

impl FromStr for ScheduleName {
    type Err = InvalidScheduleName;

    fn from_str(text: &str) -> Result<Self, InvalidScheduleName> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let is_valid = (1..=MAX_NAME_LENGTH).contains(&text.len())
            && text.bytes().all(is_allowed)
            && text.trim_matches('-') == text;
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or(InvalidScheduleName)
    }
}

impl fmt::Display for ScheduleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why a schedule cannot be planned.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    #[error("{0}")]
    InapplicableFlags(&'static str),
    #[error("--s3-endpoint is not the address of an object store")]
    InvalidEndpoint,
    #[error("only mariadb-operator schedules physical backups")]
    PhysicalWithoutOperator,
    #[error("{0} is not managed by mariadb-operator")]
    NoOperator(String),
    #[error("mariadb-operator keeps this schedule up to date")]
    RefreshWithOperator,
    #[error("mariadb-operator deletes backups by age, not by count")]
    RetentionCountWithOperator,
    #[error("the objects of mariadb-operator do not support {0}")]
    UnsupportedByOperator(&'static str),
    #[error("a PhysicalBackup has no time zone: it uses that of the operator")]
    TimeZoneWithPhysicalBackup,
    #[error("the pod template of {0} does not take the root password from a Secret")]
    NoPasswordSecret(String),
    #[error("the schedule requires a new Secret, and manifests are printed without passwords")]
    PasswordInManifests,
    #[error("the Deployment {0} has several pods, and a Job would back up any one of them")]
    SeveralPodsOfDeployment(String),
    #[error("the pod {0} has no label by which a Service could select it")]
    NoLabels(String),
    #[error("the pod {0} has all labels of this server, so a Job could back it up instead")]
    LabelsOfOtherPod(String),
    #[error(
        "the server cannot be queried, so it is unknown whether the schedule still needs its own account"
    )]
    AccessUnknown,
    #[error("without root's password, the schedule would lose its account, and back up less")]
    WouldLoseAccount,
    #[error("the pod template has no container {0}")]
    NoContainer(String),
    #[error(
        "the pods of {cluster} have no DNS names, because their Service `{service}` does not exist"
    )]
    NoService { cluster: String, service: String },
    #[error("binary logs cannot be copied, because {0}")]
    CannotCopyBinlogs(BinlogCopyObstacle),
    #[error("there is no PVC {0}")]
    MissingPvc(String),
    #[error("the PVC {0} holds the data of the cluster, and backups could fill it")]
    PvcHoldsClusterData(String),
    #[error("{0} exists already, and is not part of this schedule of this cluster")]
    NameTaken(String),
    #[error(
        "{0} was made for another kind of workload of the same name, whose backups it would prune"
    )]
    OfNamesake(String),
    #[error("{cluster} has no schedule {name} that `backup schedule` has created")]
    NoSchedule { cluster: String, name: String },
}

/// Why the binary logs of a cluster cannot be copied for point-in-time recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BinlogCopyObstacle {
    #[error("the servers write none (log_bin)")]
    Disabled,
    #[error("the Galera members log only their own changes (log_slave_updates)")]
    NoLogSlaveUpdates,
    #[error("the servers keep them in InnoDB (binlog_storage_engine)")]
    StoredInInnodb,
    #[error("the account of the application may not read them")]
    ApplicationAccount,
}

impl ScheduleError {
    const fn kind(&self) -> FailureKind {
        match self {
            Self::MissingPvc(_) | Self::NoSchedule { .. } => FailureKind::NotFound,
            Self::PvcHoldsClusterData(_)
            | Self::NameTaken(_)
            | Self::OfNamesake(_)
            | Self::LabelsOfOtherPod(_)
            | Self::AccessUnknown
            | Self::WouldLoseAccount
            | Self::SeveralPodsOfDeployment(_) => FailureKind::Refused,
            Self::NoContainer(_) | Self::NoLabels(_) | Self::NoService { .. } => FailureKind::Other,
            _ => FailureKind::Usage,
        }
    }

    const fn hint(&self) -> &'static str {
        match self {
            Self::InvalidEndpoint => {
                "write https://HOST[:PORT], and name the keys with --s3-secret"
            }
            Self::PhysicalWithoutOperator => {
                "leave out --method, or run `backup create --method physical` and `backup prune` from a pipeline"
            }
            Self::InapplicableFlags(_) => "change --to, or leave out what does not belong to it",
            Self::RefreshWithOperator => "to change it, give its flags instead of --refresh",
            Self::NoOperator(_) => "leave out --by",
            Self::RetentionCountWithOperator => {
                "write an age, such as --keep 14d, or add --by cronjob"
            }
            Self::UnsupportedByOperator(_) => "leave it out, or add --by cronjob",
            Self::TimeZoneWithPhysicalBackup => "leave out --time-zone",
            Self::SeveralPodsOfDeployment(_) => {
                "`status` shows how to save their data, before you scale to one"
            }
            Self::LabelsOfOtherPod(_) => "give the pod template a label that no other pod has",
            Self::AccessUnknown => "repeat the command when `status` shows the server",
            Self::NoLabels(_) => "add one with `kubectl label`, as `doctor` prints it",
            Self::NoPasswordSecret(_) | Self::PasswordInManifests | Self::WouldLoseAccount => {
                "put the password into a Secret, and add --password-from secret/NAME:KEY"
            }
            Self::NoContainer(_) => "repeat the command: the pod template has just changed",
            Self::NoService { .. } => {
                "create the headless Service that spec.serviceName of the StatefulSet names"
            }
            Self::CannotCopyBinlogs(
                BinlogCopyObstacle::Disabled | BinlogCopyObstacle::NoLogSlaveUpdates,
            ) => {
                "run `kubectl mariadb config set NAME log_bin=ON log_slave_updates=ON log_bin_trust_function_creators=ON`, or leave out --logs-cron"
            }
            Self::CannotCopyBinlogs(_) => "change that setting, or leave out --logs-cron",
            Self::MissingPvc(_) => "add a size to create it, such as --size 20Gi",
            Self::PvcHoldsClusterData(_) => "name a new PVC, such as --to pvc/backups --size 20Gi",
            Self::NameTaken(_) | Self::OfNamesake(_) => "choose another name with --name",
            Self::NoSchedule { .. } => "`backup show` lists the schedules, and --name selects one",
        }
    }
}

impl From<ScheduleError> for Failure {
    fn from(error: ScheduleError) -> Self {
        Self::new(error.kind(), error.to_string()).with_hint(error.hint())
    }
}
