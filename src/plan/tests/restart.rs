//! `restart --pod` repairs a server that has ended while its container still runs.

use diagnose::report::refusal::Refusal;
use model::testing::{
    galera_state_mut, member_files_mut, single_server_snapshot, split_brain_galera,
};
use model::volumes::disk::ServerProcess;

use crate::testing::NewOperation;

use super::*;

/// Begins `restart --pod` for a pod whose server has died.
fn restart_dead_server(
    mut snapshot: Snapshot,
    ordinal: u32,
) -> Result<NewOperation, Result<Refusal, String>> {
    let files = member_files_mut(&mut snapshot, ordinal);
    (files.process, files.has_server_exited) = (ServerProcess::NotRunning, true);
    let why = Why::NotRunning("no mariadbd process runs in the container".to_owned());
    snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .server = Fact::Unknown(why);

    let beginning = try_begin_operation(&Intent::Restart(Some(Ordinal::new(ordinal))), &snapshot);
    if let Ok(new) = &beginning {
        let Ok(Decision::Proceed(plan)) = new.decide_next(&snapshot) else {
            panic!("no plan")
        };
        assert!(
            matches!(&plan.steps[0].action, Action::DeletePods { ordinals } if *ordinals == [Ordinal::new(ordinal)]),
            "{plan:?}"
        );
    }

    beginning
}

#[test]
fn the_pod_of_a_dead_server_is_recreated() {
    // In the last case the primary is down, so its replicas cannot be in sync.
    let cases: [(fn() -> Snapshot, u32); 4] = [
        (single_server_snapshot, 0),
        (galera_without_db_1, 1),
        (healthy_replication, 2),
        (healthy_replication, 0),
    ];
    for (base, ordinal) in cases {
        if let Err(Ok(refusal)) = restart_dead_server(base(), ordinal) {
            panic!("db-{ordinal}: {refusal:?}");
        }
    }
}

/// A Galera cluster whose other members have noticed that db-1 is gone.
fn galera_without_db_1() -> Snapshot {
    let mut snapshot = healthy_galera();
    for ordinal in [0, 2] {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .retain(|row| row.name != "db-1");
    }
    snapshot
}

/// The member's start script mistakes it for the first member.
#[test]
fn a_member_that_bootstraps_its_own_cluster_ends_the_restart() {
    let healthy = healthy_galera();
    let restart = begin_test_operation(&Intent::Restart(None), &healthy);
    let mut split_cluster = split_brain_galera();
    split_cluster
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "another".to_owned();
    galera_state_mut(&mut split_cluster, 2)
        .last_primary_view_members
        .retain(|row| row.name == "db-2");

    match restart.decide_next(&split_cluster) {
        Ok(Decision::Refuse(refusal)) => assert_eq!(refusal.rule.code, "MDB766", "{refusal:?}"),
        other => panic!("{other:?}"),
    }
}
