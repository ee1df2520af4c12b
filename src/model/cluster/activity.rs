//! What clients are doing on a primary, as far as it matters for a switchover.

/// Client activity on a primary that can delay or disturb a switchover. Each entry is a description
/// for the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrimaryClientActivity {
    /// The activity that `SET GLOBAL read_only` would have to wait for: long statements that change
    /// data or tables, and `LOCK TABLES … WRITE`.
    pub read_only_blockers: Vec<String>,
    /// Transactions with changes that have been open for some seconds.
    pub open_transactions: Vec<String>,
    pub running_backups: Vec<String>,
    /// The error that prevented the check for a running physical backup, if any.
    pub backup_check_error: Option<String>,
    /// The scheduled events (`CREATE EVENT`) that are enabled.
    pub enabled_events: Vec<String>,
}

/// The scheduled events that a replica has from its primary. It shows all of them as disabled, so
/// it is unknown which ones were enabled there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicatedEvents {
    /// The events, as `SCHEMA.NAME`.
    pub names: Vec<String>,
    /// Whether the replica's own `event_scheduler` is ON.
    pub is_scheduler_on: bool,
}
