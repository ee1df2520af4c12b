//! Repeated checks: two that agree end a wait.

use diagnose::evidence::exit::missing_facts;
use diagnose::evidence::stability::compare_snapshots;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;

use super::{ConditionState, WaitCondition, evaluate_condition, is_delayed, responding_replicas};
use crate::engine::checks::expected_topology::describe_lagging_replica;

/// Tracks the conditions of `wait` over successive snapshots, until two of them meet all
/// conditions.
#[derive(Clone, Debug)]
pub struct ConditionWaiter {
    conditions: Vec<WaitCondition>,
    /// The snapshot in which all conditions were first met, kept until a second one confirms it. It
    /// is dropped if the cluster changes.
    first_matching_snapshot: Option<Box<Snapshot>>,
}

/// The state of `wait` after it has evaluated a new snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitProgress {
    /// Two snapshots have met all conditions, so the wait is over.
    Done,
    /// The latest snapshot met all conditions. A second snapshot, some seconds later, has to
    /// confirm that.
    Confirming,
    /// Not all conditions are met yet. Each entry names one thing that is missing.
    NotYet(Vec<String>),
    /// The conditions cannot be met by waiting. Holds the reason.
    Impossible(String),
    /// The conditions cannot be evaluated, because the user lacks a permission.
    Forbidden(String),
}

impl ConditionWaiter {
    #[must_use]
    pub const fn new(conditions: Vec<WaitCondition>) -> Self {
        Self {
            conditions,
            first_matching_snapshot: None,
        }
    }

    /// Evaluates the conditions against a new snapshot. The wait is done once two snapshots meet
    /// them and nothing changed in between (safety G1). By the second one, every replica must also
    /// have applied what the primary had in the first, because a reported lag of 0 does not prove
    /// that.
    pub fn evaluate(&mut self, snapshot: &Snapshot) -> WaitProgress {
        let mut missing = Vec::new();
        for condition in &self.conditions {
            match evaluate_condition(condition, snapshot) {
                ConditionState::Met => {}
                ConditionState::NotYet(more) => missing.extend(more),
                ConditionState::Impossible(why) => return WaitProgress::Impossible(why),
            }
        }

        if !missing.is_empty() {
            self.first_matching_snapshot = None;
            let forbidden = missing_facts(snapshot)
                .required
                .into_iter()
                .find_map(|gap| match gap.why {
                    Why::Forbidden(permission) => Some(permission),
                    _ => None,
                });
            return forbidden.map_or(WaitProgress::NotYet(missing), WaitProgress::Forbidden);
        }

        let Some(first) = &self.first_matching_snapshot else {
            self.first_matching_snapshot = Some(Box::new(snapshot.clone()));
            return WaitProgress::Confirming;
        };

        let comparison = compare_snapshots(first, snapshot);
        let has_changed = !comparison.changes.is_empty();
        if has_changed {
            self.first_matching_snapshot = Some(Box::new(snapshot.clone()));
            return WaitProgress::NotYet(comparison.changes);
        }
        if comparison.short_interval_message.is_some() {
            return WaitProgress::Confirming;
        }

        let mut missing = comparison.read_failures;
        if self.conditions.contains(&WaitCondition::Synced) {
            missing.extend(describe_lagging_replicas(first, snapshot));
        }
        if missing.is_empty() {
            return WaitProgress::Done;
        }

        self.first_matching_snapshot = Some(Box::new(snapshot.clone()));
        WaitProgress::NotYet(missing)
    }
}

/// Describes each replica that, in `second`, has not yet applied what the primary had in `first`.
fn describe_lagging_replicas(first: &Snapshot, second: &Snapshot) -> Vec<String> {
    let primary = match Topology::from_snapshot(second) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => primary,
        Topology::Replication {
            primary: ReplicationPrimary::OutsideStatefulSet { .. },
        } => {
            return describe_lagging_replica(first, second)
                .into_iter()
                .collect();
        }
        _ => return Vec::new(),
    };

    let Some(before) = responding_server(first, primary) else {
        return Vec::new();
    };
    let target_position = &before.gtid_variables.binlog_pos;

    // A replica by file and position may have no GTID position.
    let uses_gtid = |server: &Server| server.channels.iter().all(|channel| channel.uses_gtid);
    let lags = |server: &Server| {
        server
            .channels
            .iter()
            .any(|channel| channel.lag_seconds != Some(0))
    };

    let lagging = responding_replicas(second, Some(primary)).filter(|(_, server)| {
        !is_delayed(server)
            && if uses_gtid(server) {
                !server.gtid_variables.slave_pos.covers(target_position)
            } else {
                lags(server)
            }
    });
    lagging
        .map(|(name, server)| {
            format!(
                "{name} is at {} and has not applied {target_position} yet",
                server.gtid_variables.slave_pos
            )
        })
        .collect()
}

#[cfg(test)]
mod tests;
