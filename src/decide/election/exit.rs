//! The exit code of an election.

use crate::failure::Exit;
use crate::model::fact::Why;

use super::outside::ConflictKind;
use super::{ElectionOutcome, NoElectionReason};

/// 0: a member is elected, or none is needed. 5: enough is known, and none may be elected. Otherwise a required fact is unknown: 8 if a
/// permission is missing, else 4.
#[must_use]
pub fn exit(outcome: &ElectionOutcome) -> Exit {
    let ElectionOutcome::Refused(reasons) = outcome else {
        return Exit::Ok;
    };
    let settled = |reason: &NoElectionReason| {
        if let NoElectionReason::OutsideMembers(conflicts) = reason {
            let mut kinds = conflicts.iter().map(|conflict| &conflict.kind);
            return kinds.any(|kind| matches!(kind, ConflictKind::Primary { .. }));
        }
        matches!(
            reason,
            NoElectionReason::Histories(_)
                | NoElectionReason::DistrustedAhead { .. }
                | NoElectionReason::NoneComplete
        )
    };
    let forbidden = |reason: &NoElectionReason| match reason {
        NoElectionReason::VolumesUnseen(why) => matches!(why, Why::Forbidden(_)),
        NoElectionReason::MayBePrimary(whys) | NoElectionReason::Unread(whys) => {
            whys.values().any(|why| matches!(why, Why::Forbidden(_)))
        }
        _ => false,
    };
    if reasons.iter().any(settled) {
        Exit::Refused
    } else if reasons.iter().any(forbidden) {
        Exit::Forbidden
    } else {
        Exit::Unobserved
    }
}
