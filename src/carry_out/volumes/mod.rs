//! Reads volumes that no pod mounts (safety C), and expands PVCs.

pub mod list;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use crate::api::Api;
use crate::api::writes::{Denied, Resource, patch};
use crate::decide::helper::{HelperPlan, Template, inspections_of};
use crate::decide::operation::learned::Learned;
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::observe;

use super::act::Hands;
use super::helper::Helpers;

/// The time limit for finding the nodes of the volumes. Without them, a helper pod for a dead node is waited for in vain.
const NODES_LIMIT: Duration = Duration::from_secs(3);

impl Hands<'_> {
    pub(super) async fn read_volumes(
        &self,
        seen: &Snapshot,
        ordinals: &[Ordinal],
        dry_run: bool,
    ) -> Result<Learned, Denied> {
        let set = &seen.objects.stateful_set;
        let plan = readers(self.api, seen, self.template(set), ordinals).await;
        let pods = match self.helpers(set, &plan.helpers, dry_run).await {
            Ok(Some(pods)) => pods,
            // `get jobs` is optional here: without it, the Jobs of an earlier run are not waited for.
            Err(Denied::Forbidden(_)) if !dry_run => {
                Helpers::new(self.api, &set.namespace, self.clock, self.check)
            }
            other => return other.map(|_| Learned::default()),
        };
        Ok(Learned {
            volumes: read(&pods, plan).await,
            left: pods.remove_all().await,
            ..Learned::default()
        })
    }

    /// No change by another client is overwritten (safety E4).
    pub(super) async fn expand(
        &self,
        namespace: &str,
        (name, uid): (&str, &str),
        (from, to): (&str, &str),
        dry_run: bool,
    ) -> Result<(), Denied> {
        let path = "/spec/resources/requests/storage";
        let operations = json!([
            {"op": "test", "path": "/metadata/uid", "value": uid},
            {"op": "test", "path": path, "value": from},
            {"op": "replace", "path": path, "value": to},
        ]);
        patch(
            self.api,
            Resource::Claims,
            namespace,
            name,
            &operations,
            dry_run,
        )
        .await
        .map(drop)
    }
}

async fn readers(
    api: &Api,
    seen: &Snapshot,
    template: Template<'_>,
    ordinals: &[Ordinal],
) -> HelperPlan {
    let homes = Box::pin(observe::homes(
        api,
        seen,
        ordinals.iter().copied(),
        NODES_LIMIT,
    ))
    .await;
    inspections_of(seen, template, ordinals, &homes)
}

/// The files of every ordinal of the plan, or why they are unknown.
async fn read(pods: &Helpers<'_>, plan: HelperPlan) -> BTreeMap<Ordinal, Fact<Disk>> {
    let mut files = Box::pin(pods.inspect(&plan.helpers)).await;
    files.extend(
        plan.impossible
            .into_iter()
            .map(|(ordinal, why)| (ordinal, Fact::Unknown(Why::NotRunning(why)))),
    );
    files
}
