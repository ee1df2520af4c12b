//! Records what the swap replaces, in the control database.

use crate::api::transfer::to_hex;
use crate::api::writes::ChangeFailure;
use crate::carry_out::backup::read_enabled_events;
use crate::decide::restore::scope::RestoredDatabase;
use crate::decide::restore::swap::{StoredProgram, SwapRecord};
use crate::model::dump::inventory::{DumpInventory, ObjectKey};
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::{quote_name, quote_qualified_name};

use super::Restorer;
use super::session::{RestoreSession, unreadable_result_error};
use super::stage::SWAP_RECORDS_TABLE;
use super::survey::read_database_objects;

/// The columns of `SHOW CREATE` that hold the session settings of a stored program.
const SESSION_SETTING_COLUMNS: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];
/// Swap records are stored in chunks of this size, which fit the smallest usual
/// `max_allowed_packet`.
const RECORD_CHUNK_SIZE: usize = 256 << 10;

impl Restorer<'_> {
    /// Reads the swap records from the control database. They are empty if the swap has not begun.
    pub(super) async fn read_swap_records(
        &self,
        session: &mut RestoreSession,
    ) -> Result<Vec<SwapRecord>, ChangeFailure> {
        let query = format!(
            "SELECT TO_BASE64(text) FROM {} ORDER BY id",
            quote_qualified_name(&self.job.scope.control_database, SWAP_RECORDS_TABLE)
        );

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

    /// Replaces the stored swap records with records of the current state of the databases.
    pub(super) async fn write_swap_records(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
        earlier_records: &[SwapRecord],
    ) -> Result<Vec<SwapRecord>, ChangeFailure> {
        let mut records = Vec::new();
        for (index, database) in self.job.scope.databases.iter().enumerate() {
            let mut record = self.capture_database(session, inventory, database).await?;
            // An earlier attempt may have created the database.
            if let Some(earlier) = earlier_records.get(index) {
                record
                    .previous_options
                    .clone_from(&earlier.previous_options);
            }
            records.push(record);
        }
        self.enable_events_running_elsewhere(&mut records).await;

        let table = quote_qualified_name(&self.job.scope.control_database, SWAP_RECORDS_TABLE);
        let json = serde_json::to_vec(&records).expect("a record has only string keys");
        session.execute("START TRANSACTION").await?;
        session.execute(&format!("DELETE FROM {table}")).await?;
        for (id, piece) in json.chunks(RECORD_CHUNK_SIZE).enumerate() {
            session
                .execute(&format!(
                    "INSERT INTO {table} VALUES ({id}, X'{}')",
                    to_hex(piece)
                ))
                .await?;
        }
        session.execute("COMMIT").await?;

        Ok(records)
    }

    async fn capture_database(
        &self,
        session: &mut RestoreSession,
        inventory: &DumpInventory,
        database: &RestoredDatabase,
    ) -> Result<SwapRecord, ChangeFailure> {
        let live_objects = read_database_objects(session, &database.target).await?;
        let outgoing_objects = database.outgoing_objects(inventory, &live_objects);

        // The triggers of a table fire in the order of their creation.
        let mut keys: Vec<&ObjectKey> = outgoing_objects
            .iter()
            .filter(|key| key.kind != ObjectKind::Table)
            .collect();
        keys.sort_by_key(|key| live_objects[key].trigger_order);
        if !keys.is_empty() {
            // With this, `SHOW CREATE VIEW` omits the database name for tables of the same
            // database.
            session
                .execute(&format!("USE {}", quote_name(&database.target)))
                .await?;
        }

        let mut outgoing_programs = Vec::new();
        for key in keys {
            outgoing_programs.push(read_stored_program(session, key).await?);
        }

        Ok(SwapRecord {
            database: database.clone(),
            previous_options: session.read_database_options(&database.target).await?,
            incoming_objects: database.incoming_objects(inventory),
            outgoing_objects,
            outgoing_programs,
        })
    }

    /// Enables, in the recorded definitions, the events that run on another server. An event runs
    /// on one Galera member, and is disabled on the others.
    async fn enable_events_running_elsewhere(&self, records: &mut [SwapRecord]) {
        const DISABLED_ON_REPLICA_CLAUSE: &str = " PRESERVE DISABLE ON SLAVE ";

        let programs = records
            .iter_mut()
            .flat_map(|record| &mut record.outgoing_programs);
        let disabled: Vec<_> = programs
            .filter(|it| {
                it.key.kind == ObjectKind::Event
                    && it.definition.contains(DISABLED_ON_REPLICA_CLAUSE)
            })
            .collect();
        if disabled.is_empty() {
            return;
        }

        let running = read_enabled_events(self.api, self.snapshot).await;
        for event in disabled {
            if running
                .iter()
                .any(|name| name.to_lowercase() == event.key.name)
            {
                event.definition =
                    event
                        .definition
                        .replacen(DISABLED_ON_REPLICA_CLAUSE, " PRESERVE ENABLE ", 1);
            }
        }
    }
}

/// Reads the definition of a stored program or view of the current database.
async fn read_stored_program(
    session: &mut RestoreSession,
    key: &ObjectKey,
) -> Result<StoredProgram, ChangeFailure> {
    let name = quote_name(&key.name);
    let query = format!("SHOW CREATE {} {name}", key.kind.keyword());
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

    Ok(StoredProgram {
        key: key.clone(),
        definition: definition.ok_or_else(|| unreadable_result_error(&query))?,
        session_settings: context.collect(),
        is_broken_view,
    })
}
