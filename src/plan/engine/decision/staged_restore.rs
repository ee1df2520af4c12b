//! The steps of a staged restore, and their results.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The steps of a staged restore, followed by the steps of its abort. A staged restore loads the
/// dump into temporary staging databases, then swaps their tables with the live ones.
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
    #[serde(rename = "finish")]
    DropStagingAfterSuccess,
    /// During an abort, swaps the restored tables out and puts the original tables back.
    #[serde(rename = "swapBack")]
    SwapTablesBack,
    /// During an abort, dumps the tables that had been restored to a local file, because clients
    /// may have written to them.
    #[serde(rename = "saveReverted")]
    SaveRevertedTables,
    /// Drops the staging databases after an abort.
    #[serde(rename = "discard")]
    DropStagingAfterAbort,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStepResult {
    /// The step is complete. Holds remarks for the user.
    Done(Vec<String>),
    /// The step is complete, and the restore jumps to the given step, or ends if that is `None`. It
    /// jumps back if a new primary lacks the result of an earlier step. The second field holds
    /// remarks for the user.
    ContinueAtStep(Option<RestoreStep>, Vec<String>),
    /// The server rejected a statement in the dump file. Holds the error message.
    StatementRejected(String),
    /// A load in place has not begun, because a client wrote after the save. Holds that as a message.
    SaveOutdated(String),
    /// A revert has not begun, because it must load more saved tables. The journal has to say so first,
    /// or the next revert would spare half-loaded ones.
    WiderRevertNeeded(Option<Reach>),
}

impl RestoreStep {
    #[must_use]
    pub const fn swaps_tables(self) -> bool {
        matches!(self, Self::SwapTables | Self::SwapTablesBack)
    }

    /// Returns the restore step that normally follows this one, or `None` if this is the last.
    pub(crate) const fn successor(self) -> Option<Self> {
        match self {
            Self::LoadIntoStaging => Some(Self::SwapTables),
            Self::SwapTables => Some(Self::SaveReplacedTables),
            Self::SaveReplacedTables => Some(Self::AppendRows),
            Self::AppendRows => Some(Self::DropStagingAfterSuccess),
            Self::SwapTablesBack => Some(Self::SaveRevertedTables),
            Self::SaveRevertedTables => Some(Self::DropStagingAfterAbort),
            Self::DropStagingAfterSuccess | Self::DropStagingAfterAbort => None,
        }
    }
}

/// The names of all that a load can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach(pub(crate) BTreeSet<String>);
