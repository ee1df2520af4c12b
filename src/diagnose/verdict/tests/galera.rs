use crate::report::rules::galera as rule;
use crate::verdict::ClusterState;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::galera::bootstrap_switch::ScriptedBootstrap;
use model::galera::grastate::Grastate;
use model::galera::position::GaleraPosition;
use model::galera::recovered::LastStartOutcome;
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::kubernetes::{
    ContainerState, Event, Mount, PodManagement, Probe, ProbeHandler, VolumeSource,
};
use model::names::Ordinal;
use model::testing::{
    DISCONNECTED_STATUS, VOTED_OUT_STATUS, galera_from_statuses, galera_state_mut, healthy_galera,
    healthy_replication, member_files_mut, partitioned_galera, recorded_galera, server_report_mut,
    single_server_snapshot, split_brain_galera, zero_uuid_galera,
};
use model::volumes::disk::{ServerProcess, SstProcess, StateFile, TransferSide};

use super::*;

mod verdicts;

pub(super) fn galera_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::NO_PRIMARY,
            base: healthy_galera,
            trigger: make_all_non_primary,
            near_miss: |snapshot| make_non_primary(snapshot, 2),
        },
        RuleCase {
            rule: &rule::ALL_DOWN,
            base: healthy_galera,
            trigger: crash_all_members,
            near_miss: |snapshot| {
                crash_all_members(snapshot);
                *snapshot = {
                    let mut one = healthy_galera();
                    restart_after_kill(&mut one, 1);
                    one
                };
            },
        },
        RuleCase {
            rule: &rule::SPLIT_BRAIN,
            base: split_brain_galera,
            trigger: no_change,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 2).status.evs_state = Some("GATHER".to_owned());
            },
        },
        RuleCase {
            rule: &rule::RENEGOTIATING,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 1).status.evs_state = Some("INSTALL".to_owned());
            },
            near_miss: |snapshot| make_non_primary(snapshot, 2),
        },
        RuleCase {
            rule: &rule::TWO_CLUSTERS,
            base: split_brain_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 2).status.cluster_state_uuid = uuid::Uuid::from_u128(7);
                galera_state_mut(snapshot, 2).status.local_state_uuid = uuid::Uuid::from_u128(7);
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::PRIMARY_UNCERTAIN,
            base: healthy_galera,
            trigger: |snapshot| {
                make_all_non_primary(snapshot);
                make_unknown(snapshot, 1, timed_out());
            },
            near_miss: make_all_non_primary,
        },
        RuleCase {
            rule: &rule::ZERO_UUID,
            base: zero_uuid_galera,
            trigger: no_change,
            near_miss: |snapshot| *snapshot = healthy_galera(),
        },
        RuleCase {
            rule: &rule::STATE_DIFFERS,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state_uuid = uuid::Uuid::from_u128(7);
            },
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state_uuid = uuid::Uuid::nil();
                galera_state_mut(snapshot, 1).status.local_state = LocalState::Joining;
            },
        },
        RuleCase {
            rule: &rule::NOT_ACCEPTING,
            base: healthy_galera,
            trigger: |snapshot| galera_state_mut(snapshot, 1).status.is_ready = false,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.is_ready = false;
                galera_state_mut(snapshot, 1).status.local_state = LocalState::Joined;
            },
        },
        RuleCase {
            rule: &rule::WITHOUT_GALERA,
            base: healthy_galera,
            trigger: |snapshot| server_report_mut(snapshot, 1).galera = None,
            near_miss: |snapshot| {
                (0..3).for_each(|ordinal| server_report_mut(snapshot, ordinal).galera = None);
            },
        },
        RuleCase {
            rule: &rule::PARTITIONED,
            base: partitioned_galera,
            trigger: no_change,
            near_miss: make_all_non_primary,
        },
        RuleCase {
            rule: &rule::DISCONNECTED,
            base: healthy_galera,
            trigger: |snapshot| make_disconnected(snapshot, 2),
            near_miss: |snapshot| make_inconsistent(snapshot, 2),
        },
        RuleCase {
            rule: &rule::INCONSISTENT,
            base: healthy_galera,
            trigger: |snapshot| make_inconsistent(snapshot, 2),
            near_miss: |snapshot| make_disconnected(snapshot, 2),
        },
        RuleCase {
            rule: &rule::WAITS_FOR_MEMBERS,
            base: healthy_galera,
            trigger: wait_for_unscheduled_member,
            near_miss: |snapshot| {
                // The others are there and Primary: it is just joining.
                restart_after_kill(snapshot, 1);
            },
        },
        RuleCase {
            rule: &rule::NEEDS_RECOVERY,
            base: healthy_galera,
            trigger: crash_all_members,
            near_miss: wait_for_unscheduled_member,
        },
        RuleCase {
            rule: &rule::JOINING,
            base: healthy_galera,
            trigger: |snapshot| start_sst(snapshot, 2),
            near_miss: |snapshot| {
                start_sst(snapshot, 2);
                member_files_mut(snapshot, 2).process = ServerProcess::NotRunning;
                remove_from_views(snapshot, 2);
            },
        },
        RuleCase {
            rule: &rule::PROBE_WILL_KILL,
            base: healthy_galera,
            trigger: |snapshot| set_sst_progress(snapshot, 10),
            // In time, as far as is known.
            near_miss: |snapshot| set_sst_progress(snapshot, 100),
        },
        RuleCase {
            rule: &rule::DONOR,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 0).status.local_state = LocalState::DonorDesynced;
                start_sst(snapshot, 2);
            },
            near_miss: desync_first_member,
        },
        RuleCase {
            rule: &rule::DESYNCED,
            base: healthy_galera,
            trigger: desync_first_member,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 0).status.local_state = LocalState::DonorDesynced;
                start_sst(snapshot, 2);
            },
        },
        RuleCase {
            rule: &rule::NOT_SYNCED,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state = LocalState::Initialized;
            },
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state = LocalState::Joined;
            },
        },
        RuleCase {
            rule: &rule::NOT_IN_VIEW,
            base: healthy_galera,
            trigger: |snapshot| {
                make_unknown(snapshot, 2, timed_out());
                remove_from_views(snapshot, 2);
            },
            near_miss: |snapshot| make_unknown(snapshot, 2, timed_out()),
        },
        RuleCase {
            rule: &rule::OUTSIDE_MEMBER,
            base: healthy_galera,
            trigger: |snapshot| {
                pod_of(snapshot, 2).ip = None;
                snapshot.members.remove(&Ordinal::new(2));
                snapshot.target_workload_mut().replicas = 2;
            },
            near_miss: |snapshot| snapshot.target_workload_mut().replicas = 2,
        },
        RuleCase {
            rule: &rule::NO_QUORUM_MARGIN,
            base: healthy_galera,
            trigger: crash_last_member,
            // An arbitrator votes instead of the missing member.
            near_miss: |snapshot| {
                *snapshot = recorded_galera(["killed-10s-n1", "killed-10s-n2", "-"]);
                crash_loop(snapshot, 2, "Error", 137);
            },
        },
        RuleCase {
            rule: &rule::EVEN_SIZE,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_last_member(snapshot);
                snapshot.members.remove(&Ordinal::new(2));
                snapshot.target_workload_mut().replicas = 2;
            },
            near_miss: crash_last_member,
        },
        RuleCase {
            rule: &rule::ARBITRATOR,
            base: || recorded_galera(["garbd-n1", "garbd-n2", "garbd-n3"]),
            trigger: no_change,
            near_miss: |snapshot| *snapshot = healthy_galera(),
        },
        RuleCase {
            rule: &rule::RECV_QUEUE,
            base: healthy_galera,
            trigger: |snapshot| galera_state_mut(snapshot, 1).status.recv_queue = 17,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.recv_queue = 16;
            },
        },
        RuleCase {
            rule: &rule::FLOW_CONTROL,
            base: healthy_galera,
            trigger: |snapshot| galera_state_mut(snapshot, 1).status.flow_control.is_active = true,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1)
                    .status
                    .flow_control
                    .pauses_sent = 9;
            },
        },
        RuleCase {
            rule: &rule::PAUSED_OFTEN,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 1).status.flow_control.paused_ns = 86_400 * 60_000_000;
            },
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.flow_control.paused_ns = 86_400 * 40_000_000;
            },
        },
        RuleCase {
            rule: &rule::SEND_QUEUE,
            base: healthy_galera,
            trigger: |snapshot| galera_state_mut(snapshot, 1).status.send_queue = 17,
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.send_queue = 16;
            },
        },
        RuleCase {
            rule: &rule::MIXED_VERSIONS,
            base: healthy_galera,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).version =
                    "11.8.6-MariaDB-deb13-log".parse().unwrap();
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).version =
                    "10.11.19-MariaDB-ubu2204".parse().unwrap();
            },
        },
        RuleCase {
            rule: &rule::BOOTSTRAP_SWITCH,
            base: healthy_galera,
            trigger: |snapshot| {
                member_files_mut(snapshot, 0).bootstrap_settings =
                    vec!["file /etc/mysql/conf.d/1-bootstrap.cnf".to_owned()];
            },
            near_miss: |snapshot| {
                member_files_mut(snapshot, 0).bootstrap_settings =
                    vec!["flag --wsrep-new-cluster of the running server".to_owned()];
            },
        },
        RuleCase {
            rule: &rule::STALE_BOOTSTRAP_SWITCH,
            base: healthy_galera,
            trigger: |snapshot| write_switch_by_script(snapshot, ScriptedBootstrap::Conditional),
            near_miss: |snapshot| {
                write_switch_by_script(snapshot, ScriptedBootstrap::Unconditional);
            },
        },
        RuleCase {
            rule: &rule::BOOTSTRAP_IN_TEMPLATE,
            base: healthy_galera,
            trigger: |snapshot| {
                snapshot.target_workload_mut().pod_layout.bootstrap_settings =
                    vec!["args: --wsrep-new-cluster".to_owned()];
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::GCACHE_UNKNOWN,
            base: healthy_galera,
            trigger: |snapshot| {
                (0..3).for_each(|ordinal| {
                    galera_state_mut(snapshot, ordinal).status.cached_downto = None;
                });
            },
            near_miss: |snapshot| {
                (1..3).for_each(|ordinal| {
                    galera_state_mut(snapshot, ordinal).status.cached_downto = None;
                });
            },
        },
        RuleCase {
            rule: &rule::GCACHE_SHORT,
            base: healthy_galera,
            trigger: |snapshot| set_gcache_range(snapshot, 5000, 4500),
            near_miss: |snapshot| set_gcache_range(snapshot, 5000, 4000),
        },
        RuleCase {
            rule: &rule::INCOMPLETE_COPY,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_all_members(snapshot);
                member_files_mut(snapshot, 2).grastate = StateFile::Empty;
            },
            near_miss: |snapshot| start_sst(snapshot, 2),
        },
        RuleCase {
            rule: &rule::UNTRUSTED_DIRECTORY,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_all_members(snapshot);
                grastate_of(snapshot, 2).uuid = uuid::Uuid::nil();
            },
            near_miss: |snapshot| {
                crash_all_members(snapshot);
                grastate_of(snapshot, 2).uuid = uuid::Uuid::nil();
                member_files_mut(snapshot, 2).sst_marker_files = vec!["sst_in_progress".to_owned()];
            },
        },
        RuleCase {
            rule: &rule::GRASTATE_MISSING,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_all_members(snapshot);
                member_files_mut(snapshot, 2).grastate = StateFile::Absent;
            },
            near_miss: |snapshot| member_files_mut(snapshot, 2).grastate = StateFile::Absent,
        },
        RuleCase {
            rule: &rule::GVWSTATE_BROKEN,
            base: healthy_galera,
            trigger: |snapshot| {
                restart_after_kill(snapshot, 2);
                member_files_mut(snapshot, 2).gvwstate = StateFile::Empty;
            },
            near_miss: |snapshot| {
                restart_after_kill(snapshot, 2);
                member_files_mut(snapshot, 2).gvwstate = StateFile::Absent;
            },
        },
        RuleCase {
            rule: &rule::SEVERAL_SAFE_TO_BOOTSTRAP,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_all_members(snapshot);
                (0..2).for_each(|ordinal| {
                    grastate_of(snapshot, ordinal).safe_to_bootstrap = Some(true);
                });
            },
            near_miss: |snapshot| {
                crash_all_members(snapshot);
                grastate_of(snapshot, 0).safe_to_bootstrap = Some(true);
            },
        },
        RuleCase {
            rule: &rule::STATE_UUIDS_DIFFER,
            base: healthy_galera,
            trigger: |snapshot| {
                restart_after_kill(snapshot, 2);
                grastate_of(snapshot, 2).uuid = uuid::Uuid::from_u128(7);
            },
            near_miss: |snapshot| restart_after_kill(snapshot, 2),
        },
        RuleCase {
            rule: &rule::STOPPED_MEMBER_AHEAD,
            base: healthy_galera,
            trigger: |snapshot| {
                restart_after_kill(snapshot, 2);
                grastate_of(snapshot, 2).seqno = Some(5);
            },
            // A received write set is applied in a moment: the stopped member was only faster.
            near_miss: |snapshot| {
                restart_after_kill(snapshot, 2);
                grastate_of(snapshot, 2).seqno = Some(4);
            },
        },
    ]
}

fn grastate_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut Grastate {
    match &mut member_files_mut(snapshot, ordinal).grastate {
        StateFile::Parsed(state) => state,
        other => panic!("grastate.dat of db-{ordinal} is {other:?}"),
    }
}

pub fn make_non_primary(snapshot: &mut Snapshot, ordinal: u32) {
    let status = &mut galera_state_mut(snapshot, ordinal).status;
    status.cluster_status = ClusterStatus::NonPrimary;
    status.local_state = LocalState::Initialized;
    status.state_comment = "Initialized".to_owned();
    status.is_ready = false;
    status.conf_id = None;
    pod_of(snapshot, ordinal).is_ready = false;
}

pub fn make_all_non_primary(snapshot: &mut Snapshot) {
    (0..3).for_each(|ordinal| make_non_primary(snapshot, ordinal));
}

fn replace_galera_status(snapshot: &mut Snapshot, ordinal: u32, recorded: &str) {
    let mut other = galera_from_statuses(&[recorded]);
    let galera = galera_state_mut(&mut other, 0).clone();
    server_report_mut(snapshot, ordinal).galera = Some(galera);
    remove_from_views(snapshot, ordinal);
}

pub fn make_disconnected(snapshot: &mut Snapshot, ordinal: u32) {
    replace_galera_status(snapshot, ordinal, DISCONNECTED_STATUS);
}

pub fn make_inconsistent(snapshot: &mut Snapshot, ordinal: u32) {
    replace_galera_status(snapshot, ordinal, VOTED_OUT_STATUS);
}

/// Removes this member from the views of the others.
pub fn remove_from_views(snapshot: &mut Snapshot, ordinal: u32) {
    for other in (0..3).filter(|other| *other != ordinal) {
        let Fact::Known(server) = &mut member_of(snapshot, other).server else {
            continue;
        };
        let galera = server.galera.as_mut().unwrap();
        galera
            .last_primary_view_members
            .retain(|row| row.name != Ordinal::new(ordinal).name());
        galera.status.cluster_weight = Some(2);
    }
}

/// Makes this member's server one that was killed and restarted, and has not opened its socket yet.
pub fn restart_after_kill(snapshot: &mut Snapshot, ordinal: u32) {
    close_sql_socket(snapshot, ordinal);
    remove_from_views(snapshot, ordinal);
    member_files_mut(snapshot, ordinal).process = ServerProcess::Running {
        pid: 1,
        proc_stat_state: 'S',
        listening_ports: vec![4567],
    };
    container_of(snapshot, ordinal).restart_count = 1;
    container_of(snapshot, ordinal).last_termination = Some(container_end("Error", 137, 25));
}

/// Kills all members, and lets each restart fail because there is no primary component.
pub fn crash_all_members(snapshot: &mut Snapshot) {
    for ordinal in 0..3 {
        restart_after_kill(snapshot, ordinal);
        member_files_mut(snapshot, ordinal).gvwstate = StateFile::Absent;
        container_of(snapshot, ordinal).last_termination = Some(container_end("Error", 1, 25));
    }
}

/// Kills all members. Two are back and wait for the third, whose pod cannot be scheduled.
pub fn wait_for_unscheduled_member(snapshot: &mut Snapshot) {
    (0..3).for_each(|ordinal| restart_after_kill(snapshot, ordinal));
    stop_container(snapshot, 2, ContainerState::Unreported);
    pod_of(snapshot, 2).unscheduled_reason =
        Some("Unschedulable: 0/3 nodes are available".to_owned());
}

/// Makes the server of db-2 crash-loop, while the others continue.
pub fn crash_last_member(snapshot: &mut Snapshot) {
    remove_from_views(snapshot, 2);
    crash_loop(snapshot, 2, "Error", 137);
}

/// Starts the first state transfer into this member.
pub fn start_sst(snapshot: &mut Snapshot, ordinal: u32) {
    close_sql_socket(snapshot, ordinal);
    let files = member_files_mut(snapshot, ordinal);
    files.grastate = StateFile::Empty;
    files.sst_marker_files = vec!["sst_in_progress".to_owned()];
}

/// Lets db-0 copy 2000 MiB to db-2, whose startup probe ends the transfer in 40 s. `percent` is
/// done after 20 s.
fn set_sst_progress(snapshot: &mut Snapshot, percent: u64) {
    start_sst(snapshot, 2);
    let copying = |side, peer: Option<&str>, mib: u64| {
        let method = "rsync".to_owned();
        let joiner_host = peer.map(str::to_owned);
        let data_size_bytes = Some(mib << 20);
        Some(SstProcess {
            side,
            method,
            elapsed_seconds: 20,
            joiner_host,
            data_size_bytes,
        })
    };

    member_files_mut(snapshot, 0).sst_process = copying(TransferSide::Donor, Some("db-2.db"), 2000);
    member_files_mut(snapshot, 2).sst_process = copying(TransferSide::Joiner, None, 20 * percent);
    container_of(snapshot, 2).has_started = Some(false);
    snapshot.target_workload_mut().pod_layout.startup_probe = Some(sql_probe(60));
}

/// A probe that runs SQL once a second, and allows this many failures.
fn sql_probe(failure_threshold: u32) -> Probe {
    Probe {
        initial_delay_seconds: 0,
        period_seconds: 1,
        failure_threshold,
        timeout_seconds: 1,
        handler: ProbeHandler::Exec("mariadb -e SELECT 1".to_owned()),
    }
}

fn desync_first_member(snapshot: &mut Snapshot) {
    let galera = galera_state_mut(snapshot, 0);
    galera.desync = true;
    galera.status.local_state = LocalState::DonorDesynced;
    galera.status.state_comment = "Donor/Desynced".to_owned();
    galera.status.desync_count = Some(1);
}

fn set_gcache_range(snapshot: &mut Snapshot, last: u64, first: u64) {
    for ordinal in 0..3 {
        galera_state_mut(snapshot, ordinal).status.last_committed = Some(last);
        galera_state_mut(snapshot, ordinal).status.cached_downto = Some(first);
    }
}

fn write_switch_by_script(snapshot: &mut Snapshot, script: ScriptedBootstrap) {
    member_files_mut(snapshot, 0).bootstrap_settings = vec!["file /made/first.cnf".to_owned()];
    let layout = &mut snapshot.target_workload_mut().pod_layout;
    layout.start_scripts.inline_bootstrap = script;
    layout.mounts.push(Mount {
        path: "/made".to_owned(),
        volume: "made".to_owned(),
        source: VolumeSource::EmptyDir,
        shared_pvc_name: None,
        sub_path: None,
    });
}

#[test]
fn an_incomplete_copy_is_attributed_to_a_restore_only_by_its_files() {
    for is_half_restored in [false, true] {
        let mut snapshot = healthy_galera();
        crash_all_members(&mut snapshot);
        let files = member_files_mut(&mut snapshot, 2);
        (files.grastate, files.is_half_restored) = (StateFile::Empty, is_half_restored);
        let verdict = format!("{:?}", compute_verdict(&snapshot));
        assert_eq!(verdict.contains("MDB199"), is_half_restored, "{verdict}");
    }
}
