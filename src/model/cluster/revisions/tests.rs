use serde_json::json;

use super::*;
use crate::fact::{Fact, Why};
use crate::kubernetes::UpdateStrategy;
use crate::testing::{healthy_galera, member_files_mut, server_report_mut};

const OLD: &str = "mariadb:10.11";
const NEW: &str = "mariadb:11.8";

fn template(image: &str) -> Value {
    json!({"spec": {"containers": [{"name": "mariadb", "image": image}]}})
}

/// db-2 runs the new template, and the others the old one.
fn with_canary(partition: u32, image: &str, version: &str) -> Snapshot {
    let mut snapshot = healthy_galera();
    let set = snapshot.target_workload_mut();
    set.update_strategy = UpdateStrategy::RollingUpdate { partition };
    (set.update_revision, set.pod_layout.image) = ("db-new".to_owned(), image.to_owned());
    for number in [0, 1] {
        server_report_mut(&mut snapshot, number).version = "10.11.19".parse().unwrap();
    }
    server_report_mut(&mut snapshot, 2).version = version.parse().unwrap();
    let canary = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    let pod = canary.pod.as_mut().unwrap();
    (pod.revision, pod.containers[0].image) = (Some("db-new".to_owned()), image.to_owned());
    snapshot
}

fn images(snapshot: &Snapshot) -> [String; 3] {
    [0, 1, 2].map(|number| snapshot.revision_of(Ordinal::new(number)).image)
}

#[test]
fn members_below_the_partition_keep_their_revision() {
    let snapshot = with_canary(2, NEW, "11.8.10");
    assert_eq!(images(&snapshot), [OLD, OLD, NEW]);
    assert_eq!(
        snapshot.template_of(Ordinal::new(1), &template(NEW)),
        template(OLD)
    );
    assert_eq!(snapshot.image_of_next_pod(Ordinal::new(1)).unwrap(), OLD);
}

#[test]
fn a_stalled_rollout_is_held_only_if_it_changes_the_series() {
    let snapshot = with_canary(0, NEW, "11.8.10");
    assert_eq!(images(&snapshot), [OLD, OLD, NEW]);
    assert_eq!(snapshot.image_of_next_pod(Ordinal::new(1)).unwrap(), NEW);

    let patch = "mariadb:10.11.20";
    assert_eq!(images(&with_canary(0, patch, "10.11.20")), [patch; 3]);
}

#[test]
fn a_template_that_was_taken_back_holds_no_member() {
    let mut snapshot = with_canary(2, NEW, "11.8.10");
    let set = snapshot.target_workload_mut();
    (set.update_revision, set.pod_layout.image) = (set.current_revision.clone(), OLD.to_owned());
    assert_eq!(snapshot.held_rollout(snapshot.target_workload()), None);
    assert_eq!(
        snapshot.volume_series(Ordinal::new(2)).proven,
        Some((11, 8))
    );
}

#[test]
fn without_pods_only_the_volume_shows_a_forgotten_revision() {
    let mut snapshot = with_canary(2, NEW, "11.8.10");
    let set = snapshot.target_workload_mut();
    (set.replicas, set.current_revision) = (0, set.update_revision.clone());
    set.revision_templates = [("db-new", NEW), ("db-old", OLD)]
        .map(|(name, image)| (name.to_owned(), template(image)))
        .into();
    for member in snapshot.members.values_mut() {
        (member.pod, member.server) = (None, Fact::Unknown(Why::NotRequested));
    }

    for (tables, expected) in [("10.11.19", OLD), ("11.8.10", NEW), ("10.6.21", NEW)] {
        member_files_mut(&mut snapshot, 0).definitions_version = Some(tables.parse().unwrap());
        assert_eq!(images(&snapshot), [expected, expected, NEW], "{tables}");
    }
}

#[test]
fn the_tables_outweigh_the_file_that_records_an_upgrade() {
    let mut snapshot = with_canary(2, NEW, "11.8.10");
    let files = member_files_mut(&mut snapshot, 0);
    files.upgrade_info_file_text = Some("10.11.19-MariaDB".to_owned());
    files.definitions_version = Version::from_id(110_810);
    assert_eq!(
        snapshot.volume_series(Ordinal::new(0)).proven,
        Some((11, 8))
    );
}
