//! The actions of a move, on its source and its target. `plan::operations::copy` says which are left.

mod abort;
pub mod clients;
mod comparison;
mod ending;
pub mod follower;
mod log;
pub mod pauses;
mod start;
pub mod survey;
mod time_zones;

use std::time::Duration;

use api::process::Clock;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::Database;
use model::cluster::journal_summary::{MoveRecord, OpenMove};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::kubernetes::Workload;
use model::names::{Ordinal, Target};
use observe::copy::ComparedServer;
use plan::operations::restore::choose_restore_server;

use crate::backup::{BackupTask, prepare_backup_task};
use crate::client_site::ClientTarget;
use crate::operation::journal::{record_move, record_open_move};

pub use abort::AbortedMove;
pub use start::CatchUpPlan;

/// The source or the target of a copy.
pub struct Side {
    pub api: Api,
    /// The workload whose journal has the records.
    pub workload: Workload,
    pub snapshot: Snapshot,
}

impl Side {
    #[must_use]
    pub fn pod(&self, member: Ordinal) -> PodRef {
        PodRef::for_member(&self.snapshot, member)
    }

    pub async fn connect(&self, member: Ordinal) -> Result<ComparedServer, ChangeFailure> {
        ComparedServer::connect(&self.api, &self.pod(member)).await
    }

    #[must_use]
    pub const fn client_target<'a>(
        &'a self,
        member: Ordinal,
        databases: &'a [Database],
        clock: Clock,
    ) -> ClientTarget<'a> {
        ClientTarget {
            api: &self.api,
            snapshot: &self.snapshot,
            member,
            clock,
            databases,
        }
    }

    pub async fn backup_task(
        &self,
        (member, clock): (Ordinal, Clock),
        databases: &[String],
    ) -> Result<BackupTask<'_>, Failure> {
        let preparing =
            prepare_backup_task((&self.api, clock), &self.snapshot, member, databases, true);
        Box::pin(preparing).await
    }

    /// The server into which a copy is loaded.
    pub fn loading_server(&self) -> Result<Ordinal, Failure> {
        choose_restore_server(&self.snapshot).map_err(|refusal| {
            let Target { namespace, name } = &self.snapshot.target;
            let why = refusal.evidence.first().unwrap_or(&refusal.summary);
            Failure::refused(format!("{name} cannot take a copy now: {why}")).with_hint(format!(
                "see `kubectl mariadb status {name} -n {namespace}`"
            ))
        })
    }

    /// Stores the record of an open move in this journal, or removes it.
    pub async fn store_open_move(&self, open: Option<&OpenMove>) -> Result<(), Failure> {
        let target = &self.snapshot.target;
        let stored = record_open_move(&self.api, target, &self.workload, open).await;
        stored.map_err(|why| {
            unread(why).with_detail(&format!("the journal of {} was not written", target.name))
        })
    }

    /// Stores where the data has moved, or forgets that.
    pub async fn store_move(&self, moved: Option<&MoveRecord>) -> Result<(), ChangeFailure> {
        record_move(&self.api, &self.snapshot.target, &self.workload, moved).await
    }
}

/// The two servers of a move.
#[derive(Clone, Copy)]
pub struct Move<'a> {
    pub source: &'a Side,
    pub target: &'a Side,
    /// The server of the source that is dumped.
    pub server: Ordinal,
    pub target_server: Ordinal,
    /// The databases that the user has named.
    pub databases: &'a [String],
    pub converts_to_innodb: bool,
    pub clock: Clock,
    pub pod_timeout: Duration,
}

impl Move<'_> {
    async fn connect_source(&self) -> Result<ComparedServer, ChangeFailure> {
        self.source.connect(self.server).await
    }

    async fn connect_target(&self) -> Result<ComparedServer, ChangeFailure> {
        self.target.connect(self.target_server).await
    }

    async fn connect(&self) -> Result<(ComparedServer, ComparedServer), ChangeFailure> {
        tokio::try_join!(self.connect_source(), self.connect_target())
    }

    async fn backup_task(&self) -> Result<BackupTask<'_>, Failure> {
        (self
            .source
            .backup_task((self.server, self.clock), self.databases))
        .await
    }

    /// The target comes first here, and last in [`forget_move`]: so it has the record whenever the source does.
    pub async fn store(&self, open: &OpenMove) -> Result<(), Failure> {
        self.target.store_open_move(Some(open)).await?;
        self.source.store_open_move(Some(open)).await
    }
}

/// Removes the record of a move from the sides that are in reach.
pub async fn forget_move(source: Option<&Side>, target: Option<&Side>) -> Result<(), Failure> {
    for side in source.into_iter().chain(target) {
        side.store_open_move(None).await?;
    }
    Ok(())
}

#[must_use]
pub fn unread(error: ChangeFailure) -> Failure {
    Failure::other(error.to_string())
}
