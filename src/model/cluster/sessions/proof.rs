//! Proves from a server's list of metadata locks which sessions another one waits for.
//!
//! The list has only the granted locks. What a session waits for follows from the locks that it has
//! already, from its statement, or from there being only one holder.

use std::collections::BTreeSet;

use super::statement::{StatementKind, TableAccess, TableUse};
use super::waits::WaitCause;
use super::{LockedObject, MemberSessions, MetadataLock, Session};

const GLOBAL_LOCK_MODE_PREFIXES: [&str; 3] =
    ["MDL_BACKUP_FLUSH", "MDL_BACKUP_FTWRL", "MDL_BACKUP_WAIT_"];

impl MetadataLock {
    /// Whether this lock on a table keeps another session from such an access.
    pub(super) fn prevents(&self, access: TableAccess) -> bool {
        match self.mode.as_str() {
            "MDL_EXCLUSIVE" | "MDL_SHARED_NO_READ_WRITE" => true,
            "MDL_SHARED_NO_WRITE" | "MDL_SHARED_READ_ONLY" => access != TableAccess::Read,
            _ => access == TableAccess::Exclusive,
        }
    }

    fn stops_all_writes(&self) -> bool {
        let mut prefixes = GLOBAL_LOCK_MODE_PREFIXES.iter();
        prefixes.any(|prefix| self.mode.starts_with(prefix))
    }
}

/// The ids of the sessions whose locks conflict with what `waiter` requires. `tables` are those of
/// its statement.
pub(super) fn conflicting_holder_ids(
    member: &MemberSessions,
    cause: WaitCause,
    waiter: &Session,
    tables: &[TableUse],
) -> BTreeSet<u64> {
    let locks = member.list.metadata_locks.iter();
    let (own, others): (Vec<_>, Vec<_>) = locks.partition(|it| it.session_id == waiter.id);
    let conflicts = |lock: &&MetadataLock| {
        if cause == WaitCause::GlobalLock {
            return lock.stops_all_writes();
        }
        waiter.state == "Waiting for table metadata lock"
            && lock.object == LockedObject::Table
            && (own.iter().any(|own| is_about_to_change(waiter, own, lock))
                || (tables.iter()).any(|it| is_on(member, lock, it) && lock.prevents(it.access)))
    };
    let conflicting = others.into_iter().filter(conflicts);
    conflicting.map(|lock| lock.session_id).collect()
}

/// Whether the waiter's `own` lock shows that it requires the table of `other` exclusively:
/// `ALTER TABLE` begins with an upgradable lock, and `DROP DATABASE` with one on the database.
fn is_about_to_change(waiter: &Session, own: &MetadataLock, other: &MetadataLock) -> bool {
    own.database == other.database
        && match (own.object, own.mode.as_str()) {
            (LockedObject::Table, "MDL_SHARED_UPGRADABLE") => own.table == other.table,
            (LockedObject::Database, "MDL_EXCLUSIVE") => {
                waiter.statement_kind() == Some(StatementKind::Ddl)
            }
            _ => false,
        }
}

fn is_on(member: &MemberSessions, lock: &MetadataLock, table: &TableUse) -> bool {
    let is_same = |locked: &str, named: &str| {
        locked == named
            || (member.server.has_case_insensitive_names && locked == named.to_lowercase())
    };
    is_same(&lock.database, &table.database) && is_same(&lock.table, &table.name)
}
