//! What the log of a failing container shows.

use crate::containers::start_failure::StartFailure;
use crate::fact::Fact;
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
}
