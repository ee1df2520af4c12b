//! Deployments with several pods.

use model::cluster::topology::Topology;
use model::kubernetes::VolumeSource;
use model::testing::deployment::deployment_with_pods;

use super::*;
use crate::report::command::Verb;
use crate::report::rules::kubernetes as rule;

fn remove_volume(snapshot: &mut Snapshot) {
    snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
}

pub(super) fn deployment_cases() -> Vec<RuleCase> {
    let base = || deployment_with_pods(2);
    vec![
        RuleCase {
            rule: &rule::SERVERS_SHARE_DATA,
            base,
            trigger: |snapshot| snapshot.target_workload_mut().replicas = 1,
            near_miss: |snapshot| pod_of(snapshot, 1).deletion_timestamp = Some(time_at(5)),
        },
        RuleCase {
            rule: &rule::SERVERS_DIVERGE,
            base,
            trigger: remove_volume,
            near_miss: |_| (),
        },
    ]
}

#[test]
fn independent_servers_are_each_saved_and_not_scaled_in() {
    let mut snapshot = deployment_with_pods(2);
    remove_volume(&mut snapshot);

    let findings = compute_verdict(&snapshot).findings;
    let finding = findings.iter().find(|it| it.rule == &rule::SERVERS_DIVERGE);
    let save = |pod| Verb::CreateBackup.command(&format!("db --from {pod} --to {pod}.sql.zst"));
    assert_eq!(
        finding.unwrap().next_commands,
        ["db-7d9c8b6f4-xkq20", "db-7d9c8b6f4-xkq21"].map(save)
    );
}

#[test]
fn the_server_that_works_during_a_stuck_rollout_is_used_and_not_stopped() {
    let mut snapshot = deployment_with_pods(2);
    snapshot.target_workload_mut().replicas = 1;
    stop_container(&mut snapshot, 1, waiting_state("ImagePullBackOff"));

    assert_eq!(Topology::from_snapshot(&snapshot), Topology::SingleServer);
    let findings = compute_verdict(&snapshot).findings;
    let finding = findings
        .iter()
        .find(|it| it.rule == &rule::SERVERS_SHARE_DATA);
    assert_eq!(
        finding.unwrap().next_commands[0],
        Verb::Upgrade.command("db")
    );
}
