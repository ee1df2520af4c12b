//! Reads the binary log files of a member, with or without a running server.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::VolumeSource;
use model::names::Ordinal;
use model::volumes::binlog_files::{BinlogFile, BinlogFiles, BinlogHead, BinlogServerState};
use model::volumes::file_system::{FileSystemUsage, STAT_FORMAT};
use sql::quote::parse_hex;
use sql::quote::quote_string;

use crate::reading_script::read_with_script;

const LIST_FUNCTIONS: &str = include_str!("binlog_files.sh");
/// The time limit for listing the files, and for the queries. There may be thousands of files.
const READ_TIMEOUT: Duration = Duration::from_secs(90);
const FILES_PER_QUERY: usize = 200;

/// None of these values takes the lock that a commit holds while it waits for space.
const SERVER_STATE_QUERY: &str = "SELECT \
    (SELECT COUNT(*) FROM information_schema.PROCESSLIST \
     WHERE command LIKE 'Binlog Dump%' AND state NOT LIKE '%has sent all%'), \
    (SELECT COUNT(*) FROM information_schema.global_variables WHERE variable_name IN \
     ('binlog_expire_logs_seconds', 'max_binlog_total_size') AND variable_value <> '0'), \
    (SELECT variable_value FROM information_schema.global_variables \
     WHERE variable_name = 'slave_connections_needed_for_purge')";

/// Reads the binary log files of a member in `pod`, which is its own pod or a helper pod, and asks
/// its server about them if it responds.
pub async fn read_binlog_files(
    api: &Api,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    pod: &PodRef,
) -> Result<BinlogFiles, Why> {
    let mut logs = list_binlog_files(api, snapshot, ordinal, pod).await?;
    if responding_server(snapshot, ordinal).is_some() {
        tokio::time::timeout(READ_TIMEOUT, add_server_report(api, pod, &mut logs))
            .await
            .map_err(|_| Why::TimedOut(READ_TIMEOUT))??;
    }
    Ok(logs)
}

/// Like [`read_binlog_files`], but without a query to the server.
pub async fn list_binlog_files(
    api: &Api,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    pod: &PodRef,
) -> Result<BinlogFiles, Why> {
    let server = responding_server(snapshot, ordinal);
    let basename = server.and_then(|server| server.binlog.basename.as_deref());
    let folders = Vec::from_iter(folders_to_search(snapshot, ordinal, basename)).join("\n");
    let variables = [
        ("folders", folders.as_str()),
        ("all_heads", if server.is_some() { "" } else { "yes" }),
        ("stat_format", STAT_FORMAT),
    ];

    let script = (&[LIST_FUNCTIONS][..], "list_binlog_files");
    let output = read_with_script(api, pod, &variables, script, READ_TIMEOUT).await?;
    choose_binary_log(parse_indexes(&output), basename).ok_or_else(|| {
        let problem = "no index of binary logs was found on its volumes";
        Why::Failed(match server {
            Some(_) => problem.to_owned(),
            None => {
                format!("{problem}, or the logs are encrypted, which requires a running server")
            }
        })
    })
}

fn folders_to_search<'a>(
    snapshot: &'a Snapshot,
    ordinal: Ordinal,
    basename: Option<&'a str>,
) -> BTreeSet<&'a str> {
    let files = snapshot.members[&ordinal].data_dir.as_result();
    let datadir = files.ok().map(|files| files.datadir.as_str());
    let log_folder = basename.and_then(|path| Some(path.rsplit_once('/')?.0));
    let mounts = snapshot.layout_of(ordinal).mounts.iter();
    let volumes = mounts
        .filter(|mount| log_folder.is_none() && mount.source == VolumeSource::Claim)
        .map(|mount| mount.path.trim_end_matches('/'));

    volumes.chain(datadir).chain(log_folder).collect()
}

/// Parses the output of `list_binlog_files`: the files of each index.
fn parse_indexes(output: &str) -> Vec<BinlogFiles> {
    let now = output.lines().find_map(|line| line.strip_prefix("now "));
    let sections = output.split("\nindex ").skip(1);
    sections
        .filter_map(|section| parse_index(section, parse_time(now?)?))
        .collect()
}

fn parse_index(section: &str, listed_at: Timestamp) -> Option<BinlogFiles> {
    let mut lines = section.lines();
    let usage = FileSystemUsage::parse(lines.next()?)?;

    let mut files: Vec<BinlogFile> = Vec::new();
    for (key, value) in lines.filter_map(|line| line.split_once(' ')) {
        let file = |path: &str, size_bytes, modified_at| BinlogFile {
            path: path.to_owned(),
            size_bytes,
            modified_at,
            head: BinlogHead::default(),
        };
        match key {
            "missing" => files.push(file(value, 0, None)),
            "file" => {
                let (size, rest) = value.split_once(' ')?;
                let (time, path) = rest.split_once(' ')?;
                files.push(file(path, size.parse().ok()?, Some(parse_time(time)?)));
            }
            "head" => files.last_mut()?.head = BinlogHead::parse(&parse_hex(value)?),
            _ => {}
        }
    }

    Some(BinlogFiles {
        listed_at,
        usage,
        files,
        server: None,
    })
}

fn parse_time(seconds: &str) -> Option<Timestamp> {
    Timestamp::from_second(seconds.parse().ok()?).ok()
}

/// Chooses the binary log among the indexes: by the `basename` that the server reports, or else the
/// one that was written last. Relay logs have no start position.
fn choose_binary_log(indexes: Vec<BinlogFiles>, basename: Option<&str>) -> Option<BinlogFiles> {
    let log_name = basename.and_then(|path| path.rsplit('/').next());
    let is_of_binary_log = |file: &BinlogFile| match log_name {
        Some(name) => file.name().rsplit_once('.').map(|(stem, _)| stem) == Some(name),
        None => file.head.start_position.is_some(),
    };
    let last_written = |index: &BinlogFiles| index.files.last()?.modified_at;

    indexes
        .into_iter()
        .filter(|index| last_written(index).is_some() && index.files.iter().any(is_of_binary_log))
        .max_by_key(last_written)
}

/// Adds the state of the server, and the position at which each file begins. Only the server can
/// read that in an encrypted log.
async fn add_server_report(
    api: &Api,
    pod: &PodRef,
    logs: &mut BinlogFiles,
) -> Result<(), ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;

    let row = connection.execute(SERVER_STATE_QUERY).await?.concat();
    let number = |index: usize| row.get(index)?.as_ref()?.parse::<u32>().ok();
    let (Some(readers_behind), Some(expiry_settings)) = (number(0), number(1)) else {
        let problem = "the server did not report the readers of its binary logs";
        return Err(ChangeFailure::Rejected(problem.to_owned()));
    };
    logs.server = Some(BinlogServerState {
        readers_behind,
        has_expiry: expiry_settings > 0,
        replicas_needed_for_expiry: number(2),
    });

    let existing = logs.files.iter_mut();
    let mut existing: Vec<_> = existing.filter(|it| it.modified_at.is_some()).collect();
    for files in existing.chunks_mut(FILES_PER_QUERY) {
        let columns: Vec<String> = files
            .iter()
            .map(|file| format!("BINLOG_GTID_POS({}, 4)", quote_string(file.name())))
            .collect();
        let query = format!("SELECT {}", columns.join(", "));
        let positions = connection.execute(&query).await?.concat();
        for (file, position) in files.iter_mut().zip(positions) {
            file.head.start_position = position.and_then(|text| text.parse().ok());
        }
    }

    connection.close();
    Ok(())
}

#[cfg(test)]
mod tests;
