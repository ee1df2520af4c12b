//! Gets proof of which sessions hold metadata locks (safety I1).
//!
//! A server lists them only with the plugin `metadata_lock_info`, or with an instrument of
//! `performance_schema`. If the plugin is not loaded, one statement loads, reads and unloads it, so
//! the server completes that even if this program is killed. `INSTALL SONAME` is never written to
//! the binary log, and without `wsrep_on` Galera does not replicate it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use api::exec::in_pod::{PodScriptError, build_sql_script, run_script_for_text};
use api::sql::connection::SqlConnection;
use api::sql::{NamedRow, parse_result_sets};
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::servers::sessions::kill::kill_holder_statement;
use model::cluster::sessions::{LockedObject, ServerSessions, Session};

use crate::probe::sessions::{
    HAS_LOCK_PLUGIN_SQL, LOCKS_RESULT_SET, PLUGIN_LOCKS_QUERY, available_locks_statements,
    parse_session_lists, session_list_queries,
};

const PROOF_TIMEOUT: Duration = Duration::from_secs(30);
/// How many bytes of each statement are read: enough to find its tables behind a long comment.
const STATEMENT_BYTES: usize = 1000;
const RESULT_SET_MARK: &str = "kubectl-mariadb result";

const PROOF_COMMAND: &str = "find_server; find_client && find_socket && log_in; printf '%s\\n' \
                             \"$statements\" | query --column-names && echo \"$done\"";

/// Fails during a global read lock or a backup stage. `INSTALL SONAME` would wait for their end,
/// whatever `lock_wait_timeout` says.
const ENSURE_CAN_INSTALL_SQL: [&str; 2] =
    ["LOCK TABLES mysql.plugin WRITE WAIT 1", "UNLOCK TABLES"];

/// Why the holders are unknown.
#[derive(Debug, thiserror::Error)]
pub enum LockProofError {
    #[error("the plugin metadata_lock_info cannot be used: {0}")]
    Unavailable(String),
    #[error(transparent)]
    Failed(#[from] ChangeFailure),
}

/// A session that the server lists with a metadata lock.
#[derive(Clone, Debug)]
pub struct LockHolder {
    pub session: Session,
    /// The locked tables, each as `DATABASE.TABLE`.
    pub tables: Vec<String>,
}

impl fmt::Display for LockHolder {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(
            out,
            "session {} ({} from {}), which holds a lock on {}",
            self.session.id,
            self.session.user,
            self.session.address(),
            self.tables.join(", ")
        )
    }
}

fn locks_with_plugin_statement() -> String {
    let read = format!("EXECUTE IMMEDIATE '{PLUGIN_LOCKS_QUERY}'");
    let unload = "UNINSTALL SONAME 'metadata_lock_info'";
    format!(
        "SET STATEMENT max_statement_time=10 FOR BEGIN NOT ATOMIC IF {HAS_LOCK_PLUGIN_SQL} THEN \
         {read}; ELSE INSTALL SONAME 'metadata_lock_info'; BEGIN DECLARE EXIT HANDLER FOR \
         SQLEXCEPTION BEGIN {unload}; RESIGNAL; END; {read}; END; {unload}; END IF; END"
    )
}

/// The name of each result set, and its statements, of which the last returns the rows.
///
/// The sessions come first: one that begins another transaction after its locks were read then
/// counts as changed, and is not killed.
fn proof_reads() -> Vec<(&'static str, Vec<String>)> {
    let sessions = session_list_queries("1", STATEMENT_BYTES).map(|(name, it)| (name, vec![it]));
    let mut locks = ENSURE_CAN_INSTALL_SQL.map(str::to_owned).to_vec();
    locks.push(locks_with_plugin_statement());
    [&sessions[..], &[(LOCKS_RESULT_SET, locks)]].concat()
}

/// Returns the other sessions that hold a lock of any mode on one of `tables`, which are given as
/// database and name. The connection must have no open transaction and no locked tables.
pub async fn find_lock_holders(
    connection: &mut SqlConnection,
    tables: &[(String, String)],
) -> Result<Vec<LockHolder>, LockProofError> {
    let mut sets = BTreeMap::new();
    for (name, statements) in proof_reads() {
        let rows = if name == LOCKS_RESULT_SET {
            read_locks(connection, &statements).await?
        } else {
            query_rows(connection, &statements).await?
        };
        sets.insert(name.to_owned(), rows);
    }
    let list = parse_session_lists(&sets).ok_or_else(unreadable_list)?;

    let mut tables_by_session: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for lock in &list.metadata_locks {
        let is_locked = |it: &(String, String)| it.0 == lock.database && it.1 == lock.table;
        if lock.object == LockedObject::Table && tables.iter().any(is_locked) {
            let locked = tables_by_session.entry(lock.session_id).or_default();
            locked.push(format!("{}.{}", lock.database, lock.table));
        }
    }
    let holders = list.sessions.into_iter().filter_map(|session| {
        let mut tables = tables_by_session.remove(&session.id)?;
        tables.sort();
        tables.dedup();
        Some(LockHolder { session, tables })
    });
    Ok(holders.collect())
}

/// Kills a holder, unless it may have released its lock meanwhile, is no client, or is committing.
/// Returns whether it was killed.
pub async fn kill_lock_holder(
    connection: &mut SqlConnection,
    holder: &LockHolder,
) -> Result<bool, ChangeFailure> {
    if !holder.session.is_client() || holder.session.is_committing() {
        return Ok(false);
    }
    let statement = kill_holder_statement(&holder.session);
    Ok(!connection.execute(&statement).await?.is_empty())
}

async fn read_locks(
    connection: &mut SqlConnection,
    statements: &[String],
) -> Result<Vec<NamedRow>, LockProofError> {
    let galera_setting = "SHOW SESSION VARIABLES WHERE variable_name='wsrep_on' AND value='ON'";
    let is_galera = !connection.execute(galera_setting).await?.is_empty();
    if is_galera {
        connection.execute("SET SESSION wsrep_on=0").await?;
    }
    let with_plugin = query_rows(connection, statements).await;
    if is_galera {
        connection.execute("SET SESSION wsrep_on=1").await?;
    }

    let Err(ChangeFailure::SqlError { message, .. }) = with_plugin else {
        return Ok(with_plugin?);
    };
    let [choose_query, run_query] = available_locks_statements("1");
    connection.execute(&choose_query).await?;
    let locks = connection.query_named_rows(&run_query).await?;
    if locks.is_empty() {
        return Err(LockProofError::Unavailable(message));
    }
    Ok(locks)
}

async fn query_rows(
    connection: &mut SqlConnection,
    statements: &[String],
) -> Result<Vec<NamedRow>, ChangeFailure> {
    let Some((query, preparations)) = statements.split_last() else {
        return Ok(Vec::new());
    };
    for statement in preparations {
        connection.execute(statement).await?;
    }
    connection.query_named_rows(query).await
}

fn proof_client_input(is_galera: bool) -> String {
    let local_session = is_galera.then(|| "SET SESSION wsrep_sync_wait=0, wsrep_on=0".to_owned());
    let mut all = Vec::from_iter(local_session);
    for (name, statements) in proof_reads().into_iter().chain([("end", Vec::new())]) {
        all.push(format!("SELECT '{name}' `{RESULT_SET_MARK}`"));
        all.extend(statements);
    }
    format!("DELIMITER //\n{}//", all.join("//\n"))
}

/// Reads the sessions of a server together with all metadata locks. It is a script for the same
/// reason as [`execute::sessions::kill::kill_sessions`].
pub async fn read_sessions_with_locks(
    api: &Api,
    pod: &PodRef,
    is_galera: bool,
) -> Result<ServerSessions, LockProofError> {
    let statements = proof_client_input(is_galera);
    let script = build_sql_script(api, pod, &[("statements", &statements)], &[], PROOF_COMMAND);

    match run_script_for_text(api, pod, &script, PROOF_TIMEOUT).await {
        Ok(output) => parse_session_lists(&parse_result_sets(RESULT_SET_MARK, &output))
            .ok_or_else(unreadable_list),
        Err(PodScriptError::Failed { stderr_tail, .. }) => {
            // The client repeats the statement before its error.
            let start = stderr_tail.rfind("ERROR ").unwrap_or(0);
            Err(LockProofError::Unavailable(stderr_tail[start..].to_owned()))
        }
        Err(other) => Err(LockProofError::Unavailable(other.to_string())),
    }
}

fn unreadable_list() -> LockProofError {
    LockProofError::Unavailable("the list of sessions is not readable".to_owned())
}

#[cfg(test)]
mod tests;
