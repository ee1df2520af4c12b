//! Tables: which cluster a PVC belongs to, which ones can be deleted, and which can be expanded.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use crate::decide::finding::NextCommand;
use crate::decide::operation::plan::{Loss, Refusal};
use crate::decide::operation::testing::UNMANAGED;
use crate::model::custody::{Autoscaler, Custody};
use crate::model::disk::{ServerProcess, StateFile};
use crate::model::fact::{Fact, Why};
use crate::model::grastate::Grastate;
use crate::model::kubernetes::{Mount, VolumeSource};
use crate::model::manager::Manager;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::testing::{
    disk, galera_of, healthy_galera, healthy_replication, noon, operator_view, server_of, silence,
    single, split_brain, stateful_set,
};
use crate::model::volumes::{Mounts, StorageClass, Volume};

use super::belongs::{By, belongs};
use super::data_template;
use super::expand::{Expansion, expansion, is_shown};
use super::list::{NamespaceVolumes, Stands, VolumeVerdict, entries};
use super::logs::BinlogHistory;
use super::prune::{
    Fate, Leftover, Survivors, autoscaled, fate, leftovers, of_the_set, same_history, survivors,
    survivors_of_both,
};

fn volume(name: &str) -> Volume {
    Volume {
        name: name.to_owned(),
        uid: format!("uid-{name}"),
        labels: BTreeMap::new(),
        deletion: None,
        deleted_with: None,
        phase: "Bound".to_owned(),
        requested: Some("1Gi".to_owned()),
        capacity: Some("1Gi".to_owned()),
        class: Some("standard".to_owned()),
        volume: Some(format!("pv-{name}")),
        conditions: Vec::new(),
        resize: None,
    }
}

fn volumes(count: u32) -> Vec<Volume> {
    (0..count)
        .map(|ordinal| volume(&format!("data-db-{ordinal}")))
        .collect()
}

fn labelled(name: &str, key: &str, value: &str) -> Volume {
    Volume {
        labels: BTreeMap::from([(key.to_owned(), value.to_owned())]),
        ..volume(name)
    }
}

#[test]
fn a_pvc_belongs_to_a_cluster_by_template_by_label_or_only_by_its_name() {
    let mut set = stateful_set(3);
    set.claim_templates = vec!["data".to_owned(), "log-bin".to_owned()];
    let sets = [&set];
    let all: BTreeSet<String> = ["db", "web"].map(str::to_owned).into();
    let of = |claim: &Volume, all: Option<&BTreeSet<String>>| {
        belongs(claim, &sets, all).map(|found| (found.set, found.ordinal.0, found.by))
    };
    let template = |name: &str| By::Template(name.to_owned());
    assert_eq!(
        of(&volume("data-db-7"), Some(&all)),
        Some(("db".to_owned(), 7, template("data")))
    );
    assert_eq!(
        of(&volume("log-bin-db-0"), None),
        Some(("db".to_owned(), 0, template("log-bin")))
    );
    // Of a StatefulSet that no longer exists.
    assert_eq!(
        of(&volume("data-old-1"), Some(&all)),
        Some(("old".to_owned(), 1, By::Name))
    );
    assert_eq!(
        of(&volume("data-old-1"), None),
        None,
        "without a list of StatefulSets, this one may exist"
    );
    let operated = labelled("galera-shop-2", "pvc.k8s.mariadb.com/role", "config");
    let label = By::Label("label pvc.k8s.mariadb.com/role=config".to_owned());
    assert_eq!(of(&operated, None), Some(("shop".to_owned(), 2, label)));
    let chart = labelled(
        "data-my-mariadb-0",
        "app.kubernetes.io/name",
        "mariadb-galera",
    );
    let label = By::Label("label app.kubernetes.io/name=mariadb-galera".to_owned());
    assert_eq!(
        of(&chart, Some(&all)),
        Some(("my-mariadb".to_owned(), 0, label))
    );
    for other in [
        volume("data-web-0"),
        volume("uploads-old-0"),
        volume("data-0"),
        volume("data--0"),
        volume("data-old-01"),
        volume("data-old"),
        labelled("data-old-0", "app.kubernetes.io/name", "postgresql"),
    ] {
        assert_eq!(of(&other, Some(&all)), None, "{}", other.name);
    }
}

#[test]
fn the_data_volume_is_reported_by_the_server_or_the_most_likely_one_in_the_template() {
    let mut seen = healthy_galera();
    let set = &mut seen.objects.stateful_set;
    let mount = |path: &str, volume: &str| Mount {
        path: path.to_owned(),
        volume: volume.to_owned(),
        source: VolumeSource::Claim,
        claim: None,
    };
    set.claim_templates = vec!["galera".to_owned(), "storage".to_owned()];
    set.layout.mounts = vec![
        mount("/etc/mysql/conf.d", "galera"),
        mount("/var/lib/mysql", "storage"),
    ];
    assert_eq!(data_template(&seen), Some("storage"));
    for member in seen.members.values_mut() {
        member.files = Fact::Unknown(Why::NotAsked);
    }
    assert_eq!(
        data_template(&seen),
        Some("galera"),
        "the first mount is the most likely one"
    );
    seen.objects.stateful_set.layout.mounts[0].source = VolumeSource::EmptyDir;
    assert_eq!(data_template(&seen), Some("storage"));
    seen.objects.stateful_set.claim_templates.clear();
    assert_eq!(
        data_template(&seen),
        None,
        "a PVC that the pod template names belongs to no ordinal"
    );
}

/// A StatefulSet without claim templates: every pod mounts the PVC that the pod template names.
fn with_named_claim(mut seen: Snapshot) -> Snapshot {
    let set = &mut seen.objects.stateful_set;
    set.claim_templates.clear();
    let volume = set.layout.mounts[0].volume.clone();
    set.layout.named_claims = BTreeMap::from([(volume, "mysql-pv-claim".to_owned())]);
    seen
}

#[test]
fn a_pvc_that_the_pod_template_names_is_listed_and_never_left_over() {
    let volumes = [volume("mysql-pv-claim"), volume("uploads")];
    let of = |seen: &Snapshot, mounted: &[&str]| {
        let pods = mounted.iter().map(|pod| (*pod).to_owned()).collect();
        let mounts = Fact::Known(Mounts::from([("mysql-pv-claim".to_owned(), pods)]));
        assert_eq!(leftovers(seen, &volumes, &mounts), []);
        let (sets, reclaim) = (
            Fact::Known(BTreeSet::from(["db".to_owned()])),
            Fact::Known(BTreeMap::new()),
        );
        let clusters = std::slice::from_ref(seen);
        let seen = NamespaceVolumes {
            namespace: "shop",
            inspected: &BTreeMap::new(),
            clusters,
            volumes: &volumes,
            mounts: &mounts,
            sets: &sets,
            reclaim: &reclaim,
        };
        let [entry] = &entries(&seen, None)[..] else {
            panic!("one PVC belongs to db")
        };
        (
            entry.stands.clone(),
            entry.used.known().is_ok(),
            entry.verdict.clone(),
        )
    };
    let alone = with_named_claim(single());
    let (stands, is_measured, verdict) = of(&alone, &["db-0"]);
    assert!(
        matches!(stands, Stands::Gtid(_)) && is_measured && verdict == VolumeVerdict::InUse,
        "{stands:?} {verdict:?}"
    );
    let shared = with_named_claim(healthy_galera());
    let (stands, _, verdict) = of(&shared, &["db-0", "db-1", "db-2"]);
    assert!(
        matches!(stands, Stands::Unknown(_)) && verdict == VolumeVerdict::InUse,
        "each pod has its own folder: {stands:?}"
    );
    let mut stopped = alone.clone();
    stopped.objects.stateful_set.replicas = 0;
    stopped.members.clear();
    assert!(
        matches!(of(&stopped, &[]).2, VolumeVerdict::Keep(why) if why.contains("nowhere else"))
    );

    let Expansion::Refuse(refusal) =
        expansion(&alone, &volumes, &[], &"20Gi".parse().unwrap()).unwrap()
    else {
        panic!("it expands")
    };
    assert!(
        refusal.summary.contains("mysql-pv-claim") && refusal.by_hand.len() == 1,
        "{refusal:?}"
    );
}

fn unmanaged() -> Custody {
    Custody {
        horizontal: Fact::Known(Vec::new()),
        vertical: Fact::Known(Vec::new()),
        ..UNMANAGED
    }
}

fn operated(change: impl FnOnce(&mut crate::model::operator::OperatorView)) -> Snapshot {
    let mut seen = healthy_galera();
    let mut view = operator_view();
    change(&mut view);
    let owner = crate::model::kubernetes::Owner {
        api_version: "k8s.mariadb.com/v1alpha1".to_owned(),
        kind: "MariaDB".to_owned(),
        name: "db".to_owned(),
        uid: view.uid.clone(),
    };
    seen.objects.stateful_set.owner = Some(owner);
    seen.objects.manager = Manager::of(&seen.objects.stateful_set, Fact::Known(Some(view)));
    seen
}

fn code(refusal: Option<Refusal>) -> Option<&'static str> {
    refusal.map(|refusal| refusal.rule.code)
}

#[test]
fn no_volume_is_left_over_while_the_desired_members_do_not_run() {
    type Change = fn(&mut Snapshot);
    let changes: [(Change, Option<&str>); 4] = [
        (|_| {}, None),
        (
            |seen| seen.objects.stateful_set.replicas = 0,
            Some("MDB755"),
        ),
        (
            |seen| seen.objects.stateful_set.generation += 1,
            Some("MDB755"),
        ),
        (
            |seen| seen.objects.stateful_set.deletion = Some(seen.taken),
            Some("MDB705"),
        ),
    ];
    for (change, expected) in changes {
        let mut seen = healthy_galera();
        change(&mut seen);
        assert_eq!(code(of_the_set(&seen, None).unwrap()), expected);
    }
    let wants_more = operated(|view| view.spec.replicas = 5);
    assert_eq!(code(of_the_set(&wants_more, None).unwrap()), Some("MDB755"));
    assert_eq!(code(of_the_set(&operated(|_| {}), None).unwrap()), None);
    let mut unread = operated(|_| {});
    let why = Why::Forbidden("get mariadbs".to_owned());
    unread.objects.manager = Manager::of(&unread.objects.stateful_set, Fact::Unknown(why.clone()));
    assert_eq!(
        of_the_set(&unread, None),
        Err(why),
        "the desired number is unknown"
    );
    let scaled = Custody {
        horizontal: Fact::Known(vec![Autoscaler::Keda("shop".to_owned())]),
        ..unmanaged()
    };
    assert_eq!(code(autoscaled("db", &scaled)), Some("MDB704"));
}

#[test]
fn every_member_and_the_whole_cluster_must_be_healthy() {
    assert!(matches!(
        survivors(&healthy_galera()),
        Ok(Survivors::Galera { .. })
    ));
    assert!(
        matches!(survivors(&healthy_replication()), Ok(Survivors::Replication { logs }) if logs.replicas.len() == 2)
    );
    let mut one_logs_little = healthy_replication();
    server_of(&mut one_logs_little, 2).binlog.logs_replicated = false;
    assert!(
        matches!(survivors(&one_logs_little), Ok(Survivors::Other(_))),
        "what this replica applied is in no log"
    );
    assert!(matches!(survivors(&single()), Ok(Survivors::Other(_))));
    type Change = fn(&mut Snapshot);
    let changes: [(Change, &str); 6] = [
        (|seen| silence(seen, 1), "db-1 does not respond"),
        (
            |seen| seen.members.get_mut(&Ordinal(2)).unwrap().pod = None,
            "db-2 has no pod",
        ),
        (
            |seen| {
                seen.members
                    .get_mut(&Ordinal(0))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .ready = false;
            },
            "db-0 is not Ready",
        ),
        (
            |seen| {
                seen.members
                    .get_mut(&Ordinal(0))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .deletion = Some(seen.taken);
            },
            "being deleted",
        ),
        (
            |seen| galera_of(seen, 1).status.local_state_uuid = uuid::Uuid::from_u128(7),
            "another state UUID",
        ),
        (
            |seen| galera_of(seen, 1).status.last_committed = None,
            "last commit",
        ),
    ];
    for (change, says) in changes {
        let mut seen = healthy_galera();
        change(&mut seen);
        let wrong = survivors(&seen).unwrap_err().join("; ");
        assert!(wrong.contains(says), "{says}: {wrong}");
    }
    assert!(survivors(&split_brain()).is_err());
    let mut stopped = healthy_replication();
    server_of(&mut stopped, 1).channels[0].sql_running = false;
    assert!(
        survivors(&stopped).is_err(),
        "a replica that has stopped replicating"
    );
    // All members have what the last of them has.
    let mut apart = healthy_galera();
    galera_of(&mut apart, 0).status.last_committed = Some(90);
    galera_of(&mut apart, 1).status.last_committed = Some(70);
    galera_of(&mut apart, 2).status.last_committed = Some(80);
    assert!(matches!(
        survivors(&apart),
        Ok(Survivors::Galera { committed: 70, .. })
    ));
}

#[test]
fn both_checks_must_agree_and_nothing_may_have_changed() {
    let later = |seen: &Snapshot| {
        let mut later = seen.clone();
        later.taken += SignedDuration::from_secs(9);
        later
    };
    let first = healthy_galera();
    assert!(survivors_of_both(&first, &later(&first)).is_ok());
    let mut down = later(&first);
    silence(&mut down, 1);
    for (one, other) in [(&first, &down), (&down, &first)] {
        assert_eq!(
            survivors_of_both(one, other).unwrap_err().rule.code,
            "MDB756"
        );
    }
    let mut moved = later(&first);
    moved
        .members
        .get_mut(&Ordinal(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "new".to_owned();
    let refusal = survivors_of_both(&first, &moved).unwrap_err();
    assert!(
        refusal.because.join(";").contains("db-2 was replaced"),
        "{refusal:?}"
    );
}

fn mounts(pairs: &[(&str, &str)]) -> Fact<Mounts> {
    let mut mounts = Mounts::new();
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
    let seen = healthy_galera();
    let mut all = volumes(6);
    all[4].deletion = Some(seen.taken);
    all.push(volume("data-other-3"));
    let left = leftovers(
        &seen,
        &all,
        &mounts(&[("data-db-5", "copy"), ("data-db-0", "db-0")]),
    );
    let ordinals: Vec<u32> = left.iter().map(|left| left.ordinal.0).collect();
    assert_eq!(
        ordinals,
        [3, 5],
        "PVCs that are being deleted are not listed"
    );
    assert!(left[0].is_unused() && !left[1].is_unused());
    let unknown = leftovers(
        &seen,
        &all,
        &Fact::Unknown(Why::Forbidden("list pods".to_owned())),
    );
    assert!(!unknown[0].is_unused());
    assert!(matches!(
        fate(&unknown[0], None, &Survivors::Other(String::new()), &[]),
        Fate::Stays { loss: None, .. }
    ));
    // Its pod still exists, although the list of mounts is empty.
    let mut stays = healthy_galera();
    stays.objects.stateful_set.replicas = 2;
    let left = leftovers(&stays, &volumes(3), &mounts(&[]));
    assert!(
        matches!(fate(&left[0], None, &Survivors::Other(String::new()), &[]), Fate::Stays { because, .. } if because.contains("db-2"))
    );
}

#[test]
fn the_loss_of_an_ordinal_has_the_name_of_its_data_pvc() {
    let mut seen = healthy_galera();
    seen.objects.stateful_set.claim_templates = vec!["config".to_owned(), "data".to_owned()];
    let left = leftovers(
        &seen,
        &[volume("config-db-3"), volume("data-db-3")],
        &mounts(&[]),
    );
    assert_eq!(left[0].claims[0].name, "data-db-3");
    let Fate::Stays {
        loss: Some(loss), ..
    } = fate(&left[0], None, &Survivors::Other(String::new()), &[])
    else {
        panic!("it was not read")
    };
    assert_eq!(loss, Loss("data-db-3:unknown:uid-data-db-3".to_owned()));
}

fn sized(change: impl FnOnce(&mut Vec<Volume>)) -> Vec<Volume> {
    let mut all = volumes(4);
    change(&mut all);
    all
}

fn decided(all: &[Volume], expands: Option<bool>, size: &str) -> Expansion {
    let class = expands.map(|expands| StorageClass {
        name: "standard".to_owned(),
        expands,
    });
    expansion(
        &healthy_galera(),
        all,
        &[("standard", Fact::Known(class))],
        &size.parse().unwrap(),
    )
    .unwrap()
}

#[test]
fn what_cannot_be_expanded_is_refused_before_anything_changes() {
    type Change = fn(&mut Vec<Volume>);
    let changes: [(Change, Option<bool>, &str, &str); 9] = [
        (|_| {}, Some(false), "2Gi", "MDB758"),
        (|_| {}, None, "2Gi", "MDB758"),
        (|_| {}, Some(true), "512Mi", "MDB759"),
        (
            |all| all[1].requested = Some("3Gi".to_owned()),
            Some(true),
            "2Gi",
            "MDB759",
        ),
        (|all| drop(all.remove(1)), Some(true), "2Gi", "MDB761"),
        (
            |all| all[1].deletion = Some(jiff::Timestamp::UNIX_EPOCH),
            Some(true),
            "2Gi",
            "MDB761",
        ),
        (
            |all| all[1].phase = "Pending".to_owned(),
            Some(true),
            "2Gi",
            "MDB761",
        ),
        (|all| all[1].class = None, Some(true), "2Gi", "MDB761"),
        (
            |all| all[1].resize = Some("NodeResizeInfeasible".to_owned()),
            Some(true),
            "2Gi",
            "MDB761",
        ),
    ];
    for (change, expands, size, expected) in changes {
        match decided(&sized(change), expands, size) {
            Expansion::Refuse(refusal) => assert_eq!(refusal.rule.code, expected, "{refusal:?}"),
            other => panic!("{expected}: {other:?}"),
        }
    }
    let unread = Fact::Unknown(Why::Forbidden("get storageclasses".to_owned()));
    let asked = expansion(
        &healthy_galera(),
        &volumes(3),
        &[("standard", unread)],
        &"2Gi".parse().unwrap(),
    );
    assert!(
        asked.is_err(),
        "a class that cannot be read may not allow expansion"
    );
    let mut sizeless = volumes(3);
    sizeless[0].requested = None;
    assert!(expansion(&healthy_galera(), &sizeless, &[], &"2Gi".parse().unwrap()).is_err());
}

#[test]
fn only_volumes_of_members_are_expanded_and_only_once() {
    let grows = |all: &[Volume]| match decided(all, Some(true), "2Gi") {
        Expansion::Go(growths) => growths
            .iter()
            .map(|growth| (growth.ordinal.0, growth.asked))
            .collect::<Vec<_>>(),
        Expansion::Nothing => Vec::new(),
        Expansion::Refuse(refusal) => panic!("{refusal:?}"),
    };
    assert_eq!(
        grows(&volumes(4)),
        [(0, false), (1, false), (2, false)],
        "not the left-over one"
    );
    let done = |all: &mut Vec<Volume>| {
        (all[0].requested, all[0].capacity) = (Some("2048Mi".to_owned()), Some("2Gi".to_owned()));
        (all[1].requested, all[1].capacity) = (Some("2Gi".to_owned()), Some("1Gi".to_owned()));
    };
    assert_eq!(
        grows(&sized(done)),
        [(1, true), (2, false)],
        "one is done, one was requested"
    );
    let all_done = sized(|all| {
        all.iter_mut().for_each(|volume| {
            (volume.requested, volume.capacity) = (Some("2Gi".to_owned()), Some("2Gi".to_owned()));
        });
    });
    assert_eq!(grows(&all_done), []);
    let pending = sized(|all| {
        all.clone_from(&all_done);
        all[2].conditions = vec!["FileSystemResizePending".to_owned()];
    });
    assert_eq!(grows(&pending), [(2, true)]);
}

#[test]
fn the_operators_object_sets_the_size_of_its_volumes() {
    let size = "2Gi".parse().unwrap();
    let Ok(Expansion::Refuse(refusal)) = expansion(&operated(|_| {}), &volumes(3), &[], &size)
    else {
        panic!("refused")
    };
    assert_eq!(refusal.rule.code, "MDB760");
    let NextCommand::Kubectl(words) = &refusal.by_hand[0] else {
        panic!("kubectl")
    };
    assert_eq!(
        words.join(" "),
        "patch mariadbs.k8s.mariadb.com db --type merge -p {\"spec\":{\"storage\":{\"size\":\"2Gi\"}}}"
    );
    let mut down = healthy_galera();
    down.objects.stateful_set.replicas = 0;
    assert!(
        matches!(expansion(&down, &volumes(3), &[], &size), Ok(Expansion::Refuse(refusal)) if refusal.rule.code == "MDB761")
    );
}

#[test]
fn an_expanded_file_system_is_recognised_by_its_growth_or_its_size() {
    let size = "2Gi".parse().unwrap();
    assert!(!is_shown(1 << 30, Some(1 << 30), &size));
    assert!(is_shown((1 << 30) + 1, Some(1 << 30), &size));
    // It was expanded before this run.
    assert!(is_shown(2_000_000_000, Some(2_000_000_000), &size));
    assert!(!is_shown(1 << 30, None, &size));
}

#[test]
fn the_list_shows_what_is_known_of_each_pvc() {
    let mut seen = healthy_galera();
    let all = [
        volumes(4),
        vec![
            volume("data-old-0"),
            labelled("storage-gone-0", "pvc.k8s.mariadb.com/role", "storage"),
        ],
    ]
    .concat();
    let mounted = mounts(&[
        ("data-db-0", "db-0"),
        ("data-db-1", "db-1"),
        ("data-db-2", "db-2"),
    ]);
    let sets = Fact::Known(BTreeSet::from(["db".to_owned()]));
    let reclaim = Fact::Unknown(Why::Forbidden("get persistentvolumes".to_owned()));
    let inspected = std::cell::RefCell::new(BTreeMap::new());
    let list = |seen: &Snapshot, only: Option<&str>| {
        let clusters = [seen.clone()];
        let seen = NamespaceVolumes {
            namespace: "shop",
            clusters: &clusters,
            inspected: &inspected.borrow(),
            volumes: &all,
            mounts: &mounted,
            sets: &sets,
            reclaim: &reclaim,
        };
        entries(&seen, only)
    };
    let found = list(&seen, None);
    let verdicts: Vec<(&str, &VolumeVerdict)> = found
        .iter()
        .map(|entry| (entry.volume.name.as_str(), &entry.verdict))
        .collect();
    assert_eq!(verdicts[0], ("data-db-0", &VolumeVerdict::InUse));
    assert!(matches!(found[0].stands, Stands::Galera { .. }) && found[0].used.known().is_ok());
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
    assert_eq!(list(&seen, Some("db")).len(), 4);
    assert!(
        found
            .iter()
            .all(|entry| matches!(entry.reclaim, Fact::Unknown(Why::Forbidden(_))))
    );
    // Its data was read, and it can be deleted; or it cannot, because a member is down.
    let uuid = galera_of(&mut seen, 0).status.cluster_state_uuid;
    let state = Grastate {
        version: None,
        uuid,
        seqno: Some(1),
        safe_to_bootstrap: Some(false),
    };
    let files = crate::model::disk::Disk {
        grastate: StateFile::Parsed(state),
        process: ServerProcess::None,
        ..disk(None)
    };
    inspected
        .borrow_mut()
        .insert("db-3".to_owned(), Fact::Known(files));
    let entry = list(&seen, Some("db")).pop().unwrap();
    assert!(
        matches!(entry.verdict, VolumeVerdict::MayGo(_))
            && entry.stands == Stands::Galera { uuid, seqno: 1 },
        "{entry:?}"
    );
    silence(&mut seen, 1);
    assert!(
        matches!(list(&seen, Some("db")).pop().unwrap().verdict, VolumeVerdict::Keep(why) if why.contains("db-1"))
    );
}

/// `whenDeleted: Delete` marks the PVCs of a deleted StatefulSet, and they are deleted when its last pods end.
#[test]
fn the_data_of_a_pvc_that_is_being_deleted_can_still_be_kept() {
    let mut going = labelled("storage-gone-0", "pvc.k8s.mariadb.com/role", "storage");
    going.deletion = Some(noon());
    let verdict = |policy: &str| {
        let reclaim = Fact::Known(BTreeMap::from([(
            "pv-storage-gone-0".to_owned(),
            policy.to_owned(),
        )]));
        let (mounts, sets, volumes) = (
            mounts(&[]),
            Fact::Known(BTreeSet::new()),
            std::slice::from_ref(&going),
        );
        let seen = NamespaceVolumes {
            namespace: "shop",
            inspected: &BTreeMap::new(),
            clusters: &[],
            volumes,
            mounts: &mounts,
            sets: &sets,
            reclaim: &reclaim,
        };
        entries(&seen, None).pop().unwrap().verdict
    };
    assert!(
        matches!(verdict("Delete"), VolumeVerdict::Going(Some(how)) if how.contains("patch pv pv-storage-gone-0 -p '{"))
    );
    assert_eq!(verdict("Retain"), VolumeVerdict::Going(None));
}

/// The binary log of a replica that stopped gracefully shows the data on its volume.
#[test]
fn a_volume_of_a_replica_is_deleted_if_every_member_has_its_transactions() {
    let with = |logged: Option<&str>| {
        let mut files = disk(None);
        (files.process, files.grastate) = (ServerProcess::None, StateFile::Absent);
        files.logged = logged
            .map(|state| ("binlog".to_owned(), state.parse().unwrap()))
            .into_iter()
            .collect();
        let left = leftovers(&healthy_replication(), &volumes(4), &mounts(&[])).remove(0);
        Leftover {
            files: Fact::Known(files),
            ..left
        }
    };
    let logs = |primary: &str, replica: &str| {
        let replicas = [("db-1".to_owned(), replica.parse().unwrap())].into();
        Survivors::Replication {
            logs: BinlogHistory {
                primary: primary.parse().unwrap(),
                replicas,
                name: "binlog".to_owned(),
            },
        }
    };
    let members = logs("0-1-120,0-2-100", "0-1-110");
    let judged =
        |logged: Option<&str>, members: &Survivors| match fate(&with(logged), None, members, &[]) {
            Fate::Goes {
                because,
                loss: None,
            } => format!("goes: {because}"),
            Fate::Stays {
                because,
                loss: Some(loss),
            } => format!("stays: {because} [{}]", loss.0),
            other => panic!("{other:?}"),
        };
    assert!(judged(Some("0-2-100,0-1-110"), &members).starts_with("goes: every member has"));
    // A replica is behind; a former primary; an unknown server.
    for (logged, words) in [
        ("0-1-115,0-2-100", "[data-db-3:0-1-111..115]"),
        ("0-1-100,0-2-104", "[data-db-3:0-2-101..104]"),
        ("0-1-100,0-9-7,1-2-3", "[data-db-3:0-9-1..7+1-2-1..3]"),
    ] {
        let told = judged(Some(logged), &members);
        assert!(
            told.starts_with("stays: its log has transactions") && told.ends_with(words),
            "{told}"
        );
        let accepted: Vec<Loss> = words
            .trim_matches(['[', ']'])
            .split('+')
            .map(|part| Loss(part.to_owned()))
            .collect();
        assert!(
            matches!(
                fate(&with(Some(logged)), None, &members, &accepted),
                Fate::Goes { .. }
            ),
            "{words}"
        );
        assert!(
            matches!(
                fate(&with(Some(logged)), None, &members, &accepted[1..]),
                Fate::Stays { .. }
            ),
            "{words}"
        );
    }
    for (logged, members) in [
        (None, &members),
        (Some(""), &members),
        (Some("0-1-100"), &Survivors::Other(String::new())),
    ] {
        let told = judged(logged, members);
        assert!(
            told.starts_with("stays") && told.contains("[data-db-3:unknown:"),
            "{told}"
        );
    }
    let later = logs("0-1-130,0-2-100", "0-1-130");
    assert!(same_history(&members, &later) && same_history(&later, &members));
    let another = logs("0-1-119,0-2-130", "0-1-119");
    assert!(
        !same_history(&members, &another),
        "the primary has lost transactions"
    );
}
