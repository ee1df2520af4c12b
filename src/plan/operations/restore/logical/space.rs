//! Whether the volumes have room for a dump. A full volume stops the writes of all databases.

use model::cluster::folders::FolderContents;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use sql::dump::inventory::DumpedTableDetails;

use super::job::RestoreInputs;

/// Added to the growth of a volume. File systems allocate ahead, and clients keep writing.
const MARGIN_PERCENT: u64 = 25;

/// A member whose volume is too small for a restore.
#[derive(Debug)]
pub struct SpaceShortage {
    pub pod: String,
    pub available: ByteSize,
    /// What the load writes: tables, indexes and binary log, with a margin.
    pub required: ByteSize,
    /// The size of the tables that are dropped before the load.
    pub replaced: ByteSize,
    volume_bytes: u64,
}

impl SpaceShortage {
    /// A size of the volume with which the dump can be staged. A tenth goes to the file system.
    #[must_use]
    pub(crate) const fn sufficient_gibibytes(&self) -> u64 {
        ((self.volume_bytes + self.required.0) / 10 * 11).div_ceil(1 << 30)
    }
}

impl RestoreInputs {
    /// The size that the selected tables will have on a server, with their indexes.
    #[must_use]
    pub fn estimate_table_bytes(&self) -> u64 {
        self.selected_tables()
            .map(|table| table.size.estimate_bytes(table.engine.as_deref()))
            .sum()
    }

    /// Finds a member without room for `table_bytes` beside its present tables.
    pub(super) fn shortage_for_staging(
        &self,
        snapshot: &Snapshot,
        table_bytes: u64,
    ) -> Option<SpaceShortage> {
        self.find_shortage(snapshot, table_bytes, 0)
    }

    /// Finds a member without room for `table_bytes`, even after the replaced tables are dropped.
    #[must_use]
    pub(crate) fn shortage_in_place(
        &self,
        snapshot: &Snapshot,
        table_bytes: u64,
    ) -> Option<SpaceShortage> {
        let replaced = self.scope.databases.iter().flat_map(|database| {
            let keys = self.objects_to_replace_or_drop(database).into_iter();
            let sizes = self
                .pre_restore_state
                .table_bytes
                .get(&database.name_on_cluster);
            keys.filter_map(move |key| sizes?.get(&key))
        });
        self.find_shortage(snapshot, table_bytes, replaced.sum())
    }

    fn selected_tables(&self) -> impl Iterator<Item = &DumpedTableDetails> {
        let databases = self.scope.databases.iter();
        databases
            .flat_map(|database| database.selected_objects(&self.inventory))
            .map(|(_, object)| &object.table_details)
    }

    fn find_shortage(
        &self,
        snapshot: &Snapshot,
        table_bytes: u64,
        replaced_bytes: u64,
    ) -> Option<SpaceShortage> {
        let statement_bytes = if self.inventory.has_only_database_names {
            table_bytes
        } else {
            self.selected_tables().map(|it| it.insert_bytes).sum()
        };
        // The estimate can be too high, and tables that get the same rows must not seem to grow.
        let reused_bytes = table_bytes.min(replaced_bytes / 2 * 3).max(replaced_bytes);

        snapshot.expected_members().find_map(|(ordinal, member)| {
            let server = member.server.as_result();
            let settings = self.pre_restore_state.server_settings.get(&ordinal);
            let logged_copies = match settings {
                _ if server.is_ok_and(|server| !server.binlog.is_enabled) => 0,
                Some(settings) if !settings.annotates_logged_rows => 1,
                _ => 2,
            };

            snapshot
                .written_volumes(ordinal)
                .into_iter()
                .find_map(|volume| {
                    let share = |contents, bytes| if volume.holds(contents) { bytes } else { 0 };
                    let written = share(FolderContents::Data, table_bytes)
                        + share(FolderContents::BinaryLogs, statement_bytes * logged_copies);
                    let reused = share(FolderContents::Data, reused_bytes);
                    let required = written + written.saturating_sub(reused) * MARGIN_PERCENT / 100;
                    let space = &volume.usage.space;
                    let room = space.available_bytes + reused;

                    (space.total_bytes > 0 && room < required).then(|| SpaceShortage {
                        pod: snapshot.pod_name(ordinal),
                        available: ByteSize(space.available_bytes),
                        required: ByteSize(required),
                        replaced: ByteSize(share(FolderContents::Data, replaced_bytes)),
                        volume_bytes: space.total_bytes,
                    })
                })
        })
    }
}
