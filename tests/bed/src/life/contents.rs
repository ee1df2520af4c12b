//! The values, definitions and accounts of a server, and how two such states differ.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use bed::testing::shape::{WRITER_DATABASE, WRITER_USER};
use mysql::Conn;
use mysql::prelude::Queryable;

/// Queries for definitions, of which the first three columns are those of a [`Key`]. They leave
/// out what an upgrade or replication may change, such as generated names and the next ID.
const DEFINITIONS: [&str; 8] = [
    "SELECT schema_name, '', 'database', default_collation_name FROM schemata",
    "SELECT table_schema, table_name, CONCAT('column ', column_name), ordinal_position, \
     column_type, is_nullable, column_default, collation_name, extra, generation_expression FROM columns",
    "SELECT table_schema, table_name, CONCAT_WS(' ', 'index', index_name, seq_in_index), \
     column_name, non_unique FROM statistics",
    "SELECT constraint_schema, table_name, CONCAT('foreign key to ', referenced_table_name), \
     unique_constraint_schema, update_rule, delete_rule FROM referential_constraints",
    "SELECT trigger_schema, event_object_table, CONCAT('trigger ', trigger_name), definer, \
     action_timing, event_manipulation, action_order, action_statement, sql_mode FROM triggers",
    "SELECT table_schema, table_name, 'view', definer, security_type, view_definition FROM views",
    "SELECT routine_schema, routine_name, routine_type, definer, security_type, \
     routine_definition, sql_mode FROM routines",
    "SELECT event_schema, event_name, 'event', definer, status = 'DISABLED', interval_value, \
     interval_field, time_zone, event_definition FROM events",
];

/// How many differences a message lists.
const SHOWN_DIFFERENCES: usize = 3;

#[derive(Clone, Debug, Default)]
pub struct Contents {
    entries: BTreeMap<Key, String>,
    /// The privileges of the owner's accounts.
    accounts: BTreeMap<String, String>,
    /// The intact rows of the table that is written without a pause.
    pub visits: BTreeSet<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    database: String,
    object: String,
    /// Such as `row 7` or `column total`.
    part: String,
}

/// The checksums of `files`, by the server's run and the table's version. A server keeps the buffer of
/// a blob for each thread that has read one, so reading them after every event would get it OOMKilled.
#[derive(Default)]
pub struct BlobChecksums(BTreeMap<Vec<String>, Vec<Vec<String>>>);

impl BlobChecksums {
    fn read(&mut self, server: &mut Conn, database: &str) -> Result<Vec<Vec<String>>> {
        let source = format!("`{database}`.files");
        // The high bits of UUID_SHORT() are the time of the server's start. Blobs have negative ids.
        let version = format!(
            "SELECT @@hostname, UUID_SHORT() >> 24, table_id, update_time, (SELECT COUNT(*) FROM {source}) \
             FROM tables, innodb_sys_tables WHERE table_schema = '{database}' AND table_name = 'files' \
             AND name = '{database}/files' AND EXISTS (SELECT 1 FROM {source} WHERE id < 0)"
        );
        let version = query_text(server, &version)?.pop();
        if let Some(known) = version.as_ref().and_then(|it| self.0.get(it)) {
            return Ok(known.clone());
        }
        let checksum = format!(
            "SELECT 'count and checksum', COUNT(*), SUM(CRC32(content) ^ CRC32(id)) FROM {source}"
        );
        let rows = query_text(server, &checksum)?;
        self.0.extend(version.map(|it| (it, rows.clone())));
        Ok(rows)
    }
}

/// What a restore was asked to replace.
#[derive(Debug)]
pub enum Scope<'a> {
    /// The whole data directory.
    Server,
    /// Every database of the backup.
    Databases,
    Database(&'a str),
    Table(&'a str, &'a str),
    Copy {
        from: &'a str,
        into: &'a str,
    },
}

impl Contents {
    /// Reads the rows of all databases, and the definitions in those of the application.
    pub fn read(server: &mut Conn, blobs: &mut BlobChecksums) -> Result<Self> {
        server.query_drop("SET time_zone = '+00:00', sql_mode = '', wsrep_sync_wait = 1")?;
        server.select_db("information_schema")?;
        let mut contents = Self::default();

        for query in DEFINITIONS {
            // With one database at a time, the server opens no other tables.
            let column = query.split([' ', ',']).nth(1).unwrap_or_default();
            for database in [WRITER_DATABASE, "billing"] {
                for row in query_text(server, &format!("{query} WHERE {column} = '{database}'"))? {
                    contents.insert(&row[0], &row[1], row[2].clone(), &row[3..]);
                }
            }
        }

        let tables: Vec<(String, String, Option<String>)> = server.query(
            "SELECT table_schema, table_name, engine FROM tables WHERE table_schema NOT IN \
             ('mysql', 'sys', 'information_schema', 'performance_schema') \
             AND table_schema NOT LIKE '%lost+found' AND table_type <> 'VIEW'",
        )?;
        for (database, table, engine) in tables {
            contents.insert(&database, &table, "table".to_owned(), engine.as_slice());
            contents.read_rows(server, blobs, &database, &table)?;
        }

        // 11.3 has added SHOW CREATE ROUTINE to ALL.
        let accounts: Vec<(String, String)> = server.query(format!(
            "SELECT grantee, GROUP_CONCAT(place, ' ', privilege_type ORDER BY place, privilege_type) \
             FROM (SELECT grantee, '*' AS place, privilege_type FROM user_privileges UNION \
                   SELECT grantee, table_schema, privilege_type FROM schema_privileges) AS grants \
             WHERE grantee RLIKE '^.({WRITER_USER}|clerk).@' AND privilege_type <> 'SHOW CREATE ROUTINE' \
             GROUP BY grantee"
        ))?;
        contents.accounts.extend(accounts);
        // No event changes this password.
        contents
            .accounts
            .extend(server.query::<(String, String), _>(
                "SELECT 'clerk with its password', JSON_VALUE(priv, '$.authentication_string') \
             FROM mysql.global_priv WHERE user = 'clerk'",
            )?);
        Ok(contents)
    }

    fn read_rows(
        &mut self,
        server: &mut Conn,
        blobs: &mut BlobChecksums,
        database: &str,
        table: &str,
    ) -> Result<()> {
        let source = format!("`{database}`.`{table}`");
        let rows = match table {
            "visits" if database == WRITER_DATABASE => {
                let intact = format!("SELECT id FROM {source} WHERE page = BINARY MD5(id)");
                self.visits.extend(server.query::<u64, _>(intact)?);
                return Ok(());
            }
            "visits" => return Ok(()),
            "files" => blobs.read(server, database)?,
            _ => query_text(server, &format!("SELECT * FROM {source}"))?,
        };
        for row in rows {
            self.insert(database, table, format!("row {}", row[0]), &row[1..]);
        }
        Ok(())
    }

    fn insert(&mut self, database: &str, object: &str, part: String, values: &[String]) {
        let key = Key {
            database: database.to_owned(),
            object: object.to_owned(),
            part,
        };
        self.entries.insert(key, values.join("\t"));
    }

    /// What a server with these contents must have after a restore of `backup`.
    pub fn after_restore(&self, backup: &Self, scope: &Scope<'_>) -> Self {
        let databases: BTreeSet<_> = backup.entries.keys().map(|key| &key.database).collect();
        let is_replaced = |key: &Key| match *scope {
            Scope::Server => true,
            Scope::Databases => databases.contains(&key.database),
            Scope::Database(name) | Scope::Copy { into: name, .. } => key.database == name,
            Scope::Table(database, table) => key.database == database && key.object == table,
        };

        let mut result = self.clone();
        result.entries.retain(|key, _| !is_replaced(key));
        for (mut key, value) in backup.entries.clone() {
            if let Scope::Copy { from, into } = *scope {
                if key.database != from || !(key.part == "table" || key.part.starts_with("row ")) {
                    continue;
                }
                into.clone_into(&mut key.database);
            }
            if is_replaced(&key) {
                result.entries.insert(key, value);
            }
        }
        if scope.replaces_visits() {
            result.visits.clone_from(&backup.visits);
        }
        result
    }

    /// Describes how `found` falls short of these contents. It may have further visits, whose
    /// responses were lost, and further accounts.
    pub fn differences(&self, found: &Self) -> Option<String> {
        let mut differences = Vec::new();
        let lost: Vec<_> = self.visits.difference(&found.visits).collect();
        if let Some(first) = lost.first() {
            let count = lost.len();
            differences.push(format!(
                "{count} acknowledged visits are lost, from {first} on"
            ));
        }

        let keys: BTreeSet<_> = self.entries.keys().chain(found.entries.keys()).collect();
        differences.extend(keys.into_iter().filter_map(|key| {
            let change = describe_change(self.entries.get(key), found.entries.get(key))?;
            Some(format!(
                "{}.{} {} {change}",
                key.database, key.object, key.part
            ))
        }));
        differences.extend(self.accounts.iter().filter_map(|(account, grants)| {
            let change = describe_change(Some(grants), found.accounts.get(account))?;
            Some(format!("the account {account} {change}"))
        }));

        if differences.len() > SHOWN_DIFFERENCES {
            let more = differences.split_off(SHOWN_DIFFERENCES).len();
            differences.push(format!("and {more} more"));
        }
        (!differences.is_empty()).then(|| differences.join("; "))
    }
}

impl Scope<'_> {
    pub fn replaces_visits(&self) -> bool {
        matches!(
            self,
            Self::Server
                | Self::Databases
                | Self::Database(WRITER_DATABASE)
                | Self::Table(WRITER_DATABASE, "visits")
        )
    }
}

fn describe_change(expected: Option<&String>, found: Option<&String>) -> Option<String> {
    match (expected, found) {
        _ if expected == found => None,
        (_, None) => Some("is missing".to_owned()),
        (None, _) => Some("has appeared".to_owned()),
        (Some(expected), Some(found)) => {
            let mut columns = expected.split('\t').zip(found.split('\t'));
            let (expected, found) = columns
                .find(|(expected, found)| expected != found)
                .unwrap_or((expected, found));
            Some(format!("has {found:.80} instead of {expected:.80}"))
        }
    }
}

/// The rows of a query, with all bytes but printable ASCII escaped, and `\N` for NULL.
fn query_text(server: &mut Conn, query: &str) -> Result<Vec<Vec<String>>> {
    let escape = |value| match value {
        mysql::Value::Bytes(bytes) => bytes.escape_ascii().to_string(),
        _ => "\\N".to_owned(),
    };
    Ok(server.query_map(query, |row: mysql::Row| {
        row.unwrap().into_iter().map(escape).collect()
    })?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One row for each `database.table=value`.
    fn contents(rows: &str, visits: &[u64]) -> Contents {
        let mut contents = Contents::default();
        for row in rows.split(' ') {
            let words: Vec<_> = row.split(['.', '=']).map(str::to_owned).collect();
            contents.insert(&words[0], &words[1], "row 1".to_owned(), &words[2..]);
        }
        contents.visits.extend(visits);
        contents
    }

    #[test]
    fn equal_counts_do_not_hide_other_values() {
        let mut expected = contents("a.t=x=1", &[1, 2]);
        let difference = |rows, visits| expected.differences(&contents(rows, visits));
        assert_eq!(difference("a.t=x=1", &[1, 2, 3]), None);
        assert_eq!(
            difference("a.t=x=2", &[1, 3]).unwrap(),
            "1 acknowledged visits are lost, from 2 on; a.t row 1 has 2 instead of 1"
        );
        assert_eq!(
            difference("b.t=x=1", &[1, 2]).unwrap(),
            "a.t row 1 is missing; b.t row 1 has appeared"
        );

        let found = expected.clone();
        expected.accounts.insert("clerk".into(), "SELECT".into());
        assert_eq!(
            expected.differences(&found).unwrap(),
            "the account clerk is missing"
        );
    }

    #[test]
    fn a_restore_replaces_only_its_scope() {
        let now = contents("trial.t=new trial.u=new other.t=new", &[1, 2]);
        let backup = contents("trial.t=old", &[1]);
        let copy = Scope::Copy {
            from: "trial",
            into: "other",
        };
        for (scope, rows, visits) in [
            (Scope::Server, "trial.t=old", &[1][..]),
            (Scope::Databases, "trial.t=old other.t=new", &[1]),
            (
                Scope::Table("trial", "t"),
                "trial.t=old trial.u=new other.t=new",
                &[1, 2],
            ),
            (copy, "trial.t=new trial.u=new other.t=old", &[1, 2]),
        ] {
            let restored = now.after_restore(&backup, &scope);
            let expected = contents(rows, visits);
            assert_eq!(restored.entries, expected.entries, "{scope:?}");
            assert_eq!(restored.visits, expected.visits, "{scope:?}");
        }
    }
}
