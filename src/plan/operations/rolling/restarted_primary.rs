//! A primary that `restart` or `upgrade` replaces. Its configuration may start it read-only, and
//! the operation then makes it writable again, however it ends (safety E5).

use diagnose::replication::errant::find_replication_primary;
use diagnose::replication::roles::{replica_ahead_of_primary, restore_roles_arguments};
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{all_replicas_follow, replication_ring};
use model::names::Ordinal;

use diagnose::manager;

use crate::engine::checks::expected_topology::{ExpectedTopology, POD_STARTUP_TIMEOUT};
use crate::engine::checks::writable_replicas::is_competing_writer;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};

/// The server that was writable when a restart or upgrade began, and must be writable again after
/// its pod is replaced.
#[derive(Clone, Copy, Debug)]
pub struct RestartedPrimary(pub Ordinal);

impl RestartedPrimary {
    /// The primary to keep writable. `None`: no server accepted writes, or mariadb-operator makes
    /// it writable.
    pub(crate) fn from_topology(
        snapshot: &Snapshot,
        topology: ExpectedTopology,
        single_writer: Option<Ordinal>,
    ) -> Option<Self> {
        let ordinal = match topology {
            ExpectedTopology::Replication {
                primary,
                was_writable,
            } => was_writable.then_some(primary),
            _ => single_writer,
        };
        ordinal
            .filter(|_| !manager::operator_manages_replication_roles(snapshot))
            .map(Self)
    }

    /// Returns the plan's step that makes the primary writable after its restart. The plan always
    /// lists this step, because a changed ConfigMap could make the new pod start read-only.
    pub(crate) fn forecast_make_writable_step(self, snapshot: &Snapshot) -> Step {
        let pod = snapshot.pod_name(self.0);
        let step = Step::new(
            StepId::MakeWritable(self.0),
            format!("make {pod} writable again if it starts read-only"),
            Action::MakeWritable { ordinal: self.0 },
        );
        step.into_unconfirmed()
    }

    /// The step that makes the primary writable if it has restarted read-only and is still the
    /// primary. It also ends the replication that a start script has set up there.
    pub(crate) fn make_writable_step_if_needed(self, snapshot: &Snapshot) -> Option<Step> {
        let server = responding_server(snapshot, self.0)?;
        if self.is_stopping(snapshot) || self.reason_to_stay_read_only(snapshot).is_some() {
            return None;
        }

        let step = self.forecast_make_writable_step(snapshot);
        if self.replicates_from_own_replica(snapshot) {
            let pod = snapshot.pod_name(self.0);
            return Some(Step {
                description: (
                    format!("end the replication of {pod}"),
                    ", and make it writable again",
                )
                    .into(),
                action: Action::PromoteReplica {
                    ordinal: self.0,
                    semi_sync_to_apply: None,
                },
                ..step
            });
        }
        server.read_only.then_some(step)
    }

    /// Whether the primary replicates from itself or from one of its replicas. A start script that
    /// attaches every ordinal but the first causes that.
    fn replicates_from_own_replica(self, snapshot: &Snapshot) -> bool {
        replication_ring(snapshot).contains(&self.0)
    }

    /// Decides how an abort makes the restarted primary writable: it either waits for the server to
    /// start, or changes `read_only`. Returns `None` if there is nothing to do.
    pub(crate) fn plan_abort(self, snapshot: &Snapshot) -> Option<Decision> {
        if self.is_stopping_or_unresponsive(snapshot)
            && self.other_writable_server(snapshot).is_none()
        {
            let why = format!("the primary {} is restarting", snapshot.pod_name(self.0));
            return Some(wait_decision(why, POD_STARTUP_TIMEOUT));
        }
        self.make_writable_step_if_needed(snapshot)
            .map(|step| Decision::Done.with_steps_appended([step]))
    }

    /// The warning if the command ends before the server was seen to be writable.
    pub(crate) fn read_only_warning(self, snapshot: &Snapshot) -> Option<String> {
        let pod = snapshot.pod_name(self.0);
        if self.is_stopping_or_unresponsive(snapshot) {
            return Some(format!(
                "the primary {pod} is not back yet; if it starts read-only, `operation resume` makes it writable"
            ));
        }

        responding_server(snapshot, self.0).filter(|server| server.read_only)?;
        Some(match self.reason_to_stay_read_only(snapshot) {
            Some(obstacle) => format!("{pod} stays read-only, because {obstacle}"),
            None => format!("{pod} is read-only until `operation resume` makes it writable"),
        })
    }

    fn is_stopping(self, snapshot: &Snapshot) -> bool {
        let pod = member_pod(snapshot, self.0);
        pod.is_some_and(|pod| pod.deletion_timestamp.is_some())
    }

    fn is_stopping_or_unresponsive(self, snapshot: &Snapshot) -> bool {
        self.is_stopping(snapshot) || responding_server(snapshot, self.0).is_none()
    }

    /// Returns the reason, if any, why the restarted primary must not be made writable. Replicas
    /// that have not reconnected yet are no such reason, because reconnecting can take up to
    /// `MASTER_CONNECT_RETRY` (60 s by default).
    fn reason_to_stay_read_only(self, snapshot: &Snapshot) -> Option<String> {
        let has_source =
            responding_server(snapshot, self.0).is_some_and(|server| !server.channels.is_empty());
        let is_primary = snapshot.members.len() == 1
            || (find_replication_primary(snapshot) == Some(self.0)
                && all_replicas_follow(snapshot, self.0));

        if let Some(other_writer) = self.other_writable_server(snapshot) {
            Some(format!(
                "{} accepts writes",
                snapshot.pod_name(other_writer)
            ))
        } else if (has_source || !is_primary) && !self.replicates_from_own_replica(snapshot) {
            Some("it may not be the primary any more".to_owned())
        } else {
            let (replica, gtids) = replica_ahead_of_primary(snapshot, self.0)?;
            Some(format!(
                "it has lost {gtids}, which {} has",
                snapshot.pod_name(replica)
            ))
        }
    }

    /// A writable server other than the primary, if any. Replicas that are configured to be
    /// writable are ignored.
    fn other_writable_server(self, snapshot: &Snapshot) -> Option<Ordinal> {
        let mut members = snapshot.members.keys().copied();
        members.find(|other| *other != self.0 && is_competing_writer(snapshot, *other))
    }
}

/// Returns the ordinal of a standalone server. Returns `None` if the StatefulSet has several
/// servers, or if the server is known to be read-only.
pub(crate) fn writable_standalone_ordinal(
    snapshot: &Snapshot,
    topology: ExpectedTopology,
) -> Option<Ordinal> {
    let set = snapshot.target_workload();
    let ordinal = set.first_ordinal();
    let is_single = snapshot.desired_member_count() == 1
        && matches!(
            topology,
            ExpectedTopology::SingleServer | ExpectedTopology::UnknownWithServerDown { .. }
        );

    (is_single && responding_server(snapshot, ordinal).is_none_or(|server| !server.read_only))
        .then_some(ordinal)
}

/// The final remark about a primary that was already read-only before the operation. That may be
/// intended, for example during a migration, so it is not changed.
pub(crate) fn still_read_only_note(
    snapshot: &Snapshot,
    topology: ExpectedTopology,
) -> Option<String> {
    let ordinal = match topology {
        ExpectedTopology::Replication { primary, .. } => primary,
        ExpectedTopology::SingleServer => snapshot.target_workload().first_ordinal(),
        _ => return None,
    };
    responding_server(snapshot, ordinal).filter(|server| {
        server.read_only && !manager::operator_manages_replication_roles(snapshot)
    })?;

    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(ordinal);
    let command = if topology.primary().is_some() {
        restore_roles_arguments(snapshot, ordinal)
    } else {
        format!("sql {name} --on {pod} --write --execute 'SET GLOBAL read_only = OFF'")
    };
    Some(format!(
        "{pod} is read-only, as it was before, so no server accepts writes. To change that, run \
         `kubectl mariadb {command}`."
    ))
}
