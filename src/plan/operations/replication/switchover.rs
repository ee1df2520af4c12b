//! `switchover`: makes another server the primary in a planned way, and moves its clients with it.
//! No acknowledged row is lost.
//!
//! In a replication cluster, the plugin reconfigures each server ([`super::primary_move`]). In a
//! Galera cluster every member is writable, so only the clients move. If the requested
//! server is the primary already, the roles of all servers are restored ([`roles`]).

pub(crate) mod attach;
mod begin;
mod candidates;
mod dispute;
pub mod failover;
mod galera;
mod operator;
pub mod outcome;
mod refusals;
pub mod roles;
pub mod scorecard;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::names::Ordinal;
use model::replication::gtid::GtidList;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager;
use diagnose::operation::goal::Goal;
use diagnose::replication::binary_log_setup::lacks_binary_log;

use super::primary_move::broken_replica::broken_replica_refusal;
use super::primary_move::declared_source::declared_source_note;
use super::primary_move::{
    PrimaryMoveError, WRITE_OUTAGE_TIMEOUT, down_replicas_note, file_for_replica_lines,
    lasting_lock_remark, own_errant_transactions, restart_forecast_notes, routing,
};
use crate::engine::checks::expected_topology::{ExpectedTopology, verify_still_primary};
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::procedure::{OperationSummary, Outlook, PreflightQuery, Procedure, Wording};
pub(crate) use begin::begin_switchover;
use begin::resolve_requested_pod;
pub(crate) use candidates::{plan_default_switchover, ranked_candidates};
use refusals::{no_primary_refusal, promotion_refusal};

/// What the user requests with `switchover`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SwitchoverRequest {
    /// The name of the pod that becomes the primary. `None` lets the plugin choose the best
    /// candidate.
    pub to: Option<String>,
    /// The pod that the user expects to be the current primary. The switchover is refused if the
    /// primary is another pod.
    pub expected_primary: Option<String>,
    /// How many seconds a replica may be behind.
    pub max_lag_seconds: u64,
    /// Whether the user redirects clients to the new primary, so that the plugin changes no Service
    /// (`--routing external`).
    pub has_external_routing: bool,
    /// How many seconds clients get to finish on the old Galera member before their connections are
    /// closed. `None` leaves the connections open.
    pub drain_seconds: Option<u64>,
}

impl SwitchoverRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        let to_flag = self
            .to
            .as_ref()
            .map_or_else(String::new, |pod| format!(" --to {pod}"));
        let expected_flag = self
            .expected_primary
            .as_ref()
            .map_or_else(String::new, |pod| format!(" --expected-primary {pod}"));
        let routing_flag = if self.has_external_routing {
            " --routing external"
        } else {
            ""
        };
        let drain_flag = self
            .drain_seconds
            .map_or_else(String::new, |seconds| format!(" --drain {seconds}s"));

        format!("{to_flag}{expected_flag}{routing_flag}{drain_flag}")
    }
}

/// What the journal stores about a switchover or a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Switchover {
    pub from: Ordinal,
    pub to: Ordinal,
    #[serde(rename = "way")]
    pub method: SwitchoverMethod,
    /// The progress of moving the primary role in a replication cluster. `None` until the move has
    /// begun.
    #[serde(default, rename = "handover")]
    pub primary_move: Option<PrimaryMove>,
    /// Whether the new server is the primary, or mariadb-operator has been told to promote it.
    #[serde(default)]
    #[serde(rename = "moved")]
    pub is_promotion_done_or_requested: bool,
    /// The replicas that ran no server during the switchover.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "away")]
    pub down_replicas: BTreeSet<Ordinal>,
    /// How long clients were unable to write during the switchover, in milliseconds.
    #[serde(default)]
    #[serde(rename = "unwritableMs")]
    pub write_outage_ms: Option<u64>,
    /// The details of the failed primary if this operation is a failover. `None` in a planned
    /// switchover.
    #[serde(default)]
    #[serde(rename = "failed")]
    pub failed_primary: Option<FailedPrimary>,
    #[serde(default)]
    #[serde(rename = "promoted")]
    pub promotion_started_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "drain")]
    pub connection_drain: Option<ClientDrain>,
    /// Whether several servers each appeared to be the primary, and this switchover makes the
    /// user's choice the only one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "settlesDispute")]
    pub resolves_primary_conflict: bool,
    /// Whether a switchover to the current primary leaves the Services as they are (`--routing
    /// external`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_services: bool,
    /// The failed primary that this switchover has let start again, and when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_member: Option<(Ordinal, Timestamp)>,
}

/// The state of closing the client connections to the Galera member that received the writes before
/// a switchover (`--drain`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientDrain {
    /// How long the clients may take to finish their transactions.
    #[serde(rename = "seconds")]
    pub timeout_seconds: u64,
    #[serde(default)]
    #[serde(rename = "done")]
    pub is_done: bool,
}

/// What a failover records about the old primary, and about the election of the new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedPrimary {
    /// The uid of the old primary's pod. `None`: there was no pod.
    #[serde(rename = "pod")]
    pub pod_uid: Option<String>,
    /// The node of the old primary's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Whether the new primary still has its replication settings from when it was a replica. The
    /// account in those settings is needed to make the old primary a replica.
    #[serde(default)]
    #[serde(rename = "keepsSource")]
    pub new_primary_kept_replica_settings: bool,
    /// Whether the old primary responded, but no replica could connect to it.
    #[serde(default)]
    #[serde(rename = "isolated")]
    pub is_unreachable_from_replicas: bool,
    /// Whether the old primary is replaced even if it responds to connections: its queries hung, or
    /// the user has decided so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_respond_to_replicas: bool,
    /// The end of the old primary's binary log, if it responded but its commits hung.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commits_hang_at: Option<GtidList>,
    /// The replicas that cannot replicate from the new primary and were left unchanged, each with
    /// the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "detached")]
    pub unattachable_replicas_with_reasons: Vec<(Ordinal, String)>,
    /// Whether a different replica was elected after the user's confirmation, because it turned out
    /// to have received more transactions.
    #[serde(default)]
    #[serde(rename = "reelected")]
    pub was_new_primary_reelected: bool,
    /// The data losses that the user has accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "losses")]
    pub accepted_losses: Vec<DataLossToken>,
    /// What to tell the user about the unfinished operation that the failover has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "interrupted")]
    pub interrupted_operation_note: Option<String>,
    /// When this failover suspended mariadb-operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator_suspended_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_resumed_operator: bool,
    /// Whether the step that keeps the old primary stopped has run since its last start. It holds
    /// nothing if the user may not patch pods.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_tried_hold: bool,
    /// When the old primary was given the file that makes it start read-only, and a new pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarted_at: Option<Timestamp>,
}

/// The way in which a switchover is carried out, which depends on the kind of cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SwitchoverMethod {
    /// The plugin itself reconfigures replication on the servers.
    /// If `has_external_routing` is set, no Service is changed and the user redirects the clients.
    #[serde(rename = "servers")]
    ReconfigureServers {
        #[serde(rename = "external")]
        has_external_routing: bool,
    },
    /// In a Galera cluster, the named Services are pointed to another member. No server is
    /// reconfigured.
    #[serde(rename = "services")]
    RepointServices {
        #[serde(rename = "names")]
        service_names: Vec<String>,
    },
    /// mariadb-operator points the Services of its Galera cluster to another member.
    #[serde(rename = "operator")]
    DelegateToOperator {},
    /// The requested server is already the primary. The switchover makes it the only writable
    /// server, and attaches the others.
    #[serde(rename = "strays")]
    AttachReplicas,
}

impl Switchover {
    #[must_use]
    pub const fn new(from: Ordinal, to: Ordinal, method: SwitchoverMethod) -> Self {
        Self {
            from,
            to,
            method,
            primary_move: None,
            is_promotion_done_or_requested: false,
            down_replicas: BTreeSet::new(),
            write_outage_ms: None,
            failed_primary: None,
            promotion_started_at: None,
            connection_drain: None,
            resolves_primary_conflict: false,
            keeps_services: false,
            released_member: None,
        }
    }

    /// Records whether the new primary still has its replication settings from when it was a
    /// replica.
    pub fn set_replica_settings_kept(&mut self, is_kept: bool) {
        if let Some(failed) = &mut self.failed_primary {
            failed.new_primary_kept_replica_settings = is_kept;
        }
    }

    /// Whether the user moves the clients of a replication cluster.
    const fn has_external_routing(&self) -> bool {
        matches!(
            self.method,
            SwitchoverMethod::ReconfigureServers {
                has_external_routing: true
            }
        )
    }

    /// Whether this is a failover that has not begun to promote a server yet.
    #[must_use]
    pub const fn is_failover_before_promotion(&self) -> bool {
        self.failed_primary.is_some() && self.promotion_started_at.is_none()
    }

    /// Whether the old primary is back after a failover, with transactions that the new one lacks.
    #[must_use]
    pub fn has_old_primary_diverged(&self, snapshot: &Snapshot) -> bool {
        let both = responding_server(snapshot, self.from).zip(responding_server(snapshot, self.to));
        self.failed_primary.is_some()
            && self.is_promotion_done_or_requested
            && both.is_some_and(|(old, new)| own_errant_transactions(old, new).is_some())
    }

    /// One note for each server that was to be attached to the primary, and cannot be.
    fn unattached_server_notes(&self, snapshot: &Snapshot) -> Vec<String> {
        match self.method {
            SwitchoverMethod::AttachReplicas => roles::left_behind_notes(snapshot, self.to),
            SwitchoverMethod::ReconfigureServers { .. } if self.failed_primary.is_none() => {
                Vec::from_iter(failover::missing_binary_log_note(snapshot, self.to))
            }
            _ => Vec::new(),
        }
    }

    /// How the servers replicate once the switchover is complete.
    pub(crate) fn target_topology(
        &self,
        snapshot: &Snapshot,
    ) -> Result<ExpectedTopology, WaitReason> {
        topology_with_primary(snapshot, self.to, true)
    }
}

/// Whether the cluster is not Galera, and no operator manages it.
fn is_replication_without_operator(snapshot: &Snapshot) -> bool {
    !manager::operator_manages_replication_roles(snapshot)
        && Topology::from_snapshot(snapshot) != Topology::Galera
}

/// Checks that every server except the `excluded` ones responds and has caught up with the primary.
fn ensure_all_caught_up(
    snapshot: &Snapshot,
    primary: Ordinal,
    excluded: &BTreeSet<Ordinal>,
    max_lag_seconds: u64,
) -> Result<(), WaitReason> {
    let writable = responding_server(snapshot, primary).is_none_or(|server| !server.read_only);
    topology_with_primary(snapshot, primary, writable)?.verify_healthy_with_lag(
        snapshot,
        excluded,
        max_lag_seconds,
    )
}

pub(crate) fn topology_with_primary(
    snapshot: &Snapshot,
    primary: Ordinal,
    was_writable: bool,
) -> Result<ExpectedTopology, WaitReason> {
    if Topology::from_snapshot(snapshot) != Topology::Galera {
        return Ok(ExpectedTopology::Replication {
            primary,
            was_writable,
        });
    }

    let galera = responding_server(snapshot, primary).and_then(|server| server.galera.as_ref());
    let galera = galera.ok_or_else(|| {
        WaitReason::new(format!("{} does not respond", snapshot.pod_name(primary)))
    })?;
    Ok(ExpectedTopology::Galera {
        state_uuid: galera.status.cluster_state_uuid,
    })
}

impl Procedure for Switchover {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        match &self.failed_primary {
            Some(failed) => failover::decide_failover(snapshot, self, failed),
            None => decide_switchover(snapshot, self)
                .map(|decision| galera::with_drain_step(snapshot, self, decision)),
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        let name = &outlook.snapshot.target.name;
        let [from, to] = [self.from, self.to].map(Ordinal::name);
        let mut way_back = None;
        let title = if outlook.goal == Goal::Failover && from != to {
            format!("Promote {to}, because the primary {from} has failed")
        } else if from == to {
            format!("Make {to} the only primary of {name}")
        } else {
            way_back = Some(format!("`kubectl mariadb switchover {name} --to {from}`"));
            format!("Move the writes of {name} from {from} to {to}")
        };
        Wording {
            title: Some(title),
            data: None,
            way_back,
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        let all_respond = snapshot
            .desired_ordinals()
            .all(|ordinal| responding_server(snapshot, ordinal).is_some());
        let others = if all_respond {
            "all others"
        } else {
            "the others that respond"
        };

        OperationSummary::new(
            match (Topology::from_snapshot(snapshot), &self.failed_primary) {
                (Topology::Galera, _) => {
                    format!("New client connections for writes go to {new} instead of {old}.")
                }
                (_, None) if !self.unattached_server_notes(snapshot).is_empty() => {
                    format!("{new} is the primary of {name}, but not all others replicate from it.")
                }
                (_, Some(_)) => format!("{new} is the primary of {name}."),
                (_, None) => {
                    format!("{new} is the primary of {name}, and {others} replicate from it.")
                }
            },
        )
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        reverted: OperationSummary,
    ) -> OperationSummary {
        let is_promoted = responding_server(snapshot, self.to)
            .is_some_and(|new| new.galera.is_none() && !new.read_only && new.channels.is_empty());
        if !is_promoted || self.from == self.to {
            return reverted;
        }
        let (name, new) = (&snapshot.target.name, snapshot.pod_name(self.to));
        OperationSummary::new(format!(
            "{new} was promoted already, and stays the primary of {name}."
        ))
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        begun_steps: &[StartedStep],
    ) -> Decision {
        plan_switchover_abort(snapshot, self, begun_steps)
    }

    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Option<Step> {
        operator::cancel_operator_switchover_step(snapshot, self)
            .filter(|_| matches!(self.method, SwitchoverMethod::DelegateToOperator { .. }))
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.primary_move.as_ref()
    }

    fn preflight_queries(&self, snapshot: &Snapshot) -> Vec<PreflightQuery> {
        let mut inquiries = Vec::new();
        if self.failed_primary.is_some() && !failover::has_run_in_current_pod(snapshot, self.from) {
            inquiries.push(PreflightQuery::UnresponsiveNodes(self.from));
        }
        if self.method != SwitchoverMethod::AttachReplicas
            && Topology::from_snapshot(snapshot) != Topology::Galera
        {
            inquiries.push(PreflightQuery::ClientActivity {
                from: self.from,
                to: self.to,
            });
        }
        if self.failed_primary.is_none() {
            inquiries.push(PreflightQuery::ReplicaLogins);
        } else {
            inquiries.push(PreflightQuery::ReplicatedEvents {
                from: self.from,
                to: self.to,
            });
        }
        inquiries
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(milliseconds) = self.write_outage_ms {
            lines.push(format!(
                "No client could write for {}.{:02} s.",
                milliseconds / 1000,
                milliseconds % 1000 / 10
            ));
        }
        if self.connection_drain.is_some_and(|drain| drain.is_done) {
            lines.push(format!(
                "The client connections to {} were closed.",
                snapshot.pod_name(self.from)
            ));
        }

        lines.extend(down_replicas_note(
            snapshot,
            self.from,
            self.to,
            &self.down_replicas,
        ));
        if let Some(failed) = &self.failed_primary {
            lines.extend(failover::failover_remarks(snapshot, self, failed));
        } else if self.is_promotion_done_or_requested
            && matches!(self.method, SwitchoverMethod::ReconfigureServers { .. })
        {
            let edited =
                file_for_replica_lines(snapshot, self.to).filter(|file| file.has_replica_lines);
            lines.extend(restart_forecast_notes(snapshot, self.to, edited));
        }
        lines.extend(lasting_lock_remark(snapshot, self.from, self.to));
        lines.extend(failover::hold::released_remark(snapshot, self));
        lines.extend(self.unattached_server_notes(snapshot));
        if self.method == SwitchoverMethod::AttachReplicas {
            lines.extend(roles::direct_write_notes(snapshot, self.to));
        }
        lines
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        if let (Action::SetOperatorSettings { .. }, Some(failed)) =
            (&step.action, &mut self.failed_primary)
        {
            failed.operator_suspended_at.get_or_insert(at);
            failed.has_resumed_operator |= step.id == StepId::ResumeOperator;
        }
        match (&step.action, &mut self.failed_primary) {
            (Action::ReleaseHeldPod { .. } | Action::FencePod { hold: None, .. }, Some(failed)) => {
                (failed.restarted_at, failed.has_tried_hold) = (Some(at), false);
            }
            (Action::ReleaseHeldPod { ordinal }, None) => {
                self.released_member = Some((*ordinal, at));
            }
            _ => {}
        }
        if let Action::PromoteReplica { ordinal, .. } = step.action {
            if let Some(primary_move) = &mut self.primary_move {
                primary_move.record_promotion_start(ordinal);
            }
            self.promotion_started_at.get_or_insert(at);
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _aborting: bool) {
        if let Some(time) = results.write_downtime {
            self.write_outage_ms = u64::try_from(time.as_millis()).ok();
        }

        match action {
            Action::RequestOperatorSwitchover { to } => {
                self.is_promotion_done_or_requested = *to == self.to;
            }
            Action::PromoteReplica { .. } if self.resolves_primary_conflict => {
                self.is_promotion_done_or_requested = true;
            }
            Action::FencePod { hold: Some(_), .. } => {
                if let Some(failed) = &mut self.failed_primary {
                    failed.has_tried_hold = true;
                }
            }
            Action::DrainConnections { .. } => {
                if let Some(drain) = &mut self.connection_drain {
                    drain.is_done = true;
                }
            }
            Action::BeginPrimaryMove { primary_move } => {
                if let Some(failed) = &mut self.failed_primary {
                    failed.was_new_primary_reelected = true;
                    failed
                        .unattachable_replicas_with_reasons
                        .clone_from(&primary_move.unattachable_replicas_with_reasons);
                }
                self.to = primary_move.to;
                self.primary_move = Some(primary_move.clone());
            }
            Action::FinishPrimaryMove { ordinal, .. } => {
                self.is_promotion_done_or_requested = *ordinal == self.to;
                self.down_replicas = self
                    .primary_move
                    .take()
                    .map(|primary_move| primary_move.down_replicas)
                    .unwrap_or_default();
            }
            _ => {}
        }
    }

    /// Adopts the primary that another client has requested from mariadb-operator.
    fn adopt_external_changes(
        &mut self,
        snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        if matches!(self.method, SwitchoverMethod::DelegateToOperator { .. }) {
            self.is_promotion_done_or_requested =
                operator::is_primary_in_operator_spec(snapshot, self.to);
        }
        false
    }
}

fn decide_switchover(snapshot: &Snapshot, switchover: &Switchover) -> Result<Decision, Why> {
    let has_external_routing = match switchover.method {
        SwitchoverMethod::ReconfigureServers {
            has_external_routing,
        } => has_external_routing,
        SwitchoverMethod::RepointServices { .. } => {
            return Ok(galera::decide_galera_switchover(snapshot, switchover));
        }
        SwitchoverMethod::DelegateToOperator { .. } => {
            return Ok(operator::decide_operator_switchover(snapshot, switchover));
        }
        SwitchoverMethod::AttachReplicas => {
            return Ok(roles::decide_restoring_roles(snapshot, switchover));
        }
    };

    if switchover.is_promotion_done_or_requested {
        let health = if lacks_binary_log(snapshot, switchover.to) {
            verify_still_primary(snapshot, switchover.to, true)
        } else {
            // The old primary stays locked where the user moves the clients, and so falls behind.
            let mut excluded = switchover.down_replicas.clone();
            excluded.extend(has_external_routing.then_some(switchover.from));
            switchover
                .target_topology(snapshot)
                .and_then(|formation| formation.verify_healthy(snapshot, &excluded))
        };
        let health =
            health.and_then(|()| Ok(routing::ensure_endpoints_updated(snapshot, switchover.to)?));
        let wait_or_refuse = |why| {
            broken_replica_refusal(snapshot, snapshot.members.keys().copied())
                .map_or_else(|| wait_decision(why, CONVERGENCE_TIMEOUT), Decision::Refuse)
        };
        return Ok(health.map_or_else(wait_or_refuse, |()| Decision::Done));
    }

    if let Some(primary_move) = &switchover.primary_move {
        return Ok(match primary_move.remaining_steps(snapshot) {
            Ok(steps) => Decision::take(steps),
            Err(why) => primary_move.wait_or_refuse(snapshot, why),
        });
    }

    let from = switchover.from;
    let to = switchover.to;
    let primary_move = match candidates::plan_primary_move(snapshot, from, to, has_external_routing)
    {
        Ok(primary_move) => primary_move,
        Err(PrimaryMoveError::ServicesUnknown(why)) => return Err(why),
        Err(PrimaryMoveError::Obstacle(obstacle)) => {
            let refusal = promotion_refusal(snapshot, Goal::Switchover, (from, to), &obstacle);
            return Ok(Decision::Refuse(refusal));
        }
    };

    let mut steps = writable_replica_steps(snapshot, from);
    steps.push(primary_move.record_move_start_step(snapshot));
    match primary_move.remaining_steps(snapshot) {
        Ok(remaining) => steps.extend(remaining),
        Err(why) => return Ok(wait_decision(why, WRITE_OUTAGE_TIMEOUT)),
    }

    let mut notes = primary_move.switchover_notes(snapshot);
    let warnings = (down_replicas_note(snapshot, from, to, &primary_move.down_replicas)
        .into_iter())
    .chain(failover::missing_binary_log_note(snapshot, to))
    .chain(restart_forecast_notes(
        snapshot,
        to,
        file_for_replica_lines(snapshot, to),
    ));
    notes.extend(warnings.map(Note::warning));
    notes.extend(change_to_gtid_note(snapshot, &primary_move).map(Note::warning));
    notes.extend(declared_source_note(snapshot, to).map(Note::detail));
    Ok(Decision::take_with_notes(steps, notes))
}

/// The steps that make the replicas of `primary` read-only, so that nothing is written on them while
/// the roles change.
fn writable_replica_steps(snapshot: &Snapshot, primary: Ordinal) -> Vec<Step> {
    let is_writable_replica = |ordinal: &Ordinal| {
        *ordinal != primary
            && responding_server(snapshot, *ordinal).is_some_and(|server| !server.read_only)
    };
    snapshot
        .expected_ordinals()
        .filter(is_writable_replica)
        .map(|ordinal| attach::demotion_step(snapshot, ordinal, primary))
        .collect()
}

/// The note about replicas that replicate by file and position until the switchover.
fn change_to_gtid_note(snapshot: &Snapshot, primary_move: &PrimaryMove) -> Option<String> {
    let pods: Vec<String> = primary_move
        .future_replicas(snapshot)
        .into_iter()
        .filter(|ordinal| {
            upstream_channel(snapshot, *ordinal).is_some_and(|channel| !channel.uses_gtid)
        })
        .map(|ordinal| snapshot.pod_name(ordinal))
        .collect();
    (!pods.is_empty()).then(|| {
        format!(
            "{} will replicate by GTID instead of by file and position.",
            pods.join(" and ")
        )
    })
}

/// The next step of an abort: the old server becomes the primary again, unless the new one may
/// already have accepted writes.
fn plan_switchover_abort(
    snapshot: &Snapshot,
    switchover: &Switchover,
    begun_steps: &[StartedStep],
) -> Decision {
    match &switchover.method {
        SwitchoverMethod::RepointServices { .. } => {
            return galera::plan_galera_switchover_abort(snapshot, switchover);
        }
        SwitchoverMethod::DelegateToOperator { .. } => {
            return operator::plan_operator_switchover_abort(snapshot, switchover);
        }
        // Replicating from the primary is what these servers need, so it is not reverted.
        SwitchoverMethod::AttachReplicas => return Decision::Done,
        SwitchoverMethod::ReconfigureServers { .. } => {}
    }

    let Some(primary_move) = &switchover.primary_move else {
        return Decision::Done;
    };
    match primary_move.abort_steps(snapshot, begun_steps) {
        Err(why) => wait_decision(why, WRITE_OUTAGE_TIMEOUT),
        Ok(steps) if steps.is_empty() => Decision::Done,
        Ok(steps) => Decision::take(steps),
    }
}
