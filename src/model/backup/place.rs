//! Where a backup is stored.

use std::borrow::Cow;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

use crate::names::secret_key::SecretKey;
use crate::operator::BackupKind;

use super::format::FileFormat;

/// Where backups are stored: a local path, a path on a PVC, a key in a bucket, or a VolumeSnapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    Local(PathBuf),
    Pvc(PvcPath),
    /// A location in object storage: `s3://BUCKET/KEY`, `gs://BUCKET/KEY` or `az://BUCKET/KEY`. In
    /// a listing, the key may be a key prefix or empty.
    Bucket {
        bucket: Bucket,
        key: String,
    },
    /// A VolumeSnapshot, written as `volumesnapshot/NAME`. An empty name means all snapshots of the
    /// namespace in a listing, and a generated name for a new backup.
    Snapshot(String),
}

/// A location on a PVC in the cluster's namespace: `pvc/NAME` or `pvc/NAME/PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PvcPath {
    pub pvc_name: String,
    /// The path on the PVC. It ends with `/` if it is known to be a folder.
    pub path: Option<String>,
}

/// An object storage bucket. Azure calls it a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    pub provider: ObjectStoreProvider,
    pub name: String,
    /// The object that provides the bucket's address and credentials.
    /// `None` if the user's own settings are used.
    pub configured_by: Option<BucketSettingsSource>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketSettingsSource {
    Operator(OperatorBackupName),
    /// The name of a CronJob of `backup schedule`.
    CronJob(String),
}

/// How an object in Kubernetes reaches its bucket, as the environment variables that a user would set.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BucketSettings {
    pub env_variables: Vec<(&'static str, String)>,
    /// The environment variables whose values must be read from Secrets.
    pub env_variables_from_secrets: Vec<(&'static str, SecretKey)>,
    pub ca_secret: Option<SecretKey>,
}

/// A reference to a backup object of mariadb-operator, written as `backup/NAME` or
/// `physicalbackup/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorBackupName {
    pub kind: BackupKind,
    pub name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectStoreProvider {
    S3,
    Gcs,
    Azure,
}

/// Where `backup create` stores a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NewBackupDestination {
    BackupLocation(BackupLocation),
    /// mariadb-operator makes and stores the backup, with the settings of the object `backup/NAME`
    /// or `physicalbackup/NAME`.
    OperatorObject(BackupKind, String),
}

impl ObjectStoreProvider {
    const ALL: [Self; 3] = [Self::S3, Self::Gcs, Self::Azure];

    #[must_use]
    pub const fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Gcs => "gs",
            Self::Azure => "az",
        }
    }
}

impl OperatorBackupName {
    /// Parses `backup/NAME` or `physicalbackup/NAME`.
    ///
    /// Returns `None` if `NAME` has the extension of a backup file, because the text is then taken
    /// for a relative path. The long form `backup.k8s.mariadb.com/NAME` is never taken for a path.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (resource, name) = text.split_once('/')?;
        let kind_without_group = resource.strip_suffix(".k8s.mariadb.com");
        let kind = match kind_without_group.unwrap_or(resource) {
            "backup" => BackupKind::Logical,
            "physicalbackup" => BackupKind::Physical,
            _ => return None,
        };

        let is_file = FileFormat::from_file_name(name) != Ok(FileFormat::DefaultCompression)
            || name.ends_with(".dump");
        (is_valid_object_name(name) && (kind_without_group.is_some() || !is_file)).then(|| Self {
            kind,
            name: name.to_owned(),
        })
    }
}

impl NewBackupDestination {
    /// Parses the destination of `backup create`. `backup/NAME` and `physicalbackup/NAME` mean an
    /// object of mariadb-operator, unless a local folder `backup` or `physicalbackup` exists.
    /// Returns the errors of [`BackupLocation::parse`].
    pub fn parse(text: OsString, is_folder: impl Fn(&Path) -> bool) -> anyhow::Result<Self> {
        let object = text.to_str().and_then(OperatorBackupName::parse);
        match object.filter(|_| !Path::new(&text).parent().is_some_and(is_folder)) {
            Some(OperatorBackupName { kind, name }) => Ok(Self::OperatorObject(kind, name)),
            None => BackupLocation::parse(text).map(Self::BackupLocation),
        }
    }
}

impl BackupLocation {
    /// Parses a location as the user typed it.
    ///
    /// # Errors
    /// The text begins with `pvc/`, `volumesnapshot/` or a URL scheme, but is not a valid location
    /// of that kind.
    pub fn parse(text: OsString) -> anyhow::Result<Self> {
        let Some((first, rest)) = text.to_str().and_then(|text| text.split_once('/')) else {
            return Ok(Self::Local(text.into()));
        };

        match (first, first.strip_suffix(':').zip(rest.strip_prefix('/'))) {
            ("pvc", _) => PvcPath::parse(rest).map(Self::Pvc),
            ("volumesnapshot", _) if rest.is_empty() || is_valid_object_name(rest) => {
                Ok(Self::Snapshot(rest.to_owned()))
            }
            ("volumesnapshot", _) => bail!("`{rest}` is not a valid name of a VolumeSnapshot"),
            // A single letter is a drive of Windows.
            (_, Some((scheme, rest))) if scheme.len() > 1 => Self::parse_url(scheme, rest),
            _ => Ok(Self::Local(text.into())),
        }
    }

    fn parse_url(scheme: &str, rest: &str) -> anyhow::Result<Self> {
        let provider = ObjectStoreProvider::ALL
            .into_iter()
            .find(|provider| provider.scheme() == scheme);
        let provider = provider
            .with_context(|| format!("{scheme}:// is not supported: use s3://, gs:// or az://"))?;

        let (name, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-._:$".contains(letter);
        if name.is_empty() || !name.chars().all(is_allowed) || key.ends_with(".json") {
            bail!(
                "write {}://BUCKET/KEY, with another extension than .json",
                provider.scheme()
            );
        }

        let name = name.to_owned();
        Ok(Self::Bucket {
            bucket: Bucket {
                provider,
                name,
                configured_by: None,
            },
            key: key.to_owned(),
        })
    }

    /// The path of this location within its storage.
    #[must_use]
    pub fn path(&self) -> Cow<'_, str> {
        match self {
            Self::Local(path) => path.to_string_lossy(),
            Self::Pvc(pvc) => pvc.path.as_deref().unwrap_or("").into(),
            Self::Bucket { key: path, .. } | Self::Snapshot(path) => path.into(),
        }
    }

    /// The location of `path` on the same machine, PVC or bucket as this location.
    #[must_use]
    pub fn with_path(&self, path: &str) -> Self {
        let path = path.to_owned();
        match self {
            Self::Local(_) => Self::Local(path.into()),
            Self::Pvc(pvc) => Self::Pvc(PvcPath {
                pvc_name: pvc.pvc_name.clone(),
                path: Some(path).filter(|path| !path.is_empty()),
            }),
            Self::Bucket { bucket, .. } => Self::Bucket {
                bucket: bucket.clone(),
                key: path,
            },
            Self::Snapshot(_) => Self::Snapshot(path),
        }
    }

    /// The file `name` in this folder.
    #[must_use]
    pub fn join(&self, name: &str) -> Self {
        match (self, self.path().trim_end_matches('/')) {
            (Self::Local(folder), _) => Self::Local(folder.join(name)),
            (Self::Snapshot(_), _) | (_, "") => self.with_path(name),
            (_, folder) => self.with_path(&format!("{folder}/{name}")),
        }
    }

    /// Whether this is `-`, which stands for stdin or stdout.
    #[must_use]
    pub fn is_stdin_or_stdout(&self) -> bool {
        matches!(self, Self::Local(path) if path.as_os_str() == "-")
    }

    /// Whether this location is written as a folder: its path is empty or ends with a separator.
    #[must_use]
    pub fn is_folder(&self) -> bool {
        let path = self.path();
        path.is_empty() || path.ends_with(['/', std::path::MAIN_SEPARATOR])
    }

    /// The last part of the path, as a name that every file system accepts.
    #[must_use]
    pub fn local_file_name(&self) -> String {
        let path = self.path();
        let is_local = matches!(self, Self::Local(_));
        let name = path
            .rsplit(|letter| letter == '/' || (is_local && letter == std::path::MAIN_SEPARATOR))
            .find(|part| !part.is_empty());

        let is_reserved = |letter: char| letter.is_control() || r#"<>:"\|?*"#.contains(letter);
        let name = name.unwrap_or("backup").replace(is_reserved, "-");
        if is_windows_device_name(&name) {
            format!("_{name}")
        } else {
            name
        }
    }
}

/// Whether Windows takes this file name for a device, as it does `aux.sql`.
fn is_windows_device_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name);
    matches!(
        stem.trim_end().to_ascii_uppercase().as_bytes(),
        b"CON"
            | b"PRN"
            | b"AUX"
            | b"NUL"
            | [b'C', b'O', b'M', b'0'..=b'9']
            | [b'L', b'P', b'T', b'0'..=b'9']
    )
}

impl PvcPath {
    fn parse(text: &str) -> anyhow::Result<Self> {
        let (claim, path) = text.split_once('/').unwrap_or((text, ""));
        if !is_valid_object_name(claim) {
            bail!(
                "`{claim}` is not a valid name of a PVC; a local file in a folder `pvc` is ./pvc/…"
            );
        }

        let is_valid_segment = |part: &str| {
            !part.is_empty() && !part.starts_with(['.', '-']) && !part.contains(['\n', '\0'])
        };
        let is_reserved = path.ends_with(".json") || path.ends_with(".part");
        if is_reserved || !path.split_terminator('/').all(is_valid_segment) {
            bail!(
                "`{path}` cannot be the path of a backup on a PVC: no part may begin with `.` or `-`, and the \
                 extensions .json and .part are reserved"
            );
        }

        Ok(Self {
            pvc_name: claim.to_owned(),
            path: Some(path.to_owned()).filter(|path| !path.is_empty()),
        })
    }
}

/// Whether a Kubernetes object can have this name.
fn is_valid_object_name(name: &str) -> bool {
    let is_allowed = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '-' | '.');
    !name.is_empty() && name.chars().all(is_allowed)
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => write!(f, "{}", path.display()),
            Self::Pvc(place) => place.fmt(f),
            Self::Bucket { bucket, key } => write!(f, "{bucket}/{key}"),
            Self::Snapshot(name) => write!(f, "volumesnapshot/{name}"),
        }
    }
}

impl fmt::Display for OperatorBackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.kind_name().to_lowercase(), self.name)
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.provider.scheme(), self.name)
    }
}

impl fmt::Display for PvcPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pvc/{}", self.pvc_name)?;
        self.path
            .as_ref()
            .map_or(Ok(()), |file| write!(f, "/{file}"))
    }
}

#[cfg(test)]
mod tests;
