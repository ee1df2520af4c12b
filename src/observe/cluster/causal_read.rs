//! Rules out a network partition that Galera has not noticed yet (safety G1).
//!
//! A causal read returns only after every member of the view has acknowledged a message that is at
//! most a second old (`evs.causal_keepalive_period`).

use std::collections::BTreeSet;
use std::time::Duration;

use api::sql::connection::SqlConnection;
use api::{Api, PodRef};
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;

/// It also waits for the member to apply its queue, which flow control keeps short.
const TIME_LIMIT: Duration = Duration::from_secs(2);
const VIEW_QUERY: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS \
    WHERE VARIABLE_NAME = 'wsrep_cluster_conf_id'";

/// Whether all servers of `snapshot` are in one Galera view, whose members still reach each other.
/// `false` if that is not proven, or if waiting for `delay` would prove it sooner.
pub async fn is_view_intact(api: &Api, snapshot: &Snapshot, delay: Duration) -> bool {
    let views: BTreeSet<Option<u64>> = (snapshot.servers())
        .map(|server| {
            let status = &server.galera.as_ref()?.status;
            status.conf_id.filter(|_| status.is_primary())
        })
        .collect();
    let components = GaleraComponents::from_snapshot(snapshot);
    let (Some((member, _)), Some(Some(view)), 1, 1, true) = (
        snapshot.servers_by_member().next(),
        views.first(),
        views.len(),
        components.primary_components().count(),
        delay > TIME_LIMIT,
    ) else {
        return false;
    };

    let reading = async {
        let pod = PodRef::for_member(snapshot, member);
        let mut connection = SqlConnection::open_read_only(api, &pod).await.ok()?;
        connection
            .execute("SET SESSION wsrep_sync_wait = 1")
            .await
            .ok()?;
        let rows = connection.execute(VIEW_QUERY).await;
        connection.close();
        rows.ok()?.pop()?.pop()??.parse::<u64>().ok()
    };
    tokio::time::timeout(TIME_LIMIT, Box::pin(reading)).await == Ok(Some(*view))
}
