//! A primary that `restart` or `upgrade` replaces. Its configuration may start it read-only, and
//! the operation then makes it writable again, however it ends (safety E5).

use crate::decide::errant::primary_of_set;
use crate::decide::verdict::lost_by_primary;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::all_chains_end_in;

use super::action::Action;
use super::formation::{BACK, Formation, server};
use super::gates::wait;
use super::manager;
use super::plan::{Decision, Step};
use super::writable::starts_writable;

/// The server that accepted the writes when the operation began.
#[derive(Clone, Copy, Debug)]
pub struct RestartedPrimary(pub Ordinal);

impl RestartedPrimary {
    /// `None`: there was no such server, or mariadb-operator makes it writable.
    pub fn of(
        seen: &Snapshot,
        formation: Formation,
        single_writer: Option<Ordinal>,
    ) -> Option<Self> {
        let ordinal = match formation {
            Formation::Replication { primary, writable } => writable.then_some(primary),
            _ => single_writer,
        };
        ordinal.filter(|_| !manager::sets_roles(seen)).map(Self)
    }

    /// The step as a plan shows it. It is always listed: the configuration of the next pod may come
    /// from a ConfigMap that has changed, so the running pod does not show whether it is needed.
    pub fn forecast(self, seen: &Snapshot) -> Step {
        let pod = seen.pod_name(self.0);
        let step = Step::new(
            format!("open {pod}"),
            format!("make {pod} writable again if it starts read-only"),
            Action::MakeWritable { ordinal: self.0 },
        );
        Step {
            unasked: true,
            ..step
        }
    }

    /// The step, if the server is back, is read-only, and is still the primary.
    pub fn correction(self, seen: &Snapshot) -> Option<Step> {
        let is_read_only = server(seen, self.0).is_some_and(|server| server.read_only);
        (is_read_only && !self.is_stopping(seen) && self.obstacle(seen).is_none())
            .then(|| self.forecast(seen))
    }

    /// What an abort has to do, or to wait for. `None`: nothing.
    pub fn plan_abort(self, seen: &Snapshot) -> Option<Decision> {
        if self.is_starting(seen) && self.writable_rival(seen).is_none() {
            let why = format!("the primary {} is restarting", seen.pod_name(self.0));
            return Some(wait(why, BACK));
        }
        self.correction(seen)
            .map(|step| Decision::Done.then([step]))
    }

    /// The warning if the command ends before the server was seen to be writable.
    pub fn warning(self, seen: &Snapshot) -> Option<String> {
        let pod = seen.pod_name(self.0);
        if self.is_starting(seen) {
            return Some(format!(
                "the primary {pod} is not back yet; if it starts read-only, `operation resume` makes it writable"
            ));
        }

        server(seen, self.0).filter(|server| server.read_only)?;
        Some(match self.obstacle(seen) {
            Some(obstacle) => format!("{pod} stays read-only, because {obstacle}"),
            None => format!("{pod} is read-only until `operation resume` makes it writable"),
        })
    }

    fn is_stopping(self, seen: &Snapshot) -> bool {
        let pod = seen
            .members
            .get(&self.0)
            .and_then(|member| member.pod.as_ref());
        pod.is_some_and(|pod| pod.deletion.is_some())
    }

    fn is_starting(self, seen: &Snapshot) -> bool {
        self.is_stopping(seen) || server(seen, self.0).is_none()
    }

    /// Why the server must not be made writable. Replicas that have not reconnected yet are no
    /// reason: that takes up to `MASTER_CONNECT_RETRY`, 60 s by default.
    fn obstacle(self, seen: &Snapshot) -> Option<String> {
        let has_source = server(seen, self.0).is_some_and(|server| !server.channels.is_empty());
        let is_primary = seen.members.len() == 1
            || (primary_of_set(seen) == Some(self.0) && all_chains_end_in(seen, self.0));

        if let Some(rival) = self.writable_rival(seen) {
            Some(format!("{} accepts writes", seen.pod_name(rival)))
        } else if has_source || !is_primary {
            Some("it may not be the primary any more".to_owned())
        } else {
            let (replica, gtids) = lost_by_primary(seen, self.0).into_iter().next()?;
            Some(format!(
                "it has lost {gtids}, which {} has",
                seen.pod_name(replica)
            ))
        }
    }

    /// Another writable server, except a replica that is writable by its configuration.
    fn writable_rival(self, seen: &Snapshot) -> Option<Ordinal> {
        seen.members.keys().copied().find(|other| {
            *other != self.0
                && server(seen, *other).is_some_and(|server| {
                    !server.read_only
                        && (server.channels.is_empty() || !starts_writable(seen, *other))
                })
        })
    }
}

/// The only server of a StatefulSet, unless it is known to be read-only.
pub fn single_writer(seen: &Snapshot, formation: Formation) -> Option<Ordinal> {
    let set = &seen.objects.stateful_set;
    let ordinal = Ordinal(set.start);
    let is_single =
        set.replicas == 1 && matches!(formation, Formation::Single | Formation::Alone { .. });

    (is_single && server(seen, ordinal).is_none_or(|server| !server.read_only)).then_some(ordinal)
}

/// Makes a restarted replica read-only that a start script has made writable, although its options
/// say otherwise.
pub fn replica_correction(
    seen: &Snapshot,
    formation: Formation,
    is_restarted: impl Fn(&Ordinal) -> bool,
) -> Option<Step> {
    let primary = formation.primary().filter(|_| !manager::sets_roles(seen))?;
    server(seen, primary).filter(|server| !server.read_only)?;
    let ordinal = seen.members.keys().copied().find(|ordinal| {
        *ordinal != primary
            && is_restarted(ordinal)
            && !starts_writable(seen, *ordinal)
            && server(seen, *ordinal)
                .is_some_and(|server| !server.read_only && !server.channels.is_empty())
    })?;

    let pod = seen.pod_name(ordinal);
    let step = Step::new(
        format!("close {pod}"),
        format!("make {pod} read-only: it is a replica, but has started writable"),
        Action::MakeReadOnly { ordinal },
    );
    Some(Step {
        unasked: true,
        ..step
    })
}

/// The remark at the end about a primary that was read-only before the operation: that may be
/// intended, as during a migration, so it is not changed.
pub fn still_read_only_note(seen: &Snapshot, formation: Formation) -> Option<String> {
    let ordinal = match formation {
        Formation::Replication { primary, .. } => primary,
        Formation::Single => Ordinal(seen.objects.stateful_set.start),
        _ => return None,
    };
    server(seen, ordinal).filter(|server| server.read_only && !manager::sets_roles(seen))?;

    let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
    Some(format!(
        "{pod} is read-only, as it was before, so no server accepts writes. To change that, run \
         `kubectl mariadb sql {name} --on {pod} --write --execute 'SET GLOBAL read_only = OFF'`."
    ))
}
