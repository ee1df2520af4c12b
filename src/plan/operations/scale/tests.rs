mod joiner;
mod seeding;
mod stale;

use std::collections::BTreeSet;

use uuid::Uuid;

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::quorum::Quorum;
use model::galera::wsrep::LocalState;
use model::kubernetes::Claim;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::testing::{
    galera_of_two, galera_state_mut, healthy_galera, healthy_replication, noon, partitioned_galera,
    running_pod, server_report_mut, single_server_snapshot, zero_uuid_galera,
};

use super::ScaleRequest;
use super::abort::range_without_unscheduled_pod;
use super::steps::fault_tolerance_note;
use crate::engine::can_stop::{MemberShutdownMode, PodStopRequest, ToleratedLoad};
use crate::engine::checks::gates::reasons_against_stop;
use crate::engine::decision::{Decision, Plan, StartedStep, Step};
use crate::lifecycle::abort::plan_operation_abort;
use crate::lifecycle::intent::Intent;
use crate::lifecycle::journal::Operation;
use crate::operations::scale::ExistingVolumePolicy;
use crate::testing::{self, NewOperation};

fn scale_to(replicas: u32) -> Intent {
    Intent::Scale(ScaleRequest {
        replicas,
        expected_current_replicas: None,
        existing_volume_policy: ExistingVolumePolicy::Refuse,
        accepted_loss: None,
    })
}

fn scale_to_five_with(existing_volume_policy: ExistingVolumePolicy) -> Intent {
    Intent::Scale(ScaleRequest {
        replicas: 5,
        expected_current_replicas: None,
        existing_volume_policy,
        accepted_loss: None,
    })
}

fn try_begin_scale(intent: &Intent, snapshot: &Snapshot) -> Result<NewOperation, String> {
    testing::try_begin_operation(intent, snapshot).map_err(|why| {
        why.map_or_else(
            |why| why,
            |refusal| format!("{} {}", refusal.rule.code, refusal.summary),
        )
    })
}

fn next_plan(snapshot: &Snapshot, new_scale: &NewOperation) -> Result<Plan, String> {
    match new_scale.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => Ok(plan),
        Ok(Decision::Refuse(refusal)) => Err(format!(
            "{} {}",
            refusal.rule.code,
            refusal.evidence.join("; ")
        )),
        Ok(Decision::Wait { why, .. }) => Err(why),
        Ok(Decision::Done) => Err("done".to_owned()),
        Err(why) => Err(why.to_string()),
    }
}

fn step_ids(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(|step| step.id.to_string()).collect()
}

fn claims_mut(snapshot: &mut Snapshot) -> &mut Vec<Claim> {
    match &mut snapshot.objects.claims {
        Fact::Known(claims) => claims,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

/// Adds the volumes of the earlier members db-3 and db-4.
fn with_leftover_volumes(mut snapshot: Snapshot) -> Snapshot {
    let claim = claims_mut(&mut snapshot)[2].clone();
    let claim_of = |ordinal: u32| Claim {
        name: format!("data-db-{ordinal}"),
        uid: format!("uid-{ordinal}"),
        ..claim.clone()
    };
    claims_mut(&mut snapshot).extend([claim_of(3), claim_of(4)]);
    snapshot
}

#[test]
fn members_leave_from_the_top_and_their_volumes_stay() {
    let snapshot = healthy_galera();
    let new_scale = try_begin_scale(&scale_to(1), &snapshot).unwrap();
    let first = next_plan(&snapshot, &new_scale).unwrap();
    assert_eq!(step_ids(&first), ["stop db-2", "stop db-1"]);
    assert!(
        first
            .steps
            .iter()
            .all(|step| !step.is_irreversible && step.undo_action.is_some()),
        "{first:?}"
    );

    let notes = first.notes.join("\n");
    for expected in [
        "A single member has no redundancy",
        "db-1 must shut down gracefully",
        "The volumes of db-1, db-2 stay",
        "--reuse-pvcs",
    ] {
        assert!(notes.contains(expected), "{expected}: {notes}");
    }

    let two = next_plan(
        &snapshot,
        &try_begin_scale(&scale_to(2), &snapshot).unwrap(),
    )
    .unwrap();
    assert!(
        two.notes[0].contains("With 2 members none may fail"),
        "{:?}",
        two.notes
    );
}

#[test]
fn fault_tolerance_counts_weights_and_members_without_data() {
    let quorum = |weights: &[u32], other_weight: u32| {
        let votes = (0..)
            .map(Ordinal::new)
            .zip(weights.iter().copied())
            .collect();
        Quorum::new(weights.iter().sum::<u32>() + other_weight, votes)
    };

    for (replicas, quorum, expected) in [
        (2, quorum(&[1, 1], 0), "With 2 members none may fail"),
        (
            2,
            quorum(&[1, 1], 1),
            "Writes continue with any 1 of 2 members down.",
        ),
        (
            3,
            quorum(&[1; 3], 0),
            "Writes continue with any 1 of 3 members down.",
        ),
        (
            4,
            quorum(&[1; 4], 0),
            "Writes continue with any 1 of 4 members down, as with 3 members: an even number adds no safety.",
        ),
        (
            5,
            quorum(&[3, 1, 1, 1, 1], 0),
            "Writes continue with any 1 of 5 members down.",
        ),
    ] {
        let note = fault_tolerance_note(replicas, Some(&quorum)).unwrap();
        assert!(note.starts_with(expected), "{note}");
    }

    assert_eq!(
        fault_tolerance_note(3, None),
        None,
        "the weights are unknown"
    );
    let three = quorum(&[1, 1], 0).with_member(Ordinal::new(2));
    assert_eq!((three.total_weight(), three.tolerated_failures()), (3, 1));
}

#[test]
fn one_of_two_members_is_removed_only_by_a_graceful_shutdown() {
    let snapshot = galera_of_two();
    let stop = |shutdown_mode| PodStopRequest {
        ordinals: BTreeSet::from([Ordinal::new(1)]),
        stops_nodes_too: false,
        tolerated_load: ToleratedLoad::Any,
        shutdown_mode,
    };

    let mut weighted = snapshot.clone();
    for ordinal in 0..2 {
        galera_state_mut(&mut weighted, ordinal)
            .status
            .cluster_weight = Some(2);
    }
    assert!(
        !reasons_against_stop(&weighted, &stop(MemberShutdownMode::PossiblyAbrupt))
            .unwrap()
            .is_empty()
    );
    assert_eq!(
        reasons_against_stop(&weighted, &stop(MemberShutdownMode::Graceful)),
        Ok(Vec::new())
    );
}

#[test]
fn a_set_that_deletes_volumes_keeps_them_meanwhile() {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().deletes_claims_when_scaled = true;
    let new_scale = try_begin_scale(&scale_to(2), &snapshot).unwrap();
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        ["keep the volumes", "stop db-2", "restore whenScaled"]
    );

    snapshot.target_workload_mut().deletes_claims_when_scaled = false;
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        ["stop db-2", "restore whenScaled"]
    );

    // db-2 has been removed, but its pod has not ended yet. With Delete, its volume would be
    // deleted with it.
    let mut new_scale = new_scale;
    new_scale.expected_ordinal_ranges = vec![OrdinalRange {
        first: Ordinal::new(0),
        replicas: 2,
    }];
    snapshot.target_workload_mut().replicas = 2;
    snapshot
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .deletion_timestamp = Some(noon());
    assert_eq!(
        next_plan(&snapshot, &new_scale),
        Err("db-2 is stopping".to_owned())
    );

    let mut after_removal = galera_of_two();
    assert_eq!(
        step_ids(&next_plan(&after_removal, &new_scale).unwrap()),
        ["restore whenScaled"]
    );
    after_removal
        .target_workload_mut()
        .deletes_claims_when_scaled = true;
    assert_eq!(
        next_plan(&after_removal, &new_scale),
        Err("done".to_owned())
    );

    // Another client sets it to Delete again in the middle.
    new_scale.scale().desired_replicas = 1;
    assert!(
        next_plan(&after_removal, &new_scale)
            .unwrap_err()
            .starts_with("MDB712")
    );
}

#[test]
fn each_refusal_to_scale_has_its_reason() {
    let donor = || {
        let mut snapshot = healthy_galera();
        galera_state_mut(&mut snapshot, 2).status.local_state = LocalState::DonorDesynced;
        snapshot
    };
    let busy = || {
        let mut snapshot = healthy_galera();
        galera_state_mut(&mut snapshot, 0).status.recv_queue = 400;
        snapshot
    };
    let stopped = || {
        let mut snapshot = healthy_replication();
        server_report_mut(&mut snapshot, 1).channels[0].is_sql_thread_running = false;
        snapshot
    };
    let independent = || {
        let mut snapshot = healthy_replication();
        for ordinal in 1..3 {
            server_report_mut(&mut snapshot, ordinal).channels.clear();
        }
        snapshot
    };

    for (name, snapshot, intent, code) in [
        ("to 0", healthy_galera(), scale_to(0), "MDB746"),
        (
            "another number",
            healthy_galera(),
            scale_expecting(5, 4),
            "MDB747",
        ),
        (
            "the number that it has",
            healthy_galera(),
            scale_expecting(3, 3),
            "db has 3 members already",
        ),
        ("too many", healthy_galera(), scale_to(10), "MDB748"),
        (
            "one server",
            single_server_snapshot(),
            scale_to(3),
            "MDB748",
        ),
        ("independent servers", independent(), scale_to(2), "MDB748"),
        (
            "a new replica beside one that does not run",
            stopped(),
            scale_to(4),
            "MDB750",
        ),
        ("a donor", donor(), scale_to(2), "MDB750"),
        ("a donor, and more", donor(), scale_to(5), "MDB750"),
        ("cut off", partitioned_galera(), scale_to(2), "MDB750"),
        ("no history", zero_uuid_galera(), scale_to(2), "MDB750"),
        ("busy", busy(), scale_to(2), "MDB750"),
    ] {
        let message = try_begin_scale(&intent, &snapshot).unwrap_err();
        assert!(message.starts_with(code), "{name}: {message}");
    }

    assert!(
        try_begin_scale(&scale_to(5), &busy()).is_ok(),
        "no member stops"
    );
}

fn scale_expecting(replicas: u32, current: u32) -> Intent {
    Intent::Scale(ScaleRequest {
        replicas,
        expected_current_replicas: Some(current),
        existing_volume_policy: ExistingVolumePolicy::Refuse,
        accepted_loss: None,
    })
}

#[test]
fn a_scale_in_removes_no_primary_and_no_replica_that_is_needed() {
    let snapshot = healthy_replication();
    assert_eq!(
        step_ids(
            &next_plan(
                &snapshot,
                &try_begin_scale(&scale_to(1), &snapshot).unwrap()
            )
            .unwrap()
        ),
        ["stop db-2", "stop db-1"]
    );

    let mut moved = healthy_replication();
    let channel = server_report_mut(&mut moved, 1).channels.clone();
    for ordinal in 0..3 {
        server_report_mut(&mut moved, ordinal).channels = if ordinal == 2 {
            Vec::new()
        } else {
            channel.clone()
        };
        server_report_mut(&mut moved, ordinal).read_only = ordinal != 2;
        for channel in &mut server_report_mut(&mut moved, ordinal).channels {
            channel.source_host = "db-2.db".to_owned();
        }
    }

    let refused = try_begin_scale(&scale_to(2), &moved).unwrap_err();
    assert!(
        refused.starts_with("MDB754 db-2 is the primary of db"),
        "{refused}"
    );

    let mut chain = healthy_replication();
    server_report_mut(&mut chain, 1).channels[0].source_host = "db-2.db".to_owned();
    assert!(
        try_begin_scale(&scale_to(2), &chain)
            .unwrap_err()
            .starts_with("MDB754"),
        "db-1 replicates from it"
    );

    let mut broken = healthy_replication();
    server_report_mut(&mut broken, 1).channels[0].is_sql_thread_running = false;
    assert!(
        try_begin_scale(&scale_to(2), &broken)
            .unwrap_err()
            .starts_with("MDB754"),
        "no other replica replicates"
    );
}

/// With the binary log in InnoDB, no file shows what a stopped replica holds.
#[test]
fn volumes_that_cannot_be_checked_afterwards_are_announced_with_a_way_back() {
    let mut snapshot = healthy_replication();
    let notes = |snapshot: &Snapshot| {
        let mut scale = try_begin_scale(&scale_to(1), snapshot).unwrap();
        scale.replicas_without_own_data.clear();
        next_plan(snapshot, &scale).unwrap().notes.join("\n")
    };

    assert!(
        notes(&snapshot).contains("scale db --replicas 3 --reuse-pvcs"),
        "{}",
        notes(&snapshot)
    );

    for ordinal in 0..3 {
        server_report_mut(&mut snapshot, ordinal)
            .binlog
            .is_in_innodb = true;
    }
    let unchecked_notes = notes(&snapshot);
    assert!(
        unchecked_notes.contains("kubectl scale statefulset/db -n ")
            && unchecked_notes.contains("kubectl delete pvc -n "),
        "{unchecked_notes}"
    );
    assert!(
        !unchecked_notes.contains("--reuse-pvcs") && !unchecked_notes.contains("pvc prune"),
        "{unchecked_notes}"
    );

    let refused = try_begin_scale(
        &scale_to_five_with(ExistingVolumePolicy::Reuse),
        &with_leftover_volumes(snapshot),
    )
    .unwrap_err();
    assert!(
        refused.starts_with("MDB751 the volumes of db-3, db-4 cannot be checked"),
        "{refused}"
    );
}

#[test]
fn members_come_one_by_one() {
    let mut snapshot = healthy_galera();
    let mut new_scale = try_begin_scale(&scale_to(5), &snapshot).unwrap();
    let first = next_plan(&snapshot, &new_scale).unwrap();
    assert_eq!(step_ids(&first), ["start db-3", "start db-4"]);
    let notes = first.notes.join("\n");
    assert!(
        notes.contains("db-3, db-4 receive an SST") && notes.contains("any 2 of 5 members down"),
        "{notes}"
    );

    // The range is longer, and the new member has no pod yet.
    let longer = OrdinalRange {
        first: Ordinal::new(0),
        replicas: 4,
    };
    new_scale.expected_ordinal_ranges = vec![longer];
    snapshot.target_workload_mut().replicas = 4;
    let server = Fact::Unknown(Why::NotRunning("no pod".to_owned()));
    let data_dir = Fact::Unknown(Why::NotRunning("no pod".to_owned()));
    snapshot.members.insert(
        Ordinal::new(3),
        model::cluster::snapshot::Member {
            pod: None,
            server,
            data_dir,
        },
    );
    assert_eq!(
        next_plan(&snapshot, &new_scale),
        Err("db-3 has no pod yet".to_owned())
    );

    snapshot
        .members
        .get_mut(&Ordinal::new(1))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .is_ready = false;
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .contains("db-1 is not Ready")
    );

    snapshot
        .members
        .get_mut(&Ordinal::new(1))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .is_ready = true;

    let mut pending_pod = running_pod(3);
    (
        pending_pod.is_ready,
        pending_pod.node,
        pending_pod.unscheduled_reason,
    ) = (
        false,
        None,
        Some("Unschedulable: 0/3 nodes are available".to_owned()),
    );
    pending_pod.containers.clear();
    snapshot.members.get_mut(&Ordinal::new(3)).unwrap().pod = Some(pending_pod);
    assert_eq!(
        next_plan(&snapshot, &new_scale),
        Err("db-3 cannot be scheduled: Unschedulable: 0/3 nodes are available".to_owned())
    );

    // After a timeout, it might be scheduled hours later.
    assert_eq!(
        range_without_unscheduled_pod(&snapshot, &new_scale),
        Some(OrdinalRange {
            first: Ordinal::new(0),
            replicas: 3
        })
    );
}

#[test]
fn a_newcomer_that_never_joined_is_removed_by_an_abort() {
    let mut snapshot = healthy_galera();
    let new_scale = try_begin_scale(&scale_to(4), &snapshot).unwrap();
    let step = next_plan(&snapshot, &new_scale).unwrap().steps.remove(0);
    let mut operation = aborting_after(new_scale, &step);

    snapshot.target_workload_mut().replicas = 4;
    let mut crashing_member =
        model::testing::running_member(3, server_report_mut(&mut healthy_galera(), 2).clone());
    crashing_member.server = Fact::Unknown(Why::NotRunning("CrashLoopBackOff".to_owned()));
    crashing_member.pod.as_mut().unwrap().containers.clear();
    snapshot.members.insert(Ordinal::new(3), crashing_member);

    let Decision::Proceed(abort_plan) = plan_operation_abort(&snapshot, &operation) else {
        panic!("{:?}", plan_operation_abort(&snapshot, &operation))
    };
    assert_eq!(
        step_ids(&abort_plan),
        ["back to replicas 3, ordinals.start 0"]
    );

    // Deleted volumes do not come back.
    operation.started_steps[0].is_irreversible = true;
    let Decision::Refuse(refusal) = plan_operation_abort(&snapshot, &operation) else {
        panic!("it goes back")
    };
    assert_eq!(refusal.rule.code, "MDB718");
}

fn aborting_after(new: NewOperation, step: &Step) -> Operation {
    Operation {
        is_aborting: true,
        started_steps: vec![StartedStep::new(step, noon())],
        ..new.into_operation()
    }
}
