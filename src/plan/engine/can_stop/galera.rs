//! Galera: the others keep the quorum, none of them is down or in a state transfer, and one can be
//! a donor.

use std::collections::BTreeSet;

use model::cluster::galera::{Component, UnconfirmedMemberKind, donor_ordinals, is_ist_possible};
use model::cluster::member_lookup::responding_server;
use model::cluster::server::GaleraState;
use model::cluster::snapshot::Snapshot;
use model::galera::position::GaleraPosition;
use model::galera::wsrep::WsrepStatus;
use model::names::Ordinal;

use super::{
    MemberShutdownMode, PodStopRequest, ServerAvailability, StopContext, StopDecision, StopReason,
    ToleratedLoad, server_availability,
};

/// The longest receive queue, in write sets, that is tolerated in a quiet cluster. It allows for
/// the transactions that clients commit at the same moment.
const MAX_RECEIVE_QUEUE_WHEN_IDLE: u64 = 4;
/// The longest receive queue, in write sets, that is tolerated under full load.
///
/// The value is based on measurements. With three members and the default `gcs.fc_limit`, flow
/// control pauses writes at 28 queued write sets. About thirty samples under full load mostly
/// showed a handful or none; a few showed 27 or 28, and one showed 137.
const MAX_RECEIVE_QUEUE_UNDER_LOAD: u64 = 64;

/// A fake ordinal for the quorum calculation. It carries the combined votes of all members that
/// could not be queried.
fn stand_in_for_unqueried_members() -> Ordinal {
    Ordinal::of("", u32::MAX)
}

pub(super) fn add_galera_stop_reasons(context: &StopContext, decision: &mut StopDecision) {
    let primaries: Vec<&Component> = context.components.primary_components().collect();
    let component = match primaries[..] {
        [component] => component,
        [] => {
            decision
                .cluster_reasons
                .push(reason_without_primary_component(context));
            return;
        }
        _ => {
            decision.cluster_reasons.push(StopReason::blocker(
                "members report different primary components: check `status` first",
            ));
            return;
        }
    };

    decision
        .cluster_reasons
        .extend(unstable_component_reasons(context, component));
    decision
        .cluster_reasons
        .extend(unresponsive_member_reasons(context));

    let stopping_members: BTreeSet<Ordinal> = context
        .running_ordinals
        .iter()
        .copied()
        .filter(|ordinal| is_in_component(component, *ordinal))
        .collect();
    if stopping_members.len() > 1 {
        let names: Vec<String> = stopping_members
            .iter()
            .map(|ordinal| context.pod_name(*ordinal))
            .collect();
        let text = format!(
            "{} would stop at the same time: never stop two members at once, whatever the quorum",
            names.join(" and ")
        );
        decision.cluster_reasons.push(StopReason::blocker(text));
    }

    decision
        .cluster_reasons
        .extend(check_quorum(context, component, &stopping_members));
    decision.cluster_reasons.extend(check_remaining_members(
        context,
        component,
        &stopping_members,
    ));

    for ordinal in &stopping_members {
        let reasons = decision.pod_reasons.entry(*ordinal).or_default();
        reasons.extend(check_state_transfer(context, *ordinal));
    }
    for ordinal in context
        .running_ordinals
        .iter()
        .filter(|ordinal| !stopping_members.contains(ordinal))
    {
        let reasons = decision.pod_reasons.entry(*ordinal).or_default();
        reasons.extend(check_state_transfer(context, *ordinal));
        if server_availability(context.snapshot, *ordinal) == ServerAvailability::Responding
            || server_availability(context.snapshot, *ordinal)
                == ServerAvailability::NotAcceptingSql
        {
            reasons.push(StopReason::note(
                "it is not in the primary component: the others already run without it",
            ));
        }
    }
}

fn reason_without_primary_component(context: &StopContext) -> StopReason {
    let has_unqueried_member = context.snapshot.members.keys().any(|ordinal| {
        matches!(
            server_availability(context.snapshot, *ordinal),
            ServerAvailability::Unknown(_)
        )
    });

    if has_unqueried_member {
        StopReason::missing_information(
            "no member that responds is in a primary component, and not all could be queried",
        )
    } else {
        StopReason::blocker(
            "there is no primary component: keep every copy until there is one again",
        )
    }
}

fn is_in_component(component: &Component, ordinal: Ordinal) -> bool {
    component.ordinals.contains(&ordinal)
        || component
            .unconfirmed_members
            .iter()
            .any(|other| other.kind == UnconfirmedMemberKind::Unresponsive(ordinal))
}

/// Returns reasons against stopping a pod if the Galera component has a zero state UUID, or is
/// negotiating its membership.
fn unstable_component_reasons(context: &StopContext, component: &Component) -> Vec<StopReason> {
    let mut reasons = Vec::new();
    if component.state_uuid.is_nil() {
        reasons.push(StopReason::blocker(
            "the cluster has a zero UUID: the data of its members was never compared",
        ));
    }

    for ordinal in &component.ordinals {
        let Some(status) = wsrep_status(context.snapshot, *ordinal) else {
            continue;
        };
        let state = status.evs_state.as_deref().unwrap_or("unknown");
        if state != "OPERATIONAL" {
            let name = context.pod_name(*ordinal);
            reasons.push(StopReason::blocker(format!(
                "membership is being negotiated (wsrep_evs_state {state} on {name})"
            )));
        }
    }

    reasons
}

/// Returns a reason for each member whose server hangs or could not be queried. Such a member may
/// be in any state, so a stop cannot be called safe.
fn unresponsive_member_reasons(context: &StopContext) -> Vec<StopReason> {
    let reason_for = |ordinal: &Ordinal| {
        let name = context.pod_name(*ordinal);
        match server_availability(context.snapshot, *ordinal) {
            ServerAvailability::Unknown(why) => Some(StopReason::missing_information(format!(
                "{name} could not be queried: {why}"
            ))),
            ServerAvailability::Hung => Some(StopReason::blocker(format!(
                "the server of {name} hangs: the cluster is about to lose it"
            ))),
            _ => None,
        }
    };
    context
        .snapshot
        .members
        .keys()
        .filter_map(reason_for)
        .collect()
}

/// Returns a reason against stopping the members if the others would not keep a strict majority.
/// Unless the shutdown mode is `Graceful`, the majority must hold even if a stopping member is
/// killed.
fn check_quorum(
    context: &StopContext,
    component: &Component,
    stopping_members: &BTreeSet<Ordinal>,
) -> Option<StopReason> {
    if stopping_members.is_empty() {
        return None;
    }
    let Some(quorum) = component.quorum(context.snapshot) else {
        return Some(StopReason::missing_information(
            "no member reports the weight of the component (wsrep_cluster_weight)",
        ));
    };

    let total = quorum.total_weight();
    let mut lost_members = stopping_members.clone();
    let survives = match context.scope.shutdown_mode {
        MemberShutdownMode::PossiblyAbrupt | MemberShutdownMode::Restart => {
            quorum.survives_loss(lost_members.iter().copied())
        }
        MemberShutdownMode::Graceful => {
            component.member_uuids.len() > stopping_members.len()
                && stopping_members
                    .iter()
                    .all(|leaving| quorum.survives_graceful_leave(*leaving))
        }
    };

    if !survives {
        return Some(StopReason::blocker(
            if component.member_uuids.len() == stopping_members.len() {
                "no other member is in the primary component: clients would have no server"
                    .to_owned()
            } else {
                format!(
                    "without it, the others have no majority of the {total} votes, and would stop accepting writes"
                )
            },
        ));
    }

    lost_members.insert(stand_in_for_unqueried_members());
    if context.scope.shutdown_mode == MemberShutdownMode::Graceful
        || quorum.survives_loss(lost_members)
    {
        return None;
    }

    // A member that does not respond may not vote: for some seconds a view still counts members
    // that have died.
    let unresponsive: Vec<Ordinal> = component
        .unconfirmed_members
        .iter()
        .filter_map(|other| match other.kind {
            UnconfirmedMemberKind::Unresponsive(ordinal)
            | UnconfirmedMemberKind::InOtherView(ordinal) => Some(ordinal),
            UnconfirmedMemberKind::Arbitrator | UnconfirmedMemberKind::External => None,
        })
        .collect();
    if let Some(first) = unresponsive.first() {
        let all_unqueried = unresponsive.iter().all(|ordinal| {
            matches!(
                server_availability(context.snapshot, *ordinal),
                ServerAvailability::Unknown(_)
            )
        });
        let text = format!(
            "without it, the majority depends on {}, which does not respond",
            context.pod_name(*first)
        );
        return Some(if all_unqueried {
            StopReason::missing_information(text)
        } else {
            StopReason::blocker(text)
        });
    }

    let has_outside_voter = component.unconfirmed_members.iter().any(|other| {
        matches!(
            other.kind,
            UnconfirmedMemberKind::Arbitrator | UnconfirmedMemberKind::External
        )
    });
    if context.scope.stops_nodes_too && has_outside_voter {
        return Some(StopReason::missing_information(
            "an arbitrator outside of this StatefulSet has a vote: if it runs on the same node, the majority is lost",
        ));
    }
    None
}

/// Checks that the remaining Galera members are all present, Synced and not behind, and that one of
/// them can be a donor. Returns the reasons that affect the stop.
fn check_remaining_members(
    context: &StopContext,
    component: &Component,
    stopping_members: &BTreeSet<Ordinal>,
) -> Vec<StopReason> {
    let mut reasons = Vec::new();
    if stopping_members.is_empty() {
        return reasons;
    }

    let stops_synced_member = stopping_members.iter().any(|ordinal| {
        wsrep_status(context.snapshot, *ordinal).is_none_or(WsrepStatus::is_serving)
    });
    let mut has_donor = false;
    for ordinal in context.remaining_members() {
        let name = context.pod_name(ordinal);
        let synced = wsrep_status(context.snapshot, ordinal)
            .filter(|status| component.ordinals.contains(&ordinal) && status.is_serving());
        if let Some(status) = synced {
            has_donor = true;
            reasons.extend(check_apply_queue(context, ordinal, status));
        } else if stops_synced_member && context.snapshot.is_desired(ordinal) {
            reasons.push(StopReason::blocker(
                match server_availability(context.snapshot, ordinal) {
                    ServerAvailability::Responding => format!(
                        "{name} is not Synced ({})",
                        wsrep_state_comment(context.snapshot, ordinal)
                    ),
                    // `unresponsive_member_reasons` reports it.
                    ServerAvailability::Unknown(_) | ServerAvailability::Hung => continue,
                    ServerAvailability::NotAcceptingSql => format!("{name} accepts no statements"),
                    ServerAvailability::Down => format!("{name} is already down"),
                },
            ));
        }
        if context
            .pod(ordinal)
            .is_some_and(|pod| pod.deletion_timestamp.is_some())
        {
            reasons.push(StopReason::blocker(format!(
                "{name} is already being stopped"
            )));
        }
    }

    if !has_donor
        && component
            .unconfirmed_members
            .iter()
            .any(|other| other.kind == UnconfirmedMemberKind::External)
    {
        reasons.push(StopReason::missing_information(
            "the other members are outside of this StatefulSet: check that one of them is Synced",
        ));
    } else if !has_donor {
        reasons.push(StopReason::blocker(
            "no other member is Synced: this is the last good copy that clients can use",
        ));
    }
    reasons
}

/// Returns a reason against stopping a pod if the member `ordinal` has too many write sets left to
/// apply (safety D7).
///
/// The threshold is 1 % of the flow control limit, but at least a fixed number for the tolerated
/// load. That minimum is needed because 1 % of the default limit of 16 would require an empty
/// queue.
fn check_apply_queue(
    context: &StopContext,
    ordinal: Ordinal,
    status: &WsrepStatus,
) -> Option<StopReason> {
    let galera = galera_state(context.snapshot, ordinal)?;
    let limit = galera.flow_control_limit();
    let name = context.pod_name(ordinal);

    let tolerated_queue = match context.scope.tolerated_load {
        ToleratedLoad::NearlyIdle => MAX_RECEIVE_QUEUE_WHEN_IDLE,
        ToleratedLoad::FullLoad => MAX_RECEIVE_QUEUE_UNDER_LOAD,
        ToleratedLoad::Any => return None,
    };
    if status.flow_control.is_active && context.scope.tolerated_load == ToleratedLoad::NearlyIdle {
        return Some(StopReason::blocker(format!(
            "writes are paused by flow control ({name})"
        )));
    }

    (status.recv_queue > (limit / 100).max(tolerated_queue)).then(|| {
        StopReason::blocker(format!(
            "{name} is behind in applying ({} write sets wait; flow control limit {limit})",
            status.recv_queue
        ))
    })
}

/// A reason against the stop if the member is the donor or joiner of a state transfer.
fn check_state_transfer(context: &StopContext, ordinal: Ordinal) -> Option<StopReason> {
    if donor_ordinals(context.snapshot).contains(&ordinal) {
        return Some(StopReason::blocker(
            "it is a donor: the member that receives its data would have to start again",
        ));
    }

    let transfer_marker = || {
        let files = context.member(ordinal)?.data_dir.known()?;
        files.sst_marker_files.first().filter(|_| {
            server_availability(context.snapshot, ordinal) == ServerAvailability::NotAcceptingSql
        })
    };
    if context
        .components
        .joiners(context.snapshot)
        .contains(&ordinal)
        || transfer_marker().is_some()
    {
        return Some(StopReason::blocker(
            "it is a joiner: its copy would remain incomplete",
        ));
    }
    None
}

/// Returns notes on how each stopped member would rejoin, estimated from two snapshots. It can use
/// IST as long as the donors still have the write sets that it lacks, and needs an SST after that.
pub(super) fn rejoin_notes(
    first: &Snapshot,
    second: &Snapshot,
    scope: &PodStopRequest,
) -> Vec<StopReason> {
    let note_for = |ordinal: &Ordinal| {
        let name = second.pod_name(*ordinal);
        let own_status = wsrep_status(second, *ordinal)?;
        let donors = second
            .members
            .keys()
            .filter(|other| !scope.ordinals.contains(other));
        let donors = donors
            .filter_map(|other| wsrep_status(second, *other).filter(|status| status.is_serving()));
        let donors: Vec<&WsrepStatus> = donors.collect();

        // While clients write, each one reports another moment: the one that was queried last is
        // not ahead of the others.
        let newest = donors.iter().filter_map(|donor| donor.last_committed).max();
        let position = GaleraPosition {
            uuid: own_status.local_state_uuid,
            seqno: own_status.last_committed.min(newest),
            gtid: None,
        };

        let ist_donors = donors
            .into_iter()
            .filter(|donor| is_ist_possible(&position, donor) == Some(true));
        let cached_write_sets = ist_donors
            .filter_map(|donor| {
                Some(
                    own_status
                        .last_committed?
                        .saturating_sub(donor.cached_downto?)
                        + 1,
                )
            })
            .max();
        let Some(cached_write_sets) = cached_write_sets else {
            return Some(StopReason::note(format!(
                "{name} would return by a full state transfer (SST): no donor has the write sets that it will lack"
            )));
        };

        let before = wsrep_status(first, *ordinal)?.last_committed?;
        let written = own_status.last_committed?.saturating_sub(before);
        let millis =
            u64::try_from(second.taken_at.duration_since(first.taken_at).as_millis()).unwrap_or(0);
        let rate = match written
            .checked_mul(60_000)
            .and_then(|written| written.checked_div(millis))
        {
            Some(0) | None => "nothing is written now".to_owned(),
            Some(per_minute) => format!("{per_minute} are written per minute now"),
        };

        Some(StopReason::note(format!(
            "{name} returns by IST while the donors keep the write sets that it lacks: they keep the last {cached_write_sets}, and {rate}"
        )))
    };
    scope.ordinals.iter().filter_map(note_for).collect()
}

fn wsrep_state_comment(snapshot: &Snapshot, ordinal: Ordinal) -> &str {
    wsrep_status(snapshot, ordinal).map_or("no Galera", |status| status.state_comment.as_str())
}

fn galera_state(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&GaleraState> {
    responding_server(snapshot, ordinal)?.galera.as_ref()
}

fn wsrep_status(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&WsrepStatus> {
    galera_state(snapshot, ordinal).map(|galera| &galera.status)
}
