//! Reads a replica's `master.info`, which has the account and the TLS settings of its channel.

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::quote_string;

use api::exec::in_pod::{DONE_LINE, run_script};

use super::MASTER_INFO_TIMEOUT;

/// The content of a server's `master.info`: its replication source and account. It contains the
/// password, so it is never shown or logged.
pub struct MasterInfo(pub(super) Vec<u8>);

/// How a new replication account connects.
#[derive(Clone, Copy)]
pub(super) enum SourceTls<'a> {
    Off,
    Unverified,
    VerifiedBy { ca_file: &'a str },
}

impl MasterInfo {
    /// As the server would write it: 33 lines, then the named settings.
    pub(super) fn of_new_account(
        (host, port): (&str, &str),
        (user, password): (&str, &str),
        tls: SourceTls<'_>,
    ) -> Self {
        let (has_tls, ca_file, verifies) = match tls {
            SourceTls::Off => (0, "", 0),
            SourceTls::Unverified => (1, "", 0),
            SourceTls::VerifiedBy { ca_file } => (1, ca_file, 1),
        };
        let text = format!(
            "33\n\n4\n{host}\n{user}\n{password}\n{port}\n10\n{has_tls}\n{ca_file}\n\n\n\n\n{verifies}\n\
             30.000\n\n0\n\n0\n{}using_gtid=2\nEND_MARKER\n",
            "\n".repeat(13)
        );
        Self(text.into_bytes())
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    fn line(&self, index: usize) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()?.lines().nth(index)
    }

    /// Returns the host and port of the replication source.
    pub(crate) fn host_and_port(&self) -> Option<(&str, u16)> {
        Some((self.line(3)?, self.line(6)?.parse().ok()?))
    }

    pub(super) fn verifies_certificate(&self) -> bool {
        self.line(8) == Some("1") && self.line(14) == Some("1")
    }

    /// Returns the command-line options and the password for the `mariadb` client to log in to
    /// `host` with the replication account. If `verify` is false, any server certificate is
    /// accepted.
    pub(crate) fn client_options(&self, host: &str, verify: bool) -> Option<(Vec<String>, &str)> {
        let (_, port) = self.host_and_port()?;
        let mut options: Vec<String> = [
            "--protocol=tcp",
            "--connect-timeout=3",
            "--batch",
            "--skip-column-names",
        ]
        .map(str::to_owned)
        .into();
        options.extend([
            format!("--host={host}"),
            format!("--port={port}"),
            format!("--user={}", self.line(4)?),
        ]);

        // With a CA, some clients verify the certificate whatever the other options say.
        let (tls_flags, files) = if self.line(8) != Some("1") {
            (["--skip-ssl", "--skip-ssl-verify-server-cert"], Vec::new())
        } else if verify && self.verifies_certificate() {
            (
                ["--ssl", "--ssl-verify-server-cert"],
                [&TLS_CLIENT_OPTIONS[..], &TLS_CA_OPTIONS].concat(),
            )
        } else {
            (
                ["--ssl", "--skip-ssl-verify-server-cert"],
                TLS_CLIENT_OPTIONS.to_vec(),
            )
        };
        options.extend(files.into_iter().filter_map(|(name, index)| {
            let value = self.line(index).filter(|value| !value.is_empty())?;
            Some(format!("--ssl-{name}={value}"))
        }));
        options.extend(tls_flags.map(str::to_owned));
        Some((options, self.line(5)?))
    }

    /// Builds the `CHANGE MASTER TO` statement by which another server replicates from `host` with
    /// this account.
    pub(super) fn change_master_statement(&self, host: &str, port: u16) -> Option<String> {
        let line = |index: usize| self.line(index).filter(|line| !line.is_empty());
        let number =
            |index| line(index).filter(|value| value.bytes().all(|byte| byte.is_ascii_digit()));
        let mut options = vec![
            format!("MASTER_HOST={}", quote_string(host)),
            format!("MASTER_PORT={port}"),
            format!("MASTER_USER={}", quote_string(line(4)?)),
            format!("MASTER_PASSWORD={}", quote_string(self.line(5)?)),
        ];

        // The line numbers are those of `flush_master_info` in sql/rpl_mi.cc; seen on 10.11.
        let numbers = [
            ("MASTER_CONNECT_RETRY", 7),
            ("MASTER_SSL", 8),
            ("MASTER_SSL_VERIFY_SERVER_CERT", 14),
        ];
        options.extend(
            numbers
                .iter()
                .filter_map(|(name, index)| Some(format!("{name}={}", number(*index)?))),
        );

        let files = [
            ("CA", 9),
            ("CAPATH", 10),
            ("CERT", 11),
            ("CIPHER", 12),
            ("KEY", 13),
        ];
        options.extend(files.iter().filter_map(|(name, index)| {
            Some(format!("MASTER_SSL_{name}={}", quote_string(line(*index)?)))
        }));

        options.push("MASTER_USE_GTID=slave_pos".to_owned());
        Some(format!("CHANGE MASTER TO {}", options.join(", ")))
    }
}

/// Reads a server's `master.info` by running `script` in its container. The script must end by
/// calling the shell function `follows`, which prints that file.
pub(crate) async fn read_master_info(
    api: &Api,
    pod: &PodRef,
    script: &str,
) -> Result<MasterInfo, ChangeFailure> {
    let result = run_script(api, pod, script, MASTER_INFO_TIMEOUT).await;
    let stdout = result.map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

    let end_marker = format!("\n{DONE_LINE}\n");
    let file = stdout
        .strip_suffix(end_marker.as_bytes())
        .filter(|file| !file.is_empty());
    let file = file.ok_or_else(|| {
        ChangeFailure::OutcomeUnknown(format!(
            "{} did not report its replication source",
            pod.name
        ))
    })?;
    Ok(MasterInfo(file.to_vec()))
}

/// The `mariadb` client's TLS options, each with the index of the line in `master.info` that holds
/// its value.
const TLS_CLIENT_OPTIONS: [(&str, usize); 3] = [("cert", 11), ("cipher", 12), ("key", 13)];
const TLS_CA_OPTIONS: [(&str, usize); 2] = [("ca", 9), ("capath", 10)];

/// Returns the name of a server's `master.info` file. For a named replication channel, the file
/// name contains the channel's name, encoded as MariaDB encodes table names.
pub(crate) fn master_info_file_name(snapshot: &Snapshot, ordinal: Ordinal) -> String {
    let channel = upstream_channel(snapshot, ordinal).map_or("", |channel| &channel.name);
    let encoded = |letter: char| {
        if letter.is_ascii_alphanumeric() || letter == '_' {
            letter.to_string()
        } else {
            format!("@{:04x}", u32::from(letter))
        }
    };

    let name: String = channel.to_lowercase().chars().map(encoded).collect();
    if name.is_empty() {
        "master.info".to_owned()
    } else {
        format!("master-{name}.info")
    }
}
