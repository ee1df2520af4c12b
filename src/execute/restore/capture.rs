//! Records what the swap replaces, in the control database.

use api::writes::ChangeFailure;
use observe::inspect::programs::find_unparsed;
use plan::operations::restore::logical::scope::RestoredDatabase;
use plan::operations::restore::logical::survey::LiveDatabaseObjects;
use plan::operations::restore::logical::swap::{DatabaseSwapRecord, StoredProgram};
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::ObjectKind;
use sql::quote::{quote_name, quote_qualified_name, quote_string, to_hex};

use crate::backup::read_enabled_events;

use super::Restorer;
use super::session::{RestoreSession, database_options_query, unreadable_result_error};
use super::stage::SWAP_RECORDS_TABLE;
use super::survey::{objects_query, read_database_objects};

/// The columns of `SHOW CREATE` that hold the session settings of a stored program.
const SESSION_SETTING_COLUMNS: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];
/// The maximum number of bytes of [`DatabaseSwapRecord`] JSON that one `INSERT` stores. It fits
/// into the smallest common `max_allowed_packet`.
const SWAP_RECORD_CHUNK_BYTES: usize = 256 << 10;

impl Restorer<'_> {
    pub(super) fn swap_records_query(&self) -> String {
        let table = quote_qualified_name(&self.job.scope.control_database, SWAP_RECORDS_TABLE);
        format!("SELECT TO_BASE64(text) FROM {table} ORDER BY id")
    }

    /// Reads the records that describe what swapping in the restored tables changes in each
    /// database. They are stored on the server. The list is empty if the swap has not begun.
    pub(super) async fn read_swap_records(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<DatabaseSwapRecord>, ChangeFailure> {
        let query = self.swap_records_query();
        let mut json = Vec::new();
        for piece in session.query_column(&query).await? {
            let piece = piece.replace('\n', "");
            base64::Engine::decode_vec(
                &base64::engine::general_purpose::STANDARD,
                piece,
                &mut json,
            )
            .map_err(|_| unreadable_result_error(&query))?;
        }

        if json.is_empty() {
            return Ok(Vec::new());
        }
        serde_json::from_slice(&json).map_err(|_| unreadable_result_error(&query))
    }

    /// Records on the server what swapping in the restored tables will change in each database, so
    /// that an abort can undo it. The new records replace `earlier_records`, which come from an
    /// earlier attempt.
    pub(super) async fn write_swap_records(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
        earlier_records: &[DatabaseSwapRecord],
    ) -> Result<Vec<DatabaseSwapRecord>, ChangeFailure> {
        let mut records = Vec::new();
        for (index, database) in self.job.scope.databases.iter().enumerate() {
            let mut record = self.build_swap_record(session, inventory, database).await?;
            // An earlier attempt may have created the database.
            if let Some(earlier) = earlier_records.get(index) {
                record
                    .previous_options
                    .clone_from(&earlier.previous_options);
            }
            records.push(record);
        }
        self.mark_events_enabled_elsewhere(&mut records).await;

        self.store_swap_records(session, &records).await?;
        Ok(records)
    }

    /// Adds the triggers of the restored tables to `records`, because the swap back drops them.
    pub(super) async fn record_reverted_triggers(
        &self,
        session: &mut RestoreSession,
        records: &mut [DatabaseSwapRecord],
    ) -> Result<(), ChangeFailure> {
        // An earlier attempt may have dropped some.
        if records.iter().all(|it| it.reverted_triggers.is_some()) {
            return Ok(());
        }
        for record in records.iter_mut() {
            let name = &record.database.name_on_cluster;
            let mut objects = read_database_objects(session, name).await?;
            objects.retain(|_, object| {
                let table = object.trigger_table.as_deref().map(ObjectKey::table);
                table.is_some_and(|table| record.restored_objects.contains(&table))
            });
            record.reverted_triggers = Some(read_stored_programs(session, name, &objects).await?);
        }
        self.store_swap_records(session, records).await
    }

    async fn store_swap_records(
        &self,
        session: &mut RestoreSession,
        records: &[DatabaseSwapRecord],
    ) -> Result<(), ChangeFailure> {
        let table = quote_qualified_name(&self.job.scope.control_database, SWAP_RECORDS_TABLE);
        let json = serde_json::to_vec(records).expect("a record has only string keys");
        let mut statements = vec![
            "START TRANSACTION".to_owned(),
            format!("DELETE FROM {table}"),
        ];
        for (id, piece) in json.chunks(SWAP_RECORD_CHUNK_BYTES).enumerate() {
            let bytes = to_hex(piece);
            statements.push(format!("INSERT INTO {table} VALUES ({id}, X'{bytes}')"));
        }
        statements.push("COMMIT".to_owned());
        session.execute_all(&statements).await.map(drop)
    }

    async fn build_swap_record(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
        database: &RestoredDatabase,
    ) -> Result<DatabaseSwapRecord, ChangeFailure> {
        let name = &database.name_on_cluster;
        (session.read_ahead([objects_query(name), database_options_query(name)])).await?;
        let mut live_objects = read_database_objects(session, name).await?;
        let previous_options = session.read_database_options(name).await?;
        let replaced_objects = database.objects_to_replace_or_drop(inventory, &live_objects);

        live_objects
            .retain(|key, _| key.kind != ObjectKind::Table && replaced_objects.contains(key));

        Ok(DatabaseSwapRecord {
            database: database.clone(),
            previous_options,
            restored_objects: database.objects_to_create(inventory),
            replaced_objects,
            replaced_programs: read_stored_programs(session, name, &live_objects).await?,
            reverted_triggers: None,
        })
    }

    /// Marks a scheduled event as enabled in `records` if it is enabled on another server. This is
    /// needed on Galera, where an event is enabled on one member and disabled on all others.
    async fn mark_events_enabled_elsewhere(&self, records: &mut [DatabaseSwapRecord]) {
        const DISABLED_ON_REPLICA_CLAUSE: &str = " PRESERVE DISABLE ON SLAVE ";

        let programs = records.iter_mut().flat_map(|record| {
            std::iter::repeat(&record.database.name_on_cluster).zip(&mut record.replaced_programs)
        });
        let disabled: Vec<_> = programs
            .filter(|(_, it)| {
                it.key.kind == ObjectKind::Event
                    && it.definition.contains(DISABLED_ON_REPLICA_CLAUSE)
            })
            .collect();
        if disabled.is_empty() {
            return;
        }

        let running = read_enabled_events(self.api, self.snapshot).await;
        for (database, event) in disabled {
            if running
                .iter()
                .any(|it| it.0 == *database && it.1.to_lowercase() == event.key.name)
            {
                event.definition =
                    event
                        .definition
                        .replacen(DISABLED_ON_REPLICA_CLAUSE, " PRESERVE ENABLE ", 1);
            }
        }
    }
}

async fn read_stored_programs(
    session: &mut RestoreSession,
    database: &str,
    programs: &LiveDatabaseObjects,
) -> Result<Vec<StoredProgram>, ChangeFailure> {
    if programs.is_empty() {
        return Ok(Vec::new());
    }
    let unparsed = find_unparsed(&mut session.connection, Some(database)).await?;
    // With this, `SHOW CREATE VIEW` omits the database name for tables of the same database.
    (session.execute(&format!("USE {}", quote_name(database)))).await?;

    // The triggers of a table fire in the order of their creation.
    let mut keys = Vec::from_iter(programs.keys());
    keys.sort_by_key(|key| programs[key].trigger_order);
    let mut definitions = Vec::new();
    for key in keys {
        let is_unparsed = unparsed.iter().any(|it| {
            it.kind.eq_ignore_ascii_case(key.kind.keyword())
                && ObjectKey::new(key.kind, &it.name) == *key
        });
        definitions.push(read_stored_program(session, key, is_unparsed).await?);
    }
    Ok(definitions)
}

/// Reads the definition of a stored program or view of the current database.
async fn read_stored_program(
    session: &mut RestoreSession,
    key: &ObjectKey,
    is_unparsed: bool,
) -> Result<StoredProgram, ChangeFailure> {
    let (kind, name) = (key.kind.keyword(), quote_name(&key.name));
    let is_routine = !matches!(
        key.kind,
        ObjectKind::View | ObjectKind::Trigger | ObjectKind::Event
    );
    let own_row = format!(
        "FROM mysql.proc WHERE db = DATABASE() AND type = '{kind}' AND name = {}",
        quote_string(&key.name)
    );
    let query = if is_routine && is_unparsed {
        format!(
            "SELECT CONVERT(CONCAT('CREATE {kind} ', {}, IF(type LIKE 'PACKAGE%', '', CONCAT('(', param_list, ')')), \
             IF(returns = '', '', CONCAT(' RETURNS ', returns)), ' ', body) USING utf8mb4) AS `Create it`, sql_mode {own_row}",
            quote_string(&name)
        )
    } else {
        format!("SHOW CREATE {kind} {name}")
    };
    let row = session
        .connection
        .query_named_rows(&query)
        .await?
        .pop()
        .ok_or_else(|| unreadable_result_error(&query))?;

    let definition = row
        .iter()
        .find(|(column, _)| column.starts_with("Create ") || *column == "SQL Original Statement")
        .and_then(|(_, definition)| definition.clone());
    let context = SESSION_SETTING_COLUMNS
        .into_iter()
        .filter_map(|setting| Some((setting.to_owned(), row.get(setting)?.clone()?)));
    let is_broken_view = key.kind == ObjectKind::View
        && match session.execute(&format!("SHOW FIELDS FROM {name}")).await {
            Err(ChangeFailure::SqlError { .. }) => true,
            other => other.map(|()| false)?,
        };

    let query_path = format!("SELECT `path` {own_row} AND `path` <> 'CURRENT_SCHEMA'");
    let path = if is_routine {
        match session.query_column(&query_path).await {
            // Only an administrator may read it, and only from 12.3 on.
            Err(ChangeFailure::SqlError {
                code: 1054 | 1142, ..
            }) => None,
            paths => paths?.pop(),
        }
    } else {
        None
    };

    Ok(StoredProgram {
        key: key.clone(),
        path,
        definition: definition.ok_or_else(|| unreadable_result_error(&query))?,
        session_settings: context.collect(),
        is_broken: is_broken_view || is_unparsed,
    })
}
