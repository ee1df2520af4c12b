//! SQL as text: where statements end, and which of them only read, or change one server alone.

pub mod compare;
pub mod guard;
pub mod local;
pub mod piece;
pub mod shell;
pub mod split;

pub use guard::{Unfit, only_reads};
pub use local::only_configures;
pub use piece::Quoting;
pub use split::{Problem, Split, Statement, split};

/// A string literal, for a session in which `\` escapes characters.
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
