//! Plain secondary indexes that are built after the rows of a staged table are loaded. One sort is
//! much faster than an insert into each index for each row.

use serde_json::Value;

use model::cluster::member_lookup::responding_server;
use model::cluster::node_room::Resources;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::dump::apply_edits;
use sql::dump::inventory::DumpInventory;
use sql::dump::tokens::Tokens;
use sql::statement::Quoting;

use super::foreign_keys::{TableName, quote_table};
use super::job::RestoreJob;

/// Below this size of its rows, a table gains less than the additional statements cost.
const MIN_INSERT_BYTES: u64 = 4 << 20;
/// The kubelet evicts pods when less than 15 % of its disk is free.
const RESERVED_DISK_PERCENT: u64 = 15;

/// A staged table whose indexes may be worth building later.
#[derive(Debug, PartialEq, Eq)]
pub struct IndexedTable {
    pub name: TableName,
    /// The temporary files that building its indexes takes.
    pub sort_bytes: u64,
}

/// Finds the large InnoDB tables with secondary indexes. There are none unless the server is alone:
/// an `ALTER TABLE` holds all writes of a Galera cluster, and a replica would repeat it afterwards,
/// while it applies nothing else.
#[must_use]
pub fn find_indexed_tables(
    job: &RestoreJob,
    inventory: &DumpInventory,
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Vec<IndexedTable> {
    let is_alone = snapshot.members.len() == 1
        && responding_server(snapshot, ordinal)
            .is_some_and(|it| it.galera.is_none() && it.connected_replica_count == 0);
    let mut tables = Vec::new();
    for database in job.scope.databases.iter().filter(|_| is_alone) {
        for (key, object) in database.selected_objects(inventory) {
            let details = &object.table_details;
            let is_innodb = (details.engine.as_deref())
                .map_or(job.defaults_to_innodb, |engine| engine == "innodb");
            let sort_bytes = details.size.estimate_sort_bytes();
            // A statement that changes rows may need an index to find them.
            if is_innodb
                && sort_bytes > 0
                && details.insert_bytes >= MIN_INSERT_BYTES
                && !details.is_modified
                && database.replaces_object(key, inventory)
            {
                let name = (job.scope.staging_database_name(database), key.name.clone());
                tables.push(IndexedTable { name, sort_bytes });
            }
        }
    }
    tables
}

/// How many bytes of temporary files the server of `pod` may write to a disk of this size: half of
/// what keeps the pod from being evicted.
#[must_use]
pub fn room_for_sorting(pod: &Value, total_bytes: u64, available_bytes: u64) -> u64 {
    let amounts = |list: &str, pointer: &'static str| {
        let elements = pod["spec"][list].as_array().into_iter().flatten();
        let quantities = elements.filter_map(move |it| it.pointer(pointer));
        quantities.map(|it| Resources::amount_of("memory", it))
    };
    let limits = amounts("containers", "/resources/limits/ephemeral-storage")
        .chain(amounts("volumes", "/emptyDir/sizeLimit"));
    let on_disk = available_bytes.saturating_sub(total_bytes / 100 * RESERVED_DISK_PERCENT);
    limits.fold(on_disk, u64::min) / 2
}

/// The statements that take a table's plain indexes away, and bring them back.
#[derive(Debug, PartialEq, Eq)]
pub struct DeferredIndexes {
    pub table: TableName,
    /// The server rejects it if a foreign key of another table or `AUTO_INCREMENT` needs an index.
    pub drop_statement: String,
    pub build_statement: String,
    /// It follows the indexes of all tables, because a key also needs one in its parent.
    pub foreign_keys_statement: Option<String>,
    definition: Vec<u8>,
}

impl DeferredIndexes {
    /// `definition` is the result of `SHOW CREATE TABLE`. Only the last indexes are taken, because
    /// they return in the same order. Foreign keys are taken with them, because they depend on them.
    #[must_use]
    pub fn from_definition(table: &TableName, definition: &str) -> Option<Self> {
        let mut tokens = Tokens::new(definition.as_bytes(), Quoting::default());
        tokens.skip_past(&["("])?;
        let (mut indexes, mut foreign_keys) = (Vec::new(), Vec::new());
        while let Some(span) = tokens.skip_list_element() {
            let text = &definition[span];
            let mut words = Tokens::new(text.as_bytes(), Quoting::default());
            let (kind, name) = (words.next()?, &text[words.next()?.span()]);
            if kind.is_keyword_or_symbol("KEY") {
                indexes.push((format!("DROP INDEX {name}"), format!("ADD {text}")));
            } else if kind.is_one_of(&["PRIMARY", "UNIQUE", "FULLTEXT", "SPATIAL", "VECTOR"]) {
                indexes.clear();
            } else if kind.is_keyword_or_symbol("CONSTRAINT") && words.consume_if_next(&["FOREIGN"])
            {
                foreign_keys.push((format!("DROP FOREIGN KEY {name}"), format!("ADD {text}")));
            }
            tokens.consume_if_next(&[","]);
        }
        indexes.first()?;

        let (index_drops, index_additions): (Vec<_>, Vec<_>) = indexes.into_iter().unzip();
        let (key_drops, key_additions): (Vec<_>, Vec<_>) = foreign_keys.into_iter().unzip();
        let alter = |checks: u8, clauses: &[String]| {
            format!(
                "SET STATEMENT foreign_key_checks = {checks} FOR ALTER TABLE {} {}, ALGORITHM = NOCOPY",
                quote_table(table),
                clauses.join(", ")
            )
        };
        Some(Self {
            table: table.clone(),
            drop_statement: alter(1, &[index_drops, key_drops].concat()),
            build_statement: alter(0, &index_additions),
            foreign_keys_statement: key_additions.first().map(|_| alter(0, &key_additions)),
            definition: without_counter(definition),
        })
    }

    /// Whether the table has the `definition` again that it had before.
    #[must_use]
    pub fn is_restored_in(&self, definition: &str) -> bool {
        without_counter(definition) == self.definition
    }
}

/// Leaves out the option `AUTO_INCREMENT=N`, which the rows advance.
fn without_counter(definition: &str) -> Vec<u8> {
    let mut tokens = Tokens::new(definition.as_bytes(), Quoting::default());
    let counter = std::iter::from_fn(|| {
        let start = tokens.skip_past(&["AUTO_INCREMENT"])?.start - " ".len();
        let value = tokens.consume_if_next(&["="]).then(|| tokens.next());
        Some(value.flatten().map(|it| (start..it.end(), String::new())))
    });
    apply_edits(definition.as_bytes(), counter.flatten())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use model::testing::{healthy_galera, healthy_replication, server_report_mut};

    use super::*;
    use crate::operations::restore::logical::scope::RestoreSelection;
    use crate::operations::restore::logical::tests::{build_job, build_situation};

    fn defer_indexes(keys: &str) -> Option<DeferredIndexes> {
        let definition =
            format!("CREATE TABLE `t` (\n  `id` int AUTO_INCREMENT,\n  {keys}\n) ENGINE=InnoDB");
        DeferredIndexes::from_definition(&("s".to_owned(), "t".to_owned()), &definition)
    }

    #[test]
    fn the_last_plain_indexes_are_deferred_together_with_the_foreign_keys() {
        let deferred = defer_indexes(
            "PRIMARY KEY (`id`), KEY `a` (`a`), SPATIAL KEY `g` (`g`), KEY `b, c` (`b`(3),`c` DESC) COMMENT 'x), y', \
             CONSTRAINT `f` FOREIGN KEY (`c`) REFERENCES `p` (`id`) ON DELETE CASCADE, CONSTRAINT `k` CHECK (`a` > 0)",
        )
        .unwrap();
        assert_eq!(
            deferred.drop_statement,
            "SET STATEMENT foreign_key_checks = 1 FOR ALTER TABLE `s`.`t` \
             DROP INDEX `b, c`, DROP FOREIGN KEY `f`, ALGORITHM = NOCOPY"
        );
        assert_eq!(
            deferred.build_statement,
            "SET STATEMENT foreign_key_checks = 0 FOR ALTER TABLE `s`.`t` \
             ADD KEY `b, c` (`b`(3),`c` DESC) COMMENT 'x), y', ALGORITHM = NOCOPY"
        );
        assert_eq!(
            deferred.foreign_keys_statement.unwrap(),
            "SET STATEMENT foreign_key_checks = 0 FOR ALTER TABLE `s`.`t` \
             ADD CONSTRAINT `f` FOREIGN KEY (`c`) REFERENCES `p` (`id`) ON DELETE CASCADE, ALGORITHM = NOCOPY"
        );
        for keys in [
            "UNIQUE KEY `a` (`a`)",
            "KEY `a` (`a`), FULLTEXT KEY `b` (`b`)",
        ] {
            assert_eq!(defer_indexes(keys), None);
        }
    }

    #[test]
    fn only_the_counter_may_differ_afterwards() {
        let deferred = defer_indexes("KEY `a` (`a`)").unwrap();
        let definition = |key| {
            format!(
                "CREATE TABLE `t` (\n  `id` int AUTO_INCREMENT,\n  KEY `{key}` (`a`)\n) ENGINE=InnoDB AUTO_INCREMENT=7"
            )
        };
        assert!(deferred.is_restored_in(&definition("a")));
        assert!(!deferred.is_restored_in(&definition("b")));
    }

    #[test]
    fn sorting_stays_below_what_would_evict_the_pod() {
        let limited =
            json!({"containers": [{}, {"resources": {"limits": {"ephemeral-storage": "1k"}}}]});
        let small_folder = json!({"volumes": [{"emptyDir": {"sizeLimit": "600"}}]});
        for (spec, available, room) in [
            (json!({}), 5500, 2000),
            (json!({}), 1400, 0),
            (limited, 5500, 500),
            (small_folder, 5500, 300),
        ] {
            assert_eq!(
                room_for_sorting(&json!({"spec": spec}), 10_000, available),
                room
            );
        }
    }

    #[test]
    fn only_large_tables_of_a_server_without_followers_are_chosen() {
        let rows = format!("VALUES (1, '{}')", "x".repeat(MIN_INSERT_BYTES as usize));
        let file = format!(
            "USE shop; CREATE TABLE large (id INT, a TEXT, KEY (id)); INSERT large {rows};
            CREATE TABLE small (id INT, KEY (id)); INSERT small VALUES (1);
            CREATE TABLE bare (id INT PRIMARY KEY, a TEXT); INSERT bare {rows};"
        );
        let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
        let first = Ordinal::new(0);
        let chosen = |snapshot: &Snapshot| {
            let tables =
                find_indexed_tables(&build_job(&inputs), &inputs.inventory, snapshot, first);
            Vec::from_iter(tables.into_iter().map(|it| it.name.1))
        };

        let (mut galera, mut replication) = (healthy_galera(), healthy_replication());
        assert!(chosen(&replication).is_empty());
        for snapshot in [&mut galera, &mut replication] {
            snapshot.members.retain(|ordinal, _| *ordinal == first);
            server_report_mut(snapshot, 0).connected_replica_count = 1;
            assert!(chosen(snapshot).is_empty());
            server_report_mut(snapshot, 0).connected_replica_count = 0;
        }
        assert!(chosen(&galera).is_empty());
        assert_eq!(chosen(&replication), ["large"]);
    }
}
