//! Properties of the verdict for every snapshot, however little is known.

use proptest::prelude::*;

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::failure::Exit;
use model::kubernetes::ContainerState;
use model::testing::{
    healthy_galera, healthy_replication, make_unresponsive, partitioned_galera, recorded_galera,
    single_server_snapshot, split_brain_galera, zero_uuid_galera,
};

use crate::verdict::ClusterState;
use crate::{missing_facts, verdict_exit_code};

use super::*;

fn base_snapshots() -> Vec<Snapshot> {
    vec![
        healthy_galera(),
        healthy_replication(),
        single_server_snapshot(),
        split_brain_galera(),
        partitioned_galera(),
        zero_uuid_galera(),
        recorded_galera(["joiner-n1", "joiner-n2", "-"]),
        recorded_galera(["killed-10s-n1", "killed-10s-n2", "-"]),
    ]
}

fn all_whys() -> Vec<Why> {
    let obstacles = [
        SqlObstacle::WrongPassword,
        SqlObstacle::NoPassword,
        SqlObstacle::NoClient,
        SqlObstacle::NoSocket,
        SqlObstacle::Starting,
        SqlObstacle::TooManyConnections,
        SqlObstacle::AccountConnectionLimit,
        SqlObstacle::Unresponsive,
        SqlObstacle::TlsMismatch,
    ];
    let sql = obstacles.map(|obstacle| Why::SqlUnavailable {
        obstacle,
        message: "no".to_owned(),
    });
    let others = [
        Why::NotRequested,
        Why::NotRunning("nothing runs".to_owned()),
        Why::Forbidden("create pods/exec".to_owned()),
        timed_out(),
        Why::Failed("the stream was cut".to_owned()),
    ];
    others.into_iter().chain(sql).collect()
}

/// Removes a fact from a snapshot, or breaks a pod in it. `kind` selects how.
fn apply_damage(snapshot: &mut Snapshot, kind: u32, ordinal: u32, why: &Why) {
    let several = snapshot.members.len() > 1;
    let Some(member) = snapshot
        .members
        .get_mut(&model::names::Ordinal::new(ordinal))
    else {
        return;
    };

    match kind {
        0 => member.server = Fact::Unknown(why.clone()),
        1 => member.data_dir = Fact::Unknown(why.clone()),
        2 => make_unknown(snapshot, ordinal, why.clone()),
        3 => remove_pod(snapshot, ordinal),
        4 if member.pod.is_some() => member.pod.as_mut().unwrap().containers.clear(),
        5 if member.pod.is_some() => {
            member.pod.as_mut().unwrap().deletion_timestamp = Some(time_at(-100));
        }
        6 => snapshot.objects.nodes = Fact::Unknown(why.clone()),
        7 => snapshot.objects.claims = Fact::Unknown(why.clone()),
        8 => snapshot.objects.services = Fact::Unknown(why.clone()),
        9 if several => {
            snapshot
                .members
                .remove(&model::names::Ordinal::new(ordinal));
        }
        10 if member
            .pod
            .as_ref()
            .is_some_and(|pod| !pod.containers.is_empty()) =>
        {
            stop_container(
                snapshot,
                ordinal,
                ContainerState::Terminated(container_end("Error", 1, 3)),
            );
        }
        11 if member
            .pod
            .as_ref()
            .is_some_and(|pod| !pod.containers.is_empty()) =>
        {
            crash_loop(snapshot, ordinal, "OOMKilled", 137);
        }
        12 => snapshot.target_workload_mut().replicas += 1,
        13 => snapshot.target_workload_mut().start_ordinal += 1,
        14 => make_unresponsive(snapshot, ordinal),
        15 if member.pod.is_some() => member.pod.as_mut().unwrap().is_ready = false,
        _ => {}
    }
}

/// Recorded and healthy clusters, each with up to six damages.
pub fn damaged_snapshots() -> impl Strategy<Value = Snapshot> {
    let damages = proptest::collection::vec((0..16u32, 0..4u32, 0..13usize), 0..7);
    (0..8usize, damages).prop_map(|(base, damages)| {
        let mut snapshot = base_snapshots().swap_remove(base);
        for (kind, ordinal, why) in damages {
            apply_damage(&mut snapshot, kind, ordinal, &all_whys()[why]);
        }
        snapshot
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases.max(600), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "sweep"]
    fn every_check_gets_a_verdict_and_none_is_healthy_with_a_pod_unknown(
        snapshot in damaged_snapshots(),
    ) {
        let answer = compute_verdict(&snapshot);
        let unknown: Vec<String> = snapshot.target_workload()
            .desired_ordinals()
            .filter(|ordinal| snapshot.members.get(ordinal).is_none_or(|member| member.server.as_result().is_err()))
            .map(|ordinal| snapshot.pod_name(ordinal))
            .collect();
        if !unknown.is_empty() {
            prop_assert!(answer.state != ClusterState::Healthy, "{unknown:?} unknown: {answer:#?}");
        }
        for pod in &unknown {
            let told = answer.findings.iter().any(|finding| finding.pods.contains(pod));
            prop_assert!(told, "nothing is reported of {pod}: {answer:#?}");
        }
        prop_assert!(answer.headline.starts_with(answer.state.name()));
        prop_assert!(!answer.headline.contains('\n'));
        let needed = missing_facts(&snapshot).required;
        let code = verdict_exit_code(&answer.findings, &missing_facts(&snapshot), None);
        prop_assert_eq!(needed.is_empty(), code == Exit::Ok);
    }
}
