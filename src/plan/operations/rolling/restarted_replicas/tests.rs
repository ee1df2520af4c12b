use super::*;
use diagnose::evidence::wait_reason::WaitReason;
use model::testing::{healthy_replication, member_files_mut, server_report_mut};

fn topology() -> ExpectedTopology {
    ExpectedTopology::Replication {
        primary: Ordinal::new(0),
        was_writable: true,
    }
}

/// A cluster with the primary db-0 and two replicas, with their `read_only` now and after a
/// restart.
fn cluster_with_replicas(read_only: bool, starts_read_only: bool) -> Snapshot {
    let mut snapshot = healthy_replication();
    for ordinal in [1, 2] {
        server_report_mut(&mut snapshot, ordinal).read_only = read_only;
        member_files_mut(&mut snapshot, ordinal).starts_read_only = Some(starts_read_only);
    }
    snapshot
}

fn correction(before: &Snapshot, restarted: &Snapshot) -> Option<String> {
    let step = WritableReplicas::from_snapshot(before, topology()).correction_step(
        restarted,
        topology(),
        |_| true,
    );
    step.map(|step| step.id.to_string())
}

fn notes(snapshot: &Snapshot) -> String {
    WritableReplicas::from_snapshot(snapshot, topology())
        .plan_notes(snapshot, topology())
        .concat()
}

#[test]
fn a_replica_that_was_read_only_is_made_so_after_its_restart() {
    let before = cluster_with_replicas(true, false);

    assert_eq!(
        correction(&before, &cluster_with_replicas(false, false)).as_deref(),
        Some("close db-1")
    );
    assert_eq!(notes(&cluster_with_replicas(true, true)), "");
}

#[test]
fn replicas_that_are_writable_by_their_configuration_are_restarted_as_they_are() {
    let verify_healthy =
        |snapshot: &Snapshot| topology().verify_healthy(snapshot, &BTreeSet::new());
    let snapshot = cluster_with_replicas(false, false);
    assert_eq!(verify_healthy(&snapshot), Ok(()));
    assert!(notes(&snapshot).contains("Clients must write to db-0 only"));
    assert_eq!(correction(&snapshot, &snapshot), None);

    assert_eq!(
        verify_healthy(&cluster_with_replicas(false, true)),
        Err(WaitReason::new(
            "db-1 accepts writes, although db-0 is the primary"
        ))
    );
}

#[test]
fn a_replica_that_starts_without_a_source_is_attached_while_the_primary_is_writable() {
    let before = healthy_replication();
    let mut restarted = before.clone();
    server_report_mut(&mut restarted, 2).channels.clear();
    assert_eq!(
        correction(&before, &restarted).as_deref(),
        Some("follow db-0")
    );

    server_report_mut(&mut restarted, 2).read_only = false;
    assert_eq!(
        correction(&before, &restarted).as_deref(),
        Some("close db-2")
    );

    server_report_mut(&mut restarted, 0).read_only = true;
    assert_eq!(correction(&before, &restarted), None, "promoted by hand");
}
