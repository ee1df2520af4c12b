use std::collections::BTreeSet;

use super::*;
use crate::decide::wait_reason::WaitReason;
use crate::model::testing::{healthy_replication, member_files_mut, server_report_mut};

const REPLICATION_TOPOLOGY: ExpectedTopology = ExpectedTopology::Replication {
    primary: Ordinal::new(0),
    was_writable: true,
};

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

#[test]
fn a_replica_that_is_read_only_has_to_be_so_after_its_restart() {
    let all = [0, 1, 2].map(Ordinal::new);
    let refusal = refuse_if_replica_turns_writable(
        &cluster_with_replicas(true, false),
        REPLICATION_TOPOLOGY,
        &all,
    )
    .unwrap();
    assert_eq!(
        refusal.summary,
        "db-1, db-2 are read-only replicas and would accept writes after their restart"
    );
    assert_eq!(
        refuse_if_replica_turns_writable(
            &cluster_with_replicas(true, false),
            REPLICATION_TOPOLOGY,
            &all[..1]
        ),
        None,
        "the primary alone"
    );

    for (now, then) in [(true, true), (false, false), (false, true)] {
        assert_eq!(
            refuse_if_replica_turns_writable(
                &cluster_with_replicas(now, then),
                REPLICATION_TOPOLOGY,
                &all
            ),
            None,
            "{now} {then}"
        );
    }
}

#[test]
fn replicas_that_are_writable_by_their_configuration_are_restarted_as_they_are() {
    let verify_healthy =
        |snapshot: &Snapshot| REPLICATION_TOPOLOGY.verify_healthy(snapshot, &BTreeSet::new());
    let snapshot = cluster_with_replicas(false, false);
    assert_eq!(verify_healthy(&snapshot), Ok(()));
    assert!(
        writable_replicas_note(&snapshot, REPLICATION_TOPOLOGY)
            .unwrap()
            .contains("Clients must write to db-0 only")
    );

    let made_writable = cluster_with_replicas(false, true);
    assert_eq!(
        verify_healthy(&made_writable),
        Err(WaitReason::new(
            "db-1 accepts writes, although db-0 is the primary"
        ))
    );
    assert_eq!(
        writable_replicas_note(&cluster_with_replicas(true, true), REPLICATION_TOPOLOGY),
        None
    );
}
