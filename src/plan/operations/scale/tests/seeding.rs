//! The volume of a new replica is like those of the others, no smaller, and used by no other
//! server.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::testing::{healthy_replication, server_report_mut};

use super::{claims_mut, next_plan, scale_to, step_ids, try_begin_scale};
use crate::engine::decision::action::Action;
use crate::operations::scale::claim_manifest::{CREATED_BY_ANNOTATION, build_claim_manifest};
use crate::operations::scale::seeding::delete_unused_claims_steps;

fn workload_json() -> Value {
    json!({"spec": {
        "selector": {"matchLabels": {"app": "db"}},
        "volumeClaimTemplates": [{
            "metadata": {"name": "data", "labels": {"team": "shop"}, "annotations": {"kept": "yes"}},
            "spec": {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        }],
    }})
}

#[test]
fn a_claim_is_made_as_the_set_would_make_it_with_room_for_the_copy() {
    let example_claim = json!({"spec": {"resources": {"requests": {"storage": "8Gi"}}}});
    let manifest =
        build_claim_manifest(&workload_json(), "data", "db-3", &example_claim, "noon").unwrap();
    assert_eq!(manifest["metadata"]["name"], "data-db-3");
    assert_eq!(
        manifest["metadata"]["labels"],
        json!({"team": "shop", "app": "db"})
    );
    assert_eq!(
        manifest["metadata"]["annotations"],
        json!({"kept": "yes", CREATED_BY_ANNOTATION: "noon"})
    );
    assert_eq!(manifest["spec"]["storageClassName"], "fast");
    assert_eq!(manifest["spec"]["resources"]["requests"]["storage"], "8Gi");

    assert!(
        build_claim_manifest(&workload_json(), "data", "db-3", &json!({}), "noon").is_err(),
        "a size that is not known is no size"
    );
    assert!(
        build_claim_manifest(&workload_json(), "logs", "db-3", &example_claim, "noon").is_err()
    );
}

#[test]
fn a_scale_in_of_replicas_adds_none() {
    let mut snapshot = healthy_replication();
    let mut new_scale = try_begin_scale(&scale_to(2), &snapshot).unwrap();

    // Another client has removed one more, and the user has resumed the operation.
    snapshot.target_workload_mut().replicas = 1;
    new_scale.expected_ordinal_ranges = vec![snapshot.ordinal_range()];
    snapshot.members.retain(|ordinal, _| ordinal.number() == 0);
    let refused = next_plan(&snapshot, &new_scale).unwrap_err();
    assert!(refused.starts_with("MDB749"), "{refused}");
}

#[test]
fn each_new_replica_gets_a_volume_a_copy_and_a_pod_in_this_order() {
    let snapshot = healthy_replication();
    let mut new_scale = try_begin_scale(&scale_to(5), &snapshot).unwrap();
    let steps_for = |pod: &str| {
        [
            format!("make the volume of {pod}"),
            format!("seed {pod}"),
            format!("start {pod}"),
        ]
    };
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        [steps_for("db-3"), steps_for("db-4")].concat()
    );

    // The operation continues with the PVC that it has created, as long as that exists.
    let mut with_claim = snapshot.clone();
    let mut created_claim = claims_mut(&mut with_claim)[2].clone();
    (created_claim.name, created_claim.uid) = ("data-db-3".to_owned(), "new".to_owned());
    claims_mut(&mut with_claim).push(created_claim);
    let seeding = new_scale.scale().seeding.as_mut().unwrap();
    seeding
        .created_pvc_uids_by_name
        .insert("data-db-3".to_owned(), "new".to_owned());
    assert_eq!(
        step_ids(&next_plan(&with_claim, &new_scale).unwrap())[..2],
        ["seed db-3", "start db-3"]
    );
    assert_eq!(
        delete_unused_claims_steps(&with_claim, new_scale.scale()).len(),
        1,
        "no server ever ran on it"
    );

    new_scale.scale().seeding.as_mut().unwrap().seeded_ordinals = BTreeSet::from([Ordinal::new(3)]);
    assert_eq!(
        step_ids(&next_plan(&with_claim, &new_scale).unwrap())[0],
        "start db-3"
    );

    // Another client has replaced the PVC: whether it has a copy is unknown, and this operation
    // must not delete it.
    claims_mut(&mut with_claim)[3].uid = "another".to_owned();
    assert_eq!(
        step_ids(&next_plan(&with_claim, &new_scale).unwrap())[..3],
        steps_for("db-3")
    );
    assert!(delete_unused_claims_steps(&with_claim, new_scale.scale()).is_empty());

    // As soon as its pod exists, the PVC is the volume of a member.
    let scale = new_scale.scale();
    (
        scale.first_unreached_ordinal,
        scale.seeding.as_mut().unwrap().created_pvc_uids_by_name,
    ) = (4, [("data-db-3".to_owned(), "another".to_owned())].into());
    assert!(delete_unused_claims_steps(&with_claim, scale).is_empty());
}

#[test]
fn the_primary_is_copied_if_no_replica_can_be() {
    let donor_of = |snapshot: &Snapshot| {
        let new_scale = try_begin_scale(&scale_to(4), snapshot).unwrap();
        let steps = next_plan(snapshot, &new_scale).unwrap().steps;
        steps.into_iter().find_map(|step| match step.action {
            Action::SeedVolume { donor, .. } => Some(snapshot.pod_name(donor)),
            _ => None,
        })
    };

    let mut snapshot = healthy_replication();
    for (by_position, expected) in [(2, "db-1"), (1, "db-0")] {
        server_report_mut(&mut snapshot, by_position).channels[0].uses_gtid = false;
        assert_eq!(donor_of(&snapshot).as_deref(), Some(expected));
    }
}
