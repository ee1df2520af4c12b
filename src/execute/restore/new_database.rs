//! Removes a database that a reverted restore had created.

use std::time::Duration;

use tokio::time::sleep;

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::servers::server_choice::synced_members;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::{quote_name, quote_string};

use super::blockers::LOCK_ERROR_CODES;
use super::session::RestoreSession;

/// How long clients are watched. One that reconnects for each statement is rarely seen in a session.
const WATCH_TIME: Duration = Duration::from_secs(2);
const CREATIONS_QUERY: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS \
    WHERE VARIABLE_NAME = 'COM_CREATE_TABLE'";

/// No lock keeps a client from creating a table just before `DROP DATABASE`. So the database stays if
/// a session uses it, or if any client creates tables.
pub(super) async fn drop_unused_database(
    api: &Api,
    (snapshot, ordinal): (&Snapshot, Ordinal),
    session: &mut RestoreSession,
    name: &str,
) -> Result<(), ChangeFailure> {
    let members = synced_members(snapshot);
    if !members.is_empty() {
        session.execute("SET SESSION wsrep_sync_wait = 1").await?;
    }
    let mut others = Vec::new();
    for member in members.iter().filter(|it| **it != ordinal) {
        let mut other =
            RestoreSession::open_caught_up(api, &PodRef::for_member(snapshot, *member)).await?;
        others.push((is_unused_condition(&mut other, name).await?, other));
    }
    let mut is_unused = is_unused_condition(session, name).await?;
    sleep(WATCH_TIME).await;
    for (condition, other) in &mut others {
        if other.query_value(&format!("SELECT {condition}")).await? != "1" {
            "FALSE".clone_into(&mut is_unused);
        }
    }

    // A client could create a table while it waits. On Galera, it must not fail on one member alone.
    let no_wait = if members.is_empty() {
        "SET STATEMENT lock_wait_timeout = 0 FOR "
    } else {
        ""
    };
    let drop = format!("{no_wait}DROP DATABASE IF EXISTS {}", quote_name(name));
    let block = format!("BEGIN NOT ATOMIC IF {is_unused} THEN {drop}; END IF; END");
    match session.execute(&block).await {
        Err(ChangeFailure::SqlError { code, .. }) if LOCK_ERROR_CODES.contains(&code) => {}
        other => other?,
    }
    if session.read_database_options(name).await?.is_some() {
        session.side_notes.push(format!(
            "The new database {name} stays, because a client may be using it."
        ));
    }
    Ok(())
}

async fn is_unused_condition(
    session: &mut RestoreSession,
    name: &str,
) -> Result<String, ChangeFailure> {
    let creations = quote_string(&session.query_value(CREATIONS_QUERY).await?);
    let name = quote_string(name);
    Ok(format!(
        "NOT EXISTS (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = {name}) \
         AND NOT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST \
         WHERE DB = {name} AND ID <> CONNECTION_ID() AND USER <> 'system user') \
         AND ({CREATIONS_QUERY}) = {creations}"
    ))
}
