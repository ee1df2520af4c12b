//! The pauses of a move: of the writes to its source, and of the events on both sides.

use futures::future::join_all;

use diagnose::copy::contents::Differences;
use diagnose::copy::servers_to_pause;
use model::backup::BackupDescription;
use model::backup::catalog::QualifiedName;
use model::failure::Failure;
use observe::copy::ComparedServer;

use super::comparison::Comparison;
use super::{Move, unread};
use crate::lease::Lease;
use crate::restore::other_members::describe_unshared_rows;

#[derive(Default)]
pub struct Pauses<'a> {
    pub(super) of_source: Vec<Lease<'a>>,
    /// Events on the target would change the rows before they are compared.
    of_target: Vec<Lease<'a>>,
}

/// The Galera position of a source, which must not change while it is paused.
pub struct PausedAt(Vec<String>);

impl<'a> Pauses<'a> {
    /// Changes nothing yet. It fails while another command runs this move.
    pub async fn reserve(servers: &Move<'a>, stops_writes: bool) -> Result<Self, Failure> {
        let mut pauses = Self::default();
        for (side, primary, leases, is_source) in [
            (servers.source, servers.server, &mut pauses.of_source, true),
            (
                servers.target,
                servers.target_server,
                &mut pauses.of_target,
                false,
            ),
        ] {
            let members = servers_to_pause(&side.snapshot, primary).into_iter();
            for member in members.filter(|_| stops_writes || !is_source) {
                let lease = Lease::reserve(&side.api, side.pod(member), is_source).await;
                leases.push(lease.map_err(|it| unread(it).with_detail("nothing was changed"))?);
            }
        }
        Ok(pauses)
    }

    /// Whether this command has closed the source.
    #[must_use]
    pub const fn has_source(&self) -> bool {
        !self.of_source.is_empty()
    }

    /// Runs `work`, during which the pauses must not end by themselves.
    pub async fn keep_during<T>(&self, work: impl Future<Output = T>) -> T {
        let heartbeats = async {
            let leases = self.of_source.iter().chain(&self.of_target);
            join_all(leases.map(Lease::keep_alive)).await;
            std::future::pending().await
        };
        tokio::select! {
            result = work => result,
            never = heartbeats => never,
        }
    }

    pub async fn pause_target_events(&self) -> Result<(), Failure> {
        for lease in &self.of_target {
            lease.begin().await.map_err(unread)?;
        }
        Ok(())
    }

    /// Stops the writes for a whole copy.
    pub async fn stop_writes(
        &self,
        servers: &Move<'_>,
        expected: &BackupDescription,
    ) -> Result<PausedAt, Failure> {
        for lease in &self.of_source {
            lease.begin().await.map_err(unread)?;
        }
        let mut paused = servers.connect_source().await.map_err(unread)?;
        ensure_nothing_is_prepared(&mut paused).await?;
        let position = paused.read_galera_position().await.map_err(unread)?;
        let source = servers.source;
        let names = Vec::from_iter(expected.contents.databases.iter().map(|it| it.name.clone()));
        let unshared =
            describe_unshared_rows(&source.api, (&source.snapshot, servers.server), &names);
        ensure_no_rows_stay(&Box::pin(unshared).await.map_err(unread)?)?;
        Ok(PausedAt(position))
    }

    /// Proves that such a pause has lasted, and makes it permanent.
    pub async fn close_source(&self, servers: &Move<'_>, at: &PausedAt) -> Result<(), Failure> {
        for lease in &self.of_source {
            lease.seal().await.map_err(unread)?;
        }
        let mut sealed = servers.connect_source().await.map_err(unread)?;
        if sealed.read_galera_position().await.map_err(unread)? != at.0 {
            let message = "a client has overridden tx_read_only, and written during the copy";
            return Err(
                Failure::other(message).with_hint("stop that client, and repeat the command")
            );
        }
        for lease in &self.of_source {
            lease.make_permanent().await.map_err(unread)?;
        }
        servers.release_events().await
    }

    /// Returns a sentence for each server that was not seen to work as before.
    pub async fn end_on_source(&mut self) -> Vec<String> {
        end_leases(&mut self.of_source).await
    }

    pub async fn end_on_target(&mut self) -> Vec<String> {
        end_leases(&mut self.of_target).await
    }
}

impl Move<'_> {
    /// Compares a paused source with its copy.
    pub async fn compare(
        &self,
        dump: &BackupDescription,
        broken_views: &[QualifiedName],
    ) -> Result<Differences, Failure> {
        let comparing = async {
            Comparison::open(self, dump, broken_views)
                .await?
                .of_all()
                .await
        };
        Box::pin(comparing).await.map_err(unread)
    }
}

async fn end_leases(leases: &mut Vec<Lease<'_>>) -> Vec<String> {
    let endings = leases.drain(..).map(async |lease| {
        let pod = lease.pod.name.clone();
        lease
            .end()
            .await
            .err()
            .map(|_| format!("{pod} could not be checked; any pause there ends by itself within a minute, or with its pod"))
    });
    join_all(endings).await.into_iter().flatten().collect()
}

pub(super) async fn ensure_nothing_is_prepared(source: &mut ComparedServer) -> Result<(), Failure> {
    if source.has_prepared_transactions().await.map_err(unread)? {
        return Err(Failure::refused(
            "the source has prepared XA transactions, which no copy contains",
        )
        .with_hint("commit or roll back those that XA RECOVER lists"));
    }
    Ok(())
}

/// `parts` are the rows that only other Galera members have.
pub(super) fn ensure_no_rows_stay(parts: &[String]) -> Result<(), Failure> {
    const HINT: &str = "name the member that has all rows with --from POD; \
        if it is refused too, stop the clients, and leave out --final";

    parts.first().map_or(Ok(()), |it| {
        Err(Failure::refused(format!("the move would leave behind {it}")).with_hint(HINT))
    })
}
