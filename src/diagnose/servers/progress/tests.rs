use super::*;
use model::cluster::sessions::ServerSessions;
use model::cluster::sessions::testing::{BACKUP_LOCK, INSERT, METADATA_LOCK, running};
use model::containers::progress::ProcessCounters;
use model::fact::{Fact, Why};
use model::kubernetes::Event;
use model::testing::{healthy_galera, healthy_replication, server_report_mut};

fn second_member(snapshot: &mut Snapshot) -> &mut Member {
    snapshot.members.get_mut(&Ordinal::new(1)).unwrap()
}

#[test]
fn a_replica_advances_while_its_lag_reaches_new_lows() {
    let (mut snapshot, mut progress) = (healthy_replication(), ClusterProgress::default());
    progress.record(&snapshot);
    let advances = [500, 900, 850, 800, 750, 700].map(|lag| {
        if let Fact::Known(server) = &mut second_member(&mut snapshot).server {
            server.channels[0].lag_seconds = Some(lag);
        }
        progress.record(&snapshot)
    });
    assert_eq!(advances, [false, false, false, false, true, true]);
}

#[test]
fn a_starting_server_is_measured_until_it_crash_loops() {
    let (mut snapshot, mut progress) = (healthy_galera(), ClusterProgress::default());
    progress.record(&snapshot);
    assert!(progress.containers_to_measure(&snapshot).is_empty());

    second_member(&mut snapshot).server = Fact::Unknown(Why::NotRequested);
    let measured = [0, 1, 2, 3].map(|restarts| {
        let pod = second_member(&mut snapshot).pod.as_mut().unwrap();
        (pod.is_ready, pod.containers[0].restart_count) = (false, restarts);
        assert!(!progress.record(&snapshot));
        progress.containers_to_measure(&snapshot).len()
    });
    assert_eq!(measured, [1, 1, 1, 0]);
}

#[test]
fn work_is_distinguished_from_polling_and_probes() {
    let sample = |pid: u32, name: &str, [ticks, calls, disk]: [u64; 3]| {
        ProcessCounters::parse(&format!(
            "/proc/{pid}/stat:{pid} ({name}) S 0 1 1 0 -1 4194560 241133 74494 41 149 {ticks} 162 28 19 20 0 22\n\
             /proc/{pid}/io:rchar: {calls}\n/proc/{pid}/io:syscr: 3884\n/proc/{pid}/io:write_bytes: {disk}\n"
        ))
    };
    for (pid, name, counters, is_work) in [
        (1, "mariadbd", [5, 4000, 4096], false),
        (1, "mariadbd", [5, 0, 1 << 20], true),
        (1, "a) b", [200, 0, 0], true),
        (1, "socat", [0, 1 << 20, 0], true),
        (1, "bash", [200, 1 << 20, 0], false),
        (1, "bash", [0, 0, 1 << 20], true),
        (77, "mariadb", [200, 1 << 20, 1 << 20], false),
    ] {
        let (before, now) = (sample(1, name, [0; 3]), sample(pid, name, counters));
        assert_eq!(
            now.has_worked_since(&before, Duration::from_secs(20)),
            is_work,
            "{name} {counters:?}"
        );
    }
}

#[test]
fn a_node_gets_an_hour_for_a_pod_unless_it_reports_a_failure() {
    let mut pod = second_member(&mut healthy_galera()).pod.clone().unwrap();
    assert_eq!(setup_wait(&pod, Some(&[])), None);

    pod.containers[0].state = ContainerState::Waiting {
        reason: "ContainerCreating".to_owned(),
        message: String::new(),
    };
    assert_eq!(setup_wait(&pod, None).unwrap().limit, STALL_TIMEOUT);
    for (reason, message, minutes) in [
        ("FailedScheduling", "0/3 nodes are available", 60),
        (
            "FailedMount",
            "Unable to attach or mount volumes: timed out waiting for the condition",
            60,
        ),
        ("FailedAttachVolume", "Multi-Attach error for volume", 8),
        ("FailedMount", "wrong fs type, bad superblock", 2),
    ] {
        let events = [Event {
            involved_object: format!("Pod/{}", pod.name),
            involved_uid: Some(pod.uid.clone()),
            reason: reason.to_owned(),
            message: message.to_owned(),
            count: 5,
            last_seen_at: None,
        }];
        let wait = setup_wait(&pod, Some(&events)).unwrap();
        assert_eq!(
            (wait.limit.as_secs() / 60, wait.cause),
            (minutes, (minutes < 60).then_some(message))
        );
    }
}

#[test]
fn a_backlog_follows_its_trend_and_not_its_dips() {
    let count_advances = |amounts: &[u64]| {
        let mut backlog = Backlog::default();
        amounts.iter().filter(|it| backlog.record(**it)).count()
    };
    assert_eq!(count_advances(&[100, 98, 130, 127, 160, 158, 190]), 0);
    assert_eq!(count_advances(&[5000, 0, 0, 4900, 4800, 4700, 4600]), 2);

    let rising_waves: Vec<u64> = (1..50)
        .flat_map(|it| [9, 8, 7, 6].map(|dip| it * 100 + dip))
        .collect();
    assert_eq!(count_advances(&rising_waves), 3);
}

#[test]
fn a_replica_at_one_position_is_measured_for_an_hour_unless_it_waits_for_a_lock() {
    for (state, minutes, measured) in [
        ("Updating", 59, 1),
        ("Updating", 61, 0),
        (METADATA_LOCK, 1, 0),
        (BACKUP_LOCK, 1, 0),
    ] {
        let (mut snapshot, mut progress) = (healthy_replication(), ClusterProgress::default());
        let server = server_report_mut(&mut snapshot, 1);
        server.channels[0].is_relay_log_applied = false;
        server.sessions = Fact::Known(Box::new(ServerSessions {
            sessions: vec![
                running(5, 30, state, INSERT).of_applier(),
                running(6, 30, METADATA_LOCK, INSERT),
            ],
            ..ServerSessions::default()
        }));
        progress.record(&snapshot);
        snapshot.taken_at += Duration::from_secs(minutes * 60);
        progress.record(&snapshot);
        assert_eq!(
            progress.containers_to_measure(&snapshot).len(),
            measured,
            "{state} {minutes}"
        );
    }
}

#[test]
fn a_slow_pull_is_awaited_and_a_failed_one_is_not() {
    for (reason, is_awaited) in [("ContainerCreating", true), ("ImagePullBackOff", false)] {
        let mut pod = second_member(&mut healthy_galera()).pod.clone().unwrap();
        let mut second = pod.containers[0].clone();
        second.is_ready = false;
        second.state = ContainerState::Waiting {
            reason: reason.to_owned(),
            message: String::new(),
        };
        pod.containers.push(second);
        assert_eq!(is_pod_working(&pod), is_awaited);

        pod.containers.remove(0);
        assert!(!is_pod_working(&pod));
        let is_in_time = |waited| pod_setup::is_setup_in_time(&pod, Some(&[]), waited);
        assert_eq!(
            [STALL_TIMEOUT, SETUP_TIMEOUT].map(is_in_time),
            [is_awaited, false]
        );
    }
}
