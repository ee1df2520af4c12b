//! Snapshots for table-driven tests. The values are realistic, and taken from recorded servers
//! where possible.

pub mod deployment;
mod objects;
mod passwords;
mod with_operator;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::backup as backups;
use crate::cluster::journal_summary::{JournalSummary, RecordedPeers};
use crate::cluster::manager::ClusterManager;
use crate::cluster::server::{
    Binlog, ClientAccessSettings, ConnectionCounts, GaleraState, GtidVariables, Server,
};
use crate::cluster::snapshot::{ClusterObjects, Member, Snapshot};
use crate::cluster::workloads::Workloads;
use crate::fact::{Fact, SqlObstacle, Why};
use crate::galera::grastate::Grastate;
use crate::galera::gvwstate::Gvwstate;
use crate::galera::wsrep::{ViewMember, WsrepStatus, parse_provider_options};
use crate::kubernetes::{EndpointSlice, POD_NAME_LABEL, Service};
use crate::names::{Ordinal, Target};
use crate::replication::replica::{IoThreadState, ReplicationChannel};
use crate::volumes::disk::{DataDirState, DiskSpace, ServerProcess, StateFile};
use jiff::Timestamp;

pub use objects::{
    NO_OTHER_CONTROLLERS, bound_claim, healthy_operator_view, running_pod, test_stateful_set,
};
pub use passwords::probed;
pub use with_operator::{
    managing_operator_mut, operator_condition, operator_managed_galera,
    operator_managed_replication, operator_view_mut, set_operator_suspension,
};

use objects::{app_labels, pod_ip, ready_node};

/// The text of a recorded output, by its path under `tests/fixtures`.
#[macro_export]
macro_rules! fixture {
    ($path:literal) => {
        include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../tests/fixtures/",
            $path
        ))
    };
}
pub use fixture;

/// Recorded on three members of 10.11. They lie here because the crate's package must compile alone.
pub const HEALTHY_STATUSES: [&str; 3] = [
    include_str!("testing/healthy-galera/n1-status.tsv"),
    include_str!("testing/healthy-galera/n2-status.tsv"),
    include_str!("testing/healthy-galera/n3-status.tsv"),
];
pub(crate) const HEALTHY_VARIABLES: &str = include_str!("testing/healthy-galera/n1-variables.tsv");
pub const DISCONNECTED_STATUS: &str = include_str!("testing/failed-galera/disconnected-status.tsv");
pub const VOTED_OUT_STATUS: &str = include_str!("testing/failed-galera/voted-out-status.tsv");

/// The path and bytes of every recorded output whose name has this ending.
pub fn fixtures_ending_with(ending: &str) -> Vec<(String, Vec<u8>)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures");
    let mut found = Vec::new();
    let folders = std::fs::read_dir(root)
        .unwrap()
        .map(|folder| folder.unwrap().path())
        .filter(|path| path.is_dir());

    for folder in folders {
        for file in std::fs::read_dir(folder).unwrap() {
            let path = file.unwrap().path();
            let name = path.display().to_string();
            if name.ends_with(ending) {
                found.push((name, std::fs::read(path).unwrap()));
            }
        }
    }

    assert!(!found.is_empty(), "no recorded output ends in {ending}");
    found
}

/// The name of the StatefulSet in all test snapshots.
pub const TEST_SET_NAME: &str = "db";

/// Parses the name and value on each line of `mariadb -N -B` output.
pub fn parse_tsv_variables(tsv: &str) -> BTreeMap<String, String> {
    let pair = |line: &str| {
        line.split_once('\t')
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    tsv.lines().filter_map(pair).collect()
}

/// The time at which all test snapshots are taken.
pub fn noon() -> Timestamp {
    "2026-11-20T12:00:00Z".parse().unwrap()
}

/// Three Primary, Synced members, each of which has all others in its view.
pub fn healthy_galera() -> Snapshot {
    galera_from_statuses(&HEALTHY_STATUSES)
}

/// One member per status recorded on n1, n2, n3 (`127.0.0.11` …), all in one view.
pub fn galera_from_statuses(recorded: &[&str]) -> Snapshot {
    let statuses: Vec<WsrepStatus> = recorded
        .iter()
        .map(|tsv| WsrepStatus::from_variables(&parse_tsv_variables(tsv)).unwrap())
        .collect();
    let view: Vec<ViewMember> = (0..)
        .zip(&statuses)
        .filter_map(|(ordinal, status)| view_member(ordinal, status))
        .collect();

    snapshot_from_servers(
        (0..)
            .zip(statuses)
            .map(|(ordinal, status)| galera_server(ordinal, status, view.clone())),
    )
}

/// A Galera cluster as recorded in `fixtures/views-10.11`. Each member is named by its recording,
/// such as `three-n1`; `-` stands for a member whose server accepts no connections.
pub fn recorded_galera(servers: [&str; 3]) -> Snapshot {
    let mut snapshot =
        snapshot_from_servers(
            (0..)
                .zip(servers)
                .map(|(ordinal, recorded)| match recorded {
                    "-" => writable_server(ordinal),
                    _ => {
                        let status = WsrepStatus::from_variables(&parse_tsv_variables(
                            &read_view_fixture(recorded, "status"),
                        ))
                        .unwrap();
                        let rows = read_view_fixture(recorded, "members");
                        galera_server(ordinal, status, rows.lines().map(parse_view_row).collect())
                    }
                }),
        );

    for (ordinal, _) in (0..).zip(servers).filter(|(_, recorded)| *recorded == "-") {
        let why = Why::SqlUnavailable {
            obstacle: SqlObstacle::NoSocket,
            message: format!("db-{ordinal} takes no connections"),
        };
        snapshot
            .members
            .get_mut(&Ordinal::new(ordinal))
            .unwrap()
            .server = Fact::Unknown(why);
    }

    snapshot
}

/// A network partition in which the minority was bootstrapped with `pc.bootstrap`: two primary
/// components with the same state UUID and view number.
pub fn split_brain_galera() -> Snapshot {
    recorded_galera(["twoprimaries-n1", "twoprimaries-n2", "twoprimaries-n3"])
}

/// db-2 is partitioned from the others and has noticed.
pub fn partitioned_galera() -> Snapshot {
    recorded_galera(["cut-10s-n1", "cut-10s-n2", "cut-10s-n3"])
}

/// A cluster that re-formed by itself after all members crashed: Primary, Synced, and with a zero
/// state UUID.
pub fn zero_uuid_galera() -> Snapshot {
    recorded_galera(["zero-n1", "zero-n2", "zero-n3"])
}

fn read_view_fixture(recorded: &str, table: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!(
        "../../tests/fixtures/views-10.11/{recorded}-{table}.tsv"
    ));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn parse_view_row(row: &str) -> ViewMember {
    let columns: Vec<&str> = row.split('\t').collect();
    let [uuid, cluster_uuid, name, address] = columns[..] else {
        panic!("not four columns: {row}")
    };
    ViewMember {
        uuid: uuid.parse().unwrap(),
        cluster_uuid: cluster_uuid.parse().unwrap(),
        name: name.to_owned(),
        address: address.to_owned(),
    }
}

/// A replication cluster in which db-0 is the primary, and db-1 and db-2 are fully caught up.
pub fn healthy_replication() -> Snapshot {
    snapshot_from_servers((0..3).map(|ordinal| {
        let mut server = writable_server(ordinal);
        server.gtid_variables = gtid_variables("0-10-3514", "0-10-3514");
        if ordinal == 0 {
            server.gtid_variables.slave_pos = "".parse().unwrap();
            server.connected_replica_count = 2;
        } else {
            server.read_only = true;
            server.channels = vec![running_channel_from(0, "0-10-3514")];
        }
        server
    }))
}

/// After a failover from db-0 to db-1, which has accepted writes since. db-2 could not follow and
/// still names db-0, which is back and writable. The Service and the journal name db-1.
pub fn replica_left_behind() -> Snapshot {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 0).connected_replica_count = 0;

    let promoted = server_report_mut(&mut snapshot, 1);
    (promoted.read_only, promoted.channels) = (false, Vec::new());
    promoted.gtid_variables = gtid_variables("0-11-3676", "0-10-3514");
    promoted.gtid_variables.binlog_state = "0-10-3514,0-11-3676".parse().unwrap();

    let left_behind = server_report_mut(&mut snapshot, 2);
    left_behind.gtid_variables = gtid_variables("0-10-3000", "0-10-3000");
    left_behind.channels[0].io_thread = IoThreadState::No;

    point_writer_service_at(&mut snapshot, Some(1));
    snapshot.objects.last_promoted_member = Some(Ordinal::new(1));
    snapshot
}

/// Lets the Service `db-primary` select one pod by its name. `None` removes the Service.
pub fn point_writer_service_at(snapshot: &mut Snapshot, ordinal: Option<u32>) {
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("the Services are unknown");
    };

    services.retain(|service| service.name != "db-primary");
    if let Some(ordinal) = ordinal {
        services.push(Service {
            name: "db-primary".to_owned(),
            selector: BTreeMap::from([(POD_NAME_LABEL.to_owned(), Ordinal::new(ordinal).name())]),
            ..Service::default()
        });
    }
}

/// Two replicas of a primary outside of their set.
pub fn replicas_of_external_primary() -> Snapshot {
    snapshot_from_servers((0..2).map(|ordinal| {
        let mut external_channel = running_channel_from(0, "0-900-3514");
        (
            external_channel.source_host,
            external_channel.source_server_id,
        ) = ("main.example.org".to_owned(), 900);
        let gtid_variables = gtid_variables("0-900-3514", "0-900-3514");
        Server {
            read_only: true,
            channels: vec![external_channel],
            gtid_variables,
            ..writable_server(ordinal)
        }
    }))
}

/// Three writable servers, each of which replicates from the one before it.
pub fn ring_of_three_servers() -> Snapshot {
    snapshot_from_servers((0..3).map(|ordinal| {
        let mut server = writable_server(ordinal);
        server.channels = vec![running_channel_from((ordinal + 2) % 3, "0-10-7")];
        server.connected_replica_count = 1;
        server
    }))
}

/// One more replica of [`healthy_replication`].
pub fn healthy_replica_member(ordinal: u32) -> Member {
    let mut server = writable_server(ordinal);
    server.gtid_variables = gtid_variables("0-10-3514", "0-10-3514");
    server.read_only = true;
    server.channels = vec![running_channel_from(0, "0-10-3514")];
    running_member(ordinal, server)
}

/// A cluster with one server and no replication.
pub fn single_server_snapshot() -> Snapshot {
    snapshot_from_servers([writable_server(0)])
}

/// Moves the members from ordinal `first_moved` up to a second StatefulSet `name`. Returns a
/// snapshot of each StatefulSet by itself.
pub fn split_into_sets(mut own: Snapshot, first_moved: u32, name: &str) -> [Snapshot; 2] {
    let moved = own.members.split_off(&Ordinal::new(first_moved));
    let mut other = own.clone();
    other.members.clear();
    for (number, mut member) in (0..).zip(moved.into_values()) {
        member.pod.as_mut().unwrap().name = Ordinal::of(name, number).name();
        other.members.insert(Ordinal::of(name, number), member);
    }

    name.clone_into(&mut other.target.name);
    let set = other.target_workload_mut();
    (set.name, set.service_name) = (name.to_owned(), name.to_owned());
    name.clone_into(&mut set.object_name);
    set.replicas -= first_moved;
    own.target_workload_mut().replicas = first_moved;
    [own, other]
}

/// The cluster of [`healthy_replication`], with its replicas in the StatefulSet `db-replica`.
pub fn replication_in_two_sets() -> Snapshot {
    let [primary, replicas] = split_into_sets(healthy_replication(), 1, "db-replica");
    primary.join_peers(vec![replicas])
}

/// db-2 has left, and its volume is there.
pub fn galera_of_two() -> Snapshot {
    let mut snapshot = healthy_galera();
    let gone = galera_state_mut(&mut snapshot, 2).status.gcomm_uuid;
    snapshot.members.remove(&Ordinal::new(2));
    snapshot.target_workload_mut().replicas = 2;
    for ordinal in 0..2 {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .retain(|row| Some(row.uuid) != gone);
    }
    snapshot
}

/// A cluster whose ordinals 0, 1 … are these servers.
pub fn snapshot_from_servers(servers: impl IntoIterator<Item = Server>) -> Snapshot {
    let members: BTreeMap<Ordinal, Member> = (0..)
        .zip(servers)
        .map(|(ordinal, server)| (Ordinal::new(ordinal), running_member(ordinal, server)))
        .collect();
    let replicas = u32::try_from(members.len()).unwrap();
    let pods = || (0..replicas).map(|ordinal| (Ordinal::new(ordinal).name(), true));

    Snapshot {
        taken_at: noon(),
        target: Target {
            namespace: "shop".to_owned(),
            name: TEST_SET_NAME.to_owned(),
        },
        objects: ClusterObjects {
            workloads: Workloads::only(test_stateful_set(replicas)),
            primary_option_file: None,
            claims: Fact::Known((0..replicas).map(bound_claim).collect()),
            services: Fact::Known(vec![Service {
                name: TEST_SET_NAME.to_owned(),
                is_headless: true,
                selector: app_labels(),
                publishes_not_ready_addresses: true,
                unchanged_ports: vec![3306],
                ..Service::default()
            }]),
            endpoint_slices: Fact::Known(vec![EndpointSlice {
                service: TEST_SET_NAME.to_owned(),
                is_ready_by_pod: pods().collect(),
                ..EndpointSlice::default()
            }]),
            nodes: Fact::Known((0..replicas).map(ready_node).collect()),
            events: Fact::Known(Vec::new()),
            manager: ClusterManager::StatefulSet,
            journal_summary: Fact::Known(JournalSummary::default()),
            last_promoted_member: None,
            last_scheduled_backup: None,
            last_scheduled_test_at: None,
            schedules: Vec::new(),

            removed_replicas: Vec::new(),
            recorded_peers: RecordedPeers::default(),
        },
        members,
        last_start_outcomes: BTreeMap::new(),
        recorded_series: BTreeMap::new(),
        certificate_errors: BTreeMap::new(),
        pending_starts: BTreeMap::new(),
        failing_containers: Vec::new(),
        testimonies: BTreeMap::new(),
        clients: std::sync::Arc::default(),
        probe_tests: BTreeMap::new(),
        unreplicated_tables: BTreeMap::new(),
        why_peers_unknown: None,
        storage: Box::default(),
        members_outside_stateful_set: Box::default(),
    }
}

/// Removes the report of the server of one ordinal, as if it had not responded in time.
pub fn make_unresponsive(snapshot: &mut Snapshot, ordinal: u32) {
    snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .server = Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
}

/// Mutable access to the report of the server with this ordinal.
pub fn server_report_mut(snapshot: &mut Snapshot, ordinal: u32) -> &mut Server {
    match &mut snapshot
        .members
        .get_mut(&Ordinal::of(&snapshot.target.name, ordinal))
        .unwrap()
        .server
    {
        Fact::Known(server) => server,
        Fact::Unknown(why) => panic!("db-{ordinal} did not answer: {why}"),
    }
}

/// Mutable access to the Galera state of the server with this ordinal.
pub fn galera_state_mut(snapshot: &mut Snapshot, ordinal: u32) -> &mut GaleraState {
    server_report_mut(snapshot, ordinal)
        .galera
        .as_mut()
        .unwrap()
}

/// Mutable access to the files of the member with this ordinal.
pub fn member_files_mut(snapshot: &mut Snapshot, ordinal: u32) -> &mut DataDirState {
    match &mut snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .data_dir
    {
        Fact::Known(disk_files) => disk_files,
        Fact::Unknown(why) => panic!("the files of db-{ordinal} are unknown: {why}"),
    }
}

/// A running, ready pod with this server in it, and the files that go with it.
pub fn running_member(ordinal: u32, server: Server) -> Member {
    let files = running_server_disk(server.galera.as_ref());
    Member {
        pod: Some(running_pod(ordinal)),
        server: Fact::Known(server),
        data_dir: Fact::Known(files),
    }
}

/// The row of a member in every other member's table; `None` for a server without a group.
pub fn view_member(ordinal: u32, status: &WsrepStatus) -> Option<ViewMember> {
    Some(ViewMember {
        uuid: status.gcomm_uuid?,
        cluster_uuid: status.cluster_state_uuid,
        name: Ordinal::new(ordinal).name(),
        address: format!("{}:3306", pod_ip(ordinal)),
    })
}

/// A Galera member with this status and this members table.
pub fn galera_server(
    ordinal: u32,
    status: WsrepStatus,
    last_primary_view_members: Vec<ViewMember>,
) -> Server {
    let recorded = parse_tsv_variables(HEALTHY_VARIABLES);
    Server {
        galera: Some(GaleraState {
            status,
            last_primary_view_members,
            cluster_name: "shop".to_owned(),
            node_name: Ordinal::new(ordinal).name(),
            provider_options: parse_provider_options(&recorded["wsrep_provider_options"]),
            desync: false,
            sst_method: "mariabackup".to_owned(),
            provider_path: Some("/usr/lib/galera/libgalera_smm.so".to_owned()),
        }),
        ..writable_server(ordinal)
    }
}

/// A writable server that is not a replica.
pub fn writable_server(ordinal: u32) -> Server {
    Server {
        queried_at: noon(),
        version: "10.11.19-MariaDB-deb12-log".parse().unwrap(),
        has_failed_clients: false,
        port: Some(3306),
        has_network_account: Some(true),
        uptime: Duration::from_secs(86_400),
        server_id: 10 + ordinal,
        hostname: Ordinal::new(ordinal).name(),
        read_only: false,
        binlog: Binlog {
            start: None,
            may_continue_other_log: false,
            is_enabled: true,
            logs_replica_updates: true,
            basename: Some("/var/lib/mysql/binlog".to_owned()),
            is_in_innodb: false,
        },
        gtid_variables: gtid_variables(&format!("0-{}-7", 10 + ordinal), ""),
        galera: None,
        channels: Vec::new(),
        connected_replica_count: 0,
        replica_hosts: Vec::new(),
        error_skipping_settings: Vec::new(),
        semi_sync_timeout_ms: None,
        semi_sync: Default::default(),
        flush_log_at_commit: 1,
        connections: ConnectionCounts {
            connected: 12,
            limit: 151,
        },
        folders: BTreeMap::new(),
        working_folders: Vec::new(),
        key_file: None,
        client_access: ClientAccessSettings::default(),
        buffer_pool_bytes: None,
        has_case_insensitive_names: false,
        is_event_scheduler_on: false,
        limited_account: None,
        sessions: crate::cluster::sessions::unread_sessions(),
    }
}

/// Positions of a server whose binary log ends in `logged` and that replicated up to `replicated`.
pub fn gtid_variables(logged: &str, replicated: &str) -> GtidVariables {
    GtidVariables {
        domain: 0,
        is_strict_mode: true,
        binlog_pos: logged.parse().unwrap(),
        slave_pos: replicated.parse().unwrap(),
        current_pos: logged.parse().unwrap(),
        binlog_state: logged.parse().unwrap(),
    }
}

/// A running channel from the pod of `source`, received up to `position`.
pub fn running_channel_from(source: u32, position: &str) -> ReplicationChannel {
    ReplicationChannel {
        name: String::new(),
        source_host: format!(
            "{}.{TEST_SET_NAME}.shop.svc.cluster.local",
            Ordinal::new(source).name()
        ),
        source_port: 3306,
        source_server_id: 10 + source,
        io_thread: IoThreadState::Yes,
        is_sql_thread_running: true,
        io_error: None,
        sql_error: None,
        lag_seconds: Some(0),
        uses_gtid: true,
        gtid_io_pos: position.parse().unwrap(),
        is_relay_log_applied: true,
        delay_seconds: 0,
        uses_tls: false,
        filters: Vec::new(),
    }
}

/// The files of a running server. For a Galera member they include the state files that Galera
/// keeps while it runs.
pub fn running_server_disk(galera: Option<&GaleraState>) -> DataDirState {
    let own_uuid = galera.and_then(|galera| galera.status.gcomm_uuid);
    let grastate = galera.map(|galera| Grastate {
        version: Some("2.1".to_owned()),
        uuid: galera.status.local_state_uuid,
        seqno: None,
        safe_to_bootstrap: Some(galera.status.cluster_size == 1),
    });
    let gvwstate = galera.zip(own_uuid).map(|(galera, my_uuid)| Gvwstate {
        my_uuid,
        view_uuid: galera
            .last_primary_view_members
            .first()
            .map_or(my_uuid, |member| member.uuid),
        view_number: galera.status.conf_id.unwrap_or(3),
        is_bootstrap_view: false,
        segments_by_member: galera
            .last_primary_view_members
            .iter()
            .map(|member| (member.uuid, 0))
            .collect(),
    });

    DataDirState {
        usage: None,
        checked_at: noon(),
        datadir: "/var/lib/mysql".to_owned(),
        has_mysql_schema: true,
        is_half_restored: false,
        has_local_tables: false,
        older_datadir: None,
        is_empty: false,
        grastate: grastate.map_or(StateFile::Absent, StateFile::Parsed),
        gvwstate: gvwstate.map_or(StateFile::Absent, StateFile::Parsed),
        sst_marker_files: Vec::new(),
        sst_process: None,
        last_written_at: None,
        upgrade_info_file_text: Some("10.11.19-MariaDB".to_owned()),
        disk_space: DiskSpace {
            total_bytes: 10 << 30,
            used_bytes: 2 << 30,
            available_bytes: 8 << 30,
        },
        file_systems: Vec::new(),
        data_bytes: Some(2 << 30),
        mount_path: None,
        has_server_exited: false,
        is_temporary_init_server: false,
        is_killed_on_pod_stop: false,
        is_waiting_to_open_databases: false,
        process: ServerProcess::Running {
            pid: 1,
            proc_stat_state: 'S',
            listening_ports: if own_uuid.is_some() {
                vec![3306, 4567]
            } else {
                vec![3306]
            },
        },
        starts_read_only: Some(galera.is_none()),
        has_start_mark: false,
        bootstrap_settings: Vec::new(),
        switch_file_origins: crate::galera::bootstrap_switch::SwitchFileOrigins::default(),
        certificate: None,
        binlog_states: BTreeMap::new(),
        received_gtid_state: crate::replication::gtid::GtidState::default(),
        has_innodb_binlog: false,
        definitions_version: None,
        stored_view: None,
        has_replication_source: false,
    }
}

/// A physical backup of db-1.
pub fn physical_backup_of_db_1() -> backups::BackupDescription {
    let [namespace, name, pod, server_version] =
        ["shop", "db", "db-1", "10.11.6"].map(str::to_owned);
    let dump = backups::BackupFileInfo {
        compression: Some(backups::Compression::Gzip),
        size_bytes: 7,
        sha256: Some("ab".to_owned()),
    };
    backups::BackupDescription {
        origin: Some(backups::BackupOrigin {
            namespace,
            name,
            pod,
            server_version,
        }),
        gtid: Some("0-100-7".to_owned()),
        ..backups::BackupDescription::new(backups::BackupCreationMethod::Physical, noon(), dump)
    }
}

impl Ordinal {
    /// A member of the StatefulSet that most tests have.
    pub fn new(number: u32) -> Self {
        Self::of(TEST_SET_NAME, number)
    }
}
