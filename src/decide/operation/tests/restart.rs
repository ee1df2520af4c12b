//! `restart --pod` repairs a server that has ended while its container still runs.

use crate::decide::operation::plan::Refusal;
use crate::decide::operation::testing::New;
use crate::model::disk::ServerProcess;
use crate::model::testing::{files_of, galera_of, single, split_brain};

use super::*;

/// What `restart --pod` begins with for a pod whose server has died.
fn restarted(mut seen: Snapshot, ordinal: u32) -> Result<New, Result<Refusal, String>> {
    let files = files_of(&mut seen, ordinal);
    (files.process, files.died) = (ServerProcess::None, true);
    let why = Why::NotRunning("no mariadbd process runs in the container".to_owned());
    seen.members.get_mut(&Ordinal(ordinal)).unwrap().server = Fact::Unknown(why);
    let beginning = begun(&Intent::Restart(Some(Ordinal(ordinal))), &seen);
    if let Ok(new) = &beginning {
        let Ok(Decision::Go(plan)) = new.next(&seen) else {
            panic!("no plan")
        };
        assert!(
            matches!(&plan.steps[0].act, Action::DeletePods { ordinals } if *ordinals == [Ordinal(ordinal)]),
            "{plan:?}"
        );
    }
    beginning
}

#[test]
fn the_pod_of_a_dead_server_is_made_anew() {
    // In the last case the primary is down, so its replicas cannot be in sync.
    let cases: [(fn() -> Snapshot, u32); 4] = [
        (single, 0),
        (without_second, 1),
        (healthy_replication, 2),
        (healthy_replication, 0),
    ];
    for (base, ordinal) in cases {
        if let Err(Ok(refusal)) = restarted(base(), ordinal) {
            panic!("db-{ordinal}: {refusal:?}");
        }
    }
}

/// A Galera cluster whose other members have noticed that db-1 is gone.
fn without_second() -> Snapshot {
    let mut seen = healthy_galera();
    for ordinal in [0, 2] {
        galera_of(&mut seen, ordinal)
            .view
            .retain(|row| row.name != "db-1");
    }
    seen
}

#[test]
fn of_two_members_none_that_would_be_killed_is_restarted() {
    let mut seen = healthy_galera();
    seen.objects.stateful_set.replicas = 2;
    files_of(&mut seen, 0).killed_at_stop = true;
    let refused = |seen: &Snapshot| matches!(begun(&Intent::Restart(None), seen), Err(Ok(refusal)) if refusal.rule.code == "MDB765");
    assert!(refused(&seen));
    // The hook may shut the server down.
    seen.objects.stateful_set.layout.pre_stop = true;
    assert!(!refused(&seen));
}

/// Its start script takes it for the first member.
#[test]
fn a_restarted_member_that_bootstraps_its_own_cluster_ends_it() {
    let healthy = healthy_galera();
    let restart = new(&Intent::Restart(None), &healthy);
    let mut apart = split_brain();
    apart
        .members
        .get_mut(&Ordinal(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "another".to_owned();
    galera_of(&mut apart, 2)
        .view
        .retain(|row| row.name == "db-2");
    match restart.next(&apart) {
        Ok(Decision::Refuse(refusal)) => assert_eq!(refusal.rule.code, "MDB766", "{refusal:?}"),
        other => panic!("{other:?}"),
    }
}
