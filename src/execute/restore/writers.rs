//! Keeps a load in place from overwriting what clients write.

use std::path::Path;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Ordinal;
use observe::inspect::client_access::password_holders::find_password_holders;
use plan::operations::restore::in_place::writers::EndangeredClients;
use plan::operations::restore::logical::job::{RestoreInputs, RestoreJob};
use plan::operations::restore::logical::swap_script::script_lock_statement;
use plan::operations::restore::logical::write_counts::{
    CountedSessions, OTHER_WRITER_ERROR, WriteCounts,
};
use sql::dump::{DumpError, OutgoingStatement};
use sql::quote::quote_string;
use sql::statement::session::end_sessions_sql;

use crate::backup::loader::LoadError;
use crate::backup::reader::read_dump_with;
use crate::backup::run_in_thread;

use super::session::{RestoreSession, unreadable_result_error};
use super::{RestoreStepError, Restorer};

/// Lets a session of the restore write where the restore has set `tx_read_only`.
pub(super) const ALLOW_WRITES_SQL: &str = "SET SESSION tx_read_only = 0";

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Galera completes a killed schema change on the other members only.
const IS_SAFE_TO_KILL_SQL: &str = "TIME_MS > 200 \
    AND IFNULL(INFO, '') NOT REGEXP '^[^a-z]*(create|alter|drop|rename|truncate)'";

impl Restorer<'_> {
    /// The statements with which the session of a load in place begins.
    pub(super) fn loader_prologue(&self) -> Vec<OutgoingStatement> {
        let Some(restore) = self.in_place else {
            return Vec::new();
        };
        let mut statements = vec![script_lock_statement(&self.job.scope).into()];
        if restore.stops_privileged_writers {
            statements.push(ALLOW_WRITES_SQL.to_owned().into());
        }
        statements
    }

    /// Stops `load` as soon as another server goes down, because that returns writable. The next
    /// attempt saves what clients have written.
    pub(super) async fn while_others_are_read_only(
        &self,
        session: &mut RestoreSession,
        load: impl Future<Output = Result<(), LoadError>>,
    ) -> Result<(), RestoreStepError> {
        let mut watches: FuturesUnordered<_> = (self.in_place.iter())
            .flat_map(|it| &it.originally_writable_servers)
            .filter(|member| **member != self.ordinal)
            .map(|member| {
                await_end_of_read_only(self.api, PodRef::for_member(self.snapshot, *member))
            })
            .collect();
        let pod = tokio::select! {
            loaded = load => return Ok(loaded?),
            Some(pod) = watches.next() => pod,
        };

        // The pod's client still runs the statements that it has received.
        let loader = format!(
            "IS_USED_LOCK({})",
            quote_string(&self.job.scope.control_database)
        );
        let kill = end_sessions_sql(&format!("ID = {loader} AND {IS_SAFE_TO_KILL_SQL}"));
        while session
            .query_value(&format!("SELECT {loader} IS NULL"))
            .await?
            != "1"
        {
            session.execute(&kill).await?;
            sleep(POLL_INTERVAL).await;
        }
        Err(ChangeFailure::Rejected(format!(
            "{} is down or no longer read-only, and the load would overwrite what clients write there",
            pod.name
        )).into())
    }
}

/// Looks for running clients whose rows a load in place on `server` could destroy.
pub async fn find_endangered_clients(
    api: &Api,
    (snapshot, server): (&Snapshot, Ordinal),
    inputs: &RestoreInputs,
) -> Result<Option<EndangeredClients>, Failure> {
    let Some(user) = inputs.unstopped_user(snapshot).filter(|_| {
        !inputs.inventory.has_only_database_names
            && inputs
                .obstacle_to_staging(snapshot, inputs.estimate_table_bytes())
                .is_some()
    }) else {
        return Ok(None);
    };
    let unreadable = |why: DumpError| Failure::refused(format!("{}: {why}", inputs.dump_path));
    let translator = inputs.predict_translator(&RestoreJob::new(inputs, snapshot, server));
    let file =
        read_dump_with(Path::new(&inputs.dump_path), &inputs.read_options).map_err(unreadable)?;
    let found = run_in_thread(move || translator.find_unprotected_statement(file)).await;
    let Some(statement) = found.map_err(unreadable)? else {
        return Ok(None);
    };

    let holders = Box::pin(find_password_holders(api, snapshot, user, None, &[])).await;
    let holders = holders
        .map_err(|why| Failure::unobserved(format!("the clients of {user} are unknown: {why}")))?;
    let running = holders
        .into_iter()
        .filter(|it| it.is_connected || !it.pods.is_empty());
    let clients = Vec::from_iter(running.map(|it| it.name()));
    Ok((!clients.is_empty()).then_some(EndangeredClients { statement, clients }))
}

/// Returns `pod` when its server is writable, or does not answer even in a new session.
async fn await_end_of_read_only(api: &Api, pod: PodRef) -> PodRef {
    let is_read_only = async |session: &mut RestoreSession| {
        let value = timeout(ANSWER_TIMEOUT, session.query_value("SELECT @@read_only")).await;
        matches!(value, Ok(Ok(it)) if it != "0" && it != "OFF")
    };
    while let Ok(mut session) = RestoreSession::open(api, &pod).await
        && is_read_only(&mut session).await
    {
        while is_read_only(&mut session).await {
            sleep(POLL_INTERVAL).await;
        }
    }
    pod
}

/// Fails if a client still writes to `databases`. Aria is left out: its time is that of a checkpoint.
pub(super) async fn ensure_no_writer(
    session: &mut RestoreSession,
    databases: &[String],
) -> Result<(), ChangeFailure> {
    let names = Vec::from_iter(databases.iter().map(|it| quote_string(it))).join(", ");

    session.execute("DO @start := NOW(), SLEEP(3)").await?;
    let written_tables = format!(
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.TABLES \
         WHERE TABLE_SCHEMA IN ({names}) AND ENGINE <> 'Aria' AND UPDATE_TIME > @start LIMIT 1"
    );
    match session.query_column(&written_tables).await?.pop() {
        None => Ok(()),
        Some(table) => Err(ChangeFailure::Rejected(format!(
            "a client or event still writes to {table}, which is not safe beside this load: stop it first"
        ))),
    }
}

pub(super) async fn read_write_counts(
    connection: &mut SqlConnection,
    sessions: CountedSessions,
) -> Result<WriteCounts, ChangeFailure> {
    let query = format!("SELECT {}", sessions.expressions().join(", "));
    let values = connection.execute(&query).await?.into_iter().flatten();
    match Vec::from_iter(values.filter_map(|it| it?.parse().ok()))[..] {
        [rows, statements] => Ok(WriteCounts { rows, statements }),
        _ => Err(unreadable_result_error(&query)),
    }
}

/// Fails if another session has written to the server since it had these `counts`.
pub(super) async fn ensure_no_write_since(
    session: &mut RestoreSession,
    counts: WriteCounts,
) -> Result<(), RestoreStepError> {
    match session.execute(&counts.check_sql("it has changed")).await {
        Err(ChangeFailure::SqlError {
            code: OTHER_WRITER_ERROR,
            ..
        }) => Err(RestoreStepError::OtherWriter),
        other => Ok(other?),
    }
}
