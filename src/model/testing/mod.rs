//! Snapshots for tables of tests: realistic values, taken from recorded servers where there are any.

mod objects;
mod operated;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::backup as backups;
use super::disk::{Disk, ServerProcess, Space, StateFile};
use super::fact::{Fact, Obstacle, Why};
use super::grastate::Grastate;
use super::gvwstate::Gvwstate;
use super::kubernetes::{EndpointSlice, POD_NAME, Service};
use super::manager::Manager;
use super::names::{Ordinal, Target};
use super::replica::{Channel, IoThread};
use super::server::{Access, Binlog, Connections, Galera, Gtids, Server};
use super::snapshot::{Member, Objects, Snapshot};
use super::undertaking::Undertaking;
use super::wsrep::{ViewMember, WsrepStatus, parse_options};
use jiff::Timestamp;

pub(crate) use objects::{claim, operator_view, pod, stateful_set};
pub(crate) use operated::{condition, operated_replication, operator_of, view_of};

use objects::{address, labels, node};

/// The text of a recorded output, by its path under `tests/fixtures`.
macro_rules! fixture {
    ($path:literal) => {
        include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/fixtures/",
            $path
        ))
    };
}
pub(crate) use fixture;

/// The path and bytes of every recorded output whose name ends so.
pub(crate) fn fixtures(ending: &str) -> Vec<(String, Vec<u8>)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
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

/// The set all test snapshots are about.
pub(crate) const SET: &str = "db";

/// Name and value of each line of `mariadb -N -B`.
pub(crate) fn variables(tsv: &str) -> BTreeMap<String, String> {
    let pair = |line: &str| {
        line.split_once('\t')
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    tsv.lines().filter_map(pair).collect()
}

/// The moment all test snapshots are taken.
pub(crate) fn noon() -> Timestamp {
    "2026-11-20T12:00:00Z".parse().unwrap()
}

/// Three members, Primary, Synced, each with every other in its view.
pub(crate) fn healthy_galera() -> Snapshot {
    galera(&[
        fixture!("galera-10.11/healthy-n1-status.tsv"),
        fixture!("galera-10.11/healthy-n2-status.tsv"),
        fixture!("galera-10.11/healthy-n3-status.tsv"),
    ])
}

/// One member per status recorded on n1, n2, n3 (`127.0.0.11` …), all in one view.
pub(crate) fn galera(recorded: &[&str]) -> Snapshot {
    let statuses: Vec<WsrepStatus> = recorded
        .iter()
        .map(|tsv| WsrepStatus::from_variables(&variables(tsv)).unwrap())
        .collect();
    let view: Vec<ViewMember> = (0..)
        .zip(&statuses)
        .filter_map(|(ordinal, status)| view_member(ordinal, status))
        .collect();
    snapshot(
        (0..)
            .zip(statuses)
            .map(|(ordinal, status)| galera_server(ordinal, status, view.clone())),
    )
}

/// A recorded moment of `fixtures/views-10.11`: one member per recorded server, given as `three-n1`; of a member given as
/// `-` the server accepts no connections.
pub(crate) fn moment(servers: [&str; 3]) -> Snapshot {
    let mut seen = snapshot(
        (0..)
            .zip(servers)
            .map(|(ordinal, recorded)| match recorded {
                "-" => server(ordinal),
                _ => {
                    let status =
                        WsrepStatus::from_variables(&variables(&view_fixture(recorded, "status")))
                            .unwrap();
                    let rows = view_fixture(recorded, "members");
                    galera_server(ordinal, status, rows.lines().map(view_row).collect())
                }
            }),
    );
    for (ordinal, _) in (0..).zip(servers).filter(|(_, recorded)| *recorded == "-") {
        let why = Why::NoSql {
            obstacle: Obstacle::NoSocket,
            message: format!("db-{ordinal} takes no connections"),
        };
        seen.members.get_mut(&Ordinal(ordinal)).unwrap().server = Fact::Unknown(why);
    }
    seen
}

/// A network partition in which the minority was bootstrapped with `pc.bootstrap`: two primary components with the same state UUID
/// and view number.
pub(crate) fn split_brain() -> Snapshot {
    moment(["twoprimaries-n1", "twoprimaries-n2", "twoprimaries-n3"])
}

/// db-2 is partitioned from the others and has noticed.
pub(crate) fn cut_off() -> Snapshot {
    moment(["cut-10s-n1", "cut-10s-n2", "cut-10s-n3"])
}

/// Formed again by itself after a crash of all: Primary, Synced, and a zero state UUID.
pub(crate) fn zero_uuid() -> Snapshot {
    moment(["zero-n1", "zero-n2", "zero-n3"])
}

fn view_fixture(recorded: &str, what: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("tests/fixtures/views-10.11/{recorded}-{what}.tsv"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn view_row(row: &str) -> ViewMember {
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

/// db-0 is the primary, db-1 and db-2 replicate from it; everything has arrived.
pub(crate) fn healthy_replication() -> Snapshot {
    snapshot((0..3).map(|ordinal| {
        let mut server = server(ordinal);
        server.gtid = gtids("0-10-3514", "0-10-3514");
        if ordinal == 0 {
            server.gtid.slave_pos = "".parse().unwrap();
            server.replicas_connected = 2;
        } else {
            server.read_only = true;
            server.channels = vec![channel(0, "0-10-3514")];
        }
        server
    }))
}

/// After a failover from db-0 to db-1, which has accepted writes since. db-2 could not follow and
/// still names db-0, which is back and writable. The Service and the journal name db-1.
pub(crate) fn replica_left_behind() -> Snapshot {
    let mut seen = healthy_replication();
    server_of(&mut seen, 0).replicas_connected = 0;

    let promoted = server_of(&mut seen, 1);
    (promoted.read_only, promoted.channels) = (false, Vec::new());
    promoted.gtid = gtids("0-11-3676", "0-10-3514");
    promoted.gtid.binlog_state = "0-10-3514,0-11-3676".parse().unwrap();

    let left_behind = server_of(&mut seen, 2);
    left_behind.gtid = gtids("0-10-3000", "0-10-3000");
    left_behind.channels[0].io = IoThread::No;

    select_for_writers(&mut seen, Some(1));
    seen.objects.recorded_primary = Some(Ordinal(1));
    seen
}

/// Lets the Service `db-primary` select one pod by its name. `None` removes the Service.
pub(crate) fn select_for_writers(seen: &mut Snapshot, ordinal: Option<u32>) {
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("the Services are unknown");
    };
    services.retain(|service| service.name != "db-primary");
    services.extend(ordinal.map(|ordinal| Service {
        name: "db-primary".to_owned(),
        selector: BTreeMap::from([(POD_NAME.to_owned(), Ordinal(ordinal).pod(SET))]),
        ..Service::default()
    }));
}

/// Two replicas of a primary outside of their set.
pub(crate) fn snapshot_of_replicas() -> Snapshot {
    snapshot((0..2).map(|ordinal| {
        let mut from = channel(0, "0-900-3514");
        (from.source_host, from.source_server_id) = ("main.example.org".to_owned(), 900);
        let gtid = gtids("0-900-3514", "0-900-3514");
        Server {
            read_only: true,
            channels: vec![from],
            gtid,
            ..server(ordinal)
        }
    }))
}

/// Three writable servers, each of which replicates from the one before it.
pub(crate) fn in_a_ring() -> Snapshot {
    snapshot((0..3).map(|ordinal| {
        let mut server = server(ordinal);
        server.channels = vec![channel((ordinal + 2) % 3, "0-10-7")];
        server.replicas_connected = 1;
        server
    }))
}

/// One more replica of [`healthy_replication`].
pub(crate) fn replica(ordinal: u32) -> Member {
    let mut server = server(ordinal);
    server.gtid = gtids("0-10-3514", "0-10-3514");
    server.read_only = true;
    server.channels = vec![channel(0, "0-10-3514")];
    member(ordinal, server)
}

/// One server, nothing else.
pub(crate) fn single() -> Snapshot {
    snapshot([server(0)])
}

/// A cluster whose ordinals 0, 1 … are these servers.
pub(crate) fn snapshot(servers: impl IntoIterator<Item = Server>) -> Snapshot {
    let members: BTreeMap<Ordinal, Member> = (0..)
        .zip(servers)
        .map(|(ordinal, server)| (Ordinal(ordinal), member(ordinal, server)))
        .collect();
    let replicas = u32::try_from(members.len()).unwrap();
    let pods = || (0..replicas).map(|ordinal| (Ordinal(ordinal).pod(SET), true));
    Snapshot {
        taken: noon(),
        target: Target {
            namespace: "shop".to_owned(),
            name: SET.to_owned(),
        },
        objects: Objects {
            stateful_set: stateful_set(replicas),
            claims: Fact::Known((0..replicas).map(claim).collect()),
            services: Fact::Known(vec![Service {
                name: SET.to_owned(),
                headless: true,
                selector: labels(),
                publishes_not_ready: true,
                ..Service::default()
            }]),
            endpoint_slices: Fact::Known(vec![EndpointSlice {
                service: SET.to_owned(),
                endpoints: pods().collect(),
                ..EndpointSlice::default()
            }]),
            nodes: Fact::Known((0..replicas).map(node).collect()),
            events: Fact::Known(Vec::new()),
            manager: Manager::StatefulSet,
            undertaking: Fact::Known(Undertaking::default()),
            recorded_primary: None,
            scheduled_backup: None,
        },
        members,
        last_starts: BTreeMap::new(),
        failed_starts: Vec::new(),
        storage: Box::default(),
        outside: Box::default(),
    }
}

/// Removes the report of the server of one ordinal, as if it had not responded in time.
pub(crate) fn silence(seen: &mut Snapshot, ordinal: u32) {
    seen.members.get_mut(&Ordinal(ordinal)).unwrap().server =
        Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
}

/// The report of the server of one ordinal, to change it.
pub(crate) fn server_of(seen: &mut Snapshot, ordinal: u32) -> &mut Server {
    match &mut seen.members.get_mut(&Ordinal(ordinal)).unwrap().server {
        Fact::Known(server) => server,
        Fact::Unknown(why) => panic!("db-{ordinal} did not answer: {why}"),
    }
}

/// The Galera report of the server of one ordinal, to change it.
pub(crate) fn galera_of(seen: &mut Snapshot, ordinal: u32) -> &mut Galera {
    server_of(seen, ordinal).galera.as_mut().unwrap()
}

/// The files of one ordinal, to change them.
pub(crate) fn files_of(seen: &mut Snapshot, ordinal: u32) -> &mut Disk {
    match &mut seen.members.get_mut(&Ordinal(ordinal)).unwrap().files {
        Fact::Known(disk) => disk,
        Fact::Unknown(why) => panic!("the files of db-{ordinal} are unknown: {why}"),
    }
}

/// A running, ready pod with this server in it, and the files that go with it.
pub(crate) fn member(ordinal: u32, server: Server) -> Member {
    let files = disk(server.galera.as_ref());
    Member {
        pod: Some(pod(ordinal)),
        server: Fact::Known(server),
        files: Fact::Known(files),
    }
}

/// The row of a member in every other member's table; `None` for a server without a group.
pub(crate) fn view_member(ordinal: u32, status: &WsrepStatus) -> Option<ViewMember> {
    Some(ViewMember {
        uuid: status.gcomm_uuid?,
        cluster_uuid: status.cluster_state_uuid,
        name: Ordinal(ordinal).pod(SET),
        address: format!("{}:3306", address(ordinal)),
    })
}

/// A Galera member with this status and this members table.
pub(crate) fn galera_server(ordinal: u32, status: WsrepStatus, view: Vec<ViewMember>) -> Server {
    let recorded = variables(fixture!("galera-10.11/healthy-n1-variables.tsv"));
    Server {
        galera: Some(Galera {
            status,
            view,
            cluster_name: "shop".to_owned(),
            node_name: Ordinal(ordinal).pod(SET),
            options: parse_options(&recorded["wsrep_provider_options"]),
            desync: false,
            sst_method: "mariabackup".to_owned(),
            provider: Some("/usr/lib/galera/libgalera_smm.so".to_owned()),
        }),
        ..server(ordinal)
    }
}

/// A writable server that is not a replica.
pub(crate) fn server(ordinal: u32) -> Server {
    Server {
        asked: noon(),
        version: "10.11.19-MariaDB-deb12-log".parse().unwrap(),
        uptime: Duration::from_secs(86_400),
        server_id: 10 + ordinal,
        hostname: Ordinal(ordinal).pod(SET),
        read_only: false,
        binlog: Binlog {
            start: None,
            enabled: true,
            logs_replicated: true,
            basename: Some("/var/lib/mysql/binlog".to_owned()),
            in_innodb: false,
        },
        gtid: gtids(&format!("0-{}-7", 10 + ordinal), ""),
        galera: None,
        channels: Vec::new(),
        replicas_connected: 0,
        replica_hosts: Vec::new(),
        skips_errors: Vec::new(),
        semi_sync_timeout_ms: None,
        semi_sync: Default::default(),
        flush_log_at_commit: 1,
        connections: Connections {
            now: 12,
            limit: 151,
        },
        folders: BTreeMap::new(),
        access: Access::default(),
        folds_names: false,
    }
}

/// Positions of a server whose binary log ends in `logged` and that replicated up to `replicated`.
pub(crate) fn gtids(logged: &str, replicated: &str) -> Gtids {
    Gtids {
        domain: 0,
        strict: true,
        binlog_pos: logged.parse().unwrap(),
        slave_pos: replicated.parse().unwrap(),
        current_pos: logged.parse().unwrap(),
        binlog_state: logged.parse().unwrap(),
    }
}

/// A running channel from the pod of `source`, received up to `position`.
pub(crate) fn channel(source: u32, position: &str) -> Channel {
    Channel {
        name: String::new(),
        source_host: format!("{}.{SET}.shop.svc.cluster.local", Ordinal(source).pod(SET)),
        source_port: 3306,
        source_server_id: 10 + source,
        io: IoThread::Yes,
        sql_running: true,
        io_error: None,
        sql_error: None,
        lag_seconds: Some(0),
        uses_gtid: true,
        gtid_io_pos: position.parse().unwrap(),
        relay_log_applied: true,
        delay_seconds: 0,
        uses_tls: false,
        filters: Vec::new(),
    }
}

/// The files of a running server: of a Galera member with the state files Galera keeps while it runs.
pub(crate) fn disk(galera: Option<&Galera>) -> Disk {
    let me = galera.and_then(|galera| galera.status.gcomm_uuid);
    let grastate = galera.map(|galera| Grastate {
        version: Some("2.1".to_owned()),
        uuid: galera.status.local_state_uuid,
        seqno: None,
        safe_to_bootstrap: Some(galera.status.cluster_size == 1),
    });
    let gvwstate = galera.zip(me).map(|(galera, my_uuid)| Gvwstate {
        my_uuid,
        view_uuid: galera.view.first().map_or(my_uuid, |member| member.uuid),
        view_number: galera.status.conf_id.unwrap_or(3),
        bootstrap: false,
        members: galera.view.iter().map(|member| (member.uuid, 0)).collect(),
    });
    Disk {
        asked: noon(),
        datadir: "/var/lib/mysql".to_owned(),
        initialised: true,
        empty: false,
        grastate: grastate.map_or(StateFile::Absent, StateFile::Parsed),
        gvwstate: gvwstate.map_or(StateFile::Absent, StateFile::Parsed),
        transfer_markers: Vec::new(),
        copying: None,
        upgrade_info: Some("10.11.19-MariaDB".to_owned()),
        space: Space {
            total: 10 << 30,
            used: 2 << 30,
            available: 8 << 30,
        },
        data_bytes: Some(2 << 30),
        mount: None,
        died: false,
        preparing: false,
        killed_at_stop: false,
        unopened: false,
        process: ServerProcess::Running {
            pid: 1,
            state: 'S',
            listening: if me.is_some() {
                vec![3306, 4567]
            } else {
                vec![3306]
            },
        },
        starts_read_only: Some(galera.is_none()),
        bootstrap_switches: Vec::new(),
        certificate: None,
        logged: BTreeMap::new(),
        logs_in_innodb: false,
        follows: false,
    }
}

/// A physical backup of db-1.
pub(crate) fn backup() -> backups::Backup {
    let [namespace, name, pod, server_version] =
        ["shop", "db", "db-1", "10.11.6"].map(str::to_owned);
    let dump = backups::Dump {
        compression: Some(backups::Compression::Gzip),
        size_bytes: 7,
        sha256: Some("ab".to_owned()),
    };
    backups::Backup {
        origin: Some(backups::Origin {
            namespace,
            name,
            pod,
            server_version,
        }),
        gtid: Some("0-100-7".to_owned()),
        ..backups::Backup::new(backups::Method::Physical, noon(), dump)
    }
}
