//! The exit code of an election.

use model::fact::Why;
use model::failure::Exit;

use super::outside::ExternalMemberConflictKind;
use super::{ElectionOutcome, NoElectionReason};

/// Returns the exit code for the election of a bootstrap node. It is 0 if a member is elected or no
/// bootstrap is needed, and 5 if no member may be elected. If required information could not be
/// read, it is 8 for a missing permission and 4 for any other cause.
#[must_use]
pub fn election_exit_code(outcome: &ElectionOutcome) -> Exit {
    let ElectionOutcome::Refused(reasons) = outcome else {
        return Exit::Ok;
    };

    let is_conclusive = |reason: &NoElectionReason| {
        if let NoElectionReason::MembersOutsideStatefulSet(conflicts) = reason {
            let mut kinds = conflicts.iter().map(|conflict| &conflict.kind);
            return kinds.any(|kind| matches!(kind, ExternalMemberConflictKind::Primary { .. }));
        }
        matches!(
            reason,
            NoElectionReason::SeveralStateUuids(_)
                | NoElectionReason::UnelectableMembersAhead { .. }
                | NoElectionReason::NoCompleteDirectory
        )
    };
    let lacks_permission = |reason: &NoElectionReason| match reason {
        NoElectionReason::VolumesUnknown(why) => matches!(why, Why::Forbidden(_)),
        NoElectionReason::UnresponsiveMembersMayBePrimary(whys)
        | NoElectionReason::DataDirsUnreadable(whys) => {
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
