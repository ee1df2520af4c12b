//! The steps of a staged restore, and their results.

use serde::{Deserialize, Serialize};

/// The steps of a staged restore and of its abort, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreStep {
    /// Loads the dump into the staging databases.
    #[serde(rename = "stage")]
    LoadIntoStaging,
    /// Swaps the staged tables with the live ones, and creates the stored programs and user
    /// accounts.
    #[serde(rename = "swap")]
    SwapTables,
    /// Dumps the tables that the restore replaced to a local file.
    #[serde(rename = "saveReplaced")]
    SaveReplacedTables,
    /// Inserts the dump's rows into the tables that the restore does not replace.
    #[serde(rename = "append")]
    AppendRows,
    /// Drops the staging databases after a successful restore.
    Finish,
    /// Reverts the swap.
    SwapBack,
    /// During an abort, dumps the tables that had been restored to a local file, because clients
    /// may have written to them.
    #[serde(rename = "saveReverted")]
    SaveRevertedTables,
    /// Drops the staging databases after an abort.
    #[serde(rename = "discard")]
    DiscardStaging,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStepResult {
    /// The step is complete. Holds remarks for the user.
    Done(Vec<String>),
    /// The step is complete, and the restore jumps to the given step, or ends if that is `None`. It
    /// jumps back if a new primary lacks the result of an earlier step. The second field holds
    /// remarks for the user.
    ContinueAt(Option<RestoreStep>, Vec<String>),
    /// The server has rejected a statement of the file.
    Rejected(String),
}

impl RestoreStep {
    /// The step that usually follows. `None`: this is the last one.
    pub const fn successor(self) -> Option<Self> {
        match self {
            Self::LoadIntoStaging => Some(Self::SwapTables),
            Self::SwapTables => Some(Self::SaveReplacedTables),
            Self::SaveReplacedTables => Some(Self::AppendRows),
            Self::AppendRows => Some(Self::Finish),
            Self::SwapBack => Some(Self::SaveRevertedTables),
            Self::SaveRevertedTables => Some(Self::DiscardStaging),
            Self::Finish | Self::DiscardStaging => None,
        }
    }
}
