//! The primary of a replicating cluster of mariadb-operator, which moves it itself.
//!
//! While it creates its replication account on the new primary, no replica is connected yet, so the new primary waits for an acknowledgement
//! until `rpl_semi_sync_master_timeout` is over: 10 s by default, in which no client can write (25.10.4, seen). That variable is lowered
//! before, and restored afterwards.

use crate::decide::operation::action::Action;
use crate::decide::operation::formation::{Formation, lead_to, leads, server};
use crate::decide::operation::plan::Step;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::view;

/// How long the new primary waits for an acknowledgement while the operator moves it. In milliseconds.
pub const BRIEF: u64 = 50;

impl Formation {
    /// Of a cluster of mariadb-operator: another server is promoted before this one stops, preferably one that is not `due` any more, else
    /// the lowest ordinal (safety D3). Otherwise the operator would fail over during the restart, and an acknowledged row may be on no
    /// other server yet.
    #[must_use]
    pub fn moved_off(
        self,
        seen: &Snapshot,
        ordinal: Ordinal,
        due: &[Ordinal],
    ) -> Option<(Self, Step)> {
        let Self::Replication { primary, .. } = self else {
            return None;
        };
        view(seen).filter(|_| primary == ordinal)?;
        let mut others: Vec<Ordinal> = seen
            .objects
            .stateful_set
            .wanted()
            .filter(|other| *other != ordinal)
            .collect();
        others.sort_by_key(|other| (due.contains(other), *other));
        let to = *others.first()?;
        let (pod, from) = (seen.pod_name(to), seen.pod_name(ordinal));
        let say = format!(
            "have mariadb-operator promote {pod}, because the primary {from} is replaced next"
        );
        let step = Step::new(
            format!("make {pod} the primary"),
            say,
            Action::MovePrimary { to },
        );
        Some((
            Self::Replication {
                primary: to,
                writable: true,
            },
            step,
        ))
    }

    /// The warning before mariadb-operator moves the primary. It first makes the new primary writable, and then sets the replicas to the
    /// position that this one has by then (25.10.4, seen: in a switchover under clients that wrote to the pods directly, one replica lost
    /// 436 acknowledged rows, with both threads running and no lag). Its Service points to the new primary only afterwards.
    #[must_use]
    pub fn moving_note(self, seen: &Snapshot, due: &[Ordinal]) -> Option<String> {
        let view = view(seen)?;
        self.primary().filter(|primary| due.contains(primary))?;
        Some(format!(
            "Clients must connect through the Service {}-primary. While mariadb-operator promotes the new primary, which takes about a \
             second, a write that reaches it in another way may be missing on a replica, and nothing shows that.",
            view.name
        ))
    }

    /// A restarted replica of mariadb-operator that is writable, because its configuration does not say read-only. The operator makes it
    /// read-only if it checks before replication runs, and otherwise never (25.10.4, seen: writable for six minutes, until the test ended).
    pub fn closing(self, seen: &Snapshot, restarted: impl Fn(&Ordinal) -> bool) -> Option<Step> {
        let Self::Replication { primary, writable } = self else {
            return None;
        };
        let view = view(seen)?;
        // A server that is about to be promoted stays writable.
        let settled = view.status.current_primary_index == Some(primary)
            && view.spec.primary_index.is_none_or(|index| index == primary);
        let stands =
            settled && lead_to(seen, primary).is_ok() && leads(seen, primary, writable).is_ok();
        let is_writable = |ordinal: &Ordinal| {
            server(seen, *ordinal)
                .is_some_and(|server| !server.read_only && !server.channels.is_empty())
        };
        let ordinal = seen.objects.stateful_set.wanted().find(|ordinal| {
            stands && *ordinal != primary && restarted(ordinal) && is_writable(ordinal)
        })?;
        let pod = seen.pod_name(ordinal);
        let say = format!(
            "make {pod} read-only: it is a replica, and mariadb-operator has not done that since its restart"
        );
        Some(Step {
            unasked: true,
            ..Step::new(
                format!("close {pod}"),
                say,
                Action::MakeReadOnly { ordinal },
            )
        })
    }
}

/// The `rpl_semi_sync_master_timeout` of a server that has to be lowered before the operator promotes it.
#[must_use]
pub fn waits(seen: &Snapshot, ordinal: Ordinal) -> Option<u64> {
    server(seen, ordinal)?
        .semi_sync_timeout_ms
        .filter(|now| *now > BRIEF)
}

/// Restores the variable where the plugin was killed before it did. The operator gives all servers the same value.
pub fn waits_again(seen: &Snapshot) -> Option<Step> {
    let view = view(seen)?;
    if view
        .spec
        .primary_index
        .is_some_and(|wanted| Some(wanted) != view.status.current_primary_index)
    {
        return None;
    }
    let ordinals = || seen.objects.stateful_set.wanted();
    let milliseconds = ordinals()
        .filter_map(|ordinal| waits(seen, ordinal))
        .max()?;
    let is_lowered = |ordinal: &Ordinal| {
        server(seen, *ordinal).is_some_and(|server| server.semi_sync_timeout_ms == Some(BRIEF))
    };
    let ordinal = ordinals().find(is_lowered)?;
    let id = format!(
        "restore rpl_semi_sync_master_timeout of {}",
        seen.pod_name(ordinal)
    );
    let say = format!("{id}: set it back to {milliseconds} ms");
    Some(Step {
        unasked: true,
        ..Step::new(
            id,
            say,
            Action::Acknowledge {
                ordinal,
                milliseconds,
            },
        )
    })
}
