//! The Debian archive as this machine's own apt reaches it, and the versions in it.

use std::cmp::Ordering;
use std::process::Command;

use anyhow::{Context, Result};

use crate::components::tool;

/// The Debian mirrors to fetch from: always those that this machine is configured for.
#[derive(Debug, PartialEq, Eq)]
pub struct AptSources {
    main_mirror: String,
    security_mirror: Option<String>,
    /// apt options ("Name=value" without quotes): proxies, certificates, checks of dates.
    options: Vec<String>,
}

impl AptSources {
    /// Reads the mirrors and options from this machine's apt.
    ///
    /// # Errors
    /// If apt knows no Debian archive.
    pub fn from_host() -> Result<Self> {
        let found = match Self::query_apt()? {
            // apt knows the mirrors from their package lists, and a fresh machine may have none.
            None => {
                tool::run(
                    Command::new("apt-get").args(["update", "--quiet"]),
                    "apt",
                    |_| {},
                )?;
                Self::query_apt()?
            }
            some => some,
        };
        found.context(
            "The MariaDB images are made from the Debian archive, and apt on this machine knows none; \
             add a Debian mirror to /etc/apt.",
        )
    }

    fn query_apt() -> Result<Option<Self>> {
        let format = "$(CREATED_BY)|$(ORIGIN)|$(LABEL)|$(REPO_URI)";
        let targets = tool::run(
            Command::new("apt-get").args(["indextargets", "--format", format]),
            "apt",
            |_| {},
        )?;
        let options = tool::run(
            Command::new("apt-config").args(["dump", "Acquire"]),
            "apt",
            |_| {},
        )?;
        Ok(Self::parse(&targets, &options))
    }

    fn parse(targets: &str, options: &str) -> Option<Self> {
        let mirror_with_label = |label: &str| {
            let mut targets = targets
                .lines()
                .filter_map(|line| line.strip_prefix("Packages|Debian|"));
            targets.find_map(|line| {
                Some(
                    line.strip_prefix(label)?
                        .strip_prefix('|')?
                        .trim_end_matches('/')
                        .to_owned(),
                )
            })
        };

        Some(Self {
            main_mirror: mirror_with_label("Debian")?,
            security_mirror: mirror_with_label("Debian-Security"),
            options: options.lines().filter_map(parse_acquire_option).collect(),
        })
    }

    /// The `sources.list` of another Debian release on the same mirror.
    pub fn sources_list(&self, suite: &str) -> String {
        let main = &self.main_mirror;
        let mut list = format!("deb {main} {suite} main\ndeb {main} {suite}-updates main\n");
        if let Some(security) = &self.security_mirror {
            list += &format!("deb {security} {suite}-security main\n");
        }
        list
    }

    /// The options (`Name "value"`) that apt needs to reach these sources as this machine's own apt
    /// does.
    pub fn options(&self) -> &[String] {
        &self.options
    }
}

/// Returns a line of `apt-config dump` (`Acquire::http::Proxy "http://proxy:3128";`) if it
/// configures how to reach or trust an archive.
fn parse_acquire_option(line: &str) -> Option<String> {
    const COPIED_OPTION_PREFIXES: [&str; 5] = [
        "Acquire::http::",
        "Acquire::https::",
        "Acquire::Check-Valid-Until ",
        "Acquire::Check-Date ",
        "Acquire::Retries ",
    ];
    let line = line.trim_end_matches(';');
    let is_empty = line.ends_with("\"\"");
    (!is_empty
        && COPIED_OPTION_PREFIXES
            .iter()
            .any(|name| line.starts_with(name)))
    .then(|| line.to_owned())
}

/// A package's version as Debian has it, "1:10.11.18-0+deb12u1".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DebianVersion(pub String);

impl DebianVersion {
    /// The program's own version, "10.11.18".
    pub fn upstream(&self) -> &str {
        let upstream = self
            .0
            .split_once(':')
            .map_or(self.0.as_str(), |(_, rest)| rest);
        upstream.split(['-', '+', '~']).next().unwrap_or(upstream)
    }

    /// The release series, such as "10.11".
    pub fn series(&self) -> &str {
        let upstream = self.upstream();
        upstream
            .rsplit_once('.')
            .map_or(upstream, |(series, _)| series)
    }

    fn numeric_parts(&self) -> Vec<u32> {
        self.upstream()
            .split('.')
            .map_while(|part| part.parse().ok())
            .collect()
    }

    fn cmp_newest_first(&self, other: &Self) -> Ordering {
        other.numeric_parts().cmp(&self.numeric_parts())
    }
}

/// The different versions that `apt-cache madison` lists, newest first, one for each upstream
/// version.
pub fn parse_madison_versions(madison: &str) -> Vec<DebianVersion> {
    let version = |line: &str| Some(DebianVersion(line.split('|').nth(1)?.trim().to_owned()));
    let mut versions: Vec<_> = madison.lines().filter_map(version).collect();
    versions.sort_by(DebianVersion::cmp_newest_first);
    versions.dedup_by(|a, b| a.upstream() == b.upstream());
    versions
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_INDEX_TARGETS: &str = "\
Translations|Debian|Debian|http://mirror.example/debian/
Packages|Elsewhere|Debian|http://elsewhere.example/
Packages|Debian|Debian Backports|http://mirror.example/backports/
Packages|Debian|Debian|http://mirror.example/debian/
Packages|Debian|Debian|http://mirror.example/debian/
Packages|Debian|Debian-Security|http://mirror.example/debian-security/
";

    const SAMPLE_APT_CONFIG: &str = r#"Acquire "";
Acquire::cdrom "";
Acquire::Languages:: "none";
Acquire::http "";
Acquire::http::Proxy "http://proxy.example:3128";
Acquire::https::CaInfo "/etc/ssl/own.pem";
Acquire::https::Verify-Peer "";
Acquire::Check-Valid-Until "false";
"#;

    #[test]
    fn takes_the_mirrors_of_this_machine() {
        let sources = AptSources::parse(SAMPLE_INDEX_TARGETS, SAMPLE_APT_CONFIG).unwrap();
        assert_eq!(
            sources.sources_list("trixie"),
            "deb http://mirror.example/debian trixie main\n\
             deb http://mirror.example/debian trixie-updates main\n\
             deb http://mirror.example/debian-security trixie-security main\n"
        );
        assert_eq!(
            sources.options(),
            [
                r#"Acquire::http::Proxy "http://proxy.example:3128""#,
                r#"Acquire::https::CaInfo "/etc/ssl/own.pem""#,
                r#"Acquire::Check-Valid-Until "false""#,
            ]
        );
    }

    #[test]
    fn the_security_mirror_is_optional_but_debian_is_required() {
        let sources = AptSources::parse("Packages|Debian|Debian|http://m.example/\n", "").unwrap();
        assert_eq!(sources.sources_list("bookworm").lines().count(), 2);
        assert_eq!(
            AptSources::parse("Packages|Ubuntu|Ubuntu|http://u.example/\n", ""),
            None
        );
        assert_eq!(AptSources::parse("", ""), None);
    }

    #[test]
    fn finds_the_versions_newest_first() {
        let madison = "\
mariadb-server | 1:10.11.9-0+deb12u1 | http://mirror.example/debian bookworm/main amd64 Packages
mariadb-server | 1:10.11.19-0+deb12u1 | http://mirror.example/debian-security bookworm-security/main amd64 Packages
mariadb-server | 1:10.11.19-0+deb12u1 | http://mirror.example/debian bookworm-updates/main amd64 Packages
";
        let found = parse_madison_versions(madison);
        let upstream: Vec<_> = found.iter().map(DebianVersion::upstream).collect();
        assert_eq!(upstream, ["10.11.19", "10.11.9"]);
        assert_eq!(found[0].0, "1:10.11.19-0+deb12u1");
        assert_eq!(found[0].series(), "10.11");
        assert!(parse_madison_versions("N: Unable to locate package mariadb-server\n").is_empty());
    }

    #[test]
    fn reads_versions_of_every_shape() {
        assert_eq!(
            DebianVersion("1:11.8.6-0+deb13u1".into()).upstream(),
            "11.8.6"
        );
        assert_eq!(DebianVersion("11.8.9~rc1-1".into()).upstream(), "11.8.9");
        assert_eq!(DebianVersion("11.8.6".into()).series(), "11.8");
    }
}
