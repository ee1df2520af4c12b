//! The trials of `restore` with dumps.

use bed::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

use super::{Body, KEEPS, group};
use crate::groups::TestGroup;
use crate::{dumps, swaps};

const TRIALS: [(&str, Body); 9] = [
    ("rejected", dumps::rejected),
    ("interrupted", dumps::interrupted),
    ("parts_of_a_backup", dumps::parts_of_a_backup),
    ("as_the_client_loads_them", dumps::as_the_client_loads_them),
    ("of_mydumper", dumps::of_mydumper),
    ("under_writers", dumps::under_writers),
    ("root_in_place", swaps::root_during_load_in_place),
    ("swap_obstacles", swaps::obstacles),
    ("swap_interrupted_anywhere", swaps::interrupted_anywhere),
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
        let names = TRIALS.map(|(name, _)| format!("dumps::{name}::{kind}"));
        let trials = names
            .iter()
            .zip(TRIALS)
            .map(|(name, (_, body))| (name.as_str(), KEEPS, body));
        let mut trials = Vec::from_iter(trials);
        if shape.kind == ClusterKind::Galera {
            trials.push((
                "dumps::swap_beside_related_writes::galera",
                KEEPS,
                swaps::beside_related_writes,
            ));
            trials.push((
                "dumps::swap_outlives_the_plugin::galera",
                KEEPS,
                swaps::outlives_the_plugin,
            ));
            trials.push((
                "dumps::swap_outlives_its_member::galera",
                KEEPS,
                swaps::outlives_its_member,
            ));
            trials.push((
                "dumps::swap_outlives_the_cluster::galera",
                KEEPS,
                swaps::outlives_the_cluster,
            ));
        }
        group(shape, &trials)
    };
    shapes.map(of_shape).into()
}
