//! SQL as text: where statements end, and which of them only read, or change one server alone.

pub mod compare;
pub mod database_name;
mod guard;
mod local;
pub mod piece;
pub mod session;
pub mod shell;
pub mod split;
pub mod values;

pub use guard::ensure_read_only;
pub use local::is_server_local;
pub use piece::Quoting;
pub use split::{SplitStatement, split_statements};
