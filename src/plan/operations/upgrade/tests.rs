//! Which version may follow which, which pods are replaced, and the state after a timeout.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use diagnose::manager::rollout::RolloutSettings;
use diagnose::report::command::Verb;
use model::cluster::manager::ClusterManager;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::protocols::GaleraProtocols;
use model::kubernetes::UpdateStrategy;
use model::names::Ordinal;
use model::testing::{
    healthy_galera, healthy_operator_view, healthy_replication, noon, server_report_mut,
};
use model::version::{Version, version_from_image_tag};

use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::decision::action_results::ImageTestResult;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StepId};
use crate::engine::procedure::Procedure;

use super::planner::UpgradePlanner;
use super::pods::{
    galera_provider_in_image, has_newest_pod_template, initial_partition, outdated_pods,
    upgrade_notes,
};
use super::versions::gtid_reset_note;
use super::{Upgrade, partition_change_after_timeout, versions};

fn parse_version(text: &str) -> Version {
    text.parse().unwrap()
}

fn rollout_of(image: &str, partition: u32) -> RolloutSettings {
    RolloutSettings {
        image: image.to_owned(),
        partition,
        operator_update_strategy: None,
    }
}

/// An upgrade from servers of the versions `before` to an image of the version `to`.
fn upgrade_between(before: [&str; 3], to: &str) -> Upgrade {
    let original_versions: BTreeMap<Ordinal, Version> = (0..)
        .map(Ordinal::new)
        .zip(before.map(parse_version))
        .collect();
    Upgrade {
        from: rollout_of("db:old", 0),
        to: rollout_of("db:new", 0),
        topology: ExpectedTopology::Galera {
            state_uuid: Uuid::nil(),
        },
        original_operator_update_strategy: None,
        allows_lts_skip: false,
        is_undo: false,
        has_disabled_operator_recovery: false,
        preferred_donors: BTreeSet::new(),
        expected_series: None,
        pods_to_replace: BTreeSet::new(),
        original_versions,
        image_test_result: Some(ImageTestResult::ReportedVersion(parse_version(to))),
        image_protocols: None,
        target_template_revision: None,
        primary_move: None,
        possibly_applied_rollout_settings: vec![rollout_of("db:old", 0)],
        members_with_upgraded_tables: BTreeSet::new(),
        writable_standalone_server: None,
        writable_replicas:
            crate::operations::rolling::restarted_replicas::WritableReplicas::default(),
        pod_labels_to_restore: super::PodLabelsToRestore::default(),
    }
}

#[test]
fn no_series_is_skipped_and_none_is_downgraded() {
    let snapshot = healthy_galera();
    let code = |upgrade: &Upgrade| {
        versions::unsuitable_image_refusal(&snapshot, upgrade)
            .map_or("", |refusal| refusal.rule.code)
    };
    for (before, to, expected, expected_irreversible) in [
        (["11.8.5"; 3], "11.8.6", "", false),
        (["11.8.6"; 3], "11.8.5", "", false),
        (["11.8.9", "11.8.10", "11.8.10"], "11.8.9", "", false),
        (["11.4.9"; 3], "11.8.6", "", true),
        (["10.11.9"; 3], "11.8.6", "MDB735", true),
        (["11.8.6"; 3], "11.4.9", "MDB741", true),
        (["11.4.9", "11.4.9", "11.8.6"], "11.8.6", "", true),
        (["11.4.9", "11.4.9", "11.8.6"], "11.4.9", "MDB741", true),
        (["10.11.9", "10.11.9", "11.8.6"], "11.8.6", "", true),
    ] {
        let upgrade = upgrade_between(before, to);
        assert_eq!(
            (code(&upgrade), upgrade.is_irreversible()),
            (expected, expected_irreversible),
            "{before:?} to {to}"
        );

        // Only in a Galera cluster do two versions replicate with each other in both directions.
        for topology in [
            ExpectedTopology::SingleServer,
            ExpectedTopology::Replication {
                primary: Ordinal::new(0),
                was_writable: true,
            },
        ] {
            let other = Upgrade {
                topology,
                ..upgrade.clone()
            };
            assert_eq!(
                code(&other),
                if expected == "MDB735" { "" } else { expected },
                "{before:?} to {to}"
            );
        }

        // A flag allows that a series is skipped. No flag allows a downgrade.
        let code_with_flag = code(&Upgrade {
            allows_lts_skip: true,
            ..upgrade
        });
        assert_eq!(
            code_with_flag,
            if expected == "MDB735" { "" } else { expected },
            "{before:?} to {to}"
        );
    }

    // The members of the snapshot use 5/11/4.
    for (replicator, application, expected) in [
        (11, 4, ""),
        (11, 5, ""),
        (11, 3, "MDB195"),
        (10, 5, "MDB195"),
    ] {
        let upgrade = Upgrade {
            image_protocols: Some(GaleraProtocols {
                gcs: 5,
                replicator,
                application,
            }),
            ..upgrade_between(["11.8.10"; 3], "12.3.3")
        };
        assert_eq!(code(&upgrade), expected);
    }

    let above_partition = Upgrade {
        to: rollout_of("db:new", 2),
        ..upgrade_between(["11.8.6", "11.8.6", "11.4.9"], "11.4.10")
    };
    assert_eq!(code(&above_partition), "", "only db-2 gets it");

    let unusable = Upgrade {
        image_test_result: Some(ImageTestResult::Unusable("no server".into())),
        ..upgrade_between(["11.8.6"; 3], "11.8.6")
    };
    assert_eq!(code(&unusable), "MDB738");

    let without_provider = Upgrade {
        image_test_result: Some(ImageTestResult::MissingGaleraLibrary(
            "/usr/lib/libgalera_smm.so".into(),
        )),
        ..upgrade_between(["11.8.6"; 3], "11.8.6")
    };
    assert_eq!(code(&without_provider), "MDB790");
}

#[test]
fn the_library_is_looked_for_in_the_image_unless_a_volume_holds_it() {
    let mut snapshot = healthy_galera();
    let path = "/usr/lib/galera/libgalera_smm.so";
    assert_eq!(galera_provider_in_image(&snapshot).as_deref(), Some(path));
    snapshot.target_workload_mut().pod_layout.mounts[0].path = "/usr/lib/galera".to_owned();
    assert_eq!(galera_provider_in_image(&snapshot), None);
    assert_eq!(galera_provider_in_image(&healthy_replication()), None);
}

#[test]
fn other_containers_of_the_pods_are_named() {
    let mut snapshot = healthy_galera();
    let image = snapshot.target_workload().pod_layout.image.clone();
    let older = format!("{}:10.6", image.split(':').next().unwrap());
    let others = [
        ("backup", image.as_str()),
        ("dump", older.as_str()),
        ("proxy", "haproxy:3"),
    ];
    snapshot.target_workload_mut().pod_layout.other_images = others
        .into_iter()
        .map(|(name, image)| (name.to_owned(), image.to_owned()))
        .collect();

    let topology = ExpectedTopology::from_snapshot(&snapshot, "upgrade", &BTreeSet::new()).unwrap();
    let now = RolloutSettings::from_snapshot(&snapshot).unwrap();
    let subject = Upgrade {
        topology,
        from: now.clone(),
        possibly_applied_rollout_settings: vec![now],
        ..upgrade_between(["11.8.5"; 3], "11.8.6")
    };

    let Ok(Decision::Proceed(plan)) = subject.decide(&snapshot, &Memo::new(&snapshot)) else {
        panic!("no plan")
    };
    assert!(
        plan.steps[0]
            .description
            .full
            .contains("(also in backup, which"),
        "{:?}",
        plan.steps[0]
    );
    let notes = plan.notes.join("\n");
    assert!(
        notes.contains(&format!(
            "These containers keep their images: dump ({older})"
        )),
        "{notes}"
    );
}

#[test]
fn a_version_that_resets_how_a_replica_replicates_is_named() {
    let snapshot = healthy_replication();
    let all = [2, 1, 0].map(Ordinal::new);
    let note =
        |version: &str| gtid_reset_note(&snapshot, &upgrade_between(["11.8.6"; 3], version), &all);
    assert!(note("12.3.2").unwrap().contains("db-2, db-1"));
    assert_eq!(note("12.3.3"), None);
}

#[test]
fn only_a_complete_version_in_a_tag_counts() {
    for (image, expected) in [
        ("mariadb:11.8.6", Some("11.8.6")),
        (
            "registry:5000/mariadb:10.11.19-debian-12-r3",
            Some("10.11.19"),
        ),
        ("mariadb:11.8.6@sha256:00", Some("11.8.6")),
        ("mariadb:11.8", None),
        ("mariadb:latest", None),
        ("mariadb", None),
        ("registry:5000/mariadb", None),
        ("mariadb@sha256:00", None),
    ] {
        assert_eq!(
            version_from_image_tag(image)
                .map(|version| version.to_string())
                .as_deref(),
            expected,
            "{image}"
        );
    }
}

/// A StatefulSet of which these pods have the newest revision.
fn half_upgraded(updated: &[u32], partition: u32) -> Snapshot {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().update_revision = "db-new".into();
    snapshot.target_workload_mut().current_revision = "db-old".into();
    snapshot.target_workload_mut().update_strategy = UpdateStrategy::RollingUpdate { partition };
    for (ordinal, member) in &mut snapshot.members {
        let pod = member.pod.as_mut().unwrap();
        pod.revision = Some(
            if updated.contains(&ordinal.number()) {
                "db-new"
            } else {
                "db-old"
            }
            .into(),
        );
    }
    snapshot
}

#[test]
fn the_highest_ordinal_comes_first_down_to_the_partition() {
    let image = healthy_galera().target_workload().pod_layout.image.clone();
    for (updated, partition, expected) in [
        (&[][..], 0, &[2, 1, 0][..]),
        (&[2], 1, &[1]),
        (&[2, 1], 1, &[]),
        (&[], 2, &[2]),
    ] {
        let snapshot = half_upgraded(updated, 3);
        let due: Vec<u32> = outdated_pods(&snapshot, &rollout_of(&image, partition))
            .into_iter()
            .map(|ordinal| ordinal.number())
            .collect();
        assert_eq!(due, expected, "{updated:?} down to {partition}");
    }

    assert!(
        has_newest_pod_template(&half_upgraded(&[2], 2), Ordinal::new(2))
            && !has_newest_pod_template(&half_upgraded(&[2], 2), Ordinal::new(1))
    );
}

/// The pod is created again from the new template, or from the old one if the partition holds it
/// back. In that case it still has to be replaced.
#[test]
fn a_pod_that_is_gone_or_about_to_go_is_due_if_it_comes_back_as_it_was() {
    let image = healthy_galera().target_workload().pod_layout.image.clone();
    for (partition, expected) in [(3, &[2][..]), (2, &[])] {
        for gone in [true, false] {
            let mut snapshot = half_upgraded(&[], partition);
            let pod = &mut snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod;
            if gone {
                *pod = None;
            } else {
                pod.as_mut().unwrap().deletion_timestamp = Some(noon());
            }
            let due: Vec<u32> = outdated_pods(&snapshot, &rollout_of(&image, 2))
                .into_iter()
                .map(|ordinal| ordinal.number())
                .collect();
            assert_eq!(due, expected, "held at {partition}");
        }
    }
}

/// A pod that was released but not replaced is held back again. A replaced pod stays released.
#[test]
fn a_timeout_sets_the_partition_to_the_lowest_replaced_pod() {
    let image = healthy_galera().target_workload().pod_layout.image.clone();
    for (updated, partition, expected) in [
        (&[2][..], 1, Some(2)),
        (&[2, 1], 1, None),
        (&[], 2, Some(3)),
        (&[], 3, None),
    ] {
        let snapshot = half_upgraded(updated, partition);
        let subject = Upgrade {
            possibly_applied_rollout_settings: vec![rollout_of(&image, partition)],
            ..upgrade_between(["11.8.5"; 3], "11.8.6")
        };
        assert_eq!(
            partition_change_after_timeout(&snapshot, &subject).map(|(_, to)| to.partition),
            expected,
            "{updated:?} at {partition}"
        );

        let changed_outside = Upgrade {
            possibly_applied_rollout_settings: vec![rollout_of(&image, 9)],
            ..subject
        };
        assert_eq!(
            partition_change_after_timeout(&snapshot, &changed_outside),
            None,
            "another client has set it"
        );
    }
}

#[test]
fn a_pod_that_does_not_start_is_replaced_alone_or_not_at_all() {
    let broken = |ordinals: &[u32]| {
        ordinals
            .iter()
            .copied()
            .map(Ordinal::new)
            .collect::<BTreeSet<_>>()
    };
    let another = rollout_of("db:another", 0);

    assert_eq!(
        initial_partition(&half_upgraded(&[2], 2), &broken(&[2]), &another),
        2,
        "below the partition it would get the old revision again"
    );
    assert_eq!(
        initial_partition(&half_upgraded(&[2, 1], 1), &broken(&[1]), &another),
        3,
        "db-2 would be replaced, too"
    );
    assert_eq!(
        initial_partition(&half_upgraded(&[2], 2), &broken(&[]), &another),
        3
    );
}

/// The operator's configuration does not set read_only, and the operator makes a restarted replica
/// read-only only after a while.
#[test]
fn a_restarted_replica_that_the_operator_has_left_writable_is_made_read_only() {
    let formation = ExpectedTopology::Replication {
        primary: Ordinal::new(0),
        was_writable: true,
    };
    let read_only_step_id = |snapshot: &Snapshot| {
        formation
            .make_replica_read_only_step(snapshot, |ordinal| *ordinal == Ordinal::new(2))
            .map(|step| step.id.to_string())
    };
    let with_writable = |ordinal: u32, index: u32| {
        let mut snapshot = healthy_replication();
        server_report_mut(&mut snapshot, ordinal).read_only = false;
        let mut view = healthy_operator_view();
        view.spec.primary_index = Some(Ordinal::new(index));
        snapshot.objects.manager =
            ClusterManager::detect(snapshot.target_workload(), Fact::Known(Some(view)));
        if let ClusterManager::Operator(operator) = &mut snapshot.objects.manager {
            operator.owns_stateful_set = true;
        }
        snapshot
    };

    assert_eq!(
        read_only_step_id(&with_writable(2, 0)).as_deref(),
        Some("close db-2")
    );
    assert_eq!(
        read_only_step_id(&with_writable(0, 0)),
        None,
        "only the primary is writable"
    );
    assert_eq!(
        read_only_step_id(&with_writable(1, 0)),
        None,
        "it was not restarted: a user has made it writable"
    );
    assert_eq!(
        read_only_step_id(&with_writable(2, 2)),
        None,
        "it is becoming the primary"
    );

    let mut unmanaged = with_writable(2, 0);
    unmanaged.objects.manager = ClusterManager::StatefulSet;
    assert_eq!(
        read_only_step_id(&unmanaged),
        None,
        "its own configuration makes it writable"
    );
}

#[test]
fn the_plan_notes_what_an_upgrade_means_for_replicas() {
    let topology = ExpectedTopology::Replication {
        primary: Ordinal::new(0),
        was_writable: true,
    };
    let notes_for = |snapshot: &Snapshot, to: &str| {
        let upgrade = Upgrade {
            topology,
            ..upgrade_between(["11.8.5"; 3], to)
        };
        upgrade_notes(snapshot, &upgrade, &[2, 1, 0].map(Ordinal::new)).join("\n")
    };

    let mut snapshot = healthy_replication();
    assert!(notes_for(&snapshot, "12.3.2").contains("on db-2, db-1 afterwards"));
    let usual = notes_for(&snapshot, "12.3.3");
    assert!(
        !usual.contains("MASTER_USE_GTID") && !usual.contains("outside of this StatefulSet"),
        "{usual}"
    );

    server_report_mut(&mut snapshot, 0).connected_replica_count = 4;
    assert!(
        notes_for(&snapshot, "12.3.3")
            .contains("Replicas outside of this StatefulSet replicate from db-0 (2 connected)")
    );
}

#[test]
fn the_partition_of_a_suggested_upgrade_is_an_ordinal() {
    let mut snapshot = healthy_replication();
    snapshot.target_workload_mut().start_ordinal = 1;
    let upgrade = upgrade_between(["11.8.5"; 3], "11.8.6");
    let planner = super::planner::UpgradePlanner {
        snapshot: &snapshot,
        upgrade: &upgrade,
        target: &upgrade.to,
        outdated_pods: Vec::new(),
        replaced_pods: BTreeSet::new(),
        is_upgrade_not_rollback: true,
        primary_move: None,
    };

    let refusal = planner.broken_replica_refusal(Ordinal::new(2), Ordinal::new(1));
    let expected = Verb::Upgrade.with_arguments(["db", "--image", "db:new", "--partition", "2"]);
    assert_eq!(refusal.suggested_commands, [expected]);
}

#[test]
fn an_image_of_mysql_is_refused_by_its_name_unless_mariadb_runs_from_that_repository() {
    for (from, to, is_refused) in [
        ("mariadb:11.8", "mysql:latest", true),
        ("shop/mysql:a", "shop/mysql:b", false),
    ] {
        let upgrade = Upgrade {
            from: rollout_of(from, 0),
            to: rollout_of(to, 0),
            image_test_result: None,
            ..upgrade_between(["11.8.6"; 3], "11.8.6")
        };
        let refusal = versions::unsuitable_image_refusal(&healthy_galera(), &upgrade);
        assert_eq!(refusal.is_some(), is_refused, "{to}");
    }
}

#[test]
fn the_plan_makes_the_primary_writable_before_it_converts_its_tables() {
    let primary = Ordinal::new(0);
    let upgrade = Upgrade {
        topology: ExpectedTopology::Replication {
            primary,
            was_writable: true,
        },
        ..upgrade_between(["11.4.9"; 3], "11.8.6")
    };
    let planner = UpgradePlanner {
        snapshot: &healthy_replication(),
        upgrade: &upgrade,
        target: &upgrade.to,
        outdated_pods: [2, 1, 0].map(Ordinal::new).to_vec(),
        replaced_pods: BTreeSet::new(),
        is_upgrade_not_rollback: true,
        primary_move: None,
    };
    let Decision::Proceed(plan) = planner.plan_remaining_steps(Vec::new()) else {
        panic!("there is no plan")
    };

    let ids: Vec<StepId> = plan.steps.into_iter().map(|step| step.id).collect();
    assert!(
        ids.ends_with(&[
            StepId::MakeWritable(primary),
            StepId::UpgradeTables(primary)
        ]),
        "{ids:?}"
    );
}

#[test]
fn an_operator_before_26_10_does_not_get_mariadb_12_3() {
    let mut snapshot = model::testing::operator_managed_replication();
    let code = |snapshot: &Snapshot, to| {
        let refusal =
            versions::unsuitable_image_refusal(snapshot, &upgrade_between(["11.8.6"; 3], to));
        refusal.map(|refusal| refusal.rule.code)
    };
    assert_eq!(code(&snapshot, "12.3.2"), None);
    model::testing::operator_view_mut(&mut snapshot)
        .spec
        .data_plane_image = Some("operator:26.6.0".to_owned());
    assert_eq!(code(&snapshot, "12.3.2"), Some("MDB801"));
    assert_eq!(code(&snapshot, "11.8.9"), None);
}
