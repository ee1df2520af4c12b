//! The output of the script that samples a pod, in a container of the model world.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bed::testing::shape::mix::StartCommand;
use observe::probe::SECTION_MARK;

use super::replication::default_server_id;
use super::{ClusterEngine, ExecBehavior, SimCluster, SqlBehavior};

const NO_HANDSHAKE: &str = "ERROR 2013 (HY000): Lost connection to server at 'handshake'";

/// Renders what a witness sees of the server whose address `script` names.
pub fn testify(cluster: &SimCluster, script: &[String]) -> String {
    let suspect = cluster.members.iter().find(|(ordinal, member)| {
        script.contains(&format!("suspect_ip='{}'", cluster.pod_ip(**ordinal)))
            && cluster.engine.is_running(**ordinal)
            && member.exec != ExecBehavior::Hangs
    });
    let (position, response) = match suspect.map(|(_, member)| member.sql) {
        None | Some(SqlBehavior::Unresponsive) => ("4", NO_HANDSHAKE),
        Some(SqlBehavior::SlowClient { has_writers: true }) => ("900", "accepted"),
        Some(_) => ("4", "accepted"),
    };
    let channels = |name, position: &str| {
        let row = vec![
            ("Connection_name", String::new()),
            ("Slave_IO_Running", "Yes".to_owned()),
            ("Read_Master_Log_Pos", position.to_owned()),
        ];
        render_result_set(name, vec![row])
    };
    let login = render_result_set("login", vec![vec![("line", response.to_owned())]]);
    channels("before", "4") + &channels("after", position) + &login + "kubectl-mariadb: end\n"
}

/// Renders one sample of the pod with this ordinal; `password` is the one that the script was
/// given, if any.
pub fn sample_pod(cluster: &SimCluster, ordinal: u32, password: &str) -> String {
    render_sample(cluster, ordinal, Some(password))
}

/// Renders a sample of the files alone, as a helper pod finds them.
pub fn sample_files(cluster: &SimCluster, ordinal: u32) -> String {
    render_sample(cluster, ordinal, None)
}

/// Two readings of the cgroup of a container that has little to do.
pub(super) fn render_usage() -> String {
    let reading = |second: u32| {
        format!(
            "/proc/uptime:{second}.00 0\ncpu.stat:usage_usec {}\nmemory.current:{}\nmemory.stat:inactive_file 0\n",
            second * 120_000,
            300 << 20
        )
    };
    [1, 2].map(reading).join("--\n")
}

fn render_sample(cluster: &SimCluster, ordinal: u32, password: Option<&str>) -> String {
    let mut text = String::new();
    let mut section =
        |name: &str, body: &str| writeln!(text, "\n{SECTION_MARK} {name}\n{body}").unwrap();
    let member = &cluster.members[&ordinal];
    let process = match (cluster.engine.is_running(ordinal), &cluster.engine) {
        _ if password.is_none() => String::new(),
        (false, _) => String::new(),
        (true, ClusterEngine::Galera(_)) => "17 S\nlisten 0CEA\nlisten 11D7\n".to_owned(),
        (true, ClusterEngine::Gtid(_)) => "17 S\nlisten 0CEA\n".to_owned(),
    };
    let ignores_signals = !process.is_empty()
        && cluster
            .habits
            .as_ref()
            .is_some_and(|habits| habits.mix.program == StartCommand::IgnoresSignals);
    section(
        "process",
        &(process + if ignores_signals { "deaf\n" } else { "" }),
    );

    let is_empty = cluster.volumes.empty_ordinals.contains(&ordinal);
    let datadir = cluster.datadir();
    section(
        "datadir",
        &format!(
            "{datadir}\n{}",
            if is_empty { "empty" } else { "initialised" }
        ),
    );
    section("markers", &member.markers.join("\n"));
    section("usage", &render_usage());
    section("later", &super::sessions::render_counters(2));

    let mut file = |name: &str, content: Option<String>| match content {
        Some(content) => section(&format!("{name} present"), &content),
        None => section(&format!("{name} absent"), ""),
    };
    match &cluster.engine {
        _ if is_empty => {
            file("grastate.dat", None);
            file("gvwstate.dat", None);
        }
        ClusterEngine::Galera(galera) => {
            file(
                "grastate.dat",
                Some(
                    member
                        .grastate_override
                        .map_or_else(|| galera.grastate_file(ordinal), str::to_owned),
                ),
            );
            file("gvwstate.dat", galera.gvwstate_file(ordinal));
        }
        ClusterEngine::Gtid(_) => {
            file("grastate.dat", None);
            file("gvwstate.dat", None);
        }
    }
    file(
        "mariadb_upgrade_info",
        Some(format!("{}-MariaDB", cluster.system_table_version(ordinal))),
    );

    if let (ClusterEngine::Gtid(replication), None, false) =
        (&cluster.engine, password, is_empty || member.was_killed)
    {
        section(
            "follows",
            if replication.has_source(ordinal) {
                "yes"
            } else {
                ""
            },
        );
        section(
            "logged",
            &format!(
                "file binlog\n{}",
                replication.variables(ordinal)["gtid_binlog_state"].replace(',', "\n")
            ),
        );
    }

    // The file system grows with its volume, unless that is still pending.
    let total = 1_000_000
        * if cluster.volumes.pending_resizes.contains(&ordinal) {
            1
        } else {
            cluster.volumes.size_gi(ordinal).1
        };
    let used = member.used_percent * total / 100;
    section(
        "space",
        &format!(
            "/dev/vdb {total} {used} {} {}% {datadir}",
            total - used,
            member.used_percent
        ),
    );

    if password.is_some() {
        // The data directory may be a folder within its volume.
        section(
            "mount",
            datadir
                .strip_prefix("/srv/mariadb")
                .map_or_else(|| datadir.trim_end_matches("/data"), |_| "/srv/mariadb"),
        );
    }
    section("size", &format!("{used}\t{datadir}"));
    section("switches", &member.switches.join("\n"));
    if let (Some(read_only), Some(_)) = (member.starts_read_only, password) {
        section("read-only", if read_only { "on" } else { "off" });
    }

    let (sql, end) = match password {
        Some(password) => sql_sections(cluster, ordinal, password),
        None => (None, ("sql-end none".to_owned(), String::new())),
    };
    if let Some(sql) = sql {
        section("sql", &sql);
    }
    section(&end.0, &end.1);
    section("end", "");
    text
}

/// The SQL client's output, and the name and body of the section that follows it.
fn sql_sections(
    cluster: &SimCluster,
    ordinal: u32,
    password: &str,
) -> (Option<String>, (String, String)) {
    let login_source = if password.is_empty() { "" } else { "given" };
    let refused = |message: &str| {
        (
            Some(String::new()),
            (
                format!("sql-end {login_source}"),
                format!("{message}\nexit 1"),
            ),
        )
    };

    if !cluster.engine.is_running(ordinal) {
        return refused(
            "ERROR 2002 (HY000): Can't connect to local server through socket '/run/mysqld/mysqld.sock' (2)",
        );
    }
    match &cluster.members[&ordinal].sql {
        SqlBehavior::RequiresPassword(required) if *required != password => {
            let has_password = !password.is_empty() || cluster.has_password_secret;
            let using = if has_password { "YES" } else { "NO" };
            refused(&format!(
                "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: {using})"
            ))
        }
        SqlBehavior::Responds | SqlBehavior::RequiresPassword(_) => (
            Some(render_query_results(cluster, ordinal)),
            ("sql-end client".to_owned(), "exit 0".to_owned()),
        ),
        SqlBehavior::Refuses(message) => refused(message),
        SqlBehavior::Unresponsive => refused(NO_HANDSHAKE),
        SqlBehavior::SlowClient { .. } => (
            Some(String::new()),
            ("sql-end client".to_owned(), "exit 124".to_owned()),
        ),
        SqlBehavior::NoClient => (None, ("sql-end noclient".to_owned(), String::new())),
    }
}

fn render_query_results(cluster: &SimCluster, ordinal: u32) -> String {
    let member = &cluster.members[&ordinal];
    let pod = cluster.pod_name(ordinal);
    let id = match &cluster.engine {
        ClusterEngine::Gtid(replication) => replication.server_id_of(ordinal),
        ClusterEngine::Galera(_) => default_server_id(ordinal),
    };
    let id = id.to_string();
    let version = format!("{}-MariaDB-log", cluster.version_of(ordinal));

    let mut variables = string_map([
        ("gtid_domain_id", "0"),
        ("gtid_strict_mode", "ON"),
        ("hostname", &pod),
        ("innodb_flush_log_at_trx_commit", "1"),
        ("log_bin", "ON"),
        ("log_bin_basename", &format!("{}/binlog", cluster.datadir())),
        ("log_slave_updates", "ON"),
        ("max_connections", "151"),
        ("server_id", &id),
        ("version", &version),
        ("wsrep_on", "OFF"),
        ("wsrep_provider", "none"),
    ]);
    let mut status = string_map([("threads_connected", "3"), ("slaves_connected", "0")]);
    status.insert("uptime".to_owned(), member.uptime.to_string());
    let host = |ordinal: u32| cluster.pod_host(ordinal);
    let mut view_result = String::new();
    let mut locks_result = String::new();

    match &cluster.engine {
        ClusterEngine::Galera(galera) => {
            variables.extend(string_map([
                ("read_only", "OFF"),
                ("gtid_binlog_pos", ""),
                ("gtid_binlog_state", ""),
                ("gtid_slave_pos", ""),
                ("gtid_current_pos", ""),
                ("wsrep_on", "ON"),
                ("wsrep_provider", "/usr/lib/galera/libgalera_smm.so"),
                ("wsrep_cluster_name", &galera.cluster_name),
                ("wsrep_node_name", &pod),
                (
                    "wsrep_desync",
                    if member.is_desynced { "ON" } else { "OFF" },
                ),
                ("wsrep_sst_method", "mariabackup"),
                (
                    "wsrep_provider_options",
                    "gcache.size = 128M; pc.recovery = true; pc.weight = 1; ",
                ),
            ]));
            status.extend(galera.status(ordinal, |ordinal| {
                format!("{}:3306", cluster.pod_ip(ordinal))
            }));
            let rows =
                galera
                    .cluster_members_table(ordinal)
                    .into_iter()
                    .map(|(other, gcomm, history)| {
                        vec![
                            ("node_uuid", gcomm.to_string()),
                            ("cluster_uuid", history.to_string()),
                            ("node_name", cluster.pod_name(other)),
                            (
                                "node_incoming_address",
                                format!("{}:3306", cluster.pod_ip(other)),
                            ),
                        ]
                    });
            view_result = render_result_set("view", rows.collect());
        }
        ClusterEngine::Gtid(replication) => {
            variables.extend(replication.variables(ordinal));
            if replication.is_write_locked(ordinal) {
                locks_result =
                    render_result_set("accounts", vec![vec![("locked", "7".to_owned())]]);
            }
            status.insert(
                "slaves_connected".to_owned(),
                replication.connected_replica_count(ordinal).to_string(),
            );
        }
    }

    let channels = match &cluster.engine {
        ClusterEngine::Gtid(replication) => replication
            .slave_status_row(ordinal, host)
            .into_iter()
            .collect(),
        ClusterEngine::Galera(_) => Vec::new(),
    };

    let object = |values: &BTreeMap<String, String>| {
        vec![vec![("json", serde_json::to_string(values).unwrap())]]
    };
    [
        render_result_set("variables", object(&variables)),
        render_result_set("status", object(&status)),
        locks_result,
        render_result_set("replicas", channels),
        view_result,
        render_result_set("end", vec![vec![("sentinel", "end".to_owned())]]),
        super::sessions::render_sessions(&member.sessions),
    ]
    .concat()
}

fn string_map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Renders a result set as `mariadb --batch` prints it, preceded by its name. Without rows it has
/// no header.
pub(super) fn render_result_set(name: &str, rows: Vec<Vec<(&str, String)>>) -> String {
    let mut text = format!("{SECTION_MARK}\n{name}\n");
    if let Some(first) = rows.first() {
        let header: Vec<&str> = first.iter().map(|(column, _)| *column).collect();
        writeln!(text, "{}", header.join("\t")).unwrap();
    }
    for row in rows {
        let values: Vec<String> = row
            .iter()
            .map(|(_, value)| escape_batch_value(value))
            .collect();
        writeln!(text, "{}", values.join("\t")).unwrap();
    }
    text
}

fn escape_batch_value(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('\t', "\\t")
        .replace('\n', "\\n")
}
