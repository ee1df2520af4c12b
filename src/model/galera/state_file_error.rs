//! What can be wrong with the text of `grastate.dat` and `gvwstate.dat`.

use super::gvwstate::PRIMARY_VIEW_TYPE;
use super::position::InvalidPosition;

/// Why a Galera state file cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateFileError {
    #[error("it has no `{key}:` line")]
    MissingLine { key: &'static str },
    #[error("the line `{0}` ends too early")]
    TruncatedLine(String),
    #[error(transparent)]
    InvalidPosition(#[from] InvalidPosition),
    #[error("safe_to_bootstrap is `{0}`, not 0 or 1")]
    InvalidSafeToBootstrap(String),
    #[error("the view is of type {0}, not {PRIMARY_VIEW_TYPE} (Primary)")]
    NonPrimaryView(String),
    #[error("`{0}` is no view number")]
    InvalidViewNumber(String),
    #[error("`{0}` is no segment")]
    InvalidSegment(String),
}
