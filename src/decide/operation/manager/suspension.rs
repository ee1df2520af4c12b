//! `suspend` and `unsuspend`: whether mariadb-operator acts on a cluster.

use serde::{Deserialize, Serialize};

use crate::decide::operation::action::Range;
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::gates::{JOIN, galera, together, wait};
use crate::decide::operation::goal::Goal;
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, Refusal};
use crate::decide::operation::procedure::{Completion, Procedure};
use crate::decide::operation::stopped::Stopped;
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, OperatorView, Steering};
use crate::model::snapshot::Snapshot;

use super::steering::{
    PASS, giving_back, is_lost_to, left, next, stands_still, suspend, switch_left,
};
use super::view;

pub fn begin(goal: Goal, seen: &Snapshot, stopped: Option<&Stopped>) -> Result<Beginning<()>, Why> {
    let name = &seen.target.name;
    let Some(view) = view(seen) else {
        let summary = format!(
            "no mariadb-operator manages {name}: there is nothing to {}",
            goal.verb()
        );
        return Ok(Beginning::Refuse(Refusal::new(
            &rules::NOT_THIS_KIND,
            summary,
        )));
    };
    match goal {
        Goal::Suspend if view.spec.suspended && view.status.is_suspended() => Ok(
            Beginning::Nothing(format!("mariadb-operator is suspended for {name} already")),
        ),
        Goal::Unsuspend if !view.spec.suspended => Ok(Beginning::Nothing(format!(
            "mariadb-operator is not suspended for {name}"
        ))),
        Goal::Unsuspend => Ok(match gate(seen, view, stopped) {
            Some(refusal) => Beginning::Refuse(refusal),
            None => Beginning::of(seen, ()),
        }),
        _ => Ok(Beginning::of(seen, ())),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspending;

impl Procedure for Suspending {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        Ok(suspending(seen, required(seen)?))
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let name = &seen.target.name;
        Completion::new(format!(
            "mariadb-operator is suspended for {name} until `kubectl mariadb unsuspend {name}`."
        ))
        .plugin(&format!("unsuspend {name}"))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsuspending;

impl Procedure for Unsuspending {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        Ok(unsuspending(seen, required(seen)?, memo))
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        Completion::new(format!(
            "mariadb-operator manages {} again, and reports that it is ready.",
            seen.target.name
        ))
    }
}

fn required(seen: &Snapshot) -> Result<&OperatorView, Why> {
    view(seen).ok_or_else(|| Why::Failed("the MariaDB object cannot be read".to_owned()))
}

fn suspending(seen: &Snapshot, view: &OperatorView) -> Decision {
    if !view.spec.suspended {
        return Decision::Go(Plan {
            steps: vec![suspend(view)],
            notes: not_a_stop(seen),
            ..Plan::default()
        });
    }
    stands_still(view).map_or_else(|why| wait(why, PASS), |()| Decision::Done)
}

fn unsuspending(seen: &Snapshot, view: &OperatorView, memo: &Memo) -> Decision {
    let last = Steering {
        suspended: false,
        force: None,
        ..Steering::of(view)
    };
    if view.spec.suspended {
        if let Some(refusal) = gate(seen, view, None) {
            return Decision::Refuse(refusal);
        }
        let steps = giving_back(seen, view, last, memo.range);
        return Decision::Go(Plan {
            steps,
            notes: fires(seen, view),
            ..Plan::default()
        });
    }
    if let Some(why) = left(seen, view, &last) {
        return wait(why, JOIN);
    }
    let steps = next(seen, view, last, memo.range);
    if !steps.is_empty() {
        return Decision::Go(Plan {
            steps,
            ..Plan::default()
        });
    }
    match view.status.condition("Ready") {
        Some(ready) if ready.holds == Some(true) => Decision::Done,
        // In maintenance mode with `cordon`, the cluster never becomes Ready.
        Some(ready)
            if ready.reason == "Cordoned" && view.maintenance().is_some_and(|mode| mode.cordon) =>
        {
            Decision::Done
        }
        Some(ready) => wait(
            format!("the condition Ready of MariaDB {} is {ready}", view.name),
            JOIN,
        ),
        None => wait(
            format!(
                "mariadb-operator has not reported the state of {} yet",
                view.name
            ),
            JOIN,
        ),
    }
}

fn not_a_stop(seen: &Snapshot) -> Vec<String> {
    let name = &seen.target.name;
    vec![format!(
        "While mariadb-operator is suspended, it does no failover, recovery or physical backup for {name}, and does not update the status \
         of its object. `kubectl mariadb unsuspend {name}` resumes it."
    )]
}

/// Changes that were requested during the suspension, and happen at once.
fn fires(seen: &Snapshot, view: &OperatorView) -> Vec<String> {
    let mut notes = Vec::new();
    let (wanted, current) = (view.spec.primary_index, view.status.current_primary_index);
    if let (Some(wanted), Some(current)) = (wanted, current)
        && wanted != current
    {
        notes.push(format!(
            "It then moves the primary from {} to {}.",
            seen.pod_name(current),
            seen.pod_name(wanted)
        ));
    }
    if let Some(mode) = view.spec.maintenance.filter(|mode| mode.shuts_out()) {
        notes.push(format!("It then enforces its maintenance mode ({mode}): clients cannot work as usual until that is ended."));
    }
    notes
}

/// Whether every member is Synced in one primary component.
fn whole(seen: &Snapshot) -> Result<(), String> {
    let range = Range::of(&seen.objects.stateful_set);
    let first = Ordinal(range.start);
    let history = galera(seen, first).map(|galera| galera.status.cluster_state_uuid);
    let history =
        history.ok_or_else(|| format!("{} reports no state UUID", seen.pod_name(first)))?;
    together(seen, &range.ordinals().collect(), history)
}

/// States in which the operator must not be resumed (safety F4).
fn gate(seen: &Snapshot, view: &OperatorView, stopped: Option<&Stopped>) -> Option<Refusal> {
    let (name, set) = (&seen.target.name, &seen.objects.stateful_set);
    let refuse = |summary: String| Refusal::new(&rules::NOT_TO_ACT, summary);
    if stopped.is_some() && set.replicas == 0 {
        let summary = format!(
            "{name} was stopped with `kubectl mariadb stop`: mariadb-operator would start members in any order"
        );
        return Some(refuse(summary).plugin(&format!("start {name}")));
    }
    let is_galera = view.spec.mode == ClusterMode::Galera;
    if is_galera && Groups::of(seen).primaries().next().is_none() {
        let summary =
            format!("no member of {name} is Primary: mariadb-operator would bootstrap one at once");
        return Some(refuse(summary).plugin(&format!("galera recover {name}")));
    }
    // A forced bootstrap keeps it from scaling the cluster to 0, but would bootstrap a second one in a pod that is not Synced (safety A1).
    if is_lost_to(view)
        && let Err(why) = whole(seen)
    {
        let summary = format!(
            "mariadb-operator considers {name} lost, and would restart or bootstrap pods at once: not all are Synced"
        );
        return Some(
            refuse(summary)
                .because([why])
                .plugin(&format!("galera recover {name}"))
                .plugin(&format!("status {name}")),
        );
    }
    if view.spec.replicas != set.replicas {
        let summary = format!("mariadb-operator would change the number of pods of {name} at once");
        return Some(refuse(summary).because([
            format!(
                "spec.replicas of MariaDB {}: {}",
                view.name, view.spec.replicas
            ),
            format!("spec.replicas of the StatefulSet: {}", set.replicas),
        ]));
    }
    if let Some(pod) = &view.spec.force_bootstrap_in {
        let (group, remove) = (
            view.group.name(),
            r#"{"spec":{"galera":{"recovery":{"forceClusterBootstrapInPod":null}}}}"#,
        );
        let summary = format!(
            "a forced bootstrap from {pod} is set: mariadb-operator would use it at the next outage"
        );
        return Some(refuse(summary).kubectl(&format!(
            "patch mariadbs.{group} {name} --type=merge -p {remove}"
        )));
    }
    let pod = switch_left(seen)?;
    Some(
        refuse(format!(
            "{pod} would bootstrap a cluster of its own at its next start"
        ))
        .plugin(&format!("status {name}")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Fact;
    use crate::model::manager::{Manager, Operator};
    use crate::model::operator::{Condition, Maintenance};
    use crate::model::testing::{galera_of, healthy_galera, noon, operator_view, silence};

    /// A suspended operator, and its last condition GaleraReady.
    fn suspended(galera_ready: Option<bool>) -> Snapshot {
        let mut seen = healthy_galera();
        let mut view = operator_view();
        (view.spec.mode, view.spec.suspended) = (ClusterMode::Galera, true);
        if galera_ready.is_some() {
            let (reason, message) = ("GaleraNotReady".to_owned(), "Galera not ready".to_owned());
            let name = "GaleraReady".to_owned();
            view.status.conditions.push(Condition {
                name,
                holds: galera_ready,
                reason,
                message,
                since: Some(noon()),
            });
        }
        let (group, name, unasked) = (view.group, view.name.clone(), || {
            Fact::Unknown(Why::NotAsked)
        });
        let backups = Fact::Unknown(Why::NotAsked);
        let operator = Operator {
            group,
            name,
            owns: true,
            view: Fact::Known(view),
            backups,
            deployments: unasked(),
        };
        seen.objects.manager = Manager::Operator(Box::new(operator));
        seen
    }

    fn refused(seen: &Snapshot) -> Option<Refusal> {
        match begin(Goal::Unsuspend, seen, None).unwrap() {
            Beginning::Refuse(refusal) => Some(refusal),
            _ => None,
        }
    }

    /// It would scale the cluster to 0, or bootstrap a second one, beside a primary component.
    #[test]
    fn an_operator_that_considers_a_running_cluster_lost_stays_suspended_until_all_are_synced() {
        let mut apart = suspended(Some(false));
        silence(&mut apart, 2);
        let refusal = refused(&apart).expect("a refusal");
        assert_eq!(refusal.rule.code, "MDB733");
        assert!(
            refusal.summary.contains("considers db lost")
                && refusal.summary.ends_with("not all are Synced"),
            "{refusal:?}"
        );
        assert!(
            refusal.because.iter().any(|why| why.contains("db-2")),
            "{refusal:?}"
        );
        let mut joining = suspended(Some(false));
        let status = &mut galera_of(&mut joining, 1).status;
        (status.local_state, status.state_comment) =
            (crate::model::wsrep::LocalState::Joined, "Joined".to_owned());
        let refusal = refused(&joining).expect("a refusal");
        assert!(
            refusal.summary.contains("considers db lost") && refusal.because == ["db-1 is Joined"],
            "{refusal:?}"
        );
    }

    #[test]
    fn a_whole_cluster_or_one_that_the_operator_believes_in_is_no_reason_to_wait() {
        assert_eq!(
            refused(&suspended(Some(false))),
            None,
            "whole: it finds every pod Synced"
        );
        for believes in [None, Some(true)] {
            let mut apart = suspended(believes);
            silence(&mut apart, 2);
            let refusal = refused(&apart);
            assert!(
                refusal
                    .as_ref()
                    .is_none_or(|refusal| !refusal.summary.contains("db lost")),
                "{refusal:?}"
            );
        }
    }

    /// A cordoned cluster is never Ready.
    #[test]
    fn an_operator_that_keeps_clients_out_on_purpose_is_not_waited_for() {
        let mut seen = suspended(Some(true));
        let memo = Memo::new(&seen);
        let Manager::Operator(operator) = &mut seen.objects.manager else {
            panic!("no operator")
        };
        let Fact::Known(view) = &mut operator.view else {
            panic!("unknown")
        };
        view.spec.suspended = false;
        let ready = view
            .status
            .conditions
            .iter_mut()
            .find(|condition| condition.name == "Ready")
            .unwrap();
        (ready.holds, ready.reason) = (Some(false), "Cordoned".to_owned());
        let mut with = view.clone();
        assert!(
            matches!(unsuspending(&seen, &with, &memo), Decision::Wait { .. }),
            "without maintenance mode"
        );
        with.spec.maintenance = Some(Maintenance {
            cordon: true,
            drains: false,
            read_only: false,
        });
        assert!(matches!(unsuspending(&seen, &with, &memo), Decision::Done));
        with.spec.suspended = true;
        assert!(
            fires(&seen, &with)
                .iter()
                .any(|note| note.contains("maintenance mode (cordon)"))
        );
    }

    /// The same gate holds between the confirmation and the first step.
    #[test]
    fn what_happens_after_the_confirmation_is_refused_too() {
        let whole = suspended(Some(false));
        let memo = Memo::new(&whole);
        assert!(matches!(
            Unsuspending.decide(&whole, &memo),
            Ok(Decision::Go(_))
        ));
        let mut apart = whole;
        silence(&mut apart, 0);
        let Ok(Decision::Refuse(refusal)) = Unsuspending.decide(&apart, &memo) else {
            panic!("it continues")
        };
        assert!(
            refusal.rule.code == "MDB733" && refusal.summary.contains("db lost"),
            "{refusal:?}"
        );
    }
}
