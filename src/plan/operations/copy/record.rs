//! The record of an open move, as each stage changes it.

use std::collections::BTreeSet;

use model::cluster::journal_summary::{EarlierDatabase, OpenMove};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Target;

/// Refuses a move whose source or target has a part in another one.
///
/// # Errors
/// Names that move.
pub fn ensure_no_other_move(sides: [&Snapshot; 2]) -> Result<(), Failure> {
    // An installation that was made anew under its name takes the place of the former.
    let names = sides.map(|it| (&it.target.namespace, &it.target.name));
    let mut moves = (sides.into_iter()).filter_map(|it| Some((it, it.open_move()?)));
    let other = moves.find(|(_, open)| {
        [&open.source, &open.target].map(|it| (&it.namespace, &it.name)) != names
    });
    other.map_or(Ok(()), |(side, open)| {
        let Target { namespace, name } = &side.target;
        let message = format!(
            "the move of {} to {} is unfinished",
            open.source, open.target
        );
        Err(Failure::refused(message).with_hint(format!(
            "end it with `kubectl mariadb operation abort {name} -n {namespace}`"
        )))
    })
}

/// The record of a command, with what `earlier` ones have changed. `log_format` is the source's, if
/// the command replays its log.
#[must_use]
pub fn continue_record(
    mut open: OpenMove,
    earlier: Option<&OpenMove>,
    log_format: Option<&str>,
) -> OpenMove {
    if let Some(earlier) = earlier.cloned() {
        (open.started_at, open.level) = (earlier.started_at, earlier.level);
        (open.databases, open.accounts) = (earlier.databases, earlier.accounts);
        (open.revocations, open.client_commands) = (earlier.revocations, earlier.client_commands);
        open.earlier_log_format = earlier.earlier_log_format;
    }
    if let Some(format) = log_format.filter(|it| *it != "ROW") {
        open.earlier_log_format = Some(format.to_owned());
    }
    open
}

/// Whether the target has loaded the dump of an earlier command.
#[must_use]
pub fn has_loaded_dump(target: &Snapshot) -> bool {
    target.objects.journal_summary.known().is_some_and(|it| {
        it.open_move.as_ref().is_some_and(|open| !open.awaits_load)
            && it.unfinished_operation.is_none()
    })
}

/// From the first write to the target on, nothing may take it for a mere copy.
#[must_use]
pub fn completed_record(open: OpenMove) -> OpenMove {
    OpenMove {
        is_complete: true,
        databases: [].into(),
        accounts: BTreeSet::new(),
        revocations: BTreeSet::new(),
        ..open
    }
}

/// What an abort removes from the target, and what it leaves.
pub(super) fn describe_removal(open: &OpenMove) -> String {
    let (mut removed, mut kept) = (Vec::new(), Vec::new());
    for (name, earlier) in &open.databases {
        match earlier {
            EarlierDatabase::Absent => removed.push(format!("the database {name}")),
            EarlierDatabase::Empty { .. } => removed.push(format!("the contents of {name}")),
            EarlierDatabase::Used => kept.push(name.as_str()),
        }
    }
    removed.extend(open.accounts.iter().map(|it| format!("the account {it}")));
    removed.extend(
        (!open.revocations.is_empty()).then(|| "the grants that the move has added".to_owned()),
    );
    let removal = (!removed.is_empty())
        .then(|| format!("REMOVED from {}: {}.", open.target, removed.join(", ")));
    let rest = (!kept.is_empty()).then(|| {
        format!(
            "{} had tables before, and stays as it is; if the move has replaced them, it has named the file that has them.",
            kept.join(", ")
        )
    });
    Vec::from_iter(removal.into_iter().chain(rest)).join(" ")
}
