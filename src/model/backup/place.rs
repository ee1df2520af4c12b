//! Where a backup is stored.

use std::borrow::Cow;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use crate::model::operator::BackupKind;

use super::format::FileFormat;

/// A file or a folder on this machine, on a PVC or in a bucket; or a VolumeSnapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Local(PathBuf),
    Claim(OnClaim),
    /// `s3://BUCKET/KEY`, or the same with `gs://` or `az://`. Of a listing, the key may be the
    /// beginning of keys, or empty.
    Bucket {
        bucket: Bucket,
        key: String,
    },
    /// `volumesnapshot/NAME`. Empty: all of a namespace, or a new name.
    Snapshot(String),
}

/// `pvc/NAME` or `pvc/NAME/PATH`, in the namespace of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnClaim {
    pub claim: String,
    /// It ends with `/` if it is known to be a folder.
    pub file: Option<String>,
}

/// A bucket, or a container of Azure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    pub provider: Provider,
    pub name: String,
    /// The object that has its address and credentials. `None`: they are those of the user.
    pub configured_by: Option<OperatorObject>,
}

/// `backup/NAME` or `physicalbackup/NAME`: an object of mariadb-operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorObject {
    pub kind: BackupKind,
    pub name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    S3,
    Gcs,
    Azure,
}

/// Where `backup create` stores a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    Place(Place),
    /// `backup/NAME` or `physicalbackup/NAME`: mariadb-operator makes it, as this object of it describes.
    Object(BackupKind, String),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlaceError {
    #[error("write {}://BUCKET/KEY, with another extension than .json", .0.scheme())]
    Bucket(Provider),
    #[error("{0}:// is not supported: use s3://, gs:// or az://")]
    Scheme(String),
    #[error("`{0}` is not a valid name of a VolumeSnapshot")]
    SnapshotName(String),
    #[error("`{0}` is not a valid name of a PVC; a local file in a folder `pvc` is ./pvc/…")]
    ClaimName(String),
    #[error(
        "`{0}` cannot be the path of a backup on a PVC: no part may begin with `.` or `-`, and the \
         extensions .json and .part are reserved"
    )]
    ClaimPath(String),
}

impl Provider {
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

impl OperatorObject {
    /// The object that a relative path can also mean. A name with the extension of a backup is
    /// that of a file, unless the kind has its API group, as in `backup.k8s.mariadb.com/NAME`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (resource, name) = text.split_once('/')?;
        let short = resource.strip_suffix(".k8s.mariadb.com");
        let kind = match short.unwrap_or(resource) {
            "backup" => BackupKind::Logical,
            "physicalbackup" => BackupKind::Physical,
            _ => return None,
        };
        let is_file =
            FileFormat::of_name(name) != Ok(FileFormat::AnyCompression) || name.ends_with(".dump");
        (is_object_name(name) && (short.is_some() || !is_file)).then(|| Self {
            kind,
            name: name.to_owned(),
        })
    }
}

impl Destination {
    /// A local folder `backup` or `physicalbackup` comes before an object of mariadb-operator.
    ///
    /// # Errors
    /// As [`Place::parse`].
    pub fn parse(text: OsString, is_folder: impl Fn(&Path) -> bool) -> Result<Self, PlaceError> {
        let object = text.to_str().and_then(OperatorObject::parse);
        match object.filter(|_| !Path::new(&text).parent().is_some_and(is_folder)) {
            Some(OperatorObject { kind, name }) => Ok(Self::Object(kind, name)),
            None => Place::parse(text).map(Self::Place),
        }
    }
}

impl Place {
    /// # Errors
    /// It begins with `pvc/`, `volumesnapshot/` or the scheme of a URL, and is no such place.
    pub fn parse(text: OsString) -> Result<Self, PlaceError> {
        let Some((first, rest)) = text.to_str().and_then(|text| text.split_once('/')) else {
            return Ok(Self::Local(text.into()));
        };
        match (first, first.strip_suffix(':').zip(rest.strip_prefix('/'))) {
            ("pvc", _) => OnClaim::parse(rest).map(Self::Claim),
            ("volumesnapshot", _) if rest.is_empty() || is_object_name(rest) => {
                Ok(Self::Snapshot(rest.to_owned()))
            }
            ("volumesnapshot", _) => Err(PlaceError::SnapshotName(rest.to_owned())),
            // A single letter is a drive of Windows.
            (_, Some((scheme, rest))) if scheme.len() > 1 => Self::parse_url(scheme, rest),
            _ => Ok(Self::Local(text.into())),
        }
    }

    fn parse_url(scheme: &str, rest: &str) -> Result<Self, PlaceError> {
        let provider = Provider::ALL.into_iter().find(|it| it.scheme() == scheme);
        let provider = provider.ok_or_else(|| PlaceError::Scheme(scheme.to_owned()))?;

        let (name, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-._:$".contains(letter);
        if name.is_empty() || !name.chars().all(is_allowed) || key.ends_with(".json") {
            return Err(PlaceError::Bucket(provider));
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

    /// Its path within its storage.
    #[must_use]
    pub fn path(&self) -> Cow<'_, str> {
        match self {
            Self::Local(path) => path.to_string_lossy(),
            Self::Claim(on) => on.file.as_deref().unwrap_or("").into(),
            Self::Bucket { key: path, .. } | Self::Snapshot(path) => path.into(),
        }
    }

    /// Another path within the same storage.
    #[must_use]
    pub fn with_path(&self, path: &str) -> Self {
        let path = path.to_owned();
        match self {
            Self::Local(_) => Self::Local(path.into()),
            Self::Claim(on) => Self::Claim(OnClaim {
                claim: on.claim.clone(),
                file: Some(path).filter(|path| !path.is_empty()),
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

    /// `-`: stdin or stdout.
    #[must_use]
    pub fn is_stream(&self) -> bool {
        matches!(self, Self::Local(path) if path.as_os_str() == "-")
    }

    /// Whether its text shows that it is no single backup.
    #[must_use]
    pub fn is_folder(&self) -> bool {
        let path = self.path();
        path.is_empty() || path.ends_with(['/', std::path::MAIN_SEPARATOR])
    }

    /// The last part of its path, as a name that every file system accepts.
    #[must_use]
    pub fn local_name(&self) -> String {
        let path = self.path();
        let name = path.rsplit('/').find(|part| !part.is_empty());
        let is_reserved = |letter: char| letter.is_control() || r#"<>:"\|?*"#.contains(letter);
        name.unwrap_or("backup").replace(is_reserved, "-")
    }
}

impl OnClaim {
    fn parse(text: &str) -> Result<Self, PlaceError> {
        let (claim, path) = text.split_once('/').unwrap_or((text, ""));
        if !is_object_name(claim) {
            return Err(PlaceError::ClaimName(claim.to_owned()));
        }

        let is_part = |part: &str| {
            !part.is_empty() && !part.starts_with(['.', '-']) && !part.contains(['\n', '\0'])
        };
        let is_reserved = path.ends_with(".json") || path.ends_with(".part");
        if is_reserved || !path.split_terminator('/').all(is_part) {
            return Err(PlaceError::ClaimPath(path.to_owned()));
        }
        Ok(Self {
            claim: claim.to_owned(),
            file: Some(path.to_owned()).filter(|path| !path.is_empty()),
        })
    }
}

/// Whether a Kubernetes object can have this name.
fn is_object_name(name: &str) -> bool {
    let is_allowed = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '-' | '.');
    !name.is_empty() && name.chars().all(is_allowed)
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => write!(f, "{}", path.display()),
            Self::Claim(place) => place.fmt(f),
            Self::Bucket { bucket, key } => write!(f, "{bucket}/{key}"),
            Self::Snapshot(name) => write!(f, "volumesnapshot/{name}"),
        }
    }
}

impl fmt::Display for OperatorObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.name().to_lowercase(), self.name)
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.provider.scheme(), self.name)
    }
}

impl fmt::Display for OnClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pvc/{}", self.claim)?;
        self.file
            .as_ref()
            .map_or(Ok(()), |file| write!(f, "/{file}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(text: &str) -> Place {
        Place::parse(text.into()).unwrap()
    }

    #[test]
    fn a_folder_or_the_name_of_a_file_comes_before_an_object_of_the_operator() {
        let is_object = |text: &str, has_folder: bool| {
            let is_folder = |folder: &Path| has_folder && folder == Path::new("backup");
            let parsed = Destination::parse(text.into(), is_folder).unwrap();
            matches!(parsed, Destination::Object(..))
        };
        assert!(is_object("backup/nightly", false) && is_object("physicalbackup/v1.2", true));
        assert!(is_object("backup.k8s.mariadb.com/nightly", true));
        assert!(!is_object("backup/nightly", true));
        for file in [
            "backup/db.sql",
            "backup/db.sql.gz",
            "backup/",
            "backup/a/b",
            "./backup/db",
        ] {
            assert!(!is_object(file, false), "{file}");
        }
    }

    #[test]
    fn a_place_is_shown_as_it_was_written() {
        for text in ["db.sql", "./pvc/db.sql", "pvc", "/pvc/backups/x", "c://x"] {
            assert_eq!(place(text), Place::Local(text.into()));
        }
        for text in [
            "pvc/backups",
            "pvc/backups/shop 1.sql",
            "pvc/backups/a/b",
            "pvc/backups/a/",
            "s3://a.b/c/",
            "gs://a/b",
            "az://a/b",
        ] {
            assert!(!matches!(place(text), Place::Local(_)), "{text}");
            assert_eq!(place(text).to_string(), text);
        }
    }

    #[test]
    fn a_path_cannot_leave_its_volume_or_replace_a_description() {
        for text in [
            "pvc/",
            "pvc/Backups",
            "pvc/backups//x",
            "pvc/backups/../x",
            "pvc/backups/a/../../x",
            "pvc/b/x.json",
            "pvc/b/-rf",
            "s3://",
            "s3://a@b/c",
            "gs://a/b.json",
            "ftp://a/b",
        ] {
            assert!(Place::parse(text.into()).is_err(), "{text}");
        }
    }

    #[test]
    fn files_are_named_within_folders() {
        for folder in ["pvc/b", "pvc/b/a", "s3://b/a", "s3://b"] {
            let file = format!("{folder}/x");
            assert_eq!(place(folder).join("x").to_string(), file);
            assert_eq!(place(&format!("{folder}/")).join("x").to_string(), file);
        }
        assert_eq!(
            place("s3://b/a/backup.2026-12-24T03:00:00Z.sql").local_name(),
            "backup.2026-12-24T03-00-00Z.sql"
        );
    }
}
