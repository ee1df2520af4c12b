//! Reads the definers of a server's views and programs, and its enabled events.

use std::collections::BTreeSet;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use model::cluster::programs::{ServerPrograms, StoredProgram, has_definer};
use sql::dump::inventory::is_user_database;
use sql::dump::meaning::Account;

const ACCOUNTS_QUERY: &str = "SELECT CONCAT(User, '@', Host) FROM mysql.global_priv";

/// What runs as its definer.
const PROGRAMS_QUERY: &str = "SELECT 'event', EVENT_SCHEMA, EVENT_NAME, DEFINER \
    FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' \
    UNION ALL SELECT 'trigger', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER FROM information_schema.TRIGGERS \
    UNION ALL SELECT 'view', TABLE_SCHEMA, TABLE_NAME, DEFINER FROM information_schema.VIEWS \
    WHERE SECURITY_TYPE = 'DEFINER' AND TABLE_SCHEMA <> 'sys' \
    UNION ALL SELECT LOWER(ROUTINE_TYPE), ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER \
    FROM information_schema.ROUTINES WHERE SECURITY_TYPE = 'DEFINER'";

fn parse_account(text: &str) -> Account {
    let (user, host) = text.rsplit_once('@').unwrap_or((text, ""));
    Account {
        user: user.to_owned(),
        host: host.to_lowercase(),
    }
}

pub(crate) async fn query_programs(
    connection: &mut SqlConnection,
) -> Result<ServerPrograms, ChangeFailure> {
    let rows = connection.execute(PROGRAMS_QUERY).await?;
    let programs = Vec::from_iter(rows.into_iter().filter_map(|row| {
        let [kind, database, name, definer] = row.try_into().ok()?;
        let database = database.filter(|database| is_user_database(database))?;
        Some((
            StoredProgram {
                kind: kind?,
                database,
                name: name?,
            },
            parse_account(&definer?),
        ))
    }));
    let mut found = ServerPrograms::default();
    if programs.is_empty() {
        return Ok(found);
    }

    let names = connection
        .execute(ACCOUNTS_QUERY)
        .await?
        .into_iter()
        .flatten()
        .flatten();
    let accounts = BTreeSet::from_iter(names.map(|name| parse_account(&name)));
    for (program, definer) in programs {
        if program.kind == "event" {
            found.enabled_events.push(program.clone());
        }
        // Triggers of very old servers have none.
        if !definer.user.is_empty() && !has_definer(&accounts, &definer) {
            found
                .by_missing_definer
                .entry(definer)
                .or_default()
                .push(program);
        }
    }
    Ok(found)
}
