//! Why a container ended, by the end of its log.

use serde::{Deserialize, Serialize};

use super::fact::Fact;

/// A container that should run and does not, or whose last start failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedStart {
    pub pod: String,
    pub container: String,
    /// The Job that created the pod. `None`: the pod belongs to the StatefulSet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Why it failed, by the end of its log; `None`: no line there shows the cause.
    pub failure: Fact<Option<StartFailure>>,
}

/// Why a start failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartFailure {
    /// `None`: none of the known causes.
    pub cause: Option<Cause>,
    /// The line of the log that shows the cause, without secrets.
    pub line: String,
    /// The pod whose log holds the line, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen_by: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    DiskFull,
    InitScriptFailed,
    WrongArchitecture,
    PathReadOnly,
    DataNotWritable,
    UnknownSetting,
    ConfigUnreadable,
    NoRootPassword,
    DataInUse,
    PortInUse,
    NoMemory,
    LibraryMissing,
    UpgradeAfterCrash,
    DataOfNewerVersion,
    DataCorrupt,
    BootstrapRefused,
    /// `wsrep_node_address`: the member cannot listen for the state transfer.
    OwnNameNotResolved,
    /// No name in `wsrep_cluster_address` could be resolved.
    PeersNotResolved,
    /// The donor's log shows that its server rejects the SST account.
    TransferRefused,
    TransferFailed,
    NoPrimaryComponent,
}

/// What a server or start script logs for each cause; `*` stands for any text. The first cause with a matching line is the
/// result, so causes that lead to others come first. Notes never match, and warnings only where the pattern names them.
const SIGNS: &[(Cause, &[&str])] = &[
    (
        Cause::DiskFull,
        &[
            "No space left on device",
            "Errcode: 28",
            "failed with error 28",
            "error number 28",
            "Disk quota exceeded",
            "[Warning]*Disk is full writing",
        ],
    ),
    (Cause::WrongArchitecture, &["exec format error"]),
    (
        Cause::PathReadOnly,
        &["Read-only file system", "Errcode: 30"],
    ),
    (
        Cause::DataNotWritable,
        &[
            "chown: *Operation not permitted",
            "chown: *Permission denied",
            "mkdir: cannot create directory*Permission denied",
            "Can't create/write to file*Errcode: 13",
            "Can't change dir to*Errcode: 13",
            "does not have the access rights to the directory",
            "must be writable",
        ],
    ),
    (
        Cause::ConfigUnreadable,
        &[
            "Could not open required defaults file",
            "Found option without preceding group in config file",
            "Fatal error in defaults handling",
            "Can't read dir of '",
        ],
    ),
    (Cause::NoRootPassword, &["password option is not specified"]),
    (
        Cause::DataInUse,
        &[
            "Unable to lock ./ibdata1 error: 11",
            "Can't lock aria control file",
            "file is probably in use by another process",
        ],
    ),
    (Cause::PortInUse, &["Address already in use"]),
    (
        Cause::NoMemory,
        &[
            "Cannot allocate memory for the buffer pool",
            "Cannot map innodb_buffer_pool_size",
            "Out of memory (Needed",
        ],
    ),
    (
        Cause::UpgradeAfterCrash,
        &["Upgrade after a crash is not supported"],
    ),
    (
        Cause::DataOfNewerVersion,
        &[
            "Unsupported redo log format",
            "has been removed on upgrade to MariaDB 11.0 or later",
            "Downgrade*is not supported",
        ],
    ),
    (
        Cause::DataCorrupt,
        &[
            "should be [page id:",
            "Database page corruption",
            "is corrupted",
            "Data structure corruption",
            "Invalid log header checksum",
            "Missing FILE_CHECKPOINT",
            "ib_logfile0 was not found",
            "Aria recovery failed",
        ],
    ),
    // Options of a missing plugin are unknown as well. A missing plugin alone does not prevent a start.
    (
        Cause::LibraryMissing,
        &[
            "wsrep_load(): dlopen()",
            "Can't open shared library '",
            "Couldn't load plugins from '",
        ],
    ),
    (
        Cause::UnknownSetting,
        &[
            "unknown variable '",
            "unknown option '",
            "ambiguous option '",
            "Error while setting value '",
            "option '*requires an argument",
            "Unknown suffix '",
        ],
    ),
    (
        Cause::BootstrapRefused,
        &["It may not be safe to bootstrap the cluster from this node"],
    ),
    (
        Cause::OwnNameNotResolved,
        &["[Warning]*Failed to open IST listener*Host not found"],
    ),
    (Cause::PeersNotResolved, &["No address to connect"]),
    (
        Cause::TransferFailed,
        &[
            "Will never receive state",
            "failed mariadb-backup/SST on donor",
            "Application state transfer failed",
            "previous SST script still running",
            "SST request callback failed",
        ],
    ),
    (Cause::NoPrimaryComponent, &["failed to reach primary view"]),
];

/// Errors that only follow from an earlier one.
const FOLLOWS: &[&str] = &[
    "Aborting",
    "registration as a STORAGE ENGINE failed",
    "init function returned error",
    "Unknown/unsupported storage engine",
    "Failed to initialize plugins",
    "Plugin initialization aborted",
    "Wsrep startup was interrupted",
    "Calling destroy() before close()",
    "got signal",
];

/// Reads the log of one run that has ended.
#[must_use]
pub fn start_failure(log: &str) -> Option<StartFailure> {
    let lines: Vec<&str> = log
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    // Errors from before the server accepted clients did not keep it from starting.
    let ready = lines
        .iter()
        .rposition(|line| line.contains("ready for connections"));
    let lines = &lines[ready.map_or(0, |at| at + 1)..];
    if let Some((cause, line)) = known(lines) {
        return Some(StartFailure {
            cause: Some(cause),
            line: quotable(line),
            seen_by: None,
        });
    }
    // A server that was up and did not crash was stopped by something else, not by its last error.
    let has_failed = ready.is_none() || lines.iter().any(|line| line.contains("got signal"));
    let line = has_failed.then(|| last_error(lines)).flatten()?;
    Some(StartFailure {
        cause: None,
        line: quotable(line),
        seen_by: None,
    })
}

/// What the log of a failed container shows, as the end of a sentence about that container.
#[must_use]
pub fn describe_log(failure: &Fact<Option<StartFailure>>) -> String {
    match failure {
        Fact::Known(Some(failure)) => format!("; its log: {}", failure.line),
        Fact::Known(None) => "; its log has no message".to_owned(),
        Fact::Unknown(why) => format!("; its log could not be read: {why}"),
    }
}

/// The line of a donor's log that shows that its server rejected the account of the last state transfer.
#[must_use]
pub fn refused_transfer(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().collect();
    let failed = lines.iter().rposition(|line| {
        line.starts_with("WSREP_SST: [ERROR]") && line.contains("finished with error")
    })?;
    let before = || lines[..failed].iter().rev();
    let user = before().find_map(|line| line.split_once("--user='")?.1.split('\'').next())?;
    let refusal = format!("Access denied for user '{user}'@");
    before()
        .find(|line| line.contains(&refusal))
        .map(|line| quotable(line))
}

fn known<'a>(lines: &[&'a str]) -> Option<(Cause, &'a str)> {
    let found = SIGNS.iter().find_map(|(cause, signs)| {
        let tells = |line: &&&str| signs.iter().any(|sign| shows(line, sign));
        Some((*cause, *lines.iter().find(tells)?))
    });
    match found {
        Some((Cause::DiskFull, _)) => found,
        _ => init_script(lines)
            .map(|line| (Cause::InitScriptFailed, line))
            .or(found),
    }
}

fn shows(line: &str, sign: &str) -> bool {
    if line.contains("[Note]") || line.contains("[Warning]") && !sign.starts_with("[Warning]") {
        return false;
    }
    let mut rest = line;
    sign.split('*').all(|piece| {
        let found = rest.split_once(piece);
        rest = found.map_or("", |(_, rest)| rest);
        found.is_some()
    })
}

/// The last error of an initialization script of the image that did not finish.
fn init_script<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let begun = lines
        .iter()
        .rposition(|line| line.contains("running /docker-entrypoint-initdb.d/"))?;
    let after = &lines[begun + 1..];
    let done = after.iter().any(|line| {
        line.contains("init process done") || line.contains("Stopping temporary server")
    });
    (!done).then(|| last_error(after).unwrap_or(lines[begun]))
}

/// The last error that does not follow from an earlier one, or else the last line that is no note.
fn last_error<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let is_error = |line: &&&str| line.contains("[ERROR]") || line.contains("ERROR ");
    let follows = |line: &&&str| FOLLOWS.iter().any(|words| line.contains(words));
    // A line of `set -x` shows a whole command, with its passwords.
    let is_said = |line: &&&str| {
        !["[Note]", "[Warning]"]
            .iter()
            .any(|level| line.contains(level))
            && !line.starts_with('+')
    };
    let lines = || lines.iter().rev();
    let found = lines()
        .filter(is_error)
        .find(|line| !follows(line))
        .or_else(|| lines().find(is_error))
        .or_else(|| lines().find(is_said));
    found.copied()
}

/// Characters of a line that are shown at most.
const LONGEST: usize = 300;
/// What follows one of these may be a secret.
const SECRETS: &[&str] = &[
    "password",
    "passwd",
    "pwd",
    "secret",
    "token",
    "identified",
    "credential",
    "auth=",
    "auth:",
    " -p",
    "near '",
];
/// Where it is not.
const PLAIN: &[&str] = &[
    "password: yes)",
    "password: no)",
    "password option is not specified",
];

/// The message of a line, without time, level and secrets.
fn quotable(line: &str) -> String {
    let message = ["[ERROR] ", "[Warning] ", "ERROR ==> "]
        .iter()
        .find_map(|level| Some(line.split_once(level)?.1))
        .unwrap_or(line);
    let message = ["[Entrypoint]: ", "/usr/sbin/mariadbd: ", "mariadbd: "]
        .iter()
        .fold(message.trim(), |message, who| {
            message.trim_start_matches(who)
        });
    // What Galera advises there can cost data.
    let message = message
        .split(" To force cluster bootstrap")
        .next()
        .unwrap_or(message);
    let lower = message.to_ascii_lowercase();
    let secret = SECRETS
        .iter()
        .flat_map(|word| lower.match_indices(word))
        .filter_map(|(at, word)| {
            let plain = PLAIN.iter().any(|plain| lower[at..].starts_with(plain));
            (!plain).then_some(at + word.len())
        });
    let user = lower
        .find("://")
        .and_then(|at| lower[at..].contains('@').then_some(at + 3));
    let (shown, more) = match secret.chain(user).min() {
        Some(end) if end < message.len() => (&message[..end], " (the rest is not shown)"),
        _ => (message, ""),
    };
    match shown.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{} …", &shown[..end]),
        None => format!("{shown}{more}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::fixture;

    /// Ends of logs of MariaDB 10.11 and 11.8 and of the images' start scripts, as real containers wrote them.
    const TOLD: &[(Cause, &str, &str)] = &[
        (
            Cause::DataNotWritable,
            "chown: changing ownership of '/var/lib/mysql': Operation not permitted\n",
            "chown: changing ownership of '/var/lib/mysql': Operation not permitted",
        ),
        (
            Cause::DataNotWritable,
            "2026-12-18  6:20:00 0 [Warning] Can't create test file '/var/lib/mysql/db-0.lower-test' (Errcode: 13 \"Permission denied\")\n\
             2026-12-18  6:20:00 0 [ERROR] mariadbd: Can't create/write to file './ddl_recovery.log' (Errcode: 13 \"Permission denied\")\n\
             2026-12-18  6:20:00 0 [ERROR] DDL_LOG: Failed to create ddl log file: ./ddl_recovery.log\n\
             2026-12-18  6:20:00 0 [ERROR] Aborting\n",
            "Can't create/write to file './ddl_recovery.log' (Errcode: 13 \"Permission denied\")",
        ),
        (
            Cause::UnknownSetting,
            "2026-12-18  6:20:09 0 [ERROR] /usr/sbin/mariadbd: Error while setting value 'FAST' to 'innodb-flush-method'\n\
             2026-12-18  6:20:09 0 [ERROR] Parsing options for plugin 'InnoDB' failed. Disabling plugin\n\
             2026-12-18  6:20:09 0 [ERROR] Unknown/unsupported storage engine: InnoDB\n\
             2026-12-18  6:20:09 0 [ERROR] Aborting\n",
            "Error while setting value 'FAST' to 'innodb-flush-method'",
        ),
        (
            Cause::ConfigUnreadable,
            "Could not open required defaults file: /etc/mysql/conf.d/shop.cnf\nFatal error in defaults handling. Program aborted\n",
            "Could not open required defaults file: /etc/mysql/conf.d/shop.cnf",
        ),
        (
            Cause::NoRootPassword,
            "2026-12-18 06:20:21+00:00 [ERROR] [Entrypoint]: Database is uninitialized and password option is not specified\n\
             \tYou need to specify one of MARIADB_ROOT_PASSWORD, MARIADB_ROOT_PASSWORD_HASH\n",
            "Database is uninitialized and password option is not specified",
        ),
        (
            Cause::DiskFull,
            "2026-12-18  6:21:09 0 [ERROR] InnoDB: preallocating 100663296 bytes for file ./ib_logfile101 failed with error 28\n\
             2026-12-18  6:21:09 0 [ERROR] InnoDB: Cannot set log file ./ib_logfile101 size to 96.000MiB\n\
             2026-12-18  6:21:10 0 [ERROR] Aborting\n",
            "InnoDB: preallocating 100663296 bytes for file ./ib_logfile101 failed with error 28",
        ),
        (
            Cause::DataCorrupt,
            "2026-12-18  6:22:59 0 [ERROR] InnoDB: Space id and page no stored in the page, read in from ./ibdata1 are [page id: \
             space=175100887, page number=334620038], should be [page id: space=0, page number=3]\n\
             2026-12-18  6:22:59 0 [ERROR] InnoDB: The change buffer is corrupted\n\
             2026-12-18  6:22:59 0 [ERROR] InnoDB: Plugin initialization aborted with error Page read from tablespace is corrupted.\n\
             2026-12-18  6:22:59 0 [ERROR] Aborting\n",
            "InnoDB: Space id and page no stored in the page, read in from ./ibdata1 are [page id: space=175100887, \
             page number=334620038], should be [page id: space=0, page number=3]",
        ),
        (
            Cause::DataCorrupt,
            "2026-12-18  6:23:02 0 [ERROR] InnoDB: Invalid log header checksum\n\
             2026-12-18  6:23:02 0 [ERROR] InnoDB: Plugin initialization aborted with error Data structure corruption\n\
             2026-12-18  6:23:02 0 [ERROR] Aborting\n",
            "InnoDB: Invalid log header checksum",
        ),
        (
            Cause::NoMemory,
            "2026-12-18  6:23:14 0 [ERROR] mariadbd: Out of memory (Needed 0 bytes)\n\
             2026-12-18  6:23:14 0 [ERROR] InnoDB: Cannot map innodb_buffer_pool_size_max=8388608m\n\
             2026-12-18  6:23:14 0 [ERROR] Aborting\n",
            "Out of memory (Needed 0 bytes)",
        ),
        (
            Cause::UnknownSetting,
            "2026-12-18  6:23:13 0 [ERROR] /usr/sbin/mariadbd: unknown variable 'max_tmp_space_usage=10G'\n\
             2026-12-18  6:23:13 0 [ERROR] Aborting\n",
            "unknown variable 'max_tmp_space_usage=10G'",
        ),
        (
            Cause::LibraryMissing,
            "2026-12-18  6:23:56 0 [ERROR] WSREP: wsrep_load(): dlopen(): /usr/lib/libgalera_smm.so: cannot open shared object file: \
             No such file or directory\n\
             2026-12-18  6:23:56 0 [ERROR] WSREP: Failed to load provider\n2026-12-18  6:23:56 0 [ERROR] Aborting\n",
            "WSREP: wsrep_load(): dlopen(): /usr/lib/libgalera_smm.so: cannot open shared object file: No such file or directory",
        ),
        (
            Cause::PortInUse,
            "2026-12-18  6:24:06 0 [ERROR] Can't start server: Bind on TCP/IP port. Got error: 98: Address already in use\n\
             2026-12-18  6:24:06 0 [ERROR] Do you already have another server running on port: 3306 ?\n\
             2026-12-18  6:24:06 0 [ERROR] Aborting\n",
            "Can't start server: Bind on TCP/IP port. Got error: 98: Address already in use",
        ),
        (
            Cause::TransferFailed,
            "2026-12-18  6:24:21 0 [Warning] WSREP: 0.0 (db-0): State transfer to 1.0 (db-1) failed: Invalid argument\n\
             2026-12-18  6:24:21 0 [ERROR] WSREP: ./gcs/src/gcs_group.cpp:gcs_group_handle_join_msg():1225: Will never receive state. \
             Need to abort.\n\
             WSREP_SST: [ERROR] mariadb_backup_checkpoints missing, failed mariadb-backup/SST on donor (20261218 06:24:22.139)\n\
             2026-12-18  6:24:22 0 [Note] WSREP: mariadbd: Terminated.\n",
            "WSREP: ./gcs/src/gcs_group.cpp:gcs_group_handle_join_msg():1225: Will never receive state. Need to abort.",
        ),
        (
            Cause::BootstrapRefused,
            fixture!("galera-10.11/e2-refused-bootstrap-errlog.txt"),
            "WSREP: It may not be safe to bootstrap the cluster from this node. It was not the last one to leave the cluster and \
             may not contain all the updates.",
        ),
        (
            Cause::TransferFailed,
            "WSREP_SST: [ERROR] previous SST script still running... (20261218 16:34:51.621)\n\
             2026-12-18 16:34:51 2 [ERROR] WSREP: Failed to prepare for 'rsync' SST. Unrecoverable.\n\
             2026-12-18 16:34:51 2 [ERROR] WSREP: SST request callback failed. This is unrecoverable, restart required.\n",
            "previous SST script still running... (20261218 16:34:51.621)",
        ),
        (
            Cause::OwnNameNotResolved,
            "2026-12-18 16:35:01 0 [Warning] WSREP: Failed to resolve tcp://db-1.db:4567\n\
             2026-12-18 16:35:04 2 [Warning] WSREP: Failed to prepare for incremental state transfer: Failed to open IST listener at \
             tcp://db-1.db:4568', asio error 'Failed to listen: resolve: Host not found (authoritative): System error: 1 (Operation \
             not permitted)\n\
             2026-12-18 16:35:04 0 [Warning] WSREP: 0.0 (db-0): State transfer to 1.0 (db-1) failed: No message of desired type\n\
             2026-12-18 16:35:04 0 [ERROR] WSREP: ./gcs/src/gcs_group.cpp:gcs_group_handle_join_msg():1225: Will never receive state. \
             Need to abort.\n\
             261218 16:35:04 [ERROR] mariadbd got signal 11 ;\n",
            "WSREP: Failed to prepare for incremental state transfer: Failed to open IST listener at tcp://db-1.db:4568', asio error \
             'Failed to listen: resolve: Host not found (authoritative): System error: 1 (Operation not permitted)",
        ),
        (
            Cause::NoPrimaryComponent,
            fixture!("galera-10.11/e2-plain-start-no-peers-errlog.txt"),
            "WSREP: failed to open gcomm backend connection: 110: failed to reach primary view",
        ),
        (
            Cause::WrongArchitecture,
            "exec /cfg/start: exec format error\n",
            "exec /cfg/start: exec format error",
        ),
        (
            Cause::InitScriptFailed,
            "2026-12-18  6:20:06 0 [Note] mariadbd: ready for connections.\n\
             2026-12-18 06:20:09+00:00 [Note] [Entrypoint]: /usr/local/bin/docker-entrypoint.sh: running /docker-entrypoint-initdb.d/1.sql\n\
             --------------\nCREATE USER shop@localhost IDENTIFIED BY 'hunter2' WITH NONSENSE 'hunter2'\n--------------\n\n\
             ERROR 1064 (42000) at line 1: You have an error in your SQL syntax; check the manual that corresponds to your MariaDB \
             server version for the right syntax to use near 'NONSENSE 'hunter2'' at line 1\n",
            "ERROR 1064 (42000) at line 1: You have an error in your SQL syntax; check the manual that corresponds to your MariaDB \
             server version for the right syntax to use near ' (the rest is not shown)",
        ),
    ];

    #[test]
    fn known_causes_are_read_from_real_logs() {
        for (cause, log, line) in TOLD {
            let found = start_failure(log).unwrap();
            assert_eq!(
                (found.cause, found.line.as_str()),
                (Some(*cause), *line),
                "{log}"
            );
        }
        assert_eq!(
            start_failure(fixture!("galera-10.11/recover-while-running.log"))
                .unwrap()
                .cause,
            Some(Cause::DataInUse)
        );
    }

    #[test]
    fn only_the_account_of_the_transfer_counts_on_the_donor() {
        let log = |user: &str| {
            format!(
                "WSREP_SST: [INFO] Evaluating /usr//bin/mariadb-backup --backup --user='sst' --socket='/run/mysqld/mysqld.sock'\n\
                 2026-12-18  6:24:21 24 [Warning] Access denied for user '{user}'@'localhost' (using password: YES)\n\
                 WSREP_SST: [ERROR] mariadb-backup finished with error: 1. Check syslog for details (20261218 06:24:21.517)\n"
            )
        };
        assert_eq!(
            refused_transfer(&log("sst")).unwrap(),
            "Access denied for user 'sst'@'localhost' (using password: YES)"
        );
        assert_eq!(refused_transfer(&log("shop")), None);
        assert_eq!(
            refused_transfer(
                "[Warning] Access denied for user 'sst'@'localhost' (using password: YES)\n"
            ),
            None
        );
    }

    #[test]
    fn an_unknown_cause_is_the_last_relevant_line() {
        for (log, line) in [
            (
                "[Note] starting\n[ERROR] InnoDB: something new\n[ERROR] Failed to initialize plugins.\n[ERROR] Aborting\n",
                Some("InnoDB: something new"),
            ),
            (
                "+ mariadb -uroot -phunter2\n/start.sh: line 3: galera-peers: command not found\n",
                Some("/start.sh: line 3: galera-peers: command not found"),
            ),
            (
                "261120 15:57:52 [ERROR] /usr/sbin/mariadbd got signal 11 ;\nCore pattern: core\n",
                Some("/usr/sbin/mariadbd got signal 11 ;"),
            ),
            // Stopped from outside.
            (
                "[Note] mariadbd: ready for connections.\n[ERROR] Slave I/O: error reconnecting\n[Note] mariadbd: Shutdown complete\n",
                None,
            ),
            ("", None),
        ] {
            assert_eq!(
                start_failure(log).map(|found| found.line).as_deref(),
                line,
                "{log}"
            );
        }
    }

    #[test]
    fn what_may_be_a_secret_is_not_quoted() {
        for line in [
            "GENERATED ROOT PASSWORD: hunter2",
            "cannot run mariadb -uroot -phunter2",
            "cannot reach mysql://shop:hunter2@db/shop",
            "unknown variable 'wsrep_sst_auth=root:hunter2'",
            "ALTER USER root IDENTIFIED BY hunter2",
            "VAULT_TOKEN=hunter2 is refused",
        ] {
            let shown = quotable(line);
            assert!(
                !shown.contains("hunter2") && shown.ends_with("(the rest is not shown)"),
                "{shown}"
            );
        }
        let whole = "Access denied for user 'sst'@'localhost' (using password: YES)";
        assert_eq!(quotable(whole), whole);
        assert!(quotable(&"é".repeat(1000)).chars().count() < 310);
    }
}
