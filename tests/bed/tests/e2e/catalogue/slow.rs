//! The same faults on other shapes, and what takes minutes.

use bed::testing::shape::{
    ClusterKind, ClusterShape, GaleraStart, Habit, MariadbSeries, PlainOptions, ReadinessCheck,
};

use super::{Body, KEEPS, SPOILS, group, habit_groups};
use crate::apart;
use crate::charts;
use crate::copies;
use crate::disk;
use crate::disturbed;
use crate::doctor;
use crate::documents;
use crate::exactness;
use crate::failover;
use crate::formats;
use crate::grastate;
use crate::groups::TestGroup;
use crate::logs;
use crate::operations;
use crate::permissions;
use crate::point_in_time;
use crate::rebuild;
use crate::recover;
use crate::replica;
use crate::roles;
use crate::scale;
use crate::sessions;
use crate::status::{galera, nodes, operator, outage};
use crate::with_operator;
use crate::{backup, backup_faults, backup_schedule, contents, folders, released, restore};
use crate::{steering, switchover, switchover_habits, upgrade, verify, volumes};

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
        ClusterShape::new(ClusterKind::Galera, other),
        &[(
            "exactness::unreplicated_rows",
            KEEPS,
            exactness::unreplicated_rows,
        )],
    ));
    groups.push(group(
        ClusterShape::new(ClusterKind::Single, other),
        &[
            (
                "exactness::floats_and_accounts",
                KEEPS,
                exactness::floats_and_accounts,
            ),
            ("formats::by_name", KEEPS, formats::by_name),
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
    let documents = [
        (ClusterKind::Galera, "documents::typed::galera"),
        (ClusterKind::Replication, "documents::typed::replication"),
    ];
    groups.extend(documents.map(|(kind, name)| {
        group(
            ClusterShape::new(kind, one),
            &[(name, SPOILS, documents::typed)],
        )
    }));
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

fn backups(version: MariadbSeries) -> Vec<TestGroup> {
    let of = |shape| {
        let trials: [(_, _, Body); 3] = [
            ("backup::there_and_back", KEEPS, backup::there_and_back),
            ("backup::to_a_second", KEEPS, backup::to_a_second),
            ("backup::killed", KEEPS, backup::killed),
        ];
        group(shape, &trials)
    };
    let operated = [ClusterKind::Galera, ClusterKind::Replication]
        .map(|kind| of(ClusterShape::operator(kind, version)));
    let cut = group(
        ClusterShape {
            storage_class: "bed-ext4",
            size: "1Gi",
            ..ClusterShape::new(ClusterKind::Single, version)
        },
        &[("backup::cut", KEEPS, backup::cut)],
    );
    let compared = [
        ClusterShape::new(ClusterKind::Replication, version),
        ClusterShape::operator(ClusterKind::Replication, version),
    ];
    let asked = [ClusterKind::Galera, ClusterKind::Replication]
        .map(|kind| ClusterShape::operator(kind, version));
    let odd = [
        ClusterShape::operator(ClusterKind::Galera, version),
        ClusterShape::operator(ClusterKind::Replication, version),
    ];
    let odd = odd.into_iter().chain([
        ClusterShape::bitnami(version),
        ClusterShape::new(ClusterKind::Replication, version),
    ]);
    let on_any = "backup_schedule::by_cron_job";
    let scheduled = [
        (ClusterShape::new(ClusterKind::Galera, version), on_any),
        (
            ClusterShape::new(ClusterKind::Replication, version),
            "backup_schedule::by_cron_job::replication",
        ),
        (ClusterShape::bitnami(version), on_any),
        (ClusterShape::bitnami_single(version), on_any),
    ];
    let scheduled =
        scheduled.map(|(shape, name)| group(shape, &[(name, KEEPS, backup_schedule::by_cron_job)]));
    operated
        .into_iter()
        .chain([cut])
        .chain(scheduled)
        .chain([group(
            ClusterShape::operator(ClusterKind::Replication, version),
            &[(
                "backup_schedule::by_the_operator",
                SPOILS,
                backup_schedule::by_the_operator,
            )],
        )])
        .chain(odd.map(|shape| group(shape, &[("contents::unusual", KEEPS, contents::unusual)])))
        .chain(asked.map(|shape| {
            group(
                shape,
                &[("backup::by_the_operator", KEEPS, backup::by_the_operator)],
            )
        }))
        .chain([ClusterKind::Galera, ClusterKind::Replication].map(|kind| {
            group(
                ClusterShape::new(kind, version),
                &[("doctor::fixes", SPOILS, doctor::fixes_work_as_printed)],
            )
        }))
        .chain([group(
            ClusterShape::new(ClusterKind::Single, version),
            &[(
                "doctor::schedule",
                SPOILS,
                doctor::schedule_without_service_or_remote_root,
            )],
        )])
        .chain(compared.map(|shape| {
            group(
                shape,
                &[("verify::differences", KEEPS, verify::differences)],
            )
        }))
        .chain([
            of(ClusterShape::bitnami(version)),
            of(ClusterShape::new(ClusterKind::Single, version)),
            of(ClusterShape::new(ClusterKind::Galera, version)),
        ])
        .collect()
}

fn log_groups(one: MariadbSeries, other: MariadbSeries) -> [TestGroup; 2] {
    [
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[("logs::galera_outage", SPOILS, logs::galera_outage)],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, other),
            &[
                ("logs::files_and_report", KEEPS, logs::files_and_report),
                ("logs::switchover", SPOILS, logs::switchover),
            ],
        ),
    ]
}

fn restores(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let files: (_, _, Body) = ("restore::there_and_back", KEEPS, restore::there_and_back);
    let snapshot: (_, _, Body) = ("restore::snapshot", KEEPS, restore::snapshot);
    let destroyed: (_, _, Body) = ("restore::destroyed", SPOILS, restore::destroyed);
    let mut groups = vec![
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                ("backup_faults::snapshot", KEEPS, backup_faults::snapshot),
                snapshot,
                files,
                destroyed,
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, other),
            &[
                ("restore::snapshot::replication", KEEPS, snapshot.2),
                ("restore::there_and_back::replication", KEEPS, files.2),
                ("restore::aborted", KEEPS, restore::aborted),
                ("restore::destroyed::replication", SPOILS, destroyed.2),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Single, one),
            &[
                ("restore::dump_by_hand", KEEPS, restore::dump_by_hand),
                ("restore::snapshot::single", KEEPS, snapshot.2),
                ("backup_faults::bucket", SPOILS, backup_faults::bucket),
            ],
        ),
        group(
            ClusterShape::operator(ClusterKind::Galera, other),
            &[snapshot, destroyed],
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, one),
            &[snapshot, files],
        ),
        group(ClusterShape::bitnami(other), &[snapshot, destroyed]),
        group(
            ClusterShape::new(ClusterKind::Replication, one),
            &[(
                "folders::are_left_alone::replication",
                SPOILS,
                folders::are_left_alone,
            )],
        ),
        group(
            ClusterShape::new(ClusterKind::Single, other),
            &[(
                "folders::are_left_alone::single",
                SPOILS,
                folders::are_left_alone,
            )],
        ),
        // The series of the backups.
        group(
            ClusterShape::new(ClusterKind::Single, MariadbSeries::V11_8),
            &[("released::files", SPOILS, released::files)],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, MariadbSeries::V11_8),
            &[
                (
                    "exactness::limits_and_replayed_restore",
                    KEEPS,
                    exactness::limits_and_replayed_restore,
                ),
                ("released::scheduled", SPOILS, released::scheduled),
            ],
        ),
    ];
    let receiver = group(
        ClusterShape::new(ClusterKind::Single, other),
        &[("backup_faults::receiver", SPOILS, backup_faults::receiver)],
    );
    let measured = [
        (ClusterKind::Galera, "backup::beside_writers"),
        (
            ClusterKind::Replication,
            "backup::beside_writers::replication",
        ),
    ];
    let measured = measured.map(|(kind, name)| {
        group(
            ClusterShape::new(kind, one),
            &[(name, SPOILS, backup::beside_writers)],
        )
    });
    groups.extend(
        measured
            .into_iter()
            .chain([receiver])
            .map(|group| TestGroup {
                is_exclusive: true,
                ..group
            }),
    );
    groups
}

/// Repeated switchovers.
fn switchovers(version: MariadbSeries) -> Vec<TestGroup> {
    let all: [(&str, bool, Body); 5] = [
        ("switchover::two_at_once", KEEPS, switchover::two_at_once),
        ("switchover::killed", KEEPS, switchover::killed),
        (
            "switchover::events_and_services",
            KEEPS,
            switchover::events_and_services,
        ),
        ("switchover::fifty_times", KEEPS, switchover::fifty_times),
        ("switchover::compared", SPOILS, switchover::compared),
    ];
    let two = ClusterShape {
        members: 2,
        ..ClusterShape::new(ClusterKind::Replication, version)
    };
    let replication = ClusterShape::new(ClusterKind::Replication, version);
    let off = group(
        replication.clone(),
        &[
            (
                "failover::only_unreadable",
                KEEPS,
                failover::only_unreadable,
            ),
            ("failover::hung", KEEPS, failover::hung),
            ("failover::backlog", KEEPS, failover::backlog),
            ("failover::killed", KEEPS, failover::killed),
            (
                "failover::by_file_position",
                KEEPS,
                failover::by_file_position,
            ),
            ("failover::deleted", KEEPS, failover::deleted),
            ("failover::partitioned", KEEPS, failover::partitioned),
            ("failover::node_off", SPOILS, failover::node_off),
        ],
    );
    let copied = group(
        replication.clone(),
        &[
            ("replica::diverged", KEEPS, replica::diverged),
            ("replica::lost_volume", SPOILS, replica::lost_volume),
        ],
    );
    vec![
        group(
            replication.clone(),
            &[
                (
                    "switchover::busy_primary",
                    KEEPS,
                    switchover_habits::busy_primary,
                ),
                (
                    "switchover::other_replicas",
                    SPOILS,
                    switchover_habits::other_replicas,
                ),
            ],
        ),
        group(
            replication.clone(),
            &[(
                "switchover::labels_and_semi_sync",
                SPOILS,
                switchover_habits::labels_and_semi_sync,
            )],
        ),
        group(
            replication.clone(),
            &[(
                "switchover::rebuilt_primary",
                SPOILS,
                switchover_habits::rebuilt_primary,
            )],
        ),
        group(
            replication.clone(),
            &[
                (
                    "roles::account_is_missing",
                    SPOILS,
                    roles::account_is_missing,
                ),
                (
                    "roles::certificate_names_the_service",
                    SPOILS,
                    roles::certificate_names_the_service,
                ),
                ("roles::stop_and_start", SPOILS, roles::stop_and_start),
                ("roles::roles_by_ordinal", SPOILS, roles::roles_by_ordinal),
                (
                    "roles::labels_survive_a_restart",
                    SPOILS,
                    roles::labels_survive_a_restart,
                ),
                (
                    "roles::replica_left_behind",
                    SPOILS,
                    roles::replica_left_behind,
                ),
            ],
        ),
        group(replication, &all),
        group(two, &[("failover::of_two", KEEPS, failover::of_two)]),
        group(
            ClusterShape::operator(ClusterKind::Replication, version),
            &all[3..],
        ),
        TestGroup {
            is_exclusive: true,
            ..off
        },
        TestGroup {
            is_exclusive: true,
            ..copied
        },
        group(
            ClusterShape::new(ClusterKind::Galera, version),
            &[("switchover::drained", KEEPS, switchover::drained)],
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, version),
            &[
                (
                    "replica::follows_the_wrong_server",
                    KEEPS,
                    replica::follows_the_wrong_server,
                ),
                (
                    "replica::holds_a_switchover_up",
                    KEEPS,
                    replica::holds_a_switchover_up,
                ),
                (
                    "replica::holds_an_update_up",
                    KEEPS,
                    replica::holds_an_update_up,
                ),
            ],
        ),
    ]
}

/// Changes that mariadb-operator does not make by itself, or not safely.
fn operator_change_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let out_and_in: (&str, bool, Body) = (
        "with_operator::out_and_in",
        KEEPS,
        with_operator::out_and_in,
    );
    let replication = ClusterShape::operator(ClusterKind::Replication, other);
    let grows = ClusterShape {
        storage_class: "bed-xfs-grow",
        size: "768Mi",
        ..ClusterShape::operator(ClusterKind::Replication, one)
    };
    vec![
        group(
            ClusterShape::operator(ClusterKind::Galera, one),
            &[out_and_in],
        ),
        group(
            replication,
            &[
                out_and_in,
                ("with_operator::failover", SPOILS, with_operator::failover),
            ],
        ),
        group(
            grows,
            &[
                ("with_operator::expanded", KEEPS, with_operator::expanded),
                (
                    "with_operator::rotated_password",
                    SPOILS,
                    with_operator::rotated_password,
                ),
            ],
        ),
    ]
}

/// Left-over volumes, and volumes that grow.
fn volume_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let grows = ClusterShape {
        storage_class: "bed-xfs-grow",
        size: "768Mi",
        ..ClusterShape::new(ClusterKind::Galera, other)
    };
    let small = |kind, version| ClusterShape {
        storage_class: "bed-ext4",
        size: "256Mi",
        ..ClusterShape::new(kind, version)
    };
    vec![
        group(
            small(ClusterKind::Replication, one),
            &[("disk::primary_full", SPOILS, disk::primary_full)],
        ),
        group(
            small(ClusterKind::Single, other),
            &[("disk::crash_loop", SPOILS, disk::crash_loop)],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                ("volumes::not_expanded", KEEPS, volumes::not_expanded),
                ("volumes::pruned", KEEPS, volumes::pruned),
                ("volumes::unfinished", KEEPS, volumes::unfinished),
            ],
        ),
        group(
            grows,
            &[
                ("volumes::expanded", KEEPS, volumes::expanded),
                ("volumes::resumed", SPOILS, volumes::resumed),
            ],
        ),
    ]
}

/// Rebuilds: each fault on one shape, and the usual ones on all.
fn rebuilds(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let green = |version| {
        ClusterShape::plain(
            PlainOptions {
                readiness: ReadinessCheck::SelectOne,
                ..PlainOptions::default()
            },
            ClusterKind::Galera,
            version,
        )
    };
    let usual: [(&str, bool, Body); 3] = [
        ("rebuild::live_member", KEEPS, rebuild::live_member),
        ("rebuild::zombie", KEEPS, rebuild::zombie),
        ("rebuild::crash_loop", KEEPS, rebuild::crash_loop),
    ];
    let rare: [(&str, bool, Body); 4] = [
        (
            "rebuild::killed_and_resumed",
            KEEPS,
            rebuild::killed_and_resumed,
        ),
        (
            "rebuild::split_brain_loser",
            KEEPS,
            rebuild::split_brain_loser,
        ),
        ("rebuild::limbo", KEEPS, rebuild::limbo),
        ("rebuild::last_copy", SPOILS, rebuild::last_copy),
    ];
    let lost = [("rebuild::lost_volume", SPOILS, rebuild::lost_volume as Body)];
    let out_of_service = [(
        "rebuild::node_out_of_service",
        SPOILS,
        rebuild::node_out_of_service as Body,
    )];
    vec![
        group(green(one), &usual),
        group(green(other), &usual),
        group(ClusterShape::bitnami(one), &usual),
        group(ClusterShape::bitnami(other), &usual[1..2]),
        group(ClusterShape::new(ClusterKind::Galera, one), &rare),
        group(ClusterShape::new(ClusterKind::Galera, other), &rare),
        TestGroup {
            is_exclusive: true,
            ..group(ClusterShape::new(ClusterKind::Galera, one), &lost)
        },
        TestGroup {
            is_exclusive: true,
            ..group(ClusterShape::bitnami(other), &lost)
        },
        TestGroup {
            is_exclusive: true,
            ..group(
                ClusterShape::new(ClusterKind::Galera, other),
                &out_of_service,
            )
        },
    ]
}

/// Other numbers of members: up to five servers, which need the bed to themselves.
fn scales(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let usual: [(&str, bool, Body); 3] = [
        ("scale::out_and_in", KEEPS, scale::out_and_in),
        ("scale::stale_volumes", KEEPS, scale::stale_volumes),
        ("scale::half_left_over", KEEPS, apart::half_left_over),
    ];
    let rare: [(&str, bool, Body); 2] = [
        (
            "scale::when_scaled_delete",
            KEEPS,
            scale::when_scaled_delete,
        ),
        ("scale::killed", KEEPS, scale::killed),
    ];
    let replication: [(&str, bool, Body); 5] = [
        ("scale::new_replica", KEEPS, scale::new_replica),
        ("scale::former_primary", KEEPS, scale::former_primary),
        (
            "scale::replicas_come_and_go",
            KEEPS,
            scale::replicas_come_and_go,
        ),
        ("scale::seeding_killed", KEEPS, scale::seeding_killed),
        (
            "permissions::new_replica_of_the_page",
            SPOILS,
            permissions::new_replica_of_the_page,
        ),
    ];
    let groups = [
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[&usual[..], &rare].concat(),
        ),
        group(
            ClusterShape::bitnami(other),
            &[&usual[..1], &rare[..1]].concat(),
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, one),
            &replication,
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, one),
            &[("scale::operated", SPOILS, scale::operated)],
        ),
    ];
    groups
        .into_iter()
        .map(|group| TestGroup {
            is_exclusive: true,
            ..group
        })
        .collect()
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
