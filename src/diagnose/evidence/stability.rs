//! Whether two checks of one cluster agree, so that an operation may rely on them (safety G1).
//!
//! One check is not enough: for about six seconds after a network partition begins, both sides
//! still report the old members, and a process that was stopped for a while notices even later that
//! it is alone.

use std::collections::BTreeSet;
use std::time::Duration;

use model::cluster::galera::GaleraComponents;
use model::cluster::server::{GaleraState, Server};
use model::cluster::snapshot::{Member, Snapshot};
use model::galera::wsrep::ClusterStatus;
use model::kubernetes::Pod;
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;

use super::exit::missing_facts;

/// The minimum time between two queries of the same server. Matching responses that are closer
/// together do not show that the cluster is stable.
pub const MIN_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(8);

/// The result of comparing two snapshots of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotComparison {
    /// What changed between the two snapshots or is still changing, one sentence each.
    pub changes: Vec<String>,
    /// What could not be read in the second snapshot, one sentence each.
    pub read_failures: Vec<String>,
    /// A message if the two snapshots were taken too close together to show that the cluster is
    /// stable.
    pub short_interval_message: Option<String>,
}

impl SnapshotComparison {
    /// Whether the cluster is stable: the two snapshots agree and were taken far enough apart, and
    /// the second one lacks no required information.
    #[must_use]
    pub fn is_stable(&self) -> bool {
        self.changes.is_empty()
            && self.read_failures.is_empty()
            && self.short_interval_message.is_none()
    }
}

/// Compares two snapshots of one cluster, to find out whether it is stable. That requires the same
/// members, roles and states in both, and no membership change in progress. Positions may advance,
/// and a server that is down may stay down.
#[must_use]
pub fn compare_snapshots(first: &Snapshot, second: &Snapshot) -> SnapshotComparison {
    let mut changes = Vec::new();
    if first.target_workload().uid != second.target_workload().uid {
        return SnapshotComparison {
            changes: vec!["the StatefulSet was replaced by another one".to_owned()],
            ..SnapshotComparison::default()
        };
    }

    let ordinals: BTreeSet<Ordinal> = first
        .members
        .keys()
        .chain(second.members.keys())
        .copied()
        .collect();
    for ordinal in ordinals {
        let name = second.pod_name(ordinal);
        let before = first.members.get(&ordinal);
        let after = second.members.get(&ordinal);
        changes.extend(describe_pod_change(
            &name,
            before.and_then(member_pod),
            after.and_then(member_pod),
        ));
        if let (Some(before), Some(after)) = (before, after) {
            changes.extend(describe_server_changes(&name, before, after));
        }
    }
    if GaleraComponents::from_snapshot(second).is_membership_changing() {
        changes.push("members of one component report different members".to_owned());
    }

    let unread_facts = missing_facts(second).required.into_iter().map(|gap| {
        let pod_suffix = gap.pod.map(|pod| format!(" of {pod}")).unwrap_or_default();
        format!(
            "the {}{pod_suffix} could not be read: {}",
            gap.subject, gap.why
        )
    });

    SnapshotComparison {
        changes,
        read_failures: unread_facts.collect(),
        short_interval_message: describe_short_interval(first, second),
    }
}

/// Returns a message if the two snapshots queried a server less than [`MIN_SNAPSHOT_INTERVAL`]
/// apart. The message names the first such server.
fn describe_short_interval(first: &Snapshot, second: &Snapshot) -> Option<String> {
    first.members.iter().find_map(|(ordinal, before)| {
        let before = before.server.known()?;
        let after = second.members.get(ordinal)?.server.known()?;
        let interval = after.queried_at.duration_since(before.queried_at);
        let is_long_enough =
            Duration::try_from(interval).is_ok_and(|interval| interval >= MIN_SNAPSHOT_INTERVAL);
        let name = second.pod_name(*ordinal);
        let required_secs = MIN_SNAPSHOT_INTERVAL.as_secs();
        (!is_long_enough).then(|| {
            format!(
                "the checks of {name} are {:.1} s apart; {required_secs} s are required",
                interval.as_secs_f64()
            )
        })
    })
}

fn member_pod(member: &Member) -> Option<&Pod> {
    member.pod.as_ref()
}

fn describe_pod_change(name: &str, before: Option<&Pod>, after: Option<&Pod>) -> Option<String> {
    match (before, after) {
        (None, None) => None,
        (Some(_), None) => Some(format!("the pod {name} is gone")),
        (None, Some(_)) => Some(format!("the pod {name} is new")),
        (Some(before), Some(after)) if before.uid != after.uid => {
            Some(format!("the pod {name} was replaced by a new one"))
        }
        (Some(before), Some(after)) if restart_count(before) != restart_count(after) => {
            Some(format!("a container of {name} was restarted"))
        }
        (Some(before), Some(after))
            if before.deletion_timestamp.is_none() && after.deletion_timestamp.is_some() =>
        {
            Some(format!("the pod {name} is being deleted"))
        }
        (Some(_), Some(_)) => None,
    }
}

fn restart_count(pod: &Pod) -> u32 {
    pod.containers
        .iter()
        .map(|container| container.restart_count)
        .sum()
}

fn describe_server_changes(name: &str, before: &Member, after: &Member) -> Vec<String> {
    let (before, after) = match (before.server.as_result(), after.server.as_result()) {
        (Ok(before), Ok(after)) => (before, after),
        (Ok(_), Err(why)) => return vec![format!("{name} does not respond any more: {why}")],
        (Err(_), Ok(_)) => return vec![format!("{name} responds again")],
        (Err(_), Err(_)) => return Vec::new(),
    };

    let mut changes = Vec::new();
    if before.read_only != after.read_only {
        changes.push(format!(
            "{name} became {}",
            if after.read_only {
                "read-only"
            } else {
                "writable"
            }
        ));
    }

    match (&before.galera, &after.galera) {
        (Some(before), Some(after)) => changes.extend(describe_galera_changes(name, before, after)),
        (None, None) => changes.extend(describe_replication_changes(name, before, after)),
        (Some(_), None) => changes.push(format!("{name} runs without Galera now")),
        (None, Some(_)) => changes.push(format!("{name} runs with Galera now")),
    }
    changes
}

fn describe_galera_changes(name: &str, first: &GaleraState, second: &GaleraState) -> Vec<String> {
    let before = &first.status;
    let after = &second.status;
    let mut changes = Vec::new();
    let mut record_if =
        |has_changed: bool, message: String| changes.extend(has_changed.then_some(message));
    let describe_change = |subject: &str, before: &str, after: &str| {
        format!("{subject} of {name} changed from {before} to {after}")
    };

    for status in [before, after] {
        let is_in_component = matches!(
            status.cluster_status,
            ClusterStatus::Primary | ClusterStatus::NonPrimary
        );
        let state = status.evs_state.as_deref().unwrap_or("unknown");
        record_if(
            is_in_component && state != "OPERATIONAL",
            format!("{name} is negotiating membership (wsrep_evs_state {state})"),
        );
    }

    record_if(
        before.cluster_status != after.cluster_status,
        format!("{name} changed its component ({:?})", after.cluster_status),
    );
    record_if(
        before.gcomm_uuid != after.gcomm_uuid,
        format!("{name} left the group and rejoined"),
    );
    record_if(
        before.local_state != after.local_state,
        describe_change(
            "wsrep_local_state_comment",
            &before.state_comment,
            &after.state_comment,
        ),
    );
    record_if(
        view_member_names(first) != view_member_names(second)
            || before.incoming_addresses.len() != after.incoming_addresses.len(),
        describe_change(
            "the member list",
            &view_member_names(first).join(", "),
            &view_member_names(second).join(", "),
        ),
    );

    let format_number = |id: Option<u64>| id.map_or_else(|| "none".to_owned(), |id| id.to_string());
    record_if(
        before.conf_id != after.conf_id,
        describe_change(
            "wsrep_cluster_conf_id",
            &format_number(before.conf_id),
            &format_number(after.conf_id),
        ),
    );
    record_if(
        before.cluster_state_uuid != after.cluster_state_uuid
            || before.local_state_uuid != after.local_state_uuid,
        format!("{name} has another state UUID now"),
    );
    record_if(
        after.last_committed < before.last_committed,
        describe_change(
            "the position",
            &format_number(before.last_committed),
            &format_number(after.last_committed),
        ),
    );

    changes.dedup();
    changes
}

/// The names in a member's own view of the cluster, in the order of that view.
fn view_member_names(galera: &GaleraState) -> Vec<&str> {
    galera
        .last_primary_view_members
        .iter()
        .map(|member| member.name.as_str())
        .collect()
}

fn describe_replication_changes(name: &str, before: &Server, after: &Server) -> Vec<String> {
    let mut changes = Vec::new();
    let sources = |server: &Server| -> Vec<String> {
        server
            .channels
            .iter()
            .map(|channel| format!("{}:{}", channel.source_host, channel.source_port))
            .collect()
    };
    let join_sources = |sources: Vec<String>| {
        if sources.is_empty() {
            "no server".to_owned()
        } else {
            sources.join(", ")
        }
    };
    let threads = |channel: &ReplicationChannel| (channel.io_thread, channel.is_sql_thread_running);

    if sources(before) != sources(after) {
        changes.push(format!(
            "{name} replicated from {} and now replicates from {}",
            join_sources(sources(before)),
            join_sources(sources(after))
        ));
    } else if !before
        .channels
        .iter()
        .map(threads)
        .eq(after.channels.iter().map(threads))
    {
        changes.push(format!("a replication thread of {name} started or stopped"));
    }

    if !after
        .gtid_variables
        .current_pos
        .covers(&before.gtid_variables.current_pos)
    {
        changes.push(format!(
            "the position of {name} did not advance: {} before, {} after",
            before.gtid_variables.current_pos, after.gtid_variables.current_pos
        ));
    }
    changes
}

#[cfg(test)]
mod tests;
