//! Which PVCs can be expanded.

use super::*;

fn volumes_with(change: impl FnOnce(&mut Vec<PvcDetails>)) -> Vec<PvcDetails> {
    let mut all = data_volumes(4);
    change(&mut all);
    all
}

fn decide_with_class(
    all: &[PvcDetails],
    allows_expansion: Option<bool>,
    size: &str,
) -> ExpansionDecision {
    let class = allows_expansion.map(|allows_expansion| StorageClass {
        name: "standard".to_owned(),
        allows_expansion,
        is_shared: false,
    });
    decide_expansion(
        &healthy_galera(),
        all,
        &[("standard", Fact::Known(class))],
        &size.parse().unwrap(),
    )
    .unwrap()
}

#[test]
fn what_cannot_be_expanded_is_refused_before_anything_changes() {
    type Change = fn(&mut Vec<PvcDetails>);
    let changes: [(Change, Option<bool>, &str, &str); 9] = [
        (|_| {}, Some(false), "2Gi", "MDB758"),
        (|_| {}, None, "2Gi", "MDB758"),
        (|_| {}, Some(true), "512Mi", "MDB759"),
        (
            |all| all[1].requested_size = Some("3Gi".to_owned()),
            Some(true),
            "2Gi",
            "MDB759",
        ),
        (|all| drop(all.remove(1)), Some(true), "2Gi", "MDB761"),
        (
            |all| all[1].deletion_timestamp = Some(jiff::Timestamp::UNIX_EPOCH),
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
        (
            |all| all[1].storage_class = None,
            Some(true),
            "2Gi",
            "MDB761",
        ),
        (
            |all| all[1].resize_status = Some("NodeResizeInfeasible".to_owned()),
            Some(true),
            "2Gi",
            "MDB761",
        ),
    ];

    for (change, allows_expansion, size, expected) in changes {
        match decide_with_class(&volumes_with(change), allows_expansion, size) {
            ExpansionDecision::Refuse(refusal) => {
                assert_eq!(refusal.rule.code, expected, "{refusal:?}");
            }
            other => panic!("{expected}: {other:?}"),
        }
    }

    let unread = Fact::Unknown(Why::Forbidden("get storageclasses".to_owned()));
    let asked = decide_expansion(
        &healthy_galera(),
        &data_volumes(3),
        &[("standard", unread)],
        &"2Gi".parse().unwrap(),
    );
    assert!(
        asked.is_err(),
        "a class that cannot be read may not allow expansion"
    );

    let mut sizeless = data_volumes(3);
    sizeless[0].requested_size = None;
    assert!(decide_expansion(&healthy_galera(), &sizeless, &[], &"2Gi".parse().unwrap()).is_err());
}

#[test]
fn only_volumes_of_members_are_expanded_and_only_once() {
    let grows = |all: &[PvcDetails]| match decide_with_class(all, Some(true), "2Gi") {
        ExpansionDecision::Expand(growths) => growths
            .iter()
            .map(|growth| (growth.ordinal.number(), growth.is_new_size_requested))
            .collect::<Vec<_>>(),
        ExpansionDecision::NothingToDo => Vec::new(),
        ExpansionDecision::Refuse(refusal) => panic!("{refusal:?}"),
    };

    assert_eq!(
        grows(&data_volumes(4)),
        [(0, false), (1, false), (2, false)],
        "not the left-over one"
    );
    let done = |all: &mut Vec<PvcDetails>| {
        (all[0].requested_size, all[0].capacity) =
            (Some("2048Mi".to_owned()), Some("2Gi".to_owned()));
        (all[1].requested_size, all[1].capacity) = (Some("2Gi".to_owned()), Some("1Gi".to_owned()));
    };
    assert_eq!(
        grows(&volumes_with(done)),
        [(1, true), (2, false)],
        "one is done, one was requested"
    );

    let all_done = volumes_with(|all| {
        all.iter_mut().for_each(|volume| {
            (volume.requested_size, volume.capacity) =
                (Some("2Gi".to_owned()), Some("2Gi".to_owned()));
        });
    });
    assert_eq!(grows(&all_done), []);
    let pending = volumes_with(|all| {
        all.clone_from(&all_done);
        all[2].conditions = vec!["FileSystemResizePending".to_owned()];
    });
    assert_eq!(grows(&pending), [(2, true)]);
}

#[test]
fn volumes_of_the_operator_are_expanded_but_not_those_of_a_stopped_cluster() {
    let size = "2Gi".parse().unwrap();
    let class = StorageClass {
        is_shared: false,
        name: "standard".to_owned(),
        allows_expansion: true,
    };
    let classes = [("standard", Fact::Known(Some(class)))];
    assert!(matches!(
        decide_expansion(&operator_cluster_with(|_| {}), &data_volumes(3), &classes, &size),
        Ok(ExpansionDecision::Expand(growths)) if growths.len() == 3
    ));

    let mut down = healthy_galera();
    down.target_workload_mut().replicas = 0;
    assert!(
        matches!(decide_expansion(&down, &data_volumes(3), &[], &size), Ok(ExpansionDecision::Refuse(refusal)) if refusal.rule.code == "MDB761")
    );
}

#[test]
fn an_expanded_file_system_is_recognised_by_its_growth_or_its_size() {
    let size = "2Gi".parse().unwrap();
    assert!(!has_file_system_grown(1 << 30, Some(1 << 30), &size));
    assert!(has_file_system_grown((1 << 30) + 1, Some(1 << 30), &size));
    // It was expanded before this run.
    assert!(has_file_system_grown(
        2_000_000_000,
        Some(2_000_000_000),
        &size
    ));
    assert!(!has_file_system_grown(1 << 30, None, &size));
}
