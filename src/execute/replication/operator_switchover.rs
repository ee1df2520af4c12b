//! Has mariadb-operator move the primary, in a way that keeps clients waiting as briefly as
//! possible.

use std::future::pending;
use std::time::{Duration, Instant};

use futures::future::join_all;

use api::PodRef;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::{ClusterMode, MariaDbObject};
use plan::engine::checks::operator_primary::{
    LOWERED_SEMI_SYNC_TIMEOUT_MS, semi_sync_timeout_to_lower,
};

use crate::executor::server::{SqlConnection, set_semi_sync_timeout};
use crate::executor::{StepExecutor, spec};

/// How long the operator may take to move the primary: it waits 10 s for a replica, and makes two
/// attempts.
const PRIMARY_MOVE_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between two reads of the operator's status.
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(30);
/// Flushes the InnoDB log, without writing to the binary log. This shortens the write outage of a
/// switchover by mariadb-operator. The operator's `RESET MASTER` waits for such a flush, and
/// MariaDB 10.11 only flushes by itself once a second.
const FLUSH_ENGINE_LOGS_SQL: &str = "FLUSH LOCAL ENGINE LOGS";
const FLUSH_INTERVAL: Duration = Duration::from_millis(15);

impl StepExecutor<'_> {
    /// Asks mariadb-operator to make `to` the primary, and then points the primary Service to it.
    ///
    /// The operator would update the Service itself, but up to 2.4 s later (seen with 25.10.4), and
    /// all writes fail until then. The Service is only changed after the operator reports the new
    /// primary, because a replica that is not connected yet would miss writes.
    pub(crate) async fn move_primary_by_operator(
        &self,
        snapshot: &Snapshot,
        to: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let view = snapshot.mariadb_object().ok_or(ChangeFailure::NotFound)?;
        let is_galera = view.spec.mode == ClusterMode::Galera;
        let request_move = || {
            self.edit_mariadb_spec(snapshot, |spec| {
                spec::set_operator_primary(spec, view.spec.mode, to.number())
            })
        };
        if is_galera || self.api.is_dry_run() {
            return request_move().await;
        }

        let pod = PodRef::for_member(snapshot, to);
        let semi_sync_timeout = semi_sync_timeout_to_lower(snapshot, to);
        if semi_sync_timeout.is_some() {
            set_semi_sync_timeout(self.api, &pod, LOWERED_SEMI_SYNC_TIMEOUT_MS).await?;
        }

        let flushes = snapshot
            .desired_ordinals()
            .map(|ordinal| self.keep_flushing_logs(PodRef::for_member(snapshot, ordinal)));
        let flushes = join_all(flushes);
        request_move().await?;
        let is_moved = tokio::select! {
            is_moved = self.wait_for_new_primary(view, to) => is_moved,
            _ = async { flushes.await; pending::<()>().await } => false,
        };
        if !is_moved {
            return Ok(());
        }

        // If one of these fails, the operator does the first soon, and the next step does the
        // second.
        if let Some(from) = view.status.current_primary_index.filter(|from| *from != to) {
            self.repoint_services(
                snapshot,
                &[format!("{}-primary", view.name)],
                None,
                (from, to),
            )
            .await
            .ok();
        }
        if let Some(original_timeout) = semi_sync_timeout {
            set_semi_sync_timeout(self.api, &pod, original_timeout)
                .await
                .ok();
        }
        Ok(())
    }

    /// Waits until the operator reports `to` as the primary. Returns `false` after a timeout.
    async fn wait_for_new_primary(&self, view: &MariaDbObject, to: Ordinal) -> bool {
        let started_at = Instant::now();
        while started_at.elapsed() < PRIMARY_MOVE_TIMEOUT {
            let object = read_object(
                self.api,
                ResourceKind::MariaDbs(view.api_group),
                &view.namespace,
                &view.name,
            )
            .await;
            if object.is_ok_and(|object| object["status"]["currentPrimaryPodIndex"] == to.number())
            {
                return true;
            }
            tokio::time::sleep(STATUS_POLL_INTERVAL).await;
        }
        false
    }

    /// Makes a server flush its InnoDB log repeatedly, until this future is dropped.
    async fn keep_flushing_logs(&self, pod: PodRef) {
        let Ok(mut connection) = SqlConnection::open(self.api, &pod).await else {
            return;
        };
        while connection.execute(FLUSH_ENGINE_LOGS_SQL).await.is_ok() {
            tokio::time::sleep(FLUSH_INTERVAL).await;
        }
    }
}
