//! How much a test run covers.

/// Each scope includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The main commands, once each.
    Main,
    /// The sweeps, each command once per topology and source, and each family of faults.
    Full,
    /// Every trial and every stored life.
    All,
}

impl Scope {
    /// The flag that selects it.
    #[must_use]
    pub const fn flag(self) -> Option<&'static str> {
        match self {
            Self::Main => None,
            Self::Full => Some("--full"),
            Self::All => Some("--all"),
        }
    }
}
