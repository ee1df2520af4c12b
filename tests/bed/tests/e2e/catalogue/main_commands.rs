//! What every `cargo bed test` runs: those main commands that the tour leaves out.

use bed::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

use super::{KEEPS, SPOILS, group};
use crate::groups::TestGroup;
use crate::{backup, failover, main_commands, sql, status};

/// The groups run at once, beside the tour.
pub(super) fn main_groups() -> Vec<TestGroup> {
    use MariadbSeries::{V10_11, V11_8};
    vec![
        group(
            ClusterShape::new(ClusterKind::Galera, V11_8),
            &[
                ("status::healthy_galera", KEEPS, status::healthy),
                (
                    "sql::right_server_of_galera",
                    KEEPS,
                    sql::right_server_of_galera,
                ),
                (
                    "grastate::elected_and_bootstrapped",
                    SPOILS,
                    main_commands::elected_and_bootstrapped,
                ),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, V10_11),
            &[
                ("status::healthy_replication", KEEPS, status::healthy),
                (
                    "sql::right_server_of_replication",
                    KEEPS,
                    sql::right_server_of_replication,
                ),
                (
                    "backup::there_and_back::replication",
                    KEEPS,
                    backup::there_and_back,
                ),
                ("failover::hung", SPOILS, failover::hung),
            ],
        ),
    ]
}
