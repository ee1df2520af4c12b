//! Reads what a move compares between its source and its target.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::exec::in_pod::{build_plain_script, run_script_for_text};
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::copy::contents::{
    Contents, DEFINITION_SOURCES, GRANT_QUERIES, Grant, rows_key_of_name,
};
use diagnose::galera::engines::has_own_rows;
use model::backup::Database;
use model::backup::catalog::{Grantee, QualifiedName};
use model::cluster::verify_data::table::{
    ComparableTable, KeyRange, TableColumn, is_large_data_type,
};
use sql::quote::quote_string;

use crate::backup::provenance::read_values;

pub struct ComparedServer(pub SqlConnection);

impl ComparedServer {
    pub async fn connect(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        let mut connection = SqlConnection::open(api, pod).await?;
        connection
            .execute("SET SESSION time_zone = '+00:00', wsrep_sync_wait = IF(@@wsrep_on, 1, 0)")
            .await?;
        Ok(Self(connection))
    }

    /// The definitions of all objects, and the number and checksum of the rows of each table.
    pub async fn read_contents(
        &mut self,
        databases: &[Database],
    ) -> Result<Contents, ChangeFailure> {
        let mut contents = self.read_definitions(databases).await?;
        for table in self.list_tables(databases, true).await? {
            contents.extend(self.read_rows(&table).await?);
        }
        Ok(contents)
    }

    pub async fn read_definitions(
        &mut self,
        databases: &[Database],
    ) -> Result<Contents, ChangeFailure> {
        let list = sql_list(databases);
        let mut contents = Contents::new();
        for source in &DEFINITION_SOURCES {
            for [name, properties, wording] in self.0.query_texts(&source.query(&list)).await? {
                contents.insert(name, (properties, wording));
            }
        }
        Ok(contents)
    }

    /// The number and checksum of the rows of a table.
    pub async fn read_rows(&mut self, table: &ComparableTable) -> Result<Contents, ChangeFailure> {
        let rows = self
            .0
            .query_texts(&table.range_checksum_query(&KeyRange::default()))
            .await?;
        let entry = |[count, sum]: [String; 2]| {
            (
                rows_key(table),
                (format!("{count} with checksum {sum}"), String::new()),
            )
        };
        Ok(rows.into_iter().map(entry).collect())
    }

    /// Begins a snapshot, and returns its file and offset in the binary log.
    pub async fn begin_snapshot(&mut self) -> Result<(String, u64), ChangeFailure> {
        for statement in [
            // Otherwise a return to the savepoint keeps the locks of the tables that were read.
            "SET SESSION sql_log_bin = 0",
            "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
            "START TRANSACTION WITH CONSISTENT SNAPSHOT",
            "SAVEPOINT km_no_locks",
        ] {
            self.0.execute(statement).await?;
        }
        let status = self
            .0
            .query_texts("SHOW STATUS LIKE 'Binlog_snapshot_%'")
            .await?;
        let position = match &status[..] {
            [[_, file], [_, offset]] => offset.parse().ok().map(|it| (file.clone(), it)),
            _ => None,
        };
        position.ok_or_else(|| ChangeFailure::Rejected("its snapshot has no position".to_owned()))
    }

    /// Like [`Self::read_rows`] in a snapshot, which then lets clients alter the table again.
    pub async fn read_rows_in_snapshot(
        &mut self,
        table: &ComparableTable,
    ) -> Result<Contents, ChangeFailure> {
        let rows = match self.read_rows(table).await {
            // A client has altered or dropped it since the snapshot began.
            Err(ChangeFailure::SqlError {
                code: 1054 | 1146 | 1412,
                message,
            }) => Contents::from([(rows_key(table), (message, String::new()))]),
            rows => rows?,
        };
        self.0.execute("ROLLBACK TO SAVEPOINT km_no_locks").await?;
        Ok(rows)
    }

    /// The value of a global variable. Empty if this version lacks it.
    pub async fn read_variable(&mut self, name: &str) -> Result<String, ChangeFailure> {
        let rows = self
            .0
            .query_texts(&format!(
                "SHOW GLOBAL VARIABLES WHERE Variable_name = {}",
                quote_string(name)
            ))
            .await?;
        Ok(rows.into_iter().map(|[_, value]| value).collect())
    }

    /// Whether `binlog_do_db` or `binlog_ignore_db` may leave out a change of `databases`.
    pub async fn has_log_filter(&mut self, databases: &[Database]) -> Result<bool, ChangeFailure> {
        let rows = self.0.query_named_rows("SHOW MASTER STATUS").await?;
        let names = |column: &str| {
            rows.first()?
                .get(column)?
                .as_deref()
                .filter(|it| !it.is_empty())
        };
        let has = |list: &str, database: &Database| list.split(',').any(|it| it == database.name);
        Ok(databases.iter().any(|database| {
            names("Binlog_Do_DB").is_some_and(|it| !has(it, database))
                || names("Binlog_Ignore_DB").is_some_and(|it| has(it, database))
        }))
    }

    pub async fn has_versioned_tables(
        &mut self,
        databases: &[Database],
    ) -> Result<bool, ChangeFailure> {
        let query = format!(
            "SELECT 1 FROM information_schema.TABLES WHERE BINARY TABLE_SCHEMA IN ({}) AND TABLE_TYPE = 'SYSTEM VERSIONED' LIMIT 1",
            sql_list(databases)
        );
        Ok(!self.0.execute(&query).await?.is_empty())
    }

    /// The collation of each database.
    pub async fn read_collations(&mut self) -> Result<BTreeMap<String, String>, ChangeFailure> {
        let query = "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA";
        Ok(self
            .0
            .query_texts(query)
            .await?
            .into_iter()
            .map(Into::into)
            .collect())
    }

    /// Makes these accounts as they are on `source`, and drops those that it lacks.
    pub async fn renew_accounts(
        &mut self,
        source: &mut Self,
        grantees: &[Grantee],
    ) -> Result<(), ChangeFailure> {
        let (existing, mut grants) = (source.read_accounts().await?, Vec::new());
        for grantee in grantees {
            let name = grantee.to_sql();
            self.drop_account(grantee).await?;
            if !existing.contains_key(grantee) {
                continue;
            }
            let creation = if grantee.is_role() {
                vec![format!("CREATE ROLE {name}")]
            } else {
                read_values(&mut source.0, &format!("SHOW CREATE USER {name}")).await?
            };
            for statement in creation {
                self.0.execute(&statement).await?;
            }
            grants.extend(read_values(&mut source.0, &format!("SHOW GRANTS FOR {name}")).await?);
        }
        // The comparison of the grants finds those that matter: others are on absent objects.
        for grant in grants.iter().filter(|it| !it.ends_with(" TO PUBLIC")) {
            match self.0.execute(grant).await {
                Ok(_) | Err(ChangeFailure::SqlError { .. }) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    pub async fn drop_account(&mut self, grantee: &Grantee) -> Result<(), ChangeFailure> {
        let kind = if grantee.is_role() { "ROLE" } else { "USER" };
        let statement = format!("DROP {kind} IF EXISTS {}", grantee.to_sql());
        self.0.execute(&statement).await.map(drop)
    }

    /// The tables with rows of their own outside InnoDB, each with its engine.
    pub async fn list_other_engines(
        &mut self,
        databases: &[Database],
    ) -> Result<Vec<(QualifiedName, String)>, ChangeFailure> {
        let query = format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES WHERE BINARY TABLE_SCHEMA IN ({}) AND ENGINE <> 'InnoDB' ORDER BY 1, 2",
            sql_list(databases)
        );
        let rows = self.0.query_texts(&query).await?.into_iter();
        let tables =
            rows.map(|[database, name, engine]| (QualifiedName { database, name }, engine));
        Ok(tables.filter(|(_, engine)| has_own_rows(engine)).collect())
    }

    /// The tables that store rows of their own, with the columns that no expression fills.
    pub async fn list_tables(
        &mut self,
        databases: &[Database],
        with_sequences: bool,
    ) -> Result<Vec<ComparableTable>, ChangeFailure> {
        let databases = sql_list(databases);
        let query = format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE BINARY TABLE_SCHEMA IN ({databases}) \
 AND ENGINE NOT IN ('MRG_MyISAM', 'FEDERATED', 'SPIDER', 'CONNECT')"
        );
        let mut tables = BTreeMap::from_iter(
            self.0
                .query_texts(&query)
                .await?
                .into_iter()
                .map(|[database, name, kind]| ((database, name), (kind, Vec::new()))),
        );
        let query = format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS \
 WHERE BINARY TABLE_SCHEMA IN ({databases}) AND IS_GENERATED = 'NEVER' ORDER BY ORDINAL_POSITION"
        );
        for [database, table, name, data_type] in self.0.query_texts(&query).await? {
            // A dump does not keep how often a sequence has cycled.
            if let Some((kind, columns)) = tables.get_mut(&(database, table))
                && (kind != "SEQUENCE" || name != "cycle_count")
            {
                columns.push(TableColumn {
                    name,
                    can_hold_large_values: is_large_data_type(&data_type),
                    is_float: data_type == "float",
                });
            }
        }
        Ok(tables
            .into_iter()
            .filter(|(_, (kind, _))| with_sequences || kind != "SEQUENCE")
            .map(|((database, name), (_, columns))| ComparableTable {
                database,
                name,
                columns,
                primary_key: Vec::new(),
            })
            .collect())
    }

    /// All users and roles, each with a digest of how it logs in.
    pub async fn read_accounts(&mut self) -> Result<BTreeMap<Grantee, String>, ChangeFailure> {
        let rows = self
            .0.query_texts("SELECT User, Host, MD5(JSON_VALUE(Priv, '$.authentication_string')) FROM mysql.global_priv")
            .await?;
        Ok(rows
            .into_iter()
            .map(|[user, host, login]| (Grantee { user, host }, login))
            .collect())
    }

    pub async fn read_grants(
        &mut self,
        grantees: &[Grantee],
    ) -> Result<BTreeSet<Grant>, ChangeFailure> {
        let by_name = BTreeMap::from_iter(
            grantees
                .iter()
                .map(|it| (format!("'{}'@'{}'", it.user, it.host), it)),
        );
        let mut grants = BTreeSet::new();
        for query in GRANT_QUERIES {
            for [name, privilege, kind, database, object, column, grantable] in
                self.0.query_texts(query).await?
            {
                grants.extend(by_name.get(&name).map(|it| Grant {
                    grantee: (*it).clone(),
                    privilege,
                    kind,
                    database,
                    object,
                    column,
                    is_grantable: grantable == "YES",
                }));
            }
        }
        Ok(grants)
    }

    /// Adds the grants that a restore does not give, such as global ones of existing accounts. Returns
    /// those that are still missing afterwards.
    pub async fn complete_grants(
        &mut self,
        grantees: &[Grantee],
        wanted: &BTreeSet<Grant>,
    ) -> Result<Vec<String>, ChangeFailure> {
        self.0
            .execute("SET SESSION sql_mode = 'NO_AUTO_CREATE_USER'")
            .await?;
        let present = self.read_grants(grantees).await?;
        for grant in wanted.iter().filter(|it| !it.is_among(&present)) {
            self.0.execute(&grant.to_sql()).await?;
        }
        let present = self.read_grants(grantees).await?;
        Ok(wanted
            .iter()
            .filter(|it| !it.is_among(&present))
            .map(|it| format!("{}: missing", it.to_sql()))
            .collect())
    }

    /// The `REVOKE` of each grant of these accounts.
    pub async fn read_revocations(
        &mut self,
        grantees: &[Grantee],
    ) -> Result<BTreeSet<String>, ChangeFailure> {
        let grants = self.read_grants(grantees).await?;
        Ok(grants.iter().map(Grant::to_revocation).collect())
    }

    /// Runs those of `revocations` whose grants this server has.
    pub async fn revoke(&mut self, revocations: &BTreeSet<String>) -> Result<(), ChangeFailure> {
        let grantees = Vec::from_iter(self.read_accounts().await?.into_keys());
        for statement in self
            .read_revocations(&grantees)
            .await?
            .intersection(revocations)
        {
            self.0.execute(statement).await?;
        }
        Ok(())
    }

    /// The accounts that have a default role, each with its name.
    pub async fn read_default_roles(&mut self) -> Result<BTreeMap<Grantee, String>, ChangeFailure> {
        let query = "SELECT User, Host, JSON_VALUE(Priv, '$.default_role') FROM mysql.global_priv";
        let rows = self.0.query_texts(query).await?.into_iter();
        let roles = rows.map(|[user, host, role]| (Grantee { user, host }, role));
        Ok(roles.filter(|it| !it.1.is_empty()).collect())
    }

    /// The privileges of this server that `other` does not know, in capitals.
    pub async fn privileges_unknown_to(
        &mut self,
        other: &mut Self,
    ) -> Result<BTreeSet<String>, ChangeFailure> {
        let names = async |server: &mut Self| {
            let rows = server.0.query_texts("SHOW PRIVILEGES").await?.into_iter();
            Ok::<_, ChangeFailure>(BTreeSet::from_iter(
                rows.map(|[name, _, _]| name.to_uppercase()),
            ))
        };
        let (own, of_other) = tokio::try_join!(names(self), names(other))?;
        Ok(&own - &of_other)
    }

    /// The plugins with which accounts log in, each with its library.
    pub async fn read_login_plugins(
        &mut self,
        only_used: bool,
    ) -> Result<BTreeMap<String, String>, ChangeFailure> {
        let query = format!(
            "SELECT PLUGIN_NAME, PLUGIN_LIBRARY FROM information_schema.PLUGINS WHERE PLUGIN_TYPE = 'AUTHENTICATION' AND PLUGIN_STATUS = 'ACTIVE' \
 AND (NOT {only_used} OR PLUGIN_LIBRARY IS NOT NULL AND EXISTS (SELECT 1 FROM mysql.global_priv WHERE User <> 'root' AND LOCATE(JSON_QUOTE(PLUGIN_NAME), BINARY Priv)))"
        );
        Ok(self
            .0
            .query_texts(&query)
            .await?
            .into_iter()
            .map(Into::into)
            .collect())
    }

    pub async fn has_prepared_transactions(&mut self) -> Result<bool, ChangeFailure> {
        Ok(!self.0.execute("XA RECOVER FORMAT='SQL'").await?.is_empty())
    }

    pub async fn read_connected_users(&mut self) -> Result<Vec<String>, ChangeFailure> {
        read_values(
            &mut self.0,
            "SELECT DISTINCT USER FROM information_schema.PROCESSLIST",
        )
        .await
    }

    /// The number of Galera's last write set. Empty for other servers.
    pub async fn read_galera_position(&mut self) -> Result<Vec<String>, ChangeFailure> {
        read_values(
            &mut self.0,
            "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'WSREP_LAST_COMMITTED'",
        )
        .await
    }
}

fn sql_list(databases: &[Database]) -> String {
    Vec::from_iter(databases.iter().map(|it| quote_string(&it.name))).join(", ")
}

/// The name of a table's rows in [`Contents`].
#[must_use]
pub fn rows_key(table: &ComparableTable) -> String {
    rows_key_of_name(&format!("{}.{}", table.database, table.name))
}

/// The domain below which a pod finds Services, such as `svc.cluster.local`.
pub async fn read_service_domain(api: &Api, pod: &PodRef, limit: Duration) -> Option<String> {
    let script = build_plain_script(&[], &[], "cat /etc/resolv.conf; echo; echo \"$done\"");
    let text = run_script_for_text(api, pod, &script, limit).await.ok()?;
    let domain = text.split_whitespace().find(|it| it.starts_with("svc."));
    domain.map(str::to_owned)
}
