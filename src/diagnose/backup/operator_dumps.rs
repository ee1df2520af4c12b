//! The dumps that mariadb-operator makes. Those of Galera have no accounts, because its restore could
//! not replicate them.

use model::cluster::snapshot::Snapshot;
use model::operator::{BackupKind, ClusterMode};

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
