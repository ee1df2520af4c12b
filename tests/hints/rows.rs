//! The truth of the world: where each acknowledged row is, and whether the cluster is healthy.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::world::{ClusterEngine, SimCluster, SqlBehavior};

use super::site::Site;
use super::user::Defect;

/// Server id and sequence of the transaction that wrote a row. With Galera, the id is 0.
pub type Row = (u32, u64);

/// The acknowledged rows whose loss the user has not accepted, and the pods that have each.
pub struct Ledger {
    holders: BTreeMap<Row, BTreeSet<u32>>,
    /// The values of `--accept-data-loss` of the current operation.
    accepted: Vec<Loss>,
}

/// One part of the value of `--accept-data-loss`, such as `db-0,db-1:8-10` or `db-2:unread`.
#[derive(Debug)]
struct Loss {
    ordinals: Vec<u32>,
    position: String,
}

impl Loss {
    fn parse(text: &str) -> Self {
        let (pods, position) = text.split_once(':').unwrap_or((text, ""));
        let ordinal = |pod: &str| pod.rsplit('-').next()?.parse().ok();
        Self {
            ordinals: pods.split(',').filter_map(ordinal).collect(),
            position: position.to_owned(),
        }
    }

    fn covers(&self, row: Row, holders: &BTreeSet<u32>) -> bool {
        let numbers: Option<Vec<u64>> = self.position.split('-').map(|n| n.parse().ok()).collect();
        let covers_position = match numbers.as_deref() {
            Some([_domain, server_id, last]) => u64::from(row.0) == *server_id && row.1 <= *last,
            _ => true,
        };
        covers_position && self.ordinals.iter().any(|it| holders.contains(it))
    }
}

impl Ledger {
    pub fn new(site: &Site) -> Self {
        Self {
            holders: holders(site),
            accepted: Vec::new(),
        }
    }

    /// Notes what a new operation may lose, after a check that the statement is true.
    pub fn accept(&mut self, site: &Site, losses: Option<&str>) -> Result<(), Defect> {
        let parts = losses.into_iter().flat_map(|losses| losses.split('+'));
        self.accepted = parts.map(Loss::parse).collect();

        for loss in &self.accepted {
            if !self.is_true(site, loss) {
                return Err(Defect::Untrue(format!("no such loss: {loss:?}")));
            }
        }
        Ok(())
    }

    /// The pods cannot be read, or they have rows or a relay log that another pod lacks.
    fn is_true(&self, site: &Site, loss: &Loss) -> bool {
        site.with_cluster(|cluster| {
            let has_relay_log = |cluster: &mut SimCluster, ordinal: u32| {
                let channel = &cluster.as_replication().server(ordinal).channel;
                channel
                    .as_ref()
                    .is_some_and(|channel| !channel.is_sql_running)
            };
            if loss.position.contains("..") && has_relay_log(cluster, loss.ordinals[0]) {
                return true;
            }

            let has_own_rows = |ordinal: &u32| {
                let mut holders = self.holders.values();
                holders.any(|it| it.contains(ordinal) && it.len() < cluster.members.len())
            };
            let is_unread = |ordinal: &u32| !responds(cluster, *ordinal);

            if loss.position.contains("unread") || loss.position.contains("unknown") {
                loss.ordinals.iter().all(is_unread)
            } else {
                loss.ordinals.iter().any(has_own_rows)
            }
        })
    }

    /// Fails if a row is gone from all volumes although no accepted loss names it.
    pub fn check_rows(&mut self, site: &Site) -> Result<(), Defect> {
        let now = holders(site);
        let is_named = |row: Row, holders| self.accepted.iter().any(|it| it.covers(row, holders));
        let lost: Vec<Row> = (self.holders.iter())
            .filter(|(row, holders)| !now.contains_key(row) && !is_named(**row, holders))
            .map(|(row, _)| *row)
            .collect();

        self.holders = now;
        if lost.is_empty() {
            Ok(())
        } else {
            Err(Defect::RowsLost(lost))
        }
    }

    /// Fails unless every member serves every row, and nothing of an operation is left.
    pub fn check_healthy(&self, site: &Site) -> Result<(), Defect> {
        let untrue = |what: &str| Err(Defect::Untrue(format!("Healthy, but {what}")));
        let mut world = site.world.lock();
        let operation = world
            .config_maps
            .json_value("kubectl-mariadb.db", "current");
        if !operation.is_null() {
            return untrue("an operation is unfinished");
        }

        let cluster = world.cluster("db");
        let wanted: BTreeSet<u32> = (0..cluster.replicas).collect();
        if !self.holders.values().all(|it| it.is_superset(&wanted)) {
            return untrue("a member lacks rows");
        }
        if (cluster.operator.as_ref()).is_some_and(|operator| operator.spec["suspend"] == true) {
            return untrue("the operator is suspended");
        }

        let serves_clients = match &mut cluster.engine {
            ClusterEngine::Galera(galera) => galera.primary_components() == [wanted].into(),
            ClusterEngine::Gtid(replication) => wanted.iter().all(|ordinal| {
                let server = replication.server(*ordinal);
                let is_primary = cluster.client_service_target == Some(*ordinal);
                let replicates = (server.channel.as_ref())
                    .is_some_and(|channel| channel.io_state == "Yes" && channel.is_sql_running);
                server.is_running && server.read_only != is_primary && replicates != is_primary
            }),
        };
        if serves_clients {
            Ok(())
        } else {
            untrue("the roles of the servers are wrong")
        }
    }
}

fn responds(cluster: &SimCluster, ordinal: u32) -> bool {
    cluster.engine.is_running(ordinal) && cluster.members[&ordinal].sql == SqlBehavior::Responds
}

/// The ordinals whose volumes have each row.
fn holders(site: &Site) -> BTreeMap<Row, BTreeSet<u32>> {
    let destroyed = site.surroundings().destroyed_volume;
    let mut holders: BTreeMap<Row, BTreeSet<u32>> = BTreeMap::new();

    site.with_cluster(|cluster| {
        for (ordinal, member) in &cluster.members {
            let rows: Vec<Row> = match &cluster.engine {
                _ if !member.has_claim || destroyed == Some(*ordinal) => continue,
                ClusterEngine::Galera(galera) => {
                    galera.rows(*ordinal).iter().map(|it| (0, *it)).collect()
                }
                ClusterEngine::Gtid(servers) if !servers.has_server(*ordinal) => continue,
                ClusterEngine::Gtid(servers) => servers.rows(*ordinal).iter().copied().collect(),
            };
            for row in rows {
                holders.entry(row).or_default().insert(*ordinal);
            }
        }
    });
    holders
}
