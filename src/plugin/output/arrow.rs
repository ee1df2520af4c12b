//! A suggested command, as it is printed.

use std::fmt;
use std::ops::Deref;

use serde::Serialize;

use diagnose::report::command::NextCommand;

/// A command with its line for the user's shell. A document has only that line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(inline, description = ""))]
pub struct Arrow {
    #[serde(skip)]
    pub command: NextCommand,
    pub line: String,
}

impl Deref for Arrow {
    type Target = str;

    fn deref(&self) -> &str {
        &self.line
    }
}

impl fmt::Display for Arrow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line)
    }
}

#[must_use]
pub fn commands_of(arrows: &[Arrow]) -> Vec<NextCommand> {
    arrows.iter().map(|arrow| arrow.command.clone()).collect()
}

#[must_use]
pub fn lines_of(arrows: &[Arrow]) -> Vec<String> {
    arrows.iter().map(|arrow| arrow.line.clone()).collect()
}
