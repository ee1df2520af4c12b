//! The one recipe of a logical backup. The plugin sends it to a pod, and a schedule's Job mounts it.
//! `recipe/dump.sh` describes how it is called.

pub const DUMP_SCRIPT: &str = concat!(
    include_str!("recipe/dump.sh"),
    include_str!("recipe/plan.sh"),
    include_str!("recipe/definitions.sh"),
    include_str!("recipe/rows.sh"),
);

/// One statement that defines `@find_unparsed`, which `doctor` also runs.
pub const PARSING_SQL: &str = include_str!("recipe/parsing.sql");

/// The name and the text of each SQL file that the script runs.
pub const SQL_FILES: [(&str, &str); 8] = [
    ("accounts.sql", include_str!("recipe/accounts.sql")),
    ("corrections.sql", include_str!("recipe/corrections.sql")),
    ("digest.sql", include_str!("recipe/digest.sql")),
    ("parsing.sql", PARSING_SQL),
    ("plan.sql", include_str!("recipe/plan.sql")),
    ("rows.sql", include_str!("recipe/rows.sql")),
    ("stored_text.sql", include_str!("recipe/stored_text.sql")),
    ("yield.sql", include_str!("recipe/yield.sql")),
];

/// How often a dump is begun if schema changes disturb it. `create.sh` of a schedule has the same number.
pub const MAX_ATTEMPTS: u32 = 4;
