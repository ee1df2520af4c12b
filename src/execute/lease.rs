//! A pause of a server's writes or events that ends by itself if the plugin is killed or cut off.
//!
//! A session in the server's pod makes the change, and then waits for a lock of the plugin's own
//! session. When that session ends, for whatever reason, its shell reverts the change.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use api::exec::in_pod::build_sql_script;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::copy::pause::{
    LEASE_SECONDS, LOCK_NAME, PERMANENT, Pause, PauseStage, RELEASE_SQL, SEALED,
    end_other_sessions_sql,
};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use observe::backup::provenance::read_values;
use observe::progress::run_long_script;
use sql::quote::quote_qualified_name;

const DETACHED_SESSION_SCRIPT: &str = include_str!("lease.sh");
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts a session that outlives this command. When it has ended, `afterwards` runs in another one,
/// and the files whose paths begin with `leftovers` are deleted.
pub(crate) async fn run_detached(
    api: &Api,
    pod: &PodRef,
    statements: &str,
    (afterwards, leftovers): (&str, Option<&str>),
) -> Result<(), ChangeFailure> {
    let variables = [
        ("statements", statements),
        ("afterwards", afterwards),
        ("leftovers", leftovers.unwrap_or_default()),
    ];
    let script = build_sql_script(
        api,
        pod,
        &variables,
        &[DETACHED_SESSION_SCRIPT],
        "run_detached",
    );
    run_long_script(api, pod, &script)
        .await
        .map(drop)
        .map_err(|it| it.into_change_failure("the read lock"))
}

pub(crate) struct Lease<'a> {
    api: &'a Api,
    pub pod: PodRef,
    pause: Pause,
    owner: Mutex<SqlConnection>,
}

impl<'a> Lease<'a> {
    /// Reserves the server, and changes nothing yet.
    pub async fn reserve(
        api: &'a Api,
        pod: PodRef,
        stops_writes: bool,
    ) -> Result<Self, ChangeFailure> {
        let mut owner = SqlConnection::open(api, &pod).await?;
        owner
            .execute(&format!("SET SESSION wait_timeout = {LEASE_SECONDS}"))
            .await?;
        let query = format!(
            "SELECT GET_LOCK('{LOCK_NAME}', 0), @@event_scheduler = 'ON', @@global.wsrep_on + 0, @@global.tx_read_only + 0"
        );
        let values = Vec::from_iter(
            read_values(&mut owner, &query)
                .await?
                .iter()
                .map(|it| it == "1"),
        );
        let [true, has_events, is_galera, was_read_only] = values[..] else {
            return Err(ChangeFailure::Rejected(format!(
                "another `copy --final` is running on {}, or has moved its data and left it read-only; the statement {RELEASE_SQL} makes it writable",
                pod.name
            )));
        };
        Ok(Self {
            api,
            pod,
            pause: Pause {
                stops_writes,
                has_events,
                is_galera,
                was_read_only,
            },
            owner: Mutex::new(owner),
        })
    }

    pub async fn begin(&self) -> Result<(), ChangeFailure> {
        let mut tables = Vec::new();
        if self.pause.stops_writes && self.pause.is_galera {
            let query = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
 AND TABLE_SCHEMA NOT IN ('mysql', 'performance_schema', 'sys')";
            let names = read_values(&mut *self.owner.lock().await, query).await?;
            tables.extend(
                names
                    .chunks_exact(2)
                    .map(|it| quote_qualified_name(&it[0], &it[1])),
            );
        }
        run_detached(
            self.api,
            &self.pod,
            &self.pause.begin_sql(&tables),
            (&self.pause.end_sql(), None),
        )
        .await?;
        let why = format!(
            "{} could not be paused; `top` shows a long statement or a table lock",
            self.pod.name
        );
        await_condition(
            &mut *self.owner.lock().await,
            &format!("IS_USED_LOCK('{LOCK_NAME}-held')"),
            &why,
        )
        .await
    }

    /// Runs until the connection is lost. The future must not be dropped before the last other call but `end`.
    pub(crate) async fn keep_alive(&self) {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            if self.owner.lock().await.execute("DO 0").await.is_err() {
                return;
            }
        }
    }

    /// Proves that the pause has lasted. From now on, no client can override it.
    pub(crate) async fn seal(&self) -> Result<(), ChangeFailure> {
        self.advance_to(&SEALED).await
    }

    /// Makes a sealed pause last until the server restarts.
    pub(crate) async fn make_permanent(&self) -> Result<(), ChangeFailure> {
        self.advance_to(&PERMANENT).await
    }

    async fn advance_to(&self, stage: &PauseStage) -> Result<(), ChangeFailure> {
        let why = format!(
            "the pause of {} has ended early, so the copy may lack new rows",
            self.pod.name
        );
        let mut owner = self.owner.lock().await;

        owner
            .execute(&stage.request_sql())
            .await
            .map_err(|_| ChangeFailure::Rejected(why.clone()))?;
        await_condition(
            &mut owner,
            &format!("{} AND @@global.tx_read_only", stage.is_reached_sql()),
            &why,
        )
        .await
    }

    /// Closes the connections that clients have opened during the pause.
    pub(crate) async fn disconnect_clients(&self) -> Result<(), ChangeFailure> {
        let statement = end_other_sessions_sql();
        self.owner.lock().await.execute(&statement).await.map(drop)
    }

    /// Ends the pause, and reads that back.
    pub async fn end(self) -> Result<(), ChangeFailure> {
        self.owner.into_inner().close();
        release(self.api, &self.pod, &self.pause.has_ended_sql()).await
    }
}

/// Ends the permanent pauses of a move whose last step is undone. Returns a sentence for each.
pub async fn end_permanent_pauses(api: &Api, snapshot: &Snapshot) -> Result<Vec<String>, Failure> {
    let mut remarks = Vec::new();
    for (member, _) in snapshot
        .servers_by_member()
        .filter(|it| it.1.client_access.tx_read_only)
    {
        let pod = PodRef::for_member(snapshot, member);
        let ending = async {
            let query = format!("SELECT 1 FROM DUAL WHERE {}", PERMANENT.is_reached_sql());
            if SqlConnection::open(api, &pod)
                .await?
                .execute(&query)
                .await?
                .is_empty()
            {
                return Ok(false);
            }
            release(api, &pod, "NOT @@global.tx_read_only")
                .await
                .map(|()| true)
        };
        match ending.await {
            Ok(false) => {}
            Ok(true) => remarks.push(format!(
                "{} accepts writes again, which the target of `copy --final` will lack. Repeat the move before you switch clients.",
                pod.name
            )),
            Err(why) => {
                let message = format!("{} may still reject writes: {why}", pod.name);
                return Err(Failure::other(message).with_hint("repeat the command"));
            }
        }
    }
    Ok(remarks)
}

async fn release(api: &Api, pod: &PodRef, has_ended: &str) -> Result<(), ChangeFailure> {
    let check = async || {
        let mut connection = SqlConnection::open(api, pod).await?;
        // It fails if that session has ended already.
        connection.execute(RELEASE_SQL).await.ok();
        await_condition(&mut connection, has_ended, "it is still paused").await
    };
    // The end of the pause disconnects all sessions once.
    match check().await {
        Ok(()) => Ok(()),
        Err(_) => check().await,
    }
}

pub(crate) async fn await_condition(
    connection: &mut SqlConnection,
    condition: &str,
    otherwise: &str,
) -> Result<(), ChangeFailure> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    while connection
        .execute(&format!("SELECT 1 FROM DUAL WHERE {condition}"))
        .await?
        .is_empty()
    {
        if Instant::now() > deadline {
            return Err(ChangeFailure::Rejected(otherwise.to_owned()));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
