//! What a left-over volume must show before it is deleted.

use uuid::Uuid;

use model::volumes::disk::DataDirState;

use super::*;
use crate::pvc::prune::find_possibly_diverged_leftover;

const MEMBERS_AT_50: DataOnAllMembers = DataOnAllMembers::Galera {
    state_uuid: Uuid::from_u128(1),
    last_committed: 50,
};

fn leftover_with(change: impl FnOnce(&mut DataDirState)) -> LeftoverVolumes {
    let mut files = running_server_disk(None);
    files.process = ServerProcess::NotRunning;
    change(&mut files);
    LeftoverVolumes {
        data_dir_state: Fact::Known(files),
        ..find_leftovers(&healthy_replication(), &data_volumes(4), &known_mounts(&[])).remove(0)
    }
}

fn stopped_at(uuid: u128, seqno: u64, was_alone: bool) -> LeftoverVolumes {
    leftover_with(|files| {
        files.grastate = StateFile::Parsed(Grastate {
            version: None,
            uuid: Uuid::from_u128(uuid),
            seqno: Some(seqno),
            safe_to_bootstrap: Some(was_alone),
        });
    })
}

fn is_deleted(leftover: &LeftoverVolumes, members: &DataOnAllMembers) -> bool {
    matches!(
        decide_leftover(leftover, None, members, &[]),
        LeftoverDecision::Delete { .. }
    )
}

#[test]
fn a_galera_volume_is_deleted_up_to_the_position_of_the_members_unless_it_ran_alone() {
    assert!(is_deleted(&stopped_at(1, 50, false), &MEMBERS_AT_50));
    assert!(!is_deleted(&stopped_at(1, 51, false), &MEMBERS_AT_50));
    assert!(!is_deleted(&stopped_at(1, 50, true), &MEMBERS_AT_50));
}

#[test]
fn only_a_volume_of_this_cluster_can_have_diverged_from_it() {
    let leftovers = [stopped_at(2, 9, true), stopped_at(1, 9, true)];
    assert_eq!(
        find_possibly_diverged_leftover(&leftovers, &MEMBERS_AT_50),
        Some(&leftovers[1])
    );
}

#[test]
fn a_volume_without_a_log_needs_both_the_record_of_scale_and_a_source() {
    let members = DataOnAllMembers::NotComparable(String::new());
    for (is_recorded, has_source, expected) in [
        (true, true, true),
        (true, false, false),
        (false, true, false),
    ] {
        let mut leftover = leftover_with(|files| files.has_replication_source = has_source);
        leftover.is_recorded_as_redundant = is_recorded;
        assert_eq!(is_deleted(&leftover, &members), expected);
    }
}

#[test]
fn an_ordinal_is_blank_only_if_all_its_pvcs_are_and_no_pod_waits_for_them() {
    let mut leftover = stopped_at(1, 50, false);
    leftover.claims.push(PvcDetails {
        is_blank: true,
        ..bound_volume("dumps-db-3")
    });
    leftover.claims_with_other_files = vec!["dumps-db-3".to_owned()];
    assert!(!leftover.is_blank());
    assert!(
        is_deleted(&leftover, &MEMBERS_AT_50),
        "a blank PVC has no unread files"
    );

    leftover.claims[0].is_blank = true;
    assert!(leftover.is_blank());
    leftover.used_by = Fact::Known(["db-3".to_owned()].into());
    assert!(!leftover.is_blank());
}

#[test]
fn a_pvc_that_the_server_does_not_mount_is_never_left_over() {
    let mut snapshot = healthy_galera();
    snapshot
        .target_workload_mut()
        .claim_template_names
        .push("sidecar".to_owned());
    assert_eq!(
        find_leftovers(
            &snapshot,
            &[bound_volume("sidecar-db-3")],
            &known_mounts(&[])
        ),
        []
    );
}
