use proptest::prelude::*;

use super::*;

/// Members 0, 1 … with these weights, and the weight of members that do not respond.
fn quorum(weights: &[u32], unknown_weight: u32) -> Quorum {
    let votes: BTreeMap<Ordinal, u32> = (0..)
        .map(Ordinal::new)
        .zip(weights.iter().copied())
        .collect();
    Quorum::new(weights.iter().sum::<u32>() + unknown_weight, votes)
}

#[test]
fn which_losses_a_cluster_survives_by_size_and_weight() {
    for (weights, unknown_weight, lost, survives) in [
        (&[1][..], 0, &[0][..], false),
        (&[1, 1], 0, &[1], false),
        (&[1, 1, 1], 0, &[2], true),
        (&[1, 1, 1], 0, &[1, 2], false),
        (&[1, 1, 1, 1], 0, &[3], true),
        (&[1, 1, 1, 1], 0, &[2, 3], false),
        (&[1, 1, 1, 1, 1], 0, &[3, 4], true),
        (&[1, 1, 1, 1, 1], 0, &[2, 3, 4], false),
        // Two members and an arbitrator.
        (&[1, 1], 1, &[1], true),
        (&[1, 1], 1, &[0, 1], false),
        // A member that does not respond counts with the whole unknown weight.
        (&[1, 1], 1, &[2], true),
        (&[1, 1], 2, &[2], false),
        // One member weighs more.
        (&[2, 1], 0, &[1], true),
        (&[2, 1], 0, &[0], false),
        (&[3, 1, 1], 0, &[1, 2], true),
        (&[0, 1], 0, &[0], true),
    ] {
        let lost: Vec<Ordinal> = lost.iter().copied().map(Ordinal::new).collect();
        assert_eq!(
            quorum(weights, unknown_weight).survives_loss(lost.clone()),
            survives,
            "{weights:?}+{unknown_weight} without {lost:?}"
        );
    }
}

#[test]
fn tolerated_failures_follow_size_and_weight() {
    for (weights, unknown_weight, spare) in [
        (&[1][..], 0, 0),
        (&[1, 1], 0, 0),
        (&[1, 1, 1], 0, 1),
        (&[1; 4], 0, 1),
        (&[1; 5], 0, 2),
        (&[1, 1], 1, 1),
        (&[2, 1], 0, 0),
    ] {
        assert_eq!(
            quorum(weights, unknown_weight).tolerated_failures(),
            spare,
            "{weights:?}+{unknown_weight}"
        );
    }
}

#[test]
fn members_can_leave_cleanly_one_by_one_down_to_the_last() {
    let three = quorum(&[1, 1, 1], 0);
    let two = three.without_member(Ordinal::new(2));
    let one = two.without_member(Ordinal::new(1));
    assert!(
        three.survives_graceful_leave(Ordinal::new(2))
            && two.survives_graceful_leave(Ordinal::new(1))
            && !one.survives_graceful_leave(Ordinal::new(0))
    );
    assert!(three.survives_loss([Ordinal::new(2)]) && !two.survives_loss([Ordinal::new(1)]));
    assert_eq!(one, quorum(&[1], 0));
}

fn arbitrary_quorum() -> impl Strategy<Value = Quorum> {
    (proptest::collection::vec(0..4u32, 1..6), 0..3u32)
        .prop_map(|(weights, unknown_weight)| quorum(&weights, unknown_weight))
}

proptest! {
    #[test]
    fn a_clean_leave_is_never_worse_than_a_loss(quorum in arbitrary_quorum(), member in 0..6u32) {
        if quorum.survives_loss([Ordinal::new(member)]) {
            prop_assert!(quorum.survives_graceful_leave(Ordinal::new(member)));
        }
    }

    #[test]
    fn losing_more_never_helps(quorum in arbitrary_quorum(), lost in proptest::collection::btree_set(0..6u32, 0..4), more in 0..6u32) {
        let with_more: std::collections::BTreeSet<u32> = lost.iter().copied().chain([more]).collect();
        if quorum.survives_loss(with_more.into_iter().map(Ordinal::new)) {
            prop_assert!(quorum.survives_loss(lost.into_iter().map(Ordinal::new)));
        }
    }

    #[test]
    fn two_sides_of_a_partition_are_never_both_primary(quorum in arbitrary_quorum(), half in proptest::collection::btree_set(0..5u32, 0..5)) {
        let all: Vec<Ordinal> = (0..6).map(Ordinal::new).collect();
        let (one, other): (Vec<Ordinal>, Vec<Ordinal>) = all.into_iter().partition(|member| half.contains(&member.number()));
        prop_assert!(!(quorum.survives_loss(one) && quorum.survives_loss(other)));
    }

    #[test]
    fn any_members_up_to_the_tolerated_number_may_be_lost(quorum in arbitrary_quorum(), lost in proptest::collection::btree_set(0..5u32, 0..5)) {
        if !lost.is_empty() && lost.len() <= quorum.tolerated_failures() {
            prop_assert!(quorum.survives_loss(lost.into_iter().map(Ordinal::new)));
        }
    }
}
