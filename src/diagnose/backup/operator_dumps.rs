//! The dumps that mariadb-operator makes of Galera have no accounts, because its restore could not
//! replicate them. It creates only those again that have a `User` object.

use serde_json::Value;

use model::cluster::snapshot::Snapshot;
use model::operator::{BackupKind, ClusterMode};

use crate::backup::saved_accounts::BUILT_IN_USERS;

/// Whether the backup object of this name leaves the accounts out. It need not exist yet.
#[must_use]
pub fn operator_omits_accounts(snapshot: &Snapshot, kind: BackupKind, name: &str) -> bool {
    let mut objects = snapshot
        .operator()
        .into_iter()
        .flat_map(|it| it.backups.known_items());
    let setting = objects
        .find(|it| it.kind == kind && it.name == name)
        .and_then(|it| it.ignores_global_priv);
    kind == BackupKind::Logical
        && setting.unwrap_or_else(|| {
            snapshot
                .mariadb_object()
                .is_some_and(|it| it.spec.mode == ClusterMode::Galera)
        })
}

/// The name of a scheduled `Backup`, if no schedule of the operator saves the accounts.
#[must_use]
pub fn schedule_without_accounts(snapshot: &Snapshot) -> Option<&str> {
    let mut active = snapshot
        .operator()?
        .backups
        .known_items()
        .filter(|it| it.schedule.is_some() && !it.is_suspended);
    let first = active.clone().next()?;
    active
        .all(|it| operator_omits_accounts(snapshot, it.kind, &it.name))
        .then_some(&first.name)
}

/// The first of a server's users and roles that a new cluster would lack.
#[must_use]
pub fn find_undeclared_account(names: Vec<String>, user_objects: &[Value]) -> Option<String> {
    let is_declared = |name: &str| {
        user_objects
            .iter()
            .any(|it| it["spec"].get("name").unwrap_or(&it["metadata"]["name"]) == name)
    };
    names
        .into_iter()
        .find(|it| !BUILT_IN_USERS.contains(&it.as_str()) && it != "mysql" && !is_declared(it))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_account_that_was_created_by_sql_counts() {
        let objects = [
            json!({"metadata": {"name": "db-user"}, "spec": {"name": "shop"}}),
            json!({"metadata": {"name": "app"}}),
        ];
        let names = ["root", "mysql", "shop", "app", "clerk"].map(str::to_owned);
        assert_eq!(
            find_undeclared_account(names.into(), &objects).as_deref(),
            Some("clerk")
        );
    }
}
