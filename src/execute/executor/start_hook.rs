//! Removes what a `postStart` hook has written from the binary log of a rebuilt replica.

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::replication::start_hook::may_change_data;
use sql::quote::quote_string;

use super::server::{SqlConnection, with_statements_timeout};

/// A longer binary log is not read, and so stays as it is.
const MAX_LOG_BYTES: u64 = 32 << 20;

/// Empties the binary log of a read-only replica, if the server itself has written nothing but
/// setup statements to it. Replication runs afterwards in either case.
pub(crate) async fn discard_setup_statements(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    with_statements_timeout(async {
        let mut connection = SqlConnection::open(api, pod).await?;

        connection.execute("STOP ALL SLAVES").await?;
        if !may_have_own_data(&mut connection).await? {
            connection.execute("RESET MASTER").await?;
        }
        connection.execute("START ALL SLAVES").await?;

        connection.close();
        Ok(())
    })
    .await
}

async fn may_have_own_data(connection: &mut SqlConnection) -> Result<bool, ChangeFailure> {
    let server_id = connection.execute("SELECT @@server_id").await?.concat();
    let Some(Some(server_id)) = server_id.first() else {
        return Ok(true);
    };

    let mut total_bytes = 0;
    for file in connection.execute("SHOW BINARY LOGS").await? {
        let [Some(name), Some(bytes), ..] = file.as_slice() else {
            return Ok(true);
        };
        total_bytes += bytes.parse().unwrap_or(MAX_LOG_BYTES);
        if total_bytes >= MAX_LOG_BYTES {
            return Ok(true);
        }

        let query = format!("SHOW BINLOG EVENTS IN {}", quote_string(name));
        let is_own_data = |event: &Vec<Option<String>>| match event.as_slice() {
            [_file, _position, Some(kind), Some(writer), _end, info] => {
                writer == server_id && may_change_data(kind, info.as_deref().unwrap_or_default())
            }
            _ => true,
        };
        if connection.execute(&query).await?.iter().any(is_own_data) {
            return Ok(true);
        }
    }
    Ok(false)
}
