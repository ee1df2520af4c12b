//! Reads the objects, foreign keys and defaults from which a swap is planned.

use std::collections::{BTreeMap, BTreeSet};

use api::writes::ChangeFailure;
use plan::operations::restore::logical::catalog::{Renames, SequenceDefault, SwapCatalog};
use plan::operations::restore::logical::foreign_keys::ForeignKey;
use plan::operations::restore::logical::swap_script::KEY_NAMES_TABLE;
use plan::operations::restore::logical::swap_script::hiding::{HIDDEN_NAMES_TABLE, find_connected};
use sql::quote::{quote_qualified_name, quote_string};

use super::Restorer;
use super::session::RestoreSession;
use super::survey::{objects_query, read_database_objects};

/// The databases of children and of their parents. InnoDB's own list is read without opening every
/// table of the server.
const RELATED_DATABASES_QUERY: &str = "SELECT DISTINCT \
    CONVERT(CONVERT(BINARY SUBSTRING_INDEX(FOR_NAME, '/', 1) USING filename) USING utf8mb4) COLLATE utf8mb4_bin, \
    CONVERT(CONVERT(BINARY SUBSTRING_INDEX(REF_NAME, '/', 1) USING filename) USING utf8mb4) COLLATE utf8mb4_bin \
    FROM information_schema.INNODB_SYS_FOREIGN";
/// The same for an account without `PROCESS`, as far as it sees the tables.
const VISIBLE_RELATED_DATABASES_QUERY: &str = "SELECT DISTINCT CONSTRAINT_SCHEMA, UNIQUE_CONSTRAINT_SCHEMA \
    FROM information_schema.REFERENTIAL_CONSTRAINTS";

impl Restorer<'_> {
    /// The queries of [`Self::read_catalog`] that depend on no other.
    pub(super) fn catalog_queries(&self) -> impl Iterator<Item = String> {
        let databases = self.job.scope.databases.iter();
        let objects = databases.map(|it| objects_query(&it.name_on_cluster));
        let defaults = self.live_and_staging_names();
        std::iter::once(RELATED_DATABASES_QUERY.to_owned())
            .chain(objects)
            .chain(defaults.map(|name| self.sequence_defaults_query(&name)))
    }

    pub(super) fn live_and_staging_names(&self) -> impl Iterator<Item = String> {
        let scope = &self.job.scope;
        (scope.databases.iter())
            .flat_map(|it| [it.name_on_cluster.clone(), scope.staging_database_name(it)])
    }

    fn sequence_defaults_query(&self, database: &str) -> String {
        format!(
            "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT FROM information_schema.COLUMNS \
             WHERE TABLE_SCHEMA = {} AND LOCATE('`{}', COLUMN_DEFAULT)",
            quote_string(database),
            self.job.scope.control_database
        )
    }

    pub(super) async fn read_catalog(
        &self,
        session: &mut RestoreSession,
    ) -> Result<SwapCatalog, ChangeFailure> {
        let scope = &self.job.scope;
        let control = &scope.control_database;
        session.read_ahead(self.catalog_queries()).await?;
        let mut catalog = SwapCatalog {
            foreign_keys: self.read_foreign_keys(session).await?,
            is_galera: self.is_galera(),
            ..SwapCatalog::default()
        };

        for database in &scope.databases {
            let live = &database.name_on_cluster;
            catalog
                .live
                .insert(live.clone(), read_database_objects(session, live).await?);
        }

        for name in self.live_and_staging_names() {
            let query = self.sequence_defaults_query(&name);
            let rows = session.query_rows(&query).await?;
            if rows.is_empty() {
                continue;
            }
            // A view shows the defaults of its tables.
            let tables = session.list_tables(&name).await?;
            for [table, column, expression] in rows {
                if tables.contains(&table) {
                    let table = (name.clone(), table);
                    catalog.sequence_defaults.push(SequenceDefault {
                        table,
                        column,
                        expression,
                    });
                }
            }
        }

        if catalog
            .foreign_keys
            .iter()
            .any(|key| key.name.starts_with(control))
            && session.has_table(control, KEY_NAMES_TABLE).await?
        {
            let table = quote_qualified_name(control, KEY_NAMES_TABLE);
            let query = format!("SELECT CONVERT(name USING utf8mb4) FROM {table}");
            catalog
                .own_key_names
                .extend(session.query_column(&query).await?);
        }
        if catalog.is_galera {
            self.read_hidden_tables(session, &mut catalog).await?;
        }
        Ok(catalog)
    }

    async fn read_hidden_tables(
        &self,
        session: &mut RestoreSession,
        catalog: &mut SwapCatalog,
    ) -> Result<(), ChangeFailure> {
        let control = &self.job.scope.control_database;
        let mut names = Renames::new();
        if session.has_table(control, HIDDEN_NAMES_TABLE).await? {
            let table = quote_qualified_name(control, HIDDEN_NAMES_TABLE);
            let query = format!("SELECT db, name, hidden_name FROM {table}");
            for [database, name, hidden_name] in session.query_rows(&query).await? {
                names.insert((database.clone(), name), (database, hidden_name));
            }
        }

        let related = catalog.foreign_keys.iter().flat_map(ForeignKey::tables);
        let databases = related.chain(names.keys()).map(|it| &it.0);
        for database in BTreeSet::from_iter(databases.chain(catalog.live.keys())) {
            let query = format!(
                "SELECT TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE TABLE_SCHEMA = {}",
                quote_string(database)
            );
            for [name, kind] in session.query_rows(&query).await? {
                let list = if kind == "VIEW" {
                    &mut catalog.views
                } else {
                    &mut catalog.tables
                };
                list.insert((database.clone(), name));
            }
        }
        catalog
            .recognize_hidden_tables(names)
            .map_err(|(database, table)| {
                ChangeFailure::Rejected(format!(
                    "a client has created {database}.{table} during the swap, which needs that \
                 name: rename that table"
                ))
            })
    }

    /// Reads the keys of each database that keys connect to a restored or scratch database.
    pub(super) async fn read_foreign_keys(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<ForeignKey>, ChangeFailure> {
        self.read_keys_related_by(session, RELATED_DATABASES_QUERY)
            .await
    }

    /// Like [`Self::read_foreign_keys`], but an account with few privileges gets those that it sees.
    pub(super) async fn read_visible_foreign_keys(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<ForeignKey>, ChangeFailure> {
        match self.read_foreign_keys(session).await {
            Err(error) if error.is_missing_privilege() => {
                self.read_keys_related_by(session, VISIBLE_RELATED_DATABASES_QUERY)
                    .await
            }
            keys => keys,
        }
    }

    async fn read_keys_related_by(
        &self,
        session: &mut RestoreSession,
        databases_query: &str,
    ) -> Result<Vec<ForeignKey>, ChangeFailure> {
        let scope = &self.job.scope;
        let is_involved =
            |name: &&String| scope.is_temporary(name) || scope.restored_as(name).is_some();
        let pairs = session.query_rows::<2>(databases_query).await?;
        let involved = pairs.iter().flatten().filter(is_involved);
        let databases = find_connected(involved, pairs.iter().map(<[String; 2]>::each_ref));

        let queries = databases.iter().flat_map(|name| key_queries(name));
        session.read_ahead(queries).await?;
        let mut keys = Vec::new();
        for database in databases {
            keys.extend(read_keys_of_database(session, database).await?);
        }
        Ok(keys)
    }
}

fn key_queries(database: &str) -> [String; 3] {
    let literal = quote_string(database);
    let index_query = format!(
        "SELECT TABLE_NAME, INDEX_NAME FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = {literal} \
         AND NON_UNIQUE AND INDEX_TYPE = 'BTREE' AND SEQ_IN_INDEX = 1"
    );
    let rule_query = format!(
        "SELECT TABLE_NAME, CONSTRAINT_NAME, UNIQUE_CONSTRAINT_SCHEMA, REFERENCED_TABLE_NAME, UPDATE_RULE, DELETE_RULE \
         FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = {literal}"
    );
    let column_query = format!(
        "SELECT TABLE_NAME, CONSTRAINT_NAME, COLUMN_NAME, REFERENCED_COLUMN_NAME FROM information_schema.KEY_COLUMN_USAGE \
         WHERE TABLE_SCHEMA = {literal} AND REFERENCED_COLUMN_NAME IS NOT NULL ORDER BY ORDINAL_POSITION"
    );
    [index_query, rule_query, column_query]
}

async fn read_keys_of_database(
    session: &mut RestoreSession,
    database: &str,
) -> Result<Vec<ForeignKey>, ChangeFailure> {
    let [index_query, rule_query, column_query] = key_queries(database);
    let mut indexes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for [table, index] in session.query_rows(&index_query).await? {
        indexes.entry(table).or_default().push(index);
    }

    let mut keys = BTreeMap::new();
    for [table, name, parent_database, parent, on_update, on_delete] in
        session.query_rows(&rule_query).await?
    {
        let key = ForeignKey {
            name: name.clone(),
            child: (database.to_owned(), table.clone()),
            parent: (parent_database, parent),
            child_indexes: indexes.get(&table).cloned().unwrap_or_default(),
            on_update,
            on_delete,
            ..ForeignKey::default()
        };
        keys.insert((table, name), key);
    }
    for [table, name, column, parent_column] in session.query_rows(&column_query).await? {
        if let Some(key) = keys.get_mut(&(table, name)) {
            key.child_columns.push(column);
            key.parent_columns.push(parent_column);
        }
    }
    Ok(keys.into_values().collect())
}
