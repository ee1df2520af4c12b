//! The accounts that a logical backup contains. `accounts.sql` of the recipe selects them.

/// Which accounts a dump contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AccountScope {
    #[default]
    None,
    All,
    /// The accounts that have a grant on the dumped databases, or that define objects in them.
    RelatedToDatabases,
}

impl AccountScope {
    #[must_use]
    pub const fn recipe_word(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::All => "all",
            Self::RelatedToDatabases => "related",
        }
    }

    /// Chooses which accounts to dump: those related to `databases`, or all accounts if the user
    /// named no database.
    #[must_use]
    pub const fn for_databases(databases: &[String]) -> Self {
        if databases.is_empty() {
            Self::All
        } else {
            Self::RelatedToDatabases
        }
    }
}
