//! Changes the settings of a running server.

use std::time::Duration;

pub use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use observe::progress::{SAMPLE_INTERVAL, Stall, while_progressing};

use api::exec::in_pod::{build_sql_script, run_script};

use super::events::disable_events;

/// Sets a short lock wait timeout for `SET GLOBAL read_only`. While that statement waits for a
/// client's `LOCK TABLES`, it blocks all other writes. The timeout (error 1205) is shorter than
/// this program's own, so the statement cannot take effect after the program has given up.
pub(crate) const SHORT_LOCK_WAIT_SQL: &str = "SET SESSION lock_wait_timeout = 3";
/// How long `SET GLOBAL read_only` may still take effect after its response was lost.
pub const MAX_READ_ONLY_DELAY: Duration = Duration::from_secs(3);
/// The time limit for a connection and a few statements.
const STATEMENTS_TIMEOUT: Duration = Duration::from_secs(20);
const ER_BINLOG_IN_USE: u32 = 4243;

const ER_WRONG_ARGUMENTS: u32 = 1210;

const UPGRADE_SCRIPT: &str = include_str!("convert.sh");

/// Runs `mariadb-upgrade` in the database container of `pod`. It can be repeated without harm.
pub(crate) async fn run_mariadb_upgrade(
    api: &Api,
    pod: &PodRef,
    datadir: &str,
) -> Result<(), ChangeFailure> {
    let script = build_sql_script(api, pod, &[("home", datadir)], &[UPGRADE_SCRIPT], "convert");
    let upgrading = Box::pin(run_script(api, pod, &script, Duration::MAX));
    let result = tokio::select! {
        result = while_progressing(api, pod, upgrading) => result,
        stall = Box::pin(wait_for_blocked_upgrade(api, pod)) => Err(stall),
    };
    result
        .map_err(|stall| ChangeFailure::Rejected(format!("mariadb-upgrade in {stall}")))?
        .map(drop)
        .map_err(|error| error.into_change_failure(&format!("mariadb-upgrade in {}", pod.name)))
}

/// Completes when a statement like those of `mariadb-upgrade` has waited too long for a lock. The
/// activity of a server with clients does not show that. The text of the statement is not read: it
/// may be another client's, and contain a password.
async fn wait_for_blocked_upgrade(api: &Api, pod: &PodRef) -> Stall {
    let (began_at, limit) = (tokio::time::Instant::now(), api.stall_timeout());
    tokio::time::sleep(limit).await;
    loop {
        let query = format!(
            "SELECT CONCAT('session ', ID, ': ', STATE) FROM information_schema.PROCESSLIST \
             WHERE USER = SUBSTRING_INDEX(USER(), '@', 1) AND STATE LIKE 'Waiting for%' \
             AND TIME BETWEEN {} AND {} AND (DB IN ('mysql', 'sys') OR INFO RLIKE \
             '^(CHECK .* FOR UPGRADE|REPAIR NO_WRITE_TO_BINLOG |ALTER TABLE .* FORCE$)')",
            limit.as_secs(),
            began_at.elapsed().as_secs()
        );
        if let Ok(mut connection) = SqlConnection::open_read_only(api, pod).await
            && let Ok(rows) = connection.execute(&query).await
            && let Some(cause) = rows.into_iter().flatten().flatten().next()
        {
            return Stall {
                pod: pod.name.clone(),
                limit,
                cause,
            };
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

pub async fn make_writable(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    execute_idempotent(api, pod, &["SET GLOBAL read_only = OFF"]).await
}

pub(crate) async fn reset_binary_log(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    with_statements_timeout(async {
        let mut connection = SqlConnection::open(api, pod).await?;
        let result = reset_after_dump_threads(async |sql| connection.execute(sql).await).await;
        connection.close();
        result
    })
    .await
}

/// From 12.3 on, `RESET MASTER` fails while a dump thread exists. That can outlive the connection of
/// its replica.
async fn reset_after_dump_threads(
    mut execute: impl AsyncFnMut(&str) -> Result<Vec<Vec<Option<String>>>, ChangeFailure>,
) -> Result<(), ChangeFailure> {
    const DUMP_THREADS_QUERY: &str =
        "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump'";

    loop {
        match execute("RESET MASTER").await {
            Err(ChangeFailure::SqlError {
                code: ER_BINLOG_IN_USE,
                ..
            }) => {}
            result => return result.map(drop),
        }
        let ids = execute(DUMP_THREADS_QUERY).await?.into_iter().flatten();
        for id in ids.filter_map(|id| id?.parse::<u64>().ok()) {
            // It may have ended meanwhile.
            execute(&format!("KILL {id}")).await.ok();
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Sets `pc.weight` of the Galera member in `pod`.
pub(crate) async fn set_galera_weight(
    api: &Api,
    pod: &PodRef,
    weight: u32,
) -> Result<(), ChangeFailure> {
    let by_options = format!("SET GLOBAL wsrep_provider_options = 'pc.weight={weight}'");
    match execute_idempotent(api, pod, &[by_options]).await {
        // With the plugin wsrep-provider, each option is a variable of its own (seen on 11.8).
        Err(ChangeFailure::SqlError {
            code: ER_WRONG_ARGUMENTS,
            ..
        }) => {
            execute_idempotent(
                api,
                pod,
                &[format!("SET GLOBAL wsrep_provider_pc_weight = {weight}")],
            )
            .await
        }
        result => result,
    }
}

/// Sets how long the server of `pod` waits for the acknowledgement of a semi-sync replica.
pub(crate) async fn set_semi_sync_timeout(
    api: &Api,
    pod: &PodRef,
    milliseconds: u64,
) -> Result<(), ChangeFailure> {
    execute_idempotent(
        api,
        pod,
        &[&format!(
            "SET GLOBAL rpl_semi_sync_master_timeout = {milliseconds}"
        )],
    )
    .await
}

/// Makes a former primary read-only, and disables its scheduled events.
pub(crate) async fn demote_server(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    with_statements_timeout(async {
        let mut connection = SqlConnection::open(api, pod).await?;
        connection.execute(SHORT_LOCK_WAIT_SQL).await?;
        connection.execute("SET GLOBAL read_only = ON").await?;
        disable_events(&mut connection).await;
        connection.close();
        Ok(())
    })
    .await
}

pub async fn make_read_only(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    execute_idempotent(
        api,
        pod,
        &[SHORT_LOCK_WAIT_SQL, "SET GLOBAL read_only = ON"],
    )
    .await
}

/// Runs statements that can be repeated without harm, up to the first that fails.
pub(crate) async fn execute_idempotent(
    api: &Api,
    pod: &PodRef,
    statements: &[impl AsRef<str>],
) -> Result<(), ChangeFailure> {
    with_statements_timeout(async {
        let mut connection = SqlConnection::open(api, pod).await?;
        for statement in statements {
            connection.execute(statement.as_ref()).await?;
        }
        connection.close();
        Ok(())
    })
    .await
}

/// Runs a few SQL statements with a time limit. After a timeout, their outcome is unknown.
pub(crate) async fn with_statements_timeout(
    work: impl Future<Output = Result<(), ChangeFailure>>,
) -> Result<(), ChangeFailure> {
    match tokio::time::timeout(STATEMENTS_TIMEOUT, work).await {
        Ok(result) => result,
        Err(_) => Err(ChangeFailure::OutcomeUnknown(format!(
            "no response within {} s",
            STATEMENTS_TIMEOUT.as_secs()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_reset_of_a_binary_log_ends_the_dump_threads_that_prevent_it() {
        let error = |code| ChangeFailure::SqlError {
            code,
            message: String::new(),
        };
        let mut threads = vec!["7".to_owned(), "9".to_owned()];
        let mut has_reset = false;
        let server = async |sql: &str| {
            if let Some(id) = sql.strip_prefix("KILL ") {
                threads.retain(|thread| thread != id);
                // As if it had just ended by itself.
                return Err(error(1094));
            }
            if sql == "RESET MASTER" {
                has_reset = threads.is_empty();
                return has_reset
                    .then(Vec::new)
                    .ok_or_else(|| error(ER_BINLOG_IN_USE));
            }
            Ok(threads.iter().map(|id| vec![Some(id.clone())]).collect())
        };
        with_statements_timeout(reset_after_dump_threads(server))
            .await
            .unwrap();
        assert!(has_reset);

        let denied = reset_after_dump_threads(async |_| Err(error(1227))).await;
        assert!(matches!(
            denied,
            Err(ChangeFailure::SqlError { code: 1227, .. })
        ));
    }
}
