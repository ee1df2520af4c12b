//! Which databases a backup contains.

use crate::failure::{Failure, Kind};
use crate::model::backup::{Database, SCRATCH_PREFIX, is_own};

/// The databases that the user names, or all that belong to users.
///
/// # Errors
/// One is missing or belongs to the server, or there is none.
pub fn select_databases(
    mut all: Vec<Database>,
    named: &[String],
    pod: &str,
) -> Result<Vec<Database>, Failure> {
    all.retain(|database| !database.name.starts_with(SCRATCH_PREFIX));
    if let Some(missing) = named
        .iter()
        .find(|name| !all.iter().any(|database| database.name == **name))
    {
        let names: Vec<&str> = all
            .iter()
            .map(|database| database.name.as_str())
            .filter(|name| !is_own(name))
            .collect();
        return Err(
            Failure::new(Kind::NotFound, format!("{pod} has no database {missing}"))
                .hint(format!("its databases: {}", names.join(", "))),
        );
    }

    if let Some(own) = named.iter().find(|name| is_own(name)) {
        let text = format!(
            "{own} belongs to the server: a dump of it would replace accounts and settings when it is restored"
        );
        return Err(Failure::new(Kind::Refused, text));
    }

    let is_wanted = |database: &Database| {
        if named.is_empty() {
            !is_own(&database.name)
        } else {
            named.contains(&database.name)
        }
    };
    let wanted: Vec<Database> = all.into_iter().filter(is_wanted).collect();
    if wanted.is_empty() {
        return Err(Failure::new(
            Kind::Other,
            format!("{pod} has no database of users: there is nothing to back up"),
        ));
    }
    Ok(wanted)
}
