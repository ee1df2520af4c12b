//! Foreign keys that would match other rows, because the masked emojis of an `ENUM` get new numbers on one side only.

use sql::dump::inventory::ObjectKey;
use sql::dump::references::{ColumnName, ColumnReference};

use super::job::RestoreInputs;
use super::scope::RestoredDatabase;

impl RestoreInputs {
    fn is_renumbered(&self, database: &RestoredDatabase, name: &ColumnName) -> bool {
        let table = ObjectKey::table(&name.table);
        let dumped = self.inventory.object(&database.name_in_dump, &table);
        database.replaces_object(&table, &self.inventory)
            && dumped.is_some_and(|it| it.table_details.enum_columns.is_renumbered(&name.column))
    }

    fn stays(&self, name: &ColumnName) -> bool {
        let table = ObjectKey::table(&name.table);
        let live = &self.pre_restore_state;
        match self.scope.restored_as(&name.database) {
            Some(it) if it.is_replaced_entirely || it.replaces_object(&table, &self.inventory) => {
                false
            }
            Some(_) => live.find_object(&name.database, &table).is_some(),
            None => live.databases.contains_key(&name.database),
        }
    }

    /// Returns the restored database, and the column on the other side of such a key.
    #[must_use]
    pub(crate) fn find_renumbered_key(&self) -> Option<(&RestoredDatabase, ColumnName)> {
        self.inventory.has_masked_emojis().then_some(())?;
        let of_restored_child = |ColumnReference { child, mut parent }| {
            let database = self.scope.find_database(&child.database)?;
            if parent.database == child.database {
                parent.database.clone_from(&database.name_on_cluster);
            } else if database.is_copy() {
                return None;
            }
            (self.is_renumbered(database, &child) && self.stays(&parent))
                .then_some((database, parent))
        };
        let of_restored_parent = |ColumnReference { child, parent }: &ColumnReference| {
            let database = self.scope.restored_as(&parent.database)?;
            (self.is_renumbered(database, parent) && self.stays(child))
                .then(|| (database, child.clone()))
        };
        let mut dumped = self.inventory.column_references().into_iter();
        let mut live = self.pre_restore_state.column_references.iter();
        dumped
            .find_map(of_restored_child)
            .or_else(|| live.find_map(of_restored_parent))
    }
}

#[cfg(test)]
mod tests {
    use super::super::scope::RestoreSelection;
    use super::super::tests::build_situation;
    use super::*;

    const CHILD: &str = "USE shop; CREATE TABLE orders (m enum('?','? b'), FOREIGN KEY (M) REFERENCES customers (mood));
        INSERT INTO orders VALUES ('😢 b');";
    const PARENT: &str = "USE shop; CREATE TABLE customers (mood enum('?','? b')); INSERT INTO customers VALUES ('😀'),('😢 b');";

    fn situation(file: &str) -> RestoreInputs {
        let mut situation = build_situation(file, RestoreSelection::default()).unwrap();
        situation
            .pre_restore_state
            .column_references
            .push(ColumnReference {
                child: ColumnName::new("shop", "orders", "m"),
                parent: ColumnName::new("shop", "customers", "mood"),
            });
        situation
    }

    #[test]
    fn one_side_is_not_restored_alone() {
        for (file, other_side) in [
            (CHILD, Some("shop.customers.mood")),
            (PARENT, Some("shop.orders.m")),
            (&[CHILD, PARENT].concat(), None),
            (&CHILD.replace('😢', "?"), None),
        ] {
            let found = situation(file)
                .find_renumbered_key()
                .map(|it| it.1.to_string());
            assert_eq!(found.as_deref(), other_side, "{file}");
        }
    }

    #[test]
    fn both_sides_get_the_same_numbers() {
        for (parent, filler_count) in [(PARENT, 0), (&PARENT.replace("'? b'", "'? b','c'"), 1)] {
            let inventory = situation(&[CHILD, parent].concat()).inventory;
            let [child, parent] = [(0, "orders"), (1, "customers")].map(|(index, name)| {
                let table = inventory.object("shop", &ObjectKey::table(name)).unwrap();
                let additions = table
                    .table_details
                    .enum_columns
                    .additions(&inventory.non_row_statements[index].0);
                Vec::from_iter(additions.into_iter().map(|it| it.1))
            });
            assert_eq!(parent, [",X'F09F9880'", ",X'F09F98A22062'"]);
            assert_eq!(child[filler_count..], parent);
        }
    }
}
