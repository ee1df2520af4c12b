//! Which operations a StatefulSet allows, depending on where its data is stored.

use crate::decide::operation::plan::Refusal;
use crate::model::folders::FolderContents;
use crate::model::kubernetes::VolumeSource;
use crate::model::testing::{server_of, single};

use super::*;

fn refused(seen: &Snapshot, goal: Goal) -> Option<Refusal> {
    begun(&plainly(goal), seen)
        .err()?
        .ok()
        .filter(|refusal| refusal.rule.code == "MDB708")
}

#[test]
fn no_pod_is_ended_that_takes_its_data_along() {
    type Change = fn(&mut Snapshot);
    let changes: [(&str, Change); 4] = [
        ("mounted elsewhere", |seen| {
            seen.objects.stateful_set.layout.mounts[0].path = "/bitnami/mariadb".to_owned();
        }),
        ("emptyDir", |seen| {
            seen.objects.stateful_set.layout.mounts[0].source = VolumeSource::EmptyDir;
        }),
        ("no volume", |seen| {
            seen.objects.stateful_set.layout.mounts.clear();
        }),
        ("redo log", |seen| {
            let folders = [
                (FolderContents::Data, "/var/lib/mysql/"),
                (FolderContents::RedoLog, "/redo"),
            ];
            server_of(seen, 0).folders = folders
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
        for base in [healthy_galera, healthy_replication, single] {
            let mut seen = base();
            assert!(
                [Goal::Stop, Goal::Upgrade, Goal::Restart]
                    .iter()
                    .all(|goal| refused(&seen, *goal).is_none())
            );
            change(&mut seen);
            for goal in goals {
                let refusal = refused(&seen, goal).unwrap_or_else(|| panic!("{goal:?}: {name}"));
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
fn data_in_a_folder_of_the_node_stays_if_the_pod_does() {
    let on_node = |node: Option<&str>| {
        let mut seen = single();
        let layout = &mut seen.objects.stateful_set.layout;
        layout.mounts[0].source = VolumeSource::HostPath("/srv/mariadb".to_owned());
        layout.node = node.map(str::to_owned);
        seen
    };
    let bound = on_node(Some("node-0"));
    assert!(
        [Goal::Restart, Goal::Upgrade]
            .iter()
            .all(|goal| refused(&bound, *goal).is_none())
    );
    let by_hand =
        |seen: &Snapshot, goal: Goal| format!("{:?}", refused(seen, goal).unwrap().by_hand);
    assert!(by_hand(&bound, Goal::Stop).contains("--replicas=0"));
    let words = by_hand(&on_node(None), Goal::Restart);
    assert!(
        words.contains("nodeSelector") && words.contains("node-0"),
        "{words}"
    );
}
