//! Which databases a backup contains.

use model::backup::Database;
use model::failure::Failure;
use sql::statement::database_name::{SCRATCH_DATABASE_PREFIX, is_builtin_database};

/// Selects the databases that the user names, or else all user databases.
///
/// # Errors
/// If a named database is missing or is a system database, or if there is none to back up.
pub fn select_databases(
    mut available: Vec<Database>,
    requested: &[String],
    pod: &str,
) -> Result<Vec<Database>, Failure> {
    available.retain(|database| !database.name.starts_with(SCRATCH_DATABASE_PREFIX));
    if let Some(missing) = requested
        .iter()
        .find(|name| !available.iter().any(|database| database.name == **name))
    {
        let names: Vec<&str> = available
            .iter()
            .map(|database| database.name.as_str())
            .filter(|name| !is_builtin_database(name))
            .collect();
        return Err(
            Failure::not_found(format!("{pod} has no database {missing}"))
                .with_hint(format!("its databases: {}", names.join(", "))),
        );
    }

    if let Some(system_database) = requested.iter().find(|name| is_builtin_database(name)) {
        let text = format!(
            "{system_database} belongs to the server: a dump of it would replace accounts and settings when it is restored"
        );
        return Err(Failure::refused(text));
    }

    let is_wanted = |database: &Database| {
        if requested.is_empty() {
            !is_builtin_database(&database.name)
        } else {
            requested.contains(&database.name)
        }
    };
    let wanted: Vec<Database> = available.into_iter().filter(is_wanted).collect();
    if wanted.is_empty() {
        return Err(Failure::other(format!(
            "{pod} has no database of users: there is nothing to back up"
        )));
    }

    Ok(wanted)
}
