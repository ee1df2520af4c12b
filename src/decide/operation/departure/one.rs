//! One pod that is being deleted, and how its server ends.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::exit::database;
use crate::model::kubernetes::{ContainerState, NodeReady, Pod};
use crate::model::snapshot::{Member, Snapshot};

/// The exit code of a killed process: 128 and the number of SIGKILL.
const KILLED: i32 = 137;

/// A pod that is being deleted, or was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Departure {
    pub pod: String,
    pub uid: String,
    /// `deletionTimestamp`: the end of its grace period, by the clock of the API server.
    pub deadline: Timestamp,
    /// `deletionGracePeriodSeconds`.
    pub grace: u32,
    /// When its deletion was first seen, by the local clock.
    pub since: Timestamp,
    /// How its server ended. `None`: that was not seen.
    #[serde(default)]
    pub end: Option<ServerEnd>,
    /// It shows nothing about the next ones: its node did not respond, or it was deleted with another grace period than its own.
    #[serde(default)]
    pub apart: bool,
    #[serde(default)]
    pub gone: Option<Gone>,
    /// The user knows that it exceeded its grace period, and has resumed the operation.
    #[serde(default)]
    pub told: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerEnd {
    pub exit_code: i32,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gone {
    /// Since its deletion was requested.
    pub after_seconds: i64,
    /// It still existed when its grace period ended.
    pub late: bool,
}

impl Departure {
    /// `None`: it is not being deleted, or no server runs in it.
    pub(super) fn new(seen: &Snapshot, member: &Member) -> Option<Self> {
        let pod = member.pod.as_ref()?;
        let (deadline, grace) = (
            pod.deletion?,
            pod.deletion_grace.filter(|grace| *grace > 0)?,
        );
        // A container that waits for its next start has no server to stop.
        let state = &database(seen, member)?.state;
        let ran = matches!(
            state,
            ContainerState::Running { .. } | ContainerState::Terminated(_)
        );
        let (pod, uid, since) = (pod.name.clone(), pod.uid.clone(), seen.taken);
        ran.then_some(Self {
            pod,
            uid,
            deadline,
            grace,
            since,
            end: None,
            apart: false,
            gone: None,
            told: false,
        })
    }

    /// Adds what another check shows.
    pub(super) fn observed_at(&mut self, seen: &Snapshot, member: &Member, pod: &Pod) {
        // The kubelet removes a pod that has ended with a grace period of 0.
        if let (Some(deadline), Some(grace)) =
            (pod.deletion, pod.deletion_grace.filter(|grace| *grace > 0))
        {
            (self.deadline, self.grace) = (deadline, grace);
        }
        let unresponsive = |pod: &Pod| {
            let nodes = seen.objects.nodes.known().ok()?;
            let node = nodes
                .iter()
                .find(|node| Some(&node.name) == pod.node.as_ref())?;
            (node.ready != NodeReady::Yes).then_some(())
        };
        self.apart |= pod.grace != Some(self.grace) || unresponsive(pod).is_some();
        if let Some(ContainerState::Terminated(end)) =
            database(seen, member).map(|container| &container.state)
        {
            self.end = Some(ServerEnd {
                exit_code: end.exit_code,
                reason: end.reason.clone(),
            });
        }
    }

    /// It does not exist any more. `next`: the pod that replaced it.
    pub(super) fn left(&mut self, next: Option<&Pod>, taken: Timestamp) {
        let grace = i64::from(self.grace);
        let after_seconds = match next {
            // Both are times of the API server, in whole seconds.
            Some(next) => next.created.as_second() - (self.deadline.as_second() - grace),
            // The local clock may differ from the API server's: only the time that has passed on it counts.
            None => taken.as_second() - self.since.as_second(),
        };
        self.gone = Some(Gone {
            after_seconds,
            late: after_seconds >= grace,
        });
    }

    /// Whether it was killed at the end of its grace period, as far as was seen.
    pub(super) fn outstayed(&self) -> bool {
        let killed = |end: &ServerEnd| end.exit_code == KILLED && end.reason != "OOMKilled";
        !self.apart
            && self.gone.is_some_and(|gone| gone.late)
            && self.end.as_ref().is_none_or(killed)
    }

    /// In words that follow the name of the pod.
    pub(super) fn told(&self) -> String {
        format!("did not stop within its grace period of {} s", self.grace)
    }
}
