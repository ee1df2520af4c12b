//! A switchover between the servers of a replication cluster, without losing a row (safety D3, F2,
//! F6). mariadb-operator is suspended for it ([`operator`]).
//!
//! The old primary is made read-only and locked first, so that no account can write there. The next
//! step comes when every replica has applied all of its transactions. The Services move after the
//! promotion, because root could write on a replica. The lock ends when no client comes back to write.
//! Each step is decided from what the servers report. An abort makes the old primary writable before
//! anything else, because that depends on no other server.

mod abort;
pub(crate) mod broken_replica;
mod catch_up;
pub mod declared_source;
pub mod logins;
mod obstacle;
pub(crate) mod operator;
mod restart_forecast;
pub mod routing;
mod semi_sync;
#[cfg(test)]
mod tests;
mod unlogged;
mod wait;
mod write_lock;

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::manager::operator_manages_replication_roles;
use diagnose::replication::primary_services::primary_services;

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, service_for_host,
};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;
use model::replication::replica::{IoThreadState, ReplicationChannel};

use crate::engine::checks::writable_replicas::is_competing_writer;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::{Note, Step, StepId};

pub use obstacle::{
    PrimaryMoveError, PromotionObstacle, needs_binlog_start_position, replication_source_host_name,
};
pub(crate) use obstacle::{
    find_down_replicas, replica_repair_commands, why_cannot_attach, why_cannot_replicate_from,
    why_data_may_differ,
};
pub(crate) use restart_forecast::{
    file_for_replica_lines, replica_lines_note, restart_forecast_notes,
};
pub use semi_sync::semi_sync_settings_to_copy;
pub use wait::PrimaryMoveWaitReason;
pub(crate) use write_lock::{lasting_lock_remark, make_read_only_step, release_write_lock_step};

use obstacle::{find_promotion_obstacle, no_primary_service_obstacle};

/// The time limit of a wait during which no client can write.
pub(crate) const WRITE_OUTAGE_TIMEOUT: Duration = Duration::from_secs(20);

impl PrimaryMove {
    /// Creates a move of the primary role from `from` to `to` that has not started yet.
    #[must_use]
    pub const fn new(from: Ordinal, to: Ordinal) -> Self {
        Self {
            from,
            to,
            primary_service_names: Vec::new(),
            role_label: None,
            has_begun_promotion: false,
            down_replicas: BTreeSet::new(),
            unattachable_replicas_with_reasons: Vec::new(),
            replicas_with_accepted_loss: BTreeSet::new(),
            semi_sync_to_copy: None,
            suspends_operator: false,
        }
    }

    /// A lossless switchover from `from` to `to` that also moves the Services. It does not wait for
    /// `absent_replicas`.
    pub(crate) fn for_switchover(
        snapshot: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        absent_replicas: BTreeSet<Ordinal>,
    ) -> Result<Self, PrimaryMoveError> {
        let services =
            primary_services(snapshot, from).map_err(PrimaryMoveError::ServicesUnknown)?;
        let primary_move =
            Self::for_switchover_without_services(snapshot, from, to, absent_replicas)
                .map_err(PrimaryMoveError::Obstacle)?;
        if services.is_empty() {
            let obstacle = no_primary_service_obstacle(&snapshot.pod_name(from));
            return Err(PrimaryMoveError::Obstacle(obstacle));
        }

        Ok(primary_move.with_services(snapshot, services))
    }

    /// A lossless switchover that changes no Service, for clients that find the primary by other
    /// means.
    ///
    /// # Errors
    /// Why the switchover is not possible.
    pub(crate) fn for_switchover_without_services(
        snapshot: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        down_replicas: BTreeSet<Ordinal>,
    ) -> Result<Self, PromotionObstacle> {
        if let Some(promotion_obstacle) =
            find_promotion_obstacle(snapshot, from, to, &down_replicas)
        {
            return Err(promotion_obstacle);
        }

        let has_no_binlog =
            responding_server(snapshot, to).is_some_and(|new| !new.binlog.is_enabled);
        let unattachable = snapshot
            .desired_ordinals()
            .filter(|ordinal| has_no_binlog && *ordinal != to)
            .filter_map(|ordinal| {
                Some((ordinal, why_cannot_replicate_from(snapshot, ordinal, to)?))
            });

        Ok(Self {
            unattachable_replicas_with_reasons: unattachable.collect(),
            down_replicas,
            semi_sync_to_copy: semi_sync_settings_to_copy(snapshot, from, to),
            suspends_operator: operator_manages_replication_roles(snapshot),
            ..Self::new(from, to)
        })
    }

    /// A failover from `from`, which does not respond, to `to`.
    pub(crate) fn for_failover(
        snapshot: &Snapshot,
        from: Ordinal,
        to: Ordinal,
        has_external_routing: bool,
    ) -> Result<Self, PrimaryMoveError> {
        let services = if has_external_routing {
            Vec::new()
        } else {
            primary_services(snapshot, from).map_err(PrimaryMoveError::ServicesUnknown)?
        };
        if services.is_empty() && !has_external_routing {
            let obstacle = no_primary_service_obstacle(&snapshot.pod_name(from));
            return Err(PrimaryMoveError::Obstacle(obstacle));
        }

        Ok(Self::new(from, to).with_services(snapshot, services))
    }

    /// Returns the expected steps of a failover. The Services are pointed to the new primary first,
    /// so that clients do not reach the old one if it restarts meanwhile.
    #[must_use]
    pub(crate) fn forecast_failover_steps(&self, snapshot: &Snapshot) -> Vec<Step> {
        let others = snapshot.expected_ordinals();
        let others: Vec<Ordinal> = others
            .filter(|ordinal| {
                *ordinal != self.from
                    && self.is_future_replica(*ordinal)
                    && responding_server(snapshot, *ordinal).is_some()
            })
            .collect();

        let mut steps = Vec::new();
        if let Ok(Some(step)) = self.repoint_services_step(snapshot) {
            steps.push(step);
        }
        steps.push(self.promotion_step(snapshot, self.to).into_irreversible());
        if !others.is_empty() {
            steps.push(self.repoint_replicas_step(snapshot, others));
        }
        steps.push(record_new_primary_step(snapshot, self.to, self.from));
        steps
    }

    /// The steps that complete the move to the new primary without waiting for the other servers.
    /// Any problem left on those servers shows up in `status`.
    pub(crate) fn steps_to_finish_without_waiting(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        let new = require_responding_server(snapshot, self.to)?;
        if !is_writable_primary(new) {
            return self.finish_promotion_steps(snapshot);
        }
        self.ensure_can_become_writable(snapshot, self.to)?;

        let others: Vec<Ordinal> = snapshot
            .expected_ordinals()
            .filter(|ordinal| self.is_future_replica(*ordinal))
            .collect();

        // If no server replicates any more, none has the replication account.
        let has_replication_account = others.iter().any(|ordinal| {
            responding_server(snapshot, *ordinal).is_some_and(|other| !other.channels.is_empty())
        });
        let should_repoint = |ordinal: Ordinal, other: &Server| {
            has_replication_account
                && replication_progress(snapshot, ordinal, self.to)
                    == ReplicationProgress::NotStarted
                && own_errant_transactions(other, new).is_none()
                && (!other.channels.is_empty()
                    || why_cannot_replicate_from(snapshot, ordinal, self.to).is_none())
        };
        let replicas_to_repoint: Vec<Ordinal> = others
            .into_iter()
            .filter(|ordinal| {
                responding_server(snapshot, *ordinal)
                    .is_some_and(|other| should_repoint(*ordinal, other))
            })
            .collect();

        let mut steps = Vec::from_iter(self.repoint_services_step(snapshot)?);
        if !replicas_to_repoint.is_empty() {
            steps.push(self.repoint_replicas_step(snapshot, replicas_to_repoint));
        }
        steps.extend(self.unlock_old_primary_step(snapshot));
        steps.push(record_new_primary_step(snapshot, self.to, self.from));
        Ok(steps)
    }

    /// The steps that complete a promotion that has already begun. They do not wait for the other
    /// servers, because the replicas caught up before the promotion began and clients cannot write
    /// until it ends.
    fn finish_promotion_steps(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        self.ensure_can_become_writable(snapshot, self.to)?;
        let mut steps = vec![self.promotion_step(snapshot, self.to)];
        steps.extend(self.repoint_services_step(snapshot).ok().flatten());
        steps.push(record_new_primary_step(snapshot, self.to, self.from));
        Ok(steps)
    }

    /// Checks that no other server is writable, so that `ordinal` may become writable.
    ///
    /// # Errors
    /// Names the other server that is writable.
    fn ensure_can_become_writable(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), PrimaryMoveWaitReason> {
        ensure_no_other_server_writable(snapshot, &[ordinal], ordinal)
    }

    /// Whether this server is to replicate from the new primary.
    #[must_use]
    pub fn is_future_replica(&self, ordinal: Ordinal) -> bool {
        ordinal != self.to
            && self
                .unattachable_replicas_with_reasons
                .iter()
                .all(|(detached, _)| *detached != ordinal)
    }

    pub(crate) fn promotion_step(&self, snapshot: &Snapshot, ordinal: Ordinal) -> Step {
        let pod = snapshot.pod_name(ordinal);
        let semi_sync_clause = if self.semi_sync_to_copy.is_some() {
            ", enable semi-synchronous replication,"
        } else {
            ""
        };
        let description = (
            format!("promote {pod}"),
            format!(": end its replication{semi_sync_clause} and make it writable"),
        );

        Step::new(
            StepId::Promote(ordinal),
            description,
            Action::PromoteReplica {
                ordinal,
                semi_sync_to_apply: self.semi_sync_to_copy,
            },
        )
    }

    /// Records that the promotion has begun, if `ordinal` is the new primary.
    pub(crate) fn record_promotion_start(&mut self, ordinal: Ordinal) {
        self.has_begun_promotion |= ordinal == self.to;
    }

    /// The first step, which records in the journal which server is to replace the primary.
    #[must_use]
    pub(crate) fn record_move_start_step(&self, snapshot: &Snapshot) -> Step {
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        let login_clause = if self.future_replicas(snapshot).is_empty() {
            String::new()
        } else {
            format!("; the others can log in to {new} as replicas")
        };
        let description = (
            format!("note in the journal that {new} is to replace {old}"),
            login_clause,
        );
        Step::new(
            StepId::BeginPrimaryMove(self.to),
            description,
            Action::BeginPrimaryMove {
                primary_move: self.clone(),
            },
        )
    }

    /// Returns the remaining steps of the switchover.
    ///
    /// # Errors
    /// The switchover cannot continue yet. The error says what it is waiting for.
    pub fn remaining_steps(&self, snapshot: &Snapshot) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        if self.suspends_operator {
            self.remaining_steps_around_operator(snapshot)
        } else {
            self.remaining_server_steps(snapshot)
        }
    }

    fn remaining_server_steps(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<Step>, PrimaryMoveWaitReason> {
        let new = require_responding_server(snapshot, self.to)?;
        if self.has_begun_promotion && !is_writable_primary(new) {
            return self.finish_promotion_steps(snapshot);
        }
        let repoint_services = self.repoint_services_step(snapshot)?;
        let is_old_writable =
            responding_server(snapshot, self.from).is_some_and(is_writable_primary);
        if is_writable_primary(new) && !is_old_writable && repoint_services.is_some() {
            // No client can write until the Services have moved.
            return self.steps_to_finish_without_waiting(snapshot);
        }

        ensure_no_other_server_writable(snapshot, &[self.from, self.to], self.to)?;
        let old = require_responding_server(snapshot, self.from)?;
        if let Some(step) = self.return_cut_off_replicas_step(snapshot, old, new) {
            return Ok(vec![step]);
        }

        let mut steps = Vec::new();
        match (is_writable_primary(old), is_writable_primary(new)) {
            (true, true) => {
                return Err(PrimaryMoveWaitReason::BothPrimariesWritable {
                    old_primary: snapshot.pod_name(self.from),
                    new_primary: snapshot.pod_name(self.to),
                });
            }
            (_, true) => {}
            (_, false) if old.read_only && old.client_access.is_write_locked => {
                self.ensure_replicas_caught_up(snapshot, old)?;
            }
            (_, false) => steps.push(make_read_only_step(snapshot, self.from)),
        }

        let (replicas_to_repoint, pending_reason) =
            self.unrepointed_replicas_and_wait_reason(snapshot)?;
        let mut repoint_replicas = (!replicas_to_repoint.is_empty())
            .then(|| self.repoint_replicas_step(snapshot, replicas_to_repoint));
        if !self.replicates_through_service(snapshot) {
            steps.extend(repoint_replicas.take());
            if let Some(why) = pending_reason
                && steps.is_empty()
                && !is_writable_primary(new)
            {
                return Err(why);
            }
        }

        if is_writable_primary(new) {
            if let Some(errant) = own_errant_transactions(old, new) {
                let old_primary = snapshot.pod_name(self.from);
                let new_primary = snapshot.pod_name(self.to);
                return Err(PrimaryMoveWaitReason::ErrantOnOldPrimary {
                    old_primary,
                    new_primary,
                    errant,
                });
            }
            steps.extend(self.unlock_old_primary_step(snapshot));
        } else if let Some(errant) = own_errant_transactions(new, old) {
            let old_primary = snapshot.pod_name(self.from);
            let new_primary = snapshot.pod_name(self.to);
            return Err(PrimaryMoveWaitReason::ErrantOnNewPrimary {
                old_primary,
                new_primary,
                errant,
            });
        } else {
            steps.push(self.promotion_step(snapshot, self.to));
            steps.extend(repoint_services);
            steps.extend(repoint_replicas);
        }

        steps.push(record_new_primary_step(snapshot, self.to, self.from));
        Ok(steps)
    }

    /// The step that points replicas back to the old primary, if they were pointed to the new one
    /// too early. Without `log_slave_updates`, that does not pass on what the old primary has written
    /// since, for example after an interrupted switchover made it writable again.
    fn return_cut_off_replicas_step(
        &self,
        snapshot: &Snapshot,
        old: &Server,
        new: &Server,
    ) -> Option<Step> {
        if new.logs_all_changes() {
            return None;
        }

        let is_cut_off = |ordinal: &Ordinal| {
            let lacks_writes = responding_server(snapshot, *ordinal).is_some_and(|replica| {
                let applied = replica.gtid_variables.applied_position();
                !old.read_only || !applied.covers(&old.gtid_variables.binlog_pos)
            });
            *ordinal != self.from
                && lacks_writes
                && replication_progress(snapshot, *ordinal, self.to)
                    != ReplicationProgress::NotStarted
        };
        let mut replicas = self.future_replicas(snapshot);
        replicas.retain(is_cut_off);

        (!replicas.is_empty()).then(|| {
            self.reversed()
                .repoint_replicas_step(snapshot, replicas)
                .into_unconfirmed()
        })
    }

    #[must_use]
    pub(crate) fn is_new_primary_writable(&self, snapshot: &Snapshot) -> bool {
        responding_server(snapshot, self.to).is_some_and(is_writable_primary)
    }

    /// Whether the promotion has begun, or is complete.
    #[must_use]
    pub(crate) fn has_promotion_begun(&self, snapshot: &Snapshot) -> bool {
        self.has_begun_promotion || self.is_new_primary_writable(snapshot)
    }

    /// The servers that take part in the move of the primary, other than `excluded`. Replicas that
    /// were down when the move began and still are, or that cannot replicate from the new primary,
    /// do not take part.
    fn participating_servers_except(&self, snapshot: &Snapshot, excluded: Ordinal) -> Vec<Ordinal> {
        snapshot
            .expected_ordinals()
            .filter(|ordinal| {
                *ordinal != excluded
                    && (*ordinal == self.to || self.is_future_replica(*ordinal))
                    && !self.is_replica_still_down(snapshot, *ordinal)
            })
            .collect()
    }

    /// Whether this replica was down when the move of the primary began, and still is.
    #[must_use]
    pub fn is_replica_still_down(&self, snapshot: &Snapshot, ordinal: Ordinal) -> bool {
        (self.down_replicas.contains(&ordinal)
            || self.replicas_with_accepted_loss.contains(&ordinal))
            && responding_server(snapshot, ordinal).is_none()
    }

    /// Returns the servers that still have to be pointed to the new primary. The second value is
    /// the reason to wait, if a server was repointed but is not replicating yet.
    fn unrepointed_replicas_and_wait_reason(
        &self,
        snapshot: &Snapshot,
    ) -> Result<(Vec<Ordinal>, Option<PrimaryMoveWaitReason>), PrimaryMoveWaitReason> {
        let mut replicas_to_repoint = Vec::new();
        let mut pending_reason = None;
        for ordinal in self.participating_servers_except(snapshot, self.to) {
            require_responding_server(snapshot, ordinal)?;
            match replication_progress(snapshot, ordinal, self.to) {
                ReplicationProgress::NotStarted => replicas_to_repoint.push(ordinal),
                ReplicationProgress::Replicating => {}
                ReplicationProgress::ConfiguredButNotRunning(why) => {
                    pending_reason.get_or_insert(why);
                }
            }
        }
        Ok((replicas_to_repoint, pending_reason))
    }

    pub(crate) fn repoint_replicas_step(
        &self,
        snapshot: &Snapshot,
        ordinals: Vec<Ordinal>,
    ) -> Step {
        let pods = snapshot.pod_names(ordinals.iter());
        let source = snapshot.pod_name(self.to);
        let description = format!("let {} replicate from {source}", pods.join(" and "));

        Step::new(
            StepId::RepointReplicas(self.to),
            description,
            Action::RepointReplicas {
                ordinals,
                source: self.to,
            },
        )
    }

    /// Returns the note for the plan that explains how the switchover affects clients and scheduled
    /// events.
    #[must_use]
    pub(crate) fn switchover_notes(&self, snapshot: &Snapshot) -> Vec<Note> {
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        let runs_events =
            |ordinal| responding_server(snapshot, ordinal).map(|it| it.is_event_scheduler_on);
        let events = if (runs_events(self.from), runs_events(self.to)) == (Some(true), Some(false))
        {
            Note::warning(format!(
                "Scheduled events (`CREATE EVENT`) then stop, because event_scheduler is off on {new}: turn it on there."
            ))
        } else {
            Note::detail(format!(
                "Scheduled events (`CREATE EVENT`) then run on {new}, and are disabled on {old}."
            ))
        };
        let mut notes = if self.suspends_operator {
            Vec::from_iter(operator::deleted_logs_note(snapshot, self.from).map(Note::warning))
        } else {
            self.client_routing_notes(snapshot)
        };
        if self.primary_service_names.is_empty() {
            let note = write_lock::lasting_lock_note(snapshot, self.from, self.to);
            notes.push(Note::warning(note));
        }
        notes.push(events);
        notes
    }
}

/// Returns a note for the plan on how the switchover treats replicas that are down, or `None` if no
/// replica is down.
#[must_use]
pub(crate) fn down_replicas_note(
    snapshot: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    absent_replicas: &BTreeSet<Ordinal>,
) -> Option<String> {
    let name = &snapshot.target.name;
    let old = snapshot.pod_name(from);
    let new = snapshot.pod_name(to);
    let pods = snapshot.pod_names(absent_replicas.iter());
    let (respond_clause, pronoun_clause) = if pods.len() == 1 {
        ("does not respond", "it is")
    } else {
        ("do not respond", "they are")
    };

    (!pods.is_empty()).then(|| {
        format!(
            "{} {respond_clause}, and will replicate from {old} when {pronoun_clause} back: `kubectl mariadb switchover {name} --to {new}` then changes that to \
             {new}.",
            pods.join(" and ")
        )
    })
}

/// Checks that no server except the `excluded` ones is writable, so that `ordinal` may become
/// writable.
fn ensure_no_other_server_writable(
    snapshot: &Snapshot,
    excluded: &[Ordinal],
    ordinal: Ordinal,
) -> Result<(), PrimaryMoveWaitReason> {
    let is_writable =
        |other: &Ordinal| !excluded.contains(other) && is_competing_writer(snapshot, *other);

    match snapshot
        .expected_members()
        .map(|(other, _)| other)
        .find(is_writable)
    {
        Some(other) => Err(PrimaryMoveWaitReason::OtherServerWritable {
            writable_pod: snapshot.pod_name(other),
            pod: snapshot.pod_name(ordinal),
        }),
        None => Ok(()),
    }
}

fn require_responding_server(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<&Server, PrimaryMoveWaitReason> {
    responding_server(snapshot, ordinal).ok_or_else(|| PrimaryMoveWaitReason::Unresponsive {
        pod: snapshot.pod_name(ordinal),
    })
}

/// Whether a server replicates from a given member of the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationProgress {
    Replicating,
    /// The server is not configured to replicate from that source, or its replication was stopped
    /// deliberately rather than by an error.
    NotStarted,
    /// The server is configured for that source, but does not replicate yet.
    ConfiguredButNotRunning(PrimaryMoveWaitReason),
}

pub fn replication_progress(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    source: Ordinal,
) -> ReplicationProgress {
    let mut channels = responding_server(snapshot, ordinal)
        .into_iter()
        .flat_map(|server| &server.channels);
    let channel = channels.find(|channel| {
        resolve_channel_source(snapshot, ordinal, channel) == ReplicationSource::Pod(source)
    });

    match channel.filter(|channel| {
        !was_stopped_without_error(channel) && !has_connected_to_itself(snapshot, channel)
    }) {
        None => ReplicationProgress::NotStarted,
        Some(channel) if channel.is_running() => ReplicationProgress::Replicating,
        Some(channel) => {
            ReplicationProgress::ConfiguredButNotRunning(PrimaryMoveWaitReason::NotReplicating {
                replica: snapshot.pod_name(ordinal),
                primary: snapshot.pod_name(source),
                error_suffix: channel.error_suffix(),
            })
        }
    }
}

/// Whether the replica's IO thread stopped because the replica connected to itself. This happens
/// when its source is a Service that has not switched to the new primary yet.
fn has_connected_to_itself(snapshot: &Snapshot, channel: &ReplicationChannel) -> bool {
    const SAME_SERVER_ID: u32 = 1593;
    let error = channel
        .io_error
        .as_ref()
        .filter(|_| channel.io_thread == IoThreadState::No);
    error.is_some_and(|error| error.code == SAME_SERVER_ID)
        && service_for_host(snapshot, &channel.source_host).is_some()
}

fn was_stopped_without_error(channel: &ReplicationChannel) -> bool {
    let stopped = channel.io_thread == IoThreadState::No || !channel.is_sql_thread_running;
    stopped && channel.current_io_error().is_none() && channel.sql_error.is_none()
}

pub(crate) fn is_writable_primary(server: &Server) -> bool {
    !server.read_only && server.channels.is_empty()
}

pub(crate) fn record_new_primary_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    from: Ordinal,
) -> Step {
    let pod = snapshot.pod_name(ordinal);
    Step::new(
        StepId::RecordPrimary(ordinal),
        format!("note in the journal that {pod} is the primary"),
        Action::FinishPrimaryMove {
            ordinal,
            from: Some(from),
        },
    )
}

/// The transactions that originated on `server` and are missing on `other`. On a replica, those
/// with another server id are ignored, because they may have arrived after `other` was queried. A
/// server without a source may have written them itself, since its id can change at every start.
pub(crate) fn own_errant_transactions(server: &Server, other: &Server) -> Option<ErrantRange> {
    server
        .errant_ranges_missing_from(other)
        .into_iter()
        .find(|errant| errant.server == server.server_id || server.channels.is_empty())
}
