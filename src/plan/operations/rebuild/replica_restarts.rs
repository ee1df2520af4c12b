//! Lets the rebuild of a replica continue while a probe keeps restarting that replica. It is then
//! down for most of the time, and may be writable after each start.

use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::restarts::{is_between_restarts, is_in_back_off};
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use super::RebuildRequest;
use super::replica::ReplicaRebuild;
use super::replica_checks::replica_loss_token;
use crate::engine::checks::expected_topology::POD_STARTUP_TIMEOUT;
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::PlanningBlocker;
use crate::engine::decision::{Step, StepId};
use crate::engine::held::is_hold_requested;

/// What the replica is compared with, right before it is stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LossCheck {
    pub confirmed_loss: Option<DataLossToken>,
    /// The pod when the rebuild began. Only this one is deleted to end a back-off.
    pod_uid: Option<String>,
}

impl LossCheck {
    /// The user may have got the token in another phase of the restarts than the present one.
    pub fn new(request: &RebuildRequest, snapshot: &Snapshot, primary: Ordinal) -> Self {
        let ordinal = request.ordinal;
        let pod = member_pod(snapshot, ordinal);
        let is_from_other_phase = |accepted: &DataLossToken| {
            if *accepted == unread_token(snapshot, ordinal) {
                pod.is_some_and(|pod| !pod.is_ready)
            } else {
                is_between_restarts(snapshot, ordinal)
            }
        };
        Self {
            confirmed_loss: (request.accepted_loss.clone())
                .filter(is_from_other_phase)
                .or_else(|| replica_loss_token(snapshot, ordinal, primary)),
            pod_uid: pod.map(|pod| pod.uid.clone()),
        }
    }
}

/// The token that accepts the loss of whatever a replica has.
pub(crate) fn unread_token(snapshot: &Snapshot, ordinal: Ordinal) -> DataLossToken {
    DataLossToken(format!("{}:unread", snapshot.pod_name(ordinal)))
}

impl ReplicaRebuild {
    /// What the rebuild deletes, as far as that is known now.
    pub(super) fn expected_loss(&self, snapshot: &Snapshot) -> Option<DataLossToken> {
        if let Some(check) = self.postponed_loss_check(snapshot) {
            return check.confirmed_loss.clone();
        }

        // Clients may have written on a replica that has become Ready.
        let is_ready = member_pod(snapshot, self.ordinal).is_some_and(|pod| pod.is_ready);
        if self.accepts_unread(snapshot) && !is_ready {
            return Some(unread_token(snapshot, self.ordinal));
        }
        replica_loss_token(snapshot, self.ordinal, self.primary)
    }

    /// The step that gets the replica running and read-only, so that its transactions can be
    /// compared. The copy does not wait for that.
    pub(super) fn step_before_loss_check(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Option<Step>, PlanningBlocker> {
        let ordinal = self.ordinal;
        if let Some(replica) = responding_server(snapshot, ordinal) {
            return Ok((!replica.read_only).then(|| demotion_step(snapshot, ordinal)));
        }
        let Some(check) = self
            .postponed_loss_check(snapshot)
            .filter(|_| self.has_complete_donor_copy)
        else {
            return Ok(None);
        };

        let pod = snapshot.pod_name(ordinal);
        if self.is_pod_replaced(snapshot, check) || !is_in_back_off(snapshot, ordinal) {
            let why = format!("{pod} is restarting, and has to report its transactions first");
            return Err(PlanningBlocker::wait(why, POD_STARTUP_TIMEOUT));
        }
        let description = format!("delete the pod {pod} to end its CrashLoopBackOff");
        let action = Action::DeletePods {
            ordinals: vec![ordinal],
        };
        Ok(Some(
            Step::new(StepId::Restart(ordinal), description, action).into_unconfirmed(),
        ))
    }

    fn accepts_unread(&self, snapshot: &Snapshot) -> bool {
        let unread = Some(unread_token(snapshot, self.ordinal));
        (self.loss_check.as_ref()).is_some_and(|check| check.confirmed_loss == unread)
    }

    /// The check, if it has to wait for the next start of the replica.
    fn postponed_loss_check(&self, snapshot: &Snapshot) -> Option<&LossCheck> {
        let ordinal = self.ordinal;
        let check = self.loss_check.as_ref()?;
        let is_new_pod_starting = self.is_pod_replaced(snapshot, check)
            && server_availability(snapshot, ordinal) == ServerAvailability::Down
            && !is_in_back_off(snapshot, ordinal);

        ((is_new_pod_starting || is_between_restarts(snapshot, ordinal))
            && !self.accepts_unread(snapshot)
            && !is_hold_requested(snapshot, ordinal))
        .then_some(check)
    }

    fn is_pod_replaced(&self, snapshot: &Snapshot, check: &LossCheck) -> bool {
        member_pod(snapshot, self.ordinal).is_none_or(|pod| {
            pod.deletion_timestamp.is_some() || Some(&pod.uid) != check.pod_uid.as_ref()
        })
    }
}
