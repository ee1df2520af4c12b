use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use diagnose::recover::elect_among_stopped_members;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::grastate::Grastate;
use model::galera::gvwstate::Gvwstate;
use model::galera::position::GaleraPosition;
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::kubernetes::Mount;
use model::names::Ordinal;
use model::testing::{galera_state_mut, healthy_galera, noon, running_server_disk};
use model::volumes::disk::{DataDirState, StateFile};

use super::{
    aborting_after, claims_mut, next_plan, scale_to, scale_to_five_with, step_ids, try_begin_scale,
    with_leftover_volumes,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, Step, StepId};
use crate::lifecycle::abort::drop_unavailable_commands;
use crate::lifecycle::decide::decide_operation;
use crate::lifecycle::journal::Operation;
use crate::operations::scale::galera_volumes::{
    RunningGaleraMembers, VolumeComparison, compare_volume, delete_claim_step,
};
use crate::operations::scale::{ExistingVolumePolicy, ScaleProcedure};

#[test]
fn leftover_volumes_are_read_before_anything_starts_on_them() {
    let snapshot = with_leftover_volumes(healthy_galera());
    assert!(
        try_begin_scale(&scale_to(5), &snapshot)
            .unwrap_err()
            .starts_with("MDB751")
    );
    assert!(
        try_begin_scale(&scale_to(2), &snapshot).is_ok(),
        "no new member would start on them"
    );

    let mut partial = with_leftover_volumes(healthy_galera());
    let set = partial.target_workload_mut();
    set.claim_template_names.push("binlog".to_owned());
    assert!(
        try_begin_scale(&scale_to_five_with(ExistingVolumePolicy::Reuse), &partial).is_ok(),
        "the server does not use it"
    );

    let set = partial.target_workload_mut();
    set.pod_layout.mounts.push(Mount {
        volume: "binlog".to_owned(),
        path: "/logs".to_owned(),
        ..set.pod_layout.mounts[0].clone()
    });
    assert!(
        try_begin_scale(&scale_to_five_with(ExistingVolumePolicy::Reuse), &partial)
            .unwrap_err()
            .starts_with("MDB751"),
        "they cannot be mounted"
    );

    let mut unbound = with_leftover_volumes(healthy_galera());
    claims_mut(&mut unbound)
        .iter_mut()
        .skip(3)
        .for_each(|claim| claim.volume_name = None);
    assert!(
        try_begin_scale(&scale_to(5), &unbound).is_ok(),
        "there is no volume yet"
    );

    let mut new_scale =
        try_begin_scale(&scale_to_five_with(ExistingVolumePolicy::Reuse), &snapshot).unwrap();
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        [
            "read the state files",
            "recover positions",
            "start db-3",
            "start db-4"
        ]
    );

    let state_uuid = galera_state_mut(&mut snapshot.clone(), 0)
        .status
        .cluster_state_uuid;
    for ordinal in [3, 4] {
        new_scale
            .volume_read_results
            .data_directories
            .insert(Ordinal::new(ordinal), disk_stopped_at(state_uuid, Some(1)));
    }
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        ["start db-3", "start db-4"]
    );

    // The PVC that exists now was not read.
    let mut other = snapshot.clone();
    claims_mut(&mut other)[3].uid = "another".to_owned();
    assert!(
        next_plan(&other, &new_scale)
            .unwrap_err()
            .starts_with("MDB751")
    );

    // The position of a server that was killed is known only after a recovery.
    new_scale
        .volume_read_results
        .data_directories
        .insert(Ordinal::new(4), disk_stopped_at(state_uuid, None));
    assert_eq!(
        step_ids(&next_plan(&snapshot, &new_scale).unwrap()),
        ["recover positions", "start db-3", "start db-4"]
    );
}

#[test]
fn volumes_are_deleted_only_when_they_hold_nothing_more() {
    let snapshot = with_leftover_volumes(healthy_galera());
    let state_uuid = galera_state_mut(&mut snapshot.clone(), 0)
        .status
        .cluster_state_uuid;
    let mut new_scale =
        try_begin_scale(&scale_to_five_with(ExistingVolumePolicy::Prune), &snapshot).unwrap();
    new_scale.volume_read_results.data_directories = [3, 4]
        .map(|ordinal| (Ordinal::new(ordinal), disk_stopped_at(state_uuid, Some(1))))
        .into_iter()
        .collect::<BTreeMap<_, _>>();
    let first = next_plan(&snapshot, &new_scale).unwrap();
    assert_eq!(
        step_ids(&first),
        [
            "delete data-db-3",
            "delete data-db-4",
            "start db-3",
            "start db-4"
        ]
    );
    assert!(
        first.steps[0].is_irreversible
            && matches!(&first.steps[0].action, Action::DeletePvc { uid, .. } if uid == "uid-3")
    );

    let mut deleting = snapshot.clone();
    claims_mut(&mut deleting)[3].deletion_timestamp = Some(noon());
    assert_eq!(
        next_plan(&deleting, &new_scale),
        Err("PVC data-db-3 is being deleted".to_owned())
    );

    let foreign = Uuid::from_u128(9);
    new_scale
        .volume_read_results
        .data_directories
        .insert(Ordinal::new(4), disk_stopped_at(foreign, Some(7)));
    let accepted_text = format!("db-4:{foreign}:7");
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB752")
    );
    new_scale.scale().accepted_loss = Some(DataLossToken("db-4:of-another-time".to_owned()));
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB752")
    );
    new_scale.scale().accepted_loss = Some(DataLossToken(accepted_text.clone()));
    assert_eq!(
        next_plan(&snapshot, &new_scale)
            .unwrap()
            .possible_data_losses,
        [DataLossToken(accepted_text)]
    );
    new_scale.scale().existing_volume_policy = ExistingVolumePolicy::Reuse;
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB752"),
        "a copy would erase it"
    );

    // The history is the same, but the rows may differ: a server on this volume would join as if
    // they were the same.
    let mut last_of_component = disk_stopped_at(state_uuid, Some(1));
    last_of_component.grastate = StateFile::Parsed(Grastate {
        version: None,
        uuid: state_uuid,
        seqno: Some(1),
        safe_to_bootstrap: Some(true),
    });
    new_scale
        .volume_read_results
        .data_directories
        .insert(Ordinal::new(4), last_of_component);
    let refused = next_plan(&snapshot, &new_scale).unwrap_err();
    assert!(
        refused.starts_with("MDB752")
            && refused.contains("on the volume of db-4 was alone in a primary component"),
        "{refused}"
    );
    assert!(
        refused.contains("that of db-3, at") && refused.contains("may have been with it"),
        "{refused}"
    );

    new_scale.scale().existing_volume_policy = ExistingVolumePolicy::Prune;
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB752"),
        "another loss was accepted"
    );
    new_scale.scale().accepted_loss = Some(DataLossToken(format!("db-4:{state_uuid}:1")));
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB752"),
        "that of its companion was not"
    );
    let accepted_text = format!("db-3:{state_uuid}:1,db-4:{state_uuid}:1");
    new_scale.scale().accepted_loss = Some(DataLossToken(accepted_text.clone()));
    let losses = accepted_text
        .split(',')
        .map(|accepted_text| DataLossToken(accepted_text.to_owned()))
        .collect::<Vec<_>>();
    assert_eq!(
        next_plan(&snapshot, &new_scale)
            .unwrap()
            .possible_data_losses,
        losses
    );

    new_scale.volume_read_results.data_directories.insert(
        Ordinal::new(4),
        disk_stopped_at(state_uuid, Some(u64::MAX - 1)),
    );
    for volumes in [ExistingVolumePolicy::Reuse, ExistingVolumePolicy::Prune] {
        new_scale.scale().existing_volume_policy = volumes;
        let refused = next_plan(&snapshot, &new_scale).unwrap_err();
        assert!(
            refused.starts_with("MDB753") && refused.contains("only on the volume of db-4"),
            "{refused}"
        );
    }
}

/// Another client has scaled the StatefulSet out and in again while no command ran this operation.
#[test]
fn a_resumed_operation_reads_the_volumes_that_are_new_since_it_began() {
    let snapshot = with_leftover_volumes(healthy_galera());
    for volumes in [ExistingVolumePolicy::Reuse, ExistingVolumePolicy::Prune] {
        let mut new_scale = try_begin_scale(&scale_to_five_with(volumes), &snapshot).unwrap();
        let mut other = snapshot.clone();
        claims_mut(&mut other)[4].uid = "another".to_owned();
        assert!(
            next_plan(&other, &new_scale)
                .unwrap_err()
                .starts_with("MDB751")
        );

        let scale = new_scale.scale();
        assert!(
            !scale.record_newly_appeared_pvcs(&other, &[Ordinal::new(4)].into()),
            "this operation has made it"
        );
        let mut already_used = ScaleProcedure {
            first_unreached_ordinal: 5,
            ..scale.clone()
        };
        assert!(
            !already_used.record_newly_appeared_pvcs(&other, &BTreeSet::new()),
            "its servers have run there"
        );
        assert!(
            scale.record_newly_appeared_pvcs(&other, &BTreeSet::new())
                && !scale.record_newly_appeared_pvcs(&other, &BTreeSet::new())
        );
        assert_eq!(
            step_ids(&next_plan(&other, &new_scale).unwrap())[..2],
            ["read the state files", "recover positions"]
        );
    }

    // Without a flag, nothing says what becomes of the volumes.
    let mut new_scale = try_begin_scale(&scale_to(5), &healthy_galera()).unwrap();
    assert!(
        !new_scale
            .scale()
            .record_newly_appeared_pvcs(&snapshot, &BTreeSet::new())
    );
    assert!(
        next_plan(&snapshot, &new_scale)
            .unwrap_err()
            .starts_with("MDB751")
    );
}

/// An abort that would be refused is not printed, nor commands that require it.
#[test]
fn after_an_irreversible_step_a_refusal_names_resume_and_not_abort() {
    let mut snapshot = with_leftover_volumes(healthy_galera());
    let mut new_scale =
        try_begin_scale(&scale_to_five_with(ExistingVolumePolicy::Prune), &snapshot).unwrap();
    for ordinal in [3, 4] {
        new_scale.volume_read_results.data_directories.insert(
            Ordinal::new(ordinal),
            disk_stopped_at(Uuid::from_u128(9), Some(7)),
        );
    }

    let keep = Step::new(
        StepId::RetainVolumes,
        "",
        Action::SetPvcRetentionWhenScaled {
            deletes_pvcs: false,
        },
    );
    let mut operation = Operation {
        is_aborting: false,
        ..aborting_after(new_scale, &keep)
    };
    let suggested_commands = |snapshot: &Snapshot, operation: &Operation| match decide_operation(
        operation.goal,
        &operation.task,
        snapshot,
        &operation.memo,
    ) {
        Ok(Decision::Refuse(refusal)) => {
            format!(
                "{:?}",
                drop_unavailable_commands(snapshot, operation, refusal).suggested_commands
            )
        }
        other => panic!("{other:?}"),
    };

    let before = suggested_commands(&snapshot, &operation);
    assert!(
        before.contains("Plugin(Abort") && before.contains("--accept-data-loss"),
        "{before}"
    );

    operation.begin_step(
        &delete_claim_step(&claims_mut(&mut snapshot)[3].clone()),
        noon(),
    );
    let after = suggested_commands(&snapshot, &operation);
    assert!(
        after.contains("Plugin(Resume")
            && !after.contains("Plugin(Abort")
            && !after.contains("--accept"),
        "{after}"
    );

    claims_mut(&mut snapshot)[4].uid = "another".to_owned();
    let another = suggested_commands(&snapshot, &operation);
    assert!(
        another.contains("Plugin(Resume") && !another.contains("Plugin(Abort"),
        "{another}"
    );
}

fn disk_stopped_at(uuid: Uuid, seqno: Option<u64>) -> DataDirState {
    let state = Grastate {
        version: None,
        uuid,
        seqno,
        safe_to_bootstrap: Some(false),
    };
    DataDirState {
        grastate: StateFile::Parsed(state),
        ..running_server_disk(None)
    }
}

#[test]
fn a_data_directory_is_judged_by_history_and_position() {
    let snapshot = healthy_galera();
    let state_uuid = Uuid::from_u128(1);
    let mut donor = galera_state_mut(&mut snapshot.clone(), 0).status.clone();
    (
        donor.local_state_uuid,
        donor.last_committed,
        donor.cached_downto,
    ) = (state_uuid, Some(90), Some(50));
    let members = RunningGaleraMembers {
        state_uuid,
        highest_seqno: 90,
        possible_donor_statuses: vec![&donor],
    };

    let recovered = |uuid, seqno| RecoveredPosition {
        recovered_by: RecoveredBy::HelperPod,
        position: Fact::Known(GaleraPosition {
            uuid,
            seqno,
            gtid: None,
        }),
    };
    let foreign = Uuid::from_u128(2);
    let incomplete_sst = || DataDirState {
        sst_marker_files: vec!["sst_in_progress".to_owned()],
        ..disk_stopped_at(foreign, Some(3))
    };
    let empty = || DataDirState {
        has_mysql_schema: false,
        grastate: StateFile::Absent,
        ..running_server_disk(None)
    };
    let without_state = || DataDirState {
        grastate: StateFile::Absent,
        ..running_server_disk(None)
    };
    let known = |seqno, can_join_by_ist| VolumeComparison::SameHistory {
        seqno,
        can_join_by_ist,
    };
    let with_safe_to_bootstrap = |seqno, safe| {
        let state = Grastate {
            version: None,
            uuid: state_uuid,
            seqno,
            safe_to_bootstrap: Some(safe),
        };
        DataDirState {
            grastate: StateFile::Parsed(state),
            ..running_server_disk(None)
        }
    };
    let view = |members: u8| Gvwstate {
        my_uuid: Uuid::from_u128(7),
        view_uuid: Uuid::from_u128(7),
        view_number: 3,
        is_bootstrap_view: true,
        segments_by_member: (0..members)
            .map(|member| (Uuid::from_u128(7 + u128::from(member)), 0))
            .collect(),
    };
    let killed = |members| DataDirState {
        gvwstate: StateFile::Parsed(view(members)),
        ..with_safe_to_bootstrap(None, false)
    };
    let apart = |seqno| VolumeComparison::MayHaveDiverged {
        uuid: state_uuid,
        seqno,
        isolated_member: Ordinal::new(3),
    };

    for (name, disk, position, expected) in [
        (
            "empty",
            empty(),
            None,
            VolumeComparison::NoData("no database"),
        ),
        (
            "half a copy",
            incomplete_sst(),
            None,
            VolumeComparison::NoData("an incomplete SST"),
        ),
        (
            "first copy cut",
            DataDirState {
                grastate: StateFile::Empty,
                ..running_server_disk(None)
            },
            None,
            VolumeComparison::NoData("an incomplete SST"),
        ),
        (
            "in reach",
            disk_stopped_at(state_uuid, Some(49)),
            None,
            known(49, true),
        ),
        (
            "out of reach",
            disk_stopped_at(state_uuid, Some(48)),
            None,
            known(48, false),
        ),
        (
            "as far as the group",
            disk_stopped_at(state_uuid, Some(90)),
            None,
            known(90, true),
        ),
        (
            "ahead",
            disk_stopped_at(state_uuid, Some(91)),
            None,
            VolumeComparison::Ahead {
                seqno: 91,
                cluster_seqno: 90,
            },
        ),
        (
            "another history",
            disk_stopped_at(foreign, Some(3)),
            None,
            VolumeComparison::OtherHistory {
                uuid: foreign,
                seqno: Some(3),
            },
        ),
        (
            "another one, killed",
            disk_stopped_at(foreign, None),
            None,
            VolumeComparison::OtherHistory {
                uuid: foreign,
                seqno: None,
            },
        ),
        (
            "killed and recovered",
            disk_stopped_at(state_uuid, None),
            Some(recovered(state_uuid, Some(60))),
            known(60, true),
        ),
        (
            "ahead by recovery",
            disk_stopped_at(state_uuid, None),
            Some(recovered(state_uuid, Some(99))),
            VolumeComparison::Ahead {
                seqno: 99,
                cluster_seqno: 90,
            },
        ),
        (
            "the last of a component, and behind",
            with_safe_to_bootstrap(Some(60), true),
            None,
            apart(60),
        ),
        (
            "the last of a component, as far as the group",
            with_safe_to_bootstrap(Some(90), true),
            None,
            apart(90),
        ),
        (
            "the last of a component, and ahead",
            with_safe_to_bootstrap(Some(91), true),
            None,
            VolumeComparison::Ahead {
                seqno: 91,
                cluster_seqno: 90,
            },
        ),
        (
            "bootstrapped and killed alone",
            killed(1),
            Some(recovered(state_uuid, Some(60))),
            apart(60),
        ),
        (
            "killed among others",
            killed(2),
            Some(recovered(state_uuid, Some(60))),
            known(60, true),
        ),
        (
            "its file given up",
            disk_stopped_at(Uuid::nil(), None),
            Some(recovered(state_uuid, Some(60))),
            known(60, false),
        ),
        (
            "its file given up, of others",
            disk_stopped_at(Uuid::nil(), None),
            Some(recovered(foreign, Some(60))),
            VolumeComparison::OtherHistory {
                uuid: foreign,
                seqno: Some(60),
            },
        ),
        (
            "a server without Galera",
            without_state(),
            Some(recovered(Uuid::nil(), None)),
            VolumeComparison::Unknown("its database was never part of a Galera cluster".to_owned()),
        ),
    ] {
        let positions = position
            .map(|position| (Ordinal::new(3), position))
            .into_iter()
            .collect();
        let alone = disk.was_sole_member().then_some(Ordinal::new(3));
        let election = elect_among_stopped_members(
            &snapshot,
            &BTreeMap::from([(Ordinal::new(3), disk)]),
            &positions,
        );
        assert_eq!(
            compare_volume(&election.candidates[&Ordinal::new(3)], alone, &members),
            expected,
            "{name}"
        );
    }

    let elsewhere = DataDirState {
        datadir: "/tmp/data".to_owned(),
        ..disk_stopped_at(state_uuid, Some(1))
    };
    let election = elect_among_stopped_members(
        &snapshot,
        &BTreeMap::from([(Ordinal::new(3), elsewhere)]),
        &BTreeMap::new(),
    );
    assert!(
        matches!(
            compare_volume(&election.candidates[&Ordinal::new(3)], None, &members),
            VolumeComparison::Unknown(_)
        ),
        "another directory was read"
    );
}
