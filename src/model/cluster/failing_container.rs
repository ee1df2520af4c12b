//! What the log of a failing container shows.

use crate::containers::start_failure::StartFailure;
use crate::fact::Fact;
use crate::passwords::ValueOrigin;
use crate::replication::logged_error::LoggedReplicationError;

/// A container that should be running but is not, or whose last start failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingContainer {
    pub pod: String,
    pub container: String,
    /// The Job that created the pod. `None` if the pod belongs to the StatefulSet.
    pub job: Option<String>,
    /// The login that the server kept denying before it ended.
    pub denied_login: Option<crate::passwords::denied_login::DeniedLogin>,
    /// Why the container failed, according to the end of its log. `None` if no line there shows the
    /// cause.
    pub failure: Fact<Option<StartFailure>>,
    /// The error at which replication had stopped when the server was shut down.
    pub replication_error: Option<LoggedReplicationError>,
    /// The first variable of the container that its error names.
    pub named_variable: Option<NamedVariable>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedVariable {
    pub name: String,
    pub origin: ValueOrigin,
    /// Whether it is known to be empty, and the error demands it. A script may only mention one.
    pub lacks_value: bool,
}

impl NamedVariable {
    #[must_use]
    pub fn is_demanded_by(line: &str) -> bool {
        let line = line.to_ascii_lowercase();
        [
            "is empty", "required", "must ", "unbound", "missing", "need",
        ]
        .iter()
        .any(|it| line.contains(it))
            && !line.contains("skip")
    }

    /// The words of a line that are spelled like the name of a variable.
    pub fn names_in(line: &str) -> impl Iterator<Item = &str> {
        let words = line.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        words.filter(|word| {
            word.starts_with(|it: char| it.is_ascii_uppercase())
                && word.contains('_')
                && !word.contains(|it: char| it.is_ascii_lowercase())
        })
    }
}
