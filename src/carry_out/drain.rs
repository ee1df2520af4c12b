//! Closes the connections of clients that are to leave a server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::api::writes::Denied;
use crate::api::{Api, PodRef};

use super::server::Connection;

/// Clients, without the threads of the server, replicas, and programs in its pod.
const CLIENTS: &str = "information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND HOST NOT IN ('', 'localhost') AND USER NOT IN \
                       ('system user', 'event_scheduler', 'unauthenticated user') AND COMMAND NOT LIKE 'Binlog Dump%'";
/// Between two statements of a client, with no transaction open.
const IDLE: &str = " AND COMMAND = 'Sleep' AND ID NOT IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX)";
const PAUSE: Duration = Duration::from_millis(200);

/// The statement that closes those connections of clients for which `condition` is true. One that ends meanwhile is no error (1094).
fn closes(condition: &str) -> String {
    format!(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; FOR client IN (SELECT ID FROM {CLIENTS}{condition}) DO KILL \
         client.ID; END FOR; END"
    )
}

/// Closes all of them at once.
///
/// # Errors
/// [`Denied`].
pub(super) async fn release(connection: &mut Connection) -> Result<(), Denied> {
    connection.tell(&closes("")).await.map(drop)
}

/// Closes each of them as soon as it has no open transaction, and the last ones after `patience`.
///
/// # Errors
/// [`Denied`].
pub(super) async fn drain(api: &Api, pod: &PodRef, patience: Duration) -> Result<(), Denied> {
    let mut connection = Connection::open(api, pod).await?;
    let (until, idle, left) = (
        Instant::now() + patience,
        closes(IDLE),
        format!("SELECT ID FROM {CLIENTS}"),
    );
    loop {
        if Instant::now() >= until {
            release(&mut connection).await?;
            break;
        }
        connection.tell(&idle).await?;
        if connection.tell(&left).await?.is_empty() {
            break;
        }
        sleep(PAUSE).await;
    }
    connection.end();
    Ok(())
}
