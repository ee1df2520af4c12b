//! The databases that a restore changes. Each has at most one table, with one text.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;

use super::super::streams::FakeExec;
use super::SharedWorld;
use super::dumps::SimDatabases;

/// The scratch databases of a restore.
#[derive(Default)]
pub struct ScratchDatabases {
    pub databases: BTreeSet<String>,
    /// The text of each table, by database and table name.
    tables: BTreeMap<(String, String), String>,
    records: Vec<u8>,
}

/// What mariadb-dump prints for a database whose table has this text.
pub fn render_dump(database: &str, text: &str) -> String {
    format!(
        "DROP DATABASE IF EXISTS `{database}`;\nCREATE DATABASE `{database}`;\nUSE `{database}`;\n\
         CREATE TABLE `t` (text TEXT);\nINSERT INTO `t` VALUES ('{text}');\n"
    )
}

/// The parts of `statement` that are enclosed in `quote`.
fn quoted_parts(statement: &str, quote: char) -> Vec<&str> {
    statement.split(quote).skip(1).step_by(2).collect()
}

/// Reads the next statement that a loader sends to its client. Returns `None` at the end, or if the
/// connection is lost.
pub(super) async fn next_statement(exec: &mut FakeExec) -> Option<String> {
    let mut statement = String::new();
    loop {
        let line = exec.read_line().await?;
        if line.contains("kubectl-mariadb: done") {
            return None;
        }
        if !line.starts_with("DELIMITER ") {
            statement.push_str(&line);
        }
        if let Some(complete) = statement.strip_suffix("@@kubectl-mdb@@") {
            return Some(complete.to_owned());
        }
    }
}

/// The text that a statement inserts into the table of a dump.
pub(super) fn inserted_text(statement: &str) -> Option<&str> {
    let values = statement.strip_prefix("INSERT INTO `t`")?;
    quoted_parts(values, '\'').first().copied()
}

impl SimDatabases {
    /// The text of the table of a database.
    pub(super) fn text_of(&self, database: &str) -> &str {
        match database {
            "shop" => &self.content,
            _ => &self.scratch.tables[&(database.to_owned(), "t".to_owned())],
        }
    }

    fn put_table(&mut self, database: &str, table: &str, text: String) {
        if database == "shop" {
            self.content = text;
        } else {
            assert!(self.scratch.databases.contains(database), "{database}");
            self.scratch
                .tables
                .insert((database.to_owned(), table.to_owned()), text);
        }
    }

    fn take_table(&mut self, database: &str, table: &str) -> String {
        if database == "shop" {
            return std::mem::take(&mut self.content);
        }
        let key = (database.to_owned(), table.to_owned());
        self.scratch.tables.remove(&key).expect("a table")
    }

    /// Executes a statement of a restore in the database `current` and returns its rows, or `None`
    /// for any other statement.
    pub(super) fn execute(&mut self, statement: &str, current: &str) -> Option<Vec<Vec<String>>> {
        let names = quoted_parts(statement, '`');
        let texts = quoted_parts(statement, '\'');
        let starts_with = |words: &str| statement.starts_with(words);
        let is_ours = names
            .first()
            .is_some_and(|name| name.starts_with("kubectl_mariadb_"));

        if starts_with("CREATE DATABASE") && is_ours {
            self.scratch.databases.insert(names[0].to_owned());
        } else if starts_with("DROP DATABASE") && is_ours {
            self.scratch.databases.remove(names[0]);
            self.scratch
                .tables
                .retain(|(database, _), _| database != names[0]);
        } else if starts_with("CREATE TABLE") && is_ours {
            self.put_table(names[0], names[1], String::new());
        } else if starts_with("/*! RENAME TABLE") {
            for rename in names.chunks(4) {
                let text = self.take_table(rename[0], rename[1]);
                self.put_table(rename[2], rename[3], text);
            }
        } else if let Some(text) = inserted_text(statement) {
            self.put_table(current, "t", text.to_owned());
        } else if starts_with("INSERT INTO") && is_ours {
            let byte =
                |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).unwrap(), 16).unwrap();
            self.scratch.records = texts[0].as_bytes().chunks(2).map(byte).collect();
        } else if starts_with("DROP TABLE IF EXISTS `shop`.`t`") {
            self.content.clear();
        } else if !(starts_with("DELETE FROM") && is_ours) {
            return self.query(statement, texts.last().copied().unwrap_or(""));
        }
        Some(Vec::new())
    }

    /// Answers a query of a restore; `database` is the last string literal in it.
    fn query(&self, query: &str, database: &str) -> Option<Vec<Vec<String>>> {
        let starts_with = |words: &str| query.starts_with(words);
        let row = |values: &[&str]| vec![values.iter().map(|value| (*value).to_owned()).collect()];

        Some(
            if starts_with(
                "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'shop'",
            ) {
                row(&["t"])
            } else if starts_with("SELECT TABLE_NAME FROM information_schema.TABLES") {
                let tables = self
                    .scratch
                    .tables
                    .keys()
                    .filter(|(own, _)| query.contains(&format!("'{own}'")));
                tables.map(|(_, table)| vec![table.clone()]).collect()
            } else if starts_with("SELECT IF(TABLE_TYPE") && database == "shop" {
                row(&["TABLE", "t", "InnoDB", "0"])
            } else if starts_with("SELECT CONCAT('CHARACTER SET") {
                row(&["CHARACTER SET utf8mb4"])
            } else if starts_with("SELECT @@GLOBAL.max_allowed_packet,") {
                row(&["16777216", "1", "0", "1", "InnoDB"])
            } else if query.ends_with("'COM_CREATE_TABLE'") {
                row(&["0"])
            } else if starts_with("SELECT (SELECT SUM(IF(VARIABLE_NAME") {
                row(&["0", "0"])
            } else if starts_with("SELECT @@enforce_storage_engine") {
                row(&["1"])
            } else if starts_with("SELECT TO_BASE64(text)") {
                row(&[&base64::engine::general_purpose::STANDARD.encode(&self.scratch.records)])
            } else if starts_with("SELECT COUNT(*) FROM `kubectl_mariadb_") {
                row(&["0"])
            } else {
                let without_rows = [
                    "SELECT IF(TABLE_TYPE",
                    "SELECT CONVERT(User",
                    "SELECT CAST(",
                    "SELECT DISTINCT CONVERT(",
                    "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT",
                    "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME = 'wsrep_mode'",
                    "SELECT 'busy' FROM DUAL",
                    "DO @start := NOW()",
                    "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME)",
                    "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1146",
                    "SHOW MASTER STATUS",
                    "USE `shop`",
                    "START TRANSACTION",
                    "COMMIT",
                ];
                return without_rows.into_iter().any(starts_with).then(Vec::new);
            },
        )
    }
}

impl SharedWorld {
    /// Simulates the client to which a loader sends its statements.
    pub(super) async fn run_load_script(self, mut exec: FakeExec, cluster: String) {
        let mut current = String::new();
        while let Some(statement) = next_statement(&mut exec).await {
            if statement.starts_with("USE ") {
                quoted_parts(&statement, '`')[0].clone_into(&mut current);
            }
            if let Err(error) = self.load_statement(&cluster, &statement, &current) {
                exec.write_stderr(format!("{error}\nthe client has ended\n"))
                    .await;
                return exec.exit(1).await;
            }
        }
        exec.write_stdout("kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    fn load_statement(
        &self,
        cluster: &str,
        statement: &str,
        current: &str,
    ) -> Result<(), &'static str> {
        let mut world = self.lock();
        let cluster = world.cluster(cluster);
        if inserted_text(statement).is_some() {
            let is_safe = current != "shop" || cluster.as_replication().has_no_writable_server();
            assert!(is_safe, "clients could write");
            if let Some(error) = cluster.databases.next_load_error.take() {
                return Err(error);
            }
        }
        cluster.databases.execute(statement, current);
        Ok(())
    }
}
