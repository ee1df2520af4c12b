//! How a user names a table.

/// The error for a command-line argument that is not of the form `DB.TABLE`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write DB.TABLE, with backquotes around a name that contains a dot")]
pub struct InvalidTableName;

/// Parses `DB.TABLE`, such as `shop.orders`. A name that contains a dot is written in backquotes.
pub fn parse_table(text: &str) -> Result<(String, String), InvalidTableName> {
    let parts = match text.strip_prefix('`') {
        Some(quoted) => quoted.split_once("`."),
        None => text.split_once('.'),
    };
    match parts.map(|(database, table)| (database, table.trim_matches('`'))) {
        Some((database, table)) if !database.is_empty() && !table.is_empty() => {
            Ok((database.to_owned(), table.to_owned()))
        }
        _ => Err(InvalidTableName),
    }
}
