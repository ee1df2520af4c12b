//! The operations that only a cluster of mariadb-operator has: `suspend`, `unsuspend`, and the
//! `scale` that the operator performs. Its switchover is in [`crate::operations::replication::switchover`].

pub(crate) mod failover;
pub(crate) mod scale;
pub(crate) mod stuck_switchover;
pub(crate) mod suspension;
