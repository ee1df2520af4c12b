use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::{begun, claims, ids, operation_of, plan, to, with, with_stale};
use crate::decide::operation::abort::forward;
use crate::decide::operation::action::Action;
use crate::decide::operation::decide;
use crate::decide::operation::journal::Operation;
use crate::decide::operation::plan::{Decision, Loss, Step};
use crate::decide::operation::scale::Scale;
use crate::decide::operation::scale::Volumes;
use crate::decide::operation::scale::stale::{MemberStates, VolumeComparison, delete, judge};
use crate::decide::recover::elect_at_rest;
use crate::model::disk::{Disk, StateFile};
use crate::model::fact::Fact;
use crate::model::grastate::Grastate;
use crate::model::gvwstate::Gvwstate;
use crate::model::kubernetes::Mount;
use crate::model::names::Ordinal;
use crate::model::position::Position;
use crate::model::recovered::{Recovered, RecoveredBy};
use crate::model::snapshot::Snapshot;
use crate::model::testing::{disk, galera_of, healthy_galera, noon};

#[test]
fn volumes_that_lie_there_are_read_before_anything_starts_on_them() {
    let seen = with_stale(healthy_galera());
    assert!(begun(&to(5), &seen).unwrap_err().starts_with("MDB751"));
    assert!(
        begun(&to(2), &seen).is_ok(),
        "no new member would start on them"
    );
    let mut some = with_stale(healthy_galera());
    let set = &mut some.objects.stateful_set;
    set.claim_templates.push("binlog".to_owned());
    assert!(
        begun(&with(Volumes::Reuse), &some).is_ok(),
        "the server does not use it"
    );
    let set = &mut some.objects.stateful_set;
    set.layout.mounts.push(Mount {
        volume: "binlog".to_owned(),
        path: "/logs".to_owned(),
        ..set.layout.mounts[0].clone()
    });
    assert!(
        begun(&with(Volumes::Reuse), &some)
            .unwrap_err()
            .starts_with("MDB751"),
        "they cannot be mounted"
    );
    let mut unbound = with_stale(healthy_galera());
    claims(&mut unbound)
        .iter_mut()
        .skip(3)
        .for_each(|claim| claim.volume = None);
    assert!(begun(&to(5), &unbound).is_ok(), "there is no volume yet");

    let mut memo = begun(&with(Volumes::Reuse), &seen).unwrap();
    assert_eq!(
        ids(&plan(&seen, &memo).unwrap()),
        [
            "read the state files",
            "recover positions",
            "start db-3",
            "start db-4"
        ]
    );
    let history = galera_of(&mut seen.clone(), 0).status.cluster_state_uuid;
    for ordinal in [3, 4] {
        memo.recovery
            .files
            .insert(Ordinal(ordinal), stopped_at(history, Some(1)));
    }
    assert_eq!(
        ids(&plan(&seen, &memo).unwrap()),
        ["start db-3", "start db-4"]
    );
    // The PVC that exists now was not read.
    let mut other = seen.clone();
    claims(&mut other)[3].uid = "another".to_owned();
    assert!(plan(&other, &memo).unwrap_err().starts_with("MDB751"));
    // The position of a server that was killed is known only after a recovery.
    memo.recovery
        .files
        .insert(Ordinal(4), stopped_at(history, None));
    assert_eq!(
        ids(&plan(&seen, &memo).unwrap()),
        ["recover positions", "start db-3", "start db-4"]
    );
}

#[test]
fn volumes_are_deleted_only_when_they_hold_nothing_more() {
    let seen = with_stale(healthy_galera());
    let history = galera_of(&mut seen.clone(), 0).status.cluster_state_uuid;
    let mut memo = begun(&with(Volumes::Prune), &seen).unwrap();
    memo.recovery.files = [3, 4]
        .map(|ordinal| (Ordinal(ordinal), stopped_at(history, Some(1))))
        .into_iter()
        .collect::<BTreeMap<_, _>>();
    let first = plan(&seen, &memo).unwrap();
    assert_eq!(
        ids(&first),
        [
            "delete data-db-3",
            "delete data-db-4",
            "start db-3",
            "start db-4"
        ]
    );
    assert!(
        first.steps[0].no_return
            && matches!(&first.steps[0].act, Action::DeleteClaim { uid, .. } if uid == "uid-3")
    );
    let mut going = seen.clone();
    claims(&mut going)[3].deletion = Some(noon());
    assert_eq!(
        plan(&going, &memo),
        Err("PVC data-db-3 is being deleted".to_owned())
    );

    let foreign = Uuid::from_u128(9);
    memo.recovery
        .files
        .insert(Ordinal(4), stopped_at(foreign, Some(7)));
    let words = format!("db-4:{foreign}:7");
    assert!(plan(&seen, &memo).unwrap_err().starts_with("MDB752"));
    memo.scale().accepted = Some(Loss("db-4:of-another-time".to_owned()));
    assert!(plan(&seen, &memo).unwrap_err().starts_with("MDB752"));
    memo.scale().accepted = Some(Loss(words.clone()));
    assert_eq!(plan(&seen, &memo).unwrap().losses, [Loss(words)]);
    memo.scale().volumes = Volumes::Reuse;
    assert!(
        plan(&seen, &memo).unwrap_err().starts_with("MDB752"),
        "a copy would erase it"
    );

    // The history is the same, but the rows may differ: a server on this volume would join as if they were the same.
    let mut last = stopped_at(history, Some(1));
    last.grastate = StateFile::Parsed(Grastate {
        version: None,
        uuid: history,
        seqno: Some(1),
        safe_to_bootstrap: Some(true),
    });
    memo.recovery.files.insert(Ordinal(4), last);
    let refused = plan(&seen, &memo).unwrap_err();
    assert!(
        refused.starts_with("MDB752")
            && refused.contains("on the volume of db-4 was alone in a primary component"),
        "{refused}"
    );
    assert!(
        refused.contains("that of db-3, at") && refused.contains("may have been with it"),
        "{refused}"
    );
    memo.scale().volumes = Volumes::Prune;
    assert!(
        plan(&seen, &memo).unwrap_err().starts_with("MDB752"),
        "another loss was accepted"
    );
    memo.scale().accepted = Some(Loss(format!("db-4:{history}:1")));
    assert!(
        plan(&seen, &memo).unwrap_err().starts_with("MDB752"),
        "that of its companion was not"
    );
    let words = format!("db-3:{history}:1,db-4:{history}:1");
    memo.scale().accepted = Some(Loss(words.clone()));
    let losses = words
        .split(',')
        .map(|words| Loss(words.to_owned()))
        .collect::<Vec<_>>();
    assert_eq!(plan(&seen, &memo).unwrap().losses, losses);

    memo.recovery
        .files
        .insert(Ordinal(4), stopped_at(history, Some(u64::MAX - 1)));
    for volumes in [Volumes::Reuse, Volumes::Prune] {
        memo.scale().volumes = volumes;
        let refused = plan(&seen, &memo).unwrap_err();
        assert!(
            refused.starts_with("MDB753") && refused.contains("only on the volume of db-4"),
            "{refused}"
        );
    }
}

/// Another client has scaled the StatefulSet out and in again while no command ran this operation.
#[test]
fn a_resumed_operation_reads_the_volumes_that_are_new_since_it_began() {
    let seen = with_stale(healthy_galera());
    for volumes in [Volumes::Reuse, Volumes::Prune] {
        let mut memo = begun(&with(volumes), &seen).unwrap();
        let mut other = seen.clone();
        claims(&mut other)[4].uid = "another".to_owned();
        assert!(plan(&other, &memo).unwrap_err().starts_with("MDB751"));
        let scale = memo.scale();
        assert!(
            !scale.adopt(&other, &[Ordinal(4)].into()),
            "this operation has made it"
        );
        let mut reached = Scale {
            reached: 5,
            ..scale.clone()
        };
        assert!(
            !reached.adopt(&other, &BTreeSet::new()),
            "its servers have run there"
        );
        assert!(scale.adopt(&other, &BTreeSet::new()) && !scale.adopt(&other, &BTreeSet::new()));
        assert_eq!(
            ids(&plan(&other, &memo).unwrap())[..2],
            ["read the state files", "recover positions"]
        );
    }
    // No flag says what becomes of them.
    let mut memo = begun(&to(5), &healthy_galera()).unwrap();
    assert!(!memo.scale().adopt(&seen, &BTreeSet::new()));
    assert!(plan(&seen, &memo).unwrap_err().starts_with("MDB751"));
}

/// An abort that would be refused is not printed, nor commands that require it.
#[test]
fn after_an_irreversible_step_a_refusal_names_resume_and_not_abort() {
    let mut seen = with_stale(healthy_galera());
    let mut memo = begun(&with(Volumes::Prune), &seen).unwrap();
    for ordinal in [3, 4] {
        memo.recovery
            .files
            .insert(Ordinal(ordinal), stopped_at(Uuid::from_u128(9), Some(7)));
    }
    let keep = Step::new("keep the volumes", "", Action::WhenScaled { delete: false });
    let mut operation = Operation {
        aborting: false,
        ..operation_of(memo, &keep)
    };
    let named = |seen: &Snapshot, operation: &Operation| match decide(
        operation.goal,
        &operation.task,
        seen,
        &operation.memo,
    ) {
        Ok(Decision::Refuse(refusal)) => {
            let commands = format!("{:?}", forward(seen, operation, refusal).by_hand);
            commands.replace(r#""abort", "db", "--give-up""#, "(give up)")
        }
        other => panic!("{other:?}"),
    };
    let before = named(&seen, &operation);
    assert!(
        before.contains("\"abort\"") && before.contains("--accept-data-loss"),
        "{before}"
    );
    operation.begin(&delete(&claims(&mut seen)[3].clone()), noon());
    let after = named(&seen, &operation);
    assert!(
        after.contains("\"resume\"") && !after.contains("\"abort\"") && !after.contains("--accept"),
        "{after}"
    );
    claims(&mut seen)[4].uid = "another".to_owned();
    let another = named(&seen, &operation);
    assert!(
        another.contains("\"resume\"") && !another.contains("\"abort\""),
        "{another}"
    );
}

fn stopped_at(uuid: Uuid, seqno: Option<u64>) -> Disk {
    let state = Grastate {
        version: None,
        uuid,
        seqno,
        safe_to_bootstrap: Some(false),
    };
    Disk {
        grastate: StateFile::Parsed(state),
        ..disk(None)
    }
}

#[test]
fn a_data_directory_is_judged_by_history_and_position() {
    let seen = healthy_galera();
    let history = Uuid::from_u128(1);
    let mut donor = galera_of(&mut seen.clone(), 0).status.clone();
    (
        donor.local_state_uuid,
        donor.last_committed,
        donor.cached_downto,
    ) = (history, Some(90), Some(50));
    let group = MemberStates {
        history,
        at: 90,
        donors: vec![&donor],
    };
    let recovered = |uuid, seqno| Recovered {
        by: RecoveredBy::Helper,
        position: Fact::Known(Position {
            uuid,
            seqno,
            gtid: None,
        }),
    };
    let foreign = Uuid::from_u128(2);
    let half = || Disk {
        transfer_markers: vec!["sst_in_progress".to_owned()],
        ..stopped_at(foreign, Some(3))
    };
    let empty = || Disk {
        initialised: false,
        grastate: StateFile::Absent,
        ..disk(None)
    };
    let without_state = || Disk {
        grastate: StateFile::Absent,
        ..disk(None)
    };
    let known = |seqno, missing_only| VolumeComparison::Known {
        seqno,
        missing_only,
    };
    let last = |seqno, safe| {
        let state = Grastate {
            version: None,
            uuid: history,
            seqno,
            safe_to_bootstrap: Some(safe),
        };
        Disk {
            grastate: StateFile::Parsed(state),
            ..disk(None)
        }
    };
    let view = |members: u8| Gvwstate {
        my_uuid: Uuid::from_u128(7),
        view_uuid: Uuid::from_u128(7),
        view_number: 3,
        bootstrap: true,
        members: (0..members)
            .map(|member| (Uuid::from_u128(7 + u128::from(member)), 0))
            .collect(),
    };
    let killed = |members| Disk {
        gvwstate: StateFile::Parsed(view(members)),
        ..last(None, false)
    };
    let apart = |seqno| VolumeComparison::Apart {
        uuid: history,
        seqno,
        from: Ordinal(3),
    };
    for (name, disk, position, holds) in [
        (
            "empty",
            empty(),
            None,
            VolumeComparison::Nothing("no database"),
        ),
        (
            "half a copy",
            half(),
            None,
            VolumeComparison::Nothing("an incomplete SST"),
        ),
        (
            "first copy cut",
            Disk {
                grastate: StateFile::Empty,
                ..disk(None)
            },
            None,
            VolumeComparison::Nothing("an incomplete SST"),
        ),
        (
            "in reach",
            stopped_at(history, Some(49)),
            None,
            known(49, true),
        ),
        (
            "out of reach",
            stopped_at(history, Some(48)),
            None,
            known(48, false),
        ),
        (
            "as far as the group",
            stopped_at(history, Some(90)),
            None,
            known(90, true),
        ),
        (
            "ahead",
            stopped_at(history, Some(91)),
            None,
            VolumeComparison::Ahead {
                seqno: 91,
                group: 90,
            },
        ),
        (
            "another history",
            stopped_at(foreign, Some(3)),
            None,
            VolumeComparison::Foreign {
                uuid: foreign,
                seqno: Some(3),
            },
        ),
        (
            "another one, killed",
            stopped_at(foreign, None),
            None,
            VolumeComparison::Foreign {
                uuid: foreign,
                seqno: None,
            },
        ),
        (
            "killed and recovered",
            stopped_at(history, None),
            Some(recovered(history, Some(60))),
            known(60, true),
        ),
        (
            "ahead by recovery",
            stopped_at(history, None),
            Some(recovered(history, Some(99))),
            VolumeComparison::Ahead {
                seqno: 99,
                group: 90,
            },
        ),
        (
            "the last of a component, and behind",
            last(Some(60), true),
            None,
            apart(60),
        ),
        (
            "the last of a component, as far as the group",
            last(Some(90), true),
            None,
            apart(90),
        ),
        (
            "the last of a component, and ahead",
            last(Some(91), true),
            None,
            VolumeComparison::Ahead {
                seqno: 91,
                group: 90,
            },
        ),
        (
            "bootstrapped and killed alone",
            killed(1),
            Some(recovered(history, Some(60))),
            apart(60),
        ),
        (
            "killed among others",
            killed(2),
            Some(recovered(history, Some(60))),
            known(60, true),
        ),
        (
            "its file given up",
            stopped_at(Uuid::nil(), None),
            Some(recovered(history, Some(60))),
            known(60, false),
        ),
        (
            "its file given up, of others",
            stopped_at(Uuid::nil(), None),
            Some(recovered(foreign, Some(60))),
            VolumeComparison::Foreign {
                uuid: foreign,
                seqno: Some(60),
            },
        ),
        (
            "a server without Galera",
            without_state(),
            Some(recovered(Uuid::nil(), None)),
            VolumeComparison::Untold("its database was never part of a Galera cluster".to_owned()),
        ),
    ] {
        let positions = position
            .map(|position| (Ordinal(3), position))
            .into_iter()
            .collect();
        let alone = disk.was_alone().then_some(Ordinal(3));
        let election = elect_at_rest(&seen, &BTreeMap::from([(Ordinal(3), disk)]), &positions);
        assert_eq!(
            judge(&election.candidates[&Ordinal(3)], alone, &group),
            holds,
            "{name}"
        );
    }
    let elsewhere = Disk {
        datadir: "/tmp/data".to_owned(),
        ..stopped_at(history, Some(1))
    };
    let election = elect_at_rest(
        &seen,
        &BTreeMap::from([(Ordinal(3), elsewhere)]),
        &BTreeMap::new(),
    );
    assert!(
        matches!(
            judge(&election.candidates[&Ordinal(3)], None, &group),
            VolumeComparison::Untold(_)
        ),
        "another directory was read"
    );
}
