//! The items that the program's `main`, the tests in `tests/` and the benchmarks use. They are not
//! an interface, and change without notice.

pub mod cli {
    pub use crate::cli::command_groups::COMMAND_GROUPS;
    pub use crate::cli::manual::{MANUAL_PAGES, command_with_manual};
    pub use crate::flags::manual::{COMMON_EXITS, ManualPage};
}

pub mod output {
    pub use crate::output::crash::exit_on_panic;
    pub use crate::output::live::LiveScreen;
}
