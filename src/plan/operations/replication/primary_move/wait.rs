//! What a move of the primary can be waiting for.

use diagnose::evidence::wait_reason::WaitReason;
use model::fact::Why;
use model::replication::gtid::ErrantRange;

/// The reason why a switchover or failover, or its abort, must wait before its next step. This is
/// not a failure: the decision is made again at the next observation of the cluster. The message is
/// printed after "waiting: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrimaryMoveWaitReason {
    #[error("{pod} does not respond")]
    Unresponsive { pod: String },
    #[error("the MariaDB object of the cluster cannot be read")]
    OperatorUnreadable,
    #[error("until mariadb-operator {until}: {status}")]
    Operator { until: &'static str, status: String },
    #[error("the Services could not be read: {0}")]
    ServicesUnknown(Why),
    #[error("{pod} is not a ready endpoint of Service {service} yet")]
    EndpointNotReady { pod: String, service: String },
    #[error("{old_primary} and {new_primary} are both writable")]
    BothPrimariesWritable {
        old_primary: String,
        new_primary: String,
    },
    #[error(
        "{writable_pod} is writable, so {pod} must not be; this continues when {writable_pod} is read-only"
    )]
    OtherServerWritable { writable_pod: String, pod: String },
    #[error(
        "{old_primary} has transactions that {new_primary} lacks ({errant}): an account wrote there although it was \
         read-only; after `operation abort`, which leaves {new_primary} the primary, `status` shows what \
         to do with them"
    )]
    ErrantOnOldPrimary {
        old_primary: String,
        new_primary: String,
        errant: ErrantRange,
    },
    #[error(
        "{new_primary} has transactions that {old_primary} lacks ({errant}): the others would never get them"
    )]
    ErrantOnNewPrimary {
        old_primary: String,
        new_primary: String,
        errant: ErrantRange,
    },
    #[error("the GTID position of {old_primary} is not known")]
    UnknownGtidPosition { old_primary: String },
    #[error("{replica} has not applied all that {old_primary} has written")]
    ReplicaBehind {
        replica: String,
        old_primary: String,
    },
    /// A replica is not replicating from the primary yet. `error_suffix` holds a colon and the
    /// replica's error, or is empty if there is no error.
    #[error("{replica} does not replicate from {primary} yet{error_suffix}")]
    NotReplicating {
        replica: String,
        primary: String,
        error_suffix: String,
    },
}

impl From<PrimaryMoveWaitReason> for String {
    fn from(wait: PrimaryMoveWaitReason) -> Self {
        wait.to_string()
    }
}

impl From<PrimaryMoveWaitReason> for WaitReason {
    fn from(wait: PrimaryMoveWaitReason) -> Self {
        Self::new(wait)
    }
}
