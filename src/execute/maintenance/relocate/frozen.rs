//! A running server that accepts no writes, not even root's, so that its files can be copied.
//!
//! The global read lock is the guarantee. With `tx_read_only`, writers fail instead of using up the
//! connections that the probes need, and none waits for the lock when the server shuts down.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use observe::backup::provenance::read_values;
use plan::operations::pvc::relocate::LOCK_NAME;
use sql::quote::quote_name;
use sql::statement::session::end_sessions_sql;

use crate::lease::run_detached;

/// Writers wait for as long as the lock does.
const LOCK_SECONDS: u64 = 5;
/// InnoDB's page cleaner runs once a second.
const QUIET_TIME: Duration = Duration::from_millis(1200);
const MAX_FLUSH_TIME: Duration = Duration::from_secs(600);

pub(super) struct FrozenServer(SqlConnection);

impl FrozenServer {
    pub async fn connect(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        SqlConnection::open(api, pod).await.map(Self)
    }

    /// The session that has the global read lock.
    pub(crate) async fn lock_session(&mut self) -> Result<Option<String>, ChangeFailure> {
        Ok(read_values(
            &mut self.0,
            &format!("SELECT IS_USED_LOCK('{LOCK_NAME}-held')"),
        )
        .await?
        .pop())
    }

    /// Returns the session with the lock.
    pub(crate) async fn stop_writes(
        &mut self,
        api: &Api,
        pod: &PodRef,
    ) -> Result<String, ChangeFailure> {
        if self.lock_session().await?.is_none() {
            let statements = format!(
                "SET SESSION lock_wait_timeout = {LOCK_SECONDS}; DO GET_LOCK('{LOCK_NAME}', 0); \
                 FLUSH LOCAL TABLES WITH READ LOCK; SET GLOBAL tx_read_only = 1; \
                 DO GET_LOCK('{LOCK_NAME}-held', 0); DO SLEEP(31536000)"
            );
            run_detached(api, pod, &statements, ("", None)).await?;
        }
        let deadline = Instant::now() + Duration::from_secs(3 * LOCK_SECONDS);
        while Instant::now() < deadline {
            if let Some(session) = self.lock_session().await? {
                self.end_sessions(&format!("ID <> {session}")).await?;
                return Ok(session);
            }
            sleep(Duration::from_millis(100)).await;
        }
        Err(ChangeFailure::Rejected(
            "writes could not be stopped; `top` shows a long statement or a table lock".to_owned(),
        ))
    }

    pub(crate) async fn allow_writes(&mut self, was_read_only: bool) -> Result<(), ChangeFailure> {
        self.end_sessions(&format!("ID = IS_USED_LOCK('{LOCK_NAME}')"))
            .await?;
        if !was_read_only
            && read_values(&mut self.0, "SELECT @@global.tx_read_only + 0").await? == ["1"]
        {
            self.0.execute("SET GLOBAL tx_read_only = 0").await?;
            // A session keeps the value with which it began.
            self.end_sessions("TRUE").await?;
        }
        Ok(())
    }

    async fn end_sessions(&mut self, condition: &str) -> Result<(), ChangeFailure> {
        self.0.execute(&end_sessions_sql(condition)).await.map(drop)
    }

    /// If these are the same before and after a copy, it shows InnoDB's files at one moment.
    pub(crate) async fn write_counters(&mut self) -> Result<Vec<String>, ChangeFailure> {
        read_values(
            &mut self.0,
            "SHOW GLOBAL STATUS WHERE Variable_name IN ('Innodb_data_writes', 'Innodb_pages_written', \
             'Innodb_lsn_current', 'Innodb_os_log_written')",
        )
        .await
    }

    /// Waits until purge and flushing have ended, and returns the counters then.
    pub(crate) async fn await_quiet(&mut self) -> Result<Vec<String>, ChangeFailure> {
        self.0.execute("FLUSH LOCAL ENGINE LOGS").await?;
        let deadline = Instant::now() + MAX_FLUSH_TIME;
        let mut counters = self.write_counters().await?;
        while Instant::now() < deadline {
            sleep(QUIET_TIME).await;
            if std::mem::replace(&mut counters, self.write_counters().await?) == counters {
                break;
            }
        }

        Ok(counters)
    }

    pub(crate) async fn has_user_tables(&mut self) -> Result<bool, ChangeFailure> {
        let query = "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA NOT IN \
                     ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT 1";
        Ok(!self.0.execute(query).await?.is_empty())
    }

    /// Fails unless each table that keeps its rows over a restart has as many in `copy`.
    pub(crate) async fn compare_with(
        &mut self,
        copy: &mut SqlConnection,
    ) -> Result<(), ChangeFailure> {
        let query = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
                     WHERE ENGINE IN ('InnoDB', 'Aria', 'MyISAM', 'ROCKSDB', 'ARCHIVE') AND TABLE_TYPE NOT LIKE '%VIEW' \
                     AND (TABLE_SCHEMA <> 'mysql' OR TABLE_NAME IN ('global_priv', 'db', 'proc', 'event'))";
        for names in read_values(&mut self.0, query).await?.chunks_exact(2) {
            let table = format!("{}.{}", quote_name(&names[0]), quote_name(&names[1]));
            let count = format!("SELECT COUNT(*) FROM {table}");
            let (original, copied) =
                tokio::try_join!(self.0.execute(&count), copy.execute(&count))?;
            if original != copied {
                return Err(ChangeFailure::Rejected(format!(
                    "the copy of {table} has another number of rows"
                )));
            }
        }
        Ok(())
    }
}
