use serde_json::{Value, json};

use diagnose::volumes::pod_loss::unmovable_refusal;
use model::fact::Fact;
use model::kubernetes::VolumeSource;
use model::testing::single_server_snapshot;

use super::begin::MoveRequest;
use super::template::{mount_claim, moved_workload};
use super::*;
use crate::engine::decision::begin_decision::BeginDecision;

fn workload(mounts: &Value) -> Value {
    json!({"spec": {"template": {"spec": {"containers": [{"name": "mariadb", "volumeMounts": mounts}], "volumes": [{"name": "data", "emptyDir": {}}]}}}})
}

fn begin(is_ephemeral: bool) -> (Snapshot, MoveProcedure) {
    let mut snapshot = single_server_snapshot();
    let mut request = MoveRequest {
        workload: workload(&json!([{"name": "data", "mountPath": "/var/lib/mysql"}])),
        ..MoveRequest::default()
    };
    request.target.storage_class = Some("other".to_owned());
    if is_ephemeral {
        snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
        request.data_bytes = Some(5 << 30);
    }
    let BeginDecision::Begin(_, procedure) = request.begin(&snapshot) else {
        panic!("it does not begin")
    };
    (snapshot, procedure)
}

/// Takes the next step, and returns its id.
fn take(
    procedure: &mut MoveProcedure,
    snapshot: &Snapshot,
    move_result: Option<MoveResult>,
) -> StepId {
    let Ok(Decision::Proceed(plan)) = procedure.decide(snapshot, &Memo::new(snapshot)) else {
        panic!("there is no step")
    };
    let step = &plan.steps[0];
    procedure.record_step_start(step, snapshot.taken_at);
    procedure.record_result(
        &step.action,
        &ActionResults {
            move_result,
            ..ActionResults::default()
        },
        false,
    );
    step.id.clone()
}

#[test]
fn a_pod_with_the_only_data_is_not_stopped_after_a_failed_copy() {
    let (snapshot, mut moving) = begin(true);
    assert_eq!(size_of(moving.plan.claim_spec.as_ref().unwrap()), "10Gi");
    let member = moving.member;
    let results = [
        Some(MoveResult::Prepared(None)),
        Some(MoveResult::Failed("no room".to_owned())),
        None,
        None,
    ];
    assert_eq!(
        results.map(|it| take(&mut moving, &snapshot, it)),
        [
            StepId::CreatePvcs(member),
            StepId::CopyData(member),
            StepId::AllowWrites,
            StepId::DeleteCopy(member)
        ]
    );
    assert_eq!(
        moving.decide(&snapshot, &Memo::new(&snapshot)),
        Ok(Decision::Done)
    );
    assert!(moving.has_missed_goal(&snapshot));
}

#[test]
fn nothing_is_deleted_on_a_pvc_that_another_pod_had_during_the_copy() {
    let (mut snapshot, mut moving) = begin(true);
    let shared = MoveResult::Shared("the pod other has mounted it".to_owned());
    let steps = [Some(MoveResult::Prepared(None)), Some(shared), None]
        .map(|it| take(&mut moving, &snapshot, it));
    assert_eq!(steps[2], StepId::AllowWrites);
    assert_eq!(
        moving.decide(&snapshot, &Memo::new(&snapshot)),
        Ok(Decision::Done)
    );
    assert!(moving.final_remarks(&snapshot)[1].contains("kubectl delete pvc"));

    // Without the old pod, the copy may be all that is left.
    let member = snapshot.members.get_mut(&moving.member).unwrap();
    member.pod.as_mut().unwrap().uid = "replaced".to_owned();
    assert_eq!(
        moving.final_remarks(&snapshot),
        [
            &format!("The PVC {} stays as it is.", moving.plan.claim),
            "If db has lost its data with its container, keep the PVC, although the copy there may be incomplete."
        ]
    );
}

#[test]
fn a_slow_server_without_a_pvc_is_told_to_wait_longer() {
    let (mut snapshot, moving) = begin(true);
    snapshot.members.get_mut(&moving.member).unwrap().server =
        Fact::Unknown(Why::TimedOut(std::time::Duration::from_secs(3)));
    let refusal = unmovable_refusal(&snapshot).unwrap();
    assert!(refusal.evidence[1].contains("--pod-timeout"), "{refusal:?}");
}

#[test]
fn a_copy_is_not_used_once_clients_may_have_written() {
    let (snapshot, mut moving) = begin(false);
    let witness = CopyWitness {
        generation: snapshot.target_workload().generation - 1,
        ..CopyWitness::default()
    };
    moving.stage = Stage::Copied(witness.clone());
    assert_eq!(
        take(&mut moving, &snapshot, None),
        StepId::Stop(moving.member)
    );

    let (snapshot, mut moving) = begin(true);
    moving.stage = Stage::Copied(witness);
    assert_eq!(
        take(&mut moving.clone(), &snapshot, None),
        StepId::SwitchVolume
    );
    moving.record_step_start(&moving.step(MoveStep::Release), snapshot.taken_at);
    assert_eq!(
        take(&mut moving, &snapshot, None),
        StepId::CopyData(moving.member)
    );
}

#[test]
fn other_folders_of_the_volume_stay_and_are_only_read() {
    let (snapshot, mut moving) = begin(false);
    let set = snapshot.target_workload();
    let mounts = json!([{"name": "data", "mountPath": "/var/lib/mysql", "subPath": "db"}, {"name": "data", "mountPath": "/uploads", "subPath": "web"}]);
    let before = workload(&mounts);
    moving.plan.mount = mounts[0].clone();
    moving.plan.switch = VolumeSwitch::Edit(mount_claim(set, &before, &mounts[0], "new"));
    let (_, helper) = moved_workload(&moving.plan, (set, &before), moving.member, true).unwrap();
    let mounts = helper["spec"]["template"]["spec"]["containers"][0]["volumeMounts"]
        .as_array()
        .unwrap();
    assert_eq!(
        Value::from_iter(mounts.iter().map(|it| json!([
            it["name"],
            it["subPath"],
            it["readOnly"]
        ]))),
        json!([
            ["mariadb-data", "db", null],
            ["data", "web", true],
            ["mariadb-data", "db", null],
            ["data", "db", true],
            ["mariadb-data", null, null]
        ])
    );
}

#[test]
fn the_files_of_other_pods_are_neither_replaced_nor_offered_for_deletion() {
    for (sub_path, has_other_pod, offers) in [
        (None, false, [true, true]),
        (Some("db"), true, [true, false]),
        (None, true, [false, false]),
    ] {
        let mut snapshot = single_server_snapshot();
        snapshot.target_workload_mut().pod_layout.mounts[0].shared_pvc_name =
            Some("old".to_owned());
        let other = json!({"metadata": {"name": "web"}, "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "old"}}]}});
        let mut request = MoveRequest {
            workload: workload(
                &json!([{"name": "data", "mountPath": "/var/lib/mysql", "subPath": sub_path}]),
            ),
            pods: Vec::from_iter(has_other_pod.then_some(other)),
            ..MoveRequest::default()
        };
        request.target.claim = Some("new".to_owned());
        let BeginDecision::Begin(_, mut moving) = request.begin(&snapshot) else {
            panic!("it does not begin")
        };
        assert!(!moving.plan.replaces_files);
        moving.stage = Stage::Switched;
        let remarks = moving.final_remarks(&snapshot).concat();
        assert_eq!(
            ["--to pvc/old", "delete pvc old"].map(|it| remarks.contains(it)),
            offers,
            "{remarks}"
        );
    }
}

#[test]
fn no_server_is_started_on_an_unfinished_copy() {
    let (mut snapshot, mut moving) = begin(false);
    let set = snapshot.target_workload_mut();
    set.replicas = 0;
    set.pod_layout
        .shared_pvcs_by_volume
        .insert("data".to_owned(), moving.plan.claim.clone());
    snapshot.members.clear();
    let memo = Memo::new(&snapshot);
    let result = Some(MoveResult::TakenOver(String::new()));
    assert_eq!(take(&mut moving, &snapshot, result), StepId::AllowWrites);
    assert!(matches!(
        moving.decide(&snapshot, &memo),
        Ok(Decision::Refuse(_))
    ));
    assert!(matches!(
        moving.plan_abort(&snapshot, &memo, &[]),
        Decision::Refuse(_)
    ));
    assert!(moving.steps_to_restore_writes(&snapshot, &[]).is_empty());
}
