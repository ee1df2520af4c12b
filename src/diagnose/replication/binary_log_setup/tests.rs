use super::*;
use model::testing::{healthy_replication, make_unresponsive, server_report_mut};

fn first_command(snapshot: &Snapshot) -> String {
    commands_to_enable_binary_log(snapshot, Ordinal::new(1))[0]
        .words()
        .join(" ")
}

#[test]
fn a_pod_that_is_down_is_rebuilt_before_the_primary_restarts() {
    let mut snapshot = healthy_replication();
    make_unresponsive(&mut snapshot, 0);

    assert_eq!(first_command(&snapshot), "rebuild db-0");
}

#[test]
fn the_patch_appends_options_and_keeps_the_name_of_the_old_binary_log() {
    let mut snapshot = healthy_replication();
    assert_eq!(first_command(&snapshot), "edit statefulset db");

    server_report_mut(&mut snapshot, 0).binlog.basename = Some("/data/shop-bin".to_owned());
    snapshot.target_workload_mut().pod_layout.server_arguments = Some(ServerArguments {
        container_index: 1,
        is_empty: false,
    });
    let patch = first_command(&snapshot);
    assert!(
        patch.contains("/containers/1/args/-") && patch.contains("--log-bin=/data/shop-bin"),
        "{patch}"
    );
}
