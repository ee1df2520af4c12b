//! The sum of the effects of some steps.

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use model::cluster::member_lookup::{galera_state_of, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::galera::wsrep::ClusterStatus;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::effect::Effect;
use crate::engine::decision::{StartedStep, Step};

pub struct Impact<'a> {
    pub snapshot: &'a Snapshot,
    /// In the order in which they happen.
    pub effects: Vec<Effect>,
    /// These steps, and those that the operation has begun before.
    pub(super) actions: Vec<&'a Action>,
}

impl<'a> Impact<'a> {
    #[must_use]
    pub(crate) fn of_steps(
        snapshot: &'a Snapshot,
        steps: &'a [Step],
        earlier: &'a [StartedStep],
    ) -> Self {
        let actions = || steps.iter().map(|step| &step.action);
        let earlier = earlier.iter().map(|step| &step.action);
        Self {
            snapshot,
            effects: actions().flat_map(|it| it.effects(snapshot)).collect(),
            actions: earlier.chain(actions()).collect(),
        }
    }

    pub(super) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().copied()
    }

    /// Whether the operation deletes this PVC on purpose.
    pub(super) fn deletes_pvc(&self, pvc_uid: &str) -> bool {
        (self.actions())
            .any(|action| matches!(action, Action::DeletePvc { uid, .. } if uid == pvc_uid))
    }

    pub(super) fn has(&self, effect: Effect) -> bool {
        self.effects.contains(&effect)
    }

    /// The members whose present pod ends, in order.
    pub(crate) fn stopped(&self) -> Vec<Ordinal> {
        let mut members = Vec::new();
        for effect in &self.effects {
            if let Effect::Replaces(it) | Effect::Holds(it) | Effect::Removes(it) = *effect
                && member_pod(self.snapshot, it).is_some()
                && !members.contains(&it)
            {
                members.push(it);
            }
        }
        members
    }

    /// The stopped members that get a new pod.
    pub(super) fn restarted(&self) -> impl Iterator<Item = Ordinal> {
        self.stopped().into_iter().filter(|it| {
            self.has(Effect::Starts(*it))
                || (self.snapshot.is_desired(*it) && !self.has(Effect::Removes(*it)))
        })
    }

    /// The restarted members whose server responds, or may have clients. Any other loses nothing by a
    /// stop.
    pub fn interrupted(&self) -> impl Iterator<Item = Ordinal> {
        self.restarted()
            .filter(|it| self.may_serve(*it) || responding_server(self.snapshot, *it).is_some())
    }

    pub(super) fn copies(&self) -> impl Iterator<Item = (Ordinal, Ordinal)> {
        self.effects.iter().filter_map(|effect| match *effect {
            Effect::Copies { from, to } => Some((from, to)),
            _ => None,
        })
    }

    pub(crate) fn may_serve(&self, member: Ordinal) -> bool {
        let snapshot = self.snapshot;
        match server_availability(snapshot, member) {
            ServerAvailability::Responding => galera_state_of(snapshot, member)
                .is_none_or(|it| it.status.cluster_status == ClusterStatus::Primary),
            ServerAvailability::Unknown(_) => {
                member_pod(snapshot, member).is_some_and(|it| it.is_ready)
            }
            ServerAvailability::NotAcceptingSql
            | ServerAvailability::Hung
            | ServerAvailability::Down => false,
        }
    }
}
