//! Unfinished operations of this plugin, and clusters that it has stopped.

use crate::decide::finding::Finding;
use crate::decide::operation::goal::Goal;
use crate::decide::rules::kubernetes as rule;
use crate::decide::verdict::scene::Scene;
use crate::model::fact::Why;
use crate::model::undertaking::Unfinished;

use super::{before, seconds};

/// Seconds without a heartbeat after which an operation was probably interrupted.
const HEARTBEAT_TIMEOUT: i64 = 60;

/// An unfinished operation.
pub(super) fn unfinished(scene: &Scene) -> Option<Finding> {
    let (name, begun) = (&scene.seen.target.name, begun(scene)?);
    let finding = Finding::new(
        &rule::OPERATION_UNFINISHED,
        format!("{} is unfinished", told(scene, begun)),
    );
    let finding = finding.seen(
        format!("started, in configmap/kubectl-mariadb.{name}"),
        format!("{:.0}", begun.started),
    );
    Some(continued(scene, finding, begun))
}

/// Why a StatefulSet is scaled to 0, and what to do next.
pub(super) fn scaled_to_zero(scene: &Scene) -> Finding {
    let (seen, set) = (scene.seen, &scene.seen.objects.stateful_set.name);
    let finding = |why: &str| {
        let summary = format!("StatefulSet {set} is scaled to 0: no server runs{why}");
        Finding::new(&rule::SCALED_TO_ZERO, summary)
            .seen(format!("spec.replicas of statefulset/{set}"), 0)
    };
    let undertaking = seen.objects.undertaking.known();
    if let Some(begun) = begun(scene) {
        return continued(
            scene,
            finding(&format!("; {} is unfinished", told(scene, begun))),
            begun,
        );
    }
    let finding = match undertaking.map(|known| &known.stopped) {
        Ok(Some(stopped)) => {
            let ago = before(seen.taken, stopped.at);
            finding(&format!("; {} stopped it {ago} ago", stopped.by))
                .plugin(&format!("start {set}"))
        }
        Ok(None) | Err(Why::NotAsked) => finding(""),
        Err(why) => finding("").seen(
            "an unfinished operation, or a stop with this plugin",
            format!("? ({why})"),
        ),
    };
    finding.kubectl(&format!("get pvc -l {}", super::selector(scene)))
}

fn begun<'a>(scene: &Scene<'a>) -> Option<&'a Unfinished> {
    scene
        .seen
        .objects
        .undertaking
        .known()
        .ok()?
        .unfinished
        .as_ref()
}

/// ```text
/// `stop`, started 5 min ago by eve@laptop,
/// ```
fn told(scene: &Scene, begun: &Unfinished) -> String {
    // A newer version may know other operations.
    let goal = serde_json::from_value::<Goal>(serde_json::Value::String(begun.goal.clone()));
    let verb = goal
        .as_ref()
        .map_or(begun.goal.as_str(), |goal| goal.verb());
    let by = begun
        .holder
        .as_ref()
        .map_or_else(String::new, |holder| format!(" by {}", holder.who));
    format!(
        "`{verb}`, started {} ago{by},",
        before(scene.seen.taken, begun.started)
    )
}

fn continued(scene: &Scene, finding: Finding, begun: &Unfinished) -> Finding {
    let (name, unresponsive) = (
        &scene.seen.target.name,
        seconds(scene.seen.taken, begun.renewed),
    );
    if begun.holder.is_some() && unresponsive < HEARTBEAT_TIMEOUT {
        return finding
            .seen("last heartbeat", format!("{} s ago", unresponsive.max(0)))
            .plugin(&format!("operation show {name}"));
    }
    finding.plugin(&format!("operation resume {name}"))
}
