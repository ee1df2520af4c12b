//! What clients are doing on a primary, as far as it matters for a switchover.

/// Each entry is a description for the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// Long statements that change data or tables, and tables under `LOCK TABLES … WRITE`: `SET GLOBAL read_only` would wait for them.
    pub blockers: Vec<String>,
    /// Transactions with changes that have been open for some seconds.
    pub transactions: Vec<String>,
    pub backups: Vec<String>,
    /// Why it is unknown whether a physical backup is running.
    pub backups_unknown: Option<String>,
    /// Scheduled events that are enabled.
    pub events: Vec<String>,
}
