//! The databases that a restore changes. Each has at most one table, with one text.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;

use super::super::streams::Exec;
use super::Shared;
use super::dumps::Databases;

/// The scratch databases of a restore.
#[derive(Default)]
pub struct Scratch {
    pub databases: BTreeSet<String>,
    /// By database and table.
    tables: BTreeMap<(String, String), String>,
    records: Vec<u8>,
}

/// What mariadb-dump prints for a database whose table has this text.
pub fn dump_of(database: &str, text: &str) -> String {
    format!(
        "DROP DATABASE IF EXISTS `{database}`;\nCREATE DATABASE `{database}`;\nUSE `{database}`;\n\
         CREATE TABLE `t` (text TEXT);\nINSERT INTO `t` VALUES ('{text}');\n"
    )
}

/// The texts between such quotes.
fn quoted(statement: &str, quote: char) -> Vec<&str> {
    statement.split(quote).skip(1).step_by(2).collect()
}

/// The next statement that the client of a loader gets. `None`: the last one, or a lost connection.
pub(super) async fn next_statement(exec: &mut Exec) -> Option<String> {
    let mut statement = String::new();
    loop {
        let line = exec.line().await?;
        if line.contains("kubectl-mariadb: done") {
            return None;
        }
        if !line.starts_with("DELIMITER ") {
            statement.push_str(&line);
        }
        if let Some(whole) = statement.strip_suffix("@@kubectl-mdb@@") {
            return Some(whole.to_owned());
        }
    }
}

/// The text that a statement inserts into the table of a dump.
pub(super) fn inserted_text(statement: &str) -> Option<&str> {
    let values = statement.strip_prefix("INSERT INTO `t`")?;
    quoted(values, '\'').first().copied()
}

impl Databases {
    /// The text of the table of a database.
    pub(super) fn text_of(&self, database: &str) -> &str {
        match database {
            "shop" => &self.hold,
            _ => &self.scratch.tables[&(database.to_owned(), "t".to_owned())],
        }
    }

    fn put(&mut self, database: &str, table: &str, text: String) {
        if database == "shop" {
            self.hold = text;
        } else {
            assert!(self.scratch.databases.contains(database), "{database}");
            self.scratch
                .tables
                .insert((database.to_owned(), table.to_owned()), text);
        }
    }

    fn take(&mut self, database: &str, table: &str) -> String {
        if database == "shop" {
            return std::mem::take(&mut self.hold);
        }
        let key = (database.to_owned(), table.to_owned());
        self.scratch.tables.remove(&key).expect("a table")
    }

    /// Runs a statement of a restore in the database `current`, and returns its rows. `None`: it is
    /// no such statement.
    pub(super) fn run(&mut self, statement: &str, current: &str) -> Option<Vec<Vec<String>>> {
        let names = quoted(statement, '`');
        let texts = quoted(statement, '\'');
        let begins = |words: &str| statement.starts_with(words);
        let is_ours = names
            .first()
            .is_some_and(|name| name.starts_with("kubectl_mariadb_"));

        if begins("CREATE DATABASE") && is_ours {
            self.scratch.databases.insert(names[0].to_owned());
        } else if begins("DROP DATABASE") && is_ours {
            self.scratch.databases.remove(names[0]);
            self.scratch
                .tables
                .retain(|(database, _), _| database != names[0]);
        } else if begins("CREATE TABLE") && is_ours {
            self.put(names[0], names[1], String::new());
        } else if begins("/*! RENAME TABLE") {
            for rename in names.chunks(4) {
                let text = self.take(rename[0], rename[1]);
                self.put(rename[2], rename[3], text);
            }
        } else if let Some(text) = inserted_text(statement) {
            self.put(current, "t", text.to_owned());
        } else if begins("INSERT INTO") && is_ours {
            let byte =
                |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).unwrap(), 16).unwrap();
            self.scratch.records = texts[0].as_bytes().chunks(2).map(byte).collect();
        } else if begins("CREATE OR REPLACE DATABASE `shop`") {
            self.hold.clear();
        } else if !(begins("DELETE FROM") && is_ours) {
            return self.query(statement, texts.last().copied().unwrap_or(""));
        }
        Some(Vec::new())
    }

    /// `database`: the last text of the query.
    fn query(&self, query: &str, database: &str) -> Option<Vec<Vec<String>>> {
        let begins = |words: &str| query.starts_with(words);
        let row = |values: &[&str]| vec![values.iter().map(|value| (*value).to_owned()).collect()];

        Some(
            if begins("SELECT TABLE_NAME FROM information_schema.TABLES") {
                let tables = self
                    .scratch
                    .tables
                    .keys()
                    .filter(|(own, _)| query.contains(&format!("'{own}'")));
                tables.map(|(_, table)| vec![table.clone()]).collect()
            } else if begins("SELECT IF(TABLE_TYPE") && database == "shop" {
                row(&["TABLE", "t", "InnoDB", "0"])
            } else if begins("SELECT CONCAT('CHARACTER SET") {
                row(&["CHARACTER SET utf8mb4"])
            } else if begins("SELECT @@GLOBAL.max_allowed_packet,") {
                row(&["16777216", "1"])
            } else if begins("SELECT TO_BASE64(text)") {
                row(&[&base64::engine::general_purpose::STANDARD.encode(&self.scratch.records)])
            } else if begins("SELECT COUNT(*) FROM `kubectl_mariadb_") {
                row(&["0"])
            } else {
                let without_rows = [
                    "SELECT IF(TABLE_TYPE",
                    "SELECT CONVERT(User",
                    "SELECT DISTINCT CONVERT(",
                    "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT",
                    "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME = 'wsrep_mode'",
                    "SHOW MASTER STATUS",
                    "START TRANSACTION",
                    "COMMIT",
                ];
                return without_rows.into_iter().any(begins).then(Vec::new);
            },
        )
    }
}

impl Shared {
    /// The client that a loader feeds.
    pub(super) async fn load(self, mut exec: Exec, cluster: String) {
        let mut current = String::new();
        while let Some(statement) = next_statement(&mut exec).await {
            if statement.starts_with("USE ") {
                quoted(&statement, '`')[0].clone_into(&mut current);
            }
            if let Err(error) = self.load_statement(&cluster, &statement, &current) {
                exec.stderr(format!("{error}\nthe client has ended\n"))
                    .await;
                return exec.exit(1).await;
            }
        }
        exec.stdout("kubectl-mariadb: done\n").await;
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
            let is_safe = current != "shop" || cluster.as_replication().takes_no_writes();
            assert!(is_safe, "clients could write");
            if std::mem::take(&mut cluster.databases.is_full) {
                return Err("ERROR 1114 (HY000) at line 1: The table 't' is full");
            }
        }
        cluster.databases.run(statement, current);
        Ok(())
    }
}
