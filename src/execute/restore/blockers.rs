//! Ends the client sessions that are proven to block a restore.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::process::progress::{ExpectedSize, Progress};
use api::writes::ChangeFailure;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::inspect::sessions::{LockHolder, LockProofError, find_lock_holders, kill_lock_holder};
use plan::operations::restore::logical::foreign_keys::TableName;
use plan::operations::restore::logical::swap_script::lock_probe_statement;

use super::session::RestoreSession;

/// The error codes `ER_LOCK_WAIT_TIMEOUT` and `ER_LOCK_DEADLOCK`.
pub(super) const LOCK_ERROR_CODES: [u32; 2] = [1205, 1213];
/// The pause between two attempts. It lets through the writes that the last one has blocked.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a client may block the restore before its session is ended.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(30);

/// The oldest transactions and statements of other sessions.
const CANDIDATES_QUERY: &str = "SELECT CONCAT('session ', km_p.ID, ' (', km_p.USER, ' from ', km_p.HOST, ')') \
    FROM information_schema.PROCESSLIST km_p LEFT JOIN information_schema.INNODB_TRX km_t ON km_t.trx_mysql_thread_id = km_p.ID \
    WHERE km_p.ID <> CONNECTION_ID() AND km_p.USER <> 'system user' AND (km_p.COMMAND = 'Query' AND km_p.TIME > 1 \
    OR km_t.trx_started < CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL 1 SECOND) ORDER BY km_t.trx_started LIMIT 10";

/// The state of the attempts to lock tables.
#[derive(Default)]
pub(super) struct Blockers {
    /// Exists from the first attempt that has failed.
    waiting: Option<(Instant, Arc<Progress>)>,
    /// Why the server cannot name the holders of locks.
    missing_proof: Option<String>,
}

impl Blockers {
    /// Pauses after an attempt that did not get its locks.
    ///
    /// # Errors
    /// If attempts have failed for too long. The error lists the sessions that may be the cause.
    pub(super) async fn pause(
        &mut self,
        session: &mut RestoreSession,
        pod: &str,
    ) -> Result<(), ChangeFailure> {
        let (since, _) = self.waiting.get_or_insert_with(|| {
            let subject = format!("clients of {pod} keep the tables locked");
            (
                Instant::now(),
                Progress::start(subject, ExpectedSize::Unknown),
            )
        });
        if since.elapsed() < BLOCKED_TIMEOUT {
            sleep(RETRY_PAUSE).await;
            return Ok(());
        }

        let mut message = format!("clients of {pod} keep the tables locked");
        if let Some(reason) = &self.missing_proof {
            message += &format!(", and the server cannot name them: {reason}");
        }
        let candidates = match session.query_column(CANDIDATES_QUERY).await {
            Err(error) if error.is_missing_privilege() => Vec::new(),
            candidates => candidates?,
        };
        if !candidates.is_empty() {
            message += &format!(". Candidates: {}", candidates.join(", "));
        }
        Err(ChangeFailure::Rejected(format!(
            "{message}. Let them finish, or end them with KILL on {pod}"
        )))
    }

    /// After the grace period, ends the clients that have been holding a lock on one of `tables`.
    /// No acknowledged write is lost, because their transactions have not committed.
    pub(super) async fn end_holders(
        &mut self,
        session: &mut RestoreSession,
        tables: &BTreeSet<TableName>,
    ) -> Result<(), ChangeFailure> {
        if (self.waiting.as_ref()).is_none_or(|(since, _)| since.elapsed() < GRACE_PERIOD) {
            return Ok(());
        }

        let tables: Vec<TableName> = tables.iter().cloned().collect();
        match find_lock_holders(&mut session.connection, &tables).await {
            Ok(holders) => {
                for holder in holders.iter().filter(|it| is_lasting_client(it)) {
                    if kill_lock_holder(&mut session.connection, holder).await? {
                        session.side_notes.push(format!("Ended {holder}."));
                    }
                }
            }
            Err(LockProofError::Unavailable(reason)) => self.missing_proof = Some(reason),
            Err(LockProofError::Failed(failure)) => return Err(failure),
        }
        Ok(())
    }
}

fn is_lasting_client(LockHolder { session, .. }: &LockHolder) -> bool {
    let age = session
        .transaction
        .as_ref()
        .map_or(session.time, |it| it.age);
    session.is_client() && age >= GRACE_PERIOD
}

/// Waits until no transaction has a lock on `tables`, and ends those that keep one.
pub(super) async fn free_tables(
    session: &mut RestoreSession,
    snapshot: &Snapshot,
    ordinal: Ordinal,
    tables: &BTreeSet<TableName>,
) -> Result<(), ChangeFailure> {
    // On Galera, a schema change aborts the transactions in its way.
    if tables.is_empty()
        || responding_server(snapshot, ordinal).is_some_and(|it| it.galera.is_some())
    {
        return Ok(());
    }

    let mut blockers = Blockers::default();
    loop {
        match session.execute(&lock_probe_statement(tables)).await {
            Err(ChangeFailure::SqlError { code, .. }) if LOCK_ERROR_CODES.contains(&code) => {}
            other => return other,
        }
        blockers.pause(session, &snapshot.pod_name(ordinal)).await?;
        blockers.end_holders(session, tables).await?;
    }
}
