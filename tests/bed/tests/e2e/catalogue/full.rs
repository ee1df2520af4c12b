//! What `--full` adds: each command once per topology and source, each family of faults once.

use bed::testing::shape::{ClusterKind, ClusterShape, Habit, MariadbSeries};

use super::{KEEPS, SPOILS, group, habit_groups};
use crate::defaults;
use crate::grastate;
use crate::groups::TestGroup;
use crate::krew;
use crate::operations;
use crate::permissions;
use crate::recover;
use crate::recreate;
use crate::replica;
use crate::scale;
use crate::sessions;
use crate::status::{self, galera, nodes, operator, replication, single};
use crate::switchover;
use crate::upgrade;
use crate::verify;
use crate::{backup, contents, released, restore, versions};

/// The longest come first, so that the shorter ones run in parallel with them.
pub(super) fn full_groups() -> Vec<TestGroup> {
    use MariadbSeries::{V10_11, V11_8};
    let mut groups = vec![
        group(
            ClusterShape::new(ClusterKind::Galera, V11_8),
            &[
                ("status::member_killed", KEEPS, galera::member_killed),
                ("backup::there_and_back", KEEPS, backup::there_and_back),
                ("contents::unusual", KEEPS, contents::unusual),
                ("verify::differences", KEEPS, verify::differences),
                ("recover::all_killed", SPOILS, recover::all_killed),
            ],
        ),
        group(
            ClusterShape::operator(ClusterKind::Galera, V11_8),
            // The second one plays nearly every command.
            &[
                ("status::healthy", KEEPS, status::healthy),
                (
                    "permissions::roles_of_the_page",
                    SPOILS,
                    permissions::roles_of_the_page,
                ),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, V10_11),
            &[
                (
                    "status::two_writable_servers",
                    KEEPS,
                    replication::two_writable_servers,
                ),
                ("sessions::locks", KEEPS, sessions::locks),
                ("scale::new_replica", KEEPS, scale::new_replica),
                ("switchover::in_turn", KEEPS, switchover::in_turn),
                ("replica::diverged", KEEPS, replica::diverged),
                (
                    "backup::to_a_second::replication",
                    KEEPS,
                    backup::to_a_second,
                ),
                (
                    "upgrade::primary_elsewhere::replication",
                    SPOILS,
                    upgrade::primary_elsewhere,
                ),
            ],
        ),
        group(
            ClusterShape::bitnami(V11_8),
            &[
                ("status::healthy", KEEPS, status::healthy),
                ("status::member_killed", KEEPS, galera::member_killed),
                (
                    "operations::stop_and_start",
                    SPOILS,
                    operations::stop_and_start,
                ),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, V10_11),
            &[("grastate::crash", SPOILS, grastate::outage::crash)],
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, V11_8),
            &[
                ("status::healthy", KEEPS, status::healthy),
                ("switchover::in_turn", KEEPS, switchover::in_turn),
                (
                    "status::three_opinions_of_the_primary",
                    SPOILS,
                    operator::three_opinions_of_the_primary,
                ),
            ],
        ),
        group(
            ClusterShape {
                storage_class: "bed-ext4",
                size: "512Mi",
                ..ClusterShape::new(ClusterKind::Single, V11_8)
            },
            &[
                ("status::healthy_single", KEEPS, status::healthy),
                ("status::many_connections", KEEPS, single::many_connections),
                ("restore::snapshot::single", KEEPS, restore::snapshot),
                ("status::volume_full", SPOILS, single::volume_full),
            ],
        ),
        group(
            ClusterShape::bitnami_single(V11_8),
            &[
                ("status::healthy", KEEPS, status::healthy),
                ("backup::without_socat", SPOILS, backup::without_socat),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Single, V11_8),
            &[
                (
                    "krew::installs_from_an_index",
                    KEEPS,
                    krew::installs_from_an_index,
                ),
                ("defaults::restrictive", KEEPS, defaults::restrictive),
                (
                    "released::rotation_resumed",
                    KEEPS,
                    released::journals::rotation_resumed,
                ),
                (
                    "released::repair_resumed",
                    KEEPS,
                    released::journals::repair_resumed,
                ),
                (
                    "released::dump_with_account",
                    KEEPS,
                    released::dump_with_account,
                ),
                ("released::dumps", SPOILS, released::dumps),
            ],
        ),
    ];
    groups.push(group(
        ClusterShape::deployment(V11_8),
        &[
            (
                "recreate::status_and_restart",
                KEEPS,
                recreate::status_and_restart,
            ),
            ("released::encrypted", KEEPS, released::encrypted),
            (
                "released::copy_aborted",
                KEEPS,
                released::moves::copy_aborted,
            ),
            (
                "released::copy_resumed",
                KEEPS,
                released::moves::copy_resumed,
            ),
            (
                "released::pvc_move_aborted",
                KEEPS,
                released::moves::pvc_move_aborted,
            ),
            (
                "released::pvc_move_resumed",
                SPOILS,
                released::moves::pvc_move_resumed,
            ),
        ],
    ));
    groups.push(group(
        ClusterShape::new(ClusterKind::Single, V11_8),
        &[
            ("repair::two_faults", KEEPS, crate::repair::two_faults),
            (
                "repair::lost_root_password",
                SPOILS,
                crate::repair::lost_root_password,
            ),
        ],
    ));
    groups.extend(super::settings::full_groups());
    groups.extend(habit_groups(&[Habit::Sidecar], V11_8));
    let nodes = group(
        ClusterShape::new(ClusterKind::Galera, V11_8),
        &[
            ("status::dead_node", KEEPS, nodes::dead_node),
            ("status::api_server_down", SPOILS, nodes::api_server_down),
        ],
    );
    for version in [V10_11, V11_8] {
        groups.push(group(
            ClusterShape::new(ClusterKind::Single, version),
            &[
                (
                    "versions::unparsed_programs",
                    KEEPS,
                    versions::unparsed_programs,
                ),
                ("versions::new_meanings", KEEPS, versions::new_meanings),
                (
                    "versions::unconverted_system_tables",
                    KEEPS,
                    versions::unconverted_system_tables,
                ),
                (
                    "released::caught_up_move",
                    SPOILS,
                    released::moves::caught_up_move_is_finished,
                ),
            ],
        ));
    }
    groups.push(TestGroup {
        is_exclusive: true,
        ..nodes
    });
    groups
}
