//! Looks for the volumes of deleted PVCs. That takes a list of all PersistentVolumes, so it is
//! done only if a PVC is missing or new.

use std::time::Duration;

use tokio::time::Instant;

use api::lookup::volumes::list_reserved_volumes;
use api::objects::ByNamespace;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::report::command::Verb;
use diagnose::verdict::replaced_volumes::{check_replaced_volumes, new_claims};
use diagnose::volumes::missing_claims::missing_claims;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::volumes::claims::ReservedVolume;
use sql::dump::inventory::is_user_database;

use crate::options::unknown_on_timeout;

const MAX_LIST_AGE: Duration = Duration::from_secs(30);

/// Keeps the list for the next views of a watch.
#[derive(Default)]
pub struct ReservedVolumeLookup(Option<VolumeList>);

struct VolumeList {
    listed_at: Instant,
    /// Each change of these PVCs may release a volume.
    claim_uids: Vec<String>,
    volumes: Fact<ByNamespace<ReservedVolume>>,
}

impl ReservedVolumeLookup {
    pub async fn add_to(&mut self, api: &Api, clusters: &mut [Snapshot], limit: Duration) {
        let mut clusters = Vec::from_iter(clusters);
        clusters.retain(|it| !missing_claims(it).is_empty() || new_claims(it).is_some());
        if clusters.is_empty() {
            return;
        }

        let claims = clusters.iter().flat_map(|it| it.known_claims());
        let claim_uids = Vec::from_iter(claims.map(|it| it.uid.clone()));
        let list = match self.0.take() {
            Some(list)
                if list.claim_uids == claim_uids && list.listed_at.elapsed() < MAX_LIST_AGE =>
            {
                list
            }
            _ => VolumeList {
                volumes: Box::pin(unknown_on_timeout(limit, list_reserved_volumes(api))).await,
                listed_at: Instant::now(),
                claim_uids,
            },
        };
        for snapshot in clusters {
            let own = list.volumes.required().map(|it| {
                it.get(&snapshot.target.namespace)
                    .cloned()
                    .unwrap_or_default()
            });
            snapshot.storage.reserved_volumes = own.into();
            Box::pin(add_present_contents(api, snapshot, limit)).await;
        }
        self.0 = Some(list);
    }
}

pub async fn add_reserved_volumes(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    ReservedVolumeLookup::default()
        .add_to(api, std::slice::from_mut(snapshot), limit)
        .await;
}

/// Asks whether the present volumes have anything that a backup would save.
async fn add_present_contents(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let member = check_replaced_volumes(snapshot)
        .filter(|it| {
            it.next_commands
                .iter()
                .any(|it| it.verb() == Some(Verb::CreateBackup))
        })
        .and_then(|_| snapshot.servers_by_member().next());
    let Some(pod) = member.map(|it| PodRef::for_member(snapshot, it.0)) else {
        return;
    };
    let reading = async {
        let mut connection = SqlConnection::open_read_only(api, &pod).await?;
        let rows = connection.execute("SHOW DATABASES").await;
        connection.close();
        Ok::<_, ChangeFailure>(
            rows?
                .into_iter()
                .flatten()
                .flatten()
                .any(|it| is_user_database(&it)),
        )
    };
    snapshot.storage.has_user_database =
        unknown_on_timeout(limit, async { reading.await.map_err(Why::from).into() }).await;
}
