//! Keeps one server stopped, so that a helper pod can use its files. A StatefulSet's pod is held by
//! a finalizer, and a Deployment is scaled to 0.

use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::galera::signs::has_signs_of_galera;
use diagnose::manager;
use diagnose::manifests::helper::{HelperKind, helper_name};
use diagnose::report::advice::{ManualChange, SpecChange};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::NOT_REPAIRABLE;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::PrimaryEvidence;
use model::kubernetes::{NodeReady, Pod};
use model::names::Ordinal;

use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::Action;
use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId, StepText};
use crate::engine::held::{is_held, is_hold_requested};
use crate::engine::member_pod::decide_about_missing_pod;
use crate::engine::procedure::stop_all::wait_for_free_volume;
use crate::operations::rolling::pod_labels::PodLabelsToRestore;
use crate::operations::rolling::restarted_primary::RestartedPrimary;

#[must_use]
pub(crate) fn hold_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    description: impl Into<StepText>,
) -> Step {
    let (set, id) = (snapshot.workload_of(ordinal), StepId::Stop(ordinal));
    if set.is_stateful_set() {
        return Step::new(id, description, Action::StopServerAndHoldPod { ordinal });
    }
    let range = set.ordinal_range();
    Step::change_ordinal_range(id, description, range, range.with_replicas(0))
}

#[must_use]
pub(crate) fn release_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    description: impl Into<StepText>,
) -> Step {
    let set = snapshot.workload_of(ordinal);
    let range = set.ordinal_range();
    let action = if set.is_stateful_set() {
        Action::ReleaseHeldPod { ordinal }
    } else {
        Action::SetOrdinalRange {
            from: range.with_replicas(0),
            to: range.with_replicas(1),
        }
    };
    Step::new(StepId::Start(vec![ordinal]), description, action)
}

/// The command that ends a hold without this program.
#[must_use]
pub(crate) fn release_command(snapshot: &Snapshot, member: Ordinal) -> NextCommand {
    let set = snapshot.workload_of(member);
    if set.is_stateful_set() {
        NextCommand::Change(ManualChange::ReleasePod(member.name()))
    } else {
        SpecChange::Scale(1).of(set.path())
    }
}

/// A hold around the work of a maintenance pod, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerHold {
    pub ordinal: Ordinal,
    pub node: Option<String>,
    phase: HoldPhase,
    pod_labels: PodLabelsToRestore,
    /// Whether a step with a helper pod has begun and not ended.
    may_have_helper: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum HoldPhase {
    Planned,
    Held,
    /// By this operation, or by another client.
    Released,
}

impl ServerHold {
    #[must_use]
    pub fn new(snapshot: &Snapshot, ordinal: Ordinal) -> Self {
        Self {
            ordinal,
            node: member_pod(snapshot, ordinal).and_then(|pod| pod.node.clone()),
            phase: HoldPhase::Planned,
            pod_labels: PodLabelsToRestore::from_snapshot(snapshot),
            may_have_helper: false,
        }
    }

    /// Refuses if another server could use the files meanwhile (safety F1, F4).
    #[must_use]
    pub fn refusal(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let name = &snapshot.target.name;
        let mut nodes = snapshot.objects.nodes.known_items();
        if let Some(node) =
            nodes.find(|it| Some(&it.name) == self.node.as_ref() && it.readiness != NodeReady::Yes)
        {
            return Some(Refusal::new(
                &NOT_REPAIRABLE,
                format!(
                    "the node {} is NotReady, so a server may still use the files",
                    node.name
                ),
            ));
        }
        (manager::is_operator_active(snapshot) && lacks_primary_component(snapshot)).then(|| {
            Refusal::new(
                &NOT_REPAIRABLE,
                format!(
                    "mariadb-operator may start a recovery on the volumes of {name} at any time"
                ),
            )
            .suggest(Verb::Suspend, name)
        })
    }

    #[must_use]
    pub(crate) fn is_requested(&self, snapshot: &Snapshot) -> bool {
        is_hold_requested(snapshot, self.ordinal)
    }

    #[must_use]
    pub fn is_held(&self, snapshot: &Snapshot) -> bool {
        is_held(snapshot, self.ordinal)
    }

    #[must_use]
    pub(crate) fn is_released(&self) -> bool {
        self.phase == HoldPhase::Released
    }

    #[must_use]
    pub(crate) fn has_started_by_itself(&self, snapshot: &Snapshot) -> bool {
        self.phase == HoldPhase::Planned
            && !self.is_requested(snapshot)
            && self.staying_pod(snapshot).is_some_and(|pod| pod.is_ready)
            && responding_server(snapshot, self.ordinal).is_some()
    }

    /// Decides to stop the server, to take the steps of `work`, and to start it again.
    #[must_use]
    pub(crate) fn decide_around(&self, snapshot: &Snapshot, work: Vec<Step>) -> Decision {
        let ordinal = self.ordinal;
        let set = snapshot.workload_of(ordinal);
        let description = (
            format!("stop {}", self.server_name(snapshot)),
            ", and keep it stopped",
        );
        let can_stop = if set.is_stateful_set() {
            self.staying_pod(snapshot).is_some()
        } else {
            set.replicas > 0
        };
        let stop = if self.is_held(snapshot) {
            None
        } else if can_stop {
            Some(hold_step(snapshot, ordinal, description))
        } else {
            return wait_decision(
                format!("{} is stopping", self.server_name(snapshot)),
                SHUTDOWN_TIMEOUT,
            );
        };
        Decision::Done.with_steps_appended(
            stop.into_iter()
                .chain(work)
                .chain([self.start_step(snapshot)]),
        )
    }

    /// Decides to end the hold. `None` once it has ended.
    #[must_use]
    pub(crate) fn decide_release(&self, snapshot: &Snapshot) -> Option<Decision> {
        let removal = self.may_have_helper.then(|| {
            self.step(
                StepId::RemoveHelper,
                "remove the helper pod",
                Maintenance::RemoveHelper,
            )
            .into_unconfirmed()
        });
        let start = self
            .is_requested(snapshot)
            .then(|| self.start_step(snapshot));
        if removal.is_none() && start.is_none() {
            return decide_about_missing_pod(snapshot, self.ordinal);
        }
        wait_for_free_volume(snapshot)
            .or_else(|| Some(Decision::Done.with_steps_appended(removal.into_iter().chain(start))))
    }

    fn start_step(&self, snapshot: &Snapshot) -> Step {
        let description = format!("start {} in a new pod", self.server_name(snapshot));
        release_step(snapshot, self.ordinal, description)
    }

    /// The commands that end the hold without this program.
    #[must_use]
    pub(crate) fn manual_release(&self, snapshot: &Snapshot) -> Vec<NextCommand> {
        let deletion = format!(
            "delete job {} --ignore-not-found --cascade=foreground",
            self.helper_name()
        );
        let removal = self
            .may_have_helper
            .then(|| NextCommand::kubectl(&deletion));
        let start = self
            .is_requested(snapshot)
            .then(|| release_command(snapshot, self.ordinal));
        removal.into_iter().chain(start).collect()
    }

    #[must_use]
    pub(crate) fn helper_name(&self) -> String {
        helper_name(
            self.ordinal.workload_name(),
            self.ordinal,
            HelperKind::Maintenance,
        )
    }

    /// The step that gives the new pod the labels and the role of the old one.
    #[must_use]
    pub(crate) fn role_step(&self, snapshot: &Snapshot) -> Option<Step> {
        let ordinal = self.ordinal;
        let role = || {
            let server = responding_server(snapshot, ordinal).filter(|it| it.galera.is_none())?;
            (snapshot.desired_member_count() > 1).then_some(())?;
            let has_operator = manager::operator_manages_replication_roles(snapshot);
            if PrimaryEvidence::from_snapshot(snapshot).intended_primary()? == ordinal {
                return RestartedPrimary(ordinal)
                    .make_writable_step_if_needed(snapshot)
                    .filter(|_| !has_operator);
            }
            // A former primary, or a replica that the operator has made read-only at run time.
            (!server.read_only && server.channels.is_empty() != has_operator).then(|| Step {
                id: StepId::RestoreReadOnly(ordinal),
                ..demotion_step(snapshot, ordinal)
            })
        };
        let step = role().or_else(|| {
            self.pod_labels
                .steps_to_restore_labels(snapshot)
                .into_iter()
                .next()
        })?;
        Some(step.into_unconfirmed())
    }

    #[must_use]
    pub fn step(&self, id: StepId, description: &str, work: Maintenance) -> Step {
        Step::new(
            id,
            description,
            Action::Maintain {
                ordinal: self.ordinal,
                node: self.node.clone(),
                work: Box::new(work),
            },
        )
    }

    #[must_use]
    pub(crate) fn staying_pod<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a Pod> {
        member_pod(snapshot, self.ordinal).filter(|pod| pod.deletion_timestamp.is_none())
    }

    /// A Deployment's pod changes its name.
    #[must_use]
    pub(crate) fn server_name(&self, snapshot: &Snapshot) -> String {
        let set = snapshot.workload_of(self.ordinal);
        if set.is_stateful_set() {
            self.ordinal.name()
        } else {
            set.name.clone()
        }
    }

    pub fn record_observations(&mut self, snapshot: &Snapshot) {
        self.phase = match self.phase {
            HoldPhase::Planned if self.is_held(snapshot) => HoldPhase::Held,
            HoldPhase::Held if !self.is_requested(snapshot) => HoldPhase::Released,
            phase => phase,
        };
    }

    pub fn record_step_start(&mut self, step: &Step) {
        self.may_have_helper |= matches!(step.action, Action::Maintain { .. });
    }

    pub(crate) const fn record_helper_removed(&mut self) {
        self.may_have_helper = false;
    }
}

/// Whether this is a Galera cluster in which no member can start before a recovery.
#[must_use]
pub(crate) fn lacks_primary_component(snapshot: &Snapshot) -> bool {
    let may_serve = |ordinal| {
        matches!(
            server_availability(snapshot, ordinal),
            ServerAvailability::Unknown(_)
        )
    };
    snapshot.desired_member_count() > 1
        && has_signs_of_galera(snapshot, None)
        && GaleraComponents::from_snapshot(snapshot)
            .primary_components()
            .next()
            .is_none()
        && !snapshot.desired_ordinals().any(may_serve)
}
