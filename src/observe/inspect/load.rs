//! Reads the counters of the servers' load.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use api::sql::connection::SqlConnection;
use api::{Api, PodRef};
use diagnose::servers::load::{ClusterLoad, WATCH_TIME};
use model::cluster::load::{LoadCounters, ServerLoad};
use model::cluster::snapshot::Snapshot;
use model::containers::usage::ContainerUsage;
use model::fact::{Fact, Why};
use model::names::Ordinal;

use crate::options::unknown_on_timeout;
use crate::probe::CGROUP_SHELL_FUNCTIONS;
use crate::reading_script::read_with_script;

const COUNTERS_QUERY: &str = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE \
    '^(uptime|innodb_page|innodb_buffer_pool_pages|wsrep_local)'";

/// Reads all servers that respond, and watches them if one is suspect. Nothing else should run in
/// their containers meanwhile.
pub(crate) async fn read_load(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> BTreeMap<Ordinal, Fact<ServerLoad>> {
    let read_all = async |interval: Duration| {
        let limit = limit.saturating_add(interval);
        let reads = snapshot.servers_by_member().map(async |(member, _)| {
            let pod = PodRef::for_member(snapshot, member);
            let read = async { read_server(api, &pod, interval, limit).await.into() };
            (member, unknown_on_timeout(limit, read).await)
        });
        BTreeMap::from_iter(join_all(reads).await)
    };
    let load = read_all(Duration::ZERO).await;
    if ClusterLoad::new(snapshot, &load).is_worth_watching() {
        return read_all(WATCH_TIME).await;
    }
    load
}

async fn read_server(
    api: &Api,
    pod: &PodRef,
    interval: Duration,
    limit: Duration,
) -> Result<ServerLoad, Why> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let first = query_counters(&mut connection).await?;
    let pause = interval.as_secs().to_string();
    let script = (&[CGROUP_SHELL_FUNCTIONS][..], "print_usage_alone");
    let output = read_with_script(api, pod, &[("usage_pause", &pause)], script, limit).await?;
    let last = query_counters(&mut connection).await?;
    connection.close();
    Ok(ServerLoad {
        first,
        last,
        usage: ContainerUsage::parse(&output),
    })
}

async fn query_counters(connection: &mut SqlConnection) -> Result<LoadCounters, Why> {
    let rows = connection.execute(COUNTERS_QUERY).await?;
    let counter = |wanted: &str| {
        let value = rows.iter().find_map(|row| match &row[..] {
            [Some(name), Some(value)] if name.eq_ignore_ascii_case(wanted) => {
                value.parse::<u64>().ok()
            }
            _ => None,
        });
        value.ok_or_else(|| Why::Failed(format!("the server does not report {wanted}")))
    };
    let page = counter("innodb_page_size")?;
    // Only Galera has these.
    let [commits, failures, aborts] = ["commits", "cert_failures", "bf_aborts"]
        .map(|name| counter(&format!("wsrep_local_{name}")).unwrap_or(0));
    Ok(LoadCounters {
        uptime: Duration::from_secs(counter("uptime")?),
        pool_bytes: counter("innodb_buffer_pool_pages_total")? * page,
        free_pool_bytes: counter("innodb_buffer_pool_pages_free")? * page,
        read_bytes: counter("innodb_pages_read")? * page,
        transactions: commits + failures + aborts,
        conflicts: failures + aborts,
    })
}
