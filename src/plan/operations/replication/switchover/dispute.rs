//! Settles a dispute: the evidence disagrees about the primary, and the user names it with
//! `switchover --to`.
//!
//! The other servers become read-only, and the named one is promoted, which the journal records. No
//! data is deleted: a server with transactions of its own stays apart until it is rebuilt.

use diagnose::replication::disputed_primary::{choosable_primaries, servers_ahead_of};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::{NO_PROMOTABLE_REPLICA, PRIMARY_MAY_RUN};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::replication_ring;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::decision::begin_decision::BeginDecision;

use super::roles::unwritable_primary_refusal;
use super::{Switchover, SwitchoverMethod};
use crate::operations::replication::switchover::failover::{
    must_be_fenced, refuse_if_primary_maybe_running,
};

/// Begins a switchover that makes `chosen` the primary when several servers each appear to be the
/// primary. Returns `None` if there is no such conflict, or if `chosen` is not one of those
/// servers.
pub(crate) fn begin_resolving_primary_conflict(
    snapshot: &Snapshot,
    chosen: Ordinal,
    has_external_routing: bool,
) -> Result<Option<BeginDecision<Switchover>>, Why> {
    let is_no_replica = responding_server(snapshot, chosen)
        .is_some_and(|server| server.channels.is_empty())
        || replication_ring(snapshot).contains(&chosen);
    let Some(mut rivals) = choosable_primaries(snapshot).filter(|_| is_no_replica) else {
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
    if let Some(refusal) = unwritable_primary_refusal(snapshot, chosen) {
        return Ok(Some(BeginDecision::Refuse(refusal)));
    }

    let from = rivals.first().copied().unwrap_or(chosen);
    let switchover = Switchover {
        resolves_primary_conflict: true,
        keeps_services: has_external_routing,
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
                .suggest(Verb::Switchover, &format!("{name} --to {rival_pod}"))
        }));
    }

    let retry_command = Verb::Switchover.command(&format!("--to {chosen_pod} {name}"));
    let unfenced_refusal = must_be_fenced(snapshot, rival).then(|| {
        let summary = format!("{rival_pod} does not respond, but runs and may accept writes");
        Refusal::new(&PRIMARY_MAY_RUN, summary)
            .with_command(NextCommand::delete_pods([&rival_pod]))
            .with_commands(vec![retry_command.clone()])
    });
    Ok(refuse_if_primary_maybe_running(snapshot, rival, &retry_command)?.or(unfenced_refusal))
}
