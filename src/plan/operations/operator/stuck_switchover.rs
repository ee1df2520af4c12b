//! `failover` while a switchover that mariadb-operator has begun by itself hangs.
//!
//! The operator's Service still leads to the old primary, which has every acknowledged row. The
//! requested server takes over only if its position proves that it has them, too. No data is deleted:
//! a server whose position the operator has erased stays apart until it is rebuilt.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::switchover::{OperatorSwitchover, is_switchover_stuck};
use diagnose::manager::{is_operator_active, mariadb_object};
use diagnose::replication::primary_services::primary_services;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use diagnose::report::rules::primary::NO_PROMOTABLE_REPLICA;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::replication::gtid::GtidList;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::operator_settings::{
    suspend_operator_step, wait_for_operator_object, with_operator_settings,
};
use crate::engine::procedure::{OperationSummary, Outlook, Procedure, Wording};
use crate::operations::replication::primary_move::operator::record_primary_step;
use crate::operations::replication::primary_move::{
    ReplicationProgress, WRITE_OUTAGE_TIMEOUT, is_writable_primary, replication_progress,
    why_cannot_attach,
};
use crate::operations::replication::switchover::attach::demotion_step;
use crate::operations::replication::switchover::failover::{
    FailoverRequest, interrupted_operation_note,
};
use crate::operations::replication::switchover::roles::source_in_cluster;

use super::failover::{
    OPERATOR_FAILOVER_TIMEOUT, moved_again_note, resume_step, wait_for_suspension,
    wait_until_adopted,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndStuckSwitchover {
    old_primary: Ordinal,
    requested: Ordinal,
    /// The one of these two that becomes the primary.
    primary: Ordinal,
    operator_suspended_at: Option<Timestamp>,
    has_begun_promotion: bool,
    /// The replicas that were taken off the requested server, because their position is lost.
    detached_replicas: BTreeSet<Ordinal>,
    interrupted_operation_note: Option<String>,
}

/// Decides how the failover begins. `None`: there is no such switchover, or the old primary has lost
/// transactions.
pub(crate) fn begin_ending_switchover(
    request: &FailoverRequest,
    snapshot: &Snapshot,
) -> Option<BeginDecision<EndStuckSwitchover>> {
    let switchover = OperatorSwitchover::find(snapshot)?;
    let primary = choose_primary(snapshot, switchover)?;
    let (name, pod) = (&snapshot.target.name, snapshot.pod_name(primary));
    if let Some(other) = request.to.as_ref().filter(|to| **to != pod) {
        let summary = format!("the operator's switchover can end with {pod}, but not with {other}");
        let refusal = Refusal::new(&NO_PROMOTABLE_REPLICA, summary).suggest(Verb::Failover, name);
        return Some(BeginDecision::Refuse(refusal));
    }

    let memo = Box::new(with_operator_settings(snapshot, Memo::new(snapshot)));
    let ending = EndStuckSwitchover {
        old_primary: switchover.old_primary,
        requested: switchover.requested,
        primary,
        operator_suspended_at: None,
        has_begun_promotion: false,
        detached_replicas: BTreeSet::new(),
        interrupted_operation_note: (request.interrupted_operation.as_ref())
            .map(interrupted_operation_note),
    };
    if is_switchover_stuck(snapshot) {
        return Some(BeginDecision::Begin(memo, ending));
    }
    Some(BeginDecision::Wait {
        why: format!(
            "mariadb-operator has begun a switchover: {}",
            mariadb_object(snapshot)?.describe_status()
        ),
        limit: OPERATOR_FAILOVER_TIMEOUT,
        operation_after_timeout: Some((memo, ending)),
    })
}

fn choose_primary(snapshot: &Snapshot, switchover: OperatorSwitchover) -> Option<Ordinal> {
    let old = responding_server(snapshot, switchover.old_primary)?;
    let Some(requested) = responding_server(snapshot, switchover.requested) else {
        return Some(switchover.old_primary);
    };
    let written = old.gtid_variables.applied_position();

    let has_all_transactions = !old.channels.is_empty()
        || (old.read_only && intact_position(requested).is_some_and(|it| it.covers(&written)));
    if requested.channels.is_empty() && has_all_transactions {
        return Some(switchover.requested);
    }
    (written.covers(&requested.gtid_variables.slave_pos)).then_some(switchover.old_primary)
}

/// Up to where a server has replicated, unless the operator has erased that, or it has written since.
fn intact_position(server: &Server) -> Option<&GtidList> {
    let gtids = &server.gtid_variables;
    (!gtids.slave_pos.is_empty() && gtids.slave_pos.covers(&gtids.binlog_pos))
        .then_some(&gtids.slave_pos)
}

impl EndStuckSwitchover {
    /// The servers that respond, and do not replicate from the primary.
    fn unattached<'a>(&self, snapshot: &'a Snapshot) -> Vec<(Ordinal, &'a Server)> {
        let is_unattached = |member: Ordinal| {
            member != self.primary
                && replication_progress(snapshot, member, self.primary)
                    == ReplicationProgress::NotStarted
        };
        (snapshot.servers_by_member())
            .filter(|(member, _)| is_unattached(*member))
            .collect()
    }

    /// Where a server really is, if the operator has begun to promote another one than the primary,
    /// and has changed this server for that. It had waited until all replicas were at one position.
    /// The position is empty if it is no longer known.
    fn true_position(&self, snapshot: &Snapshot, member: Ordinal) -> Option<GtidList> {
        if self.detached_replicas.contains(&member) {
            return Some(GtidList::default());
        }
        let requested = responding_server(snapshot, self.requested)?;
        let is_affected = self.primary != self.requested
            && requested.channels.is_empty()
            && (member == self.requested
                || source_in_cluster(snapshot, member) == Some(self.requested));
        is_affected.then(|| intact_position(requested).cloned().unwrap_or_default())
    }

    /// Why a server cannot replicate from the primary, as a phrase to put after its pod's name.
    fn why_left_behind(&self, snapshot: &Snapshot, member: Ordinal) -> Option<String> {
        match self.true_position(snapshot, member) {
            Some(position) if position.is_empty() => {
                Some("has lost its GTID position to the operator".to_owned())
            }
            Some(_) => None,
            None => why_cannot_attach(snapshot, member, self.primary),
        }
    }

    /// The resumed operator would attach a server without a source, at whatever position it has.
    fn needs_suspended_operator(&self, snapshot: &Snapshot) -> bool {
        self.unattached(snapshot).iter().any(|(member, server)| {
            server.channels.is_empty() && self.why_left_behind(snapshot, *member).is_some()
        })
    }

    fn attaching_steps(&self, snapshot: &Snapshot, primary_move: &PrimaryMove) -> Vec<Step> {
        // Only a replica knows the replication account. Without one, the operator attaches them.
        let has_account = snapshot.servers().any(|server| !server.channels.is_empty());

        let mut steps = Vec::new();
        let mut replicas = Vec::new();
        for (member, server) in self.unattached(snapshot) {
            let gtids = &server.gtid_variables;
            let can_attach = self.why_left_behind(snapshot, member).is_none();
            let position = if server.channels.is_empty() {
                can_attach.then(|| gtids.applied_position())
            } else {
                self.true_position(snapshot, member)
            };
            if !can_attach && position.is_some() {
                steps.push(detach_step(snapshot, member));
            } else if let Some(position) = position.filter(|it| *it != gtids.slave_pos) {
                steps.push(set_position_step(snapshot, member, position));
            }
            if can_attach && has_account {
                replicas.push(member);
            }
        }
        if !replicas.is_empty() {
            steps.push(primary_move.repoint_replicas_step(snapshot, replicas));
        }
        steps
    }

    fn left_behind_notes(&self, snapshot: &Snapshot) -> Vec<String> {
        let note = |(member, _): (Ordinal, &Server)| {
            let (pod, why) = (
                snapshot.pod_name(member),
                self.why_left_behind(snapshot, member)?,
            );
            Some(format!(
                "{pod} {why}. `kubectl mariadb rebuild {pod}` replaces its data."
            ))
        };
        self.unattached(snapshot)
            .into_iter()
            .filter_map(note)
            .collect()
    }
}

/// With stopped threads, the operator's probe would restart the server, and with it the replication.
fn detach_step(snapshot: &Snapshot, ordinal: Ordinal) -> Step {
    Step::new(
        StepId::SetReplicaPosition(ordinal),
        format!("end the replication of {}", snapshot.pod_name(ordinal)),
        Action::SetReplicaPosition {
            ordinal,
            position: None,
        },
    )
}

fn set_position_step(snapshot: &Snapshot, ordinal: Ordinal, position: GtidList) -> Step {
    let pod = snapshot.pod_name(ordinal);
    Step::new(
        StepId::SetReplicaPosition(ordinal),
        format!("set gtid_slave_pos of {pod} to '{position}'"),
        Action::SetReplicaPosition {
            ordinal,
            position: Some(position),
        },
    )
}

impl Procedure for EndStuckSwitchover {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let Some(object) = mariadb_object(snapshot) else {
            return Ok(wait_for_operator_object());
        };
        let (from, to) = (self.old_primary, self.primary);
        let is_recorded = object.names_primary(to);
        if self.has_begun_promotion && !object.spec.is_suspended {
            return Ok(wait_until_adopted(snapshot, object, from, to));
        }
        if let Some(wait) = wait_for_suspension(snapshot, object, self.operator_suspended_at) {
            return Ok(wait);
        }

        let name = &snapshot.target.name;
        let chosen = OperatorSwitchover::find(snapshot).and_then(|it| choose_primary(snapshot, it));
        if !self.has_begun_promotion && chosen != Some(to) {
            let summary =
                format!("the operator's switchover of {name} has changed in the meantime");
            let refusal = Refusal::new(&CHANGED_OUTSIDE, summary).suggest(Verb::Status, name);
            return Ok(Decision::Refuse(refusal));
        }
        let Some(primary) = responding_server(snapshot, to) else {
            let why = format!("{} does not respond", snapshot.pod_name(to));
            return Ok(wait_decision(why, WRITE_OUTAGE_TIMEOUT));
        };

        let mut steps = Vec::new();
        if !object.spec.is_suspended {
            steps.push(suspend_operator_step(object));
        }
        for (member, server) in snapshot.servers_by_member() {
            if member != to && !server.read_only {
                steps.push(demotion_step(snapshot, member, to).into_unconfirmed());
            }
        }
        let mut primary_move = PrimaryMove::new(from, to);
        if !self.has_begun_promotion || !is_writable_primary(primary) {
            steps.push(
                primary_move
                    .promotion_step(snapshot, to)
                    .into_irreversible(),
            );
        }

        let mut rest = Vec::new();
        if from != to {
            primary_move = primary_move.with_services(snapshot, primary_services(snapshot, from)?);
            rest.extend(primary_move.repoint_services_step(snapshot).ok().flatten());
        }
        rest.extend(self.attaching_steps(snapshot, &primary_move));
        if !is_recorded || object.status.is_condition_false("PrimarySwitched") {
            rest.push(record_primary_step(snapshot, to));
        }
        if !self.needs_suspended_operator(snapshot) {
            rest.extend(resume_step(snapshot, memo));
        }
        steps.extend(rest.into_iter().map(Step::into_unconfirmed));

        if steps.is_empty() {
            return Ok(Decision::Done);
        }
        let notes = self.left_behind_notes(snapshot).into_iter();
        Ok(Decision::take_with_notes(
            steps,
            notes.map(Note::warning).collect(),
        ))
    }

    fn wording(&self, _outlook: &Outlook<'_>) -> Wording {
        let pod = self.primary.name();
        Wording {
            title: Some(format!(
                "End the operator's switchover, with {pod} as the primary"
            )),
            data: None,
            way_back: Some("None is needed: no data is deleted.".to_owned()),
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let (name, pod) = (&snapshot.target.name, snapshot.pod_name(self.primary));
        OperationSummary::new(format!("{pod} is the primary of {name}."))
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        if is_operator_active(snapshot) {
            // It attaches the servers without a source.
            let moved = moved_again_note(snapshot, self.primary).into_iter();
            return moved
                .chain(self.interrupted_operation_note.clone())
                .collect();
        }
        let mut remarks = self.left_behind_notes(snapshot);
        remarks.push(format!(
            "mariadb-operator stays suspended. When all servers replicate, run `kubectl mariadb unsuspend {}`.",
            snapshot.target.name
        ));
        remarks.extend(self.interrupted_operation_note.clone());
        remarks
    }

    /// Up to the promotion, only the suspension has to be taken back, which the engine does.
    fn plan_abort(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Decision {
        Decision::Done
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        if let Action::SetReplicaPosition {
            ordinal,
            position: None,
        } = step.action
        {
            self.detached_replicas.insert(ordinal);
        }
        match step.id {
            StepId::SuspendOperator => self.operator_suspended_at = Some(at),
            StepId::Promote(_) => self.has_begun_promotion = true,
            _ => {}
        }
    }
}
