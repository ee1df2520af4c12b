//! Server versions: `10.11.19-MariaDB-deb12-log`. Not semver.

pub mod unsupported;

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The first two numbers of a version.
pub type Series = (u32, u32);

/// A series as people write it: `10.11`.
#[must_use]
pub fn format_series((major, minor): Series) -> String {
    format!("{major}.{minor}")
}

/// The long-term support series of MariaDB. Upgrades go from one of them to the next.
const LTS_SERIES: [Series; 5] = [(10, 6), (10, 11), (11, 4), (11, 8), (12, 3)];

/// A MariaDB server version. Only the numbers are compared, because packaging suffixes and `-log`
/// differ between members of one version.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version {
    pub major: u32,
    pub minor: u32,
    pub patch: u32,
    /// The full version text that the server reported.
    pub text: String,
}

impl Version {
    /// The release series: `10.11`.
    #[must_use]
    pub fn series(&self) -> String {
        format_series(self.series_numbers())
    }

    #[must_use]
    pub const fn series_numbers(&self) -> Series {
        (self.major, self.minor)
    }

    /// The first version of a series.
    #[must_use]
    pub fn first_of((major, minor): Series) -> Self {
        Self {
            major,
            minor,
            patch: 0,
            text: format!("{major}.{minor}.0"),
        }
    }

    /// The version with this `MYSQL_VERSION_ID`, such as 101119.
    #[must_use]
    pub fn from_id(id: u32) -> Option<Self> {
        let (major, minor, patch) = (id / 10_000, id / 100 % 100, id % 100);
        (1..100).contains(&major).then(|| Self {
            major,
            minor,
            patch,
            text: format!("{major}.{minor}.{patch}"),
        })
    }

    #[must_use]
    pub fn is_newer_than_known(&self) -> bool {
        LTS_SERIES
            .iter()
            .all(|known| *known < self.series_numbers())
    }

    /// Whether this version's release series is newer than that of `other`.
    #[must_use]
    pub const fn is_of_later_series(&self, other: &Self) -> bool {
        self.major > other.major || self.major == other.major && self.minor > other.minor
    }

    /// The long-term support series strictly between two versions.
    #[must_use]
    pub fn lts_series_between(from: &Self, to: &Self) -> Vec<String> {
        let from = (from.major, from.minor);
        let to = (to.major, to.minor);
        LTS_SERIES
            .iter()
            .filter(|series| from < **series && **series < to)
            .map(|series| format_series(*series))
            .collect()
    }

    /// Whether a replica that is upgraded to this version forgets its `MASTER_USE_GTID`
    /// (MDEV-39788, fixed in 12.3.3).
    #[must_use]
    pub const fn upgrade_resets_master_use_gtid(&self) -> bool {
        matches!(self.major_minor_patch(), (12, 3, 2))
    }

    /// Whether Galera members of this version are known to switch to a protocol that `older` lacks:
    /// `wsrep_protocol_application` is 4 in 11.8.9, and 5 in 11.8.10. While both are members, neither tells.
    #[must_use]
    pub const fn outdates_galera_protocol_of(&self, older: &Self) -> bool {
        matches!(
            (self.major_minor_patch(), older.major_minor_patch()),
            ((11, 8, 10..), (11, 8, ..10))
        )
    }

    const fn major_minor_patch(&self) -> (u32, u32, u32) {
        (self.major, self.minor, self.patch)
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.major_minor_patch() == other.major_minor_patch()
    }
}

impl Eq for Version {}

impl Ord for Version {
    fn cmp(&self, other: &Self) -> Ordering {
        self.major_minor_patch().cmp(&other.major_minor_patch())
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Formats only the numbers, such as `10.11.19`.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// A text that does not begin with `MAJOR.MINOR.PATCH`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is no server version")]
pub struct InvalidVersion {
    text: String,
}

impl FromStr for Version {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let text = text.trim();
        // Until 11.0, the handshake prefixed the version with 5.5.5-, for replicas that considered
        // 10 older than 5.
        let version = text.strip_prefix("5.5.5-").unwrap_or(text);
        let end = version
            .find(|letter: char| letter != '.' && !letter.is_ascii_digit())
            .unwrap_or(version.len());
        let mut numbers = version[..end].split('.').map(str::parse);

        match (
            numbers.next(),
            numbers.next(),
            numbers.next(),
            numbers.next(),
        ) {
            (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch)), None) => Ok(Self {
                major,
                minor,
                patch,
                text: text.to_owned(),
            }),
            _ => Err(InvalidVersion {
                text: text.to_owned(),
            }),
        }
    }
}

impl TryFrom<String> for Version {
    type Error = InvalidVersion;

    fn try_from(text: String) -> Result<Self, InvalidVersion> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.text
    }
}

/// The server version in the tag of an image. `None` if the image has only a digest, or a tag such
/// as `latest` or `11.8` that is not a full version.
#[must_use]
pub fn version_from_image_tag(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    tag.parse().ok()
}

/// The first two numbers in the tag of an image.
#[must_use]
pub(crate) fn series_from_image_tag(image: &str) -> Option<Series> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    let mut parts = tag.split(['.', '-']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// An image without its tag and digest.
pub fn image_repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    match name.rsplit_once(':') {
        // A port belongs to the registry.
        Some((without_tag, tag)) if !tag.contains('/') => without_tag,
        _ => name,
    }
}

/// The last series for which Bitnami has published tags. They are now in `bitnamilegacy`.
const LAST_BITNAMI_SERIES: Series = (12, 0);

/// The image like `image` that has another version, such as `11.8` or `11.8.6`. `None` if its
/// vendor publishes no such tag.
#[must_use]
pub fn image_with_version(image: &str, version: &str) -> Option<String> {
    let repository = image_repository(image);
    let path = repository
        .trim_start_matches("registry-1.")
        .trim_start_matches("docker.io/");
    let bitnami_name = path
        .strip_prefix("bitnami/")
        .or(path.strip_prefix("bitnamilegacy/"));
    if let Some(name) = bitnami_name {
        let legacy = format!("docker.io/bitnamilegacy/{name}:{version}");
        return (series_from_image_tag(&legacy)? <= LAST_BITNAMI_SERIES).then_some(legacy);
    }
    // OpenShift's images have the series in their name, as in `mariadb-1011`.
    let suffix = repository
        .rsplit_once("/mariadb-")
        .map(|(_, suffix)| suffix);
    let is_named_by_series = suffix.is_some_and(|suffix| suffix.starts_with('1'));
    let lacks_tag = repository.ends_with("linuxserver/mariadb") && version.matches('.').count() < 2;
    (!is_named_by_series && !lacks_tag).then(|| format!("{repository}:{version}"))
}

#[cfg(test)]
mod tests;
