//! Galera: the others keep the quorum, none of them is down or in a state transfer, and one can be a donor.

use std::collections::BTreeSet;

use crate::model::galera::{Component, OtherMemberKind, donors, ist_possible};
use crate::model::names::Ordinal;
use crate::model::position::Position;
use crate::model::server::Galera;
use crate::model::snapshot::Snapshot;
use crate::model::wsrep::WsrepStatus;

use super::{Case, Leave, Load, Standing, StopDecision, StopReason, StopScope, standing};

/// The default of `gcs.fc_limit`, for a server that does not report its own.
const FC_LIMIT: u64 = 16;
/// Write sets: as many as clients commit at one moment.
const FEW: u64 = 4;
/// Write sets; a choice. With the default limit, flow control lets 28 wait on each of three members, and then stops the writers. Some
/// thirty checks of three real members under full load mostly found a handful or none, a few found 27 or 28, and one found 137.
const BURST: u64 = 64;

/// Not the ordinal of any member: stands for all votes of members that could not be queried.
const UNASKED: Ordinal = Ordinal(u32::MAX);

pub(super) fn decide(case: &Case, decision: &mut StopDecision) {
    let primaries: Vec<&Component> = case.groups.primaries().collect();
    let component = match primaries[..] {
        [component] => component,
        [] => {
            decision.whole.push(no_primary(case));
            return;
        }
        _ => {
            decision.whole.push(StopReason::against(
                "members report different primary components: check `status` first",
            ));
            return;
        }
    };
    decision.whole.extend(at_rest(case, component));
    decision.whole.extend(unseen(case));
    let inside: BTreeSet<Ordinal> = case
        .running
        .iter()
        .copied()
        .filter(|ordinal| is_inside(component, *ordinal))
        .collect();
    if inside.len() > 1 {
        let names: Vec<String> = inside.iter().map(|ordinal| case.name(*ordinal)).collect();
        let text = format!(
            "{} would stop at the same time: never stop two members at once, whatever the quorum",
            names.join(" and ")
        );
        decision.whole.push(StopReason::against(text));
    }
    decision.whole.extend(quorum(case, component, &inside));
    decision.whole.extend(others(case, component, &inside));
    for ordinal in &inside {
        let reasons = decision.pods.entry(*ordinal).or_default();
        reasons.extend(transfer(case, *ordinal));
    }
    for ordinal in case
        .running
        .iter()
        .filter(|ordinal| !inside.contains(ordinal))
    {
        let reasons = decision.pods.entry(*ordinal).or_default();
        reasons.extend(transfer(case, *ordinal));
        if standing(case.seen, *ordinal) == Standing::Up
            || standing(case.seen, *ordinal) == Standing::Quiet
        {
            reasons.push(StopReason::note(
                "it is not in the primary component: the others already run without it",
            ));
        }
    }
}

fn no_primary(case: &Case) -> StopReason {
    let blind = case
        .seen
        .members
        .keys()
        .any(|ordinal| matches!(standing(case.seen, *ordinal), Standing::Unseen(_)));
    if blind {
        StopReason::unknown(
            "no member that responds is in a primary component, and not all could be queried",
        )
    } else {
        StopReason::against(
            "there is no primary component: keep every copy until there is one again",
        )
    }
}

fn is_inside(component: &Component, ordinal: Ordinal) -> bool {
    component.ordinals.contains(&ordinal)
        || component
            .others
            .iter()
            .any(|other| other.who == OtherMemberKind::Unresponsive(ordinal))
}

/// The group is at rest and its history is known.
fn at_rest(case: &Case, component: &Component) -> Vec<StopReason> {
    let mut reasons = Vec::new();
    if component.state_uuid.is_nil() {
        reasons.push(StopReason::against(
            "the cluster has a zero UUID: the data of its members was never compared",
        ));
    }
    for ordinal in &component.ordinals {
        let Some(status) = status(case.seen, *ordinal) else {
            continue;
        };
        let state = status.evs_state.as_deref().unwrap_or("unknown");
        if state != "OPERATIONAL" {
            let name = case.name(*ordinal);
            reasons.push(StopReason::against(format!(
                "membership is being negotiated (wsrep_evs_state {state} on {name})"
            )));
        }
    }
    reasons
}

/// Members that run and could not be queried may be in any state.
fn unseen(case: &Case) -> Vec<StopReason> {
    let tell = |ordinal: &Ordinal| {
        let name = case.name(*ordinal);
        match standing(case.seen, *ordinal) {
            Standing::Unseen(why) => Some(StopReason::unknown(format!(
                "{name} could not be queried: {why}"
            ))),
            Standing::Hung => Some(StopReason::against(format!(
                "the server of {name} hangs: the cluster is about to lose it"
            ))),
            _ => None,
        }
    };
    case.seen.members.keys().filter_map(tell).collect()
}

/// Whether the others are a strict majority even if the member ends without a graceful shutdown.
fn quorum(case: &Case, component: &Component, inside: &BTreeSet<Ordinal>) -> Option<StopReason> {
    if inside.is_empty() {
        return None;
    }
    let Some(quorum) = component.quorum(case.seen) else {
        return Some(StopReason::unknown(
            "no member reports the weight of the component (wsrep_cluster_weight)",
        ));
    };
    let (total, mut lost) = (quorum.total(), inside.clone());
    let survives = match case.stop.leave {
        Leave::EitherWay | Leave::ToReturn => quorum.survives_loss(lost.iter().copied()),
        Leave::Cleanly => {
            component.members.len() > inside.len()
                && inside.iter().all(|left| quorum.survives_leave(*left))
        }
    };
    if !survives {
        return Some(StopReason::against(
            if component.members.len() == inside.len() {
                "no other member is in the primary component: clients would have no server"
                    .to_owned()
            } else {
                format!(
                    "without it, the others have no majority of the {total} votes, and would stop accepting writes"
                )
            },
        ));
    }
    lost.insert(UNASKED);
    if case.stop.leave == Leave::Cleanly || quorum.survives_loss(lost) {
        return None;
    }
    // A member that does not respond may not vote: for some seconds a view still counts members that have died.
    let unresponsive: Vec<Ordinal> = component
        .others
        .iter()
        .filter_map(|other| match other.who {
            OtherMemberKind::Unresponsive(ordinal) | OtherMemberKind::Elsewhere(ordinal) => {
                Some(ordinal)
            }
            OtherMemberKind::Arbitrator | OtherMemberKind::Stranger => None,
        })
        .collect();
    if let Some(first) = unresponsive.first() {
        let unseen = unresponsive
            .iter()
            .all(|ordinal| matches!(standing(case.seen, *ordinal), Standing::Unseen(_)));
        let text = format!(
            "without it, the majority depends on {}, which does not respond",
            case.name(*first)
        );
        return Some(if unseen {
            StopReason::unknown(text)
        } else {
            StopReason::against(text)
        });
    }
    let arbitrator = component.others.iter().any(|other| {
        matches!(
            other.who,
            OtherMemberKind::Arbitrator | OtherMemberKind::Stranger
        )
    });
    (case.stop.nodes && arbitrator).then(|| {
        StopReason::unknown(
            "an arbitrator outside of this StatefulSet has a vote: if it runs on the same node, the majority is lost",
        )
    })
}

/// The others: all there, Synced, with little to apply; one of them can be a donor.
fn others(case: &Case, component: &Component, inside: &BTreeSet<Ordinal>) -> Vec<StopReason> {
    let mut reasons = Vec::new();
    if inside.is_empty() {
        return reasons;
    }
    let leaves_synced = inside
        .iter()
        .any(|ordinal| status(case.seen, *ordinal).is_none_or(WsrepStatus::serves));
    let mut donor = false;
    for ordinal in case.others() {
        let name = case.name(ordinal);
        let synced = status(case.seen, ordinal)
            .filter(|status| component.ordinals.contains(&ordinal) && status.serves());
        if let Some(status) = synced {
            donor = true;
            reasons.extend(busy(case, ordinal, status));
        } else if leaves_synced && case.seen.objects.stateful_set.wants(ordinal) {
            reasons.push(StopReason::against(match standing(case.seen, ordinal) {
                Standing::Up => format!("{name} is not Synced ({})", state(case.seen, ordinal)),
                // `unseen` reports it.
                Standing::Unseen(_) | Standing::Hung => continue,
                Standing::Quiet => format!("{name} accepts no statements"),
                Standing::Down => format!("{name} is already down"),
            }));
        }
        if case.pod(ordinal).is_some_and(|pod| pod.deletion.is_some()) {
            reasons.push(StopReason::against(format!(
                "{name} is already being stopped"
            )));
        }
    }
    if !donor
        && component
            .others
            .iter()
            .any(|other| other.who == OtherMemberKind::Stranger)
    {
        reasons.push(StopReason::unknown(
            "the other members are outside of this StatefulSet: check that one of them is Synced",
        ));
    } else if !donor {
        reasons.push(StopReason::against(
            "no other member is Synced: this is the last good copy that clients can use",
        ));
    }
    reasons
}

/// Too much left to apply (safety D7): more than 1 % of what flow control allows, or than a handful where that is less. With the
/// default limit of 16, 1 % would be nothing at all, which a cluster under load never reaches.
fn busy(case: &Case, ordinal: Ordinal, status: &WsrepStatus) -> Option<StopReason> {
    let galera = galera(case.seen, ordinal)?;
    let limit = galera
        .options
        .get("gcs.fc_limit")
        .and_then(|limit| limit.parse().ok())
        .unwrap_or(FC_LIMIT);
    let name = case.name(ordinal);
    let few = match case.stop.load {
        Load::Quiet => FEW,
        Load::Burst => BURST,
        Load::Any => return None,
    };
    if status.flow_control.active && case.stop.load == Load::Quiet {
        return Some(StopReason::against(format!(
            "writes are paused by flow control ({name})"
        )));
    }
    (status.recv_queue > (limit / 100).max(few)).then(|| {
        StopReason::against(format!(
            "{name} is behind in applying ({} write sets wait; flow control limit {limit})",
            status.recv_queue
        ))
    })
}

/// It sends or receives a copy.
fn transfer(case: &Case, ordinal: Ordinal) -> Option<StopReason> {
    if donors(case.seen).contains(&ordinal) {
        return Some(StopReason::against(
            "it is a donor: the member that receives its data would have to start again",
        ));
    }
    let markers = || {
        let files = case.member(ordinal)?.files.known().ok()?;
        files
            .transfer_markers
            .first()
            .filter(|_| standing(case.seen, ordinal) == Standing::Quiet)
    };
    if case.groups.joiners(case.seen).contains(&ordinal) || markers().is_some() {
        return Some(StopReason::against(
            "it is a joiner: its copy would remain incomplete",
        ));
    }
    None
}

/// How it will return, from two checks: by IST while the donors still have the write sets that it lacks, else by SST.
pub(super) fn reach_in_time(
    first: &Snapshot,
    second: &Snapshot,
    stop: &StopScope,
) -> Vec<StopReason> {
    let tell = |ordinal: &Ordinal| {
        let name = second.pod_name(*ordinal);
        let own = status(second, *ordinal)?;
        let donors = second
            .members
            .keys()
            .filter(|other| !stop.ordinals.contains(other));
        let donors =
            donors.filter_map(|other| status(second, *other).filter(|status| status.serves()));
        let donors: Vec<&WsrepStatus> = donors.collect();
        // While clients write, each one reports another moment: the one that was queried last is not ahead of the others.
        let newest = donors.iter().filter_map(|donor| donor.last_committed).max();
        let position = Position {
            uuid: own.local_state_uuid,
            seqno: own.last_committed.min(newest),
            gtid: None,
        };
        let reach = donors
            .into_iter()
            .filter(|donor| ist_possible(&position, donor) == Some(true));
        let reach = reach
            .filter_map(|donor| Some(own.last_committed?.saturating_sub(donor.cached_downto?) + 1))
            .max();
        let Some(reach) = reach else {
            return Some(StopReason::note(format!(
                "{name} would return by a full state transfer (SST): no donor has the write sets that it will lack"
            )));
        };
        let before = status(first, *ordinal)?.last_committed?;
        let written = own.last_committed?.saturating_sub(before);
        let millis =
            u64::try_from(second.taken.duration_since(first.taken).as_millis()).unwrap_or(0);
        let rate = match written
            .checked_mul(60_000)
            .and_then(|written| written.checked_div(millis))
        {
            Some(0) | None => "nothing is written now".to_owned(),
            Some(per_minute) => format!("{per_minute} are written per minute now"),
        };
        Some(StopReason::note(format!(
            "{name} returns by IST while the donors keep the write sets that it lacks: they keep the last {reach}, and {rate}"
        )))
    };
    stop.ordinals.iter().filter_map(tell).collect()
}

fn state(seen: &Snapshot, ordinal: Ordinal) -> &str {
    status(seen, ordinal).map_or("no Galera", |status| status.state_comment.as_str())
}

fn galera(seen: &Snapshot, ordinal: Ordinal) -> Option<&Galera> {
    seen.members
        .get(&ordinal)?
        .server
        .known()
        .ok()?
        .galera
        .as_ref()
}

fn status(seen: &Snapshot, ordinal: Ordinal) -> Option<&WsrepStatus> {
    galera(seen, ordinal).map(|galera| &galera.status)
}
