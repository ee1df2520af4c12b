//! What an account that may not read the database `mysql` can do with the other databases.

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use sql::quote::quote_string;

/// Without one of these, a dump lacks objects, and may not even report an error.
pub(super) const DUMP_PRIVILEGES: &[&str] = &["SELECT", "SHOW VIEW", "TRIGGER", "EVENT", "EXECUTE"];
const LOAD_PRIVILEGES: &[&str] = &[
    "CREATE",
    "DROP",
    "ALTER",
    "INSERT",
    "LOCK TABLES",
    "CREATE VIEW",
    "CREATE ROUTINE",
];

/// Those of `required` that the account itself does not have on the whole of `database`.
pub(super) async fn missing_privileges(
    connection: &mut SqlConnection,
    database: &str,
    required: &[&'static str],
) -> Result<Vec<&'static str>, ChangeFailure> {
    let query = format!(
        "SELECT PRIVILEGE_TYPE FROM information_schema.USER_PRIVILEGES UNION SELECT PRIVILEGE_TYPE \
         FROM information_schema.SCHEMA_PRIVILEGES WHERE BINARY {} LIKE TABLE_SCHEMA",
        quote_string(database)
    );
    let granted = connection.execute(&query).await?.concat();
    let is_missing = |name: &&str| !granted.iter().flatten().any(|it| it == name);
    Ok(required.iter().copied().filter(is_missing).collect())
}

/// Why the account cannot replace `database`, or could not bring it back after a failure.
pub async fn obstacles_to_replacing(
    connection: &mut SqlConnection,
    database: &str,
) -> Result<Vec<String>, ChangeFailure> {
    let required = [DUMP_PRIVILEGES, LOAD_PRIVILEGES].concat();
    let missing = missing_privileges(connection, database, &required).await?;
    if !missing.is_empty() {
        return Ok(vec![format!(
            "it lacks {} on {database}",
            missing.join(", ")
        )]);
    }

    let mut obstacles = Vec::new();
    for (table, kind) in [
        ("VIEWS", "TABLE"),
        ("ROUTINES", "ROUTINE"),
        ("TRIGGERS", "TRIGGER"),
        ("EVENTS", "EVENT"),
    ] {
        let query = format!(
            "SELECT {kind}_NAME FROM information_schema.{table} \
             WHERE {kind}_SCHEMA = {} AND BINARY DEFINER <> CURRENT_USER() LIMIT 3",
            quote_string(database)
        );
        for name in connection
            .execute(&query)
            .await?
            .concat()
            .into_iter()
            .flatten()
        {
            obstacles.push(format!(
                "it could not create {database}.{name} again, which has another definer"
            ));
        }
    }
    Ok(obstacles)
}
