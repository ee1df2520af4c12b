//! Where a server writes its log files.

use jiff::tz::Offset;

use super::LogKind;
use super::times::parse_utc_offset;

const DEFAULT_DATADIR: &str = "/var/lib/mysql";
/// The logs of mariadb-backup in the data directory: two of a joiner, and one of a donor. The
/// next transfer moves them away.
const SST_LOG_NAMES: [&str; 3] = [
    "mariabackup.prepare.log",
    "mariabackup.move.log",
    "mariabackup.backup.log",
];

/// The settings of a server that decide where its log files are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFileSettings {
    /// The offset of the container's time zone, in which the server writes times.
    pub utc_offset: Offset,
    datadir: String,
    /// `log_basename`, or else the host name.
    basename: String,
    pid_file: Option<String>,
    /// `None` if the server logs to stderr, and empty if the file has its default name.
    error_log: Option<String>,
    slow_log: Option<String>,
    is_galera: bool,
}

impl LogFileSettings {
    /// Parses the lines that `list_log_settings` in `files.sh` prints. Options come in the order
    /// in which the server reads them.
    #[must_use]
    pub fn parse(lines: &[String]) -> Self {
        let mut settings = Self {
            utc_offset: Offset::UTC,
            datadir: DEFAULT_DATADIR.to_owned(),
            basename: String::new(),
            pid_file: None,
            error_log: None,
            slow_log: None,
            is_galera: false,
        };
        for line in lines {
            let (name, value) = line.split_once('=').unwrap_or((line, ""));
            let name = name.replace('_', "-").replace("--loose-", "--");
            settings.apply(&name, value.to_owned());
        }
        settings
    }

    fn apply(&mut self, name: &str, value: String) {
        match name {
            "zone" => self.utc_offset = parse_utc_offset(&value).unwrap_or(Offset::UTC),
            "host" => self.basename = value,
            "--datadir" if !value.is_empty() => self.datadir = value,
            "--pid-file" => self.pid_file = Some(value),
            "--log-error" => self.error_log = Some(value),
            "--skip-log-error" | "--disable-log-error" => self.error_log = None,
            "--slow-query-log-file" | "--log-slow-query-file" => self.slow_log = Some(value),
            "--wsrep-provider" => self.is_galera = value != "none",
            // It replaces the names that earlier options have set. mariadb-operator passes it.
            "--log-basename" => {
                self.error_log = self.error_log.as_ref().map(|_| value.clone());
                (self.slow_log, self.pid_file) = (None, None);
                self.basename = value;
            }
            _ => {}
        }
    }

    /// The paths at which a log may be. Empty if the server writes no such file.
    #[must_use]
    pub fn paths(&self, kind: LogKind) -> Vec<String> {
        let names = match (kind, self.error_log.as_deref()) {
            (LogKind::ErrorFile, Some("")) => {
                let pid_file = self.pid_file.as_deref().map(without_extension);
                let mut stems: Vec<&str> = pid_file.into_iter().collect();
                stems.push(without_extension(&self.basename));
                stems.iter().map(|stem| format!("{stem}.err")).collect()
            }
            (LogKind::ErrorFile, Some(name)) if without_extension(name) == name => {
                vec![format!("{name}.err")]
            }
            (LogKind::ErrorFile, Some(name)) => vec![name.to_owned()],
            (LogKind::Sst, _) if self.is_galera => SST_LOG_NAMES.map(str::to_owned).to_vec(),
            (LogKind::Slow, _) => {
                let default_name = || format!("{}-slow.log", without_extension(&self.basename));
                vec![self.slow_log.clone().unwrap_or_else(default_name)]
            }
            _ => Vec::new(),
        };

        let in_datadir = |name: String| {
            if name.starts_with('/') {
                name
            } else {
                format!("{}/{name}", self.datadir.trim_end_matches('/'))
            }
        };
        let mut paths: Vec<String> = names.into_iter().map(in_datadir).collect();
        paths.dedup();
        paths
    }
}

fn without_extension(path: &str) -> &str {
    let name_start = path.rfind('/').map_or(0, |slash| slash + 1);
    path[name_start..]
        .find('.')
        .map_or(path, |dot| &path[..name_start + dot])
}
