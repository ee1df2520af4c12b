//! Records what the swap replaces, in the control database.

use crate::api::transfer::hex;
use crate::api::writes::Denied;
use crate::carry_out::backup::events;
use crate::decide::restore::scope::RestoredDatabase;
use crate::decide::restore::swap::{StoredProgram, SwapRecord};
use crate::model::dump::inventory::{Inventory, ObjectKey};
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::{qualify, quote_name};

use super::Restorer;
use super::session::{Session, unreadable};
use super::stage::RECORDS;
use super::survey::read_objects;

/// The columns of `SHOW CREATE` with the settings of a program.
const CONTEXT_COLUMNS: [&str; 4] = [
    "sql_mode",
    "time_zone",
    "character_set_client",
    "collation_connection",
];
/// A record is stored in pieces that fit the smallest usual `max_allowed_packet`.
const PIECE_SIZE: usize = 256 << 10;

impl Restorer<'_> {
    /// Empty: the swap has not begun.
    pub(super) async fn read_records(
        &self,
        session: &mut Session,
    ) -> Result<Vec<SwapRecord>, Denied> {
        let query = format!(
            "SELECT TO_BASE64(text) FROM {} ORDER BY id",
            qualify(&self.job.scope.control, RECORDS)
        );
        let mut json = Vec::new();
        for piece in session.column(&query).await? {
            let piece = piece.replace('\n', "");
            base64::Engine::decode_vec(
                &base64::engine::general_purpose::STANDARD,
                piece,
                &mut json,
            )
            .map_err(|_| unreadable(&query))?;
        }

        if json.is_empty() {
            return Ok(Vec::new());
        }
        serde_json::from_slice(&json).map_err(|_| unreadable(&query))
    }

    /// Replaces the stored records by those of the databases as they are now.
    pub(super) async fn write_records(
        &self,
        session: &mut Session,
        inventory: &Inventory,
        earlier: &[SwapRecord],
    ) -> Result<Vec<SwapRecord>, Denied> {
        let mut records = Vec::new();
        for (index, database) in self.job.scope.databases.iter().enumerate() {
            let mut record = self.capture(session, inventory, database).await?;
            // An earlier attempt may have created the database.
            if let Some(earlier) = earlier.get(index) {
                record.options.clone_from(&earlier.options);
            }
            records.push(record);
        }
        self.note_running_events(&mut records).await;

        let table = qualify(&self.job.scope.control, RECORDS);
        let json = serde_json::to_vec(&records).expect("a record has only string keys");
        session.execute("START TRANSACTION").await?;
        session.execute(&format!("DELETE FROM {table}")).await?;
        for (id, piece) in json.chunks(PIECE_SIZE).enumerate() {
            session
                .execute(&format!(
                    "INSERT INTO {table} VALUES ({id}, X'{}')",
                    hex(piece)
                ))
                .await?;
        }
        session.execute("COMMIT").await?;
        Ok(records)
    }

    async fn capture(
        &self,
        session: &mut Session,
        inventory: &Inventory,
        database: &RestoredDatabase,
    ) -> Result<SwapRecord, Denied> {
        let live = read_objects(session, &database.target).await?;
        let outgoing = database.outgoing(inventory, &live);

        // The triggers of a table fire in the order of their creation.
        let mut keys: Vec<&ObjectKey> = outgoing
            .iter()
            .filter(|key| key.kind != ObjectKind::Table)
            .collect();
        keys.sort_by_key(|key| live[key].position);
        if !keys.is_empty() {
            // Views then name the tables of their own database without it.
            session
                .execute(&format!("USE {}", quote_name(&database.target)))
                .await?;
        }
        let mut programs = Vec::new();
        for key in keys {
            programs.push(show_create(session, key).await?);
        }

        Ok(SwapRecord {
            database: database.clone(),
            options: session.database_options(&database.target).await?,
            incoming: database.incoming(inventory),
            outgoing,
            programs,
        })
    }

    /// An event runs on one Galera member, and is disabled on the others.
    async fn note_running_events(&self, records: &mut [SwapRecord]) {
        const ELSEWHERE: &str = " PRESERVE DISABLE ON SLAVE ";

        let programs = records.iter_mut().flat_map(|record| &mut record.programs);
        let disabled: Vec<_> = programs
            .filter(|it| it.key.kind == ObjectKind::Event && it.definition.contains(ELSEWHERE))
            .collect();
        if disabled.is_empty() {
            return;
        }

        let running = events(self.api, self.seen).await;
        for event in disabled {
            if running
                .iter()
                .any(|name| name.to_lowercase() == event.key.name)
            {
                event.definition = event.definition.replacen(ELSEWHERE, " PRESERVE ENABLE ", 1);
            }
        }
    }
}

/// A program of the current database.
async fn show_create(session: &mut Session, key: &ObjectKey) -> Result<StoredProgram, Denied> {
    let name = quote_name(&key.name);
    let query = format!("SHOW CREATE {} {name}", key.kind.keyword());
    let row = session
        .connection
        .rows(&query)
        .await?
        .pop()
        .ok_or_else(|| unreadable(&query))?;

    let definition = row
        .iter()
        .find(|(column, _)| column.starts_with("Create ") || *column == "SQL Original Statement")
        .and_then(|(_, definition)| definition.clone());
    let context = CONTEXT_COLUMNS
        .into_iter()
        .filter_map(|setting| Some((setting.to_owned(), row.get(setting)?.clone()?)));
    let is_broken = key.kind == ObjectKind::View
        && match session.execute(&format!("SHOW FIELDS FROM {name}")).await {
            Err(Denied::Refused(_)) => true,
            other => other.map(|()| false)?,
        };

    Ok(StoredProgram {
        key: key.clone(),
        definition: definition.ok_or_else(|| unreadable(&query))?,
        context: context.collect(),
        is_broken,
    })
}
