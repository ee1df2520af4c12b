//! The trials of `restore` with dumps.

use bed::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

use super::{Body, KEEPS, group};
use crate::groups::TestGroup;
use crate::{dumps, in_place, swaps};

const TRIALS: [(&str, Body); 12] = [
    ("rejected", dumps::rejected),
    ("interrupted", dumps::interrupted),
    ("parts_of_a_backup", dumps::parts_of_a_backup),
    ("as_the_client_loads_them", dumps::as_the_client_loads_them),
    ("of_mydumper", dumps::of_mydumper),
    ("under_writers", dumps::under_writers),
    ("root_in_place", in_place::root_during_load_in_place),
    ("late_writer_in_place", in_place::late_writer),
    ("script_in_place", in_place::script_beside_a_client),
    ("new_database", in_place::new_database_is_reverted),
    ("swap_obstacles", swaps::obstacles),
    ("swap_interrupted_anywhere", swaps::interrupted_anywhere),
];

const SINGLE_TRIALS: [(&str, Body); 1] = [("limited_account", in_place::with_limited_account)];

const GALERA_TRIALS: [(&str, Body); 8] = [
    ("rows_of_another_member", in_place::rows_of_another_member),
    ("swap_beside_related_writes", swaps::beside_related_writes),
    ("swap_outlives_the_plugin", swaps::outlives_the_plugin),
    ("swap_outlives_its_member", swaps::outlives_its_member),
    ("swap_outlives_the_cluster", swaps::outlives_the_cluster),
    ("restart_in_place", in_place::restart_during_load_in_place),
    ("swap_outlives_its_node", swaps::outlives_its_node),
    ("swap_given_up", swaps::given_up),
];

pub(super) fn restore_groups() -> Vec<TestGroup> {
    use MariadbSeries::{V10_11, V11_8};

    let shapes = [
        ("single", ClusterShape::new(ClusterKind::Single, V10_11)),
        ("galera", ClusterShape::new(ClusterKind::Galera, V11_8)),
        (
            "replication",
            ClusterShape::new(ClusterKind::Replication, V10_11),
        ),
        (
            "managed",
            ClusterShape::operator(ClusterKind::Replication, V11_8),
        ),
    ];
    let of_shape = |(kind, shape): (&str, ClusterShape)| {
        let of_kind: &[_] = match shape.kind {
            ClusterKind::Single => &SINGLE_TRIALS,
            ClusterKind::Galera => &GALERA_TRIALS,
            _ => &[],
        };
        let named = TRIALS
            .iter()
            .chain(of_kind)
            .map(|(name, body)| (format!("dumps::{name}::{kind}"), *body));
        let named = Vec::from_iter(named);
        let trials = Vec::from_iter(
            named
                .iter()
                .map(|(name, body)| (name.as_str(), KEEPS, *body)),
        );
        group(shape, &trials)
    };
    shapes.map(of_shape).into()
}
