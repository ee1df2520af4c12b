//! Changes the source of replicas when another server becomes the primary.

use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manager::{resets_binary_logs, resets_returning_server};
use diagnose::replication::primary_services::single_pod_services;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, service_for_host, upstream_channel,
};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::replication::replica::IoThreadState;
use model::replication::replica_login::LoginError;
use plan::engine::checks::writable_replicas::starts_writable;
use plan::engine::decision::action::{PrimaryMove, SemiSyncWaitSettings};
use plan::lifecycle::task::Task;
use plan::operations::replication::primary_move::declared_source::declared_source_hosts;
use plan::operations::replication::primary_move::logins::FailedReplicaLogin;
use plan::operations::replication::primary_move::{
    ReplicationProgress, replication_progress, replication_source_host_name,
    semi_sync_settings_to_copy,
};
use sql::quote::quote_string;

use api::exec::in_pod::{self, run_script};

use super::relay_log;
use super::source_host::{PlannedReplicaLogin, ReplicationSourceHost};
use super::write_lock::{is_write_locked, set_own_position, unlock_sql};
use crate::executor::StepExecutor;
use crate::executor::events::disable_events;
use crate::executor::server::{SqlConnection, execute_idempotent, with_statements_timeout};
pub use master_info::MasterInfo;
pub(crate) use master_info::{master_info_file_name, read_master_info};

/// Shell functions for a server's `master.info`: `follows` prints the file, and `keep` saves a copy
/// of it.
pub(crate) const MASTER_INFO_SCRIPT: &str = include_str!("follow.sh");
/// The time limit for reading or writing `master.info`.
pub(crate) const MASTER_INFO_TIMEOUT: Duration = Duration::from_secs(20);
/// Selects the last GTIDs that a server has logged, and those that it has applied as a replica.
const GTID_POSITIONS_QUERY: &str = "SELECT @@GLOBAL.gtid_binlog_pos, @@GLOBAL.gtid_slave_pos";
/// Makes a former primary a semi-sync replica. It would otherwise wait for a replica of its own
/// after each transaction that it applies.
const SEMI_SYNC_REPLICA_SQL: &str =
    "SET GLOBAL rpl_semi_sync_master_enabled = OFF, GLOBAL rpl_semi_sync_slave_enabled = ON";

/// How long a node may take to route a Service to its new endpoint.
const SERVICE_ROUTING_TIMEOUT: Duration = Duration::from_secs(3);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Reads `gtid_binlog_pos` and `gtid_slave_pos` of a server.
pub(crate) async fn read_gtid_positions(
    connection: &mut SqlConnection,
) -> Result<(GtidList, GtidList), ChangeFailure> {
    let rows = connection.execute(GTID_POSITIONS_QUERY).await?;
    let position = |column: usize| {
        let value = rows.first()?.get(column)?;
        value
            .as_deref()
            .unwrap_or_default()
            .parse::<GtidList>()
            .ok()
    };
    position(0).zip(position(1)).ok_or_else(|| {
        ChangeFailure::Rejected("the server did not report its GTID positions".to_owned())
    })
}

/// The statements that make a server replicate from another one.
pub struct ChangeSourceStatements {
    pod: String,
    statements: Vec<String>,
    /// Whether the server has no source yet. It is then given a position to start from, and one of
    /// the statements contains the password of the replication account.
    is_new_replica: bool,
    /// The server id of the new source. It is only set if the replica connects through a Service
    /// that still points to another server.
    awaited_server_id: Option<u32>,
    /// Whether the replica must apply its relay log first, because the change deletes it and the
    /// new source has not logged these transactions.
    needs_relay_log: bool,
}

/// Whether the login of a replica to its new source must succeed before the source is changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReplicaLoginPolicy {
    /// The login must succeed, or the switchover is cancelled. This is used while the old primary
    /// still accepts writes.
    Required,
    /// The replication source is changed even if the replica's login fails, because there is no old
    /// primary to return to. If the login works with none of the source's host names, the usual one
    /// is set, and `status` shows the error. The host name only matters when a certificate is
    /// verified.
    BestEffort,
}

impl ChangeSourceStatements {
    pub async fn execute(&self, connection: &mut SqlConnection) -> Result<(), ChangeFailure> {
        if self.needs_relay_log && !relay_log::apply_relay_log(connection).await? {
            return Err(ChangeFailure::Busy(format!(
                "{} has not applied its relay log yet",
                self.pod
            )));
        }

        let mut has_stale_position = false;
        if self.is_new_replica && is_write_locked(connection).await? {
            let (logged, applied) = read_gtid_positions(connection).await?;
            has_stale_position = !applied.covers(&logged);
        } else if self.is_new_replica {
            set_own_position(connection).await?;
        }
        for statement in &self.statements {
            connection
                .execute(statement)
                .await
                .map_err(|failure| self.redact_password(failure))?;
        }
        if has_stale_position {
            // The lock keeps `gtid_slave_pos` from being set. Its release changes this back.
            connection
                .execute("CHANGE MASTER TO MASTER_USE_GTID=current_pos")
                .await?;
        }
        connection.execute("START SLAVE").await?;

        match self.awaited_server_id {
            Some(server_id) => self.reconnect_until_source_is(connection, server_id).await,
            None => Ok(()),
        }
    }

    /// Whether the Services must be repointed before these statements run.
    pub(crate) const fn needs_repointed_service(&self) -> bool {
        self.awaited_server_id.is_some()
    }

    /// Restarts the replica's IO thread until it is connected to the server with `server_id`. This
    /// is needed while a Service is still being routed to that server.
    async fn reconnect_until_source_is(
        &self,
        connection: &mut SqlConnection,
        server_id: u32,
    ) -> Result<(), ChangeFailure> {
        let deadline = Instant::now() + SERVICE_ROUTING_TIMEOUT;
        while Instant::now() < deadline {
            tokio::time::sleep(RECONNECT_PAUSE).await;
            let channel = relay_log::read_channel_status(connection).await?;
            let is_connected = channel.io_thread == IoThreadState::Yes;
            if is_connected && channel.source_server_id == server_id {
                return Ok(());
            }
            if is_connected || channel.io_error.is_some() {
                connection.execute("STOP SLAVE IO_THREAD").await?;
                connection.execute("START SLAVE IO_THREAD").await?;
            }
        }

        Err(ChangeFailure::OutcomeUnknown(format!(
            "the Service does not lead {} to its new source yet",
            self.pod
        )))
    }

    /// Replaces the text of an error, which may quote the statement and its password, by the error
    /// code.
    fn redact_password(&self, failure: ChangeFailure) -> ChangeFailure {
        match failure {
            ChangeFailure::SqlError { code, .. } if self.is_new_replica => {
                ChangeFailure::Rejected(format!(
                    "the server of {} rejected the change (error {code})",
                    self.pod
                ))
            }
            other => other,
        }
    }
}

impl StepExecutor<'_> {
    /// Makes all `ordinals` replicate from `source`, at the same time.
    pub(crate) async fn repoint_replicas(
        &self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
        source: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let changes = ordinals
            .iter()
            .map(|ordinal| self.repoint_replica(snapshot, *ordinal, source));
        try_join_all(changes).await.map(drop)
    }

    async fn repoint_replica(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        source: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let services = single_pod_services(snapshot)
            .unwrap_or_default()
            .remove(&source)
            .unwrap_or_default();
        let statements = self
            .change_source_statements(
                snapshot,
                (ordinal, source),
                &services,
                ReplicaLoginPolicy::BestEffort,
            )
            .await?;

        with_statements_timeout(async {
            let mut connection = self.connect_to_channel(snapshot, ordinal).await?;
            // A former primary that comes back still runs its events.
            disable_events(&mut connection).await;
            statements.execute(&mut connection).await?;
            connection.close();
            Ok(())
        })
        .await
    }

    /// Builds the statements that make the server `ordinal` replicate from the server `source`.
    /// `services` names the Services that will point to `source` when the statements run.
    pub(crate) async fn change_source_statements(
        &self,
        snapshot: &Snapshot,
        (ordinal, source): (Ordinal, Ordinal),
        services: &[String],
        check: ReplicaLoginPolicy,
    ) -> Result<ChangeSourceStatements, ChangeFailure> {
        let pod = snapshot.pod_name(ordinal);
        let owner = server_with_replication_account(snapshot, ordinal, source);
        let account = read_replication_account(self.api, snapshot, owner).await;

        let found = match &account {
            Ok(account)
                if check == ReplicaLoginPolicy::Required || account.verifies_certificate() =>
            {
                let login = PlannedReplicaLogin {
                    api: self.api,
                    snapshot,
                    replica: ordinal,
                    source,
                    account,
                };
                match login.find_host(services).await {
                    Err(failed) if check == ReplicaLoginPolicy::Required => {
                        return Err(ChangeFailure::NotRun(failed.describe(snapshot)));
                    }
                    found => found.ok(),
                }
            }
            Err(failure) if check == ReplicaLoginPolicy::Required => return Err(failure.clone()),
            _ => None,
        };
        let found = found.or_else(|| {
            let (current_host, _) = account.as_ref().ok()?.host_and_port()?;
            service_as_only_host(snapshot, current_host, source, services)
        });
        let awaited_server_id = responding_server(snapshot, source)
            .map(|server| server.server_id)
            .filter(|_| {
                found
                    .as_ref()
                    .is_some_and(|host| host.needs_repointed_service)
            });
        let host = |current_host: &str| match &found {
            Some(ReplicationSourceHost { name, .. }) => Ok(name.clone()),
            None => host_name_of_source(snapshot, current_host, source),
        };

        let mut statements = select_channel_statements(snapshot, owner);
        if let Some(channel) = upstream_channel(snapshot, ordinal) {
            statements.extend(change_host_statements(&host(&channel.source_host)?));
        } else {
            let account = account.map_err(|failure| {
                explain_unknown_account(&pod, &snapshot.pod_name(source), failure)
            })?;
            let unreadable = || unreadable_master_info(&snapshot.pod_name(owner));
            let (current_host, port) = account.host_and_port().ok_or_else(unreadable)?;
            if semi_sync_settings_to_copy(snapshot, ordinal, source).is_some() {
                statements.push(SEMI_SYNC_REPLICA_SQL.to_owned());
            }
            statements.push(
                account
                    .change_master_statement(&host(current_host)?, port)
                    .ok_or_else(unreadable)?,
            );
        }

        let has_lost_source = upstream_channel(snapshot, ordinal).is_some_and(|channel| {
            let is_source_gone = !matches!(
                resolve_channel_source(snapshot, ordinal, channel),
                ReplicationSource::Pod(old) if responding_server(snapshot, old).is_some()
            );
            channel.is_sql_thread_running
                && channel.delay_seconds == 0
                && (channel.io_thread != IoThreadState::Yes || is_source_gone)
        });
        Ok(ChangeSourceStatements {
            needs_relay_log: has_lost_source
                && !responding_server(snapshot, source).is_none_or(Server::logs_replicated_writes),
            pod,
            statements,
            is_new_replica: upstream_channel(snapshot, ordinal).is_none(),
            awaited_server_id,
        })
    }

    /// Points the replicas of `primary` to the Service that their pod template names. A replica that
    /// cannot log in to the primary through it keeps the name of the pod.
    pub(crate) async fn restore_declared_sources(
        &self,
        snapshot: &Snapshot,
        primary: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let restore = async |(replica, host): (Ordinal, &str)| {
            let has_other_host = upstream_channel(snapshot, replica)
                .is_some_and(|channel| channel.source_host != host);
            let progress = replication_progress(snapshot, replica, primary);
            if !has_other_host || progress != ReplicationProgress::Replicating {
                return Ok(());
            }

            let login = PlannedReplicaLogin {
                api: self.api,
                snapshot,
                replica,
                source: primary,
                account: &read_replication_account(self.api, snapshot, replica).await?,
            };
            let deadline = Instant::now() + SERVICE_ROUTING_TIMEOUT;
            while login.log_in_to_source(host, true).await.is_err() {
                if Instant::now() >= deadline {
                    return Ok(());
                }
                tokio::time::sleep(RECONNECT_PAUSE).await;
            }

            let mut statements = select_channel_statements(snapshot, replica);
            statements.extend(change_host_statements(host));
            statements.push("START SLAVE".to_owned());
            let pod = PodRef::for_member(snapshot, replica);
            execute_idempotent(self.api, &pod, &statements).await
        };

        let replicas = declared_source_hosts(snapshot, primary);
        try_join_all(replicas.into_iter().map(restore))
            .await
            .map(drop)
    }

    pub(crate) async fn promote_server(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        semi_sync: Option<SemiSyncWaitSettings>,
    ) -> Result<(), ChangeFailure> {
        if let Some(domain) = unlogged_domain(snapshot, ordinal) {
            with_statements_timeout(async {
                let mut connection = self.connect_to_channel(snapshot, ordinal).await?;
                mark_unlogged_writes(&mut connection, domain).await?;
                connection.close();
                Ok(())
            })
            .await?;
        }

        execute_idempotent(
            self.api,
            &PodRef::for_member(snapshot, ordinal),
            &[
                select_channel_statements(snapshot, ordinal),
                promotion_statements(self, snapshot, ordinal, semi_sync),
            ]
            .concat(),
        )
        .await
    }

    /// Saves a copy of a server's `master.info`, so that its replication account is still known
    /// after it is promoted.
    pub async fn save_master_info(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let pod = PodRef::for_member(snapshot, ordinal);
        let result = run_script(
            self.api,
            &pod,
            &master_info_script(self.api, snapshot, ordinal, "keep")?,
            MASTER_INFO_TIMEOUT,
        )
        .await;
        result
            .map(drop)
            .map_err(|error| error.into_change_failure(&format!("master.info of {}", pod.name)))
    }

    /// Prepares a move of the primary while clients can still write. If the start script may remove
    /// the old primary's source at a restart, the replication account is saved on the new primary.
    pub(crate) async fn prepare_primary_move(
        &self,
        snapshot: &Snapshot,
        primary_move: &PrimaryMove,
    ) -> Result<(), ChangeFailure> {
        self.ensure_account_readable(snapshot, primary_move.to)
            .await?;
        if starts_writable(snapshot, primary_move.from) {
            // Without the copy, the account is read from another replica.
            self.save_master_info(snapshot, primary_move.to).await.ok();
        }
        Ok(())
    }

    /// Fails if the replication account for the server `ordinal` cannot be read. Call this before
    /// writes are blocked, so that a failure does not affect clients.
    async fn ensure_account_readable(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let master_info = read_replication_account(self.api, snapshot, ordinal).await?;
        master_info
            .change_master_statement("", 0)
            .map(drop)
            .ok_or_else(|| unreadable_master_info(&snapshot.pod_name(ordinal)))
    }
}

/// Tries the login of every future replica to the new primary, and returns those that fail.
pub(crate) async fn find_failed_logins(
    api: &Api,
    snapshot: &Snapshot,
    primary_move: &PrimaryMove,
) -> Vec<FailedReplicaLogin> {
    let source = primary_move.to;
    let try_login = async |replica: Ordinal| {
        let account = read_replication_account(
            api,
            snapshot,
            server_with_replication_account(snapshot, replica, source),
        )
        .await;
        let account = &account.map_err(|failure| FailedReplicaLogin {
            replica,
            primary_host_name: snapshot.pod_name(source),
            error: LoginError::Unknown(failure.to_string()),
        })?;
        let login = PlannedReplicaLogin {
            api,
            snapshot,
            replica,
            source,
            account,
        };
        login.find_host(&primary_move.primary_service_names).await
    };

    let logins = join_all(
        primary_move
            .future_replicas(snapshot)
            .into_iter()
            .map(try_login),
    )
    .await;
    logins.into_iter().filter_map(Result::err).collect()
}

/// Chooses the server from which to read the replication account for `replica`. It is the first of
/// these that is replicating: `replica` itself, `source`, any other member. If none is, it is
/// `source`, which may have saved the account when it was promoted.
pub(crate) fn server_with_replication_account(
    snapshot: &Snapshot,
    replica: Ordinal,
    source: Ordinal,
) -> Ordinal {
    let others = snapshot.expected_members().map(|(other, _)| other);
    [replica, source]
        .into_iter()
        .chain(others)
        .find(|other| upstream_channel(snapshot, *other).is_some())
        .unwrap_or(source)
}

pub(crate) async fn read_replication_account(
    api: &Api,
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<MasterInfo, ChangeFailure> {
    let pod = PodRef::for_member(snapshot, ordinal);
    read_master_info(
        api,
        &pod,
        &master_info_script(api, snapshot, ordinal, "follows")?,
    )
    .await
}

/// Builds a script from [`MASTER_INFO_SCRIPT`] that ends by calling `function`.
fn master_info_script(
    api: &Api,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    function: &str,
) -> Result<String, ChangeFailure> {
    let datadir = crate::require_datadir(snapshot, ordinal)?;

    Ok(in_pod::build_sql_script(
        api,
        &PodRef::for_member(snapshot, ordinal),
        &[
            ("home", datadir),
            ("source_file", &master_info_file_name(snapshot, ordinal)),
        ],
        &[MASTER_INFO_SCRIPT],
        function,
    ))
}

fn unreadable_master_info(pod: &str) -> ChangeFailure {
    ChangeFailure::Rejected(format!("master.info of {pod} cannot be read"))
}

/// Builds the statements that make the session's later replication statements apply to the right
/// channel: the one through which `replica` replicates from this cluster.
pub(crate) fn select_channel_statements(snapshot: &Snapshot, replica: Ordinal) -> Vec<String> {
    let mut statements = Vec::new();
    if let Some(channel) =
        upstream_channel(snapshot, replica).filter(|channel| !channel.name.is_empty())
    {
        statements.push(format!(
            "SET SESSION default_master_connection = {}",
            quote_string(&channel.name)
        ));
    }
    statements
}

/// Builds the statements that stop a replica and give it another source, with the same account.
fn change_host_statements(host: &str) -> [String; 2] {
    let host = quote_string(host);
    [
        "STOP SLAVE".to_owned(),
        format!("CHANGE MASTER TO MASTER_HOST={host}, MASTER_USE_GTID=slave_pos"),
    ]
}

/// Builds the statements that promote a fully caught-up replica: they end its replication and make
/// it writable. Run [`select_channel_statements`] first.
pub(crate) fn promotion_statements(
    executor: &StepExecutor<'_>,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    semi_sync: Option<SemiSyncWaitSettings>,
) -> Vec<String> {
    let semi_sync = semi_sync.map(|SemiSyncWaitSettings { timeout_ms, is_wait_point_after_sync }| {
        let point = if is_wait_point_after_sync { "AFTER_SYNC" } else { "AFTER_COMMIT" };
        format!(
            "SET GLOBAL rpl_semi_sync_master_wait_point = {point}, GLOBAL rpl_semi_sync_master_timeout = {timeout_ms}, \
             GLOBAL rpl_semi_sync_master_enabled = ON"
        )
    });
    let mut statements = Vec::new();
    if responding_server(snapshot, ordinal)
        .is_some_and(|server| server.client_access.is_write_locked)
    {
        statements.push(unlock_sql());
    }
    statements.extend(["STOP SLAVE".to_owned(), "RESET SLAVE ALL".to_owned()]);
    let with_empty_log = responding_server(snapshot, ordinal).filter(|server| {
        let gtids = &server.gtid_variables;
        server.binlog.is_enabled
            && server.channels.len() <= 1
            && gtids.binlog_pos.is_empty()
            && !gtids.slave_pos.is_empty()
    });
    if let Some(server) = with_empty_log {
        // After RESET MASTER, a server numbers its transactions from 1 again, until it has replicated
        // one or is told its position.
        statements.push("SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_slave_pos".to_owned());
        // If this server fails, mariadb-operator deletes its log, and it must read that of its
        // successor from the start. Until it stops, it keeps the position for replicas that connect.
        // It would apply an old log of that successor again. A rolling operation ends with none.
        let keeps_old_log = matches!(executor.operation_details, Some(Task::Switchover(_)))
            && resets_binary_logs(snapshot) == Some(false)
            && snapshot
                .servers()
                .any(|other| !other.gtid_variables.binlog_pos.is_empty());
        if resets_returning_server(snapshot) == Some(true)
            && !server.binlog.logs_replica_updates
            && !keeps_old_log
        {
            statements.push(
                "SET STATEMENT sql_log_bin = 0 FOR DELETE FROM mysql.gtid_slave_pos".to_owned(),
            );
        }
    }
    statements.extend(semi_sync);
    statements.push("SET GLOBAL read_only = OFF".to_owned());
    statements
}

/// The GTID domain of a server's own writes, if it has no binary log to record them.
pub(crate) fn unlogged_domain(snapshot: &Snapshot, ordinal: Ordinal) -> Option<u32> {
    let server = responding_server(snapshot, ordinal).filter(|server| !server.binlog.is_enabled)?;
    Some(server.gtid_variables.domain)
}

/// Records in `gtid_slave_pos` that a server is about to accept writes that get no GTIDs. It can be
/// repeated without harm.
pub(crate) async fn mark_unlogged_writes(
    connection: &mut SqlConnection,
    domain: u32,
) -> Result<(), ChangeFailure> {
    connection.execute("STOP SLAVE").await?;
    let position = relay_log::read_slave_position(connection).await?;
    let marked = position.with_unlogged_writes(domain);
    connection
        .execute(&format!("SET GLOBAL gtid_slave_pos = '{marked}'"))
        .await
        .map(drop)
}

/// The Service `current_host` as the way to `source`, if its pod has no DNS name. `services` are
/// those that are being pointed to it.
fn service_as_only_host(
    snapshot: &Snapshot,
    current_host: &str,
    source: Ordinal,
    services: &[String],
) -> Option<ReplicationSourceHost> {
    let service = service_for_host(snapshot, current_host)?;
    replication_source_host_name(snapshot, current_host, source)
        .is_none()
        .then(|| ReplicationSourceHost {
            name: current_host.to_owned(),
            needs_repointed_service: services.contains(&service.name),
        })
}

fn host_name_of_source(
    snapshot: &Snapshot,
    host: &str,
    source: Ordinal,
) -> Result<String, ChangeFailure> {
    replication_source_host_name(snapshot, host, source).ok_or_else(|| {
        ChangeFailure::Rejected(format!(
            "{host} is not the name of a pod of the StatefulSet"
        ))
    })
}

/// Adds advice to an error from reading the replication account: the user should run `CHANGE MASTER
/// TO` manually.
fn explain_unknown_account(pod: &str, source: &str, failure: ChangeFailure) -> ChangeFailure {
    match failure {
        ChangeFailure::Rejected(_) | ChangeFailure::SqlError { .. } => {
            ChangeFailure::Rejected(format!(
                "the replication account is not known ({failure}): run `CHANGE MASTER TO` on {pod} yourself, with {source} as MASTER_HOST"
            ))
        }
        other => other,
    }
}

mod master_info;
mod new_account;
#[cfg(test)]
mod tests;
