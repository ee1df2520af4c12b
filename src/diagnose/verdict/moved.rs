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
    let way_back = format!(
        "only if you go back on purpose, without the rows written to {new}: `kubectl mariadb start {name}`"
    );

    if snapshot.desired_member_count() > 0 {
        let summary = format!("{fact}, but {name} still runs with the old copy");
        let finding = Finding::new(&storage::MOVED_AWAY, summary)
            .with_evidence("rows that clients write here", format!("{new} lacks them"))
            .with_evidence("way back", way_back);
        return Some(finding.suggest_plugin_command(&format!("stop {name}")));
    }

    let summary = format!("{fact}; {name} is stopped, and keeps the old copy");
    let fix = format!(
        "Once the clients work with {new}, remove {name} from your manifests, and delete it."
    );
    let finding = Finding::new(&kubernetes::SCALED_TO_ZERO, summary)
        .with_evidence("fix", fix)
        .with_evidence("way back", way_back);
    Some(if moved.is_in_same_context {
        finding.suggest_plugin_command(&format!("status {} -n {}", moved.name, moved.namespace))
    } else {
        finding.suggest(Verb::Explain, storage::MOVED_AWAY.code)
    })
}
