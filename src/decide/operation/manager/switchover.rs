//! mariadb-operator moves the primary of its clusters itself, as `primary.podIndex` of their object says. It has no deadline: a server
//! that does not catch up would leave the primary read-only for hours. So the index is changed only while the cluster is healthy, and set
//! back after a timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::decide::operation::action::Action;
use crate::decide::operation::gates::{AGREE, wait};
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::operation::switchover::refusals::elsewhere;
use crate::decide::operation::switchover::{Switchover, formation};
use crate::decide::rules::primary::OPERATOR_STAYS;
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, OperatorView};
use crate::model::snapshot::Snapshot;

use super::primary::waits_again;
use super::scale::{denied, under_way};
use super::steering::unread;
use super::view;

/// How long the operator may take: its own wait for a replica is 10 s, and it makes two attempts then.
const TAKES: Duration = Duration::from_secs(30);
/// Conditions of a Galera cluster that are False while the operator changes it.
const QUIET_OF_GALERA: [&str; 4] = ["GaleraReady", "Updated", "StorageResized", "BackupRestored"];

/// The primary of a Galera cluster, as the operator reports.
pub fn primary(seen: &Snapshot) -> Option<Ordinal> {
    view(seen)?.status.current_primary_index
}

/// Whether the operator would do a switchover now.
pub fn is_ready(seen: &Snapshot) -> Result<(), Refusal> {
    let name = &seen.target.name;
    let refusal = |summary: String| Refusal::new(&OPERATOR_STAYS, summary);
    let Some(view) = view(seen) else {
        return Err(
            refusal(format!("the MariaDB object of {name} cannot be read"))
                .plugin(&format!("status {name}")),
        );
    };
    if view.spec.suspended {
        let summary =
            format!("mariadb-operator is suspended for {name}: it would not move the primary");
        return Err(refusal(summary).plugin(&format!("unsuspend {name}")));
    }
    if let Some(max_scale) = &view.spec.max_scale {
        let summary = format!(
            "MaxScale {max_scale} moves the primary of {name}, and mariadb-operator does not"
        );
        return Err(refusal(summary).kubectl(&format!("describe maxscale {max_scale}")));
    }
    let busy = match view.spec.mode {
        ClusterMode::Replication => under_way(seen, view),
        ClusterMode::Galera | ClusterMode::Standalone => denied(view, &QUIET_OF_GALERA).collect(),
    };
    if !busy.is_empty() {
        let summary = format!(
            "mariadb-operator is changing {name}: it would not move the primary now, or stop in the middle"
        );
        return Err(refusal(summary)
            .may_pass()
            .because(busy)
            .plugin(&format!("status {name}")));
    }
    Ok(())
}

pub fn decide(seen: &Snapshot, switchover: &Switchover) -> Decision {
    let Some(view) = view(seen) else {
        return unread();
    };
    if switchover.moved && view.spec.primary_index != Some(switchover.to) {
        return Decision::Refuse(elsewhere(seen, switchover.to, view.spec.primary_index));
    }
    let (from, to) = (seen.pod_name(switchover.from), seen.pod_name(switchover.to));
    if !switchover.moved {
        let say = format!(
            "let mariadb-operator make {to} the primary instead of {from}, and wait until all others replicate from it"
        );
        let say = if view.spec.mode == ClusterMode::Galera {
            format!("let mariadb-operator point its Services to {to}")
        } else {
            say
        };
        let steps = vec![Step::new(
            format!("make {to} the primary"),
            say,
            Action::MovePrimary { to: switchover.to },
        )];
        return Decision::Go(Plan {
            steps,
            notes: notes(seen, view, switchover),
            ..Plan::default()
        });
    }
    if view.status.current_primary_index != Some(switchover.to) {
        return wait(
            format!(
                "mariadb-operator has not made {to} the primary yet: {}",
                view.says()
            ),
            TAKES,
        );
    }
    let whole = switchover
        .formation(seen)
        .and_then(|formation| formation.whole(seen, &BTreeSet::new()));
    if let Err(why) = whole {
        return wait(why, AGREE);
    }
    finished(seen)
}

/// The switchover is complete, but the new primary may still wait too briefly for its replicas.
fn finished(seen: &Snapshot) -> Decision {
    match waits_again(seen) {
        None => Decision::Done,
        Some(step) => Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }),
    }
}

/// The index is set back as long as the operator has not moved the primary. After that, the primary stays where it is.
pub fn back(seen: &Snapshot, switchover: &Switchover) -> Decision {
    let Some(view) = view(seen) else {
        return unread();
    };
    if let Some(step) = called_off(seen, switchover) {
        return Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        });
    }
    if view.spec.primary_index.is_some()
        && view.spec.primary_index != view.status.current_primary_index
    {
        return wait(
            format!("mariadb-operator is moving the primary: {}", view.says()),
            TAKES,
        );
    }
    finished(seen)
}

/// Tells the operator to leave the primary where it is. `None`: no switchover was requested, or the operator has completed it.
pub fn called_off(seen: &Snapshot, switchover: &Switchover) -> Option<Step> {
    let view = view(seen)?;
    let is_under_way = view.spec.primary_index == Some(switchover.to)
        && view.status.current_primary_index == Some(switchover.from);
    is_under_way.then(|| {
        let pod = seen.pod_name(switchover.from);
        let say = format!("tell mariadb-operator to keep {pod} as the primary: the operator makes it writable again");
        Step::new(format!("keep {pod} the primary"), say, Action::MovePrimary { to: switchover.from })
    })
}

fn notes(seen: &Snapshot, view: &OperatorView, switchover: &Switchover) -> Vec<String> {
    let primary = formation(seen, switchover.from, true).ok();
    let moving = primary.and_then(|formation| formation.moving_note(seen, &[switchover.from]));
    let auto = format!(
        "If MariaDB {} comes from Git, change primary.podIndex there as well: the next sync would move the primary back.",
        view.name
    );
    moving.into_iter().chain([auto]).collect()
}

/// Whether the `MariaDB` object names this primary.
#[must_use]
pub fn is_requested(seen: &Snapshot, primary: Ordinal) -> bool {
    view(seen).is_some_and(|view| view.spec.primary_index == Some(primary))
}
