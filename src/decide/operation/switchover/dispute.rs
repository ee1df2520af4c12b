//! Settles a dispute: the evidence disagrees about the primary, and the user names it with
//! `switchover --to`.
//!
//! The other servers become read-only, and the named one is promoted, which the journal records. No
//! data is deleted: a server with transactions of its own stays apart until it is rebuilt.

use crate::decide::disputed_primary::{ambiguous_primary_candidates, servers_ahead_of};
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::begin_decision::BeginDecision;
use crate::decide::operation::plan::{Decision, Plan, Step};
use crate::decide::refusal::Refusal;
use crate::decide::rules::primary::{NO_PROMOTABLE_REPLICA, PRIMARY_MAY_RUN};
use crate::model::fact::Why;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::{Switchover, SwitchoverMethod, attach};
use crate::decide::operation::switchover::failover::{
    must_be_fenced, refuse_if_primary_maybe_running,
};

/// Begins a switchover that makes `chosen` the primary when several servers each appear to be the
/// primary. Returns `None` if there is no such conflict, or if `chosen` is not one of those
/// servers.
pub fn begin_resolving_primary_conflict(
    snapshot: &Snapshot,
    chosen: Ordinal,
) -> Result<Option<BeginDecision<Switchover>>, Why> {
    let has_no_source =
        responding_server(snapshot, chosen).is_some_and(|server| server.channels.is_empty());
    let Some(mut rivals) = ambiguous_primary_candidates(snapshot).filter(|_| has_no_source) else {
        return Ok(None);
    };
    if !rivals.contains(&chosen) {
        return Ok(None);
    }
    rivals.retain(|rival| *rival != chosen);

    for rival in &rivals {
        if let Some(refusal) = competing_primary_refusal(snapshot, chosen, *rival)? {
            return Ok(Some(BeginDecision::Refuse(refusal)));
        }
    }

    let from = rivals.first().copied().unwrap_or(chosen);
    let switchover = Switchover {
        resolves_primary_conflict: true,
        ..Switchover::new(from, chosen, SwitchoverMethod::AttachReplicas)
    };
    Ok(Some(BeginDecision::begin_from_snapshot(
        snapshot, switchover,
    )))
}

/// Refuses to make `chosen` the primary if that could lose writes on `rival`, another server that
/// appears to be the primary. This applies if `rival` has all transactions of `chosen` and more, or
/// if it does not respond and may still accept writes.
fn competing_primary_refusal(
    snapshot: &Snapshot,
    chosen: Ordinal,
    rival: Ordinal,
) -> Result<Option<Refusal>, Why> {
    let name = &snapshot.target.name;
    let chosen_pod = snapshot.pod_name(chosen);
    let rival_pod = snapshot.pod_name(rival);

    if let Some(rival_server) = responding_server(snapshot, rival) {
        let is_behind = servers_ahead_of(snapshot, chosen).contains(&rival)
            && !servers_ahead_of(snapshot, rival).contains(&chosen);
        let summary = format!("{rival_pod} has every transaction of {chosen_pod}, and more");
        let state = &rival_server.gtid_variables.binlog_state;
        return Ok(is_behind.then(|| {
            Refusal::new(&NO_PROMOTABLE_REPLICA, summary)
                .with_evidence([format!("gtid_binlog_state on {rival_pod}: {state}")])
                .suggest_plugin_command(&format!("switchover {name} --to {rival_pod}"))
        }));
    }

    let retry_command = format!("switchover --to {chosen_pod}");
    let unfenced_refusal = must_be_fenced(snapshot, rival).then(|| {
        let summary = format!("{rival_pod} does not respond, but runs and may accept writes");
        Refusal::new(&PRIMARY_MAY_RUN, summary)
            .suggest_kubectl(&format!("delete pod {rival_pod}"))
            .suggest_plugin_command(&format!("{retry_command} {name}"))
    });
    Ok(refuse_if_primary_maybe_running(snapshot, rival, &retry_command)?.or(unfenced_refusal))
}

/// Plans how to resolve a conflict between several apparent primaries: make the others read-only,
/// promote the chosen server, then make the others replicate from it.
pub fn decide_primary_conflict_resolution(
    snapshot: &Snapshot,
    switchover: &Switchover,
) -> Decision {
    let primary = switchover.to;
    let pod = snapshot.pod_name(switchover.to);
    let decision = attach::decide_attaching_replicas(snapshot, primary);
    if switchover.is_promotion_done_or_requested || responding_server(snapshot, primary).is_none() {
        return decision;
    }

    let mut plan = match decision {
        Decision::Proceed(plan) => plan,
        _ => Plan::default(),
    };
    let read_only_step_count = plan
        .steps
        .iter()
        .take_while(|step| matches!(step.action, Action::MakeReadOnly { .. }))
        .count();
    let promotion = Step::new(
        format!("promote {pod}"),
        format!("make {pod} writable, and record in the journal that it is the primary"),
        Action::PromoteReplica {
            ordinal: primary,
            semi_sync_to_apply: None,
        },
    );
    plan.steps
        .insert(read_only_step_count, promotion.into_irreversible());

    let unresponsive = snapshot
        .members
        .keys()
        .filter(|other| responding_server(snapshot, **other).is_none());
    plan.notes.extend(unresponsive.map(|other| {
        let other = snapshot.pod_name(*other);
        format!("{other} does not respond, and may have transactions that {pod} lacks.")
    }));
    Decision::Proceed(plan)
}
