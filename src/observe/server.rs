//! The statements of a check, and a parser for their results.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use crate::api::sql::Row;
use crate::model::folders::FolderContents;
use crate::model::replica::Channel;
use crate::model::server::{
    Access, Binlog, Connections, Galera, Gtids, ReplicaHost, SemiSync, Server,
};
use crate::model::wsrep;

/// The global variables that are read. None of them contains a secret.
const VARIABLES: &[&str] = &[
    "aria_log_dir_path",
    "bind_address",
    "binlog_storage_engine",
    "datadir",
    "gtid_binlog_pos",
    "gtid_binlog_state",
    "gtid_current_pos",
    "gtid_domain_id",
    "gtid_slave_pos",
    "gtid_strict_mode",
    "hostname",
    "innodb_data_home_dir",
    "innodb_flush_log_at_trx_commit",
    "innodb_force_recovery",
    "innodb_log_group_home_dir",
    "innodb_read_only",
    "innodb_undo_directory",
    "log_bin",
    "log_bin_basename",
    "log_slave_updates",
    "lower_case_table_names",
    "max_connections",
    "read_only",
    "require_secure_transport",
    "rpl_semi_sync_master_enabled",
    "rpl_semi_sync_master_timeout",
    "rpl_semi_sync_master_wait_point",
    "rpl_semi_sync_slave_enabled",
    "server_id",
    "skip_networking",
    "slave_exec_mode",
    "slave_skip_errors",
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

const STATUS: &[&str] = &["slaves_connected", "threads_connected", "uptime"];

/// The statements of one check. A row with a name precedes each result set, and values are one JSON object, so they do not depend on the
/// version or the order of columns. They also work on servers that are non-Primary or disconnected (verified on 10.11 and 11.8).
#[must_use]
pub fn questions(mark: &str) -> String {
    let names = |list: &[&str]| {
        list.iter()
            .map(|name| format!("'{name}'"))
            .collect::<Vec<_>>()
            .join(",")
    };
    format!(
        "SET SESSION max_statement_time=2, lock_wait_timeout=1;\n\
         SELECT 'variables' AS `{mark}`;\n\
         SELECT JSON_OBJECTAGG(LOWER(variable_name), variable_value) AS json FROM information_schema.global_variables \
         WHERE variable_name IN ({});\n\
         SELECT 'status' AS `{mark}`;\n\
         SELECT JSON_OBJECTAGG(LOWER(variable_name), variable_value) AS json FROM information_schema.global_status \
         WHERE variable_name LIKE 'wsrep%' OR variable_name IN ({});\n\
         SELECT 'replicas' AS `{mark}`;\n\
         SHOW ALL SLAVES STATUS;",
        names(VARIABLES),
        names(STATUS),
    )
}

/// Only if the table exists. It is readable on non-Primary members, where it shows the last primary view.
#[must_use]
pub fn view_question(mark: &str) -> String {
    format!(
        "SELECT 'view' AS `{mark}`;\n\
         SELECT node_uuid, cluster_uuid, node_name, node_incoming_address FROM mysql.wsrep_cluster_members;"
    )
}

/// The mark: without it, the results before it are not used, because the client stops at the first error. The statement after it is
/// optional: some accounts have no permission to list the replicas of a server.
#[must_use]
pub fn last_question(mark: &str) -> String {
    format!(
        "SELECT 'end' AS `{mark}`;\nSELECT 'end' AS sentinel;\nSELECT 'hosts' AS `{mark}`;\nSHOW SLAVE HOSTS;"
    )
}

/// Parses the results.
///
/// # Errors
/// Which result is missing or cannot be parsed, as one sentence.
pub fn read(sets: &BTreeMap<String, Vec<Row>>, asked: Timestamp) -> Result<Server, String> {
    let variables = Answers::of(sets, "variables")?;
    let status = Answers::of(sets, "status")?;
    let channels = sets
        .get("replicas")
        .ok_or("the server returned no result for SHOW ALL SLAVES STATUS")?;
    Ok(Server {
        asked,
        version: variables.parse("version")?,
        uptime: Duration::from_secs(status.number("uptime")?),
        server_id: variables.number("server_id")?,
        hostname: variables.text("hostname")?.to_owned(),
        read_only: variables.switch("read_only")?,
        binlog: Binlog {
            enabled: variables.switch("log_bin")?,
            logs_replicated: variables.switch("log_slave_updates")?,
            basename: variables
                .text("log_bin_basename")
                .ok()
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            in_innodb: variables
                .optional("binlog_storage_engine")
                .is_some_and(|engine| engine.eq_ignore_ascii_case("innodb")),
            start: None,
        },
        gtid: Gtids {
            domain: variables.number("gtid_domain_id")?,
            strict: variables.switch("gtid_strict_mode")?,
            binlog_pos: variables.parse("gtid_binlog_pos")?,
            slave_pos: variables.parse("gtid_slave_pos")?,
            current_pos: variables.parse("gtid_current_pos")?,
            binlog_state: variables.parse("gtid_binlog_state")?,
        },
        galera: galera(&variables, &status, sets)?,
        channels: channels
            .iter()
            .map(Channel::from_row)
            .collect::<Result<_, _>>()?,
        replicas_connected: status.number("slaves_connected")?,
        replica_hosts: sets
            .get("hosts")
            .into_iter()
            .flatten()
            .filter_map(replica_host)
            .collect(),
        skips_errors: skips_errors(&variables, channels),
        semi_sync_timeout_ms: variables
            .optional("rpl_semi_sync_master_timeout")
            .and_then(|value| value.parse().ok()),
        semi_sync: SemiSync {
            as_primary: variables
                .optional("rpl_semi_sync_master_enabled")
                .is_some_and(is_on),
            as_replica: variables
                .optional("rpl_semi_sync_slave_enabled")
                .is_some_and(is_on),
            after_sync: variables.optional("rpl_semi_sync_master_wait_point") == Some("AFTER_SYNC"),
        },
        flush_log_at_commit: variables.number("innodb_flush_log_at_trx_commit")?,
        connections: Connections {
            now: status.number("threads_connected")?,
            limit: variables.number("max_connections")?,
        },
        folders: folders(&variables),
        access: access(&variables)?,
        folds_names: variables
            .optional("lower_case_table_names")
            .is_some_and(|value| value != "0"),
    })
}

fn access(variables: &Answers) -> Result<Access, String> {
    let is_on = |name: &str| variables.optional(name).is_some_and(is_on);
    Ok(Access {
        skip_networking: is_on("skip_networking"),
        require_secure_transport: is_on("require_secure_transport"),
        bind_address: variables
            .optional("bind_address")
            .filter(|address| *address != "null")
            .map(str::to_owned),
        innodb_force_recovery: match variables.optional("innodb_force_recovery") {
            Some(_) => variables.number("innodb_force_recovery")?,
            None => 0,
        },
        innodb_read_only: is_on("innodb_read_only"),
        // The newer name of the same variable.
        tx_read_only: is_on("tx_read_only") || is_on("transaction_read_only"),
    })
}

/// Servers without InnoDB have none of its variables, and servers without binary logs name no directory for them.
fn folders(variables: &Answers) -> BTreeMap<FolderContents, String> {
    let named = [
        (FolderContents::Data, "datadir"),
        (FolderContents::SystemTablespace, "innodb_data_home_dir"),
        (FolderContents::RedoLog, "innodb_log_group_home_dir"),
        (FolderContents::UndoLogs, "innodb_undo_directory"),
        (FolderContents::AriaLogs, "aria_log_dir_path"),
    ];
    let folder = |(contents, name)| Some((contents, variables.optional(name)?.to_owned()));
    let logs = variables
        .optional("log_bin_basename")
        .and_then(|path| path.rsplit_once('/'))
        .map(|(folder, _)| folder);
    let logs = logs.map(|folder| (FolderContents::BinaryLogs, folder.to_owned()));
    named
        .into_iter()
        .filter_map(folder)
        .chain(logs)
        .filter(|(_, path)| !path.is_empty())
        .collect()
}

fn replica_host(row: &Row) -> Option<ReplicaHost> {
    let field = |name: &str| row.get(name)?.as_deref();
    Some(ReplicaHost {
        server_id: field("Server_id")?.parse().ok()?,
        host: field("Host")?.to_owned(),
    })
}

/// Settings that make a replica ignore errors or events.
fn skips_errors(variables: &Answers, channels: &[Row]) -> Vec<String> {
    let settings = [("slave_skip_errors", "OFF"), ("slave_exec_mode", "STRICT")]
        .into_iter()
        .filter_map(|(name, usual)| {
            let value = variables
                .optional(name)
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

fn galera(
    variables: &Answers,
    status: &Answers,
    sets: &BTreeMap<String, Vec<Row>>,
) -> Result<Option<Galera>, String> {
    // Builds without Galera have no wsrep variables.
    let provider = variables.optional("wsrep_provider").unwrap_or("none");
    if provider.is_empty() || provider == "none" || !variables.switch("wsrep_on")? {
        return Ok(None);
    }
    Ok(Some(Galera {
        status: wsrep::WsrepStatus::from_variables(&status.0)?,
        view: sets.get("view").map_or(Ok(Vec::new()), |rows| {
            rows.iter().map(view_member).collect()
        })?,
        cluster_name: variables.text("wsrep_cluster_name")?.to_owned(),
        node_name: variables.text("wsrep_node_name")?.to_owned(),
        options: wsrep::parse_options(variables.text("wsrep_provider_options")?),
        desync: variables.switch("wsrep_desync")?,
        sst_method: variables.text("wsrep_sst_method")?.to_owned(),
        provider: Some(provider.to_owned()),
    }))
}

fn view_member(row: &Row) -> Result<wsrep::ViewMember, String> {
    let field = |name: &str| {
        row.get(name)
            .and_then(Option::as_deref)
            .ok_or_else(|| format!("a row of mysql.wsrep_cluster_members has no {name}"))
    };
    let uuid = |name: &str| {
        field(name)?
            .parse()
            .map_err(|_| format!("{name} in mysql.wsrep_cluster_members is no UUID"))
    };
    Ok(wsrep::ViewMember {
        uuid: uuid("node_uuid")?,
        cluster_uuid: uuid("cluster_uuid")?,
        name: field("node_name")?.to_owned(),
        address: field("node_incoming_address")?.to_owned(),
    })
}

/// Variables or status values by name, in lower case.
struct Answers(BTreeMap<String, String>);

impl Answers {
    fn of(sets: &BTreeMap<String, Vec<Row>>, name: &str) -> Result<Self, String> {
        let json = sets
            .get(name)
            .and_then(|rows| rows.first()?.get("json")?.as_deref())
            .ok_or_else(|| format!("the server did not report its {name}"))?;
        let values: BTreeMap<String, Value> = serde_json::from_str(json)
            .map_err(|error| format!("the server's {name} are no JSON: {error}"))?;
        let text = |(name, value)| match value {
            Value::String(text) => (name, text),
            other => (name, other.to_string()),
        };
        Ok(Self(values.into_iter().map(text).collect()))
    }

    fn optional(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn text(&self, name: &str) -> Result<&str, String> {
        self.optional(name)
            .ok_or_else(|| format!("the server did not report {name}"))
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> Result<T, String> {
        let text = self.text(name)?;
        text.parse()
            .map_err(|_| format!("{name} is no number: {text}"))
    }

    fn parse<T: std::str::FromStr<Err: std::fmt::Display>>(&self, name: &str) -> Result<T, String> {
        let text = self.text(name)?;
        text.parse()
            .map_err(|error| format!("{name} is unreadable ({error}): {text}"))
    }

    fn switch(&self, name: &str) -> Result<bool, String> {
        self.text(name).map(is_on)
    }
}

/// A switch may have more than two values, as `read_only` has since MariaDB 12 (`NO_LOCK`, `NO_LOCK_NO_ADMIN`): every value except OFF
/// switches it on.
fn is_on(value: &str) -> bool {
    !matches!(value, "OFF" | "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_value_of_read_only_counts_as_on() {
        let read_only = |value: &str| {
            let text = [
                "gtid_binlog_pos",
                "gtid_binlog_state",
                "gtid_current_pos",
                "gtid_slave_pos",
            ];
            let all = VARIABLES
                .iter()
                .map(|name| (*name, if text.contains(name) { "" } else { "1" }));
            let all = all.chain([
                ("version", "12.3.2-MariaDB"),
                ("wsrep_provider", "none"),
                ("read_only", value),
            ]);
            let variables = all
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect();
            let json = |values: BTreeMap<String, String>| {
                let row = Row::from([(
                    "json".to_owned(),
                    Some(serde_json::to_string(&values).unwrap()),
                )]);
                vec![row]
            };
            let status = STATUS
                .iter()
                .map(|name| ((*name).to_owned(), "1".to_owned()))
                .collect();
            let sets = [
                ("variables", json(variables)),
                ("status", json(status)),
                ("replicas", Vec::new()),
            ];
            let sets = sets.map(|(name, rows)| (name.to_owned(), rows)).into();
            read(&sets, Timestamp::UNIX_EPOCH).unwrap().read_only
        };
        for (value, expected) in [
            ("OFF", false),
            ("0", false),
            ("ON", true),
            ("NO_LOCK", true),
            ("NO_LOCK_NO_ADMIN", true),
            ("SOON", true),
        ] {
            assert_eq!(read_only(value), expected, "{value}");
        }
    }
}
