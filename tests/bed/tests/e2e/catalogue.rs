//! All scenarios, in groups that share a cluster.

mod examples;
mod full;
mod main_commands;
mod manual;
mod restores;
mod settings;
mod slow;

use anyhow::Result;
use bed::testing::scope::Scope;
use bed::testing::shape::{
    ClusterKind, ClusterShape, GaleraStart, Habit, ManifestSource, MariadbSeries, PlainOptions,
    ReadinessCheck,
};

use crate::contract;
use crate::grastate;
use crate::groups::{Scenario, TestGroup};
use crate::kept_shells;
use crate::mixes;
use crate::operations;
use crate::permissions;
use crate::promises;
use crate::rebuild;
use crate::recover;
use crate::recreate;
use crate::repair;
use crate::scale;
use crate::sql;
use crate::stage::TestStage;
use crate::status::{self, access, galera, habits, nodes, operator, outage, replication, single};
use crate::steering;
use crate::support;
use crate::upgrade;
use crate::volumes;
use crate::watch;

type Body = fn(&TestStage) -> Result<()>;

/// The cluster can be used for the next scenario.
const KEEPS: bool = false;
/// The cluster is deleted after the scenario.
const SPOILS: bool = true;

/// Returns the test groups to run. [`Scope::All`] injects each fault on both MariaDB versions.
pub fn build_catalogue(scope: Scope) -> Vec<TestGroup> {
    use MariadbSeries::{V10_11, V11_8};
    let mut groups = main_commands::main_groups();
    if scope >= Scope::Full {
        groups.extend(full::full_groups());
    }
    if scope == Scope::All {
        groups.extend(faults(V11_8, V10_11));
        groups.extend(support::row_groups());
        groups.extend(slow::slow_groups(V11_8, V10_11));
        groups.extend(
            (0..MIXES)
                .map(|number| mix_group(number, if number % 2 == 0 { V10_11 } else { V11_8 })),
        );
        groups.extend(faults(V10_11, V11_8));
        groups.extend(deployment_groups());
        groups.extend(repair_groups());
        groups.extend(settings::slow_groups());
        groups.extend(manual::manual_groups());
        groups.extend(restores::restore_groups());
        groups.extend(slow::slow_status_groups(V11_8));
        groups.extend(examples::example_groups());
        forget_repeated(&mut groups);
    }
    groups
}

/// Every scenario once, half of them on `one` version and half on the `other`; the healthy ones on
/// both.
fn faults(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let mut groups = galera_groups(one, other);
    groups.extend(other_groups(one, other));
    groups.extend(operator_groups(one));
    groups.extend(bitnami_groups(one));
    groups.extend(habit_groups(
        &[
            Habit::CustomPort,
            Habit::DatadirConfig,
            Habit::Sidecar,
            Habit::NoPassword,
        ],
        one,
    ));
    groups.extend(grastate_groups(one, other));
    groups.extend(recovery_groups(one, other));
    groups.extend(upgrade_groups(MariadbSeries::V10_11));
    groups.extend(lonely_groups(one, other));
    groups
}

fn galera_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let galera = |version| ClusterShape::new(ClusterKind::Galera, version);
    vec![
        group(
            galera(one),
            &[
                ("contract::galera", KEEPS, contract::galera),
                ("status::healthy_galera", KEEPS, status::healthy),
                (
                    "sql::right_server_of_galera",
                    KEEPS,
                    sql::right_server_of_galera,
                ),
                ("sql::nothing_leaks", KEEPS, sql::nothing_leaks),
                ("status::member_killed", KEEPS, galera::member_killed),
                ("watch::member_killed", KEEPS, watch::member_killed),
                (
                    "watch::allowed_stop_loses_nothing",
                    KEEPS,
                    watch::allowed_stop_loses_nothing,
                ),
                ("status::no_right_to_exec", KEEPS, access::no_right_to_exec),
                (
                    "permissions::roles_of_the_page",
                    KEEPS,
                    permissions::roles_of_the_page,
                ),
                (
                    "permissions::nothing_without_a_permission",
                    KEEPS,
                    permissions::nothing_without_a_permission,
                ),
                (
                    "status::wrong_root_password",
                    KEEPS,
                    access::wrong_root_password,
                ),
                ("status::nothing_there", KEEPS, access::nothing_there),
                (
                    "status::secrets_stay_secret",
                    KEEPS,
                    access::secrets_stay_secret,
                ),
                (
                    "status::network_partition_of_pods",
                    KEEPS,
                    galera::network_partition,
                ),
                ("status::split_brain", SPOILS, galera::split_brain),
            ],
        ),
        group(
            ClusterShape::plain(
                PlainOptions {
                    readiness: ReadinessCheck::SelectOne,
                    ..PlainOptions::default()
                },
                ClusterKind::Galera,
                other,
            ),
            &[
                ("status::healthy_galera", KEEPS, status::healthy),
                ("status::member_in_sst", KEEPS, galera::member_in_sst),
                (
                    "bed::galera_loses_nothing",
                    KEEPS,
                    promises::galera_loses_nothing,
                ),
                ("status::zombie", KEEPS, galera::zombie),
                ("rebuild::zombie", KEEPS, rebuild::zombie),
                ("status::limbo", SPOILS, outage::limbo),
                ("status::crash_loop", SPOILS, outage::crash_loop),
            ],
        ),
        group(
            galera(other),
            &[("contract::galera", SPOILS, contract::galera)],
        ),
        group(
            ClusterShape::plain(
                PlainOptions {
                    start: GaleraStart::WithoutRecovery,
                    ..PlainOptions::default()
                },
                ClusterKind::Galera,
                one,
            ),
            &[("status::zero_uuid", SPOILS, outage::zero_uuid)],
        ),
    ]
}

fn other_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    vec![
        group(
            ClusterShape::new(ClusterKind::Replication, one),
            &[
                ("status::healthy_replication", KEEPS, status::healthy),
                (
                    "sql::right_server_of_replication",
                    KEEPS,
                    sql::right_server_of_replication,
                ),
                ("sql::accounts", KEEPS, sql::accounts),
                (
                    "status::two_writable_servers",
                    KEEPS,
                    replication::two_writable_servers,
                ),
                (
                    "status::replica_stopped_by_an_error",
                    KEEPS,
                    replication::replica_stopped_by_an_error,
                ),
                ("status::errant_replica", KEEPS, replication::errant_replica),
                (
                    "status::read_only_primary",
                    KEEPS,
                    replication::read_only_primary,
                ),
                ("contract::replication", SPOILS, contract::replication),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, other),
            &[
                ("status::healthy_replication", KEEPS, status::healthy),
                (
                    "watch::replication_keeps_its_primary",
                    KEEPS,
                    watch::replication_keeps_its_primary,
                ),
                ("sql::values_are_exact", KEEPS, sql::values_are_exact),
                (
                    "sql::large_input_stops_at_an_error",
                    KEEPS,
                    sql::large_input_stops_at_an_error,
                ),
                (
                    "sql::slips_change_nothing",
                    KEEPS,
                    sql::slips_change_nothing,
                ),
                (
                    "sql::large_results_stream",
                    KEEPS,
                    sql::large_results_stream,
                ),
                (
                    "sql::interrupt_stops_the_statement",
                    KEEPS,
                    sql::interrupt_stops_the_statement,
                ),
                (
                    "bed::replication_loses_nothing",
                    KEEPS,
                    promises::replication_loses_nothing,
                ),
            ],
        ),
        group(
            ClusterShape {
                storage_class: "bed-ext4",
                size: "512Mi",
                ..ClusterShape::new(ClusterKind::Single, one)
            },
            &[
                ("status::healthy_single", KEEPS, status::healthy),
                ("status::volume_full", KEEPS, single::volume_full),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Independent, other),
            &[(
                "status::independent_servers",
                SPOILS,
                single::independent_servers,
            )],
        ),
    ]
}

fn operator_groups(one: MariadbSeries) -> Vec<TestGroup> {
    vec![
        group(
            ClusterShape::operator(ClusterKind::Galera, one),
            &[
                ("status::healthy", KEEPS, status::healthy),
                (
                    "permissions::roles_of_the_page",
                    KEEPS,
                    permissions::roles_of_the_page,
                ),
                ("status::suspended", KEEPS, operator::suspended),
                (
                    "status::object_without_a_set",
                    KEEPS,
                    operator::object_without_a_set,
                ),
                (
                    "status::forced_bootstrap_left",
                    KEEPS,
                    operator::forced_bootstrap_left,
                ),
                (
                    "status::bootstrap_file_left",
                    KEEPS,
                    operator::bootstrap_file_left,
                ),
                (
                    "status::failed_backup_shown_complete",
                    KEEPS,
                    operator::failed_backup_shown_complete,
                ),
                (
                    "status::network_partition_of_pods",
                    KEEPS,
                    galera::network_partition,
                ),
                (
                    "steering::suspend_and_unsuspend",
                    KEEPS,
                    steering::suspend_and_unsuspend,
                ),
                ("steering::would_lose", KEEPS, steering::would_lose),
                ("status::rollout_paused", SPOILS, operator::rollout_paused),
                (
                    "grastate::crash_at_rest",
                    SPOILS,
                    grastate::operator::crash_at_rest,
                ),
            ],
        ),
        group(
            ClusterShape::operator(ClusterKind::Replication, one),
            &[
                ("status::healthy", KEEPS, status::healthy),
                (
                    "status::three_opinions_of_the_primary",
                    KEEPS,
                    operator::three_opinions_of_the_primary,
                ),
                (
                    "status::replica_of_a_replica",
                    SPOILS,
                    operator::replica_of_a_replica,
                ),
            ],
        ),
    ]
}

fn bitnami_groups(one: MariadbSeries) -> Vec<TestGroup> {
    vec![group(
        ClusterShape::bitnami(one),
        &[
            ("status::healthy", KEEPS, status::healthy),
            (
                "status::scaling_in_deletes",
                KEEPS,
                galera::scaling_in_deletes,
            ),
            ("status::member_killed", KEEPS, galera::member_killed),
            (
                "status::network_partition_of_pods",
                KEEPS,
                galera::network_partition,
            ),
            ("status::zombie", SPOILS, galera::zombie),
        ],
    )]
}

/// One server each, but for one of them.
fn habit_groups(habits: &[Habit], version: MariadbSeries) -> Vec<TestGroup> {
    habits
        .iter()
        .map(|habit| {
            group(
                ClusterShape::habit(*habit, version),
                &[("status::habit", KEEPS, habits::habit)],
            )
        })
        .collect()
}

/// The number of combinations of habits that are tried.
const MIXES: u64 = 8;

fn mix_group(number: u64, version: MariadbSeries) -> TestGroup {
    let body = mixes::restored;
    let name = format!("mixes::restored::{number}");
    TestGroup {
        shape: ClusterShape::mix(number, version),
        is_exclusive: false,
        scenarios: vec![Scenario {
            name,
            breaks_cluster: SPOILS,
            body,
        }],
    }
}

/// Data directories of stopped members.
fn grastate_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let galera = |version| ClusterShape::new(ClusterKind::Galera, version);
    vec![
        group(
            galera(one),
            &[
                ("grastate::clean_stop", KEEPS, grastate::outage::clean_stop),
                (
                    "permissions::helpers_of_the_page",
                    KEEPS,
                    permissions::helpers_of_the_page,
                ),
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
            galera(other),
            &[("grastate::half_copy", SPOILS, grastate::outage::half_copy)],
        ),
    ]
}

/// Operations, one of each kind of fault.
fn recovery_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    vec![
        group(
            ClusterShape::new(ClusterKind::Galera, one),
            &[
                ("recover::all_killed", KEEPS, recover::all_killed),
                (
                    "recover::who_lives_knows_less",
                    KEEPS,
                    recover::who_lives_knows_less,
                ),
                ("rebuild::live_member", KEEPS, rebuild::live_member),
                ("volumes::pruned", KEEPS, volumes::pruned),
            ],
        ),
        group(
            ClusterShape::new(ClusterKind::Replication, one),
            &[("scale::new_replica", KEEPS, scale::new_replica)],
        ),
        group(
            ClusterShape::new(ClusterKind::Galera, other),
            &[(
                "operations::killed_and_resumed",
                KEEPS,
                operations::killed_and_resumed,
            )],
        ),
    ]
}

/// Upgrades and restarts.
fn upgrade_groups(older: MariadbSeries) -> Vec<TestGroup> {
    let galera = ClusterShape::new(ClusterKind::Galera, older);
    let replication = ClusterShape::new(ClusterKind::Replication, older);
    vec![
        group(
            galera,
            &[
                (
                    "upgrade::restart_in_partition",
                    KEEPS,
                    upgrade::restart_in_partition,
                ),
                (
                    "upgrade::does_not_come_up",
                    KEEPS,
                    upgrade::does_not_come_up,
                ),
                ("upgrade::next_series", SPOILS, upgrade::next_series),
                (
                    "upgrade::last_old_member_restarts",
                    SPOILS,
                    upgrade::last_old_member_restarts,
                ),
            ],
        ),
        group(
            replication,
            &[("upgrade::restart::replication", KEEPS, upgrade::restart)],
        ),
        group(
            ClusterShape::new(ClusterKind::Single, older),
            &[(
                "rehearsal::single",
                SPOILS,
                crate::rehearsal::judges_options,
            )],
        ),
        group(
            ClusterShape::bitnami(older),
            &[(
                "rehearsal::bitnami",
                SPOILS,
                crate::rehearsal::judges_options,
            )],
        ),
    ]
}

fn repair_groups() -> [TestGroup; 3] {
    let shape = |kind| ClusterShape::new(kind, MariadbSeries::V10_11);
    [
        group(
            shape(ClusterKind::Single),
            &[
                (
                    "repair::killed_and_aborted",
                    KEEPS,
                    repair::killed_and_aborted,
                ),
                (
                    "repair::only_copy_of_innodb",
                    SPOILS,
                    repair::only_copy_of_innodb,
                ),
            ],
        ),
        group(
            shape(ClusterKind::Replication),
            &[
                (
                    "repair::lost_root_password::replication",
                    KEEPS,
                    repair::lost_root_password,
                ),
                (
                    "repair::rotated_root_password::replication",
                    SPOILS,
                    repair::rotated_root_password,
                ),
            ],
        ),
        group(
            shape(ClusterKind::Galera),
            &[
                (
                    "repair::lost_root_password::galera",
                    KEEPS,
                    repair::lost_root_password,
                ),
                (
                    "repair::rotated_root_password::galera",
                    SPOILS,
                    repair::rotated_root_password,
                ),
            ],
        ),
    ]
}

fn deployment_groups() -> [TestGroup; 2] {
    [
        group(
            ClusterShape::deployment(MariadbSeries::V11_8),
            &[
                (
                    "recreate::upgrade_aborted",
                    KEEPS,
                    recreate::upgrade_aborted,
                ),
                ("recreate::upgrade_killed", KEEPS, recreate::upgrade_killed),
                (
                    "recreate::deleted_pod_overlaps",
                    SPOILS,
                    recreate::deleted_pod_overlaps,
                ),
            ],
        ),
        group(
            ClusterShape::deployment(MariadbSeries::V10_11),
            &[
                (
                    "recreate::restart_aborted",
                    KEEPS,
                    recreate::restart_aborted,
                ),
                ("recreate::restart_killed", KEEPS, recreate::restart_killed),
                ("recreate::next_series", SPOILS, recreate::next_series),
            ],
        ),
    ]
}

/// Groups that have the bed to themselves.
fn lonely_groups(one: MariadbSeries, other: MariadbSeries) -> Vec<TestGroup> {
    let nodes = group(
        ClusterShape::new(ClusterKind::Galera, one),
        &[
            ("status::dead_node", KEEPS, nodes::dead_node),
            (
                "status::network_partition_of_a_node",
                KEEPS,
                nodes::network_partition,
            ),
            ("status::api_server_down", KEEPS, nodes::api_server_down),
            (
                "watch::api_server_restart",
                KEEPS,
                watch::api_server_restart,
            ),
            ("status::claim_deleted", SPOILS, galera::claim_deleted),
        ],
    );
    let faults = group(
        ClusterShape {
            storage_class: "bed-ext4",
            size: "768Mi",
            ..ClusterShape::new(ClusterKind::Galera, other)
        },
        &[(
            "bed::forgotten_faults_are_undone",
            SPOILS,
            promises::forgotten_faults_are_undone,
        )],
    );
    let shells = group(
        ClusterShape::new(ClusterKind::Single, one),
        &[
            (
                "kept_shells::api_server_killed",
                KEEPS,
                kept_shells::api_server_killed,
            ),
            (
                "kept_shells::container_restarted",
                KEEPS,
                kept_shells::container_restarted,
            ),
            (
                "kept_shells::pod_replaced",
                KEEPS,
                kept_shells::pod_replaced,
            ),
        ],
    );
    [nodes, faults, shells]
        .into_iter()
        .map(|group| TestGroup {
            is_exclusive: true,
            ..group
        })
        .collect()
}

fn group(shape: ClusterShape, scenarios: &[(&str, bool, Body)]) -> TestGroup {
    let shape = shape.on_given_image();
    let source = match shape.source {
        ManifestSource::Plain(_) => String::new(),
        _ => format!("::{}", shape.name().trim_start_matches("habit_")),
    };
    let version = shape.version;
    let scenario = |(name, spoils, body): &(&str, bool, Body)| Scenario {
        name: format!("{name}{source}::{version}"),
        breaks_cluster: *spoils,
        body: *body,
    };
    TestGroup {
        shape,
        is_exclusive: false,
        scenarios: scenarios.iter().map(scenario).collect(),
    }
}

fn forget_repeated(groups: &mut Vec<TestGroup>) {
    let mut seen = std::collections::BTreeSet::new();
    for group in groups.iter_mut() {
        group
            .scenarios
            .retain(|scenario| seen.insert(scenario.name.clone()));
    }
    groups.retain(|group| !group.scenarios.is_empty());
}
