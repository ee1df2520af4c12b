//! Moves scheduled events to the new primary. Events run with the privileges of their definer, so
//! `read_only` does not stop those of an administrator. Replicas show all events as disabled, also
//! those that an administrator has disabled on the primary.

use api::PodRef;
use api::sql::xml::SqlValue;
use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::quote_string;

use super::StepExecutor;
use super::server::SqlConnection;

/// Turns off the binary log for the session. Changes to the status of scheduled events must not
/// replicate, because each server has its own.
const DISABLE_BINLOG_SQL: &str = "SET SESSION sql_log_bin = 0";
/// The SQL condition for scheduled events that used to run on this server and are disabled now. The
/// originator distinguishes them from events that were replicated from another server.
const FORMERLY_ENABLED_EVENTS_FILTER: &str =
    "STATUS = 'SLAVESIDE_DISABLED' AND ORIGINATOR = @@server_id";

/// Disables the scheduled events on a former primary. Errors are ignored, because stopping here
/// would leave clients without a primary. The last step of a switchover makes another attempt.
pub(crate) async fn disable_events(connection: &mut SqlConnection) {
    if connection.execute(DISABLE_BINLOG_SQL).await.is_ok() {
        connection
            .execute(&alter_events_statement(
                "STATUS = 'ENABLED'",
                "DISABLE ON SLAVE",
            ))
            .await
            .ok();
    }
}

impl StepExecutor<'_> {
    /// Moves scheduled events from the server `from` to the server `to`: disables them on the
    /// first, and enables them on the second. If `from` does not respond, only the events that
    /// originated on `to` are enabled.
    pub(crate) async fn move_events(
        &self,
        snapshot: &Snapshot,
        from: Option<Ordinal>,
        to: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let responds = |ordinal: &Ordinal| {
            snapshot
                .members
                .get(ordinal)
                .is_some_and(|member| member.server.as_result().is_ok())
        };

        let mut former_events = Vec::new();
        if let Some(from) = from.filter(responds) {
            let mut connection =
                SqlConnection::open(self.api, &PodRef::for_member(snapshot, from)).await?;
            if !has_event_scheduler(&mut connection).await? {
                return Ok(());
            }
            disable_events(&mut connection).await;
            former_events = connection
                .execute(&format!(
                    "SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS WHERE {FORMERLY_ENABLED_EVENTS_FILTER}"
                ))
                .await?;
            connection.close();
        }

        let names = former_events.into_iter().filter_map(|row: Vec<SqlValue>| {
            let [Some(schema), Some(name)] = &row[..] else {
                return None;
            };
            Some(format!(
                "({}, {})",
                quote_string(schema),
                quote_string(name)
            ))
        });
        let names: Vec<String> = names.collect();
        let or_named_events = if names.is_empty() {
            String::new()
        } else {
            format!(" OR (EVENT_SCHEMA, EVENT_NAME) IN ({})", names.join(", "))
        };

        let mut connection =
            SqlConnection::open(self.api, &PodRef::for_member(snapshot, to)).await?;
        if has_event_scheduler(&mut connection).await? {
            connection.execute(DISABLE_BINLOG_SQL).await?;
            connection
                .execute(&alter_events_statement(
                    &format!("STATUS = 'SLAVESIDE_DISABLED' AND (ORIGINATOR = @@server_id{or_named_events})"),
                    "ENABLE",
                ))
                .await?;
        }
        connection.close();
        Ok(())
    }
}

/// Enables the scheduled events that a physical restore has disabled. The restore marks them by
/// setting their originator to 0.
pub(crate) async fn enable_restored_events(
    connection: &mut SqlConnection,
) -> Result<(), ChangeFailure> {
    if has_event_scheduler(connection).await? {
        connection.execute(DISABLE_BINLOG_SQL).await?;
        connection
            .execute(&alter_events_statement(
                "STATUS = 'SLAVESIDE_DISABLED' AND ORIGINATOR = 0",
                "ENABLE",
            ))
            .await?;
    }
    Ok(())
}

/// Whether the server supports scheduled events. A server started with `event_scheduler=DISABLED`
/// runs no events, and rejects all statements about them.
pub(crate) async fn has_event_scheduler(
    connection: &mut SqlConnection,
) -> Result<bool, ChangeFailure> {
    let rows = connection
        .execute("SELECT @@GLOBAL.event_scheduler")
        .await?;
    Ok(rows.first().and_then(|row| row.first()?.as_deref()) != Some("DISABLED"))
}

/// Builds the statement that sets the status of all scheduled events that match `condition`. It
/// preserves each event's definer and character sets, which `ALTER EVENT` would otherwise take from
/// the session.
pub(crate) fn alter_events_statement(condition: &str, new_status: &str) -> String {
    let quoted = |name: &str| format!("'`', REPLACE({name}, '`', '``'), '`'");
    let [user, host, schema, name] = [
        "km_event.km_user",
        "km_event.km_host",
        "km_event.EVENT_SCHEMA",
        "km_event.EVENT_NAME",
    ]
    .map(quoted);

    format!(
        "BEGIN NOT ATOMIC FOR km_event IN (SELECT EVENT_SCHEMA, EVENT_NAME, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, \
         SUBSTRING_INDEX(DEFINER, '@', -1) AS km_host, LEFT(DEFINER, CHAR_LENGTH(DEFINER) - CHAR_LENGTH(SUBSTRING_INDEX(DEFINER, '@', -1)) - 1) \
         AS km_user FROM information_schema.EVENTS WHERE {condition}) DO SET SESSION character_set_client = km_event.CHARACTER_SET_CLIENT, \
         collation_connection = km_event.COLLATION_CONNECTION; EXECUTE IMMEDIATE CONCAT('ALTER DEFINER = ', {user}, '@', {host}, ' EVENT ', \
         {schema}, '.', {name}, ' {new_status}'); END FOR; END"
    )
}
