//! Replication: never the primary, never a server that others replicate from, never the last replica that replicates.

use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::server::Server;
use crate::model::source::{Source, replicas_elsewhere, source_of};
use crate::model::topology::Primary;

use super::{Case, Leave, Standing, StopDecision, StopReason, standing};

const MAY_BE_PRIMARY: &str =
    "it accepts writes and replicates from no other server: it may be a primary itself";

pub(super) fn decide(case: &Case, primary: &Primary, decision: &mut StopDecision) {
    let primary = match primary {
        Primary::Pod(primary) => Some(*primary),
        Primary::Outside { host, port } => {
            decision.whole.push(StopReason::note(format!(
                "the primary is {host}:{port}, outside of this StatefulSet"
            )));
            None
        }
        Primary::Several(_) | Primary::Unclear => {
            decision.whole.push(StopReason::unknown(
                "it is unknown which server is the primary",
            ));
            for ordinal in &case.running {
                let reasons = decision.pods.entry(*ordinal).or_default();
                reasons.extend(depending(case, *ordinal));
                if server(case, *ordinal).is_some_and(|own| !own.read_only && !follows(own)) {
                    reasons.push(StopReason::against(MAY_BE_PRIMARY));
                }
            }
            return;
        }
    };
    let unseen =
        case.seen
            .members
            .keys()
            .filter_map(|ordinal| match standing(case.seen, *ordinal) {
                Standing::Unseen(why) => Some(StopReason::unknown(format!(
                    "{} could not be queried: {why}",
                    case.name(*ordinal)
                ))),
                _ => None,
            });
    decision.whole.extend(unseen);
    // One that never has all rows is no second copy, as if there were none.
    let is_copy = |ordinal: &Ordinal| {
        server(case, *ordinal)
            .is_none_or(|server| server.channels.is_empty() || server.is_full_replica())
    };
    let others: Vec<Ordinal> = case
        .others()
        .into_iter()
        .filter(|ordinal| Some(*ordinal) != primary && is_copy(ordinal))
        .collect();
    let following = others
        .iter()
        .filter(|ordinal| server(case, **ordinal).is_some_and(follows))
        .count();
    let down = primary.filter(|ordinal| {
        matches!(
            standing(case.seen, *ordinal),
            Standing::Down | Standing::Quiet | Standing::Hung
        )
    });
    let stopping = case
        .running
        .iter()
        .filter(|ordinal| server(case, **ordinal).is_some_and(follows))
        .count();
    for ordinal in &case.running {
        let reasons = decision.pods.entry(*ordinal).or_default();
        if Some(*ordinal) == primary {
            reasons.push(StopReason::against(
                "it is the primary: make another server the primary first (`kubectl mariadb switchover`)",
            ));
            continue;
        }
        reasons.extend(depending(case, *ordinal));
        if let Some(primary) = down {
            reasons.push(StopReason::against(format!(
                "the primary {} does not run: this may be the newest copy",
                case.name(primary)
            )));
        }
        let own = server(case, *ordinal);
        if own.is_some_and(|server| !server.read_only) {
            reasons.push(if own.is_some_and(follows) {
                StopReason::note("it is writable: writes of clients there reach no other server, and fail while it is down")
            } else {
                StopReason::against(MAY_BE_PRIMARY)
            });
        }
        match (own.is_some_and(follows), following, others.is_empty()) {
            (true, 0, false) => {
                reasons.push(StopReason::against(
                    "no other replica replicates from the primary: without this one, the primary has the only good copy",
                ));
            }
            (true, 0, true) if case.stop.nodes && stopping > 1 => {
                reasons.push(StopReason::against(
                    "all replicas would stop: without them, the primary has the only copy",
                ));
            }
            (true, 0, true) => reasons.push(StopReason::note(
                "until it is back, the primary has the only copy",
            )),
            (true, ..) => {}
            (false, ..) => {
                reasons.push(StopReason::note("it does not replicate from the primary now: find out why before you restart it"));
            }
        }
    }
}

/// Servers that replicate from this one, in this StatefulSet and elsewhere.
fn depending(case: &Case, ordinal: Ordinal) -> Vec<StopReason> {
    let from_it = |other: Ordinal, server: &Server| {
        server
            .channels
            .iter()
            .any(|channel| source_of(case.seen, other, channel) == Source::Pod(ordinal))
    };
    let replicas = case
        .others()
        .into_iter()
        .filter(|other| server(case, *other).is_some_and(|server| from_it(*other, server)));
    let names: Vec<String> = replicas.map(|other| case.name(other)).collect();
    let own = (!names.is_empty()).then(|| {
        let verb = if names.len() == 1 {
            "replicates"
        } else {
            "replicate"
        };
        let text = format!("{} {verb} from it", names.join(" and "));
        if case.stop.leave == Leave::ToReturn {
            StopReason::note(text)
        } else {
            StopReason::against(text)
        }
    });
    let elsewhere = match replicas_elsewhere(case.seen, ordinal) {
        0 => None,
        1 => Some("1 replica outside of this StatefulSet replicates from it".to_owned()),
        count => Some(format!(
            "{count} replicas outside of this StatefulSet replicate from it"
        )),
    };
    // Servers that replicate from a replica wait for it; clients do not.
    let is_replica = server(case, ordinal).is_some_and(|server| !server.channels.is_empty());
    let elsewhere = elsewhere.map(|text| {
        if is_replica {
            StopReason::note(text)
        } else {
            StopReason::against(text)
        }
    });
    own.into_iter().chain(elsewhere).collect()
}

fn follows(server: &Server) -> bool {
    !server.channels.is_empty() && server.channels.iter().all(Channel::runs)
}

fn server<'a>(case: &Case<'a>, ordinal: Ordinal) -> Option<&'a Server> {
    case.member(ordinal)?.server.known().ok()
}
