//! Has mariadb-operator move the primary, in a way that keeps clients waiting as briefly as possible.

use std::future::pending;
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::json;

use crate::api::PodRef;
use crate::api::writes::{Denied, Resource, read};
use crate::decide::operation::manager::primary::{BRIEF, waits};
use crate::model::names::Ordinal;
use crate::model::operator::{ClusterMode, OperatorView};
use crate::model::snapshot::Snapshot;

use super::act::Hands;
use super::server::{Connection, acknowledge};
use super::spec;

/// How long the operator may take: its own wait for a replica is 10 s, and it makes two attempts then.
const MOVES: Duration = Duration::from_secs(30);
/// Between two reads of its status.
const PAUSE: Duration = Duration::from_millis(30);
/// The operator runs `RESET MASTER` on the servers while no client can write. That statement waits until InnoDB has written its log to the
/// disk, which MariaDB 10.11 does by itself only once a second. `LOCAL`: not in the binary log.
const FLUSH: &str = "FLUSH LOCAL ENGINE LOGS";
/// Between two of them.
const OFTEN: Duration = Duration::from_millis(15);

impl Hands<'_> {
    /// Tells the operator which server becomes the primary. Once it has moved the primary, its Service for writers is pointed there: the
    /// operator does the same up to 2.4 s later (25.10.4, seen), in which every write fails. Before that moment it would be too early: a
    /// replica that the operator has not connected yet would lack what is written then.
    pub(super) async fn move_primary(
        &self,
        seen: &Snapshot,
        to: Ordinal,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let view = seen.objects.manager.view().ok_or(Denied::Gone)?;
        let is_galera = view.spec.mode == ClusterMode::Galera;
        let field = if is_galera {
            "galera/primary/podIndex"
        } else {
            "replication/primary/podIndex"
        };
        let tell = || self.tell(seen, |spec| spec::put(spec, field, json!(to.0)), dry_run);
        if is_galera || dry_run {
            return tell().await;
        }
        let (pod, waits) = (PodRef::of(&seen.objects.stateful_set, to), waits(seen, to));
        if waits.is_some() {
            acknowledge(self.api, &pod, BRIEF).await?;
        }
        let flushes = seen
            .objects
            .stateful_set
            .wanted()
            .map(|ordinal| self.flush(PodRef::of(&seen.objects.stateful_set, ordinal)));
        let flushes = join_all(flushes);
        tell().await?;
        let is_moved = tokio::select! {
            is_moved = self.is_moved(view, to) => is_moved,
            _ = async { flushes.await; pending::<()>().await } => false,
        };
        if !is_moved {
            return Ok(());
        }
        // If one of these fails, the operator does the first soon, and the next step does the second.
        if let Some(from) = view.status.current_primary_index.filter(|from| *from != to) {
            self.lead(
                seen,
                &[format!("{}-primary", view.name)],
                None,
                (from, to),
                false,
            )
            .await
            .ok();
        }
        if let Some(before) = waits {
            acknowledge(self.api, &pod, before).await.ok();
        }
        Ok(())
    }

    /// Whether the operator reports the new primary in time.
    async fn is_moved(&self, view: &OperatorView, to: Ordinal) -> bool {
        let began = Instant::now();
        while began.elapsed() < MOVES {
            let object = read(
                self.api,
                Resource::MariaDbs(view.group),
                &view.namespace,
                &view.name,
            )
            .await;
            if object.is_ok_and(|object| object["status"]["currentPrimaryPodIndex"] == to.0) {
                return true;
            }
            tokio::time::sleep(PAUSE).await;
        }
        false
    }

    /// Makes a server flush its InnoDB log repeatedly, until this is dropped.
    async fn flush(&self, pod: PodRef) {
        let Ok(mut connection) = Connection::open(self.api, &pod).await else {
            return;
        };
        while connection.tell(FLUSH).await.is_ok() {
            tokio::time::sleep(OFTEN).await;
        }
    }
}
