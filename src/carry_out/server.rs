//! Changes in a running server.

use std::time::Duration;

pub(super) use crate::api::sql::connection::Connection;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};

use super::events::disable;
use super::in_pod::{run, script};

/// The time limit for `mariadb-upgrade`, which checks every table.
const CONVERSION: Duration = Duration::from_secs(1800);
/// `SET GLOBAL read_only` waits for clients that hold tables by `LOCK TABLES`, and all other writes wait for it. So it gives up early
/// (error 1205): before this program stops waiting, so that it does not take effect later.
pub(super) const BRIEFLY: &str = "SET SESSION lock_wait_timeout = 3";
/// How long such a statement may still take effect after its response was lost.
pub(super) const READ_ONLY_DELAY: Duration = Duration::from_secs(3);
/// The time limit for a connection and a few statements.
const OPENING: Duration = Duration::from_secs(20);

const CONVERT: &str = include_str!("convert.sh");

/// Runs `mariadb-upgrade` in the database container of `pod`. It can be repeated without harm.
///
/// # Errors
/// [`Denied`].
pub(super) async fn convert(api: &Api, pod: &PodRef, datadir: &str) -> Result<(), Denied> {
    let script = script(api, &[("home", datadir)], &[CONVERT], "convert");
    let converted = run(api, pod, script.as_bytes(), CONVERSION).await;
    converted
        .map(drop)
        .map_err(|broken| broken.denied(&format!("mariadb-upgrade in {}", pod.name)))
}

/// Makes the server of `pod` writable.
///
/// # Errors
/// [`Denied`].
pub(super) async fn open(api: &Api, pod: &PodRef) -> Result<(), Denied> {
    told(api, pod, &["SET GLOBAL read_only = OFF"]).await
}

/// Sets `pc.weight` of the Galera member in `pod`.
///
/// # Errors
/// [`Denied`].
pub(super) async fn set_weight(api: &Api, pod: &PodRef, weight: u32) -> Result<(), Denied> {
    let by_options = format!("SET GLOBAL wsrep_provider_options = 'pc.weight={weight}'");
    match told(api, pod, &[by_options]).await {
        // With the plugin wsrep-provider, each option is a variable of its own (seen on 11.8).
        Err(Denied::Refused(error)) if error.starts_with("1210 ") => {
            told(
                api,
                pod,
                &[format!("SET GLOBAL wsrep_provider_pc_weight = {weight}")],
            )
            .await
        }
        result => result,
    }
}

/// Sets how long the server of `pod` waits for the acknowledgement of a replica.
///
/// # Errors
/// [`Denied`].
pub(super) async fn acknowledge(api: &Api, pod: &PodRef, milliseconds: u64) -> Result<(), Denied> {
    told(
        api,
        pod,
        &[&format!(
            "SET GLOBAL rpl_semi_sync_master_timeout = {milliseconds}"
        )],
    )
    .await
}

/// Makes the server of `pod` read-only, because another one is the primary.
///
/// # Errors
/// [`Denied`].
pub(super) async fn demote(api: &Api, pod: &PodRef) -> Result<(), Denied> {
    in_time(async {
        let mut connection = Connection::open(api, pod).await?;
        connection.tell(BRIEFLY).await?;
        connection.tell("SET GLOBAL read_only = ON").await?;
        disable(&mut connection).await;
        connection.end();
        Ok(())
    })
    .await
}

/// Makes the server of `pod` read-only.
///
/// # Errors
/// [`Denied`].
pub(super) async fn close(api: &Api, pod: &PodRef) -> Result<(), Denied> {
    told(api, pod, &[BRIEFLY, "SET GLOBAL read_only = ON"]).await
}

/// Runs statements that can be repeated without harm, up to the first that fails.
pub(super) async fn told(
    api: &Api,
    pod: &PodRef,
    statements: &[impl AsRef<str>],
) -> Result<(), Denied> {
    in_time(async {
        let mut connection = Connection::open(api, pod).await?;
        for statement in statements {
            connection.tell(statement.as_ref()).await?;
        }
        connection.end();
        Ok(())
    })
    .await
}

/// The result of `telling`, with a time limit.
pub(super) async fn in_time(
    telling: impl Future<Output = Result<(), Denied>>,
) -> Result<(), Denied> {
    match tokio::time::timeout(OPENING, telling).await {
        Ok(told) => told,
        Err(_) => Err(Denied::Lost(format!(
            "no response within {} s",
            OPENING.as_secs()
        ))),
    }
}
