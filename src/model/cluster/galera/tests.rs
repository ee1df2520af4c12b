use uuid::uuid;

use super::*;
use crate::testing::{
    fixture, galera_from_statuses, galera_state_mut as galera_mut, healthy_galera,
    healthy_replication, make_unresponsive, member_files_mut, parse_tsv_variables,
    partitioned_galera, recorded_galera, server_report_mut, split_brain_galera, zero_uuid_galera,
};

fn ordinal_set(numbers: &[u32]) -> BTreeSet<Ordinal> {
    numbers.iter().copied().map(Ordinal::new).collect()
}

/// For each component: whether it is Primary, its ordinals, its number of members, and its other
/// members.
fn summarize_components(
    groups: &GaleraComponents,
) -> Vec<(bool, Vec<u32>, usize, Vec<UnconfirmedMemberKind>)> {
    let component = |component: &Component| {
        let ordinals = component
            .ordinals
            .iter()
            .map(|ordinal| ordinal.number())
            .collect();
        let others = component
            .unconfirmed_members
            .iter()
            .map(|other| other.kind)
            .collect();
        (
            component.is_primary,
            ordinals,
            component.member_uuids.len(),
            others,
        )
    };
    groups.components.iter().map(component).collect()
}

#[test]
fn recorded_moments_give_the_components_that_were_there() {
    let unresponsive = UnconfirmedMemberKind::Unresponsive(Ordinal::new(2));
    for (name, snapshot, expected) in [
        (
            "healthy",
            healthy_galera(),
            vec![(true, vec![0, 1, 2], 3, vec![])],
        ),
        (
            "three",
            recorded_galera(["three-n1", "three-n2", "three-n3"]),
            vec![(true, vec![0, 1, 2], 3, vec![])],
        ),
        (
            "joiner",
            recorded_galera(["joiner-n1", "joiner-n2", "-"]),
            vec![(true, vec![0, 1], 3, vec![unresponsive])],
        ),
        (
            "garbd",
            recorded_galera(["garbd-n1", "garbd-n2", "garbd-n3"]),
            vec![(
                true,
                vec![0, 1, 2],
                4,
                vec![UnconfirmedMemberKind::Arbitrator],
            )],
        ),
        (
            "killed",
            recorded_galera(["killed-10s-n1", "killed-10s-n2", "-"]),
            vec![(true, vec![0, 1], 3, vec![UnconfirmedMemberKind::Arbitrator])],
        ),
        (
            "cut off",
            partitioned_galera(),
            vec![(true, vec![0, 1], 2, vec![]), (false, vec![2], 1, vec![])],
        ),
        (
            "split brain",
            split_brain_galera(),
            vec![(true, vec![0, 1], 2, vec![]), (true, vec![2], 1, vec![])],
        ),
        (
            "zero",
            zero_uuid_galera(),
            vec![(true, vec![0, 1, 2], 3, vec![])],
        ),
        (
            "nonprimary",
            recorded_galera(["nonprimary-n1", "-", "-"]),
            vec![(false, vec![0], 1, vec![])],
        ),
        (
            "rejoined without a history, cached size 0",
            recorded_galera(["zero-rejoined-n1", "zero-rejoined-n2", "zero-rejoined-n3"]),
            vec![(true, vec![0, 1, 2], 3, vec![])],
        ),
    ] {
        let groups = GaleraComponents::from_snapshot(&snapshot);
        assert_eq!(summarize_components(&groups), expected, "{name}");
        assert_eq!(
            groups.split_brain_components().len(),
            if name == "split brain" { 2 } else { 0 },
            "{name}"
        );
        assert!(!groups.is_membership_changing(), "{name}");
    }
}

#[test]
fn a_member_that_died_a_second_ago_is_still_in_the_view() {
    let snapshot = recorded_galera(["killed-1s-n1", "-", "-"]);
    let others: Vec<UnconfirmedMemberKind> = GaleraComponents::from_snapshot(&snapshot)
        .components
        .remove(0)
        .unconfirmed_members
        .into_iter()
        .map(|other| other.kind)
        .collect();
    assert_eq!(
        others,
        [
            UnconfirmedMemberKind::Unresponsive(Ordinal::new(1)),
            UnconfirmedMemberKind::Unresponsive(Ordinal::new(2)),
            UnconfirmedMemberKind::Arbitrator
        ]
    );
}

#[test]
fn only_the_members_differ_in_a_split_brain() {
    let snapshot = split_brain_galera();
    let groups = GaleraComponents::from_snapshot(&snapshot);
    let [one, other] = groups.split_brain_components()[..] else {
        panic!("no split brain: {groups:?}")
    };
    assert_eq!(one.state_uuid, other.state_uuid);
    let status = |ordinal| {
        &galera_state(&snapshot, Ordinal::new(ordinal))
            .unwrap()
            .status
    };
    assert_eq!(status(0).conf_id, status(2).conf_id);
}

#[test]
fn views_of_two_moments_are_unsettled_and_no_split_brain() {
    // db-0 has noticed that db-2 is partitioned, db-1 and db-2 have not yet.
    let snapshot = recorded_galera(["cut-10s-n1", "cut-10s-n2", "cut-10s-n3"]);
    let before = recorded_galera(["cut-10s-n1", "cut-10s-n2", "cut-10s-n3"]);
    let mut mixed = snapshot;
    let table = galera_state(&before, Ordinal::new(2))
        .unwrap()
        .last_primary_view_members
        .clone();
    for ordinal in [1, 2] {
        let galera = galera_mut(&mut mixed, ordinal);
        galera.last_primary_view_members.clone_from(&table);
        galera.status.cluster_status = ClusterStatus::Primary;
    }

    let groups = GaleraComponents::from_snapshot(&mixed);
    assert!(groups.is_membership_changing() && groups.split_brain_components().is_empty());
    assert_eq!(groups.components.len(), 2);
    assert_eq!(
        groups.components[0].unconfirmed_members[0].kind,
        UnconfirmedMemberKind::InOtherView(Ordinal::new(0))
    );
}

#[test]
fn members_in_no_component_have_a_reason() {
    let mut snapshot = galera_from_statuses(&[
        fixture!("galera-10.11/zombie-disconnected-n1-status.tsv"),
        fixture!("galera-10.11/nonprimary-1of3-n2-status.tsv"),
        crate::testing::VOTED_OUT_STATUS,
    ]);
    let groups = GaleraComponents::from_snapshot(&snapshot);
    assert_eq!(
        groups.members_without_component,
        BTreeMap::from([
            (Ordinal::new(0), NoComponentReason::Disconnected),
            (Ordinal::new(2), NoComponentReason::Disconnected)
        ])
    );
    assert_eq!(summarize_components(&groups), [(false, vec![1], 1, vec![])]);

    server_report_mut(&mut snapshot, 1).galera = None;
    make_unresponsive(&mut snapshot, 0);
    make_unresponsive(&mut snapshot, 2);
    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None;
    let groups = GaleraComponents::from_snapshot(&snapshot);
    let expected = [
        (Ordinal::new(0), NoComponentReason::Unresponsive),
        (Ordinal::new(1), NoComponentReason::NotGalera),
        (Ordinal::new(2), NoComponentReason::NoPod),
    ];
    assert_eq!(
        groups,
        GaleraComponents {
            components: vec![],
            members_without_component: BTreeMap::from(expected)
        }
    );
    assert_eq!(
        GaleraComponents::from_snapshot(&healthy_replication())
            .members_without_component
            .len(),
        3
    );
}

#[test]
fn non_primary_servers_that_see_each_other_are_one_component() {
    let mut snapshot = partitioned_galera();
    for ordinal in [0, 1] {
        let galera = galera_mut(&mut snapshot, ordinal);
        galera.status.cluster_status = ClusterStatus::NonPrimary;
        galera.last_primary_view_members = galera_state(&partitioned_galera(), Ordinal::new(2))
            .unwrap()
            .last_primary_view_members
            .clone();
    }
    assert_eq!(
        summarize_components(&GaleraComponents::from_snapshot(&snapshot)),
        [(false, vec![0, 1], 2, vec![]), (false, vec![2], 1, vec![])]
    );
    // If one of them does not respond, the other still has it in its view.
    make_unresponsive(&mut snapshot, 1);
    assert_eq!(
        summarize_components(&GaleraComponents::from_snapshot(&snapshot))[0],
        (
            false,
            vec![0],
            2,
            vec![UnconfirmedMemberKind::Unresponsive(Ordinal::new(1))]
        )
    );
}

#[test]
fn without_the_members_table_addresses_decide_and_more_servers_than_addresses_are_apart() {
    let without_members_table = |mut snapshot: Snapshot, addresses: Option<&str>| {
        for ordinal in 0..3 {
            let galera = galera_mut(&mut snapshot, ordinal);
            galera.last_primary_view_members.clear();
            if let Some(address) = addresses {
                galera
                    .status
                    .incoming_addresses
                    .iter_mut()
                    .for_each(|known| address.clone_into(known));
            }
        }
        GaleraComponents::from_snapshot(&snapshot)
    };

    assert_eq!(
        summarize_components(&without_members_table(healthy_galera(), None)),
        [(true, vec![0, 1, 2], 3, vec![])]
    );
    assert_eq!(
        without_members_table(split_brain_galera(), None)
            .split_brain_components()
            .len(),
        2
    );
    assert_eq!(
        summarize_components(&without_members_table(healthy_galera(), Some("AUTO"))),
        [(true, vec![0, 1, 2], 3, vec![])]
    );
    assert_eq!(
        without_members_table(split_brain_galera(), Some("AUTO"))
            .split_brain_components()
            .len(),
        2
    );
}

#[test]
fn a_joiner_is_a_listed_pod_whose_server_runs_without_sql() {
    let mut snapshot = recorded_galera(["joiner-n1", "joiner-n2", "-"]);
    assert_eq!(
        GaleraComponents::from_snapshot(&snapshot).joiners(&snapshot),
        ordinal_set(&[2])
    );
    member_files_mut(&mut snapshot, 2).process = ServerProcess::NotRunning;
    assert!(
        GaleraComponents::from_snapshot(&snapshot)
            .joiners(&snapshot)
            .is_empty()
    );

    let mut self_reported = healthy_galera();
    galera_mut(&mut self_reported, 1).status.local_state = LocalState::Joined;
    assert_eq!(
        GaleraComponents::from_snapshot(&self_reported).joiners(&self_reported),
        ordinal_set(&[1])
    );

    // A hung server is not joining.
    let mut hung = healthy_galera();
    make_unresponsive(&mut hung, 1);
    assert!(
        GaleraComponents::from_snapshot(&hung)
            .joiners(&hung)
            .is_empty()
    );
}

#[test]
fn a_member_desynced_by_hand_is_no_donor() {
    let mut snapshot = healthy_galera();
    galera_mut(&mut snapshot, 2).status = WsrepStatus::from_variables(&parse_tsv_variables(
        fixture!("galera-10.11/desynced-n3-status.tsv"),
    ))
    .unwrap();
    assert_eq!(donor_ordinals(&snapshot), ordinal_set(&[2]));
    galera_mut(&mut snapshot, 2).desync = true;
    assert!(donor_ordinals(&snapshot).is_empty());
}

#[test]
fn the_votes_of_arbitrators_and_joiners_count() {
    let quorum_of = |snapshot: &Snapshot| {
        GaleraComponents::from_snapshot(snapshot).components[0].quorum(snapshot)
    };
    let three = quorum_of(&healthy_galera()).unwrap();
    assert_eq!(
        (
            three.total_weight(),
            three.unresponsive_members_weight(),
            three.tolerated_failures()
        ),
        (3, 0, 1)
    );

    let with_arbitrator =
        quorum_of(&recorded_galera(["killed-10s-n1", "killed-10s-n2", "-"])).unwrap();
    assert_eq!(
        (
            with_arbitrator.total_weight(),
            with_arbitrator.unresponsive_members_weight(),
            with_arbitrator.tolerated_failures()
        ),
        (3, 1, 1)
    );

    let joining = quorum_of(&recorded_galera(["joiner-n1", "joiner-n2", "-"])).unwrap();
    assert!(!joining.survives_loss([Ordinal::new(0), Ordinal::new(2)]));

    let mut weighted = recorded_galera(["weighted-n1", "garbd-n2", "garbd-n3"]);
    galera_mut(&mut weighted, 0)
        .provider_options
        .insert("pc.weight".to_owned(), "2".to_owned());
    let weighted = quorum_of(&weighted).unwrap();
    assert!(
        weighted.survives_loss([Ordinal::new(0)])
            && !weighted.survives_loss([Ordinal::new(0), Ordinal::new(1)])
    );

    assert_eq!(
        quorum_of(&recorded_galera(["nonprimary-n1", "-", "-"])),
        None
    );
}

#[test]
fn an_incremental_transfer_needs_the_next_write_set_in_the_donors_cache() {
    let state_uuid = uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");
    let mut donor =
        WsrepStatus::from_variables(&parse_tsv_variables(crate::testing::HEALTHY_STATUSES[0]))
            .unwrap();
    donor.cached_downto = Some(268);
    donor.last_committed = Some(400);

    let is_possible_from = |uuid, seqno| {
        is_ist_possible(
            &GaleraPosition {
                uuid,
                seqno,
                gtid: None,
            },
            &donor,
        )
    };

    for (seqno, expected) in [
        (Some(72), false),
        (Some(266), false),
        (Some(267), true),
        (Some(400), true),
        (Some(401), false),
        (None, false),
    ] {
        assert_eq!(
            is_possible_from(state_uuid, seqno),
            Some(expected),
            "{seqno:?}"
        );
    }

    assert_eq!(is_possible_from(Uuid::nil(), Some(300)), Some(false));
    assert_eq!(
        is_possible_from(uuid!("650ade90-e4f7-11f1-9ccc-d3c02d18f50e"), Some(300)),
        Some(false)
    );

    donor.cached_downto = None;
    assert_eq!(
        is_ist_possible(
            &GaleraPosition {
                uuid: state_uuid,
                seqno: Some(300),
                gtid: None
            },
            &donor
        ),
        None
    );
}
