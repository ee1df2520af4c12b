//! A cluster whose data `copy --final` has moved to another one.

use crate::age::format_age;
use crate::finding::{Finding, Verb};
use crate::rules::{kubernetes, storage};

use super::context::VerdictContext;

/// The finding for such a cluster, stopped or running. It never suggests a start.
pub(super) fn check_move(context: &VerdictContext) -> Option<Finding> {
    let snapshot = context.snapshot;
    let moved = (snapshot.objects.journal_summary.known()?.move_record).as_ref()?;
    let (name, new) = (&snapshot.target.name, &moved.description);
    let ago = format_age(snapshot.taken_at, moved.at);
    let fact = format!("the data of {name} moved to {new} {ago} ago");
    let (new_name, namespace) = (&moved.name, &moved.namespace);
    let start = format!("`kubectl mariadb start {name}`");

    if snapshot.desired_member_count() > 0 {
        let summary = format!("{fact}, but {name} still runs with the old copy");
        let fix = format!(
            "Save what clients have written here since, which {new} lacks. Then stop {name}, and switch the clients again."
        );
        let finding = Finding::new(&storage::MOVED_AWAY, summary)
            .with_evidence("fix", fix)
            .with_evidence(
                "if you have gone back on purpose",
                format!("{start} forgets the move"),
            );
        let finding = finding.suggest(Verb::CreateBackup, name);
        return Some(finding.suggest_plugin_command(&format!("stop {name}")));
    }

    let summary = format!("{fact}; {name} is stopped, and keeps the old copy");
    let fix = format!(
        "Check that all clients use {new}; its `operation show` has the commands. Then remove {name} from your manifests, and delete it."
    );
    let finding = Finding::new(&kubernetes::SCALED_TO_ZERO, summary)
        .with_evidence("fix", fix)
        .with_evidence(format!("to go back, without the rows of {new}"), start);
    Some(if moved.is_in_same_context {
        finding.suggest_plugin_command(&format!("operation show {new_name} -n {namespace} -o wide"))
    } else {
        finding.suggest(Verb::Explain, storage::MOVED_AWAY.code)
    })
}
