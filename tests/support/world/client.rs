//! The SQL client in a container of the model world. It reads statements one by one and responds in
//! the format of `--xml`.

use std::fmt::Write as _;
use std::time::Duration;

use super::super::streams::FakeExec;
use super::replication::SqlError;
use super::{ClusterEngine, SharedWorld, SqlBehavior};

const DELIMITER: &str = "@@kubectl-mdb@@";
const STATUS_MARKER: &str = "@@kubectl-mariadb@@";

/// A row of a result set; `None` is NULL.
pub type ResultRow = Vec<Option<&'static str>>;

/// A scripted response of the servers to a statement.
#[derive(Clone, Default)]
pub struct SqlReply {
    /// The result sets, each as column names and rows.
    pub result_sets: Vec<(Vec<&'static str>, Vec<ResultRow>)>,
    pub rows_affected: i64,
    /// The warnings and errors, each as level, code and message.
    pub warnings: Vec<(&'static str, u32, &'static str)>,
    pub ending: StatementEnding,
}

/// How a statement ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StatementEnding {
    #[default]
    Completes,
    /// The statement runs until it is killed.
    RunsUntilKilled,
    /// The server stops while the statement runs.
    ServerLost,
    /// The connection to the API server breaks.
    ConnectionLost,
}

impl SqlReply {
    pub fn rows(columns: &[&'static str], rows: &[&[Option<&'static str>]]) -> Self {
        let set = (
            columns.to_vec(),
            rows.iter().map(|row| row.to_vec()).collect(),
        );
        Self {
            result_sets: vec![set],
            rows_affected: -1,
            ..Self::default()
        }
    }

    pub fn error(code: u32, message: &'static str) -> Self {
        Self {
            rows_affected: -1,
            warnings: vec![("Error", code, message)],
            ..Self::default()
        }
    }

    pub fn ending(ending: StatementEnding) -> Self {
        Self {
            rows_affected: -1,
            ending,
            ..Self::default()
        }
    }
}

/// Whether a script starts this client.
pub fn is_client_script(script: &[String]) -> bool {
    script.iter().any(|line| line.contains("--binary-mode"))
}

/// Simulates the client: executes statements until stdin ends.
pub async fn run_client(
    world: SharedWorld,
    mut exec: FakeExec,
    cluster: String,
    ordinal: u32,
    script: Vec<String>,
) {
    let database = script
        .iter()
        .find_map(|line| line.strip_prefix("database='")?.strip_suffix('\''));
    let mut session = ClientSession {
        database: database.unwrap_or_default().to_owned(),
        ..ClientSession::default()
    };

    {
        let mut world = world.lock();
        let account = script
            .iter()
            .find_map(|line| line.strip_prefix("given_user='")?.strip_suffix('\''))
            .unwrap_or_default();
        world.accounts.push(account.to_owned());
        world.connection_count += 1;
        session.id = world.connection_count;
    }

    let password_given = script
        .iter()
        .find_map(|line| line.strip_prefix("given='")?.strip_suffix('\''))
        .unwrap_or_default();
    let state = if world.lock().cluster(&cluster).engine.is_running(ordinal) {
        world.lock().cluster(&cluster).members[&ordinal].sql
    } else {
        SqlBehavior::Refuses(
            "ERROR 2002 (HY000): Can't connect to local server through socket '/run/mysqld/mysqld.sock' (2)",
        )
    };
    match state {
        SqlBehavior::Responds => {}
        SqlBehavior::RequiresPassword(password) if password == password_given => {}
        SqlBehavior::RequiresPassword(_) => {
            exec.write_stderr("ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)\n").await;
            return exec.exit(1).await;
        }
        SqlBehavior::Refuses(message) => {
            exec.write_stderr(format!("{message}\n")).await;
            return exec.exit(1).await;
        }
        SqlBehavior::Unresponsive | SqlBehavior::SlowClient { .. } => return exec.hang().await,
        SqlBehavior::NoClient => {
            exec.write_stderr("noclient\n").await;
            return exec.exit(127).await;
        }
    }

    let mut statement = String::new();
    while let Some(line) = exec.read_line().await {
        if line != DELIMITER {
            statement.push_str(&line);
            statement.push('\n');
            continue;
        }
        let request = std::mem::take(&mut statement);
        for text in request.trim_end().split("\n;\n") {
            world
                .lock()
                .statements
                .push((format!("{cluster}-{ordinal}"), text.to_owned()));
            if !session
                .execute(&world, &mut exec, &cluster, ordinal, text)
                .await
            {
                return if session.is_broken {
                    exec.reset();
                } else {
                    exec.exit(1).await;
                };
            }
            if session.warnings.iter().any(|(level, ..)| *level == "Error") {
                break;
            }
        }
    }
    exec.exit(0).await;
}

/// Executes a statement that changes the server's `read_only` or its replication. Returns `None`
/// for any other statement.
fn execute_admin_statement(
    world: &SharedWorld,
    cluster: &str,
    ordinal: u32,
    text: &str,
) -> Option<Result<(), SqlError>> {
    let mut world = world.lock();
    let cluster = world.cluster(cluster);
    let pods: Vec<(u32, String)> = cluster
        .members
        .keys()
        .map(|ordinal| (*ordinal, cluster.pod_name(*ordinal)))
        .collect();
    let ordinal_of_host = |host: &str| {
        let first = host.split('.').next()?;
        pods.iter()
            .find(|(_, pod)| pod == first)
            .map(|(ordinal, _)| *ordinal)
    };
    match &mut cluster.engine {
        ClusterEngine::Gtid(replication) => {
            replication.execute_admin_statement(ordinal, text, ordinal_of_host)
        }
        ClusterEngine::Galera(_) => {
            let value = text.strip_prefix("SET GLOBAL wsrep_desync = ")?;
            cluster.members.get_mut(&ordinal)?.is_desynced = value.starts_with('1');
            Some(Ok(()))
        }
    }
}

/// The answer to a query about positions and threads of a replicating server.
fn query_replication(
    world: &SharedWorld,
    cluster: &str,
    ordinal: u32,
    text: &str,
) -> Option<Vec<(&'static str, String)>> {
    match &world.lock().cluster(cluster).engine {
        ClusterEngine::Gtid(replication) => replication.query_row(ordinal, text),
        ClusterEngine::Galera(_) => None,
    }
}

#[derive(Default)]
struct ClientSession {
    id: u64,
    database: String,
    rows_affected: i64,
    warnings: Vec<(&'static str, u32, &'static str)>,
    is_broken: bool,
}

impl ClientSession {
    /// Responds to one statement. Returns whether the session continues.
    async fn execute(
        &mut self,
        world: &SharedWorld,
        exec: &mut FakeExec,
        cluster: &str,
        ordinal: u32,
        text: &str,
    ) -> bool {
        if text.starts_with("SELECT ROW_COUNT() AS") {
            exec.write_stdout(self.session_status_xml(world, cluster, ordinal))
                .await;
            return true;
        }
        if text == "SHOW WARNINGS" {
            let row = |(level, code, message): &(&str, u32, &str)| {
                vec![
                    Some((*level).to_owned()),
                    Some(code.to_string()),
                    Some((*message).to_owned()),
                ]
            };
            let rows: Vec<_> = self.warnings.iter().map(row).collect();
            exec.write_stdout(render_xml(&["Level", "Code", "Message"], &rows))
                .await;
            return true;
        }
        if text == "SELECT 1 AS km_confirmed" {
            exec.write_stdout(render_xml(&["km_confirmed"], &[vec![Some("1".to_owned())]]))
                .await;
            return true;
        }
        if text.starts_with("DO (") {
            self.warnings.clear();
            return true;
        }

        if let Some(outcome) = execute_admin_statement(world, cluster, ordinal, text) {
            return self.report_admin_result(world, exec, text, outcome).await;
        }
        if let Some(row) = query_replication(world, cluster, ordinal, text) {
            let (columns, row): (Vec<&str>, Vec<Option<String>>) = row
                .into_iter()
                .map(|(name, value)| (name, Some(value).filter(|value| value != "NULL")))
                .unzip();
            exec.write_stdout(render_xml(&columns, &[row])).await;
            return true;
        }

        if text.contains("MIN(CREATE_TIME)") {
            exec.write_stdout(render_xml(
                &["created"],
                &[vec![Some("1700000000".to_owned())]],
            ))
            .await;
            return true;
        }
        if [
            "SET SESSION ",
            "SELECT /* backup */ ",
            "SET STATEMENT time_zone",
            "SHOW OPEN TABLES",
            "BACKUP STAGE",
            "DO GET_LOCK",
            "FLUSH NO_WRITE_TO_BINLOG ENGINE",
            "SHOW GLOBAL VARIABLES LIKE 'wsrep_on'",
        ]
        .iter()
        .any(|start| text.starts_with(start))
            && !world
                .lock_quietly()
                .replies
                .contains_key(&(String::new(), text.to_owned()))
        {
            return true;
        }
        if text == "SHOW MASTER STATUS"
            && world.lock().cluster(cluster).databases.filters_binary_log
        {
            exec.write_stdout(render_xml(
                &["Binlog_Ignore_DB"],
                &[vec![Some("cache".to_owned())]],
            ))
            .await;
            return true;
        }

        let of_purge = super::volume_files::run_purge_statement(
            world.lock_quietly().cluster(cluster).member(ordinal),
            text,
        );
        if let Some(row) = of_purge {
            if !row.is_empty() {
                let row: Vec<_> = row.into_iter().map(Some).collect();
                let columns = &["a", "b", "c", "d"][..row.len()];
                exec.write_stdout(render_xml(columns, &[row])).await;
            }
            return true;
        }

        let is_scripted = world
            .lock_quietly()
            .replies
            .keys()
            .any(|(_, scripted)| scripted == text);
        let rows = world
            .lock()
            .cluster(cluster)
            .databases
            .execute(text, &self.database);
        if let Some(rows) = rows.filter(|_| !is_scripted) {
            let rows: Vec<Vec<_>> = rows
                .into_iter()
                .map(|row| row.into_iter().map(Some).collect())
                .collect();
            if text.starts_with("SELECT") || text.starts_with("SHOW") {
                let columns = &["a", "b", "c", "d", "e"][..rows.first().map_or(0, Vec::len)];
                exec.write_stdout(render_xml(columns, &rows)).await;
            }
            return true;
        }

        if let Some(id) = text.strip_prefix("KILL QUERY ") {
            world.lock().killed_connections.insert(id.parse().unwrap());
            return true;
        }
        if text.starts_with("SELECT km_s.SCHEMA_NAME") {
            let row = |name: &str, tables: &str| {
                [name, tables, "16384"]
                    .map(|value| Some(value.to_owned()))
                    .to_vec()
            };
            exec.write_stdout(render_xml(
                &["SCHEMA_NAME", "tables", "bytes"],
                &[row("mysql", "31"), row("shop", "3")],
            ))
            .await;
            return true;
        }
        if text.starts_with("SELECT UNIX_TIMESTAMP(), @@GLOBAL.gtid_current_pos") {
            let row = [Some("1767326400"), Some("0-100-7"), Some("0-100-7"), None]
                .map(|value| value.map(str::to_owned));
            exec.write_stdout(render_xml(
                &["now", "current", "logged", "seqno"],
                &[row.to_vec()],
            ))
            .await;
            return true;
        }
        if text.starts_with("SHOW GLOBAL STATUS WHERE Variable_name RLIKE") {
            let names = [
                "Uptime",
                "Innodb_page_size",
                "Innodb_pages_read",
                "Innodb_buffer_pool_pages_total",
                "Innodb_buffer_pool_pages_free",
            ];
            let rows = names.map(|name| vec![Some(name.to_owned()), Some("4096".to_owned())]);
            exec.write_stdout(render_xml(&["Variable_name", "Value"], &rows))
                .await;
            return true;
        }
        if text == "SELECT @@lower_case_table_names" {
            exec.write_stdout(render_xml(
                &["@@lower_case_table_names"],
                &[vec![Some("0".to_owned())]],
            ))
            .await;
            return true;
        }
        if text == "SELECT @@GLOBAL.event_scheduler" {
            exec.write_stdout(render_xml(
                &["@@GLOBAL.event_scheduler"],
                &[vec![Some("OFF".to_owned())]],
            ))
            .await;
            return true;
        }

        if text.ends_with("SELECT @@datadir") {
            let row = vec![Some("/var/lib/mysql/".to_owned())];
            exec.write_stdout(render_xml(&["@@datadir"], &[row])).await;
            return true;
        }

        if text.starts_with("SELECT LOWER(VARIABLE_NAME), GLOBAL_VALUE") {
            return true;
        }
        // Each stored program parses.
        if text == "EXECUTE IMMEDIATE @find_unparsed" {
            exec.write_stdout(render_xml(&["@unparsed"], &[vec![Some("[]".to_owned())]]))
                .await;
            return true;
        }
        if (["INTO @databases", "SET @own_mode", "SET @try_parsing"].iter())
            .any(|it| text.contains(it))
        {
            return true;
        }
        // No server has scheduled events, installed plugins, or tables.
        if text.contains("information_schema.EVENTS") || text.ends_with("FROM mysql.plugin") {
            return true;
        }
        // Each account has a password.
        if text.starts_with(
            "SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.global_priv WHERE IFNULL",
        ) {
            return true;
        }
        if text.starts_with("SELECT TABLE_SCHEMA, TABLE_NAME") {
            return true;
        }
        if text.contains("information_schema.PROCESSLIST") {
            exec.write_stdout(render_xml(&["1"], &[])).await;
            return true;
        }
        if let Some(database) = text
            .strip_prefix("USE ")
            .or_else(|| text.strip_prefix("use "))
        {
            database.clone_into(&mut self.database);
            self.rows_affected = 0;
            return true;
        }

        self.send_scripted_reply(world, exec, cluster, ordinal, text)
            .await
    }

    /// Reports the result of a statement that changed the server. Returns whether the session
    /// continues.
    async fn report_admin_result(
        &mut self,
        world: &SharedWorld,
        exec: &mut FakeExec,
        text: &str,
        outcome: Result<(), SqlError>,
    ) -> bool {
        {
            let mut world = world.lock();
            world.admin_statement_count += 1;
            self.is_broken = world.break_after_statement == Some(world.admin_statement_count);
        }

        self.rows_affected = if outcome.is_ok() { 0 } else { -1 };
        self.warnings = outcome
            .err()
            .map(|(code, message)| ("Error", code, message))
            .into_iter()
            .collect();
        if let Some((_, code, message)) = self.warnings.first() {
            exec.write_stderr(format!("--------------\n{text}\n--------------\n\nERROR {code} (HY000) at line 1: {message}\n")).await;
        }
        !self.is_broken
    }

    async fn send_scripted_reply(
        &mut self,
        world: &SharedWorld,
        exec: &mut FakeExec,
        cluster: &str,
        ordinal: u32,
        text: &str,
    ) -> bool {
        let pod = format!("{cluster}-{ordinal}");
        let reply = {
            let world = world.lock();
            world
                .replies
                .get(&(pod, text.to_owned()))
                .or_else(|| world.replies.get(&(String::new(), text.to_owned())))
                .cloned()
        };

        let reply =
            reply.unwrap_or_else(|| SqlReply::error(1064, "You have an error in your SQL syntax"));
        for (columns, rows) in &reply.result_sets {
            let rows: Vec<Vec<Option<String>>> = rows
                .iter()
                .map(|row| row.iter().map(|value| value.map(str::to_owned)).collect())
                .collect();
            exec.write_stdout(render_xml(columns, &rows)).await;
        }
        (self.rows_affected, self.warnings) = (reply.rows_affected, reply.warnings);

        match reply.ending {
            StatementEnding::Completes => {}
            StatementEnding::RunsUntilKilled => {
                while !world.lock().killed_connections.contains(&self.id) {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                self.warnings = vec![("Error", 1317, "Query execution was interrupted")];
            }
            StatementEnding::ServerLost => {
                exec.write_stderr(
                    "ERROR 2013 (HY000) at line 9: Lost connection to server during query\n",
                )
                .await;
                return false;
            }
            StatementEnding::ConnectionLost => {
                self.is_broken = true;
                return false;
            }
        }

        if let Some((_, code, message)) =
            self.warnings.iter().find(|(level, _, _)| *level == "Error")
        {
            exec.write_stderr(format!("--------------\n{text}\n--------------\n\nERROR {code} (42000) at line 1: {message}\n")).await;
        }
        true
    }

    /// The response to the plugin's own query for the session's status.
    fn session_status_xml(&self, world: &SharedWorld, cluster: &str, ordinal: u32) -> String {
        let mut world = world.lock();
        let sql_mode = world.sql_mode;
        let cluster = world.cluster(cluster);
        let read_only = match &mut cluster.engine {
            ClusterEngine::Galera(_) => false,
            ClusterEngine::Gtid(replication) => replication.server(ordinal).read_only,
        };
        let errors = self
            .warnings
            .iter()
            .filter(|(level, _, _)| *level == "Error")
            .count();

        let values = [
            self.rows_affected.to_string(),
            self.warnings.len().to_string(),
            errors.to_string(),
            sql_mode.to_owned(),
            self.database.clone(),
            self.id.to_string(),
            format!("{}-MariaDB", cluster.version),
            u8::from(read_only).to_string(),
        ];

        let row = values
            .into_iter()
            .enumerate()
            .map(|(index, value)| (index != 4 || !value.is_empty()).then_some(value))
            .collect();
        render_xml(
            &[
                STATUS_MARKER,
                "@@warning_count",
                "@@error_count",
                "@@sql_mode",
                "DATABASE()",
                "CONNECTION_ID()",
                "VERSION()",
                "@@read_only",
            ],
            &[row],
        )
    }
}

/// Renders a result set as the client prints it with `--xml`.
fn render_xml(columns: &[&str], rows: &[Vec<Option<String>>]) -> String {
    let escape = |text: &str| {
        text.replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;")
            .replace('"', "&quot;")
    };
    let mut text =
        "<?xml version=\"1.0\"?>\n\n<resultset statement=\"…\" xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\">"
            .to_owned();

    for row in rows {
        text.push_str("\n  <row>\n");
        for (name, value) in columns.iter().zip(row) {
            match value {
                Some(value) => writeln!(
                    text,
                    "\t<field name=\"{}\">{}</field>",
                    escape(name),
                    escape(value)
                )
                .unwrap(),
                None => writeln!(
                    text,
                    "\t<field name=\"{}\" xsi:nil=\"true\" />",
                    escape(name)
                )
                .unwrap(),
            }
        }
        text.push_str("  </row>");
    }
    text + "\n</resultset>\n"
}
