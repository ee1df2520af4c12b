//! The same faults on other shapes, and what takes minutes.

mod data;
mod members;

use bed::testing::shape::{
    ClusterKind, ClusterShape, GaleraStart, Habit, MariadbSeries, PlainOptions,
};

use super::{Body, KEEPS, SPOILS, group, habit_groups};
use crate::charts;
use crate::copies;
use crate::disturbed;
use crate::exactness;
use crate::formats;
use crate::grastate;
use crate::groups::TestGroup;
use crate::instant;
use crate::operations;
use crate::point_in_time;
use crate::rebuild;
use crate::recover;
use crate::safe_defaults;
use crate::scale;
use crate::sessions;
use crate::status::{galera, nodes, operator, outage};
use crate::{steering, upgrade};
use data::{backups, log_groups, restores};
use members::{operator_change_groups, rebuilds, scales, switchovers, volume_groups};

/// Returns the slow test groups, except those in [`slow_status_groups`]. Each fault is tested on
/// one of the two MariaDB versions, `one` or `other`.
pub(super) fn slow_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let mut groups = others(one);
    groups.extend(operator_change_groups(one, other));
    groups.extend(operations(one, other));
    groups.extend(rebuilds(one, other));
    groups.extend(upgrades(other));
    groups.extend(switchovers(one));
    groups.extend(switchovers(other));
    groups.extend(scales(one, other));
    groups.extend(blocked_writes(one, other));
    groups.extend(volume_groups(one, other));
    groups.extend(backups(other));
    groups.extend(restores(one, other));
    groups.extend(log_groups(one, other));

    groups.push(group(
        ClusterShape::new(ClusterKind::Single, MariadbSeries::V10_11),
        &[(
            "gitops::upgrade_and_commit",
            SPOILS,
            crate::gitops::upgrade_and_commit,
        )],
    ));
    groups.push(group(
        ClusterShape::new(ClusterKind::Galera, other),
        &[(
            "exactness::unreplicated_rows",
            KEEPS,
            exactness::unreplicated_rows,
        )],
    ));
    groups.extend(safe_default_groups(one, other));
    for version in [MariadbSeries::V10_11, MariadbSeries::V11_8] {
        let single = || ClusterShape::new(ClusterKind::Single, version);
        groups.push(group(
            single(),
            &[
                ("instant::yields", KEEPS, instant::yields_to_a_migration),
                (
                    "instant::encrypted_save",
                    KEEPS,
                    instant::encrypted_save_and_orphans,
                ),
                ("instant::drawn_tables", SPOILS, instant::drawn_tables),
            ],
        ));
        groups.push(group(
            single(),
            &[
                (
                    "safe_defaults::emptied_tables",
                    KEEPS,
                    safe_defaults::emptied_tables,
                ),
                (
                    "safe_defaults::large_value",
                    KEEPS,
                    safe_defaults::large_value,
                ),
                (
                    "safe_defaults::one_database",
                    KEEPS,
                    safe_defaults::one_database,
                ),
                (
                    "safe_defaults::closed_terminal",
                    KEEPS,
                    safe_defaults::closed_terminal,
                ),
            ],
        ));
        groups.push(group(
            ClusterShape::new(ClusterKind::Replication, version),
            &[
                (
                    "safe_defaults::restore_on_replicas",
                    KEEPS,
                    safe_defaults::restore_on_replicas,
                ),
                (
                    "safe_defaults::root_stays_behind",
                    SPOILS,
                    safe_defaults::root_stays_behind,
                ),
            ],
        ));
        let galera = ClusterShape::new(ClusterKind::Galera, version);
        let views: Body = instant::views_of_an_application;
        groups.push(group(galera, &[("instant::views", KEEPS, views)]));
        let beside: Body = instant::beside_writers_and_migrations;
        groups.push(group(single(), &[("instant::migrations", SPOILS, beside)]));
    }
    groups.push(group(
        ClusterShape::new(ClusterKind::Single, other),
        &[
            (
                "exactness::floats_and_accounts",
                KEEPS,
                exactness::floats_and_accounts,
            ),
            (
                "exactness::extracted_database",
                KEEPS,
                exactness::extracted_database,
            ),
            (
                "exactness::orphans_of_a_limited_account",
                KEEPS,
                exactness::orphans_of_a_limited_account,
            ),
            ("formats::by_name", KEEPS, formats::by_name),
            (
                "exactness::emojis_in_definitions",
                SPOILS,
                exactness::emojis_in_definitions,
            ),
        ],
    ));
    groups.extend([
        group(
            ClusterShape::new(ClusterKind::Replication, MariadbSeries::V10_11),
            &[("copies::port_blocked", SPOILS, copies::port_blocked)],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, MariadbSeries::V11_8),
            &[("copies::with_tls", SPOILS, copies::with_tls)],
        ),
    ]);
    groups.extend([
        group(
            ClusterShape::new(ClusterKind::Replication, MariadbSeries::V11_8),
            &[(
                "point_in_time::from_a_schedule",
                SPOILS,
                point_in_time::from_a_schedule,
            )],
        ),
        group(
            ClusterShape::new(ClusterKind::Single, MariadbSeries::V10_11),
            &[(
                "point_in_time::from_local_files",
                SPOILS,
                point_in_time::from_local_files,
            )],
        ),
    ]);
    groups
}

/// Returns more tests of `status`: those that take minutes, and those that repeat basic cluster
/// states on other kinds of deployment.
pub(super) fn slow_status_groups(one: MariadbSeries) -> Vec<TestGroup> {
    let operator = ClusterShape::operator(ClusterKind::Galera, one);
    let plain = ClusterShape::new(ClusterKind::Galera, one);
    let states = [
        group(
            plain,
            &[(
                "status::joiner_that_its_probe_kills",
                SPOILS,
                galera::joiner_that_its_probe_kills,
            )],
        ),
        group(
            operator.clone(),
            &[
                ("status::member_killed", KEEPS, galera::member_killed),
                (
                    "status::recovers_by_itself",
                    KEEPS,
                    operator::recovers_by_itself,
                ),
                ("status::split_brain", SPOILS, galera::split_brain),
            ],
        ),
        group(
            ClusterShape::bitnami(one),
            &[
                // Its SST method is mariabackup.
                ("status::member_in_sst", KEEPS, galera::member_in_sst),
                ("status::split_brain", SPOILS, galera::split_brain),
                ("status::crash_loop", SPOILS, outage::crash_loop),
            ],
        ),
    ];
    let dead = [operator, ClusterShape::bitnami(one)].map(|shape| TestGroup {
        is_exclusive: true,
        ..group(shape, &[("status::dead_node", SPOILS, nodes::dead_node)])
    });
    states
        .into_iter()
        .chain(habit_groups(&Habit::ALL, one))
        .chain(dead)
        .collect()
}

/// The rest of them.
fn operations(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let elsewhere = ClusterShape {
        kind: ClusterKind::Galera,
        members: 3,
        ..ClusterShape::habit(Habit::DatadirConfig, other)
    };
    vec![
        group(
            ClusterShape::habit(Habit::SecondSet, one),
            &[(
                "recover::other_set_stopped_last",
                SPOILS,
                recover::outside::other_set_stopped_last,
            )],
        ),
        group(
            ClusterShape::habit(Habit::SwitchInFile, one),
            &[
                (
                    "charts::restart_after_install",
                    SPOILS,
                    charts::restart_after_install,
                ),
                (
                    "charts::apply_after_scale",
                    SPOILS,
                    charts::apply_after_scale,
                ),
            ],
        ),
        group(
            ClusterShape::habit(Habit::InitNeedsMember, one),
            &[(
                "recover::init_needs_member",
                SPOILS,
                recover::init_needs_member,
            )],
        ),
        group(
            ClusterShape {
                members: 2,
                ..ClusterShape::habit(Habit::ShortLiveness, one)
            },
            &[(
                "scale::probe_kills_joiner",
                SPOILS,
                scale::probe_kills_joiner,
            )],
        ),
        group(
            elsewhere,
            &[("recover::all_killed", KEEPS, recover::all_killed)],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                ("recover::one_behind", KEEPS, recover::one_behind),
                ("recover::chosen_behind", KEEPS, recover::chosen_behind),
                ("recover::frozen", KEEPS, recover::rows::frozen),
                ("recover::two_halves", KEEPS, recover::rows::two_halves),
                (
                    "recover::simultaneous_stop",
                    KEEPS,
                    recover::rows::simultaneous_stop,
                ),
                (
                    "recover::foreign_history",
                    KEEPS,
                    recover::rows::foreign_history,
                ),
                ("recover::half_copy", SPOILS, recover::rows::half_copy),
                ("recover::donor_killed", SPOILS, recover::rows::donor_killed),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, other),
            &[
                ("recover::by_hand", KEEPS, recover::rows::by_hand),
                (
                    "recover::killed_in_ddl",
                    KEEPS,
                    recover::lost::killed_in_ddl,
                ),
                ("recover::not_flushed", KEEPS, recover::lost::not_flushed),
                (
                    "recover::paused_partition",
                    KEEPS,
                    recover::disturbed::paused_partition,
                ),
                ("recover::rounds", SPOILS, recover::rows::rounds),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                (
                    "recover::scaled_from_outside",
                    KEEPS,
                    recover::disturbed::scaled_from_outside,
                ),
                ("recover::on_hold", KEEPS, recover::held::on_hold),
                (
                    "recover::scaled_to_zero",
                    KEEPS,
                    recover::held::scaled_to_zero,
                ),
                (
                    "recover::scaled_and_back",
                    KEEPS,
                    recover::held::scaled_and_back,
                ),
                (
                    "recover::wrong_one_bootstrapped",
                    KEEPS,
                    recover::held::wrong_one_bootstrapped,
                ),
                (
                    "recover::wrong_one_killed",
                    KEEPS,
                    recover::held::wrong_one_killed,
                ),
                (
                    "recover::bootstrap_node_killed",
                    KEEPS,
                    recover::disturbed::bootstrap_node_killed,
                ),
                (
                    "recover::bootstrap_node_evicted",
                    KEEPS,
                    recover::disturbed::bootstrap_node_evicted,
                ),
                (
                    "recover::helpers_refused",
                    KEEPS,
                    recover::disturbed::helpers_refused,
                ),
                (
                    "recover::when_scaled_delete",
                    KEEPS,
                    recover::disturbed::when_scaled_delete,
                ),
                (
                    "recover::switch_left",
                    KEEPS,
                    recover::disturbed::switch_left,
                ),
                (
                    "recover::heavy_member",
                    KEEPS,
                    recover::disturbed::heavy_member,
                ),
            ],
        ),
        TestGroup {
            is_exclusive: true,
            ..group(
                ClusterShape::new(ClusterKind::Galera, one),
                &[(
                    "recover::with_its_node",
                    SPOILS,
                    recover::lost::with_its_node,
                )],
            )
        },
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                (
                    "operations::stop_and_start",
                    KEEPS,
                    operations::stop_and_start,
                ),
                (
                    "operations::killed_and_taken_back",
                    KEEPS,
                    operations::killed_and_taken_back,
                ),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, other),
            &[
                (
                    "operations::stop_and_start",
                    KEEPS,
                    operations::stop_and_start,
                ),
                ("operations::two_at_once", KEEPS, operations::two_at_once),
                (
                    "operations::asleep_and_taken_over",
                    KEEPS,
                    operations::asleep_and_taken_over,
                ),
            ],
        ),
    ]
}

/// The rest of them.
fn upgrades(older: MariadbSeries) -> Vec<TestGroup> {
    let galera = ClusterShape::new(ClusterKind::Galera, older);
    let replication = ClusterShape::new(ClusterKind::Replication, older);
    vec![
        group(
            galera.clone(),
            &[
                ("upgrade::by_partition", KEEPS, upgrade::by_partition),
                ("upgrade::restart", KEEPS, upgrade::restart),
                ("upgrade::killed", SPOILS, upgrade::killed),
            ],
        ),
        group(
            galera.clone(),
            &[
                ("disturbed::pods_deleted", KEEPS, disturbed::pods_deleted),
                (
                    "disturbed::image_set_back",
                    KEEPS,
                    disturbed::image_set_back,
                ),
                ("disturbed::never_synced", KEEPS, disturbed::never_synced),
                ("disturbed::outstayed", KEEPS, disturbed::outstayed),
                ("disturbed::scaled", SPOILS, disturbed::scaled),
            ],
        ),
        group(
            ClusterShape {
                storage_class: "bed-ext4",
                size: "768Mi",
                ..galera.clone()
            },
            &[("disturbed::no_room", SPOILS, disturbed::no_room)],
        ),
        TestGroup {
            is_exclusive: true,
            ..group(
                galera.clone(),
                &[
                    ("disturbed::drained", KEEPS, disturbed::drained),
                    ("disturbed::node_lost", SPOILS, disturbed::node_lost),
                ],
            )
        },
        group(
            galera,
            &[("upgrade::plain_way", SPOILS, upgrade::plain_way)],
        ),
        group(
            replication.clone(),
            &[
                (
                    "upgrade::by_partition::replication",
                    KEEPS,
                    upgrade::by_partition,
                ),
                (
                    "upgrade::primary_elsewhere::replication",
                    KEEPS,
                    upgrade::primary_elsewhere,
                ),
                (
                    "upgrade::interrupted_switchover::replication",
                    KEEPS,
                    upgrade::interrupted_switchover,
                ),
                (
                    "upgrade::next_series::replication",
                    SPOILS,
                    upgrade::next_series,
                ),
            ],
        ),
        group(
            replication,
            &[(
                "upgrade::plain_way::replication",
                SPOILS,
                upgrade::plain_way,
            )],
        ),
        group(
            ClusterShape::operator(ClusterKind::Galera, older),
            &[
                ("upgrade::by_partition", KEEPS, upgrade::by_partition),
                ("upgrade::strategies", SPOILS, upgrade::strategies),
            ],
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, older),
            &[
                ("upgrade::by_partition", KEEPS, upgrade::by_partition),
                ("upgrade::restart", KEEPS, upgrade::restart),
                ("upgrade::strategies", SPOILS, upgrade::strategies),
            ],
        ),
    ]
}

fn blocked_writes(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let locks: (_, _, Body) = ("sessions::locks", KEEPS, sessions::locks);
    let busy: (_, _, Body) = (
        "sessions::busy_cluster_stays_healthy",
        KEEPS,
        sessions::busy_cluster_stays_healthy,
    );
    vec![
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                busy,
                locks,
                ("sessions::galera_ddl", SPOILS, sessions::galera_ddl),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, other),
            &[locks, ("sessions::semi_sync", SPOILS, sessions::semi_sync)],
        ),
    ]
}

/// What takes minutes of waiting, and is the same on every version; and the other sources.
fn others(version: MariadbSeries) -> Vec<TestGroup> {
    let plain = ClusterShape::new(ClusterKind::Galera, version);
    let bitnami = ClusterShape::bitnami(version);
    let operator = ClusterShape::operator(ClusterKind::Galera, version);
    let mut groups = vec![
        group(
            plain.clone(),
            &[
                (
                    "grastate::killed_plugin",
                    KEEPS,
                    grastate::helpers::killed_plugin,
                ),
                (
                    "grastate::simultaneous_stop",
                    SPOILS,
                    grastate::outage::simultaneous_stop,
                ),
            ],
        ),
        group(
            ClusterShape::plain(
                PlainOptions {
                    start: GaleraStart::WithoutRecovery,
                    ..PlainOptions::default()
                },
                ClusterKind::Galera,
                version,
            ),
            &[("grastate::crash_loop", SPOILS, grastate::outage::crash_loop)],
        ),
        group(
            bitnami.clone(),
            &[
                ("grastate::clean_stop", KEEPS, grastate::outage::clean_stop),
                (
                    "grastate::foreign_history",
                    KEEPS,
                    grastate::volumes::foreign_history,
                ),
                (
                    "grastate::volume_gone",
                    KEEPS,
                    grastate::volumes::volume_gone,
                ),
                ("grastate::crash", SPOILS, grastate::outage::crash),
            ],
        ),
        group(
            bitnami.clone(),
            &[
                (
                    "operations::stop_and_start",
                    KEEPS,
                    operations::stop_and_start,
                ),
                ("recover::all_killed", KEEPS, recover::all_killed),
                ("recover::on_hold", KEEPS, recover::held::on_hold),
            ],
        ),
        group(
            operator.clone(),
            &[
                (
                    "grastate::clean_stop",
                    KEEPS,
                    grastate::operator::clean_stop,
                ),
                ("grastate::crash", KEEPS, grastate::operator::crash),
                (
                    "grastate::foreign_history",
                    SPOILS,
                    grastate::volumes::foreign_history,
                ),
            ],
        ),
        group(
            operator.clone(),
            &[
                ("steering::stop_and_start", KEEPS, steering::stop_and_start),
                ("steering::left_alone", KEEPS, steering::left_alone),
                ("steering::chosen", KEEPS, steering::chosen),
                ("recover::on_hold", KEEPS, recover::held::on_hold),
                ("rebuild::live_member", KEEPS, rebuild::live_member),
            ],
        ),
        group(
            operator.clone(),
            &[(
                "grastate::volume_gone",
                SPOILS,
                grastate::volumes::volume_gone,
            )],
        ),
    ];
    for shape in [bitnami.clone(), operator.clone()] {
        groups.push(group(
            shape.clone(),
            &[(
                "grastate::simultaneous_stop",
                SPOILS,
                grastate::outage::simultaneous_stop,
            )],
        ));
        groups.push(group(
            shape.clone(),
            &[("grastate::half_copy", SPOILS, grastate::outage::half_copy)],
        ));
        groups.push(group(
            shape,
            &[("grastate::crash_loop", SPOILS, grastate::outage::crash_loop)],
        ));
    }
    let lost = [(
        "grastate::lost_node",
        SPOILS,
        grastate::volumes::lost_node as Body,
    )];
    groups.extend([plain, bitnami, operator].map(|shape| TestGroup {
        is_exclusive: true,
        ..group(shape, &lost)
    }));
    groups
}

fn safe_default_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    use safe_defaults::{roles, secrets};
    let of_kind = |kind| ClusterShape::new(kind, other);
    let trials: [(ClusterShape, &str, Body); 14] = [
        (
            ClusterShape::new(ClusterKind::Single, MariadbSeries::V10_11),
            "upgrade_check::single",
            crate::upgrade_check::names_what_would_fail,
        ),
        (
            ClusterShape::new(ClusterKind::Single, MariadbSeries::V10_11),
            "upgrade_check::watch",
            crate::upgrade_check::watches_and_compares,
        ),
        (
            ClusterShape::operator(ClusterKind::Single, MariadbSeries::V10_11),
            "upgrade_check::operator",
            crate::upgrade_check::names_what_would_fail,
        ),
        (
            ClusterShape::new(ClusterKind::Replication, one),
            "safe_defaults::failed_primary_returns_read_only",
            roles::failed_primary_returns_read_only,
        ),
        (
            of_kind(ClusterKind::Replication),
            "safe_defaults::silent_root",
            roles::silent_root,
        ),
        (
            of_kind(ClusterKind::Replication),
            "safe_defaults::failed_primary_stays_stopped",
            roles::failed_primary_stays_stopped,
        ),
        (
            of_kind(ClusterKind::Replication),
            "safe_defaults::late_primary_stays_stopped",
            roles::late_primary_stays_stopped,
        ),
        (
            ClusterShape::new(ClusterKind::Replication, one),
            "safe_defaults::replicas_start_read_only",
            roles::replicas_start_read_only,
        ),
        (
            ClusterShape::two_sets(one),
            "safe_defaults::restart_of_former_primary",
            roles::restart_of_former_primary,
        ),
        (
            ClusterShape::two_sets(other),
            "switchover::fifty_times",
            crate::switchover::fifty_times,
        ),
        (
            of_kind(ClusterKind::Galera),
            "safe_defaults::last_pvc_is_gone",
            roles::last_pvc_is_gone,
        ),
        (
            of_kind(ClusterKind::Single),
            "safe_defaults::copy_is_encrypted",
            secrets::copy_is_encrypted,
        ),
        (
            of_kind(ClusterKind::Galera),
            "safe_defaults::keys_in_datadir",
            secrets::keys_in_datadir,
        ),
        (
            of_kind(ClusterKind::Replication),
            "safe_defaults::certificates_are_verified",
            secrets::certificates_are_verified,
        ),
    ];
    Vec::from(trials.map(|(shape, name, body)| group(shape, &[(name, SPOILS, body)])))
}
