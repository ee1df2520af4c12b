//! A cluster whose data is moving to another one, or has moved. No finding suggests the start of an old copy.

use model::cluster::journal_summary::MoveRecord;
use model::cluster::snapshot::Snapshot;

use crate::copy::is_closed_by_move;
use crate::report::age::format_age;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::{kubernetes, storage};

fn describe_move(snapshot: &Snapshot, moved: &MoveRecord) -> String {
    let (name, new) = (&snapshot.target.name, &moved.description);
    let ago = format_age(snapshot.taken_at, moved.at);
    format!("the data of {name} moved to {new} {ago} ago")
}

pub(super) fn check_running_source(snapshot: &Snapshot) -> Option<Finding> {
    let moved = snapshot.move_record()?;
    let awaits_stop = snapshot.outgoing_move().is_some() && is_closed_by_move(snapshot);
    if snapshot.desired_member_count() == 0 || awaits_stop {
        return None;
    }
    let (name, new) = (&snapshot.target.name, &moved.description);
    let fact = describe_move(snapshot, moved);
    let summary = format!("{fact}, but {name} still runs with the old copy");
    let fix = format!(
        "Save what clients have written here since, which {new} lacks. Then stop {name}, and switch the clients again."
    );
    let finding = Finding::new(&storage::MOVED_AWAY, summary)
        .with_evidence("fix", fix)
        .with_evidence(
            "if you have gone back on purpose",
            format!("`kubectl mariadb start {name}` forgets the move"),
        )
        .suggest(Verb::CreateBackup, name);
    Some(finding.suggest(Verb::Stop, name))
}

/// The finding for a cluster that is scaled to zero, if it is the source of a move.
pub(super) fn check_stopped_source(snapshot: &Snapshot) -> Option<Finding> {
    let moved = snapshot.move_record()?;
    let (name, new) = (&snapshot.target.name, &moved.description);
    let fact = describe_move(snapshot, moved);
    let summary = format!("{fact}; {name} is stopped, and keeps the old copy");
    let fix = format!(
        "Check that all clients use {new}; its `operation show` has the commands. Then remove {name} from your manifests, and delete it."
    );
    let finding = Finding::new(&kubernetes::SCALED_TO_ZERO, summary)
        .with_evidence("fix", fix)
        .with_evidence(
            "to go back",
            format!("`kubectl mariadb start {name}`, and a `copy --final` from {new}"),
        );
    Some(if moved.is_in_same_context {
        let (new_name, namespace) = (&moved.name, &moved.namespace);
        finding.suggest(
            Verb::ShowOperation,
            &format!("{new_name} -n {namespace} -o wide"),
        )
    } else {
        finding.suggest(Verb::Explain, storage::MOVED_AWAY.code)
    })
}

pub(super) fn check_open_move(snapshot: &Snapshot) -> Option<Finding> {
    let open = snapshot.open_move()?;
    let is_source = snapshot.outgoing_move().is_some();
    let (source, target) = (&open.source, &open.target);
    let is_closed = is_source && is_closed_by_move(snapshot);
    let lag = match &open.level {
        _ if open.is_complete || is_closed => "the copy is complete".to_owned(),
        None => "not caught up yet".to_owned(),
        Some((at, position)) => {
            let missing = snapshot.servers_by_member().map(|(_, server)| {
                let logged = server.gtid_variables.binlog_pos.0.iter();
                let applied = |domain| position.gtids.0.get(domain).map_or(0, |it| it.sequence);
                logged
                    .map(|(domain, it)| it.sequence.saturating_sub(applied(domain)))
                    .sum::<u64>()
            });
            let count = missing.max().filter(|_| is_source);
            let since = count.map(|it| format!(", {it} transactions since"));
            let ago = format_age(snapshot.taken_at, *at);
            format!("caught up {ago} ago{}", since.unwrap_or_default())
        }
    };
    let summary = if is_source {
        format!("moving to {target}: {lag}")
    } else {
        format!("receiving {source}: {lag}")
    };
    let finding = Finding::new(&storage::MOVE_IS_OPEN, summary);
    if is_source && open.source_context.is_some() {
        return Some(finding.suggest(Verb::Explain, storage::MOVE_IS_OPEN.code));
    }
    let (name, namespace) = (&target.name, &target.namespace);
    let flags = ["--final", "-n", namespace].map(str::to_owned);
    let abort = format!("`kubectl mariadb operation abort {name} -n {namespace}`");
    let arguments = format!("{name} -n {namespace}");
    if open.is_complete && is_source && !is_closed && snapshot.servers().next().is_some() {
        return Some(finding.suggest(Verb::Abort, &arguments));
    }
    let mut finding = finding.with_evidence("to give it up", abort);
    if open.is_complete || is_closed {
        return Some(finding.suggest(Verb::Resume, &arguments));
    }
    let command = Verb::Copy.with_arguments(open.arguments.iter().cloned().chain(flags));
    finding.next_commands.push(command);
    Some(finding)
}
