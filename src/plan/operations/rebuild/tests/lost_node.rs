//! Rebuilding a member whose node is lost.

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::NodeReady;
use model::names::Ordinal;
use model::testing::{healthy_galera, noon};

use super::{next_plan, rebuild_request, step_ids, try_begin_rebuild, with_inconsistent_member};
use crate::engine::decision::action::Action;
use crate::operations::rebuild::RebuildRequest;

/// db-2 waits for a node: the one with its volume is gone.
fn with_lost_node() -> Snapshot {
    let mut snapshot = with_inconsistent_member();
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    let pod = member.pod.as_mut().unwrap();
    (pod.node, pod.unscheduled_reason) = (
        None,
        Some("Unschedulable: 1 node had volume node affinity conflict".to_owned()),
    );
    pod.containers.clear();
    (member.server, member.data_dir) = (
        Fact::Unknown(Why::NotRunning("no node".to_owned())),
        Fact::Unknown(Why::NotRunning("no node".to_owned())),
    );
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("they are known")
    };
    (claims[2].selected_node, claims[2].provisioner) =
        (Some("node-9".to_owned()), Some("local.example".to_owned()));
    claims[2].is_node_local = Some(true);
    snapshot
}

#[test]
fn a_volume_that_may_be_on_the_network_is_not_lost_with_its_node() {
    for is_local in [Some(false), None] {
        let mut snapshot = with_lost_node();
        let Fact::Known(claims) = &mut snapshot.objects.claims else {
            panic!("they are known")
        };
        claims[2].is_node_local = is_local;
        let refusal_code = try_begin_rebuild(
            &RebuildRequest {
                needs_new_volume: true,
                ..rebuild_request(2)
            },
            &snapshot,
        )
        .err();
        assert_eq!(
            refusal_code.as_deref(),
            Some(diagnose::report::rules::volumes::VOLUME_NOT_REPLACEABLE.code)
        );
    }
}

#[test]
fn a_volume_is_replaced_only_when_its_node_is_lost() {
    let new_volume_request = RebuildRequest {
        needs_new_volume: true,
        ..rebuild_request(2)
    };
    let mut snapshot = with_lost_node();
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &snapshot)
            .err()
            .as_deref(),
        Some("MDB730"),
        "it cannot be reached"
    );

    let operation = try_begin_rebuild(&new_volume_request, &snapshot).unwrap();
    let first = next_plan(&snapshot, &operation).unwrap();
    assert_eq!(step_ids(&first), ["replace data-db-2", "restart db-2"]);
    assert!(
        matches!(&first.steps[0].action, Action::DeletePvc { name, .. } if name == "data-db-2")
    );
    assert!(
        first
            .notes
            .iter()
            .any(|note| note.contains("cannot be read")),
        "{:?}",
        first.notes
    );

    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("they are known")
    };
    claims[2].deletion_timestamp = Some(noon());
    assert_eq!(
        step_ids(&next_plan(&snapshot, &operation).unwrap()),
        ["restart db-2"]
    );

    let mut rejoined = healthy_galera();
    rejoined
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "another".to_owned();
    assert!(
        next_plan(&rejoined, &operation).is_ok_and(|plan| plan.steps.len() == 1),
        "the PVC is the old one"
    );

    let Fact::Known(claims) = &mut rejoined.objects.claims else {
        panic!("they are known")
    };
    claims[2].uid = "another".to_owned();
    assert_eq!(next_plan(&rejoined, &operation), Err("done".to_owned()));

    let refusal_with_node = |ready: Option<NodeReady>, taint: Option<&str>| {
        let mut snapshot = with_lost_node();
        let Fact::Known(nodes) = &mut snapshot.objects.nodes else {
            panic!("they are known")
        };
        let mut node = nodes[0].clone();
        node.name = "node-9".to_owned();
        node.taints.extend(taint.map(str::to_owned));
        nodes.extend(ready.map(|readiness| model::kubernetes::Node { readiness, ..node }));
        try_begin_rebuild(&new_volume_request, &snapshot).err()
    };

    let unresponsive = || Some(NodeReady::Unresponsive { since: None });
    assert_eq!(
        refusal_with_node(unresponsive(), None).as_deref(),
        Some("MDB730"),
        "a node that does not respond may still run"
    );
    assert_eq!(
        refusal_with_node(
            unresponsive(),
            Some("node.kubernetes.io/out-of-service:NoExecute")
        ),
        None
    );
    assert_eq!(
        refusal_with_node(Some(NodeReady::Yes), None).as_deref(),
        Some("MDB729")
    );
    assert_eq!(
        try_begin_rebuild(&new_volume_request, &with_inconsistent_member())
            .err()
            .as_deref(),
        Some("MDB729"),
        "its node is Ready"
    );

    let mut without_provisioner = with_lost_node();
    let Fact::Known(claims) = &mut without_provisioner.objects.claims else {
        panic!("they are known")
    };
    claims[2].provisioner = None;
    assert_eq!(
        try_begin_rebuild(&new_volume_request, &without_provisioner)
            .err()
            .as_deref(),
        Some("MDB729"),
        "no new volume would be created"
    );

    without_provisioner.objects.nodes = Fact::Unknown(Why::Forbidden("get nodes".to_owned()));
    assert!(
        try_begin_rebuild(&new_volume_request, &without_provisioner)
            .unwrap_err()
            .contains("get nodes")
    );
}
