//! Which operations a StatefulSet allows, depending on where its data is stored.

use diagnose::report::refusal::Refusal;
use model::cluster::folders::FolderContents;
use model::kubernetes::VolumeSource;
use model::testing::{server_report_mut, single_server_snapshot};

use super::*;

fn storage_refusal(snapshot: &Snapshot, goal: Goal) -> Option<Refusal> {
    let mut intent = default_intent(goal);
    if let Intent::Upgrade(request) = &mut intent {
        request.image = Some("mariadb:10.11.99".to_owned());
    }
    try_begin_operation(&intent, snapshot)
        .err()?
        .ok()
        .filter(|refusal| refusal.rule.code == "MDB708")
}

#[test]
fn no_pod_is_stopped_whose_data_would_be_deleted_with_it() {
    type Change = fn(&mut Snapshot);
    let changes: [(&str, Change); 4] = [
        ("mounted elsewhere", |snapshot| {
            snapshot.target_workload_mut().pod_layout.mounts[0].path =
                "/bitnami/mariadb".to_owned();
        }),
        ("emptyDir", |snapshot| {
            snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
        }),
        ("no volume", |snapshot| {
            snapshot.target_workload_mut().pod_layout.mounts.clear();
        }),
        ("redo log", |snapshot| {
            let folders = [
                (FolderContents::Data, "/var/lib/mysql/"),
                (FolderContents::RedoLog, "/redo"),
            ];
            server_report_mut(snapshot, 0).folders = folders
                .map(|(contents, path)| (contents, path.to_owned()))
                .into();
        }),
    ];
    let goals = [
        Goal::Stop,
        Goal::Recover,
        Goal::Rebuild,
        Goal::Bootstrap,
        Goal::Scale,
        Goal::Upgrade,
        Goal::Restart,
    ];

    for (name, change) in changes {
        for base in [healthy_galera, healthy_replication, single_server_snapshot] {
            let mut snapshot = base();
            assert!(
                [Goal::Stop, Goal::Upgrade, Goal::Restart]
                    .iter()
                    .all(|goal| storage_refusal(&snapshot, *goal).is_none())
            );
            change(&mut snapshot);
            for goal in goals {
                let refusal =
                    storage_refusal(&snapshot, goal).unwrap_or_else(|| panic!("{goal:?}: {name}"));
                assert!(
                    refusal
                        .summary
                        .ends_with("is deleted together with its pod"),
                    "{refusal:?}"
                );
            }
        }
    }
}

#[test]
fn host_path_data_is_safe_only_if_the_pod_is_bound_to_its_node() {
    let on_node = |node: Option<&str>| {
        let mut snapshot = single_server_snapshot();
        let layout = &mut snapshot.target_workload_mut().pod_layout;
        layout.mounts[0].source = VolumeSource::HostPath("/srv/mariadb".to_owned());
        layout.pinned_node = node.map(str::to_owned);
        snapshot
    };

    let bound = on_node(Some("node-0"));
    assert!(
        [Goal::Restart, Goal::Upgrade, Goal::Stop]
            .iter()
            .all(|goal| storage_refusal(&bound, *goal).is_none())
    );

    let suggested_commands = |snapshot: &Snapshot, goal: Goal| {
        format!(
            "{:?}",
            storage_refusal(snapshot, goal).unwrap().suggested_commands
        )
    };
    let commands = suggested_commands(&on_node(None), Goal::Restart);
    assert!(
        commands.contains("nodeSelector") && commands.contains("node-0"),
        "{commands}"
    );
}
