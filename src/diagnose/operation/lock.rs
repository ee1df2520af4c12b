//! How changes that are no operations heed the lock. Their roles may not write the journal, so they
//! read it right before they act.

use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::{Failure, FailureKind};

/// The operations that a change has to wait for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// An interrupted one does not count, because the change may be what lets it continue. Nor does
    /// a journal that the user may not read.
    Running,
    Unfinished,
}

/// # Errors
/// Such an operation exists, or may exist.
pub fn ensure_unlocked(snapshot: &Snapshot, conflict: Conflict) -> Result<(), Failure> {
    let operation = match snapshot.objects.journal_summary.as_result() {
        Ok(journal) => journal.unfinished_operation.as_ref(),
        Err(Why::Forbidden(_)) if conflict == Conflict::Running => None,
        Err(why) => {
            let kind = match why {
                Why::Forbidden(_) => FailureKind::Forbidden,
                _ => FailureKind::Unobserved,
            };
            return Err(Failure::new(
                kind,
                format!("it is unknown whether another operation is running: {why}"),
            ));
        }
    };
    let Some(operation) =
        operation.filter(|it| conflict == Conflict::Unfinished || it.is_running(snapshot.taken_at))
    else {
        return Ok(());
    };
    let name = &snapshot.target.name;
    let message = format!(
        "the operation `{}` on {name} is not finished",
        operation.name
    );
    let hint = if operation.is_running(snapshot.taken_at) {
        format!("wait for its end, or run `kubectl mariadb operation stop {name}`")
    } else {
        "end it with `operation resume` or `operation abort`".to_owned()
    };
    Err(Failure::refused(message).with_hint(hint))
}

#[cfg(test)]
mod tests;
