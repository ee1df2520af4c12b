//! Which version may follow which, which pods are replaced, and the state after a timeout.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::operation::action::Rollout;
use crate::decide::operation::formation::Formation;
use crate::decide::operation::learned::Tried;
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::Decision;
use crate::decide::operation::procedure::Procedure;
use crate::model::fact::Fact;
use crate::model::kubernetes::UpdateStrategy;
use crate::model::manager::Manager;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::testing::{healthy_galera, healthy_replication, noon, operator_view, server_of};
use crate::model::version::Version;

use super::path::forgets_gtid;
use super::pods::{closed, due, is_new, notes, provider};
use super::{Upgrade, path, settled_at, tag_version};

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

fn rollout(image: &str, partition: u32) -> Rollout {
    Rollout {
        image: image.to_owned(),
        partition,
        strategy: None,
    }
}

/// From servers of these versions to an image of that one.
fn upgrade(before: [&str; 3], to: &str) -> Upgrade {
    let before: BTreeMap<Ordinal, Version> = (0..).map(Ordinal).zip(before.map(version)).collect();
    Upgrade {
        from: rollout("db:old", 0),
        to: rollout("db:new", 0),
        formation: Formation::Galera {
            state_uuid: Uuid::nil(),
        },
        strategy: None,
        skips_lts: false,
        replaces: BTreeSet::new(),
        before,
        tried: Some(Tried::Version(version(to))),
        revision: None,
        primary_move: None,
        rollouts: vec![rollout("db:old", 0)],
        converted: BTreeSet::new(),
        single_writer: None,
        labels: super::PodLabels::default(),
    }
}

#[test]
fn one_series_after_the_other_and_never_back() {
    let seen = healthy_galera();
    let code =
        |upgrade: &Upgrade| path::refused(&seen, upgrade).map_or("", |refusal| refusal.rule.code);
    for (before, to, expected, for_good) in [
        (["11.8.5"; 3], "11.8.6", "", false),
        (["11.8.6"; 3], "11.8.5", "", false),
        (["11.4.9"; 3], "11.8.6", "", true),
        (["10.11.9"; 3], "11.8.6", "MDB735", true),
        (["11.8.6"; 3], "11.4.9", "MDB741", true),
        (["11.4.9", "11.4.9", "11.8.6"], "11.8.6", "", true),
        (["11.4.9", "11.4.9", "11.8.6"], "11.4.9", "MDB741", true),
        (["10.11.9", "10.11.9", "11.8.6"], "11.8.6", "MDB735", true),
    ] {
        let upgrade = upgrade(before, to);
        assert_eq!(
            (code(&upgrade), upgrade.is_for_good()),
            (expected, for_good),
            "{before:?} to {to}"
        );
        // Only in a Galera cluster do two versions replicate with each other in both directions.
        for formation in [
            Formation::Single,
            Formation::Replication {
                primary: Ordinal(0),
                writable: true,
            },
        ] {
            let other = Upgrade {
                formation,
                ..upgrade.clone()
            };
            assert_eq!(
                code(&other),
                if expected == "MDB735" { "" } else { expected },
                "{before:?} to {to}"
            );
        }
        // A flag allows that a series is skipped. No flag allows a downgrade.
        let insists = code(&Upgrade {
            skips_lts: true,
            ..upgrade
        });
        assert_eq!(
            insists,
            if expected == "MDB735" { "" } else { expected },
            "{before:?} to {to}"
        );
    }
    let above = Upgrade {
        to: rollout("db:new", 2),
        ..upgrade(["11.8.6", "11.8.6", "11.4.9"], "11.4.10")
    };
    assert_eq!(code(&above), "", "only db-2 gets it");
    let unusable = Upgrade {
        tried: Some(Tried::Unusable("no server".into())),
        ..upgrade(["11.8.6"; 3], "11.8.6")
    };
    assert_eq!(code(&unusable), "MDB738");
    let without = Upgrade {
        tried: Some(Tried::NoProvider("/usr/lib/libgalera_smm.so".into())),
        ..upgrade(["11.8.6"; 3], "11.8.6")
    };
    assert_eq!(code(&without), "MDB790");
}

#[test]
fn the_library_is_looked_for_in_the_image_unless_a_volume_holds_it() {
    let mut seen = healthy_galera();
    let path = "/usr/lib/galera/libgalera_smm.so";
    assert_eq!(provider(&seen).as_deref(), Some(path));
    seen.objects.stateful_set.layout.mounts[0].path = "/usr/lib/galera".to_owned();
    assert_eq!(provider(&seen), None);
    assert_eq!(provider(&healthy_replication()), None);
}

#[test]
fn other_containers_of_the_pods_are_named() {
    let mut seen = healthy_galera();
    let image = seen.objects.stateful_set.layout.image.clone();
    let older = format!("{}:10.6", image.split(':').next().unwrap());
    let others = [
        ("backup", image.as_str()),
        ("dump", older.as_str()),
        ("proxy", "haproxy:3"),
    ];
    seen.objects.stateful_set.layout.other_images = others
        .into_iter()
        .map(|(name, image)| (name.to_owned(), image.to_owned()))
        .collect();
    let formation = Formation::of(&seen, "upgrade", &BTreeSet::new())
        .unwrap()
        .unwrap();
    let now = Rollout::of(&seen).unwrap();
    let own = Upgrade {
        formation,
        from: now.clone(),
        rollouts: vec![now],
        ..upgrade(["11.8.5"; 3], "11.8.6")
    };
    let Ok(Decision::Go(plan)) = own.decide(&seen, &Memo::new(&seen)) else {
        panic!("no plan")
    };
    assert!(
        plan.steps[0].say.contains("(also in backup, which"),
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
    let seen = healthy_replication();
    let all = [2, 1, 0].map(Ordinal);
    let note = |version: &str| forgets_gtid(&seen, &upgrade(["11.8.6"; 3], version), &all);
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
            tag_version(image)
                .map(|version| version.to_string())
                .as_deref(),
            expected,
            "{image}"
        );
    }
}

/// A StatefulSet of which these pods have the newest revision.
fn half_way(new: &[u32], partition: u32) -> Snapshot {
    let mut seen = healthy_galera();
    seen.objects.stateful_set.update_revision = "db-new".into();
    seen.objects.stateful_set.current_revision = "db-old".into();
    seen.objects.stateful_set.update_strategy = UpdateStrategy::RollingUpdate { partition };
    for (ordinal, member) in &mut seen.members {
        let pod = member.pod.as_mut().unwrap();
        pod.revision = Some(
            if new.contains(&ordinal.0) {
                "db-new"
            } else {
                "db-old"
            }
            .into(),
        );
    }
    seen
}

#[test]
fn the_highest_ordinal_comes_first_down_to_the_partition() {
    let image = healthy_galera().objects.stateful_set.layout.image;
    for (new, partition, expected) in [
        (&[][..], 0, &[2, 1, 0][..]),
        (&[2], 1, &[1]),
        (&[2, 1], 1, &[]),
        (&[], 2, &[2]),
    ] {
        let seen = half_way(new, 3);
        let due: Vec<u32> = due(&seen, &rollout(&image, partition))
            .into_iter()
            .map(|ordinal| ordinal.0)
            .collect();
        assert_eq!(due, expected, "{new:?} down to {partition}");
    }
    assert!(is_new(&half_way(&[2], 2), Ordinal(2)) && !is_new(&half_way(&[2], 2), Ordinal(1)));
}

/// It is created again from the new template, or from the old one if the partition holds it: then it still has to be replaced.
#[test]
fn a_pod_that_is_gone_or_about_to_go_is_due_if_it_comes_back_as_it_was() {
    let image = healthy_galera().objects.stateful_set.layout.image;
    for (held, expected) in [(3, &[2][..]), (2, &[])] {
        for gone in [true, false] {
            let mut seen = half_way(&[], held);
            let pod = &mut seen.members.get_mut(&Ordinal(2)).unwrap().pod;
            if gone {
                *pod = None;
            } else {
                pod.as_mut().unwrap().deletion = Some(noon());
            }
            let due: Vec<u32> = due(&seen, &rollout(&image, 2))
                .into_iter()
                .map(|ordinal| ordinal.0)
                .collect();
            assert_eq!(due, expected, "held at {held}");
        }
    }
}

/// What was released and not replaced is held again; what was replaced stays released.
#[test]
fn a_given_up_wait_closes_the_partition_at_what_is_true() {
    let image = healthy_galera().objects.stateful_set.layout.image;
    for (new, partition, expected) in [
        (&[2][..], 1, Some(2)),
        (&[2, 1], 1, None),
        (&[], 2, Some(3)),
        (&[], 3, None),
    ] {
        let seen = half_way(new, partition);
        let own = Upgrade {
            rollouts: vec![rollout(&image, partition)],
            ..upgrade(["11.8.5"; 3], "11.8.6")
        };
        assert_eq!(
            settled_at(&seen, &own).map(|(_, to)| to.partition),
            expected,
            "{new:?} at {partition}"
        );
        let others = Upgrade {
            rollouts: vec![rollout(&image, 9)],
            ..own
        };
        assert_eq!(
            settled_at(&seen, &others),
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
            .map(Ordinal)
            .collect::<BTreeSet<_>>()
    };
    let another = rollout("db:another", 0);
    assert_eq!(
        closed(&half_way(&[2], 2), &broken(&[2]), &another),
        2,
        "below the partition it would get the old revision again"
    );
    assert_eq!(
        closed(&half_way(&[2, 1], 1), &broken(&[1]), &another),
        3,
        "db-2 would be replaced, too"
    );
    assert_eq!(closed(&half_way(&[2], 2), &broken(&[]), &another), 3);
}

/// The operator's configuration does not set read_only, and the operator makes a restarted replica read-only only after a while.
#[test]
fn a_restarted_replica_that_the_operator_has_left_writable_is_made_read_only() {
    let formation = Formation::Replication {
        primary: Ordinal(0),
        writable: true,
    };
    let closes = |seen: &Snapshot| {
        formation
            .closing(seen, |ordinal| *ordinal == Ordinal(2))
            .map(|step| step.id)
    };
    let open = |ordinal: u32, index: u32| {
        let mut seen = healthy_replication();
        server_of(&mut seen, ordinal).read_only = false;
        let mut view = operator_view();
        view.spec.primary_index = Some(Ordinal(index));
        seen.objects.manager = Manager::of(&seen.objects.stateful_set, Fact::Known(Some(view)));
        if let Manager::Operator(operator) = &mut seen.objects.manager {
            operator.owns = true;
        }
        seen
    };
    assert_eq!(closes(&open(2, 0)).as_deref(), Some("close db-2"));
    assert_eq!(closes(&open(0, 0)), None, "only the primary is writable");
    assert_eq!(
        closes(&open(1, 0)),
        None,
        "it was not restarted: a user has made it writable"
    );
    assert_eq!(closes(&open(2, 2)), None, "it is becoming the primary");
    let mut unmanaged = open(2, 0);
    unmanaged.objects.manager = Manager::StatefulSet;
    assert_eq!(
        closes(&unmanaged),
        None,
        "its own configuration makes it writable"
    );
}

#[test]
fn the_plan_notes_what_an_upgrade_means_for_replicas() {
    let formation = Formation::Replication {
        primary: Ordinal(0),
        writable: true,
    };
    let told = |seen: &Snapshot, to: &str| {
        let upgrade = Upgrade {
            formation,
            ..upgrade(["11.8.5"; 3], to)
        };
        notes(seen, &upgrade, &[2, 1, 0].map(Ordinal)).join("\n")
    };
    let mut seen = healthy_replication();
    assert!(told(&seen, "12.3.2").contains("on db-2, db-1 afterwards"));
    let usual = told(&seen, "12.3.3");
    assert!(
        !usual.contains("MASTER_USE_GTID") && !usual.contains("outside of this StatefulSet"),
        "{usual}"
    );
    server_of(&mut seen, 0).replicas_connected = 4;
    assert!(
        told(&seen, "12.3.3")
            .contains("Replicas outside of this StatefulSet replicate from db-0 (2 connected)")
    );
}
