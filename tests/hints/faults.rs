//! The states from which a session begins: a healthy cluster, faults, and clients that write.

use serde_json::json;

use crate::support::world::{ClusterEngine, NodeState, SimCluster, SqlBehavior};

use super::site::{BAD_SETTING_LOG, NODES, Obstacle, ObstacleKind, Site};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Galera,
    Replication,
    Single,
    OperatorGalera,
    OperatorReplication,
}

/// Most faults hit one member, which the scenario chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Obstacle(ObstacleKind),
    /// The same on the server that clients write to, which has rows that no replica has received.
    OnPrimary(ObstacleKind),
    HungServer,
    HungPrimary,
    FullVolume,
    ScaledToZero,
    /// A command of the plugin that has run to its end.
    Completed(&'static str),
    /// One that was killed in the middle.
    Interrupted(&'static str),

    /// All Galera members are killed, one of them earlier than the others.
    Outage,
    /// All but one are killed.
    QuorumLost,
    SplitBrain,
    /// The server runs, but has left the group for good.
    Disconnected,
    ForcedBootstrapLeft,

    StoppedReplica,
    DuplicateKey,
    ErrantReplica,
    WritableReplica,
    DetachedReplica,
    ReadOnlyPrimary,
    ServiceToReplica,
    /// After a promotion by hand, the old primary is back, writable, and has rows of its own.
    TwoWritable,
    /// After a promotion by hand, one replica still replicates from the read-only old primary.
    LeftOnOldPrimary,
}

const UPGRADE: &str = "upgrade db --image mariadb:11.8.7";

impl Shape {
    const ALL: [Self; 5] = [
        Self::Galera,
        Self::Replication,
        Self::Single,
        Self::OperatorGalera,
        Self::OperatorReplication,
    ];

    const fn faults(self) -> &'static [Fault] {
        use Fault::*;
        use ObstacleKind::*;

        match self {
            Self::Galera => &[
                Obstacle(BackOff),
                Obstacle(BadSetting),
                Obstacle(NodeReboots),
                Obstacle(NodeDestroyed),
                Obstacle(NetworkPartition),
                HungServer,
                FullVolume,
                ScaledToZero,
                Outage,
                QuorumLost,
                SplitBrain,
                Disconnected,
                Completed("stop db"),
                Completed("upgrade db --image mariadb:11.8.7 --partition 2"),
                Interrupted("stop db"),
                Interrupted("restart db"),
                Interrupted("scale db --replicas 4"),
                Interrupted("galera recover db"),
                Interrupted(UPGRADE),
            ],
            Self::Replication => &[
                Obstacle(BackOff),
                Obstacle(NodeDestroyed),
                Obstacle(ReplicaLag),
                OnPrimary(BackOff),
                OnPrimary(BadSetting),
                OnPrimary(NodeReboots),
                OnPrimary(NodeDestroyed),
                HungServer,
                HungPrimary,
                ScaledToZero,
                StoppedReplica,
                DuplicateKey,
                ErrantReplica,
                WritableReplica,
                DetachedReplica,
                ReadOnlyPrimary,
                ServiceToReplica,
                TwoWritable,
                LeftOnOldPrimary,
                Interrupted("switchover db"),
                Interrupted("failover db"),
                Interrupted("rebuild db-2"),
                Interrupted("restart db"),
            ],
            Self::Single => &[
                OnPrimary(BadSetting),
                OnPrimary(NodeReboots),
                HungPrimary,
                FullVolume,
                ScaledToZero,
                ReadOnlyPrimary,
                Interrupted("restart db"),
            ],
            Self::OperatorGalera => &[
                Obstacle(BackOff),
                Outage,
                Disconnected,
                ForcedBootstrapLeft,
                Completed("suspend db"),
                Interrupted("stop db"),
                Interrupted("galera recover db"),
            ],
            Self::OperatorReplication => &[
                OnPrimary(BackOff),
                StoppedReplica,
                ErrantReplica,
                ReadOnlyPrimary,
                Completed("suspend db"),
            ],
        }
    }

    fn healthy_cluster(self, is_ordered: bool) -> SimCluster {
        let galera = || SimCluster::galera("shop", "db", 3);
        let replication = |members| SimCluster::replication("shop", "db", members);

        match self {
            Self::Galera => galera().with_controller(is_ordered),
            Self::Replication => replication(3).with_controller(is_ordered).with_primary(0),
            Self::Single => {
                let mut cluster = replication(1).with_controller(is_ordered);
                cluster.member(0).starts_read_only = Some(false);
                cluster
            }
            Self::OperatorGalera => galera().with_controller(false).with_active_operator(),
            Self::OperatorReplication => {
                replication(3).with_controller(false).with_active_operator()
            }
        }
    }
}

/// A fault with its random choices.
#[derive(Clone, Copy, Debug)]
struct Event {
    fault: Fault,
    ordinal: u32,
    /// The number of changes after which an interrupted command is killed.
    changes: usize,
}

#[derive(Debug)]
pub struct Scenario {
    shape: Shape,
    is_ordered: bool,
    events: Vec<Event>,
}

/// SplitMix64: the same seed gives the same scenario with every version of every dependency.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).unwrap()
    }
}

fn single_faults() -> Vec<(Shape, Fault)> {
    let of_shape = |shape: Shape| shape.faults().iter().map(move |fault| (shape, *fault));
    Shape::ALL.into_iter().flat_map(of_shape).collect()
}

impl Scenario {
    /// The seeds below this number are each fault alone, on each shape that has it.
    pub fn single_fault_count() -> u64 {
        single_faults().len() as u64
    }

    /// Each single fault of a cluster, while a canary of the next series is held.
    pub fn with_held_canary() -> Vec<Self> {
        let canary = (
            Fault::Completed("upgrade db --image mariadb:12.3.3 --partition 2"),
            0,
        );
        let mut faults = single_faults();
        faults.retain(|(shape, fault)| {
            // A stopped Galera volume of the model world does not tell its series.
            (*shape, *fault) != (Shape::Galera, Fault::ScaledToZero)
                && matches!(shape, Shape::Galera | Shape::Replication)
                && !matches!(fault, Fault::Completed(_) | Fault::Interrupted(_))
        });
        faults
            .into_iter()
            .map(|(shape, fault)| Self::of(shape, &[canary, (fault, 1)]))
            .collect()
    }

    /// These faults in this order, each on the given ordinal.
    pub fn of(shape: Shape, faults: &[(Fault, u32)]) -> Self {
        let event = |&(fault, ordinal)| Event {
            fault,
            ordinal,
            changes: 7,
        };
        Self {
            shape,
            is_ordered: true,
            events: faults.iter().map(event).collect(),
        }
    }

    pub fn generate(seed: u64) -> Self {
        let mut random = Random(seed);
        let singles = single_faults();
        let (shape, faults) = match singles.get(usize::try_from(seed).unwrap()) {
            Some((shape, fault)) => (*shape, vec![*fault]),
            None => {
                let (shape, _) = singles[random.below(singles.len())];
                let all = shape.faults();
                let count = 2 + random.below(2);
                let faults = (0..count).map(|_| all[random.below(all.len())]);
                (shape, faults.collect())
            }
        };

        let mut event = |fault| Event {
            fault,
            ordinal: u32::try_from(random.below(3)).unwrap(),
            changes: 3 + random.below(10),
        };
        Self {
            shape,
            events: faults.into_iter().map(&mut event).collect(),
            is_ordered: random.below(2) == 0,
        }
    }

    pub async fn build(&self) -> Site {
        let site = Site::new(self.shape.healthy_cluster(self.is_ordered)).await;
        site.with_cluster(write_as_clients);

        for event in &self.events {
            inject(&site, *event).await;
            site.let_time_pass();
            site.with_cluster(write_as_clients);
        }
        site
    }
}

/// Three rows wherever clients can write.
fn write_as_clients(cluster: &mut SimCluster) {
    match &mut cluster.engine {
        ClusterEngine::Galera(galera) => {
            for component in galera.primary_components() {
                galera.write(*component.first().unwrap(), 3);
            }
        }
        ClusterEngine::Gtid(replication) => {
            let selected = cluster.client_service_target.unwrap();
            let responds = cluster.members[&selected].sql == SqlBehavior::Responds;
            if responds
                && replication.is_running(selected)
                && !replication.server(selected).read_only
            {
                replication.write(selected, 3);
            }
        }
    }
}

/// A fault that the present state rules out, such as the crash of a server that is down, is
/// skipped.
async fn inject(site: &Site, event: Event) {
    let primary = site.with_cluster(|cluster| cluster.client_service_target.unwrap_or(0));
    let ordinal = site.with_cluster(|cluster| match (&cluster.engine, event.fault) {
        (_, Fault::OnPrimary(_) | Fault::HungPrimary | Fault::ReadOnlyPrimary) => primary,
        (ClusterEngine::Gtid(_), _) if cluster.members.len() == 1 => primary,
        (ClusterEngine::Gtid(_), _) if event.ordinal == primary => (primary + 1) % 3,
        _ => event.ordinal,
    });

    match event.fault {
        Fault::Completed(command) => site.run_plugin_earlier(command, None).await,
        Fault::Interrupted(command) => {
            if command.starts_with("galera recover") {
                change_running(site, ordinal, Fault::Outage);
            } else if command.starts_with("failover") {
                add_obstacle(site, ObstacleKind::BackOff, primary);
            }
            site.let_time_pass();
            site.run_plugin_earlier(command, Some(event.changes)).await;
        }
        Fault::Obstacle(kind) | Fault::OnPrimary(kind) => add_obstacle(site, kind, ordinal),
        fault => change_running(site, ordinal, fault),
    }
}

/// Whether the member runs in a pod of the StatefulSet, and no earlier fault has hit it.
fn is_untouched(site: &Site, ordinal: u32) -> bool {
    let obstacles = site.surroundings().obstacles.clone();
    let runs = site.with_cluster(|cluster| {
        let is_bootstrapping = cluster.bootstrap_pod().is_some();
        !is_bootstrapping
            && cluster.engine.is_running(ordinal)
            && cluster.member(ordinal).sql == SqlBehavior::Responds
    });
    runs && obstacles.iter().all(|obstacle| obstacle.ordinal != ordinal)
}

fn add_obstacle(site: &Site, kind: ObstacleKind, ordinal: u32) {
    let obstacle = Obstacle { kind, ordinal };
    // The world has room for one failed node and one network partition.
    let is_second = site.surroundings().obstacles.iter().any(|other| {
        (other.failed_node().is_some() && obstacle.failed_node().is_some())
            || (other.kind == kind && kind == ObstacleKind::NetworkPartition)
    });
    if is_second || !is_untouched(site, ordinal) {
        return;
    }

    let mut surroundings = site.surroundings();
    let mut world = site.world.lock();
    let cluster = world.cluster("db");
    if cluster.client_service_target == Some(ordinal) {
        write_without_replicas(cluster, ordinal);
    }
    match kind {
        ObstacleKind::BackOff => cluster.crash_loop(ordinal),
        ObstacleKind::BadSetting => {
            cluster.crash_loop(ordinal);
            cluster.member(ordinal).log = BAD_SETTING_LOG;
        }
        ObstacleKind::NodeReboots | ObstacleKind::NodeDestroyed => {
            cluster.engine.kill(ordinal);
            cluster.controller.unschedulable_ordinal = Some(ordinal);
            world.helpers.unreadable_volumes.insert(ordinal);
            let node = NODES[ordinal as usize].to_owned();
            world.nodes.insert(node, NodeState::Unresponsive);
        }
        ObstacleKind::NetworkPartition => cluster.as_galera().partition_network(&[&[], &[ordinal]]),
        ObstacleKind::ReplicaLag => match &mut cluster.as_replication().server(ordinal).channel {
            Some(channel) if channel.lag_seconds.is_some() => channel.lag_seconds = Some(300),
            _ => return,
        },
    }

    if kind == ObstacleKind::NodeDestroyed {
        surroundings.destroyed_volume = Some(ordinal);
    }
    surroundings.obstacles.push(obstacle);
}

/// Two rows that the primary acknowledges, and that have not reached any replica yet.
fn write_without_replicas(cluster: &mut SimCluster, primary: u32) {
    let ordinals: Vec<u32> = cluster.members.keys().copied().collect();
    let replication = cluster.as_replication();
    if replication.server(primary).read_only {
        return;
    }

    for ordinal in ordinals {
        let channel = replication.server(ordinal).channel.as_mut();
        if let Some(channel) = channel.filter(|channel| channel.io_state == "Yes") {
            channel.io_state = "Connecting";
        }
    }
    replication.write(primary, 2);
}

fn change_running(site: &Site, ordinal: u32, fault: Fault) {
    if !is_untouched(site, ordinal) {
        return;
    }
    let others: Vec<u32> = site
        .with_cluster(|cluster| cluster.members.keys().copied().collect::<Vec<_>>())
        .into_iter()
        .filter(|other| *other != ordinal && is_untouched(site, *other))
        .collect();

    site.with_cluster(|cluster| match fault {
        Fault::HungServer | Fault::HungPrimary => {
            cluster.member(ordinal).sql = SqlBehavior::Unresponsive;
        }
        Fault::FullVolume => cluster.member(ordinal).used_percent = 96,
        Fault::ScaledToZero => cluster.scale_from_outside(0),
        _ if matches!(cluster.engine, ClusterEngine::Galera(_)) => {
            break_galera(cluster, fault, ordinal, &others);
        }
        _ => break_replication(cluster, fault, ordinal, &others),
    });

    let killed = match fault {
        Fault::Outage => [vec![ordinal], others].concat(),
        Fault::QuorumLost => others,
        _ => Vec::new(),
    };
    for ordinal in killed {
        let kind = ObstacleKind::BackOff;
        site.surroundings()
            .obstacles
            .push(Obstacle { kind, ordinal });
    }
}

fn break_galera(cluster: &mut SimCluster, fault: Fault, ordinal: u32, others: &[u32]) {
    let kill_others = |cluster: &mut SimCluster| {
        cluster.as_galera().kill(others);
        others.iter().for_each(|other| cluster.crash_loop(*other));
    };

    match fault {
        Fault::Outage => {
            cluster.crash_loop(ordinal);
            write_as_clients(cluster);
            kill_others(cluster);
        }
        Fault::QuorumLost => kill_others(cluster),
        Fault::SplitBrain
            if others.len() == 2 && cluster.as_galera().primary_components().len() == 1 =>
        {
            cluster.as_galera().partition_network(&[others, &[ordinal]]);
            cluster.as_galera().pc_bootstrap(ordinal);
            cluster.as_galera().heal_network();
        }
        Fault::Disconnected => cluster.as_galera().disconnect(ordinal),
        Fault::ForcedBootstrapLeft => cluster.edit_operator_spec(|spec| {
            let pod = format!("db-{ordinal}");
            spec["galera"]["recovery"]["forceClusterBootstrapInPod"] = json!(pod);
        }),
        _ => {}
    }
}

fn break_replication(cluster: &mut SimCluster, fault: Fault, ordinal: u32, others: &[u32]) {
    let replication = cluster.as_replication();
    if fault == Fault::ReadOnlyPrimary {
        replication.server(ordinal).read_only = true;
        return;
    }
    let channel = replication.server(ordinal).channel.as_mut();
    let Some(channel) =
        channel.filter(|channel| channel.io_state == "Yes" && channel.is_sql_running)
    else {
        return;
    };

    let old_primary = channel.source;
    match fault {
        Fault::StoppedReplica => {
            let _ = replication.execute_admin_statement(ordinal, "STOP SLAVE", |_| None);
        }
        Fault::DuplicateKey => channel.stop_applying(1062, "Duplicate entry '7' for key 'PRIMARY'"),
        Fault::ErrantReplica => {
            channel.stop_applying(1950, "An attempt was made to binlog a GTID out of order");
            replication.write(ordinal, 2);
        }
        Fault::WritableReplica => replication.server(ordinal).read_only = false,
        Fault::DetachedReplica => replication.server(ordinal).channel = None,
        Fault::ServiceToReplica => cluster.client_service_target = Some(ordinal),
        Fault::TwoWritable | Fault::LeftOnOldPrimary if others.len() == 2 => {
            let promoted = replication.server(ordinal);
            (promoted.channel, promoted.read_only) = (None, false);

            let third = 3 - ordinal - old_primary;
            if fault == Fault::TwoWritable {
                if let Some(channel) = &mut replication.server(third).channel {
                    (channel.source, channel.host) = (ordinal, None);
                }
                replication.write(old_primary, 2);
            } else {
                replication.server(old_primary).read_only = true;
            }
            cluster.client_service_target = Some(ordinal);
        }
        _ => {}
    }
}
