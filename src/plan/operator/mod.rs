//! The operations that only a cluster of mariadb-operator has: `suspend`, `unsuspend`, and the
//! `scale` that the operator performs. Its switchover is in [`crate::replication::switchover`].

pub mod failover;
pub mod scale;
pub mod suspension;
