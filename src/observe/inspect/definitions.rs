//! Reads the definition of each object of a server, to try it on another version.

use std::collections::BTreeSet;

use api::sql::connection::{SqlConnection, name_columns};
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::upgrade_check::{Definitions, Subject, TriedSql};
use sql::dump::inventory::is_user_database;
use sql::quote::{quote_name, quote_qualified_name, quote_string};

/// The kind, the database and the name of each object. Tables of other servers are left out, because
/// their creation may connect there.
const OBJECTS_QUERY: &str = "SELECT 1, 'DATABASE', SCHEMA_NAME, '' FROM information_schema.SCHEMATA \
    UNION ALL SELECT CASE TABLE_TYPE WHEN 'SEQUENCE' THEN 2 WHEN 'VIEW' THEN 5 ELSE 3 END, IF(TABLE_TYPE = 'VIEW', 'VIEW', 'TABLE'), \
    TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') \
    AND IFNULL(ENGINE, '') NOT IN ('FEDERATED', 'SPIDER', 'CONNECT', 'S3', 'SPHINX') \
    UNION ALL SELECT 4, ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME FROM information_schema.ROUTINES \
    UNION ALL SELECT 6, 'TRIGGER', TRIGGER_SCHEMA, TRIGGER_NAME FROM information_schema.TRIGGERS \
    UNION ALL SELECT 7, 'EVENT', EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS ORDER BY 1, 2, 3, 4";
/// Those that accounts and definitions can depend on.
const PLUGINS_QUERY: &str = "SELECT PLUGIN_NAME, PLUGIN_LIBRARY FROM information_schema.PLUGINS WHERE PLUGIN_LIBRARY IS NOT NULL \
    AND PLUGIN_STATUS = 'ACTIVE' AND PLUGIN_TYPE IN ('AUTHENTICATION', 'DATA TYPE', 'FUNCTION', 'STORAGE ENGINE') \
    AND PLUGIN_NAME NOT IN ('FEDERATED', 'SPIDER', 'CONNECT', 'S3', 'SPHINX')";
/// Roles come first. Every server has the accounts that are left out.
const ACCOUNTS_QUERY: &str = "SELECT User, Host FROM mysql.global_priv WHERE User NOT IN ('', 'PUBLIC', 'mariadb.sys', 'mysql') \
    AND (User, Host) <> ('root', 'localhost') ORDER BY Host <> '', 1, 2";
const SESSION_SETUP_SQL: &str =
    "SET SESSION sql_mode = '', sql_quote_show_create = 1, lock_wait_timeout = 5";

/// Without any object in a database of users, it returns nothing.
pub async fn read_definitions(api: &Api, pod: &PodRef) -> Result<Definitions, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let mut objects = connection.query_texts::<4>(OBJECTS_QUERY).await?;
    objects.retain(|[_, _, database, _]| is_user_database(database));
    if objects.is_empty() {
        connection.close();
        return Ok(Definitions::default());
    }

    connection.execute(SESSION_SETUP_SQL).await?;
    // If that needs a privilege, the log only gets longer.
    connection
        .execute("SET SESSION slow_query_log = OFF")
        .await
        .ok();
    let settings = "SELECT @@global.sql_mode, @@lower_case_table_names";
    let [sql_mode, lower_case_table_names] = (connection.query_texts(settings).await?.pop())
        .ok_or_else(|| ChangeFailure::OutcomeUnknown("its settings are not readable".to_owned()))?;
    let mut definitions = Definitions {
        sql_mode,
        lower_case_table_names,
        functions: read_functions(&mut connection).await?,
        ..Definitions::default()
    };

    for [name, library] in connection.query_texts(PLUGINS_QUERY).await? {
        let text = format!(
            "INSTALL PLUGIN IF NOT EXISTS {} SONAME {}",
            quote_name(&name),
            quote_string(&library)
        );
        definitions
            .tried
            .push(tried_definition(("plugin", &name), "", text));
    }
    // Definers come before their programs, and grants after their objects.
    let (accounts, grants) = read_accounts(&mut connection, &mut definitions.unread).await?;
    definitions.tried.extend(accounts);
    add_objects(&mut connection, &objects, &mut definitions).await?;
    definitions.tried.extend(grants);
    connection.close();
    Ok(definitions)
}

/// The built-in functions, in capitals. A server before 10.6 lists none.
pub async fn read_functions(
    connection: &mut SqlConnection,
) -> Result<BTreeSet<String>, ChangeFailure> {
    let query = "SELECT UPPER(`FUNCTION`) FROM information_schema.SQL_FUNCTIONS";
    match connection.query_texts(query).await {
        Err(ChangeFailure::SqlError { .. }) => Ok(BTreeSet::new()),
        rows => Ok(rows?.into_iter().map(|[name]| name).collect()),
    }
}

async fn add_objects(
    connection: &mut SqlConnection,
    objects: &[[String; 4]],
    definitions: &mut Definitions,
) -> Result<(), ChangeFailure> {
    let query = |[_, kind, database, name]: &[String; 4]| match &**kind {
        "DATABASE" => format!(
            "SHOW CREATE DATABASE IF NOT EXISTS {}",
            quote_name(database)
        ),
        _ => format!(
            "SHOW CREATE {kind} {}",
            quote_qualified_name(database, name)
        ),
    };
    let results = connection
        .try_each(&Vec::from_iter(objects.iter().map(query)))
        .await?;
    for ([_, kind, database, name], result) in objects.iter().zip(results) {
        let (name, used) = match &**kind {
            "DATABASE" => (database.clone(), ""),
            _ => (format!("{database}.{name}"), &**database),
        };
        let (kind, row) = (
            kind.to_lowercase(),
            name_columns(result.unwrap_or_default())
                .pop()
                .unwrap_or_default(),
        );
        let is_text =
            |column: &str| column.starts_with("Create ") || column == "SQL Original Statement";
        match row
            .iter()
            .find(|it| is_text(it.0))
            .and_then(|it| it.1.clone())
        {
            None => definitions.unread.push(format!("{kind} {name}")),
            Some(text) => {
                let mut tried = tried_definition((&kind, &name), used, text);
                tried.sql_mode = row
                    .get("sql_mode")
                    .cloned()
                    .flatten()
                    .unwrap_or(tried.sql_mode);
                definitions.tried.push(tried);
            }
        }
    }
    Ok(())
}

/// Returns their creations and their grants. Only an administrator sees any.
async fn read_accounts(
    connection: &mut SqlConnection,
    unread: &mut Vec<String>,
) -> Result<(Vec<TriedSql>, Vec<TriedSql>), ChangeFailure> {
    let accounts = match connection.query_texts::<2>(ACCOUNTS_QUERY).await {
        Err(error) if error.is_missing_privilege() => Vec::new(),
        rows => rows?,
    };
    let queries = accounts.iter().flat_map(|[user, host]| {
        let user = quote_name(user);
        if host.is_empty() {
            let creation = quote_string(&format!("CREATE ROLE {user}"));
            return [
                format!("SELECT {creation} AS km_creation"),
                format!("SHOW GRANTS FOR {user}"),
            ];
        }
        ["SHOW CREATE USER", "SHOW GRANTS FOR"]
            .map(|it| format!("{it} {user}@{}", quote_name(host)))
    });
    let mut results = connection
        .try_each(&Vec::from_iter(queries))
        .await?
        .into_iter();
    let (mut creations, mut grants) = (Vec::new(), Vec::new());
    for [user, host] in &accounts {
        let name = format!("{user}@{host}");
        for list in [&mut creations, &mut grants] {
            let (_, rows) = results.next().and_then(Result::ok).unwrap_or_default();
            let account = format!("account {name}");
            if rows.is_empty() && !unread.contains(&account) {
                unread.push(account);
            }
            let texts = rows.into_iter().flatten().flatten();
            // The account of a temporary server may not grant that.
            let texts = texts.filter(|it| !it.starts_with("GRANT PROXY"));
            list.extend(texts.map(|text| {
                let text = text.replacen("CREATE USER", "CREATE OR REPLACE USER", 1);
                tried_definition(("account", name.trim_end_matches('@')), "", text)
            }));
        }
    }
    Ok((creations, grants))
}

fn tried_definition((kind, name): (&str, &str), database: &str, text: String) -> TriedSql {
    TriedSql {
        subject: Subject::Definition {
            kind: kind.to_owned(),
            name: name.to_owned(),
        },
        database: database.to_owned(),
        sql_mode: "NO_ENGINE_SUBSTITUTION".to_owned(),
        text,
    }
}
