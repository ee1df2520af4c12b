//! What clients are doing on a primary, as far as it matters for a switchover.

/// Client activity on a primary that can delay or disturb a switchover. Each entry is a description
/// for the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// Long statements that change data or tables, and tables under `LOCK TABLES … WRITE`: `SET
    /// GLOBAL read_only` would wait for them.
    pub read_only_blockers: Vec<String>,
    /// Transactions with changes that have been open for some seconds.
    pub open_transactions: Vec<String>,
    pub running_backups: Vec<String>,
    /// Why it is unknown whether a physical backup is running.
    pub backup_check_error: Option<String>,
    /// The scheduled events (`CREATE EVENT`) that are enabled.
    pub enabled_events: Vec<String>,
}
