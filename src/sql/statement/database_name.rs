//! What the name of a database says: whether it belongs to the server, to a restore or to users.

/// The databases that every server has, and that hold no user data.
const BUILTIN_DATABASES: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];

/// The name prefix of the temporary databases in which a restore works.
pub const SCRATCH_DATABASE_PREFIX: &str = "kubectl_mariadb_";

/// Whether a database belongs to the server, and not to users.
#[must_use]
pub fn is_builtin_database(database: &str) -> bool {
    BUILTIN_DATABASES
        .iter()
        .any(|builtin| builtin.eq_ignore_ascii_case(database))
}

/// Whether a schema name that a server lists can be a real database. The server also lists folders
/// in its data directory that it cannot have created, such as `lost+found`. It marks those with a
/// prefix, and rejects their names in statements.
#[must_use]
pub fn is_database_name(schema: &str) -> bool {
    !schema.starts_with("#mysql50#")
}
