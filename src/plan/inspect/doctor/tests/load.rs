use model::cluster::load::ServerLoad;
use model::containers::usage::{ContainerUsage, Millicores};
use model::kubernetes::ContainerState;

use super::*;

impl Cluster {
    /// The load of a server that was watched for 5 s, at the end of `uptime`.
    fn load(&mut self, member: u32, uptime: u64) -> &mut ServerLoad {
        let load = known(self.facts.load.get_mut(&Ordinal::new(member)).unwrap());
        load.first.uptime = Duration::from_secs(uptime - 5);
        load.last.uptime = Duration::from_secs(uptime);
        load
    }

    /// All in seconds. The container has prepared the database for a minute, and was throttled.
    fn throttle(&mut self, uptime: u64, earlier: u64, while_watched: u64) {
        let since = Some(self.snapshot.taken_at - Duration::from_secs(uptime + 60));
        let pod = self.pod(0);
        pod.containers[0].state = ContainerState::Running { since };
        pod.cpu_limits.insert("mariadb".to_owned(), Millicores(150));
        let mut usage = ContainerUsage::default();
        usage.first.throttled_time = Duration::from_secs(60 + earlier);
        usage.last.throttled_time = Duration::from_secs(60 + earlier + while_watched);
        usage.last.node_uptime = Duration::from_secs(5);
        self.load(0, uptime).usage = Some(usage);
    }

    /// In GiB, into a pool of one.
    fn read(&mut self, earlier: u64, while_watched: u64) {
        let load = self.load(0, 86_400);
        load.last.pool_bytes = 1 << 30;
        load.first.read_bytes = earlier << 30;
        load.last.read_bytes = (earlier + while_watched) << 30;
    }

    fn conflict(&mut self, writers: u32, each: u64) {
        for member in 0..writers {
            let load = self.load(member, 600);
            (load.last.transactions, load.last.conflicts) = (500, each);
        }
    }
}

pub(super) fn cases() -> Vec<Case> {
    let (cpu, pool, conflicts) = (
        &rules::CPU_THROTTLED,
        &rules::BUFFER_POOL_SMALL,
        &rules::WRITE_CONFLICTS,
    );
    let galera = Cluster::galera;
    vec![
        (
            cpu,
            galera,
            |db| db.throttle(45, 30, 4),
            |db| db.throttle(45, 30, 0),
        ),
        (
            cpu,
            galera,
            |db| db.throttle(86_400, 900, 4),
            |db| db.throttle(86_400, 60, 5),
        ),
        (
            cpu,
            galera,
            |db| db.throttle(3600, 2000, 0),
            |db| db.throttle(20, 5, 5),
        ),
        (pool, galera, |db| db.read(50, 1), |db| db.read(50, 0)),
        (pool, galera, |db| db.read(2000, 0), |db| db.read(3, 1)),
        (
            conflicts,
            galera,
            |db| db.conflict(3, 40),
            |db| db.conflict(1, 40),
        ),
        (
            conflicts,
            galera,
            |db| db.conflict(2, 10),
            |db| db.conflict(3, 2),
        ),
    ]
}

#[test]
fn a_larger_pool_gets_its_memory_first() {
    let mut cluster = Cluster::galera();
    cluster.read(50, 1);
    let commands = commands(&cluster.find(&rules::BUFFER_POOL_SMALL).unwrap());
    assert_eq!(
        commands,
        [
            "scale db --memory 2816Mi",
            "config set db innodb_buffer_pool_size=2048M"
        ]
    );
}
