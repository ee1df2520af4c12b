//! The check of one pod: the script that runs in the container, and a parser for its output.

#[cfg(test)]
mod tests;

mod certificate;
mod server;
pub(crate) mod sessions;

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;

use api::exec::script;
use api::sql;
use model::cluster::server::Server;
use model::cluster::sessions::{ServerSessions, SessionScope};
use model::containers::shell::CLIENT_SHELL_FUNCTIONS;
use model::containers::usage::ContainerUsage;
use model::fact::{Fact, SqlObstacle, Why};
use model::galera::bootstrap_switch::{ScriptedBootstrap, SwitchFileOrigins};
use model::galera::grastate::Grastate;
use model::galera::gvwstate::Gvwstate;
use model::galera::state_file_error::StateFileError;
use model::galera::stored_view::StoredView;
use model::kubernetes::PodLayout;
use model::replication::gtid::GtidState;
use model::version::Version;
use model::version::unsupported::UnsupportedServer;
use model::volumes::disk::{
    DataDirState, DiskSpace, OlderDataDir, ServerProcess, SstProcess, StateFile, TransferSide,
};
use model::volumes::file_system::{FileSystemUsage, STAT_FORMAT};

/// The marker that starts each section of the probe script's output, and each SQL result set in it.
pub const SECTION_MARK: &str = "@@kubectl-mariadb@@";

/// The line that ends each sample in the probe script's output.
pub const SAMPLE_END_LINE: &str = "@@kubectl-mariadb@@ end";

/// The time limit of the client in the script, unless the variable `client_seconds` sets another.
pub(crate) const MIN_CLIENT_TIMEOUT: Duration = Duration::from_millis(2500);

/// The line that the script prints in place of the server process if that has died.
const SERVER_DIED_LINE: &str = "died";

pub(crate) const CGROUP_SHELL_FUNCTIONS: &str = include_str!("probe/cgroup.sh");

static PROBE_SHELL_FUNCTIONS: LazyLock<String> = LazyLock::new(|| {
    let mut functions = String::new();
    script::append_minified(&mut functions, CLIENT_SHELL_FUNCTIONS);
    script::append_minified(&mut functions, include_str!("probe/probe.sh"));
    functions
});

/// A shell loop that prints one sample for each newline on stdin. It ends with stdin, or after 30 s
/// without a newline if the shell supports that.
const SESSION_LOOP: &str = "if [ -n \"$BASH_VERSION\" ]; then wait_for() { IFS= read -r -t 30 _; }; \
                       else wait_for() { IFS= read -r _; }; fi\nwhile wait_for; do sample; done\n";

/// When and where the probe script takes samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeMode {
    Once,
    /// One sample for each newline on stdin.
    Session,
    /// One sample of a volume in a helper pod, where no server runs.
    VolumeOnly,
}

/// Builds the probe script, as input for the script loader.
#[must_use]
pub fn probe_script(layout: &PodLayout, mode: ProbeMode) -> String {
    probe_script_with_password(layout, mode, SessionScope::IfSlow, None, None)
}

/// Like [`probe_script`], but the script logs in with `password` instead of the container's own
/// password. The script then contains the password, so it may only be sent through stdin (safety
/// G5).
#[must_use]
pub(crate) fn probe_script_with_password(
    layout: &PodLayout,
    mode: ProbeMode,
    session_scope: SessionScope,
    user: Option<&str>,
    password: Option<&str>,
) -> String {
    let mounts: Vec<&str> = layout
        .mounts
        .iter()
        .map(|mount| mount.path.as_str())
        .collect();
    let start_scripts: Vec<&str> = layout
        .start_scripts
        .paths
        .iter()
        .map(String::as_str)
        .collect();
    build_probe_script(&mounts, &start_scripts, mode, session_scope, user, password)
}

/// Builds the probe script for a helper pod. `mounts` are the directories that may be or contain
/// the data directory, the most likely first.
#[must_use]
pub fn helper_probe_script(mounts: &[&str]) -> String {
    build_probe_script(
        mounts,
        &[],
        ProbeMode::VolumeOnly,
        SessionScope::IfSlow,
        None,
        None,
    )
}

fn build_probe_script(
    mounts: &[&str],
    start_scripts: &[&str],
    mode: ProbeMode,
    session_scope: SessionScope,
    user: Option<&str>,
    password: Option<&str>,
) -> String {
    let mounts = mounts.join("\n");
    let script_keywords: Vec<&str> = ScriptedBootstrap::keywords().collect();
    let settings = [
        ("mark", SECTION_MARK),
        ("mounts", &mounts),
        ("stat_format", STAT_FORMAT),
        ("start_scripts", &start_scripts.join("\n")),
        ("script_keywords", &script_keywords.join("\n")),
        ("sql", &server::status_statements(SECTION_MARK)),
        (
            "view_sql",
            &server::cluster_members_statements(SECTION_MARK),
        ),
        ("end_sql", &server::closing_probe_statements(SECTION_MARK)),
        (
            "sessions_sql",
            &sessions::session_statements(SECTION_MARK, session_scope),
        ),
        (
            "later_sql",
            &match session_scope {
                SessionScope::WithRates => sessions::counters_statements(SECTION_MARK),
                SessionScope::IfSlow | SessionScope::Always => String::new(),
            },
        ),
        // Not every second: a directory may contain very many files.
        (
            "measures",
            if mode == ProbeMode::Session {
                ""
            } else {
                "yes"
            },
        ),
        ("given_user", user.unwrap_or_default()),
        ("given", password.unwrap_or_default()),
    ];

    let mut text = script::shell_assignments(&settings);
    if session_scope != SessionScope::IfSlow {
        let seconds = session_scope.pause().as_secs();
        text.push_str(&format!("usage_pause={seconds}\n"));
        script::append_minified(&mut text, CGROUP_SHELL_FUNCTIONS);
    }
    text.push_str(&PROBE_SHELL_FUNCTIONS);
    text.push_str(match mode {
        ProbeMode::Once => "sample_and_exit\n",
        ProbeMode::Session => SESSION_LOOP,
        ProbeMode::VolumeOnly => "sample_at_rest\n",
    });
    text.push_str("--go\n");
    text
}

/// What one run of the probe script found in a pod: the state of its server and of its data
/// directory.
#[derive(Clone, Debug, PartialEq)]
pub struct PodSample {
    pub server: Fact<Server>,
    pub files: Fact<DataDirState>,
    pub selinux_level: Option<String>,
}

impl PodSample {
    #[must_use]
    pub(crate) const fn is_password_rejected(&self) -> bool {
        matches!(
            self.server,
            Fact::Unknown(Why::SqlUnavailable {
                obstacle: SqlObstacle::WrongPassword,
                ..
            })
        )
    }

    /// Whether more time might have brought a response. A joiner is not slow, but busy.
    pub(crate) fn is_late(&self) -> bool {
        let is_joining = self.files.known().is_some_and(|files| {
            files.is_waiting_to_open_databases || !files.sst_marker_files.is_empty()
        });
        !is_joining
            && matches!(
                self.server,
                Fact::Unknown(
                    Why::TimedOut(_)
                        | Why::SqlUnavailable {
                            obstacle: SqlObstacle::Unresponsive | SqlObstacle::StatementHangs,
                            ..
                        }
                )
            )
    }

    /// A sample in which everything is unknown, for one reason.
    #[must_use]
    pub fn unknown(why: &Why) -> Self {
        Self {
            server: Fact::Unknown(why.clone()),
            files: Fact::Unknown(why.clone()),
            selinux_level: None,
        }
    }
}

/// Parses the output of one run of the probe script. If the end marker is missing, the output is
/// incomplete and everything in the sample is unknown.
#[must_use]
pub fn parse_sample(output: &[u8], requested_at: Timestamp) -> PodSample {
    let sections = ProbeSections::parse(output);
    if !sections.contains("end") {
        return PodSample::unknown(&Why::Failed(
            "the output of the check in the pod is incomplete".into(),
        ));
    }

    let files = parse_disk(&sections, requested_at);
    // The image starts such a server to create the database, and then the real one.
    let starting = || Why::SqlUnavailable {
        obstacle: SqlObstacle::Starting,
        message: "its database is being prepared".to_owned(),
    };
    let unsupported = UnsupportedServer::from_version_output(&sections.text("program"));
    let server = if let Some(server) = unsupported.filter(|_| !sections.has_sql_results()) {
        Err(Why::Unsupported(server.into()))
    } else if files
        .as_ref()
        .is_ok_and(|disk| disk.is_temporary_init_server)
    {
        Err(starting())
    } else if matches!(
        files,
        Ok(DataDirState {
            process: ServerProcess::NotRunning,
            ..
        })
    ) && !sections.has_sql_results()
    {
        Err(Why::NotRunning(
            "no mariadbd process runs in the container".into(),
        ))
    } else {
        sql_result_sets(&sections).and_then(|sets| {
            let mut server = server::parse_server(&sets, requested_at)
                .map_err(|error| Why::Failed(error.to_string()))?;
            server.limited_account = sections
                .contains("limited-account")
                .then(|| sections.arguments("limited-account").to_owned());
            let refusal = sections.arguments("refused").split_once(' ');
            server.client_access.refusing_address = refusal
                .filter(|(port, _)| port.parse().ok() == server.port)
                .map(|(_, address)| address.to_owned());
            server.sessions = parse_server_sessions(&sections, &sets, &server).into();
            Ok(server)
        })
    };

    PodSample {
        server: server.into(),
        files: files.into(),
        selinux_level: parse_selinux_level(&sections.text("security")),
    }
}

/// The end of a label such as `system_u:system_r:container_t:s0:c12,c345`. AppArmor has other labels.
#[must_use]
pub fn parse_selinux_level(label: &str) -> Option<String> {
    let level = label.trim().trim_end_matches('\0').splitn(4, ':').nth(3)?;
    // Only a pair of categories keeps containers apart.
    let is_level = level.strip_prefix("s0:c").is_some_and(|rest| {
        rest.chars().all(|letter| "c0123456789,".contains(letter)) && rest.contains(',')
    });
    is_level.then(|| level.to_owned())
}

/// How the script has logged in. Empty if its first attempt has worked.
#[must_use]
pub(crate) fn parse_known_login(output: &[u8]) -> String {
    ProbeSections::parse(output).text("login").trim().to_owned()
}

/// Parses the sessions of a server. Their statements come last, so an error in them leaves the rest
/// of the server's state known.
fn parse_server_sessions(
    sections: &ProbeSections<'_>,
    sets: &BTreeMap<String, Vec<sql::NamedRow>>,
    server: &Server,
) -> Result<Box<ServerSessions>, Why> {
    let backup_program = sections.nonempty_lines("backup-program").pop();
    if let Some(mut sessions) = sessions::parse_sessions(sets, server, backup_program) {
        let later = sql::parse_result_sets(SECTION_MARK, &sections.text("later"));
        sessions::add_later_counters(&mut sessions, &later, server);
        return Ok(Box::new(sessions));
    }

    let end = sections.nonempty_lines("sql-end");
    let error = end.iter().find(|line| line.starts_with("ERROR "));
    Err(match error {
        Some(error) => Why::Failed(format!("the server reports {error}")),
        None if sets.contains_key("sessions") => {
            Why::Failed("the server's list of sessions is incomplete".to_owned())
        }
        None => Why::NotRequested,
    })
}

/// The sections of the probe script's output, by name. Each section has the arguments from its
/// header line, and its content.
struct ProbeSections<'a>(BTreeMap<&'a str, (&'a str, &'a [u8])>);

impl<'a> ProbeSections<'a> {
    fn parse(output: &'a [u8]) -> Self {
        let mut sections = BTreeMap::new();
        let starts: Vec<(usize, usize)> = line_ranges(output)
            .filter(|(start, end)| {
                output[*start..*end].starts_with(SECTION_MARK.as_bytes())
                    && output.get(start + SECTION_MARK.len()) == Some(&b' ')
            })
            .collect();

        for (number, (start, end)) in starts.iter().enumerate() {
            let Ok(header) = std::str::from_utf8(&output[start + SECTION_MARK.len() + 1..*end])
            else {
                continue;
            };
            let (name, words) = header.split_once(' ').unwrap_or((header, ""));
            let body = (end + 1).min(output.len());
            // The script prints a newline before each section, which does not belong to the section
            // before.
            let next = starts
                .get(number + 1)
                .map_or(output.len(), |(next, _)| next.saturating_sub(1));
            sections.insert(
                name,
                (words, &output[body.min(next)..next.max(body.min(next))]),
            );
        }

        Self(sections)
    }

    fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn arguments(&self, name: &str) -> &'a str {
        self.0.get(name).map_or("", |(words, _)| words)
    }

    fn bytes(&self, name: &str) -> &'a [u8] {
        self.0.get(name).map_or(&[], |(_, bytes)| bytes)
    }

    fn text(&self, name: &str) -> std::borrow::Cow<'a, str> {
        String::from_utf8_lossy(self.bytes(name))
    }

    fn nonempty_lines(&self, name: &str) -> Vec<String> {
        self.text(name)
            .lines()
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Whether the `mariadb` client in the probe script returned all result sets.
    fn has_sql_results(&self) -> bool {
        sql::parse_result_sets(SECTION_MARK, &self.text("sql")).contains_key("end")
    }
}

/// Start and end of each line, without the newline.
fn line_ranges(output: &[u8]) -> impl Iterator<Item = (usize, usize)> + '_ {
    let mut start = 0;
    let ends = memchr::memchr_iter(b'\n', output).chain([output.len()]);
    ends.map(move |end| (std::mem::replace(&mut start, end + 1), end))
}

fn parse_older_datadir(sections: &ProbeSections<'_>) -> Option<OlderDataDir> {
    let arguments = sections.arguments("older-datadir");
    let (state, seconds) = arguments.split_once(' ')?;
    Some(OlderDataDir {
        path: sections.nonempty_lines("older-datadir").pop()?,
        replaced_at: Timestamp::from_second(seconds.parse().ok()?).ok()?,
        version: parse_definitions_version(&sections.nonempty_lines("older-definitions")),
        has_new_tables: state == "used",
    })
}

fn parse_disk(sections: &ProbeSections<'_>, requested_at: Timestamp) -> Result<DataDirState, Why> {
    let datadir_lines = sections.nonempty_lines("datadir");
    let [datadir, condition] = datadir_lines.as_slice() else {
        return Err(Why::Failed(
            "the check of the pod reported no data directory".into(),
        ));
    };
    match condition.as_str() {
        "missing" => {
            return Err(Why::Failed(format!(
                "the data directory {datadir} does not exist in the container"
            )));
        }
        "foreign" => {
            return Err(Why::Failed(format!(
                "the volume at {datadir} holds files, and no data directory was found on it"
            )));
        }
        "unreadable" => {
            return Err(Why::Failed(format!(
                "the container's user may not read the data directory {datadir}"
            )));
        }
        _ => {}
    }

    let process_lines = sections.nonempty_lines("process");
    let has_process_flag = |flag: &str| process_lines.iter().any(|line| line == flag);
    let upgrade_info_file = ["mariadb_upgrade_info", "mysql_upgrade_info"]
        .into_iter()
        .find(|name| sections.arguments(name) == "present");

    Ok(DataDirState {
        checked_at: requested_at,
        usage: ContainerUsage::parse(&sections.text("usage")),
        datadir: datadir.clone(),
        has_mysql_schema: condition == "initialised",
        is_empty: condition == "empty",
        older_datadir: parse_older_datadir(sections),
        is_half_restored: sections.arguments("restore") == "incomplete",
        has_local_tables: sections.arguments("local-tables") == "present",
        grastate: parse_state_file(sections, "grastate.dat", datadir, Grastate::parse)?,
        gvwstate: parse_state_file(sections, "gvwstate.dat", datadir, Gvwstate::parse)?,
        stored_view: parse_decimal_bytes(&sections.text("stored-view"))
            .and_then(|page| StoredView::from_page(&page)),
        sst_marker_files: sections.nonempty_lines("markers"),
        sst_process: parse_state_transfer(&sections.text("transfer")),
        upgrade_info_file_text: upgrade_info_file.map(|name| {
            sections
                .text(name)
                .trim_matches(['\0', '\n', ' '])
                .to_owned()
        }),
        definitions_version: parse_definitions_version(&sections.nonempty_lines("definitions")),
        last_written_at: (sections.text("written").lines())
            .filter_map(|seconds| Timestamp::from_second(seconds.parse().ok()?).ok())
            .max(),
        binlog_states: parse_binlog_states(&sections.nonempty_lines("logged")),
        received_gtid_state: sections
            .nonempty_lines("received")
            .join(",")
            .parse()
            .unwrap_or_default(),
        has_innodb_binlog: sections.text("innodb-log").trim() == "yes",
        has_replication_source: sections.text("follows").trim() == "yes",
        disk_space: parse_df_output(&sections.text("space"))?,
        file_systems: parse_file_systems(&sections.text("file-systems")),
        data_bytes: sections
            .text("size")
            .split_whitespace()
            .next()
            .and_then(|kib| kib.parse::<u64>().ok())
            .map(|kib| kib * 1024),
        mount_path: sections.nonempty_lines("mount").pop(),
        process: parse_server_process(&sections.text("process"))?,
        has_server_exited: has_process_flag(SERVER_DIED_LINE),
        is_temporary_init_server: has_process_flag("preparing"),
        is_killed_on_pod_stop: has_process_flag("deaf"),
        is_waiting_to_open_databases: has_process_flag("unopened"),
        starts_read_only: parse_read_only(sections.text("read-only").trim()),
        has_start_mark: has_process_flag("marked"),
        bootstrap_settings: sections.nonempty_lines("switches"),
        switch_file_origins: parse_switch_origins(&sections.nonempty_lines("switch-origins")),
        certificate: certificate::parse_certificate(
            &sections.text("certificate"),
            &sections.text("authority"),
            &sections.text("loaded-certificate"),
        ),
    })
}

/// Parses a line of `stat -f` for each file system. A line `KIB total` may follow it, with the size
/// of its logs.
fn parse_file_systems(text: &str) -> Vec<FileSystemUsage> {
    let mut file_systems: Vec<FileSystemUsage> = Vec::new();
    for line in text.lines() {
        match (line.strip_suffix("\ttotal"), file_systems.last_mut()) {
            (Some(kib), Some(last)) => last.log_bytes = kib.parse().ok().map(|kib: u64| kib << 10),
            _ => file_systems.extend(FileSystemUsage::parse(line)),
        }
    }
    file_systems
}

fn parse_switch_origins(lines: &[String]) -> SwitchFileOrigins {
    let values = |key: &'static str| lines.iter().filter_map(move |line| line.strip_prefix(key));
    SwitchFileOrigins {
        written_by_container: values("container ").map(str::to_owned).collect(),
        older_than_database: values("older ").map(str::to_owned).collect(),
        script_file_bootstrap: values("script ")
            .map(ScriptedBootstrap::from_script)
            .max()
            .unwrap_or_default(),
    }
}

/// Parses the output of `od -An -tu1`.
fn parse_decimal_bytes(text: &str) -> Option<Vec<u8>> {
    (text.split_whitespace().map(|byte| byte.parse().ok())).collect()
}

/// The older of the versions in the definitions of `mysql.proc` and `sys.version`. `mariadb-upgrade`
/// writes both anew, but `CHECK TABLE` also raises the first, and the second can be absent.
fn parse_definitions_version(lines: &[String]) -> Option<Version> {
    /// Before 10.6, `sys` was no part of MariaDB.
    const FIRST_ID_WITH_SYS: u32 = 100_600;
    let id_in = |line: &String| match line.strip_prefix("mariadb-version=") {
        Some(id) => id.parse().ok().filter(|id| *id >= FIRST_ID_WITH_SYS),
        None => Some(u32::from_le_bytes(
            parse_decimal_bytes(line)?.try_into().ok()?,
        )),
    };
    (lines.iter().filter_map(id_in).filter_map(Version::from_id)).min()
}

/// Parses the GTID state at the end of each binary log, by the name of the log. Files that cannot
/// be parsed are left out.
fn parse_binlog_states(lines: &[String]) -> BTreeMap<String, GtidState> {
    let is_file_header = |line: &String| line.starts_with("file ");
    let files = lines
        .chunk_by(|_, next| !is_file_header(next))
        .filter(|lines| is_file_header(&lines[0]));
    files
        .filter_map(|lines| {
            let gtids: Vec<&str> = lines[1..]
                .iter()
                .map(|line| line.trim())
                .filter(|line| !line.is_empty())
                .collect();
            Some((
                lines[0].trim_start_matches("file ").to_owned(),
                gtids.join(",").parse().ok()?,
            ))
        })
        .collect()
}

fn parse_state_file<T>(
    sections: &ProbeSections<'_>,
    name: &str,
    datadir: &str,
    parse: impl Fn(&str) -> Result<T, StateFileError>,
) -> Result<StateFile<T>, Why> {
    match sections.arguments(name) {
        "absent" => Ok(StateFile::from_bytes(None, parse)),
        "present" => Ok(StateFile::from_bytes(Some(sections.bytes(name)), parse)),
        "unreadable" => Err(Why::Failed(format!(
            "the container's user may not read {datadir}/{name}"
        ))),
        _ => Err(Why::Failed(format!(
            "the check of the pod did not report {name}"
        ))),
    }
}

/// Parses the probe script's report of a running SST. The first line is `SIDE METHOD SECONDS PEER`.
/// Each further line is `KIB total`, the size of a group of files. A line `cut` makes the total
/// size unknown.
fn parse_state_transfer(text: &str) -> Option<SstProcess> {
    let mut lines = text.lines().filter(|line| !line.is_empty());
    let mut words = lines.next()?.split(' ');
    let side = match words.next()? {
        "donor" => TransferSide::Donor,
        "joiner" => TransferSide::Joiner,
        _ => return None,
    };
    let method = words.next().filter(|method| !method.is_empty())?.to_owned();
    let elapsed_seconds = words.next()?.parse().ok()?;

    let kib: Option<Vec<u64>> = lines
        .map(|line| line.split_whitespace().next()?.parse().ok())
        .collect();
    let data_size_bytes = kib
        .filter(|kib| !kib.is_empty())
        .map(|kib| kib.iter().sum::<u64>() * 1024);
    let joiner_host = words
        .next()
        .map(host_of_address)
        .filter(|host| side == TransferSide::Donor && !host.is_empty())
        .map(str::to_owned);

    Some(SstProcess {
        side,
        method,
        elapsed_seconds,
        joiner_host,
        data_size_bytes,
    })
}

/// The host in `HOST:PORT/MODULE`. IPv6 addresses have brackets.
fn host_of_address(address: &str) -> &str {
    match address
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        Some((ip, _)) => ip,
        None => address.split(['/', ':']).next().unwrap_or_default(),
    }
}

/// Parses a value of `read_only` in any notation; `None` if it is empty. Every value except OFF
/// makes a server read-only.
fn parse_read_only(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "" => None,
        "off" | "0" | "false" => Some(false),
        _ => Some(true),
    }
}

/// Parses the last line of `df -kP`: file system, blocks, used, available, capacity, mount point.
fn parse_df_output(text: &str) -> Result<DiskSpace, Why> {
    let problem = || {
        Why::Failed(format!(
            "the output of df cannot be parsed: {}",
            text.trim()
        ))
    };
    // The name of the file system may contain blanks, so fields are counted from the capacity
    // (`12%`).
    let words: Vec<&str> = text.split_whitespace().collect();
    let capacity = words
        .iter()
        .position(|word| word.ends_with('%'))
        .ok_or_else(problem)?;
    let [total, used, available] = words
        .get(capacity.wrapping_sub(3)..capacity)
        .ok_or_else(problem)?
    else {
        return Err(problem());
    };

    let bytes = |word: &str| {
        word.parse::<u64>()
            .map(|kib| kib * 1024)
            .map_err(|_| problem())
    };
    Ok(DiskSpace {
        total_bytes: bytes(total)?,
        used_bytes: bytes(used)?,
        available_bytes: bytes(available)?,
    })
}

/// Parses the server process: `PID STATE`, then one line `listen HEXPORT` for each listening
/// socket. The text is empty if no server runs.
fn parse_server_process(text: &str) -> Result<ServerProcess, Why> {
    let mut lines = text
        .lines()
        .filter(|line| !line.is_empty() && *line != SERVER_DIED_LINE);
    let Some(first) = lines.next() else {
        return Ok(ServerProcess::NotRunning);
    };

    let problem = || {
        Why::Failed(format!(
            "the state of the server process is unreadable: {first}"
        ))
    };
    let (pid, state) = first.split_once(' ').ok_or_else(problem)?;
    let mut listening_ports: Vec<u16> = lines
        .filter_map(|line| line.strip_prefix("listen "))
        .map(|port| u16::from_str_radix(port, 16).map_err(|_| problem()))
        .collect::<Result<_, _>>()?;
    listening_ports.sort_unstable();
    listening_ports.dedup();

    Ok(ServerProcess::Running {
        pid: pid.parse().map_err(|_| problem())?,
        proc_stat_state: state.chars().next().ok_or_else(problem)?,
        listening_ports,
    })
}

/// Returns the SQL result sets in the probe script's output by name, or the reason why there are
/// none.
fn sql_result_sets(
    sections: &ProbeSections<'_>,
) -> Result<BTreeMap<String, Vec<sql::NamedRow>>, Why> {
    if sections.arguments("sql-end") == "noclient" {
        return Err(sql::missing_client_reason());
    }

    let sets = sql::parse_result_sets(SECTION_MARK, &sections.text("sql"));
    if sets.contains_key("end") {
        return Ok(sets);
    }

    let end = sections.text("sql-end");
    let exit = end
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("exit ")?.parse().ok());
    let errors: String = end
        .lines()
        .filter(|line| !line.starts_with("exit "))
        .map(|line| format!("{line}\n"))
        .collect();

    Err(match sql::client_failure_reason(exit, &errors) {
        Why::SqlUnavailable {
            obstacle: SqlObstacle::WrongPassword,
            ..
        } if sections.arguments("sql-end") == "given" => {
            let line = errors
                .lines()
                .find(|line| line.starts_with("ERROR "))
                .unwrap_or_default();
            let message = format!("the server refuses the password that you gave ({line})");
            Why::SqlUnavailable {
                obstacle: SqlObstacle::WrongPassword,
                message,
            }
        }
        Why::SqlUnavailable {
            obstacle: SqlObstacle::Unresponsive,
            ..
        } if !errors.lines().any(|line| line.starts_with("ERROR ")) => {
            if sets.is_empty() {
                // Nothing shows that the client has got as far as the server.
                Why::TimedOut(MIN_CLIENT_TIMEOUT)
            } else {
                Why::SqlUnavailable {
                    obstacle: SqlObstacle::StatementHangs,
                    message: "the server accepts the login, but a query of its state hangs".into(),
                }
            }
        }
        why => why,
    })
}
