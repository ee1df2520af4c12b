//! Where a backup is stored.

use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;

use crate::model::operator::BackupKind;

/// A local file or folder, a PVC, a bucket, or a VolumeSnapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Local(PathBuf),
    Claim(OnClaim),
    /// `s3://BUCKET/KEY`. Of a listing, the key may be the beginning of keys, or empty.
    Bucket {
        bucket: String,
        key: String,
    },
    /// `volumesnapshot/NAME`. Empty: all of a namespace, or a new name.
    Snapshot(String),
}

/// Where `backup create` stores a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    Place(Place),
    /// `backup/NAME` or `physicalbackup/NAME`: mariadb-operator makes it, as this object of it describes.
    Object(BackupKind, String),
}

impl Destination {
    /// # Errors
    /// As [`Place::parse`].
    pub fn parse(text: OsString) -> Result<Self, String> {
        let named = text.to_str().and_then(|text| text.split_once('/'));
        let kind = match named {
            Some(("backup", _)) => BackupKind::Logical,
            Some(("physicalbackup", _)) => BackupKind::Physical,
            _ => return Place::parse(text).map(Self::Place),
        };
        let name = named.map(|(_, name)| name).unwrap_or_default();
        if !is_name(name) {
            return Err(format!(
                "`{name}` is no name of an object; a local file in such a folder is ./{}",
                text.to_string_lossy()
            ));
        }
        Ok(Self::Object(kind, name.to_owned()))
    }
}

/// Whether an object can have this name.
fn is_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte))
}

/// `pvc/NAME` or `pvc/NAME/FILE`, in the namespace of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnClaim {
    pub claim: String,
    pub file: Option<String>,
}

impl Place {
    /// # Errors
    /// It begins with `pvc/`, `s3://` or `volumesnapshot/` and is no such place; as one sentence.
    pub fn parse(text: OsString) -> Result<Self, String> {
        if let Some(named) = text.to_str().and_then(|text| text.strip_prefix("s3://")) {
            let (bucket, key) = named.split_once('/').unwrap_or((named, ""));
            if bucket.is_empty() || key.ends_with(".json") {
                return Err("write s3://BUCKET/KEY, with another extension than .json".to_owned());
            }
            return Ok(Self::Bucket {
                bucket: bucket.to_owned(),
                key: key.to_owned(),
            });
        }
        if let Some(name) = text
            .to_str()
            .and_then(|text| text.strip_prefix("volumesnapshot/"))
        {
            if !name.is_empty() && !is_name(name) {
                return Err(format!("`{name}` is no name of a VolumeSnapshot"));
            }
            return Ok(Self::Snapshot(name.to_owned()));
        }
        let Some(named) = text.to_str().and_then(|text| text.strip_prefix("pvc/")) else {
            return Ok(Self::Local(text.into()));
        };
        let (claim, file) = named
            .split_once('/')
            .map_or((named, None), |(claim, file)| (claim, Some(file)));
        if !is_name(claim) {
            return Err(format!(
                "`{claim}` is no name of a PVC; a local file in a folder `pvc` is ./pvc/…"
            ));
        }
        let is_file = |file: &str| {
            let is_own = [".json", ".part"]
                .iter()
                .any(|extension| file.ends_with(extension));
            !file.is_empty()
                && !file.starts_with(['.', '-'])
                && !file.contains(['/', '\n', '\0'])
                && !is_own
        };
        if let Some(file) = file.filter(|file| !is_file(file)) {
            return Err(format!(
                "`{file}` cannot be the name of a backup: write pvc/NAME/FILE, without folders and the extensions .json and .part"
            ));
        }
        Ok(Self::Claim(OnClaim {
            claim: claim.to_owned(),
            file: file.map(str::to_owned),
        }))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => write!(f, "{}", path.display()),
            Self::Claim(place) => place.fmt(f),
            Self::Bucket { bucket, key } => write!(f, "s3://{bucket}/{key}"),
            Self::Snapshot(name) => write!(f, "volumesnapshot/{name}"),
        }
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

    #[test]
    fn an_object_of_the_operator_is_no_path() {
        let parse = |text: &str| Destination::parse(text.into());
        assert_eq!(
            parse("physicalbackup/nightly"),
            Ok(Destination::Object(
                BackupKind::Physical,
                "nightly".to_owned()
            ))
        );
        assert_eq!(
            parse("./backup/db"),
            Ok(Destination::Place(Place::Local("./backup/db".into())))
        );
        assert!(parse("backup/db.sql/x").is_err());
    }

    #[test]
    fn a_place_is_a_path_or_a_pvc() {
        let parse = |text: &str| {
            Place::parse(text.into())
                .map(|place| (matches!(place, Place::Claim(_)), place.to_string()))
        };
        for text in ["db.sql", "./pvc/db.sql", "pvc", "/pvc/backups/x"] {
            assert_eq!(parse(text), Ok((false, text.to_owned())));
        }
        for text in ["pvc/backups", "pvc/backups/shop 1.sql"] {
            assert_eq!(parse(text), Ok((true, text.to_owned())));
        }
        for text in [
            "pvc/",
            "pvc/Backups",
            "pvc/backups/",
            "pvc/backups/a/b",
            "pvc/backups/../x",
            "pvc/b/x.json",
            "pvc/b/-rf",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
