//! Tells a primary that hangs from one that works, and that only the plugin cannot query.

use diagnose::evidence::witnesses::proof_of_life;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::PRIMARY_NOT_PROVEN_DOWN;
use model::cluster::sessions::MemberSessions;
use model::cluster::sessions::waits::{LONG_COMMIT_WAIT, WaitCause};
use model::cluster::snapshot::Snapshot;
use model::cluster::testimony::SignOfLife;
use model::names::Ordinal;
use model::replication::gtid::GtidList;

/// Why a primary that cannot be queried may be working. `None` if its failure is confirmed.
pub(super) fn why_primary_may_work(snapshot: &Snapshot, from: Ordinal) -> Option<String> {
    match snapshot.testimony_about(from)? {
        Ok(_) => proof_of_life(snapshot, from).map(ToString::to_string),
        Err(why) => Some(format!("no replica could be asked about it ({why})")),
    }
}

/// What the replicas see of the primary. `None` if they were not asked, or did not respond.
pub(super) fn sign_of_life(snapshot: &Snapshot, from: Ordinal) -> Option<SignOfLife> {
    Some(snapshot.testimony_about(from)?.ok()?.sign)
}

pub(super) fn refuse_if_primary_may_work(snapshot: &Snapshot, from: Ordinal) -> Option<Refusal> {
    let reason = why_primary_may_work(snapshot, from)?;
    let error = snapshot.members.get(&from)?.server.as_result().err()?;
    let pod = snapshot.pod_name(from);
    let state = match sign_of_life(snapshot, from) {
        Some(SignOfLife::SendsTransactions) => "is alive",
        _ => "may be alive",
    };

    let summary = format!("the primary {pod} cannot be queried, but {state}: {reason}");
    let status = format!("status {} --pod-timeout 30s", snapshot.target.name);
    Some(
        Refusal::new(&PRIMARY_NOT_PROVEN_DOWN, summary)
            .with_evidence([format!("exec in {pod}: {error}")])
            .suggest_plugin_command(&status),
    )
}

/// The end of the binary log of a primary that responds, but whose commits hang without a lock
/// that explains it. A switchover would wait for them.
pub(super) fn position_if_commits_hang(snapshot: &Snapshot, from: Ordinal) -> Option<&GtidList> {
    let member = MemberSessions::of(snapshot, from).ok()?;
    let hangs = member.blocker_trees().iter().any(|tree| {
        tree.cause == WaitCause::Commit
            && (tree.waits.iter()).any(|(_, wait)| wait.duration >= LONG_COMMIT_WAIT)
    });
    hangs.then_some(&member.server.gtid_variables.binlog_pos)
}
