//! Table tests: which cluster a PVC belongs to, which PVCs can be deleted, and which can be
//! expanded.

mod expand;
mod leftovers;
mod members;
mod properties;

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use model::cluster::manager::ClusterManager;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::grastate::Grastate;
use model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use model::kubernetes::{Mount, VolumeSource};
use model::names::Ordinal;
use model::testing::NO_OTHER_CONTROLLERS;
use model::testing::{
    galera_state_mut, healthy_galera, healthy_operator_view, healthy_replication,
    make_unresponsive, noon, running_server_disk, server_report_mut, single_server_snapshot,
    split_brain_galera, test_stateful_set,
};
use model::volumes::claims::{PodsByPvc, PvcDetails, StorageClass};
use model::volumes::disk::{ServerProcess, StateFile};

use crate::report::refusal::Refusal;
use crate::report::refusal::loss_token::DataLossToken;
use crate::volumes::data_volume::data_claim_template;

use super::expand::{ExpansionDecision, decide_expansion, has_file_system_grown};
use super::list::{NamespaceVolumes, VolumePosition, VolumeVerdict, list_claims};
use super::logs::BinlogHistory;
use super::ownership::{OwnershipEvidence, find_claim_ownership};
use super::prune::{
    DataOnAllMembers, LeftoverDecision, LeftoverVolumes, autoscaler_refusal,
    confirm_data_on_all_members, data_on_all_members, decide_leftover, find_leftovers,
    is_same_history, stateful_set_refusal,
};

fn bound_volume(name: &str) -> PvcDetails {
    PvcDetails {
        name: name.to_owned(),
        uid: format!("uid-{name}"),
        labels: BTreeMap::new(),
        deletion_timestamp: None,
        owner_pod: None,
        phase: "Bound".to_owned(),
        requested_size: Some("1Gi".to_owned()),
        capacity: Some("1Gi".to_owned()),
        storage_class: Some("standard".to_owned()),
        volume_name: Some(format!("pv-{name}")),
        conditions: Vec::new(),
        resize_status: None,
        is_blank: false,
        successor: None,
    }
}

fn data_volumes(count: u32) -> Vec<PvcDetails> {
    (0..count)
        .map(|ordinal| bound_volume(&format!("data-db-{ordinal}")))
        .collect()
}

fn labelled_volume(name: &str, key: &str, value: &str) -> PvcDetails {
    PvcDetails {
        labels: BTreeMap::from([(key.to_owned(), value.to_owned())]),
        ..bound_volume(name)
    }
}

#[test]
fn a_pvc_belongs_to_a_cluster_by_template_by_label_or_only_by_its_name() {
    let mut set = test_stateful_set(3);
    set.claim_template_names = vec!["data".to_owned(), "log-bin".to_owned()];
    let sets = [&set];
    let all: BTreeSet<String> = ["db", "web"].map(str::to_owned).into();
    let ownership_of = |claim: &PvcDetails, all: Option<&BTreeSet<String>>| {
        find_claim_ownership(claim, &sets, all)
            .map(|found| (found.stateful_set, found.ordinal.number(), found.evidence))
    };
    let template = |name: &str| OwnershipEvidence::ClaimTemplate(name.to_owned());

    assert_eq!(
        ownership_of(&bound_volume("data-db-7"), Some(&all)),
        Some(("db".to_owned(), 7, template("data")))
    );
    assert_eq!(
        ownership_of(&bound_volume("log-bin-db-0"), None),
        Some(("db".to_owned(), 0, template("log-bin")))
    );

    // A PVC of a StatefulSet that no longer exists.
    assert_eq!(
        ownership_of(&bound_volume("data-old-1"), Some(&all)),
        Some(("old".to_owned(), 1, OwnershipEvidence::NameOnly))
    );
    assert_eq!(
        ownership_of(&bound_volume("data-old-1"), None),
        None,
        "without a list of StatefulSets, this one may exist"
    );

    let operated = labelled_volume("galera-shop-2", "pvc.k8s.mariadb.com/role", "config");
    let label = OwnershipEvidence::Label("label pvc.k8s.mariadb.com/role=config".to_owned());
    assert_eq!(
        ownership_of(&operated, None),
        Some(("shop".to_owned(), 2, label))
    );
    let chart = labelled_volume(
        "data-my-mariadb-0",
        "app.kubernetes.io/name",
        "mariadb-galera",
    );
    let label = OwnershipEvidence::Label("label app.kubernetes.io/name=mariadb-galera".to_owned());
    assert_eq!(
        ownership_of(&chart, Some(&all)),
        Some(("my-mariadb".to_owned(), 0, label))
    );

    for other in [
        bound_volume("data-web-0"),
        bound_volume("uploads-old-0"),
        bound_volume("data-0"),
        bound_volume("data--0"),
        bound_volume("data-old-01"),
        bound_volume("data-old"),
        labelled_volume("data-old-0", "app.kubernetes.io/name", "postgresql"),
    ] {
        assert_eq!(ownership_of(&other, Some(&all)), None, "{}", other.name);
    }
}

#[test]
fn the_data_volume_is_reported_by_the_server_or_the_most_likely_one_in_the_template() {
    let mut snapshot = healthy_galera();
    let set = snapshot.target_workload_mut();
    let mount = |path: &str, volume: &str| Mount {
        path: path.to_owned(),
        volume: volume.to_owned(),
        source: VolumeSource::Claim,
        shared_pvc_name: None,
        sub_path: None,
    };
    set.claim_template_names = vec!["galera".to_owned(), "storage".to_owned()];
    set.pod_layout.mounts = vec![
        mount("/etc/mysql/conf.d", "galera"),
        mount("/var/lib/mysql", "storage"),
    ];

    assert_eq!(data_claim_template(&snapshot), Some("storage"));
    for member in snapshot.members.values_mut() {
        member.data_dir = Fact::Unknown(Why::NotRequested);
    }
    assert_eq!(
        data_claim_template(&snapshot),
        Some("galera"),
        "the first mount is the most likely one"
    );
    snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
    assert_eq!(data_claim_template(&snapshot), Some("storage"));
    snapshot.target_workload_mut().claim_template_names.clear();
    assert_eq!(
        data_claim_template(&snapshot),
        None,
        "a PVC that the pod template names belongs to no ordinal"
    );
}

/// A StatefulSet without claim templates: every pod mounts the PVC that the pod template names.
fn with_named_claim(mut snapshot: Snapshot) -> Snapshot {
    let set = snapshot.target_workload_mut();
    set.claim_template_names.clear();
    let volume = set.pod_layout.mounts[0].volume.clone();
    set.pod_layout.shared_pvcs_by_volume = BTreeMap::from([(volume, "mysql-pv-claim".to_owned())]);
    snapshot
}

#[test]
fn a_pvc_that_the_pod_template_names_is_listed_and_never_left_over() {
    let volumes = [bound_volume("mysql-pv-claim"), bound_volume("uploads")];
    let list_entry_of = |snapshot: &Snapshot, mounted: &[&str]| {
        let pods = mounted.iter().map(|pod| (*pod).to_owned()).collect();
        let mounts = Fact::Known(PodsByPvc::from([("mysql-pv-claim".to_owned(), pods)]));
        assert_eq!(find_leftovers(snapshot, &volumes, &mounts), []);
        let sets = Fact::Known(BTreeSet::from(["db".to_owned()]));
        let reclaim = Fact::Known(BTreeMap::new());
        let cluster_snapshots = std::slice::from_ref(snapshot);
        let seen = NamespaceVolumes {
            namespace: "shop",
            leftover_data_dirs_by_pod: &BTreeMap::new(),
            cluster_snapshots,
            volumes: &volumes,
            pods_by_pvc: &mounts,
            stateful_set_names: &sets,
            reclaim_policies: &reclaim,
        };
        let [entry] = &list_claims(&seen, None)[..] else {
            panic!("one PVC belongs to db")
        };
        (
            entry.data_position.clone(),
            entry.used_bytes.as_result().is_ok(),
            entry.verdict.clone(),
        )
    };

    let alone = with_named_claim(single_server_snapshot());
    let (stands, is_measured, verdict) = list_entry_of(&alone, &["db-0"]);
    assert!(
        matches!(stands, VolumePosition::Gtid(_)) && is_measured && verdict == VolumeVerdict::InUse,
        "{stands:?} {verdict:?}"
    );

    let shared = with_named_claim(healthy_galera());
    let (stands, _, verdict) = list_entry_of(&shared, &["db-0", "db-1", "db-2"]);
    assert!(
        matches!(stands, VolumePosition::Unknown(_)) && verdict == VolumeVerdict::InUse,
        "each pod has its own folder: {stands:?}"
    );

    let mut stopped = alone.clone();
    stopped.target_workload_mut().replicas = 0;
    stopped.members.clear();
    assert_eq!(
        list_entry_of(&stopped, &[]).2,
        VolumeVerdict::NeededByMissingPod
    );

    let name = volumes[0].storage_class.clone().unwrap();
    let class = StorageClass {
        is_shared: false,
        name: name.clone(),
        allows_expansion: true,
    };
    let classes = [(name.as_str(), Fact::Known(Some(class)))];
    for snapshot in [&alone, &shared, &stopped] {
        let decision = decide_expansion(snapshot, &volumes, &classes, &"20Gi".parse().unwrap());
        assert!(
            matches!(&decision, Ok(ExpansionDecision::Expand(all)) if all.len() == 1 && all[0].pvc == volumes[0]),
            "{decision:?}"
        );
    }
}

#[test]
fn a_pvc_that_is_named_like_a_leftover_belongs_to_the_workload_that_mounts_it() {
    let set = single_server_snapshot().target_workload().clone();
    let mut other = model::testing::deployment::deployment_with_pods(1)
        .target_workload()
        .clone();
    other.name = "blog".to_owned();
    other.pod_layout.shared_pvcs_by_volume = [("data".to_owned(), "data-db-1".to_owned())].into();

    let found = find_claim_ownership(&bound_volume("data-db-1"), &[&set, &other], None);
    assert_eq!(found.unwrap().stateful_set, "blog");
}

fn custody_without_autoscalers() -> OtherControllers {
    OtherControllers {
        horizontal_autoscalers: Fact::Known(Vec::new()),
        vertical_autoscalers: Fact::Known(Vec::new()),
        ..NO_OTHER_CONTROLLERS
    }
}

fn operator_cluster_with(change: impl FnOnce(&mut model::operator::MariaDbObject)) -> Snapshot {
    let mut snapshot = healthy_galera();
    let mut view = healthy_operator_view();
    change(&mut view);
    let owner = model::kubernetes::ControllerRef {
        api_version: "k8s.mariadb.com/v1alpha1".to_owned(),
        kind: "MariaDB".to_owned(),
        name: "db".to_owned(),
        uid: view.uid.clone(),
    };
    snapshot.target_workload_mut().owner = Some(owner);
    snapshot.objects.manager =
        ClusterManager::detect(snapshot.target_workload(), Fact::Known(Some(view)));
    snapshot
}

fn refusal_code(refusal: Option<Refusal>) -> Option<&'static str> {
    refusal.map(|refusal| refusal.rule.code)
}

fn known_mounts(pairs: &[(&str, &str)]) -> Fact<PodsByPvc> {
    let mut mounts = PodsByPvc::new();
    for (claim, pod) in pairs {
        mounts
            .entry((*claim).to_owned())
            .or_default()
            .insert((*pod).to_owned());
    }
    Fact::Known(mounts)
}

#[test]
fn volumes_of_removed_ordinals_are_left_over_and_read_only_if_no_pod_uses_them() {
    let snapshot = healthy_galera();
    let mut all = data_volumes(6);
    all[4].deletion_timestamp = Some(snapshot.taken_at);
    all.push(bound_volume("data-other-3"));
    let leftover_volumes = find_leftovers(
        &snapshot,
        &all,
        &known_mounts(&[("data-db-5", "copy"), ("data-db-0", "db-0")]),
    );
    let ordinals: Vec<u32> = leftover_volumes
        .iter()
        .map(|leftover| leftover.ordinal.number())
        .collect();
    assert_eq!(
        ordinals,
        [3, 5],
        "PVCs that are being deleted are not listed"
    );
    assert!(leftover_volumes[0].is_unused() && !leftover_volumes[1].is_unused());

    let unknown = find_leftovers(
        &snapshot,
        &all,
        &Fact::Unknown(Why::Forbidden("list pods".to_owned())),
    );
    assert!(!unknown[0].is_unused());
    assert!(matches!(
        decide_leftover(
            &unknown[0],
            None,
            &DataOnAllMembers::NotComparable(String::new()),
            &[]
        ),
        LeftoverDecision::Keep {
            loss_to_accept: None,
            ..
        }
    ));

    // Its pod still exists, although the list of mounts is empty.
    let mut stays = healthy_galera();
    stays.target_workload_mut().replicas = 2;
    let leftover_volumes = find_leftovers(&stays, &data_volumes(3), &known_mounts(&[]));
    assert!(
        matches!(decide_leftover(&leftover_volumes[0], None, &DataOnAllMembers::NotComparable(String::new()), &[]), LeftoverDecision::Keep { reason, .. } if reason.contains("db-2"))
    );
}

#[test]
fn the_loss_of_an_ordinal_has_the_name_of_its_data_pvc() {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().claim_template_names =
        vec!["config".to_owned(), "data".to_owned()];
    let mounts = &mut snapshot.target_workload_mut().pod_layout.mounts;
    mounts.push(Mount {
        path: "/etc/mysql".to_owned(),
        volume: "config".to_owned(),
        ..mounts[0].clone()
    });
    let leftover_volumes = find_leftovers(
        &snapshot,
        &[bound_volume("config-db-3"), bound_volume("data-db-3")],
        &known_mounts(&[]),
    );
    assert_eq!(leftover_volumes[0].claims[0].name, "data-db-3");
    let LeftoverDecision::Keep {
        loss_to_accept: Some(loss),
        ..
    } = decide_leftover(
        &leftover_volumes[0],
        None,
        &DataOnAllMembers::NotComparable(String::new()),
        &[],
    )
    else {
        panic!("it was not read")
    };
    assert_eq!(
        loss,
        DataLossToken(
            "data-db-3:unknown:uid-data-db-3+config-db-3:unknown:uid-config-db-3".to_owned()
        )
    );
}

#[test]
fn the_list_shows_what_is_known_of_each_pvc() {
    let mut snapshot = healthy_galera();
    let all = [
        data_volumes(4),
        vec![
            bound_volume("data-old-0"),
            labelled_volume("storage-gone-0", "pvc.k8s.mariadb.com/role", "storage"),
        ],
    ]
    .concat();
    let mounted = known_mounts(&[
        ("data-db-0", "db-0"),
        ("data-db-1", "db-1"),
        ("data-db-2", "db-2"),
    ]);
    let sets = Fact::Known(BTreeSet::from(["db".to_owned()]));
    let reclaim = Fact::Unknown(Why::Forbidden("get persistentvolumes".to_owned()));
    let inspected = std::cell::RefCell::new(BTreeMap::new());

    let list = |snapshot: &Snapshot, only: Option<&str>| {
        let clusters = [snapshot.clone()];
        let seen = NamespaceVolumes {
            namespace: "shop",
            cluster_snapshots: &clusters,
            leftover_data_dirs_by_pod: &inspected.borrow(),
            volumes: &all,
            pods_by_pvc: &mounted,
            stateful_set_names: &sets,
            reclaim_policies: &reclaim,
        };
        list_claims(&seen, only)
    };

    let found = list(&snapshot, None);
    let verdicts: Vec<(&str, &VolumeVerdict)> = found
        .iter()
        .map(|entry| (entry.pvc.name.as_str(), &entry.verdict))
        .collect();
    assert_eq!(verdicts[0], ("data-db-0", &VolumeVerdict::InUse));
    assert!(
        matches!(found[0].data_position, VolumePosition::Galera { .. })
            && found[0].used_bytes.as_result().is_ok()
    );
    assert!(
        matches!(verdicts[3], ("data-db-3", VolumeVerdict::Keep(why)) if why.contains("--inspect")),
        "{verdicts:?}"
    );
    assert!(
        matches!(verdicts[4], ("storage-gone-0", VolumeVerdict::Keep(why)) if why.contains("pvc.k8s.mariadb.com/role")),
        "{verdicts:?}"
    );
    assert!(
        matches!(verdicts[5], ("data-old-0", VolumeVerdict::Keep(why)) if why.contains("only its name")),
        "{verdicts:?}"
    );
    assert_eq!(list(&snapshot, Some("db")).len(), 4);
    assert!(
        found
            .iter()
            .all(|entry| matches!(entry.reclaim_policy, Fact::Unknown(Why::Forbidden(_))))
    );

    // Its data was read, and it can be deleted; or it cannot, because a member is down.
    let uuid = galera_state_mut(&mut snapshot, 0).status.cluster_state_uuid;
    let state = Grastate {
        version: None,
        uuid,
        seqno: Some(1),
        safe_to_bootstrap: Some(false),
    };
    let files = model::volumes::disk::DataDirState {
        grastate: StateFile::Parsed(state),
        process: ServerProcess::NotRunning,
        ..running_server_disk(None)
    };

    inspected
        .borrow_mut()
        .insert("db-3".to_owned(), Fact::Known(files));
    let entry = list(&snapshot, Some("db")).pop().unwrap();
    assert!(
        matches!(entry.verdict, VolumeVerdict::Prunable(_))
            && entry.data_position == VolumePosition::Galera { uuid, seqno: 1 },
        "{entry:?}"
    );
    make_unresponsive(&mut snapshot, 1);
    assert!(
        matches!(list(&snapshot, Some("db")).pop().unwrap().verdict, VolumeVerdict::Keep(why) if why.contains("db-1"))
    );
}

/// `whenDeleted: Delete` marks the PVCs of a deleted StatefulSet, and they are deleted when its
/// last pods end.
#[test]
fn the_data_of_a_pvc_that_is_being_deleted_can_still_be_kept() {
    let mut terminating = labelled_volume("storage-gone-0", "pvc.k8s.mariadb.com/role", "storage");
    terminating.deletion_timestamp = Some(noon());
    let verdict = |policy: &str| {
        let reclaim = Fact::Known(BTreeMap::from([(
            "pv-storage-gone-0".to_owned(),
            policy.to_owned(),
        )]));
        let mounts = known_mounts(&[]);
        let sets = Fact::Known(BTreeSet::new());
        let volumes = std::slice::from_ref(&terminating);
        let seen = NamespaceVolumes {
            namespace: "shop",
            leftover_data_dirs_by_pod: &BTreeMap::new(),
            cluster_snapshots: &[],
            volumes,
            pods_by_pvc: &mounts,
            stateful_set_names: &sets,
            reclaim_policies: &reclaim,
        };
        list_claims(&seen, None).pop().unwrap().verdict
    };

    assert!(
        matches!(verdict("Delete"), VolumeVerdict::Terminating(Some(how)) if how.contains("patch pv pv-storage-gone-0 -p '{"))
    );
    assert_eq!(verdict("Retain"), VolumeVerdict::Terminating(None));
}

/// The binary log of a replica that stopped gracefully shows the data on its volume.
#[test]
fn a_volume_of_a_replica_is_deleted_if_every_member_has_its_transactions() {
    let leftover_with_log = |logged: Option<&str>| {
        let mut files = running_server_disk(None);
        (files.process, files.grastate) = (ServerProcess::NotRunning, StateFile::Absent);
        files.binlog_states = logged
            .map(|state| ("binlog".to_owned(), state.parse().unwrap()))
            .into_iter()
            .collect();
        let leftover =
            find_leftovers(&healthy_replication(), &data_volumes(4), &known_mounts(&[])).remove(0);
        LeftoverVolumes {
            is_recorded_as_redundant: false,
            claims_with_other_files: Vec::new(),
            data_dir_state: Fact::Known(files),
            ..leftover
        }
    };

    let surviving_logs = |primary: &str, replica: &str| {
        let replica_positions = [("db-1".to_owned(), replica.parse().unwrap())].into();
        DataOnAllMembers::Replication {
            binlog_history: BinlogHistory {
                omits_replicated_changes: false,
                has_setup_transaction: false,
                primary_binlog_state: primary.parse().unwrap(),
                replica_positions,
                log_name: "binlog".to_owned(),
            },
        }
    };

    let members = surviving_logs("0-1-120,0-2-100", "0-1-110");
    let describe_decision = |logged: Option<&str>, members: &DataOnAllMembers| match decide_leftover(
        &leftover_with_log(logged),
        None,
        members,
        &[],
    ) {
        LeftoverDecision::Delete {
            reason,
            accepted_loss: None,
        } => format!("goes: {reason}"),
        LeftoverDecision::Keep {
            reason,
            loss_to_accept: Some(loss),
        } => format!("stays: {reason} [{}]", loss.0),
        other => panic!("{other:?}"),
    };
    assert!(
        describe_decision(Some("0-2-100,0-1-110"), &members).starts_with("goes: every member has")
    );
    // A replica is behind; a former primary; an unknown server.
    for (logged, expected_loss) in [
        ("0-1-115,0-2-100", "[data-db-3:0-1-111..115]"),
        ("0-1-100,0-2-104", "[data-db-3:0-2-101..104]"),
        ("0-1-100,0-9-7,1-2-3", "[data-db-3:0-9-1..7+1-2-1..3]"),
    ] {
        let decision = describe_decision(Some(logged), &members);
        assert!(
            decision.starts_with("stays: its log has transactions")
                && decision.ends_with(expected_loss),
            "{decision}"
        );
        let accepted: Vec<DataLossToken> = expected_loss
            .trim_matches(['[', ']'])
            .split('+')
            .map(|part| DataLossToken(part.to_owned()))
            .collect();
        assert!(
            matches!(
                decide_leftover(&leftover_with_log(Some(logged)), None, &members, &accepted),
                LeftoverDecision::Delete { .. }
            ),
            "{expected_loss}"
        );
        assert!(
            matches!(
                decide_leftover(
                    &leftover_with_log(Some(logged)),
                    None,
                    &members,
                    &accepted[1..]
                ),
                LeftoverDecision::Keep { .. }
            ),
            "{expected_loss}"
        );
    }

    for (logged, members) in [
        (None, &members),
        (Some(""), &members),
        (
            Some("0-1-100"),
            &DataOnAllMembers::NotComparable(String::new()),
        ),
    ] {
        let decision = describe_decision(logged, members);
        assert!(
            decision.starts_with("stays") && decision.contains("[data-db-3:unknown:"),
            "{decision}"
        );
    }

    let later = surviving_logs("0-1-130,0-2-100", "0-1-130");
    assert!(is_same_history(&members, &later) && is_same_history(&later, &members));
    let another = surviving_logs("0-1-119,0-2-130", "0-1-119");
    assert!(
        !is_same_history(&members, &another),
        "the primary has lost transactions"
    );
}

#[test]
fn a_pvc_for_other_files_is_not_judged_by_the_data_directory() {
    let mut snapshot = healthy_galera();
    let set = snapshot.target_workload_mut();
    set.claim_template_names = vec!["data".to_owned(), "dumps".to_owned()];
    set.pod_layout.mounts = [("data", "/var/lib/mysql"), ("dumps", "/dumps")]
        .map(|(volume, path)| Mount {
            path: path.to_owned(),
            volume: volume.to_owned(),
            source: VolumeSource::Claim,
            shared_pvc_name: None,
            sub_path: None,
        })
        .into();
    let volumes = ["data-db-3", "dumps-db-3"].map(bound_volume);
    let leftovers = find_leftovers(&snapshot, &volumes, &Fact::Known(PodsByPvc::new()));
    let members = data_on_all_members(&snapshot).unwrap();
    let is_deleted = |accepted: &str| {
        let accepted = [DataLossToken(accepted.to_owned())];
        matches!(
            decide_leftover(&leftovers[0], None, &members, &accepted),
            LeftoverDecision::Delete { .. }
        )
    };

    assert!(!is_deleted("data-db-3:unknown:uid-data-db-3"));
    assert!(is_deleted(
        "data-db-3:unknown:uid-data-db-3+dumps-db-3:unknown:uid-dumps-db-3"
    ));
}

#[test]
fn the_volumes_that_a_restore_or_a_move_has_left_belong_to_their_cluster() {
    let snapshot = model::testing::healthy_galera();
    let archive = labelled_volume(
        "db-1-before-20260102t040000",
        "kubectl-mariadb/restore",
        "1",
    );
    let former = PvcDetails {
        successor: Some("data-db-2".to_owned()),
        ..bound_volume("data-db-2-before-20260102t040000")
    };
    let found = [archive, former, bound_volume("db-1-before-lunch")].map(|claim| {
        let found = find_claim_ownership(&claim, &[snapshot.target_workload()], None)?;
        Some((found.ordinal.number(), found.evidence))
    });
    let left_by = |number, command| Some((number, OwnershipEvidence::LeftBy(command)));
    assert_eq!(found, [left_by(1, "restore"), left_by(2, "pvc move"), None]);
}
