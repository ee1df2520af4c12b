//! Reads what keeps a server's views, programs and events from running.

use std::collections::{BTreeMap, BTreeSet};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use model::backup::recipe::PARSING_SQL;
use model::cluster::programs::{ServerPrograms, StoredProgram, has_definer};
use sql::dump::inventory::is_user_database;
use sql::dump::meaning::Account;
use sql::dump::portability::compares_text_variable;
use sql::quote::quote_string;

const ACCOUNTS_QUERY: &str = "SELECT CONCAT(User, '@', Host) FROM mysql.global_priv";

/// What runs as its definer.
const PROGRAMS_QUERY: &str = "SELECT 'event', EVENT_SCHEMA, EVENT_NAME, DEFINER \
    FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' \
    UNION ALL SELECT 'trigger', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER FROM information_schema.TRIGGERS \
    UNION ALL SELECT 'view', TABLE_SCHEMA, TABLE_NAME, DEFINER FROM information_schema.VIEWS \
    WHERE SECURITY_TYPE = 'DEFINER' AND TABLE_SCHEMA <> 'sys' \
    UNION ALL SELECT LOWER(ROUTINE_TYPE), ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER \
    FROM information_schema.ROUTINES WHERE SECURITY_TYPE = 'DEFINER'";

/// Each routine and trigger with the collation of its variables, its text parameters that have this
/// collation, and its body.
const BODIES_QUERY: &str = "SELECT 'trigger', TRIGGER_SCHEMA, TRIGGER_NAME, DATABASE_COLLATION, '', ACTION_STATEMENT \
    FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA NOT IN ('mysql', 'sys') \
    UNION ALL SELECT LOWER(ROUTINE_TYPE), ROUTINE_SCHEMA, ROUTINE_NAME, DATABASE_COLLATION, IFNULL(km_names, ''), ROUTINE_DEFINITION \
    FROM information_schema.ROUTINES km_r LEFT JOIN (SELECT SPECIFIC_SCHEMA km_s, SPECIFIC_NAME km_n, COLLATION_NAME km_c, GROUP_CONCAT(PARAMETER_NAME) km_names \
    FROM information_schema.PARAMETERS WHERE SPECIFIC_SCHEMA NOT IN ('mysql', 'sys') GROUP BY 1, 2, 3) km_p \
    ON (km_s, km_n, km_c) = (ROUTINE_SCHEMA, SPECIFIC_NAME, DATABASE_COLLATION) WHERE ROUTINE_SCHEMA NOT IN ('mysql', 'sys')";

async fn find_mixed_collations(
    connection: &mut SqlConnection,
    found: &mut ServerPrograms,
) -> Result<(), ChangeFailure> {
    let mut by_database: BTreeMap<String, Vec<(StoredProgram, String)>> = BTreeMap::new();
    for row in connection.execute(BODIES_QUERY).await? {
        if let Ok(
            [
                Some(kind),
                Some(database),
                Some(name),
                Some(collation),
                Some(parameters),
                Some(body),
            ],
        ) = <[_; 6]>::try_from(row)
            && compares_text_variable(&body, &Vec::from_iter(parameters.split_terminator(',')))
        {
            let programs = by_database.entry(database.clone()).or_default();
            programs.push((
                StoredProgram {
                    kind,
                    database,
                    name,
                },
                collation,
            ));
        }
    }

    for (database, programs) in by_database {
        // A binary collation wins over any other one.
        let query = format!(
            "SELECT COLLATION_NAME FROM information_schema.COLUMNS JOIN information_schema.TABLES km_t USING (TABLE_NAME) \
             WHERE COLUMNS.TABLE_SCHEMA = {name} AND km_t.TABLE_SCHEMA = {name} AND TABLE_TYPE <> 'VIEW' \
             AND COLLATION_NAME NOT LIKE '%bin' GROUP BY 1 ORDER BY COUNT(*) DESC",
            name = quote_string(&database)
        );
        let of_columns = Vec::from_iter(
            connection
                .execute(&query)
                .await?
                .into_iter()
                .flatten()
                .flatten(),
        );
        for (program, own) in programs {
            let usual = of_columns
                .first()
                .filter(|usual| usual.split('_').next() == own.split('_').next());
            if let Some(usual) =
                usual.filter(|_| !of_columns.contains(&own) && !own.ends_with("bin"))
            {
                let key = (database.clone(), usual.clone());
                found
                    .by_needed_collation
                    .entry(key)
                    .or_default()
                    .push(program);
            }
        }
    }
    Ok(())
}

/// The programs that the server cannot parse, in one database or in all. It asks as a dump does,
/// and leaves the session in `information_schema`.
///
/// # Errors
/// If the server cannot list its routines.
pub async fn find_unparsed(
    connection: &mut SqlConnection,
    database: Option<&str>,
) -> Result<Vec<StoredProgram>, ChangeFailure> {
    let condition = database.map_or("NOT IN ('mysql', 'sys')".to_owned(), |name| {
        format!("= {}", quote_string(name))
    });
    let selection = format!(
        "SELECT CONCAT('[', GROUP_CONCAT(JSON_QUOTE(SCHEMA_NAME)), ']'), TRUE INTO @databases, @lists_routines \
         FROM information_schema.SCHEMATA WHERE SCHEMA_NAME {condition}"
    );
    let plain_mode = "SET @own_mode = @@sql_mode, sql_mode = 0";
    // The client reads a request in the mode of the one before.
    connection.execute(plain_mode).await?;
    let parsing = PARSING_SQL.trim_end_matches([';', '\n']);
    let finding = "EXECUTE IMMEDIATE @find_unparsed";
    let statements = [&selection, "USE information_schema", parsing, finding];
    let results = connection.execute_all(&statements).await;
    connection
        .execute("SET SESSION sql_mode = @own_mode")
        .await?;
    let rows = results?.concat();
    let list = rows.last().and_then(|row| row.first()?.as_deref());
    serde_json::from_str(list.unwrap_or_default()).map_err(|_| {
        ChangeFailure::OutcomeUnknown("the list of programs is not readable".to_owned())
    })
}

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
    let mut found = ServerPrograms {
        unparsed: find_unparsed(connection, None).await?,
        ..ServerPrograms::default()
    };
    if programs.is_empty() {
        return Ok(found);
    }

    connection
        .read_ahead(&[BODIES_QUERY, ACCOUNTS_QUERY])
        .await?;
    find_mixed_collations(connection, &mut found).await?;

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
