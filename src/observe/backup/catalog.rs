//! Reads the tables and accounts of a server that is about to be backed up.

use std::collections::{BTreeMap, BTreeSet};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::catalog::{
    CatalogColumn, CatalogEvent, CatalogTable, ColumnKind, DumpCatalog, Grantee, GranteeProperty,
    MyisamOrAriaTable, QualifiedName, TableKind,
};
use sql::quote::quote_string;

use crate::backup::privileges::{DUMP_PRIVILEGES, missing_privileges};

/// The size of the largest table that gets a checksum. `CHECKSUM TABLE` blocks the writers of a
/// table while it reads it.
const MAX_CHECKSUMMED_TABLE_BYTES: u64 = 16 << 20;
/// How many SHOW statements are sent at once.
const SHOW_BATCH_SIZE: usize = 200;

const FLOAT_COLUMN_CONDITION_SQL: &str =
    "DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL AND IS_GENERATED = 'NEVER'";

pub struct CatalogReader {
    connection: SqlConnection,
    /// The names of the databases to back up, as an SQL list: `('a', 'b')`.
    database_list_sql: String,
    /// Whether the account has been denied the database `mysql`.
    pub is_account_limited: bool,
}

impl CatalogReader {
    pub async fn open(
        api: &Api,
        pod: &PodRef,
        databases: &[String],
    ) -> Result<Self, ChangeFailure> {
        let connection = SqlConnection::open(api, pod).await?;

        // An empty list is a syntax error.
        let names = databases.iter().map(String::as_str).chain([""]);
        let names: Vec<String> = names.map(quote_string).collect();

        Ok(Self {
            connection,
            is_account_limited: false,
            database_list_sql: format!("({})", names.join(", ")),
        })
    }

    pub fn close(self) {
        self.connection.close();
    }

    /// Runs `SELECT <query>` and returns its rows, with NULL as an empty string. The placeholder
    /// `DATABASES` in `query` is replaced, once, by the list of databases to back up.
    async fn select<const N: usize>(
        &mut self,
        query: &str,
    ) -> Result<Vec<[String; N]>, ChangeFailure> {
        let query = query.replacen("DATABASES", &self.database_list_sql, 1);
        let rows = self
            .connection
            .execute(&format!("SELECT /* backup */ {query}"))
            .await?;

        rows.into_iter()
            .map(|row| {
                let values: Vec<String> = row.into_iter().map(Option::unwrap_or_default).collect();
                values.try_into().map_err(|_| {
                    ChangeFailure::OutcomeUnknown("its catalog is not readable".to_owned())
                })
            })
            .collect()
    }

    pub async fn read_catalog(&mut self) -> Result<DumpCatalog, ChangeFailure> {
        let (tables, has_question_marks) = self.read_tables().await?;
        let events = self
            .select("db, name, status, @@event_scheduler FROM mysql.event WHERE db IN DATABASES")
            .await;
        self.is_account_limited = events
            .as_ref()
            .is_err_and(ChangeFailure::is_missing_privilege);
        let events = if self.is_account_limited {
            let query = "EVENT_SCHEMA, EVENT_NAME, STATUS, @@event_scheduler \
                FROM information_schema.EVENTS WHERE EVENT_SCHEMA IN DATABASES";
            self.select(query).await?
        } else {
            events?
        };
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

        let parse_event = |[database, name, status, _]: &[String; 4]| CatalogEvent {
            name: QualifiedName::new(database, name),
            is_replicated: status == "SLAVESIDE_DISABLED",
        };
        Ok(DumpCatalog {
            has_question_marks,
            tables,
            events: events.iter().map(parse_event).collect(),
            non_database_folders: folders.into_iter().map(|[name]| name).collect(),
            is_event_scheduler_disabled: events.iter().any(|[.., setting]| setting == "DISABLED"),
            can_dump_row_history: !history_variable.is_empty(),
        })
    }

    /// Whether a routine has a definition that the account may not read.
    pub async fn has_unreadable_routines(&mut self) -> Result<bool, ChangeFailure> {
        let query = "1 FROM information_schema.ROUTINES \
            WHERE ROUTINE_SCHEMA IN DATABASES AND ROUTINE_DEFINITION IS NULL LIMIT 1";
        Ok(!self.select::<1>(query).await?.is_empty())
    }

    /// Describes what a limited account cannot see in `databases` and, for a backup of the whole
    /// server, beside them.
    pub async fn describe_hidden_parts(
        &mut self,
        api: &Api,
        pod: &PodRef,
        databases: &[String],
        is_whole_server: bool,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut parts = Vec::new();
        for database in databases {
            let missing =
                missing_privileges(&mut self.connection, database, DUMP_PRIVILEGES).await?;
            if !missing.is_empty() {
                parts.push(format!(
                    "any objects of {database} that require {}",
                    missing.join(", ")
                ));
            }
        }
        if is_whole_server {
            for name in
                super::schemas::list_hidden_databases(api, pod, &mut self.connection).await?
            {
                parts.push(format!(
                    "the database {name}, which the account may not read"
                ));
            }
        }
        Ok(parts)
    }

    /// Also returns [`DumpCatalog::has_question_marks`].
    async fn read_tables(&mut self) -> Result<(Vec<CatalogTable>, bool), ChangeFailure> {
        let table_rows = self
            .select(
                "TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, ENGINE FROM information_schema.TABLES \
                 WHERE BINARY TABLE_SCHEMA IN DATABASES ORDER BY 1, 2",
            )
            .await?;
        let mut has_question_marks = false;
        // A view that cannot be read has no columns.
        let column_flags: BTreeMap<QualifiedName, (bool, bool)> = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, MAX({FLOAT_COLUMN_CONDITION_SQL}), \
                 MAX(GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE = 'bigint'), \
                 MAX(COLUMN_TYPE LIKE '%?%' OR COLUMN_DEFAULT LIKE '%?%') \
                 FROM information_schema.COLUMNS WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 GROUP BY BINARY TABLE_SCHEMA, BINARY TABLE_NAME"
            ))
            .await?
            .into_iter()
            .map(|[database, name, has_float, by_transaction, has_mark]| {
                has_question_marks |= has_mark == "1";
                (
                    QualifiedName { database, name },
                    (has_float == "1", by_transaction == "1"),
                )
            })
            .collect();

        let tables_with_floats: Vec<String> = column_flags
            .iter()
            .filter(|(_, (has_float, _))| *has_float)
            .map(|(table, _)| quote_string(&table.name))
            .collect();
        let mut columns = self.read_columns(&tables_with_floats).await?;

        // Only a query that opens the tables shows which ones cannot be opened.
        let mut unopened = Vec::new();
        if table_rows
            .iter()
            .any(|[_, _, _, engine]| engine == "MRG_MyISAM")
        {
            let query = "TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
                WHERE BINARY TABLE_SCHEMA IN DATABASES AND ROW_FORMAT IS NULL";
            let rows = self.select(query).await?.into_iter();
            unopened.extend(rows.map(|[database, name]| QualifiedName { database, name }));
        }

        let parse_table = |[database, name, table_type, engine]: [String; 4]| {
            let name = QualifiedName { database, name };
            let kind = match (table_type.as_str(), column_flags.get(&name)) {
                _ if engine == "MRG_MyISAM" && unopened.contains(&name) => TableKind::BrokenMerge,
                ("VIEW", None) => TableKind::BrokenView,
                ("SYSTEM VERSIONED", Some((_, true))) => TableKind::VersionedByTransaction,
                ("SYSTEM VERSIONED", _) => TableKind::VersionedByTime,
                _ => TableKind::Plain,
            };
            // mariadb-dump reads no rows from views or from tables of these engines.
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

        Ok((
            table_rows.into_iter().map(parse_table).collect(),
            has_question_marks,
        ))
    }

    /// Reads the columns of the given tables. `table_literals` are the table names as SQL string
    /// literals.
    async fn read_columns(
        &mut self,
        table_literals: &[String],
    ) -> Result<BTreeMap<QualifiedName, Vec<CatalogColumn>>, ChangeFailure> {
        let mut columns: BTreeMap<QualifiedName, Vec<CatalogColumn>> = BTreeMap::new();
        if table_literals.is_empty() {
            return Ok(columns);
        }

        let rows = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, {FLOAT_COLUMN_CONDITION_SQL}, GENERATION_EXPRESSION = 'ROW START' \
                 FROM information_schema.COLUMNS WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 AND BINARY TABLE_NAME IN ({}) ORDER BY ORDINAL_POSITION",
                table_literals.join(", ")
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

    /// Reads the MyISAM and Aria tables whose rows Galera does not replicate from this member.
    pub async fn read_unreplicated_tables(
        &mut self,
    ) -> Result<Vec<MyisamOrAriaTable>, ChangeFailure> {
        let table_rows = self
            .select(&format!(
                "TABLE_SCHEMA, TABLE_NAME, TABLE_ROWS, DATA_LENGTH <= {MAX_CHECKSUMMED_TABLE_BYTES} \
                 FROM information_schema.TABLES WHERE BINARY TABLE_SCHEMA IN DATABASES \
                 AND ENGINE IN ('MyISAM', 'Aria') AND TABLE_TYPE <> 'SEQUENCE' \
                 AND NOT EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES \
                 WHERE VARIABLE_NAME = 'WSREP_MODE' AND VARIABLE_VALUE LIKE CONCAT('%REPLICATE_', ENGINE, '%'))"
            ))
            .await?;

        let mut tables = Vec::new();
        for [database, name, rows, is_small] in table_rows {
            let name = QualifiedName { database, name };
            let Ok(row_count) = rows.parse() else {
                continue;
            };
            let checksum = if is_small == "1" && row_count > 0 {
                let statement = format!("CHECKSUM TABLE {}", name.to_sql());
                self.connection
                    .execute(&statement)
                    .await?
                    .concat()
                    .pop()
                    .flatten()
            } else {
                None
            };
            tables.push(MyisamOrAriaTable {
                name,
                row_count,
                checksum,
            });
        }

        Ok(tables)
    }

    pub async fn read_privileges(
        &mut self,
    ) -> Result<Vec<(Grantee, GranteeProperty)>, ChangeFailure> {
        let queries = [
            "'exists', User, Host, '', '' FROM mysql.user",
            // These columns of the view have the collation of the session that created it.
            "'global', User, Host, '', '' FROM mysql.user \
             WHERE BINARY Select_priv = 'Y' OR BINARY Insert_priv = 'Y'",
            "'database', User, Host, Db, '' FROM mysql.db",
            "'table', User, Host, Db, Table_name FROM mysql.tables_priv",
            "'routine', User, Host, Db, Routine_name FROM mysql.procs_priv",
            "'role', User, Host, Role, '' FROM mysql.roles_mapping",
        ];

        let mut relations = Vec::new();
        for query in queries {
            for [kind, user, host, database, name] in self.select(query).await? {
                let relation = match kind.as_str() {
                    "exists" => GranteeProperty::Exists,
                    "global" => GranteeProperty::GlobalAccess,
                    "database" => GranteeProperty::DatabaseAccess(database),
                    "table" => GranteeProperty::TableAccess(QualifiedName { database, name }),
                    "routine" => GranteeProperty::RoutineAccess(QualifiedName { database, name }),
                    _ => GranteeProperty::HasRole(database),
                };
                relations.push((Grantee { user, host }, relation));
            }
        }

        Ok(relations)
    }

    pub async fn read_definers(
        &mut self,
    ) -> Result<Vec<(Grantee, GranteeProperty)>, ChangeFailure> {
        let queries = [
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
        for query in queries {
            for [definer, database] in self.select(&query).await? {
                let (user, host) = definer.rsplit_once('@').unwrap_or((&definer, ""));
                let user = user.to_owned();
                let host = host.to_owned();
                relations.push((
                    Grantee { user, host },
                    GranteeProperty::DefinerInDatabase(database),
                ));
            }
        }

        Ok(relations)
    }

    /// Returns the output of SHOW CREATE USER and SHOW GRANTS for `grantees`.
    pub async fn show_accounts(
        &mut self,
        grantees: &BTreeSet<Grantee>,
    ) -> Result<Vec<String>, ChangeFailure> {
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

        let mut output = Vec::new();
        for batch in statements.chunks(SHOW_BATCH_SIZE) {
            let block = format!("BEGIN NOT ATOMIC {} END", batch.join(" "));
            output.extend(
                self.connection
                    .execute(&block)
                    .await?
                    .into_iter()
                    .flatten()
                    .flatten(),
            );
        }

        Ok(output)
    }
}
