//! Servers that the plugin does not work with: other products, and old versions of MariaDB.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Version;

/// The oldest supported release series. Older servers lack `JSON_OBJECTAGG`, which each check uses.
const MINIMUM_SERIES: (u32, u32) = (10, 5);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UnsupportedServer {
    OldMariaDb(Version),
    /// The name of the product, with its version if that is known.
    OtherProduct(String),
}

impl UnsupportedServer {
    /// Judges the output of `mysqld --version`. `None` if it has no version, or a supported one.
    #[must_use]
    pub fn from_version_output(output: &str) -> Option<Self> {
        let (_, build) = output.lines().find_map(|line| line.split_once(" Ver "))?;
        let version: Version = build.split_whitespace().next()?.parse().ok()?;
        if build.contains("MariaDB") {
            let is_old = (version.major, version.minor) < MINIMUM_SERIES;
            return is_old.then_some(Self::OldMariaDb(version));
        }

        let product = if build.contains("Percona") {
            "Percona Server"
        } else {
            "MySQL"
        };
        Some(Self::OtherProduct(format!("{product} {version}")))
    }

    /// The other product that the name of an image stands for. Private images of MariaDB may be
    /// called `mysql`, too, so any sign of MariaDB in the name takes precedence.
    #[must_use]
    pub fn from_image_name(image: &str) -> Option<Self> {
        let name_and_tag = image.split('@').next()?.rsplit('/').next()?;
        let (name, tag) = name_and_tag.split_once(':').unwrap_or((name_and_tag, ""));
        let major = tag.split(['.', '-']).next()?.parse::<u32>();
        if image.contains("mariadb") || matches!(major, Ok(10..20)) {
            return None;
        }

        let product = match name.split('-').collect::<Vec<_>>()[..] {
            ["percona"] | ["percona", "server"] | ["percona", "xtradb", "cluster"] => {
                "Percona Server"
            }
            ["mysql"] | ["mysql", "server"] => "MySQL",
            ["mysql", series, ..] if series.parse::<u32>().is_ok() => "MySQL",
            ["community" | "enterprise", "server"] if image.contains("mysql/") => "MySQL",
            _ => return None,
        };
        Some(Self::OtherProduct(product.to_owned()))
    }
}

/// Completes a sentence such as "db-0 runs …".
impl fmt::Display for UnsupportedServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (major, minor) = MINIMUM_SERIES;
        match self {
            Self::OldMariaDb(version) => write!(
                f,
                "MariaDB {version}, and this plugin requires {major}.{minor} or later"
            ),
            Self::OtherProduct(product) => write!(f, "{product}, not MariaDB"),
        }
    }
}

#[cfg(test)]
mod tests;
