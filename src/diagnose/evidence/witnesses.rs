//! Which members are asked about a server that cannot be queried, and what their reports prove.
//! A failure of the plugin's own exec or login does not show that a server is down (safety F7).

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, upstream_channel,
};
use model::cluster::snapshot::{Member, Snapshot};
use model::cluster::testimony::{SignOfLife, Testimony};
use model::fact::{SqlObstacle, Why};
use model::names::Ordinal;
use model::replication::replica::{IoThreadState, ReplicationChannel};
use model::volumes::disk::ServerProcess;

use super::exit::is_container_running;

const MAX_WITNESSES: usize = 3;

/// The members to ask about `suspect`, connected replicas first. Empty if their reports would
/// change no decision.
#[must_use]
pub fn choose_witnesses(snapshot: &Snapshot, suspect: Ordinal) -> Vec<Ordinal> {
    let Some(member) = snapshot.members.get(&suspect) else {
        return Vec::new();
    };
    let Err(why) = member.server.as_result() else {
        return Vec::new();
    };
    let is_stopping = (member.pod.as_ref()).is_some_and(|pod| pod.deletion_timestamp.is_some());
    if is_stopping || is_process_stopped(member) || !is_container_running(snapshot, member) {
        return Vec::new();
    }

    let mut witnesses: Vec<Ordinal> = (snapshot.members.keys().copied())
        .filter(|other| responding_server(snapshot, *other).is_some())
        .collect();
    let channel = |witness: &Ordinal| channel_from(snapshot, *witness, suspect);
    let is_connected =
        |witness: &Ordinal| channel(witness).is_some_and(|it| it.io_thread == IoThreadState::Yes);
    let is_source = witnesses.iter().any(|witness| channel(witness).is_some());

    let is_in_doubt = match why {
        Why::NotRequested | Why::Forbidden(_) => false,
        Why::NotRunning(_) => witnesses.iter().any(is_connected),
        Why::TimedOut(_) => is_source || member.data_dir.as_result().is_ok(),
        Why::KubeletUnreachable(_) | Why::Unsupported(_) | Why::Failed(_) => is_source,
        Why::SqlUnavailable { obstacle, .. } => match obstacle {
            SqlObstacle::Unresponsive | SqlObstacle::StatementHangs => true,
            SqlObstacle::NoSocket | SqlObstacle::Starting => witnesses.iter().any(is_connected),
            SqlObstacle::NoClient => is_source,
            // The server itself has rejected the login.
            SqlObstacle::WrongPassword
            | SqlObstacle::NoPassword
            | SqlObstacle::TooManyConnections
            | SqlObstacle::AccountConnectionLimit
            | SqlObstacle::TlsMismatch => false,
        },
    };

    witnesses.sort_by_key(|witness| !is_connected(witness));
    witnesses.truncate(if is_in_doubt { MAX_WITNESSES } else { 0 });
    witnesses
}

/// The channel through which `replica` replicates from `source`.
#[must_use]
pub fn channel_from(
    snapshot: &Snapshot,
    replica: Ordinal,
    source: Ordinal,
) -> Option<&ReplicationChannel> {
    upstream_channel(snapshot, replica).filter(|channel| {
        resolve_channel_source(snapshot, replica, channel) == ReplicationSource::Pod(source)
    })
}

/// The report that shows that a server works, although it cannot be queried.
#[must_use]
pub fn proof_of_life(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&Testimony> {
    let required = match snapshot.members.get(&ordinal)?.server.as_result().err()? {
        // A server whose storage hangs still accepts logins.
        Why::SqlUnavailable {
            obstacle: SqlObstacle::StatementHangs,
            ..
        } => SignOfLife::SendsTransactions,
        _ => SignOfLife::Responds,
    };
    let testimony = snapshot.testimony_about(ordinal)?.ok()?;
    (testimony.sign >= required).then_some(testimony)
}

/// Whether the kernel or the readiness probe confirms that a server hangs, and no member objects.
#[must_use]
pub(crate) fn is_hang_confirmed(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let testimony = snapshot.testimony_about(ordinal).and_then(Result::ok);
    snapshot.members.get(&ordinal).is_some_and(|member| {
        is_process_stopped(member)
            || (member.pod.as_ref().is_some_and(|pod| !pod.is_ready)
                && testimony.is_none_or(|it| it.sign == SignOfLife::Absent))
    })
}

fn is_process_stopped(member: &Member) -> bool {
    member.data_dir.as_result().is_ok_and(|disk| {
        matches!(
            disk.process,
            ServerProcess::Running {
                proc_stat_state: 'T',
                ..
            }
        )
    })
}
