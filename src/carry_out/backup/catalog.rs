//! Reads the tables and accounts of a server that is about to be backed up.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::sql::connection::{Connection, PLAIN};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::backup::catalog::{
    Catalog, CatalogColumn, CatalogEvent, CatalogTable, ColumnKind, Grantee, LocalTable,
    QualifiedName, Relation, TableKind,
};
use crate::model::sql::literal;

/// `CHECKSUM TABLE` blocks the writers of a table while it reads it.
const MAX_CHECKSUM_BYTES: u64 = 16 << 20;
/// How many SHOW statements are sent at once.
const SHOW_BATCH: usize = 200;

const IS_FLOAT: &str = "DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL AND IS_GENERATED = 'NEVER'";

pub(super) struct CatalogReader {
    connection: Connection,
    /// The names of the databases, as a list in SQL.
    databases: String,
}

impl CatalogReader {
    pub(super) async fn open(
        api: &Api,
        pod: &PodRef,
        databases: &[String],
    ) -> Result<Self, Denied> {
        let mut connection = Connection::open(api, pod).await?;
        connection
            .tell(&format!(
                "{PLAIN}, sql_quote_show_create = ON, max_statement_time = 0, \
                 sql_select_limit = 18446744073709551615"
            ))
            .await?;
        // An empty list is a syntax error.
        let names = databases.iter().map(String::as_str).chain([""]);
        let names: Vec<String> = names.map(literal).collect();
        Ok(Self {
            connection,
            databases: format!("({})", names.join(", ")),
        })
    }

    pub(super) fn close(self) {
        self.connection.end();
    }

    /// The rows of `SELECT query`, in which the first `DATABASES` stands for the list. NULL becomes empty.
    async fn select<const N: usize>(&mut self, query: &str) -> Result<Vec<[String; N]>, Denied> {
        let query = query.replacen("DATABASES", &self.databases, 1);
        let rows = self
            .connection
            .tell(&format!("SELECT /* backup */ {query}"))
            .await?;
        rows.into_iter()
            .map(|row| {
                let values: Vec<String> = row.into_iter().map(Option::unwrap_or_default).collect();
                values
                    .try_into()
                    .map_err(|_| Denied::Lost("its catalog is not readable".to_owned()))
            })
            .collect()
    }

    pub(super) async fn read_catalog(&mut self) -> Result<Catalog, Denied> {
        let tables = self.read_tables().await?;
        let events = self
            .select("db, name, status, @@event_scheduler FROM mysql.event WHERE db IN DATABASES")
            .await?;
        let history_variable: Vec<[String; 1]> = self
            .select(
                "1 FROM information_schema.GLOBAL_VARIABLES \
                 WHERE VARIABLE_NAME = 'SYSTEM_VERSIONING_INSERT_HISTORY'",
            )
            .await?;
        let folders = self
            .select(
                "SUBSTRING(SCHEMA_NAME, 10) FROM information_schema.SCHEMATA \
                 WHERE SCHEMA_NAME RLIKE '^#mysql50#[^.]' AND SCHEMA_NAME <> '#mysql50#lost+found'",
            )
            .await?;

        let event = |[database, name, status, _]: &[String; 4]| CatalogEvent {
            name: QualifiedName::new(database, name),
            is_replicated: status == "SLAVESIDE_DISABLED",
        };
        Ok(Catalog {
            tables,
            events: events.iter().map(event).collect(),
            copied_folders: folders.into_iter().map(|[name]| name).collect(),
            hides_events: events.iter().any(|[.., setting]| setting == "DISABLED"),
            can_dump_history: !history_variable.is_empty(),
        })
    }

    async fn read_tables(&mut self) -> Result<Vec<CatalogTable>, Denied> {
        let listed = self
            .select(
                "TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, ENGINE FROM information_schema.TABLES \
                 WHERE BINARY TABLE_SCHEMA IN DATABASES ORDER BY 1, 2",
            )
            .await?;
        // A view that cannot be read has no columns.
        let traits: BTreeMap<QualifiedName, (bool, bool)> = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, MAX({IS_FLOAT}), \
                 MAX(GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE = 'bigint') \
                 FROM information_schema.COLUMNS WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 GROUP BY BINARY TABLE_SCHEMA, BINARY TABLE_NAME"
            ))
            .await?
            .into_iter()
            .map(|[database, name, has_float, by_transaction]| {
                (
                    QualifiedName { database, name },
                    (has_float == "1", by_transaction == "1"),
                )
            })
            .collect();
        let with_floats: Vec<String> = traits
            .iter()
            .filter(|(_, (has_float, _))| *has_float)
            .map(|(table, _)| literal(&table.name))
            .collect();
        let mut columns = self.read_columns(&with_floats).await?;

        let table = |[database, name, table_type, engine]: [String; 4]| {
            let name = QualifiedName { database, name };
            let kind = match (table_type.as_str(), traits.get(&name)) {
                ("VIEW", None) => TableKind::BrokenView,
                ("SYSTEM VERSIONED", Some((_, true))) => TableKind::VersionedByTransaction,
                ("SYSTEM VERSIONED", _) => TableKind::Versioned,
                _ => TableKind::Plain,
            };
            // mariadb-dump reads no rows of these.
            let has_rows = table_type != "VIEW"
                && !["MRG_MyISAM", "FEDERATED", "SPIDER", "CONNECT"].contains(&engine.as_str());
            CatalogTable {
                columns: columns
                    .remove(&name)
                    .filter(|_| has_rows)
                    .unwrap_or_default(),
                engine: Some(engine).filter(|engine| !engine.is_empty()),
                name,
                kind,
            }
        };
        Ok(listed.into_iter().map(table).collect())
    }

    /// `tables`: their names as literals.
    async fn read_columns(
        &mut self,
        tables: &[String],
    ) -> Result<BTreeMap<QualifiedName, Vec<CatalogColumn>>, Denied> {
        let mut columns: BTreeMap<QualifiedName, Vec<CatalogColumn>> = BTreeMap::new();
        if tables.is_empty() {
            return Ok(columns);
        }

        let rows = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, {IS_FLOAT}, GENERATION_EXPRESSION = 'ROW START' \
                 FROM information_schema.COLUMNS WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 AND BINARY TABLE_NAME IN ({}) ORDER BY ORDINAL_POSITION",
                tables.join(", ")
            ))
            .await?;
        for [database, table, name, is_float, is_row_start] in rows {
            let kind = match (is_float.as_str(), is_row_start.as_str()) {
                ("1", _) => ColumnKind::Float,
                (_, "1") => ColumnKind::RowStart,
                _ => ColumnKind::Other,
            };
            let table = QualifiedName {
                database,
                name: table,
            };
            columns
                .entry(table)
                .or_default()
                .push(CatalogColumn { name, kind });
        }
        Ok(columns)
    }

    /// The MyISAM and Aria tables of a Galera member whose rows it does not replicate.
    pub(super) async fn read_local_tables(&mut self) -> Result<Vec<LocalTable>, Denied> {
        let listed = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, TABLE_ROWS, DATA_LENGTH <= {MAX_CHECKSUM_BYTES} \
                 FROM information_schema.TABLES WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 AND ENGINE IN ('MyISAM', 'Aria') AND TABLE_TYPE <> 'SEQUENCE' \
                 AND NOT EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES \
                 WHERE VARIABLE_NAME = 'WSREP_MODE' AND VARIABLE_VALUE LIKE CONCAT('%REPLICATE_', ENGINE, '%'))"
            ))
            .await?;

        let mut tables = Vec::new();
        for [database, name, rows, is_small] in listed {
            let name = QualifiedName { database, name };
            let Ok(rows) = rows.parse() else { continue };
            let checksum = if is_small == "1" && rows > 0 {
                let statement = format!("CHECKSUM TABLE {}", name.to_sql());
                self.connection
                    .tell(&statement)
                    .await?
                    .concat()
                    .pop()
                    .flatten()
            } else {
                None
            };
            tables.push(LocalTable {
                name,
                rows,
                checksum,
            });
        }
        Ok(tables)
    }

    pub(super) async fn read_privileges(&mut self) -> Result<Vec<(Grantee, Relation)>, Denied> {
        let privileges = [
            "'exists', User, Host, '', '' FROM mysql.user",
            "'global', User, Host, '', '' FROM mysql.user WHERE Select_priv = 'Y' OR Insert_priv = 'Y'",
            "'database', User, Host, Db, '' FROM mysql.db",
            "'table', User, Host, Db, Table_name FROM mysql.tables_priv",
            "'routine', User, Host, Db, Routine_name FROM mysql.procs_priv",
            "'role', User, Host, Role, '' FROM mysql.roles_mapping",
        ];

        let mut relations = Vec::new();
        for query in privileges {
            for [kind, user, host, database, name] in self.select(query).await? {
                let relation = match kind.as_str() {
                    "exists" => Relation::Exists,
                    "global" => Relation::GlobalAccess,
                    "database" => Relation::DatabaseAccess(database),
                    "table" => Relation::TableAccess(QualifiedName { database, name }),
                    "routine" => Relation::RoutineAccess(QualifiedName { database, name }),
                    _ => Relation::HasRole(database),
                };
                relations.push((Grantee { user, host }, relation));
            }
        }
        Ok(relations)
    }

    pub(super) async fn read_definers(&mut self) -> Result<Vec<(Grantee, Relation)>, Denied> {
        let definers = [
            ("VIEWS", "TABLE"),
            ("ROUTINES", "ROUTINE"),
            ("TRIGGERS", "TRIGGER"),
            ("EVENTS", "EVENT"),
        ]
        .map(|(table, kind)| {
            format!(
                "DISTINCT DEFINER, {kind}_SCHEMA FROM information_schema.{table} \
                 WHERE {kind}_SCHEMA IN DATABASES"
            )
        });

        let mut relations = Vec::new();
        for query in definers {
            for [definer, database] in self.select(&query).await? {
                let (user, host) = definer.rsplit_once('@').unwrap_or((&definer, ""));
                let (user, host) = (user.to_owned(), host.to_owned());
                relations.push((Grantee { user, host }, Relation::Defines(database)));
            }
        }
        Ok(relations)
    }

    /// The rows of SHOW CREATE USER and SHOW GRANTS.
    pub(super) async fn show_accounts(
        &mut self,
        grantees: &BTreeSet<Grantee>,
    ) -> Result<Vec<String>, Denied> {
        let (roles, users): (Vec<&Grantee>, Vec<&Grantee>) =
            grantees.iter().partition(|grantee| grantee.is_role());
        let definitions = users
            .iter()
            .map(|user| format!("SHOW CREATE USER {};", user.to_sql()));
        let grants = roles
            .iter()
            .chain(&users)
            .map(|grantee| format!("SHOW GRANTS FOR {};", grantee.to_sql()));
        let statements: Vec<String> = definitions.chain(grants).collect();

        let mut shown = Vec::new();
        for batch in statements.chunks(SHOW_BATCH) {
            let block = format!("BEGIN NOT ATOMIC {} END", batch.join(" "));
            shown.extend(
                self.connection
                    .tell(&block)
                    .await?
                    .into_iter()
                    .flatten()
                    .flatten(),
            );
        }
        Ok(shown)
    }
}
