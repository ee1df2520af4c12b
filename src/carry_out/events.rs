//! Scheduled events when another server becomes the primary. They run with the permissions of their definer, so `read_only` does not stop those
//! of an administrator. Replicas have them disabled, also those that an administrator has disabled on the primary.

use crate::api::PodRef;
use crate::api::sql::connection::PLAIN;
use crate::api::sql::xml::Value;
use crate::api::writes::Denied;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::sql::literal;

use super::act::Hands;
use super::server::Connection;

/// Every server has these settings for itself.
const UNLOGGED: &str = "SET SESSION sql_log_bin = 0";
/// Of the events that are disabled here, those that ran here before: an event that was replicated has the id of another server.
const RAN: &str = "STATUS = 'SLAVESIDE_DISABLED' AND ORIGINATOR = @@server_id";

/// Disables the events that run on a server, because it is no primary any more. An error is no reason to leave clients without a primary: the
/// last step of the switchover does it again.
pub(super) async fn disable(connection: &mut Connection) {
    if connection.tell(UNLOGGED).await.is_ok() {
        connection
            .tell(&change("STATUS = 'ENABLED'", "DISABLE ON SLAVE"))
            .await
            .ok();
    }
}

impl Hands<'_> {
    /// The events that ran on `from` run on `to`, and only there. If `from` does not respond, it is unknown which ones ran.
    pub(super) async fn move_events(
        &self,
        seen: &Snapshot,
        from: Option<Ordinal>,
        to: Ordinal,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let responds = |ordinal: &Ordinal| {
            seen.members
                .get(ordinal)
                .is_some_and(|member| member.server.known().is_ok())
        };
        let mut ran = Vec::new();
        if let Some(from) = from.filter(responds) {
            let mut connection = Connection::open(self.api, &PodRef::of(set, from)).await?;
            if !is_available(&mut connection).await? {
                return Ok(());
            }
            disable(&mut connection).await;
            ran = connection
                .tell(&format!(
                    "SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS WHERE {RAN}"
                ))
                .await?;
            connection.end();
        }
        let names = ran.into_iter().filter_map(|row: Vec<Value>| {
            let [Some(schema), Some(name)] = &row[..] else {
                return None;
            };
            Some(format!("({}, {})", literal(schema), literal(name)))
        });
        let names: Vec<String> = names.collect();
        let named = if names.is_empty() {
            String::new()
        } else {
            format!(" OR (EVENT_SCHEMA, EVENT_NAME) IN ({})", names.join(", "))
        };
        let mut connection = Connection::open(self.api, &PodRef::of(set, to)).await?;
        if is_available(&mut connection).await? {
            connection.tell(PLAIN).await?;
            connection.tell(UNLOGGED).await?;
            connection
                .tell(&change(
                    &format!("STATUS = 'SLAVESIDE_DISABLED' AND (ORIGINATOR = @@server_id{named})"),
                    "ENABLE",
                ))
                .await?;
        }
        connection.end();
        Ok(())
    }
}

/// Enables the events that a physical restore has marked with originator 0.
pub(super) async fn enable_restored(connection: &mut Connection) -> Result<(), Denied> {
    if is_available(connection).await? {
        connection.tell(PLAIN).await?;
        connection.tell(UNLOGGED).await?;
        connection
            .tell(&change(
                "STATUS = 'SLAVESIDE_DISABLED' AND ORIGINATOR = 0",
                "ENABLE",
            ))
            .await?;
    }
    Ok(())
}

/// With `event_scheduler=DISABLED`, no statement about events is accepted, and none runs.
async fn is_available(connection: &mut Connection) -> Result<bool, Denied> {
    let rows = connection.tell("SELECT @@GLOBAL.event_scheduler").await?;
    Ok(rows.first().and_then(|row| row.first()?.as_deref()) != Some("DISABLED"))
}

/// Changes the status of all events for which `which` is true. Without DEFINER and character sets, those of this session would replace the
/// ones of the event.
fn change(which: &str, to: &str) -> String {
    let quoted = |name: &str| format!("'`', REPLACE({name}, '`', '``'), '`'");
    let [user, host, schema, name] = [
        "event.user",
        "event.host",
        "event.EVENT_SCHEMA",
        "event.EVENT_NAME",
    ]
    .map(quoted);
    format!(
        "BEGIN NOT ATOMIC FOR event IN (SELECT EVENT_SCHEMA, EVENT_NAME, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, \
         SUBSTRING_INDEX(DEFINER, '@', -1) AS host, LEFT(DEFINER, CHAR_LENGTH(DEFINER) - CHAR_LENGTH(SUBSTRING_INDEX(DEFINER, '@', -1)) - 1) \
         AS user FROM information_schema.EVENTS WHERE {which}) DO SET SESSION character_set_client = event.CHARACTER_SET_CLIENT, \
         collation_connection = event.COLLATION_CONNECTION; EXECUTE IMMEDIATE CONCAT('ALTER DEFINER = ', {user}, '@', {host}, ' EVENT ', \
         {schema}, '.', {name}, ' {to}'); END FOR; END"
    )
}
