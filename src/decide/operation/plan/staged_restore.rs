//! The steps of a staged restore, and their results.

use serde::{Deserialize, Serialize};

/// The steps of a staged restore and of its abort, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreStep {
    /// Loads the dump into the staging databases.
    Stage,
    /// Exchanges the tables, and creates programs and accounts.
    Swap,
    /// Dumps what was replaced to a local file.
    SaveReplaced,
    /// Adds rows to tables that the cluster keeps.
    Append,
    /// Drops the scratch databases after a restore.
    Finish,
    /// Reverts the swap.
    SwapBack,
    /// Dumps the restored tables after the swap was reverted, because clients may have written to
    /// them.
    SaveReverted,
    /// Drops the scratch databases after an abort.
    Discard,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStepResult {
    /// The step is complete. Holds remarks for the user.
    Done(Vec<String>),
    /// The step is complete, but the next one is not the usual one: it is an earlier one that a new
    /// primary lacks, a later one, or none. Also holds remarks for the user.
    ContinueAt(Option<RestoreStep>, Vec<String>),
    /// The server has rejected a statement of the file.
    Rejected(String),
}

impl RestoreStep {
    /// The step that usually follows. `None`: this is the last one.
    pub const fn successor(self) -> Option<Self> {
        match self {
            Self::Stage => Some(Self::Swap),
            Self::Swap => Some(Self::SaveReplaced),
            Self::SaveReplaced => Some(Self::Append),
            Self::Append => Some(Self::Finish),
            Self::SwapBack => Some(Self::SaveReverted),
            Self::SaveReverted => Some(Self::Discard),
            Self::Finish | Self::Discard => None,
        }
    }
}
