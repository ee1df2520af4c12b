//! What every `cargo bed test` runs: the main commands, once each.

use bed::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

use super::{KEEPS, SPOILS, group};
use crate::groups::TestGroup;
use crate::{backup, failover, main_commands, sql, status};

/// The groups run at once, and should take about equally long.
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
                ("scale::with_prune", KEEPS, main_commands::scaled_and_pruned),
                ("upgrade::canary", SPOILS, main_commands::canary),
            ],
        ),
        // Recoveries start many servers, and those of 11.8 each generate a TLS key.
        group(
            ClusterShape::new(ClusterKind::Galera, V10_11),
            &[
                ("recover::after_crash", KEEPS, main_commands::recovered),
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
