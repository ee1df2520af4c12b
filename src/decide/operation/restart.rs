//! `restart`: one pod after the other is evicted, with the gates of an upgrade and without any change of the template
//! (safety B9).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::decide::exit::{Standing, standing};
use crate::decide::rules::operations as rules;
use crate::model::disruption::Budget;
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::action::Action;
use super::beginning::Beginning;
use super::departure::heeded;
use super::formation::{BACK, Formation, does_not_start, server};
use super::gates::{bootstrapped_apart, changed_outside, wait};
use super::learned::Learned;
use super::manager::steering::{is_unread, unread};
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::pod_labels::PodLabels;
use super::procedure::{Completion, Inquiry, Procedure};
use super::restarted_primary::{RestartedPrimary, single_writer, still_read_only_note};
use super::stopped::Stopped;
use super::writable;

/// Of a restart: what the cluster does not show.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restart {
    /// uid of each pod that is to be replaced.
    pub pods: BTreeMap<Ordinal, String>,
    /// The pod that the user named. `None`: all.
    pub only: Option<Ordinal>,
    pub formation: Formation,
    /// The only server, if it accepted writes when the operation began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub single_writer: Option<Ordinal>,
    #[serde(default, skip_serializing_if = "PodLabels::is_empty")]
    pub labels: PodLabels,
}

impl Restart {
    fn primary(&self, seen: &Snapshot) -> Option<RestartedPrimary> {
        RestartedPrimary::of(seen, self.formation, self.single_writer)
    }

    /// The primary, once its old pod is being deleted. If it is read-only before that, another
    /// client has made it so, perhaps for a switchover.
    fn restarted_primary(&self, seen: &Snapshot) -> Option<RestartedPrimary> {
        let primary = self.primary(seen)?;
        let old_uid = self.pods.get(&primary.0)?;
        let pod = seen
            .members
            .get(&primary.0)
            .and_then(|member| member.pod.as_ref());

        pod.is_none_or(|pod| pod.uid != *old_uid || pod.deletion.is_some())
            .then_some(primary)
    }

    /// The steps that give the replaced pods back what they had.
    fn corrections(&self, seen: &Snapshot) -> Vec<Step> {
        let mut steps = self.labels.corrections(seen);
        steps.extend(
            self.restarted_primary(seen)
                .and_then(|primary| primary.correction(seen)),
        );
        steps
    }
}

/// `only`: the pod that the user names.
pub(super) fn begin(only: Option<Ordinal>, seen: &Snapshot) -> Result<Beginning<Restart>, Why> {
    let set = &seen.objects.stateful_set;
    if let Some(ordinal) = only.filter(|ordinal| !set.wants(*ordinal)) {
        let summary = format!("{} is not a pod of {}", seen.pod_name(ordinal), set.name);
        let refusal = Refusal::new(&rules::NOT_THIS_KIND, summary)
            .because([format!("spec.replicas: {}", set.replicas)]);
        return Ok(Beginning::Refuse(refusal));
    }
    let asked = |ordinal: &Ordinal| only.is_none_or(|only| only == *ordinal);
    let pods: BTreeMap<Ordinal, String> = seen
        .expected()
        .filter(|(ordinal, _)| asked(ordinal))
        .filter_map(|(ordinal, member)| Some((ordinal, member.pod.as_ref()?.uid.clone())))
        .collect();
    if pods.is_empty() {
        let what = only.map_or_else(|| set.name.clone(), |ordinal| seen.pod_name(ordinal));
        return Ok(Beginning::Nothing(format!(
            "{what} has no pod that could be restarted"
        )));
    }
    let broken = broken(seen, &pods, only);
    let formation = match of_down(seen, &broken) {
        Some(formation) => formation,
        None => match Formation::of(seen, "restart", &broken)? {
            Ok(formation) => formation,
            Err(refusal) => return Ok(Beginning::Refuse(refusal)),
        },
    };
    if let Err(why) = whole(formation, seen, &broken) {
        let summary = format!("{} is not healthy, so no pod of it is restarted", set.name);
        let refusal = Refusal::new(&rules::NOT_SETTLED, summary)
            .may_pass()
            .because([why])
            .plugin(&format!("status {}", set.name));
        return Ok(Beginning::Refuse(refusal));
    }
    let due: Vec<Ordinal> = pods.keys().copied().collect();
    if let Some(refusal) = writable::refused(seen, formation, &due) {
        return Ok(Beginning::Refuse(refusal));
    }
    Ok(Beginning::of(
        seen,
        Restart {
            pods,
            only,
            formation,
            single_writer: single_writer(seen, formation),
            labels: PodLabels::of(seen),
        },
    ))
}

/// Kubernetes evicts no pod that several PodDisruptionBudgets cover, whatever they allow.
#[must_use]
pub fn never_evicted(seen: &Snapshot, plan: &Plan, budgets: &[Budget]) -> Option<Refusal> {
    plan.steps.iter().find_map(|step| {
        let Action::Evict { ordinal } = step.act else { return None };
        let pod = seen.pod_name(ordinal);
        let covers = |budget: &&Budget| budget.namespace == seen.target.namespace && budget.pods.contains(&pod);
        let own: Vec<&str> = budgets.iter().filter(covers).map(|budget| budget.name.as_str()).collect();
        let summary = format!("{pod} is covered by several PodDisruptionBudgets, and Kubernetes never evicts such a pod");
        let refusal = Refusal::new(&rules::SEVERAL_BUDGETS, summary).because([format!("selected by: {}", own.join(", "))]);
        (own.len() > 1).then(|| refusal.kubectl(&format!("get pdb {}", own.join(" "))))
    })
}

/// The pod that the user named, if its server does not respond or does not start: the restart is to repair it.
fn broken(
    seen: &Snapshot,
    pods: &BTreeMap<Ordinal, String>,
    only: Option<Ordinal>,
) -> BTreeSet<Ordinal> {
    let unwell = |ordinal: &Ordinal| {
        let member = &seen.members[ordinal];
        member.server.known().is_err() || does_not_start(seen, *ordinal).is_some()
    };
    pods.keys()
        .copied()
        .filter(|ordinal| only == Some(*ordinal) && unwell(ordinal))
        .collect()
}

/// The formation of a StatefulSet whose primary or only server does not run: a restart of its pod interrupts nothing. `None`: it runs, or
/// that is unknown.
fn of_down(seen: &Snapshot, broken: &BTreeSet<Ordinal>) -> Option<Formation> {
    let is_down = |ordinal: &&Ordinal| {
        !matches!(
            standing(seen, **ordinal),
            Standing::Up | Standing::Unseen(_)
        )
    };
    let ordinal = *broken.first().filter(is_down)?;
    match Topology::of(seen) {
        Topology::Unknown { .. } => Some(Formation::Alone { ordinal }),
        // All others replicate from it, so it was writable.
        Topology::Replication {
            primary: Primary::Pod(primary),
        } if primary == ordinal => Some(Formation::Replication {
            primary,
            writable: true,
        }),
        _ => None,
    }
}

/// As [`Formation::whole`]. If the primary itself is to be repaired, the replicas cannot be in sync.
fn whole(formation: Formation, seen: &Snapshot, broken: &BTreeSet<Ordinal>) -> Result<(), String> {
    let waits = formation
        .primary()
        .is_some_and(|primary| broken.contains(&primary));
    if waits {
        Ok(())
    } else {
        formation.whole(seen, broken)
    }
}

/// Whether the restart is to repair the primary itself: then there is no server to compare the replicas with.
fn mends_primary(seen: &Snapshot, restart: &Restart) -> bool {
    restart.only.is_some()
        && restart.only == restart.formation.primary()
        && restart.only.and_then(|only| server(seen, only)).is_none()
}

impl Procedure for Restart {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide(seen, memo, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let pods = self.only.map_or_else(
            || format!("Every pod of {}", seen.target.name),
            |ordinal| seen.pod_name(ordinal),
        );
        Completion::new(format!(
            "{pods} was restarted, and all members are healthy."
        ))
    }

    fn abort_summary(&self, seen: &Snapshot, _memo: &Memo, _reverted: Completion) -> Completion {
        Completion::new(format!(
            "The restart of {} was ended. Pods that have restarted stay as they are.",
            seen.target.name
        ))
    }

    /// Restarts are not reverted, but the replaced pods get back what they had (safety E5).
    fn back(&self, seen: &Snapshot, _memo: &Memo, _begun: &[Begun]) -> Decision {
        self.labels
            .plan_abort(seen)
            .or_else(|| self.restarted_primary(seen)?.plan_abort(seen))
            .unwrap_or(Decision::Done)
    }

    fn called_off(&self, seen: &Snapshot, _begun: &[Begun]) -> Vec<Step> {
        self.corrections(seen)
    }

    fn left_closed(&self, seen: &Snapshot, _begun: &[Begun]) -> Option<String> {
        let primary = self.restarted_primary(seen);
        primary
            .and_then(|primary| primary.warning(seen))
            .or_else(|| self.labels.warning(seen))
    }

    fn holds_writes(&self) -> bool {
        self.formation.primary().is_some()
            || self.single_writer.is_some()
            || !self.labels.is_empty()
    }

    fn notices(&mut self, seen: &Snapshot) {
        self.labels.update(seen);
    }

    fn remarks(&self, seen: &Snapshot) -> Vec<String> {
        still_read_only_note(seen, self.formation)
            .into_iter()
            .collect()
    }

    fn confirmed(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        _aborting: bool,
    ) -> Result<(), String> {
        // Replicas may be unable to catch up until the primary has its label.
        if mends_primary(second, self) || !self.corrections(second).is_empty() {
            Ok(())
        } else {
            self.formation.confirmed(first, second)
        }
    }

    fn measures_stops(&self) -> bool {
        true
    }

    fn pod(&self) -> Option<Ordinal> {
        self.only
    }

    fn asks(&self, _seen: &Snapshot) -> Vec<Inquiry> {
        vec![Inquiry::Budgets]
    }

    fn learns(&mut self, act: &Action, _learned: &Learned, _aborting: bool) {
        if let Action::MovePrimary { to } = act {
            self.formation = Formation::Replication {
                primary: *to,
                writable: true,
            };
        }
    }
}

fn decide(seen: &Snapshot, memo: &Memo, restart: &Restart) -> Result<Decision, Why> {
    if is_unread(seen) {
        return Ok(unread());
    }
    if let Some(decision) = changed_outside(seen, memo) {
        return Ok(decision);
    }
    let due = due(seen, restart);
    let broken = broken(
        seen,
        &due.iter()
            .map(|ordinal| (*ordinal, String::new()))
            .collect(),
        restart.only,
    );
    let restarted =
        |ordinal: &Ordinal| restart.pods.contains_key(ordinal) && !due.contains(ordinal);
    if let Some(refusal) = bootstrapped_apart(seen, restarted) {
        return Ok(Decision::Refuse(refusal));
    }
    let correction = restart.corrections(seen).into_iter().next();
    if let Some(step) = correction.or_else(|| restart.formation.corrected(seen, restarted)) {
        return Ok(Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }));
    }
    if let Err(why) = whole(restart.formation, seen, &broken) {
        return Ok(wait(why, BACK));
    }
    let Some(first) = due.first() else {
        return Ok(Decision::Done);
    };
    if let Some(why) = restart
        .formation
        .holds_back(seen, *first)
        .filter(|_| !broken.contains(first))
    {
        return Ok(wait(why, BACK));
    }
    let mut steps = Vec::new();
    let (mut formation, mut left) = (restart.formation, due.clone());
    for ordinal in &due {
        if let Some((moved, step)) = formation.moved_off(seen, *ordinal, &left) {
            steps.push(step);
            formation = moved;
        }
        left.retain(|other| other != ordinal);
        steps.push(step(seen, *ordinal, restart, broken.contains(ordinal)));
        steps.extend(restart.labels.forecast(seen, *ordinal));
        let primary = restart
            .primary(seen)
            .filter(|primary| primary.0 == *ordinal);
        steps.extend(primary.map(|primary| primary.forecast(seen)));
    }
    let notes = restart
        .formation
        .moving_note(seen, &due)
        .into_iter()
        .chain(writable::note(seen, restart.formation))
        .collect();
    Ok(heeded(
        seen,
        memo,
        Decision::Go(Plan {
            steps,
            notes,
            ..Plan::default()
        }),
        &due,
    ))
}

/// The pods that were not replaced yet, the highest ordinal first, the primary last.
fn due(seen: &Snapshot, restart: &Restart) -> Vec<Ordinal> {
    let still = |(ordinal, uid): &(&Ordinal, &String)| {
        let pod: Option<&Pod> = seen
            .members
            .get(ordinal)
            .and_then(|member| member.pod.as_ref());
        pod.is_some_and(|pod| pod.uid == **uid)
    };
    let mut due: Vec<Ordinal> = restart
        .pods
        .iter()
        .filter(still)
        .map(|(ordinal, _)| *ordinal)
        .collect();
    due.sort_by_key(|ordinal| {
        (
            restart.formation.primary() == Some(*ordinal),
            std::cmp::Reverse(*ordinal),
        )
    });
    due
}

fn step(seen: &Snapshot, ordinal: Ordinal, restart: &Restart, broken: bool) -> Step {
    let pod = seen.pod_name(ordinal);
    let then = match restart.formation {
        Formation::Galera { .. } => {
            "until it is Synced again in one primary component with all others"
        }
        Formation::Replication { primary, .. } if primary == ordinal => {
            "until it serves clients again; it is the primary, so no client can write until then"
        }
        Formation::Replication { .. } | Formation::Replicas => {
            "until it replicates from the primary again and has caught up"
        }
        Formation::Single => {
            "until its server responds again; there is no other one for clients until then"
        }
        Formation::Alone { .. } => "until its server responds again",
    };
    let id = format!("restart {pod}");
    if broken {
        let say = format!("delete {pod}, whose server does not work, and wait {then}");
        return Step::new(
            id,
            say,
            Action::DeletePods {
                ordinals: vec![ordinal],
            },
        );
    }
    Step::new(
        id,
        format!("evict {pod}, and wait {then}"),
        Action::Evict { ordinal },
    )
}
