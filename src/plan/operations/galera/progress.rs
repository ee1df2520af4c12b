//! What the journal stores about the way from a stopped Galera cluster to a running one. `start`,
//! the recovery and the physical restore each own such a record.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::start_fault::upgrade_to_rejoin;
use diagnose::manifests::helper::BootstrapTestResult;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::outside::ExternalMembersRecord;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::galera::stop_record::{BootstrapNode, StoppedGrastate};
use diagnose::report::refusal::loss_token::DataLossToken;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::{Step, StepId};
use crate::operations::galera::passwords::VolumePasswords;

/// How far the bootstrap of a Galera cluster has come.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapProgress {
    /// The member that bootstraps the cluster. In a recovery it is `None` until the election.
    /// `start` takes it from what `stop` recorded.
    #[serde(default)]
    #[serde(rename = "founder")]
    pub bootstrap_node: Option<BootstrapNode>,
    /// The `grastate.dat` of each stopped member, as `stop` recorded it or as read since. Used by
    /// `start`.
    #[serde(default)]
    #[serde(rename = "closed")]
    pub stopped_grastates: BTreeMap<Ordinal, StoppedGrastate>,
    /// The `grastate.dat` of the member that stopped last, as `stop` recorded it. Used by `start`.
    #[serde(default)]
    #[serde(rename = "stoppedAt")]
    pub last_stopped_grastate: Option<StoppedGrastate>,
    /// Whether a server has been started on the bootstrap node's data. If so, the state files that
    /// were read beforehand are outdated.
    #[serde(default, rename = "founded")]
    pub has_bootstrapped: bool,
    /// Whether a bootstrap has already failed once in this operation, so that the bootstrap node
    /// had to be elected anew (safety A8).
    #[serde(default)]
    #[serde(rename = "begunAgain")]
    pub has_discarded_election: bool,
    /// Joiners that were restarted once because their first start failed.
    #[serde(default)]
    #[serde(rename = "restarted")]
    pub restarted_joiners: BTreeSet<Ordinal>,
    /// Joiners whose image lacks the Galera protocol of the others. Only `upgrade` can help them, and
    /// it requires the end of this operation.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub incompatible_joiners: BTreeSet<Ordinal>,
    /// The result of testing in a helper pod whether the cluster can be bootstrapped. `None` if no
    /// test has run.
    #[serde(default)]
    #[serde(rename = "trial")]
    pub startup_test_result: Option<BootstrapTestResult>,
    /// Whether a `gvwstate.dat` has been written for a cluster of one member. The file lists only
    /// that member.
    #[serde(default)]
    #[serde(rename = "formed")]
    pub has_written_gvwstate: bool,
    /// The settings and progress of the recovery. Every bootstrap has them, because it continues as
    /// a recovery if its bootstrap pod ends too early (safety A8).
    #[serde(default)]
    pub recovery: RecoveryProgress,
    #[serde(default, skip_serializing_if = "VolumePasswords::is_unused")]
    pub volume_passwords: VolumePasswords,
    /// By the name of a Service, the pods from and to which it was moved, in that order.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub service_moves: BTreeMap<String, Vec<(Ordinal, Ordinal)>>,
}

impl BootstrapProgress {
    /// The members of `range` that have to be Synced before the next step.
    pub(super) fn awaited_members(&self, range: OrdinalRange) -> BTreeSet<Ordinal> {
        &range.ordinals().collect() - &self.incompatible_joiners
    }

    /// A joiner is given up only beside a Synced one, which keeps the cluster running when the
    /// bootstrap pod has left (safety A8).
    pub(super) fn record_incompatible_joiners(&mut self, snapshot: &Snapshot) {
        let joiners = || snapshot.desired_ordinals();
        let is_synced = |member| {
            galera_state_of(snapshot, member).is_some_and(|galera| galera.status.is_synced())
        };
        if !self.has_bootstrapped || snapshot.ordinal_range().replicas == 0 {
            self.incompatible_joiners.clear();
        } else if joiners().any(is_synced) {
            let failed = joiners().filter(|member| upgrade_to_rejoin(snapshot, *member).is_some());
            self.incompatible_joiners.extend(failed);
        }
    }

    /// Whether this is a recovery that has not elected a bootstrap node yet.
    #[must_use]
    pub(crate) const fn is_recovery_before_election(&self) -> bool {
        self.recovery.has_begun() && self.bootstrap_node.is_none()
    }

    /// Whether this is a recovery that has not started any server yet.
    #[must_use]
    pub(crate) const fn is_recovery_before_bootstrap(&self) -> bool {
        self.recovery.has_begun() && !self.has_bootstrapped
    }

    pub fn record_step_start(&mut self, step: &Step) {
        self.volume_passwords.record_step_start(step);
        match &step.action {
            Action::DeletePods { ordinals }
                if step.skips_confirmation && step.id != StepId::DeletePods =>
            {
                self.restarted_joiners.extend(ordinals);
            }
            // From now on the server in the bootstrap pod writes, so the state file that was read
            // is outdated.
            Action::CreateBootstrapPod { ordinal, .. } => {
                self.stopped_grastates.remove(ordinal);
                self.has_bootstrapped = true;
            }
            Action::RouteClients { service, from, to } => {
                let moves = self.service_moves.entry(service.clone()).or_default();
                moves.push((*from, *to));
            }
            _ => {}
        }
    }

    pub fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        self.volume_passwords.record_result(action, results);
        self.stopped_grastates
            .extend(results.grastates_of_stopped_members.clone());
        self.recovery
            .members_outside_stateful_set
            .volumes_by_member
            .extend(results.other_stateful_set_volumes.clone());

        match action {
            // The only trial that follows a successful one is that of the elected member.
            Action::TestPodStartup { .. }
                if self.recovery.has_begun()
                    && self.startup_test_result == Some(BootstrapTestResult::OptionRead) =>
            {
                self.recovery
                    .elected_member_startup_test
                    .clone_from(&results.startup_test_result);
            }
            Action::TestPodStartup { .. } => {
                self.startup_test_result
                    .clone_from(&results.startup_test_result);
            }
            Action::RecordBootstrapNode { bootstrap_node } => {
                self.bootstrap_node = Some(*bootstrap_node);
            }
            Action::DiscardElection { .. } => {
                self.has_bootstrapped = false;
                self.has_discarded_election = true;
            }
            // No server has run in the bootstrap pod, so the election still holds.
            Action::ChangeBootstrapHostName {
                host_name_ordinal, ..
            } => {
                self.recovery.borrowed_host_name_ordinal = Some(*host_name_ordinal);
                self.has_bootstrapped = false;
            }
            Action::WriteGrastate { ordinal, .. } if is_aborting => {
                self.recovery
                    .members_with_restored_grastate
                    .insert(*ordinal);
            }
            Action::WriteGvwstate { .. } => self.has_written_gvwstate = true,
            Action::PauseForDataCheck { .. } => self.recovery.has_paused_for_data_check = true,
            _ => {}
        }
    }

    /// Forgets the failed startup tests and the failed bootstrap, so that they are tried again.
    pub(crate) fn forget_failures(&mut self) {
        self.has_discarded_election = false;
        self.volume_passwords.forget_attempts();
        self.startup_test_result
            .take_if(|trial| *trial != BootstrapTestResult::OptionRead);
        self.recovery
            .elected_member_startup_test
            .take_if(|trial| *trial != BootstrapTestResult::OptionRead);
    }

    /// Discards the elected bootstrap node and the data that was read to elect it. The operation
    /// continues as a recovery that began at `now`.
    pub(crate) fn discard_election(&mut self, now: Timestamp) {
        self.stopped_grastates.clear();
        self.bootstrap_node = None;
        self.recovery = self.recovery.copy_for_restart(now);
    }
}

/// The settings of a Galera recovery, and how far it has come.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryProgress {
    /// The bootstrap node that the user has chosen. `None`: a node is elected.
    #[serde(default)]
    #[serde(rename = "choice")]
    pub bootstrap_choice: Option<BootstrapChoice>,
    /// Whether the recovery has already waited, without success, for the members to regain quorum
    /// by themselves.
    #[serde(default)]
    #[serde(rename = "waited")]
    pub has_waited_for_quorum: bool,
    /// When the recovery began, if all servers were down at that time. The wait for quorum counts
    /// from here, because restarting containers may still form a cluster by themselves.
    #[serde(default)]
    #[serde(rename = "began")]
    pub began_at: Option<Timestamp>,
    /// Whether `--hold-traffic` was given. Clients are then kept away from the bootstrap pod, and
    /// the user checks its data before other members join (safety A10).
    #[serde(default)]
    #[serde(rename = "holds")]
    pub holds_traffic: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_replace_uuid: bool,
    /// Whether the `--hold-traffic` pause has already happened. Resuming after that pause means
    /// that the user has checked the data.
    #[serde(default)]
    #[serde(rename = "held")]
    pub has_paused_for_data_check: bool,
    /// Members whose `grastate.dat` was restored.
    #[serde(default)]
    #[serde(rename = "restored")]
    pub members_with_restored_grastate: BTreeSet<Ordinal>,
    /// The number of members that the user gave, if the recovery began with a StatefulSet that was
    /// scaled to 0.
    #[serde(default)]
    #[serde(rename = "members")]
    pub member_count_from_user: Option<u32>,
    #[serde(default, skip_serializing_if = "ExternalMembersRecord::is_empty")]
    #[serde(rename = "outside")]
    pub members_outside_stateful_set: ExternalMembersRecord,
    /// The result of the startup test of the elected bootstrap node. The result for the first
    /// ordinal is in [`BootstrapProgress::startup_test_result`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "electedTrial")]
    pub elected_member_startup_test: Option<BootstrapTestResult>,
    /// The ordinal of another member whose host name the bootstrap pod uses. `None` if the pod uses
    /// its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "host")]
    pub borrowed_host_name_ordinal: Option<Ordinal>,
}

impl RecoveryProgress {
    /// A copy for restarting the recovery: it keeps the user's options and drops everything that
    /// was read. The wait for the members to regain quorum restarts at `now`.
    fn copy_for_restart(&self, now: Timestamp) -> Self {
        let bootstrap_choice = self.bootstrap_choice.clone();
        let member_count_from_user = self.member_count_from_user;
        Self {
            bootstrap_choice,
            member_count_from_user,
            began_at: Some(now),
            holds_traffic: self.holds_traffic,
            may_replace_uuid: self.may_replace_uuid,
            members_outside_stateful_set: ExternalMembersRecord {
                volumes_by_member: BTreeMap::new(),
                ..self.members_outside_stateful_set.clone()
            },
            ..Self::default()
        }
    }

    /// Whether a recovery has begun. In a start or a physical restore, that happens when the
    /// bootstrap node is discarded and has to be elected anew.
    #[must_use]
    pub const fn has_begun(&self) -> bool {
        self.began_at.is_some() || self.has_waited_for_quorum
    }
}

/// The bootstrap node that the user chose, and the loss that was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapChoice {
    pub ordinal: Ordinal,
    #[serde(default)]
    #[serde(rename = "accepted")]
    pub accepted_loss: Option<DataLossToken>,
}
