//! One pod that is being deleted, and how its server ends.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::database_container;
use model::cluster::snapshot::{Member, Snapshot};
use model::kubernetes::{ContainerState, NodeReady, Pod};

/// The exit code of a killed process: 128 plus the number of SIGKILL.
const SIGKILL_EXIT_CODE: i32 = 137;

/// What was observed about the termination of one deleted pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodTermination {
    pub pod: String,
    pub uid: String,
    /// `deletionTimestamp`: the end of the pod's grace period, by the API server's clock.
    #[serde(rename = "deadline")]
    pub grace_period_end: Timestamp,
    /// The grace period with which the pod was deleted (`deletionGracePeriodSeconds`).
    #[serde(rename = "grace")]
    pub grace_seconds: u32,
    /// When the deletion was first observed, by the local clock.
    #[serde(rename = "since")]
    pub deletion_first_seen_at: Timestamp,
    /// How the pod's server exited. `None`: that was not observed.
    #[serde(default)]
    #[serde(rename = "end")]
    pub server_exit: Option<ServerContainerExit>,
    /// Whether to ignore this termination when estimating how long other pods take to stop. Set if
    /// the node did not respond, or if the pod was deleted with a custom grace period.
    #[serde(default)]
    #[serde(rename = "apart")]
    pub is_excluded_from_estimates: bool,
    #[serde(default)]
    #[serde(rename = "gone")]
    pub timing: Option<TerminationTiming>,
    /// The user knows that the pod exceeded its grace period, and has resumed the operation.
    #[serde(default)]
    #[serde(rename = "told")]
    pub is_grace_overrun_acknowledged: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerContainerExit {
    pub exit_code: i32,
    pub reason: String,
}

/// How long a deleted pod took to disappear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TerminationTiming {
    /// The seconds since the deletion was requested.
    #[serde(rename = "afterSeconds")]
    pub duration_seconds: i64,
    /// The pod still existed when its grace period ended.
    #[serde(rename = "late")]
    pub outlived_grace_period: bool,
}

impl PodTermination {
    /// Starts tracking the termination of a member's pod. Returns `None` if the pod is not being
    /// deleted, or has no server to stop.
    pub fn new(snapshot: &Snapshot, member: &Member) -> Option<Self> {
        let pod = member.pod.as_ref()?;
        let grace_period_end = pod.deletion_timestamp?;
        let grace_seconds = pod
            .deletion_grace_seconds
            .filter(|grace_seconds| *grace_seconds > 0)?;

        // A container that waits for its next start has no server to stop.
        let state = &database_container(snapshot, member)?.state;
        let has_server = matches!(
            state,
            ContainerState::Running { .. } | ContainerState::Terminated(_)
        );

        let (pod, uid, deletion_first_seen_at) =
            (pod.name.clone(), pod.uid.clone(), snapshot.taken_at);
        has_server.then_some(Self {
            pod,
            uid,
            grace_period_end,
            grace_seconds,
            deletion_first_seen_at,
            server_exit: None,
            is_excluded_from_estimates: false,
            timing: None,
            is_grace_overrun_acknowledged: false,
        })
    }

    /// Updates this record of a pod's termination from a newer snapshot of the cluster.
    pub(crate) fn update_from_snapshot(&mut self, snapshot: &Snapshot, member: &Member, pod: &Pod) {
        // The kubelet removes a pod that has ended with a grace period of 0.
        if let (Some(deadline), Some(grace_seconds)) = (
            pod.deletion_timestamp,
            pod.deletion_grace_seconds
                .filter(|grace_seconds| *grace_seconds > 0),
        ) {
            (self.grace_period_end, self.grace_seconds) = (deadline, grace_seconds);
        }

        let is_node_unresponsive = snapshot.objects.nodes.as_result().is_ok_and(|nodes| {
            let node = nodes
                .iter()
                .find(|node| Some(&node.name) == pod.node.as_ref());
            node.is_some_and(|node| node.readiness != NodeReady::Yes)
        });
        self.is_excluded_from_estimates |=
            pod.termination_grace_seconds != Some(self.grace_seconds) || is_node_unresponsive;

        if let Some(ContainerState::Terminated(end)) =
            database_container(snapshot, member).map(|container| &container.state)
        {
            self.server_exit = Some(ServerContainerExit {
                exit_code: end.exit_code,
                reason: end.reason.clone(),
            });
        }
    }

    /// Records that the pod no longer exists. `replacement` is the pod that replaced it.
    pub(crate) fn record_removal(&mut self, replacement: Option<&Pod>, observed_at: Timestamp) {
        let grace_seconds = i64::from(self.grace_seconds);
        let duration_seconds = match replacement {
            // Both are times of the API server, in whole seconds.
            Some(replacement) => {
                replacement.created_at.as_second()
                    - (self.grace_period_end.as_second() - grace_seconds)
            }
            // The local clock may differ from the API server's, so only the time elapsed on it
            // counts.
            None => observed_at.as_second() - self.deletion_first_seen_at.as_second(),
        };

        self.timing = Some(TerminationTiming {
            duration_seconds,
            outlived_grace_period: duration_seconds >= grace_seconds,
        });
    }

    /// Whether the server was killed at the end of its grace period, as far as was observed.
    pub(crate) fn has_exceeded_grace_period(&self) -> bool {
        let was_killed = |end: &ServerContainerExit| {
            end.exit_code == SIGKILL_EXIT_CODE && end.reason != "OOMKilled"
        };
        !self.is_excluded_from_estimates
            && self
                .timing
                .is_some_and(|timing| timing.outlived_grace_period)
            && self.server_exit.as_ref().is_none_or(was_killed)
    }

    /// Describes how the pod exceeded its grace period, as a phrase to put after the pod's name.
    pub(crate) fn describe_grace_period_overrun(&self) -> String {
        format!(
            "did not stop within its grace period of {} s",
            self.grace_seconds
        )
    }
}
