//! The statements of a check, and a parser for their results.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use jiff::Timestamp;
use serde_json::Value;

use api::sql::NamedRow;
use diagnose::copy::pause::PERMANENT;
use model::cluster::folders::FolderContents;
use model::cluster::server::{
    Binlog, ClientAccessSettings, ConnectionCounts, GaleraState, GtidVariables, ReplicaHost,
    SemiSync, Server,
};
use model::cluster::sessions::{WRITE_LOCK_NAME, unread_sessions};
use model::galera::wsrep;
use model::replication::replica::ReplicationChannel;

/// The global variables that are read. None of them contains a secret.
const VARIABLE_NAMES: &[&str] = &[
    "aria_log_dir_path",
    "bind_address",
    "binlog_storage_engine",
    "datadir",
    "event_scheduler",
    "file_key_management_filename",
    "gtid_binlog_pos",
    "gtid_binlog_state",
    "gtid_current_pos",
    "gtid_domain_id",
    "gtid_slave_pos",
    "gtid_strict_mode",
    "hostname",
    "innodb_buffer_pool_size",
    "innodb_data_home_dir",
    "innodb_flush_log_at_trx_commit",
    "innodb_force_recovery",
    "innodb_log_group_home_dir",
    "innodb_read_only",
    "innodb_tmpdir",
    "innodb_undo_directory",
    "log_bin",
    "log_bin_basename",
    "log_slave_updates",
    "lower_case_table_names",
    "max_connections",
    "port",
    "read_only",
    "relay_log_basename",
    "require_secure_transport",
    "rpl_semi_sync_master_enabled",
    "rpl_semi_sync_master_timeout",
    "rpl_semi_sync_master_wait_point",
    "rpl_semi_sync_slave_enabled",
    "server_id",
    "skip_networking",
    "slave_exec_mode",
    "slave_skip_errors",
    "tmpdir",
    "transaction_read_only",
    "tx_read_only",
    "version",
    "wsrep_cluster_name",
    "wsrep_desync",
    "wsrep_node_name",
    "wsrep_on",
    "wsrep_provider",
    "wsrep_provider_options",
    "wsrep_sst_method",
];

const STATUS_NAMES: &[&str] = &[
    "aborted_clients",
    "access_denied_errors",
    "slaves_connected",
    "threads_connected",
    "uptime",
];

/// Builds the statements that read a server's variables, status and replication state. They also
/// work on servers that are non-Primary or disconnected (verified on 10.11 and 11.8).
///
/// Each result set is preceded by a row with its name. Variables are returned as one JSON object,
/// so that parsing does not depend on the server version or the column order.
#[must_use]
pub(crate) fn status_statements(mark: &str) -> String {
    let names = |list: &[&str]| {
        list.iter()
            .map(|name| format!("'{name}'"))
            .collect::<Vec<_>>()
            .join(",")
    };
    format!(
        "SET SESSION lock_wait_timeout=1;\n\
         SELECT 'variables' AS `{mark}`;\n\
         SELECT JSON_OBJECTAGG(LOWER(variable_name), variable_value) AS `json` FROM information_schema.global_variables \
         WHERE variable_name IN ({});\n\
         SELECT 'status' AS `{mark}`;\n\
         SELECT JSON_OBJECTAGG(LOWER(variable_name), variable_value) AS `json` FROM information_schema.global_status \
         WHERE variable_name LIKE 'wsrep%' OR variable_name IN ({});\n\
         SELECT 'accounts' AS `{mark}`;\n\
         SELECT IF(COUNT(DISTINCT grantee) > 1, MAX(BINARY TRIM('''' FROM SUBSTRING_INDEX(grantee, '@', -1)) \
           NOT IN ('localhost', '127.0.0.1', '::1', @@hostname)), NULL) AS `remote`, {} AS `moved`, \
           IS_USED_LOCK('{WRITE_LOCK_NAME}') AS `locked` \
         FROM information_schema.user_privileges;\n\
         SELECT 'replicas' AS `{mark}`;\n\
         SHOW ALL SLAVES STATUS;",
        names(VARIABLE_NAMES),
        names(STATUS_NAMES),
        PERMANENT.is_reached_sql(),
    )
}

/// Builds the statements that read `mysql.wsrep_cluster_members`; send them only if that table
/// exists. On a non-Primary member, the table shows the members of the last primary component.
#[must_use]
pub(crate) fn cluster_members_statements(mark: &str) -> String {
    format!(
        "SELECT 'view' AS `{mark}`;\n\
         SELECT node_uuid, cluster_uuid, node_name, node_incoming_address FROM mysql.wsrep_cluster_members;"
    )
}

/// Builds the statements that end a query of a server's state. They print an end marker, which
/// proves that all earlier statements succeeded, because the client stops at the first error. `SHOW
/// SLAVE HOSTS` comes after the marker, because it fails for accounts without the privilege.
#[must_use]
pub(crate) fn closing_probe_statements(mark: &str) -> String {
    format!(
        "SELECT 'end' AS `{mark}`;\nSELECT 'end' AS `sentinel`;\nSELECT 'hosts' AS `{mark}`;\nSHOW SLAVE HOSTS;"
    )
}

/// Parses a server's state from the result sets of the probe script's SQL statements.
pub(crate) fn parse_server(
    sets: &BTreeMap<String, Vec<NamedRow>>,
    requested_at: Timestamp,
) -> anyhow::Result<Server> {
    let variables = ServerValues::from_result_sets(sets, "variables")?;
    let access_value = |column: &str| sets.get("accounts")?.first()?.get(column)?.as_deref();
    let status = ServerValues::from_result_sets(sets, "status")?;
    let channels = sets
        .get("replicas")
        .context("the server returned no result for SHOW ALL SLAVES STATUS")?;

    let mut server = Server {
        queried_at: requested_at,
        version: variables.parse("version")?,
        has_failed_clients: ["aborted_clients", "access_denied_errors"]
            .iter()
            .any(|name| {
                status
                    .required_number(name)
                    .is_ok_and(|count: u64| count > 0)
            }),
        port: variables.required_number("port").ok().filter(|it| *it > 0),
        has_network_account: access_value("remote").map(|it| it == "1"),
        uptime: Duration::from_secs(status.required_number("uptime")?),
        server_id: variables.required_number("server_id")?,
        hostname: variables.required_value("hostname")?.to_owned(),
        read_only: variables.is_enabled("read_only")?,
        binlog: Binlog {
            is_enabled: variables.is_enabled("log_bin")?,
            logs_replica_updates: variables.is_enabled("log_slave_updates")?,
            basename: variables
                .required_value("log_bin_basename")
                .ok()
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            is_in_innodb: variables
                .optional_value("binlog_storage_engine")
                .is_some_and(|engine| engine.eq_ignore_ascii_case("innodb")),
            start: None,
            may_continue_other_log: false,
        },
        gtid_variables: GtidVariables {
            domain: variables.required_number("gtid_domain_id")?,
            is_strict_mode: variables.is_enabled("gtid_strict_mode")?,
            binlog_pos: variables.parse("gtid_binlog_pos")?,
            slave_pos: variables.parse("gtid_slave_pos")?,
            current_pos: variables.parse("gtid_current_pos")?,
            binlog_state: variables.parse("gtid_binlog_state")?,
        },
        galera: parse_galera(&variables, &status, sets)?,
        channels: channels
            .iter()
            .map(ReplicationChannel::from_row)
            .collect::<Result<_, _>>()?,
        connected_replica_count: status.required_number("slaves_connected")?,
        replica_hosts: sets
            .get("hosts")
            .into_iter()
            .flatten()
            .filter_map(parse_replica_host)
            .collect(),
        error_skipping_settings: error_skipping_settings(&variables, channels),
        semi_sync_timeout_ms: variables
            .optional_value("rpl_semi_sync_master_timeout")
            .and_then(|value| value.parse().ok()),
        semi_sync: SemiSync {
            is_enabled_as_primary: variables
                .optional_value("rpl_semi_sync_master_enabled")
                .is_some_and(is_on),
            is_enabled_as_replica: variables
                .optional_value("rpl_semi_sync_slave_enabled")
                .is_some_and(is_on),
            is_wait_point_after_sync: variables.optional_value("rpl_semi_sync_master_wait_point")
                == Some("AFTER_SYNC"),
        },
        flush_log_at_commit: variables.required_number("innodb_flush_log_at_trx_commit")?,
        connections: ConnectionCounts {
            connected: status.required_number("threads_connected")?,
            limit: variables.required_number("max_connections")?,
        },
        folders: parse_folders(&variables),
        working_folders: parse_working_folders(&variables),
        key_file: parse_key_file(&variables),
        client_access: ClientAccessSettings {
            has_moved: access_value("moved").is_some(),
            is_write_locked: access_value("locked").is_some(),
            ..parse_client_access_settings(&variables)?
        },
        buffer_pool_bytes: variables.required_number("innodb_buffer_pool_size").ok(),
        has_case_insensitive_names: variables
            .optional_value("lower_case_table_names")
            .is_some_and(|value| value != "0"),
        is_event_scheduler_on: variables
            .optional_value("event_scheduler")
            .is_some_and(|value| value == "ON"),
        limited_account: None,
        sessions: unread_sessions(),
    };

    // A locked applier that only waits to note its own position reports the age of the log file.
    let applied = server.gtid_variables.applied_position();
    for channel in &mut server.channels {
        if server.client_access.is_write_locked && applied.covers(&channel.gtid_io_pos) {
            channel.lag_seconds = channel.lag_seconds.map(|_| 0);
        }
    }
    Ok(server)
}

fn parse_client_access_settings(variables: &ServerValues) -> anyhow::Result<ClientAccessSettings> {
    let is_on = |name: &str| variables.optional_value(name).is_some_and(is_on);
    Ok(ClientAccessSettings {
        skip_networking: is_on("skip_networking"),
        require_secure_transport: is_on("require_secure_transport"),
        bind_address: variables
            .optional_value("bind_address")
            .filter(|address| *address != "null")
            .map(str::to_owned),
        innodb_force_recovery: match variables.optional_value("innodb_force_recovery") {
            Some(_) => variables.required_number("innodb_force_recovery")?,
            None => 0,
        },
        innodb_read_only: is_on("innodb_read_only"),
        // The newer name of the same variable.
        tx_read_only: is_on("tx_read_only") || is_on("transaction_read_only"),
        ..ClientAccessSettings::default()
    })
}

/// Returns the directories in which a server keeps its files. Directories that do not apply are
/// omitted, such as those of InnoDB or of binary logs if these are disabled.
fn parse_folders(variables: &ServerValues) -> BTreeMap<FolderContents, String> {
    let variable_names = [
        (FolderContents::Data, "datadir"),
        (FolderContents::SystemTablespace, "innodb_data_home_dir"),
        (FolderContents::RedoLog, "innodb_log_group_home_dir"),
        (FolderContents::UndoLogs, "innodb_undo_directory"),
        (FolderContents::AriaLogs, "aria_log_dir_path"),
    ];
    let folder = |(contents, name)| Some((contents, variables.optional_value(name)?.to_owned()));
    let logs = variables
        .optional_value("log_bin_basename")
        .and_then(|path| path.rsplit_once('/'))
        .map(|(folder, _)| folder);
    let logs = logs.map(|folder| (FolderContents::BinaryLogs, folder.to_owned()));

    variable_names
        .into_iter()
        .filter_map(folder)
        .chain(logs)
        .filter(|(_, path)| !path.is_empty())
        .collect()
}

fn parse_key_file(variables: &ServerValues) -> Option<String> {
    let file = variables.optional_value("file_key_management_filename")?;
    let datadir = variables.optional_value("datadir")?;
    match file {
        "" | "null" => None,
        _ if file.starts_with('/') => Some(file.to_owned()),
        _ => Some(format!("{}/{file}", datadir.trim_end_matches('/'))),
    }
}

/// Returns the directories of a server's relay logs, gcache and temporary files.
fn parse_working_folders(variables: &ServerValues) -> Vec<(FolderContents, String)> {
    let value = |name| variables.optional_value(name).filter(|it| *it != "null");
    let parent = |file: &str| Some(file.rsplit_once('/')?.0.to_owned());
    let galera = wsrep::parse_provider_options(value("wsrep_provider_options").unwrap_or_default());

    let relay_logs = value("relay_log_basename").and_then(parent);
    let gcache_ring = galera.get("gcache.name").and_then(|file| parent(file));
    let gcache = galera.get("gcache.dir").cloned().into_iter();
    let temporary = [value("tmpdir"), value("innodb_tmpdir")]
        .into_iter()
        .flatten()
        .flat_map(|paths| paths.split(':'));

    (relay_logs
        .into_iter()
        .map(|it| (FolderContents::RelayLogs, it)))
    .chain(
        gcache
            .chain(gcache_ring)
            .map(|it| (FolderContents::Gcache, it)),
    )
    .chain(temporary.map(|it| (FolderContents::TemporaryFiles, it.to_owned())))
    .filter(|(_, path)| !path.is_empty())
    .collect()
}

fn parse_replica_host(row: &NamedRow) -> Option<ReplicaHost> {
    let field = |name: &str| row.get(name)?.as_deref();
    Some(ReplicaHost {
        server_id: field("Server_id")?.parse().ok()?,
        host: field("Host")?.to_owned(),
    })
}

/// Lists the settings that make a replica ignore errors or events.
fn error_skipping_settings(variables: &ServerValues, channels: &[NamedRow]) -> Vec<String> {
    let settings = [("slave_skip_errors", "OFF"), ("slave_exec_mode", "STRICT")]
        .into_iter()
        .filter_map(|(name, usual)| {
            let value = variables
                .optional_value(name)
                .filter(|value| !value.is_empty() && !value.eq_ignore_ascii_case(usual))?;
            // For ALL, the server returns a list of all errors that it knows.
            let errors = value.split(',').count();
            Some(if errors > 20 {
                format!("{name}: {errors} errors")
            } else {
                format!("{name}: {value}")
            })
        });

    let counters = channels.iter().filter_map(|row| {
        row.get("Skip_Counter")?
            .as_deref()
            .filter(|count| *count != "0")
    });
    settings
        .chain(counters.map(|count| format!("Skip_Counter: {count}")))
        .collect()
}

fn parse_galera(
    variables: &ServerValues,
    status: &ServerValues,
    sets: &BTreeMap<String, Vec<NamedRow>>,
) -> anyhow::Result<Option<GaleraState>> {
    // Builds without Galera have no wsrep variables.
    let provider = variables.optional_value("wsrep_provider").unwrap_or("none");
    if provider.is_empty() || provider == "none" || !variables.is_enabled("wsrep_on")? {
        return Ok(None);
    }

    Ok(Some(GaleraState {
        status: wsrep::WsrepStatus::from_variables(&status.0)?,
        last_primary_view_members: sets.get("view").map_or(Ok(Vec::new()), |rows| {
            rows.iter().map(parse_view_member).collect()
        })?,
        cluster_name: variables.required_value("wsrep_cluster_name")?.to_owned(),
        node_name: variables.required_value("wsrep_node_name")?.to_owned(),
        provider_options: wsrep::parse_provider_options(
            variables.required_value("wsrep_provider_options")?,
        ),
        desync: variables.is_enabled("wsrep_desync")?,
        sst_method: variables.required_value("wsrep_sst_method")?.to_owned(),
        provider_path: Some(provider.to_owned()),
    }))
}

fn parse_view_member(row: &NamedRow) -> anyhow::Result<wsrep::ViewMember> {
    let field = |name: &'static str| {
        row.get(name)
            .and_then(Option::as_deref)
            .with_context(|| format!("a row of mysql.wsrep_cluster_members has no {name}"))
    };
    let uuid = |name: &'static str| {
        field(name)?
            .parse()
            .map_err(|_| anyhow!("{name} in mysql.wsrep_cluster_members is no UUID"))
    };
    Ok(wsrep::ViewMember {
        uuid: uuid("node_uuid")?,
        cluster_uuid: uuid("cluster_uuid")?,
        name: field("node_name")?.to_owned(),
        address: field("node_incoming_address")?.to_owned(),
    })
}

/// Global variables or status values of a server, by lower-case name.
struct ServerValues(BTreeMap<String, String>);

impl ServerValues {
    fn from_result_sets(
        sets: &BTreeMap<String, Vec<NamedRow>>,
        name: &'static str,
    ) -> anyhow::Result<Self> {
        let json = sets
            .get(name)
            .and_then(|rows| rows.first()?.get("json")?.as_deref())
            .with_context(|| format!("the server did not report its {name}"))?;
        let values: BTreeMap<String, Value> = serde_json::from_str(json)
            .map_err(|error| anyhow!("the server's {name} are no JSON: {error}"))?;

        let text = |(name, value)| match value {
            Value::String(text) => (name, text),
            other => (name, other.to_string()),
        };
        Ok(Self(values.into_iter().map(text).collect()))
    }

    fn optional_value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn required_value(&self, name: &str) -> anyhow::Result<&str> {
        self.optional_value(name)
            .with_context(|| format!("the server did not report {name}"))
    }

    fn required_number<T: std::str::FromStr>(&self, name: &str) -> anyhow::Result<T> {
        let text = self.required_value(name)?;
        text.parse()
            .map_err(|_| anyhow!("{name} is no number: {text}"))
    }

    fn parse<T: std::str::FromStr<Err: Error + 'static>>(&self, name: &str) -> anyhow::Result<T> {
        let text = self.required_value(name)?;
        text.parse()
            .map_err(|error| anyhow!("{name} is unreadable ({error}): {text}"))
    }

    fn is_enabled(&self, name: &str) -> anyhow::Result<bool> {
        self.required_value(name).map(is_on)
    }
}

/// Whether a boolean server variable is on. Every value except OFF counts as on, because some
/// variables have more values. For example, `read_only` can be `NO_LOCK` or `NO_LOCK_NO_ADMIN` in
/// MariaDB 12.
fn is_on(value: &str) -> bool {
    !matches!(value, "OFF" | "0")
}

#[cfg(test)]
mod tests;
