use super::*;
use crate::lifecycle::abort::plan_operation_abort;
use crate::lifecycle::decide::decide_operation;
use crate::lifecycle::intent::Intent;
use crate::lifecycle::journal::Operation;
use crate::lifecycle::task::Task;
use crate::operations::scale::ExistingVolumePolicy;
use crate::testing::{self, NewOperation};
use model::fact::Fact;
use model::kubernetes::Claim;
use model::names::Ordinal;
use model::operator::{BackupKind, ClusterMode, OperatorBackup};
use model::testing::{
    bound_claim, healthy_replica_member, managing_operator_mut, noon, operator_condition,
    operator_managed_replication, operator_view_mut, server_report_mut,
};

fn set_condition(snapshot: &mut Snapshot, name: &str, holds: bool, reason: &str) {
    let conditions = &mut operator_view_mut(snapshot).status.conditions;
    conditions.retain(|condition| condition.name != name);
    conditions.push(operator_condition(name, holds, reason));
}

fn claims_mut(snapshot: &mut Snapshot) -> &mut Vec<Claim> {
    match &mut snapshot.objects.claims {
        Fact::Known(claims) => claims,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

fn backups_mut(snapshot: &mut Snapshot) -> &mut Vec<OperatorBackup> {
    match &mut managing_operator_mut(snapshot).backups {
        Fact::Known(backups) => backups,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

fn scale_out_backup_with(reason: &str) -> OperatorBackup {
    OperatorBackup {
        storage_location: None,
        kind: BackupKind::Physical,
        name: "db-pb-scaleout".to_owned(),
        uid: "b".to_owned(),
        created_at: Some(noon()),
        schedule: None,
        is_suspended: false,
        complete_condition: Some(operator_condition(
            "Complete",
            reason != "JobRunning",
            reason,
        )),
        last_scheduled_at: None,
        last_one_off_success_at: None,
        ignores_global_priv: None,
        own_retention: None,
        time_zone: None,
        runs: Fact::Known(Vec::new()),
    }
}

fn claim_named(name: &str) -> Claim {
    Claim {
        name: name.to_owned(),
        ..bound_claim(9)
    }
}

/// Sets the replicas in the `MariaDB` object (`requested`), and those of the StatefulSet
/// (`replicas`).
fn set_replicas(snapshot: &mut Snapshot, requested: u32, replicas: u32) {
    operator_view_mut(snapshot).spec.replicas = requested;
    snapshot.target_workload_mut().replicas = replicas;
    for ordinal in 3..replicas {
        snapshot
            .members
            .insert(Ordinal::new(ordinal), healthy_replica_member(ordinal));
    }
    snapshot
        .members
        .retain(|ordinal, _| ordinal.number() < replicas);
}

fn try_begin_scale(snapshot: &Snapshot, replicas: u32) -> Result<NewOperation, String> {
    let intent = Intent::Scale(ScaleRequest {
        replicas,
        expected_current_replicas: None,
        existing_volume_policy: ExistingVolumePolicy::Refuse,
        accepted_loss: None,
    });
    testing::try_begin_operation(&intent, snapshot)
        .map_err(|why| why.map_or_else(|why| why, |refusal| format_refusal(&refusal)))
}

fn format_refusal(refusal: &Refusal) -> String {
    let commands: Vec<String> = refusal
        .suggested_commands
        .iter()
        .map(|command| format!("{:?}", command.words()))
        .collect();
    format!(
        "{} {}; {}; {}",
        refusal.rule.code,
        refusal.summary,
        refusal.evidence.join("; "),
        commands.join("; ")
    )
}

fn steps_or_message(decision: Decision) -> Result<Vec<Step>, String> {
    match decision {
        Decision::Proceed(plan) => Ok(plan.steps),
        Decision::Refuse(refusal) => Err(format_refusal(&refusal)),
        Decision::Wait { why, .. } => Err(why),
        Decision::Done => Err("done".to_owned()),
    }
}

fn next_steps(snapshot: &Snapshot, operation: &Operation) -> Result<Vec<Step>, String> {
    if operation.is_aborting {
        return steps_or_message(plan_operation_abort(snapshot, operation));
    }
    steps_or_message(
        decide_operation(operation.goal, &operation.task, snapshot, &operation.memo)
            .map_err(|why| why.to_string())?,
    )
}

fn step_ids(steps: &[Step]) -> Vec<String> {
    steps.iter().map(|step| step.id.to_string()).collect()
}

fn scale_state(operation: &mut Operation) -> &mut OperatorScale {
    match &mut operation.task {
        Task::OperatorScale(scale) => scale,
        other => panic!("{other:?}"),
    }
}

/// A scale to `replicas` whose first step has begun.
fn scale_with_first_step_begun(snapshot: &mut Snapshot, replicas: u32) -> Operation {
    let mut operation = try_begin_scale(snapshot, replicas)
        .unwrap()
        .into_operation();
    let step = next_steps(snapshot, &operation).unwrap().remove(0);
    operation.begin_step(&step, noon());
    let Action::SetOperatorReplicaCount { to, .. } = step.action else {
        panic!("{step:?}")
    };
    operator_view_mut(snapshot).spec.replicas = to;
    operation
}

#[test]
fn replicas_are_added_one_at_a_time_and_the_backup_pvc_is_deleted() {
    let mut snapshot = operator_managed_replication();
    let new = try_begin_scale(&snapshot, 5).unwrap().into_operation();
    assert_eq!(
        step_ids(&next_steps(&snapshot, &new).unwrap()),
        ["add db-3", "add db-4"]
    );

    let mut operation = scale_with_first_step_begun(&mut snapshot, 5);
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("has not started to add db-3 yet")
    );

    set_condition(&mut snapshot, "ScaledOut", false, "ScalingOut");
    operator_view_mut(&mut snapshot)
        .status
        .scale_out_initial_index = Some(Ordinal::new(3));
    backups_mut(&mut snapshot).push(scale_out_backup_with("JobRunning"));
    let wait_reason = next_steps(&snapshot, &operation).unwrap_err();
    assert!(
        wait_reason.contains("PhysicalBackup db-pb-scaleout: Complete is")
            && wait_reason.contains("ScalingOut"),
        "{wait_reason}"
    );

    set_replicas(&mut snapshot, 4, 4);
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("ScaledOut"),
        "the operator is not done"
    );

    set_condition(&mut snapshot, "ScaledOut", true, "ScaledOut");
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("scaleOutInitialIndex")
    );

    operator_view_mut(&mut snapshot)
        .status
        .scale_out_initial_index = None;
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("has not removed PhysicalBackup")
    );

    backups_mut(&mut snapshot).clear();
    claims_mut(&mut snapshot).push(claim_named("db-pb-scaleout"));
    let cleanup_steps = next_steps(&snapshot, &operation).unwrap();
    assert!(
        step_ids(&cleanup_steps) == ["delete db-pb-scaleout", "add db-4"]
            && cleanup_steps[0].skips_confirmation
    );
    operation.begin_step(&cleanup_steps[0], noon());
    claims_mut(&mut snapshot).pop();
    assert_eq!(
        step_ids(&next_steps(&snapshot, &operation).unwrap()),
        ["add db-4"]
    );

    scale_state(&mut operation).desired_replicas = 4;
    assert_eq!(next_steps(&snapshot, &operation).unwrap_err(), "done");
}

#[test]
fn a_new_replica_has_to_follow_be_ready_and_take_no_writes() {
    let mut snapshot = operator_managed_replication();
    let operation = scale_with_first_step_begun(&mut snapshot, 4);
    set_replicas(&mut snapshot, 4, 4);
    assert_eq!(next_steps(&snapshot, &operation).unwrap_err(), "done");

    let mut writable = snapshot.clone();
    server_report_mut(&mut writable, 3).read_only = false;
    let steps = next_steps(&writable, &operation).unwrap();
    assert!(step_ids(&steps) == ["close db-3"] && steps[0].skips_confirmation);

    let mut behind = snapshot.clone();
    server_report_mut(&mut behind, 3).channels[0].lag_seconds = Some(7);
    assert!(
        next_steps(&behind, &operation)
            .unwrap_err()
            .contains("db-3 is 7 s behind")
    );

    let mut stopped = snapshot.clone();
    server_report_mut(&mut stopped, 3).channels[0].is_sql_thread_running = false;
    assert!(
        next_steps(&stopped, &operation)
            .unwrap_err()
            .contains("does not run on db-3")
    );

    let mut unready = snapshot.clone();
    unready
        .members
        .get_mut(&Ordinal::new(3))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .is_ready = false;
    assert!(
        next_steps(&unready, &operation)
            .unwrap_err()
            .contains("db-3 is not Ready")
    );

    let mut elsewhere = snapshot.clone();
    server_report_mut(&mut elsewhere, 3).channels.clear();
    assert!(next_steps(&elsewhere, &operation).is_err());
    assert!(
        operation
            .verify_stable_between(&snapshot, &snapshot)
            .is_ok()
    );
}

#[test]
fn each_obstacle_to_a_safe_scale_is_named_in_the_refusal() {
    type Change = fn(&mut Snapshot);
    let outwards: [(&str, &str, Change); 12] = [
        ("MDB777", "pvc\", \"prune", |snapshot| {
            claims_mut(snapshot).push(claim_named("data-db-4"));
        }),
        (
            "MDB777",
            "\"delete\", \"pvc\", \"db-pb-scaleout\"",
            |snapshot| claims_mut(snapshot).push(claim_named("db-pb-scaleout")),
        ),
        ("MDB777", "physicalbackups.k8s.mariadb.com", |snapshot| {
            backups_mut(snapshot).push(scale_out_backup_with("JobComplete"));
        }),
        ("MDB774", "\"unsuspend\"", |snapshot| {
            operator_view_mut(snapshot).spec.is_suspended = true;
        }),
        ("MDB774", "Updated", |snapshot| {
            set_condition(snapshot, "Updated", false, "Updating");
        }),
        ("MDB774", "ScaleOutError", |snapshot| {
            set_condition(snapshot, "ScaledOut", false, "ScaleOutError");
        }),
        ("MDB774", "ResizingStorage", |snapshot| {
            set_condition(snapshot, "StorageResized", false, "ResizingStorage");
        }),
        ("MDB774", "ReplicaRecovering", |snapshot| {
            set_condition(snapshot, "ReplicaRecovered", false, "ReplicaRecovering");
        }),
        ("MDB774", "move from db-0 to db-1", |snapshot| {
            operator_view_mut(snapshot).spec.primary_index = Some(Ordinal::new(1));
        }),
        (
            "MDB774",
            "ReplicationConfigured of MariaDB db: missing",
            |snapshot| {
                operator_view_mut(snapshot)
                    .status
                    .conditions
                    .retain(|condition| condition.name != "ReplicationConfigured");
            },
        ),
        ("MDB774", "db-2 is not Ready", |snapshot| {
            snapshot
                .members
                .get_mut(&Ordinal::new(2))
                .unwrap()
                .pod
                .as_mut()
                .unwrap()
                .is_ready = false;
        }),
        (
            "MDB774",
            "{\\\"spec\\\":{\\\"replicas\\\":3}}",
            |snapshot| {
                operator_view_mut(snapshot).spec.replicas = 4;
            },
        ),
    ];

    for (code, expected_text, change) in outwards {
        let mut snapshot = operator_managed_replication();
        change(&mut snapshot);
        let refusal = try_begin_scale(&snapshot, 5).unwrap_err();
        assert!(
            refusal.starts_with(code) && refusal.contains(expected_text),
            "{expected_text}: {refusal}"
        );
    }

    let mut unknown = operator_managed_replication();
    managing_operator_mut(&mut unknown).backups =
        Fact::Unknown(Why::Forbidden("list physicalbackups".to_owned()));
    assert!(
        try_begin_scale(&unknown, 4)
            .unwrap_err()
            .contains("list physicalbackups")
    );
    assert!(
        try_begin_scale(&unknown, 2).is_ok(),
        "removing a replica requires no backup"
    );

    assert!(
        try_begin_scale(&operator_managed_replication(), 3)
            .unwrap_err()
            .contains("nothing to do")
    );
    assert!(
        try_begin_scale(&operator_managed_replication(), 1)
            .unwrap_err()
            .starts_with("MDB745")
    );

    let mut standalone = operator_managed_replication();
    operator_view_mut(&mut standalone).spec.mode = ClusterMode::Standalone;
    assert!(
        try_begin_scale(&standalone, 5)
            .unwrap_err()
            .starts_with("MDB745")
    );
}

#[test]
fn a_failed_scale_out_is_cancelled_at_once_and_reported() {
    type Change = fn(&mut Snapshot);
    let fails: [(&str, Change); 4] = [
        ("ScaleOutError", |snapshot| {
            set_condition(snapshot, "ScaledOut", false, "ScaleOutError");
        }),
        ("JobFailed", |snapshot| {
            backups_mut(snapshot).push(scale_out_backup_with("JobFailed"));
        }),
        ("Updating", |snapshot| {
            set_condition(snapshot, "Updated", false, "Updating");
        }),
        ("move from db-0 to db-1", |snapshot| {
            operator_view_mut(snapshot).spec.primary_index = Some(Ordinal::new(1));
        }),
    ];

    for (expected_text, change) in fails {
        let mut snapshot = operator_managed_replication();
        let mut operation = scale_with_first_step_begun(&mut snapshot, 5);
        change(&mut snapshot);
        let step = next_steps(&snapshot, &operation).unwrap().remove(0);
        assert!(
            step.is_emergency
                && step.action
                    == Action::SetOperatorReplicaCount {
                        from: 4,
                        to: 3,
                        scale_out_failure_reason: Some(cancel_reason_of(&step))
                    },
            "{step:?}"
        );

        operation.begin_step(&step, noon());
        operator_view_mut(&mut snapshot).spec.replicas = 3;
        let refusal = next_steps(&snapshot, &operation).unwrap_err();
        assert!(
            refusal.starts_with("MDB775") && refusal.contains(expected_text),
            "{refusal}"
        );

        scale_state(&mut operation).adopt_external_changes(&snapshot, &[]);
        let again = next_steps(&snapshot, &operation);
        assert!(
            again.is_ok() || !again.unwrap_err().starts_with("MDB775"),
            "the user has corrected it before the resume"
        );
    }
}

fn cancel_reason_of(step: &Step) -> String {
    let Action::SetOperatorReplicaCount {
        scale_out_failure_reason: Some(failed),
        ..
    } = &step.action
    else {
        panic!("{step:?}")
    };
    failed.clone()
}

#[test]
fn the_conditions_are_checked_again_before_each_replica() {
    let mut snapshot = operator_managed_replication();
    let operation = scale_with_first_step_begun(&mut snapshot, 5);
    set_replicas(&mut snapshot, 4, 4);
    assert_eq!(
        step_ids(&next_steps(&snapshot, &operation).unwrap()),
        ["add db-4"]
    );

    let mut updating = snapshot.clone();
    set_condition(&mut updating, "Updated", false, "Updating");
    assert!(
        next_steps(&updating, &operation)
            .unwrap_err()
            .contains("Updating")
    );

    let mut stale = snapshot.clone();
    claims_mut(&mut stale).push(claim_named("data-db-4"));
    let refusal = next_steps(&stale, &operation).unwrap_err();
    assert!(
        refusal.starts_with("MDB777") && refusal.contains(r#""operation", "abort""#),
        "{refusal}"
    );

    let mut suspended = snapshot.clone();
    operator_view_mut(&mut suspended).spec.is_suspended = true;
    assert!(
        next_steps(&suspended, &operation)
            .unwrap_err()
            .starts_with("MDB774")
    );

    let mut other = snapshot.clone();
    operator_view_mut(&mut other).spec.replicas = 7;
    assert!(
        next_steps(&other, &operation)
            .unwrap_err()
            .starts_with("MDB712")
    );

    let mut unreadable = snapshot;
    managing_operator_mut(&mut unreadable).mariadb_object =
        Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
    assert!(
        next_steps(&unreadable, &operation)
            .unwrap_err()
            .contains("cannot be read")
    );
}

#[test]
fn replicas_leave_from_the_top_and_never_the_primary() {
    let mut snapshot = operator_managed_replication();
    set_replicas(&mut snapshot, 5, 5);
    let new = try_begin_scale(&snapshot, 2).unwrap().into_operation();
    assert_eq!(
        step_ids(&next_steps(&snapshot, &new).unwrap()),
        ["remove db-4", "remove db-3", "remove db-2"]
    );

    let operation = scale_with_first_step_begun(&mut snapshot, 3);
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("has not removed the replica yet")
    );
    set_replicas(&mut snapshot, 4, 4);
    assert_eq!(
        step_ids(&next_steps(&snapshot, &operation).unwrap()),
        ["remove db-3"]
    );

    let mut wanted = operator_managed_replication();
    (
        operator_view_mut(&mut wanted).spec.primary_index,
        operator_view_mut(&mut wanted).status.current_primary_index,
    ) = (Some(Ordinal::new(2)), Some(Ordinal::new(2)));
    let refusal = try_begin_scale(&wanted, 2).unwrap_err();
    assert!(
        refusal.starts_with("MDB754") && refusal.contains("switchover"),
        "{refusal}"
    );

    let mut frozen = operator_managed_replication();
    operator_view_mut(&mut frozen).spec.update_strategy = Some("Never".to_owned());
    let is_delegated = |replicas| {
        let task = try_begin_scale(&frozen, replicas).unwrap().task;
        matches!(task, Task::OperatorScale(_))
    };
    assert!(!is_delegated(2), "the operator would remove no pod");
    assert!(is_delegated(4), "the operator scales out all the same");
}

#[test]
fn an_aborted_scale_out_is_reverted_completely() {
    let mut snapshot = operator_managed_replication();
    let mut operation = scale_with_first_step_begun(&mut snapshot, 5);
    operation.is_aborting = true;
    set_condition(&mut snapshot, "ScaledOut", false, "ScalingOut");
    let cancel_steps = next_steps(&snapshot, &operation).unwrap();
    assert_eq!(
        (step_ids(&cancel_steps), &cancel_steps[0].action),
        (
            vec!["settle at 3 replicas".to_owned()],
            &Action::SetOperatorReplicaCount {
                from: 4,
                to: 3,
                scale_out_failure_reason: None
            }
        )
    );

    operation.begin_step(&cancel_steps[0], noon());
    operator_view_mut(&mut snapshot).spec.replicas = 3;
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("has not cancelled the scale-out yet")
    );

    set_condition(&mut snapshot, "ScaledOut", true, "ScaledOut");
    claims_mut(&mut snapshot).push(claim_named("db-pb-scaleout"));
    assert_eq!(
        step_ids(&next_steps(&snapshot, &operation).unwrap()),
        ["delete db-pb-scaleout"]
    );

    claims_mut(&mut snapshot).pop();
    assert_eq!(next_steps(&snapshot, &operation).unwrap_err(), "done");

    let mut snapshot = operator_managed_replication();
    let mut operation = scale_with_first_step_begun(&mut snapshot, 5);
    set_replicas(&mut snapshot, 4, 4);
    operation.is_aborting = true;
    // It does not matter whether the new replica has ever replicated.
    model::testing::make_unresponsive(&mut snapshot, 3);
    let removal_steps = next_steps(&snapshot, &operation).unwrap();
    assert_eq!(step_ids(&removal_steps), ["remove db-3 again"]);

    operation.begin_step(&removal_steps[0], noon());
    operator_view_mut(&mut snapshot).spec.replicas = 3;
    assert!(
        next_steps(&snapshot, &operation)
            .unwrap_err()
            .contains("has not removed the replica yet"),
        "it is not told otherwise"
    );

    set_replicas(&mut snapshot, 3, 3);
    assert_eq!(next_steps(&snapshot, &operation).unwrap_err(), "done");
    operator_view_mut(&mut snapshot).spec.replicas = 6;
    assert_eq!(
        next_steps(&snapshot, &operation).unwrap_err(),
        "done",
        "another client has set it"
    );
}

#[test]
fn a_scale_in_ends_where_it_is() {
    let mut snapshot = operator_managed_replication();
    set_replicas(&mut snapshot, 5, 5);
    let mut operation = scale_with_first_step_begun(&mut snapshot, 3);
    operation.is_aborting = true;
    assert_eq!(
        step_ids(&next_steps(&snapshot, &operation).unwrap()),
        ["settle at 5 replicas"],
        "the operator had not applied it"
    );

    set_replicas(&mut snapshot, 4, 4);
    assert_eq!(next_steps(&snapshot, &operation).unwrap_err(), "done");
}

#[test]
fn a_timeout_cancels_what_the_operator_has_not_applied() {
    let mut snapshot = operator_managed_replication();
    let operation = scale_with_first_step_begun(&mut snapshot, 4);
    let step = operation.revert_after_timeout(&snapshot).unwrap();
    assert_eq!(
        step.action,
        Action::SetOperatorReplicaCount {
            from: 4,
            to: 3,
            scale_out_failure_reason: None
        }
    );

    set_replicas(&mut snapshot, 4, 4);
    assert_eq!(operation.revert_after_timeout(&snapshot), None);

    snapshot
        .members
        .get_mut(&Ordinal::new(3))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .unscheduled_reason = Some("no room".to_owned());
    let step = operation.revert_after_timeout(&snapshot).unwrap();
    assert_eq!(
        step.action,
        Action::SetOperatorReplicaCount {
            from: 4,
            to: 3,
            scale_out_failure_reason: None
        },
        "it may find a node hours later"
    );

    set_replicas(&mut snapshot, 7, 3);
    assert_eq!(
        operation.revert_after_timeout(&snapshot),
        None,
        "another client has set it"
    );
}
