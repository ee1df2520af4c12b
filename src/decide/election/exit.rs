//! The exit code of an election.

use crate::failure::Exit;
use crate::model::fact::Why;

use super::outside::OutsideConflictKind;
use super::{ElectionOutcome, NoElectionReason};

/// The exit code of an election: 0 if a member is elected or none is needed, and 5 if enough is
/// known and none may be elected. Otherwise a required fact is unknown: 8 if a permission is
/// missing, else 4.
#[must_use]
pub fn election_exit_code(outcome: &ElectionOutcome) -> Exit {
    let ElectionOutcome::Refused(reasons) = outcome else {
        return Exit::Ok;
    };

    let is_conclusive = |reason: &NoElectionReason| {
        if let NoElectionReason::OutsideMembers(conflicts) = reason {
            let mut kinds = conflicts.iter().map(|conflict| &conflict.kind);
            return kinds.any(|kind| matches!(kind, OutsideConflictKind::Primary { .. }));
        }
        matches!(
            reason,
            NoElectionReason::SeveralStateUuids(_)
                | NoElectionReason::UntrustedAhead { .. }
                | NoElectionReason::NoCompleteDirectory
        )
    };
    let lacks_permission = |reason: &NoElectionReason| match reason {
        NoElectionReason::VolumesUnknown(why) => matches!(why, Why::Forbidden(_)),
        NoElectionReason::MayBePrimary(whys) | NoElectionReason::FilesUnread(whys) => {
            whys.values().any(|why| matches!(why, Why::Forbidden(_)))
        }
        _ => false,
    };

    if reasons.iter().any(is_conclusive) {
        Exit::Refused
    } else if reasons.iter().any(lacks_permission) {
        Exit::Forbidden
    } else {
        Exit::Unobserved
    }
}
