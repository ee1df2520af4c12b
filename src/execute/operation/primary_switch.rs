//! Minimizes the time during which no client can write in a switchover or failover. From the moment
//! the old primary becomes read-only, or its pod is deleted, until the new one is promoted, the
//! cluster is not checked and only connections that are already open are used. The changes are the
//! same as in [`plan::operations::replication::primary_move`], so its steps can continue
//! wherever this code stops.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use tokio::time::{sleep, timeout};

use api::PodRef;
use api::writes::ChangeFailure;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use observe::inspect::client_access::activity::describe_long_statements;
use plan::engine::decision::action::{Action, PrimaryMove};
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::{Plan, Step};
use plan::lifecycle::events::{OperationEnd, OperationEvent};
use plan::lifecycle::journal::Operation;
use plan::lifecycle::task::Task;
use plan::operations::replication::switchover::failover::{
    AcceptedLosses, replicas_to_disconnect, transactions_received_after_position, writable_replicas,
};

use crate::executor::StepExecutor;
use crate::executor::drain::kill_client_connections;
use crate::executor::server::{
    MAX_READ_ONLY_DELAY, SHORT_LOCK_WAIT_SQL, SqlConnection, with_statements_timeout,
};
use crate::operation::journal::JournalHandle;
use crate::replication::relay_log;
use crate::replication::replication_source::{
    ChangeSourceStatements, ReplicaLoginPolicy, mark_unlogged_writes, promotion_statements,
    read_gtid_positions, unlogged_domain,
};
use crate::replication::write_lock::{
    Watch, is_write_locked, prepare_write_lock, release_write_lock, stop_writes,
};

use super::OperationRunner;
use super::steps::{StepError, journal_error_to_operation_end, record_step_start};

/// How long the other servers may take to apply the remaining transactions, and to connect to the
/// new primary.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// Asks whether a replica is connected to its source and applies what it receives.
const SLAVE_RUNNING_QUERY: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'SLAVE_RUNNING'";

/// An open connection to each server, and the statements that make the other servers replicate from
/// the new primary.
struct PrimaryMoveConnections {
    old_primary: Ordinal,
    new_primary: Ordinal,
    promotion_statements: Vec<String>,
    /// The GTID domain of the new primary, if it has no binary log.
    unlogged_domain: Option<u32>,
    connections: BTreeMap<Ordinal, SqlConnection>,
    repoint_statements: BTreeMap<Ordinal, ChangeSourceStatements>,
}

impl OperationRunner<'_> {
    /// Carries out the steps of a switchover, until the clients write on the new primary.
    /// The first step of `plan` must be marked as begun already. The operation loop runs the rest.
    pub(super) async fn run_switchover_steps(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
        plan: &Plan,
        primary_move: &PrimaryMove,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<ActionResults, StepError> {
        let executor = self.step_executor(handle);
        let mut servers = PrimaryMoveConnections::open(
            &executor,
            snapshot,
            primary_move,
            ReplicaLoginPolicy::Required,
            |ordinal| !primary_move.is_replica_still_down(snapshot, ordinal),
        )
        .await?;
        servers.ensure_no_blocking_statements(snapshot).await?;

        let old_pod = PodRef::for_member(snapshot, primary_move.from);
        prepare_write_lock(self.api, &old_pod, servers.connection(primary_move.from)?).await?;

        let began = Instant::now();
        servers.stop_writes_on_old_primary().await?;
        // Root could write on a replica, so the Services move only after the promotion.
        let needs_services = (servers.repoint_statements.values())
            .any(ChangeSourceStatements::needs_repointed_service);
        let preparing = async {
            servers.catch_up(snapshot, primary_move).await
                && (needs_services || servers.attach_replicas(primary_move).await)
                && servers.is_old_primary_locked().await
        };
        if timeout(3 * CATCH_UP_TIMEOUT, preparing).await != Ok(true) {
            return Ok(ActionResults::default());
        }
        let steps = record_promotion(handle, plan).await?;
        if !self.promote(handle, &mut servers).await {
            return Ok(ActionResults::default());
        }
        let repointed = repoint_services(&executor, snapshot, primary_move).await;
        let write_downtime = began.elapsed();
        self.report_step_starts(handle, &steps, plan.steps.len() - 1, report_progress);
        repointed?;

        // The next check shows which servers do not replicate, and whether the lock has ended.
        if needs_services {
            let old_primary = servers.connection(primary_move.from)?;
            let _ = timeout(CATCH_UP_TIMEOUT, kill_client_connections(old_primary)).await;
            let _ = timeout(2 * CATCH_UP_TIMEOUT, servers.repoint_replicas()).await;
        }
        let old_primary = servers.connection(primary_move.from)?;
        if primary_move.primary_service_names.is_empty() {
            // The clients still have this address, so the lock stays until the user ends it.
            let _ = timeout(CATCH_UP_TIMEOUT, kill_client_connections(old_primary)).await;
        } else {
            let watch = Watch::AFTER_SERVICES_MOVED;
            let releasing = release_write_lock(old_primary, &old_pod.name, watch);
            let _ = self
                .run_with_heartbeat(handle, Box::pin(with_statements_timeout(releasing)))
                .await?;
        }
        servers.close();
        Ok(ActionResults {
            write_downtime: Some(write_downtime),
            ..ActionResults::default()
        })
    }

    /// Carries out a failover. The old primary must be down, or be fenced by the first step of
    /// `plan`. When the new primary has applied all transactions, the Services are pointed to it,
    /// it is promoted, and the replicas are connected to it.
    pub(super) async fn run_failover_steps(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
        plan: &Plan,
        primary_move: &PrimaryMove,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<ActionResults, StepError> {
        let executor = self.step_executor(handle);
        let responds = |ordinal: Ordinal| {
            ordinal != primary_move.from && responding_server(snapshot, ordinal).is_some()
        };
        let fence_step = plan
            .steps
            .first()
            .filter(|step| matches!(step.action, Action::FencePod { .. }));
        let fencing = async {
            match fence_step {
                Some(step) => executor.execute(&step.action, snapshot).await.map(drop),
                None => Ok(()),
            }
        };
        let opening = PrimaryMoveConnections::open(
            &executor,
            snapshot,
            primary_move,
            ReplicaLoginPolicy::BestEffort,
            responds,
        );
        let preparations = async {
            tokio::join!(
                Box::pin(fencing),
                opening,
                executor.save_master_info(snapshot, primary_move.to)
            )
        };
        let (fenced, servers, kept_source) = self.run_with_heartbeat(handle, preparations).await?;
        fenced?;
        let mut servers = servers?;
        for replica in writable_replicas(snapshot, primary_move.from) {
            let statements = [SHORT_LOCK_WAIT_SQL, "SET GLOBAL read_only = ON"];
            with_statements_timeout(servers.execute_statements(replica, &statements)).await?;
        }

        let accepted = AcceptedLosses {
            snapshot,
            primary_move,
            tokens: accepted_loss_tokens(handle),
        };
        // Only now is it certain that the old primary sends nothing more. If the new primary is
        // behind, the next check waits for the relay log or elects another replica.
        if timeout(
            2 * CATCH_UP_TIMEOUT,
            servers.has_new_primary_applied_all(snapshot, accepted),
        )
        .await
            != Ok(Some(true))
        {
            let pod = snapshot.pod_name(primary_move.to);
            return Err(ChangeFailure::Busy(format!(
                "{pod} has not yet applied everything that the replicas have received"
            ))
            .into());
        }

        for replica in replicas_to_disconnect(snapshot, primary_move) {
            with_statements_timeout(servers.execute_statements(replica, &["STOP SLAVE IO_THREAD"]))
                .await?;
        }

        if let Some(Operation {
            task: Task::Switchover(switchover),
            ..
        }) = &mut handle.journal.current_operation
        {
            // This is saved with the next write to the journal.
            switchover.set_replica_settings_kept(kept_source.is_ok());
        }

        // Move the clients first: if the old primary starts again now, they do not reach it. Root
        // can write on the new one from then on, so there is no way back.
        let services = primary_move
            .services_to_repoint(snapshot)
            .map_err(|why| ChangeFailure::OutcomeUnknown(why.to_string()))?;
        let steps = record_promotion(handle, plan).await?;
        executor
            .repoint_services(
                snapshot,
                &services,
                primary_move.role_label.as_ref(),
                (primary_move.from, primary_move.to),
            )
            .await?;

        if self.promote(handle, &mut servers).await {
            self.report_step_starts(handle, &steps, plan.steps.len() - 1, report_progress);
            // The next check shows which servers do not replicate yet.
            let _ = timeout(CATCH_UP_TIMEOUT, servers.repoint_replicas()).await;
            servers.close();
        }
        Ok(ActionResults::default())
    }

    /// Promotes the new primary, and returns whether it accepts writes.
    async fn promote(
        &self,
        handle: &JournalHandle<'_>,
        servers: &mut PrimaryMoveConnections,
    ) -> bool {
        // If the process was suspended since its last write, another client may have taken over
        // (safety E1).
        handle.time_since_write() <= self.pace.lease && servers.promote().await
    }
}

/// Writes to the journal that the operation is now irreversible, and returns the steps that begin.
async fn record_promotion(
    handle: &mut JournalHandle<'_>,
    plan: &Plan,
) -> Result<Vec<Step>, OperationEnd> {
    let steps = steps_until_clients_write(plan);
    let at = handle.now();
    handle
        .write(|journal| {
            steps
                .iter()
                .for_each(|step| record_step_start(journal, step, at));
        })
        .await
        .map_err(journal_error_to_operation_end)?;
    Ok(steps)
}

async fn repoint_services(
    executor: &StepExecutor<'_>,
    snapshot: &Snapshot,
    primary_move: &PrimaryMove,
) -> Result<(), ChangeFailure> {
    let (services, label) = (
        &primary_move.primary_service_names,
        primary_move.role_label.as_ref(),
    );
    (executor.repoint_services(
        snapshot,
        services,
        label,
        (primary_move.from, primary_move.to),
    ))
    .await
}

fn accepted_loss_tokens<'a>(handle: &'a JournalHandle<'_>) -> &'a [DataLossToken] {
    if let Some(operation) = &handle.journal.current_operation
        && let Task::Switchover(switchover) = &operation.task
        && let Some(failed_primary) = &switchover.failed_primary
    {
        &failed_primary.accepted_losses
    } else {
        &[]
    }
}

/// Returns the steps of a plan up to the promotion and the move of the Services, without the first.
fn steps_until_clients_write(plan: &Plan) -> Vec<Step> {
    let lets_clients_write = |step: &Step| {
        matches!(
            step.action,
            Action::PromoteReplica { .. } | Action::RepointServices { .. }
        )
    };
    let last_index = plan.steps.iter().rposition(lets_clients_write);
    plan.steps
        .iter()
        .take(last_index.unwrap_or_default() + 1)
        .skip(1)
        .cloned()
        .collect()
}

impl PrimaryMoveConnections {
    /// Opens a connection to each server that `is_selected` accepts.
    async fn open(
        executor: &StepExecutor<'_>,
        snapshot: &Snapshot,
        primary_move: &PrimaryMove,
        login_check: ReplicaLoginPolicy,
        is_selected: impl Fn(Ordinal) -> bool,
    ) -> Result<Self, ChangeFailure> {
        let old_primary = primary_move.from;
        let new_primary = primary_move.to;
        let ordinals = snapshot
            .expected_ordinals()
            .filter(|ordinal| is_selected(*ordinal));
        let openings = ordinals.map(async |ordinal| {
            let prepare_statements = async {
                if primary_move.is_future_replica(ordinal) {
                    let services = &primary_move.primary_service_names;
                    executor
                        .change_source_statements(
                            snapshot,
                            (ordinal, new_primary),
                            services,
                            login_check,
                        )
                        .await
                        .map(Some)
                } else {
                    Ok(None)
                }
            };
            let (connection, statements) = tokio::try_join!(
                executor.connect_to_channel(snapshot, ordinal),
                prepare_statements
            )?;
            Ok::<_, ChangeFailure>((ordinal, connection, statements))
        });

        let mut connections = BTreeMap::new();
        let mut repoint_statements = BTreeMap::new();
        for (ordinal, connection, statements) in try_join_all(openings).await? {
            connections.insert(ordinal, connection);
            repoint_statements.extend(statements.map(|statements| (ordinal, statements)));
        }

        Ok(Self {
            old_primary,
            new_primary,
            promotion_statements: promotion_statements(
                executor,
                snapshot,
                new_primary,
                primary_move.semi_sync_to_copy,
            ),
            unlogged_domain: unlogged_domain(snapshot, new_primary),
            connections,
            repoint_statements,
        })
    }

    fn connection(&mut self, ordinal: Ordinal) -> Result<&mut SqlConnection, ChangeFailure> {
        self.connections
            .get_mut(&ordinal)
            .ok_or_else(|| ChangeFailure::OutcomeUnknown("there is no connection".to_owned()))
    }

    fn close(self) {
        self.connections
            .into_values()
            .for_each(SqlConnection::close);
    }

    async fn execute_statements(
        &mut self,
        ordinal: Ordinal,
        statements: &[impl AsRef<str>],
    ) -> Result<(), ChangeFailure> {
        let connection = self.connection(ordinal)?;
        for statement in statements {
            connection.execute(statement.as_ref()).await?;
        }
        Ok(())
    }

    /// Fails if a long statement is running on the old primary, because making it read-only would
    /// then block all writes. The switchover waits instead, and clients can keep writing.
    async fn ensure_no_blocking_statements(
        &mut self,
        snapshot: &Snapshot,
    ) -> Result<(), ChangeFailure> {
        let pod = snapshot.pod_name(self.old_primary);
        let Some(connection) = self.connections.get_mut(&self.old_primary) else {
            return Ok(());
        };
        match describe_long_statements(connection, &pod).await? {
            statements if statements.is_empty() => Ok(()),
            statements => Err(ChangeFailure::Busy(statements.join("; "))),
        }
    }

    async fn stop_writes_on_old_primary(&mut self) -> Result<(), ChangeFailure> {
        let stopping = stop_writes(self.connection(self.old_primary)?);
        match timeout(2 * MAX_READ_ONLY_DELAY + CATCH_UP_TIMEOUT, stopping).await {
            Ok(result) => result,
            Err(_) => Err(ChangeFailure::OutcomeUnknown(
                "no response to `SET GLOBAL read_only = ON`".to_owned(),
            )),
        }
    }

    async fn is_old_primary_locked(&mut self) -> bool {
        match self.connection(self.old_primary) {
            Ok(connection) => is_write_locked(connection).await.unwrap_or(false),
            Err(_) => false,
        }
    }

    /// Reads the GTID position at the end of the old primary's binary log. Returns `None` if it
    /// cannot be read, or is empty: an empty position would be reached at once.
    async fn old_primary_position(&mut self) -> Option<GtidList> {
        let connection = self.connections.get_mut(&self.old_primary)?;
        let (logged, _) = read_gtid_positions(connection).await.ok()?;
        Some(logged).filter(|logged| !logged.is_empty())
    }

    /// Waits until the other servers have applied everything, and returns whether they have.
    async fn catch_up(&mut self, snapshot: &Snapshot, primary_move: &PrimaryMove) -> bool {
        let Some(final_position) = self.old_primary_position().await else {
            return false;
        };
        let wait_query = format!(
            "SELECT MASTER_GTID_WAIT('{final_position}', {})",
            CATCH_UP_TIMEOUT.as_secs()
        );
        self.query_matches_on_selected_servers(
            |ordinal| primary_move.must_catch_up(snapshot, ordinal),
            &wait_query,
            "0",
        )
        .await
    }

    /// Points all servers, including the old primary, to the new primary. Returns whether they
    /// replicate from it.
    async fn attach_replicas(&mut self, primary_move: &PrimaryMove) -> bool {
        if self.repoint_replicas().await.is_err() {
            return false;
        }

        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        while !self
            .query_matches_on_selected_servers(
                |ordinal| primary_move.is_future_replica(ordinal),
                SLAVE_RUNNING_QUERY,
                "ON",
            )
            .await
        {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(Duration::from_millis(10)).await;
        }
        true
    }

    /// The GTID position that a replica has received. `None` if it is not known yet.
    async fn read_received_position(&mut self, ordinal: Ordinal) -> Option<GtidList> {
        relay_log::read_received_position(self.connections.get_mut(&ordinal)?)
            .await
            .ok()?
    }

    /// Whether the new primary has received at least as much as every replica, apart from the
    /// losses that the user has accepted. Returns `None` if a server did not respond.
    async fn is_new_primary_most_advanced(
        &mut self,
        snapshot: &Snapshot,
        accepted: AcceptedLosses<'_>,
    ) -> Option<bool> {
        let position = self
            .read_received_position(self.new_primary)
            .await?
            .max_per_domain(
                &responding_server(snapshot, self.new_primary)?
                    .gtid_variables
                    .slave_pos,
            );
        let is_compared = |ordinal: &Ordinal| {
            *ordinal != self.new_primary
                && !accepted.is_given_up(*ordinal)
                && upstream_channel(snapshot, *ordinal).is_some()
        };

        let replicas: Vec<Ordinal> = self
            .connections
            .keys()
            .copied()
            .filter(is_compared)
            .collect();
        for ordinal in replicas {
            let replica = responding_server(snapshot, ordinal)?;
            let received = self.read_received_position(ordinal).await?;
            let lost = transactions_received_after_position(replica, &received, &position);
            if !lost.iter().all(|gtids| accepted.covers(ordinal, gtids)) {
                return Some(false);
            }
        }

        Some(true)
    }

    /// Whether the new primary has applied everything that any replica has received. `None`: a
    /// server did not respond.
    async fn has_new_primary_applied_all(
        &mut self,
        snapshot: &Snapshot,
        accepted: AcceptedLosses<'_>,
    ) -> Option<bool> {
        Some(
            self.is_new_primary_most_advanced(snapshot, accepted)
                .await?
                && relay_log::apply_relay_log(self.connections.get_mut(&self.new_primary)?)
                    .await
                    .ok()?,
        )
    }

    /// Makes all other servers replicate from the new primary.
    async fn repoint_replicas(&mut self) -> Result<(), ChangeFailure> {
        let repoint_statements = &self.repoint_statements;
        let repointings = self
            .connections
            .iter_mut()
            .filter_map(|(ordinal, connection)| {
                let statements = repoint_statements.get(ordinal)?;
                Some(statements.execute(connection))
            });
        try_join_all(repointings).await.map(drop)
    }

    /// Whether `statement` returns `expected` on every server that `is_selected` accepts.
    async fn query_matches_on_selected_servers(
        &mut self,
        is_selected: impl Fn(Ordinal) -> bool,
        statement: &str,
        expected: &str,
    ) -> bool {
        let selected = self
            .connections
            .iter_mut()
            .filter(|(ordinal, _)| is_selected(**ordinal));
        let answers = join_all(selected.map(|(_, connection)| connection.execute(statement))).await;

        answers.into_iter().all(|rows| {
            rows.is_ok_and(|rows| {
                rows.first()
                    .and_then(|row| row.first()?.as_deref())
                    .is_some_and(|value| value == expected)
            })
        })
    }

    /// Promotes the new primary. Returns whether it accepts writes now.
    async fn promote(&mut self) -> bool {
        let promotion = async {
            if let Some(domain) = self.unlogged_domain
                && let Some(connection) = self.connections.get_mut(&self.new_primary)
            {
                mark_unlogged_writes(connection, domain).await?;
            }
            let statements = self.promotion_statements.clone();
            self.execute_statements(self.new_primary, &statements).await
        };
        matches!(timeout(CATCH_UP_TIMEOUT, promotion).await, Ok(Ok(())))
    }
}
