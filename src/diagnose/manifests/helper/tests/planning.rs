//! Which volumes get a helper.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::{ContainerState, Node, NodeReady};
use model::testing::healthy_galera;

use super::sample_pod_template;
use crate::manifests::helper::*;

pub(super) fn put_in_crash_loop(snapshot: &mut Snapshot, ordinal: u32) {
    let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
    member.data_dir = Fact::Unknown(Why::NotRunning("it waits".to_owned()));
    member.server = Fact::Unknown(Why::NotRunning("it waits".to_owned()));
    member.pod.as_mut().unwrap().containers[0].state = ContainerState::Waiting {
        reason: "CrashLoopBackOff".to_owned(),
        message: String::new(),
    };
}

pub(super) fn planned_and_impossible(plan: &HelperPlan) -> (Vec<u32>, Vec<(u32, &str)>) {
    let helpers = plan
        .helpers
        .iter()
        .map(|helper| helper.ordinal.number())
        .collect();
    (
        helpers,
        plan.obstacle_by_member
            .iter()
            .map(|(ordinal, why)| (ordinal.number(), why.as_str()))
            .collect(),
    )
}

#[test]
pub(super) fn helpers_are_planned_only_for_unread_volumes_that_can_be_mounted() {
    let template = sample_pod_template();
    let inspected = |snapshot: &Snapshot| {
        plan_file_reading_helpers(
            snapshot,
            HelperBuilder {
                set: snapshot.target_workload(),
                pod_template: &template,
            },
            &BTreeMap::new(),
        )
    };

    let mut snapshot = healthy_galera();
    assert_eq!(
        planned_and_impossible(&inspected(&snapshot)),
        (vec![], vec![])
    );
    (0..3).for_each(|ordinal| put_in_crash_loop(&mut snapshot, ordinal));
    assert_eq!(
        planned_and_impossible(&inspected(&snapshot)),
        (vec![0, 1, 2], vec![])
    );

    let Fact::Known(nodes) = &mut snapshot.objects.nodes else {
        panic!("known")
    };
    nodes[1].readiness = NodeReady::Unresponsive { since: None };
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("known")
    };
    claims.remove(2);
    claims[0].phase = "Pending".to_owned();

    let impossible = vec![
        (0, "the PVC data-db-0 has no volume (Pending)"),
        (1, "its node node-1 does not respond"),
        (2, "there is no PVC data-db-2"),
    ];
    assert_eq!(
        planned_and_impossible(&inspected(&snapshot)),
        (vec![], impossible)
    );
}

/// The scheduler lets a second pod of a `ReadWriteOncePod` PVC wait forever, so none is created.
#[test]
pub(super) fn a_volume_that_only_one_pod_can_use_is_not_read_while_a_pod_uses_it() {
    let template = sample_pod_template();
    let mut snapshot = healthy_galera();
    (0..3).for_each(|ordinal| put_in_crash_loop(&mut snapshot, ordinal));
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("known")
    };
    claims
        .iter_mut()
        .for_each(|claim| claim.access_modes = vec!["ReadWriteOncePod".to_owned()]);

    let take_pod = |snapshot: &mut Snapshot, ordinal| {
        snapshot
            .members
            .get_mut(&Ordinal::new(ordinal))
            .unwrap()
            .pod
            .take()
            .unwrap()
    };
    take_pod(&mut snapshot, 0);
    let unscheduled_pod = take_pod(&mut snapshot, 1);
    snapshot.members.get_mut(&Ordinal::new(1)).unwrap().pod = Some(model::kubernetes::Pod {
        node: None,
        ..unscheduled_pod
    });

    let set = snapshot.target_workload();
    let plan = plan_file_reading_helpers(
        &snapshot,
        HelperBuilder {
            set,
            pod_template: &template,
        },
        &BTreeMap::new(),
    );
    let why = "only one pod can use the PVC data-db-2 (ReadWriteOncePod), and db-2 does";
    assert_eq!(planned_and_impossible(&plan), (vec![0, 1], vec![(2, why)]));
}

#[test]
pub(super) fn no_helper_is_created_for_a_volume_on_a_node_that_does_not_respond() {
    let template = sample_pod_template();
    let mut snapshot = healthy_galera();
    for ordinal in 0..3 {
        put_in_crash_loop(&mut snapshot, ordinal);
        snapshot
            .members
            .get_mut(&Ordinal::new(ordinal))
            .unwrap()
            .pod = None;
    }

    let node = |name: &str, readiness| Node {
        name: name.to_owned(),
        readiness,
        is_cordoned: false,
        taints: Vec::new(),
        zone: None,
    };
    let claim_nodes = BTreeMap::from([
        ("data-db-0".to_owned(), node("node-0", NodeReady::Yes)),
        (
            "data-db-1".to_owned(),
            node("node-1", NodeReady::Unresponsive { since: None }),
        ),
    ]);

    let plan = plan_file_reading_helpers(
        &snapshot,
        HelperBuilder {
            set: snapshot.target_workload(),
            pod_template: &template,
        },
        &claim_nodes,
    );
    assert_eq!(
        planned_and_impossible(&plan),
        (
            vec![0, 2],
            vec![(
                1,
                "the volume of data-db-1 is on node node-1, which does not respond"
            )]
        )
    );
}

#[test]
pub(super) fn no_position_is_recovered_beside_a_running_container() {
    let template = sample_pod_template();
    let mut snapshot = healthy_galera();
    let known = snapshot.members[&Ordinal::new(2)].data_dir.clone();
    put_in_crash_loop(&mut snapshot, 2);
    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().data_dir = known;

    let to_recover: BTreeSet<Ordinal> = [1, 2].map(Ordinal::new).into();
    let plan = plan_position_recovery_helpers(
        &snapshot,
        HelperBuilder {
            set: snapshot.target_workload(),
            pod_template: &template,
        },
        &to_recover,
    );
    let why = "container mariadb runs: no position is recovered beside a server";
    assert_eq!(planned_and_impossible(&plan), (vec![2], vec![(1, why)]));
}
