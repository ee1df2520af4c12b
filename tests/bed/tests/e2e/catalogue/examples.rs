//! The trials that renew the examples of the manual.

use bed::testing::shape::MariadbSeries::{V10_11, V11_8};
use bed::testing::shape::{ClusterKind, ClusterShape};

use super::{KEEPS, SPOILS, group};
use crate::examples::{self, galera, replication};
use crate::groups::TestGroup;

/// They share one namespace, so each group has the bed to itself.
pub fn example_groups() -> Vec<TestGroup> {
    // Its volumes have file systems of their own, so the examples do not show this machine's disk.
    let for_examples = |shape| ClusterShape {
        namespace: Some(examples::NAMESPACE),
        storage_class: "bed-xfs-grow",
        ..shape
    };
    let groups = [
        group(
            for_examples(ClusterShape::new(ClusterKind::Galera, V11_8)),
            &[
                ("examples::galera::diagnosis", KEEPS, galera::diagnosis),
                ("examples::galera::screencast", KEEPS, galera::screencast),
                ("examples::galera::recovery", KEEPS, galera::recovery),
                ("examples::galera::members", KEEPS, galera::members),
                ("examples::galera::operations", SPOILS, galera::operations),
            ],
        ),
        group(
            for_examples(ClusterShape::new(ClusterKind::Replication, V11_8)),
            &[
                (
                    "examples::replication::volumes",
                    KEEPS,
                    replication::volumes,
                ),
                (
                    "examples::replication::backups",
                    KEEPS,
                    replication::backups,
                ),
                (
                    "examples::replication::primary",
                    SPOILS,
                    replication::primary,
                ),
            ],
        ),
        group(
            for_examples(ClusterShape::new(ClusterKind::Replication, V10_11)),
            &[("examples::upgrade", SPOILS, replication::upgrade)],
        ),
        group(
            for_examples(ClusterShape::operator(ClusterKind::Single, V11_8)),
            &[("examples::operator", KEEPS, examples::operator)],
        ),
        group(
            for_examples(ClusterShape::new(ClusterKind::Single, V11_8)),
            &[("examples::repairs", SPOILS, examples::repairs)],
        ),
    ];
    let exclusive = |group| TestGroup {
        is_exclusive: true,
        ..group
    };
    groups.into_iter().map(exclusive).collect()
}
