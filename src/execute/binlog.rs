//! Reads and deletes the binary logs of members, in their own containers or in helper pods.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use api::exec::in_pod::{PodScriptError, build_plain_script, run_script};
use api::lookup::workloads::get_workload_json;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manifests::helper::{
    HELPER_CONTAINER_NAME, Helper, HelperBuilder, HelperKind, plan_helpers,
};
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::volumes::binlog_files::BinlogFiles;
use observe::volumes::binlog_files::{list_binlog_files, read_binlog_files};
use plan::operations::binlog::{LogAccess, LogsByMember, ServerPurge, log_access};
use sql::quote::quote_string;

use crate::helper::HelperRunner;

/// Deletes each file in `$files` with its GTID index.
const UNLINK_SCRIPT: &str = "printf '%s\\n' \"$files\" | while IFS= read -r f; do \
    rm -f -- \"$f\" \"$f.idx\" || exit 1; done || exit 1; echo \"$done\"";
/// The time limit for deleting the files of one server.
const DELETE_TIMEOUT: Duration = Duration::from_secs(600);
/// A server that waits for space tries again once a minute.
const RESUME_TIMEOUT: Duration = Duration::from_secs(90);
const RECONNECT_PAUSE: Duration = Duration::from_secs(2);

pub struct BinlogPurger<'a> {
    pub api: &'a Api,
    pub helpers: &'a HelperRunner<'a>,
    pub snapshot: &'a Snapshot,
}

impl BinlogPurger<'_> {
    /// Reads the logs of every member whose container runs. Also returns the members that need a
    /// helper pod.
    pub async fn read_running_members(&self) -> (LogsByMember, Vec<Ordinal>) {
        let reads = self.snapshot.members.keys().map(async |ordinal| {
            let pod = PodRef::for_member(self.snapshot, *ordinal);
            let logs = match log_access(self.snapshot, *ordinal) {
                LogAccess::NoLogs => return None,
                LogAccess::OwnContainer => {
                    read_binlog_files(self.api, self.snapshot, *ordinal, &pod).await
                }
                LogAccess::HelperPod => Err(Why::NotRunning(
                    "it is crash-looping, and no helper pod has read its volume".to_owned(),
                )),
                LogAccess::Unavailable(why) => Err(why),
            };
            Some((*ordinal, logs))
        });
        let logs = join_all(reads).await.into_iter().flatten().collect();

        let needs_helper = |it: &Ordinal| log_access(self.snapshot, *it) == LogAccess::HelperPod;
        let ordinals = self.snapshot.members.keys().copied();
        (logs, ordinals.filter(needs_helper).collect())
    }

    /// Builds a helper pod with the volumes of a member.
    pub async fn plan_helper(&self, ordinal: Ordinal, kind: HelperKind) -> Result<Helper, Why> {
        let set = self.snapshot.workload_of(ordinal);
        let object = get_workload_json(self.api, &self.snapshot.target.namespace, &set.name)
            .await
            .map_err(|failure| Why::Failed(failure.message))?;
        let builder = HelperBuilder {
            set,
            pod_template: &object["spec"]["template"],
        };

        let ordinals = std::iter::once(ordinal);
        let mut plan = plan_helpers(self.snapshot, builder, kind, ordinals, &BTreeMap::new());
        let obstacle = plan.obstacle_by_member.remove(&ordinal).unwrap_or_default();
        plan.helpers.pop().ok_or(Why::Failed(obstacle))
    }

    pub async fn read_in_helpers(&self, helpers: &[Helper]) -> LogsByMember {
        let reads = helpers.iter().map(async |helper| {
            let read = async |pod: PodRef| {
                read_binlog_files(self.api, self.snapshot, helper.ordinal, &pod).await
            };
            (helper.ordinal, self.in_helper_pod(helper, read).await)
        });
        join_all(reads).await.into_iter().collect()
    }

    /// Deletes the planned files of one server, and lists its logs again.
    pub async fn purge(&self, purge: &ServerPurge) -> Result<BinlogFiles, Why> {
        let ordinal = purge.ordinal;
        if log_access(self.snapshot, ordinal) == LogAccess::HelperPod {
            let helper = self.plan_helper(ordinal, HelperKind::PurgeBinlogs).await?;
            let work = async |pod: PodRef| self.purge_in(&pod, purge).await;
            self.in_helper_pod(&helper, work).await
        } else {
            let pod = PodRef::for_member(self.snapshot, ordinal);
            self.purge_in(&pod, purge).await
        }
    }

    /// Waits until no commit of a server waits for space. Such a commit holds the lock of the
    /// binary log.
    pub async fn wait_until_log_is_writable(&self, ordinal: Ordinal) -> Result<(), Why> {
        let pod = PodRef::for_member(self.snapshot, ordinal);
        let statement = ["SHOW MASTER STATUS".to_owned()];
        let deadline = Instant::now() + RESUME_TIMEOUT;

        // A liveness probe that waits for the same lock restarts the server meanwhile.
        loop {
            match self.execute(&pod, &statement, RESUME_TIMEOUT).await {
                Err(_) if Instant::now() < deadline => sleep(RECONNECT_PAUSE).await,
                result => return result,
            }
        }
    }

    async fn in_helper_pod(
        &self,
        helper: &Helper,
        work: impl AsyncFnOnce(PodRef) -> Result<BinlogFiles, Why>,
    ) -> Result<BinlogFiles, Why> {
        let alone = std::slice::from_ref(helper);
        if let Some((_, failure)) = self.helpers.find_rejected_helpers(alone).await.pop_first() {
            return Err(failure.into());
        }

        let running = self.helpers.with_helper_pod(helper, |pod| {
            work(PodRef {
                namespace: self.snapshot.target.namespace.clone(),
                name: pod.name,
                container: HELPER_CONTAINER_NAME.to_owned(),
            })
        });
        Box::pin(running).await?
    }

    /// The index is left to the server: it may open that file at any time, and it skips entries
    /// whose files are gone.
    async fn purge_in(&self, pod: &PodRef, purge: &ServerPurge) -> Result<BinlogFiles, Why> {
        let list = || list_binlog_files(self.api, self.snapshot, purge.ordinal, pod);
        self.unlink_files(pod, purge).await?;
        let Some(server) = purge.logs.server else {
            return list().await;
        };

        let first_kept = purge.first_kept_file().name();
        let statement = format!("PURGE BINARY LOGS TO {}", quote_string(first_kept));
        let session = self.session_statements(purge.ordinal);
        let run = async |statement: String| {
            let statements = [&session[..], &[statement]].concat();
            self.execute(pod, &statements, DELETE_TIMEOUT).await?;
            list().await
        };

        // From 12.3 on, a purge waits for the lock of a physical backup.
        let after = match run(format!(
            "SET STATEMENT lock_wait_timeout = 10 FOR {statement}"
        ))
        .await
        {
            Err(Why::Failed(error)) if error.starts_with("1205 ") => {
                let cause = "a physical backup or an SST is still running there";
                return Err(Why::Failed(cause.to_owned()));
            }
            after => after?,
        };
        let mut earlier_files = after.files.iter().take_while(|it| it.name() != first_kept);
        if earlier_files.next().is_some() && server.replicas_needed_for_expiry.is_some() {
            return run(without_replica_minimum(&statement)).await;
        }
        Ok(after)
    }

    async fn unlink_files(&self, pod: &PodRef, purge: &ServerPurge) -> Result<(), Why> {
        let files = purge.logs.files[..purge.unlink_count].iter();
        let paths: Vec<&str> = files.map(|file| file.path.as_str()).collect();
        if paths.is_empty() {
            return Ok(());
        }

        let script = build_plain_script(&[("files", &paths.join("\n"))], &[], UNLINK_SCRIPT);
        match run_script(self.api, pod, &script, DELETE_TIMEOUT).await {
            Ok(_) => Ok(()),
            Err(PodScriptError::NotRun { why, .. } | PodScriptError::MayHaveRun { why, .. }) => {
                Err(why)
            }
            Err(PodScriptError::Failed { stderr_tail, .. }) => Err(Why::Failed(stderr_tail)),
        }
    }

    /// A Galera member that has left its cluster rejects most statements while `wsrep_on` is set.
    fn session_statements(&self, ordinal: Ordinal) -> Vec<String> {
        let galera = galera_state_of(self.snapshot, ordinal).map(|_| "SET SESSION wsrep_on = OFF");
        galera.into_iter().map(str::to_owned).collect()
    }

    async fn execute(
        &self,
        pod: &PodRef,
        statements: &[String],
        limit: Duration,
    ) -> Result<(), Why> {
        let work = async {
            let mut connection = SqlConnection::open(self.api, pod).await?;
            for statement in statements {
                connection.execute(statement).await?;
            }
            connection.close();
            Ok::<(), ChangeFailure>(())
        };
        Ok(timeout(limit, work)
            .await
            .map_err(|_| Why::TimedOut(limit))??)
    }
}

/// Wraps a purge so that `slave_connections_needed_for_purge` does not prevent it.
///
/// Once that setting has prevented an expiry, the server also rejects a manual purge of the same
/// file, until the setting is assigned (observed on 11.8). The expiry is off meanwhile, because it
/// would delete what a disconnected replica needs. The server restores the settings even if the
/// connection is lost.
fn without_replica_minimum(purge: &str) -> String {
    format!(
        "BEGIN NOT ATOMIC \
         DECLARE km_old_expiry BIGINT UNSIGNED DEFAULT @@global.binlog_expire_logs_seconds; \
         DECLARE km_old_size BIGINT UNSIGNED DEFAULT @@global.max_binlog_total_size; \
         DECLARE km_old_minimum BIGINT UNSIGNED DEFAULT @@global.slave_connections_needed_for_purge; \
         DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
         SET GLOBAL binlog_expire_logs_seconds = 0; \
         SET GLOBAL max_binlog_total_size = 0; \
         SET GLOBAL slave_connections_needed_for_purge = 0; \
         {purge}; \
         SET GLOBAL slave_connections_needed_for_purge = km_old_minimum; \
         SET GLOBAL max_binlog_total_size = km_old_size; \
         SET GLOBAL binlog_expire_logs_seconds = km_old_expiry; \
         END"
    )
}
