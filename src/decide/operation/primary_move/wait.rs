//! What a move of the primary can be waiting for.

use crate::decide::wait_reason::WaitReason;
use crate::model::fact::Why;
use crate::model::gtid::ErrantRange;

/// Why the next step of a switchover, of a failover or of their abort cannot run yet. This is not a
/// failure: the next check decides again. The message follows "waiting: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrimaryMoveWait {
    #[error("{pod} does not respond")]
    Unresponsive { pod: String },
    #[error("the Services could not be read: {0}")]
    ServicesUnknown(Why),
    #[error("{pod} is not a ready endpoint of Service {service} yet")]
    EndpointNotReady { pod: String, service: String },
    #[error("{old} and {new} are both writable")]
    BothWritable { old: String, new: String },
    #[error("{other} is writable, so {pod} must not be; this continues when {other} is read-only")]
    OtherWritable { other: String, pod: String },
    #[error("an account still writes on {old} although it is read-only")]
    WritesOnReadOnlyPrimary { old: String },
    #[error(
        "{old} has transactions that {new} lacks ({errant}): an account wrote there although it was \
         read-only; after `operation abort`, which leaves {new} the primary, `status` shows what \
         to do with them"
    )]
    ErrantOnOldPrimary {
        old: String,
        new: String,
        errant: ErrantRange,
    },
    #[error("{new} has transactions that {old} lacks ({errant}): the others would never get them")]
    ErrantOnNewPrimary {
        old: String,
        new: String,
        errant: ErrantRange,
    },
    #[error("the GTID position of {old} is not known")]
    UnknownPosition { old: String },
    #[error(
        "gtid_current_pos of {old} is not the last position in its binary log, so it could not \
         continue from there"
    )]
    CurrentPositionNotLogged { old: String },
    #[error("{replica} has not applied all that {old} has written")]
    ReplicaBehind { replica: String, old: String },
    /// `error_suffix` is empty, or a colon and the error of the replica.
    #[error("{replica} does not replicate from {primary} yet{error_suffix}")]
    NotReplicating {
        replica: String,
        primary: String,
        error_suffix: String,
    },
}

impl From<PrimaryMoveWait> for String {
    fn from(wait: PrimaryMoveWait) -> Self {
        wait.to_string()
    }
}

impl From<PrimaryMoveWait> for WaitReason {
    fn from(wait: PrimaryMoveWait) -> Self {
        Self::new(wait)
    }
}
