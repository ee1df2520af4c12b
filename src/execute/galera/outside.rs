//! Reads the volumes of other StatefulSets that have members of the same Galera cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use model::cluster::outside::ExternalMemberVolume;
use model::cluster::snapshot::Snapshot;
use model::names::Target;
use observe::ObserveOptions;

use super::grastate::{GrastateOptions, elect_within_stateful_set, volume_state_of_member};
use crate::executor::StepExecutor;
use crate::helper::HelperRunner;
use crate::{Consent, RunMode};

/// The time limit for reading optional Kubernetes objects of the other StatefulSets of a Galera
/// cluster. Those StatefulSets have no pods, so no servers are queried.
const OBJECT_READ_TIMEOUT: Duration = Duration::from_secs(10);

impl StepExecutor<'_> {
    /// Reads the Galera state from the volumes of `targets`, which are other StatefulSets of the
    /// same Galera cluster. Every member gets an entry, even if its volume could not be read.
    pub(crate) async fn read_volumes_of_other_stateful_sets(
        &self,
        snapshot: &Snapshot,
        targets: &[Target],
    ) -> BTreeMap<String, ExternalMemberVolume> {
        let options = GrastateOptions {
            name: None,
            observe_options: ObserveOptions::new(OBJECT_READ_TIMEOUT, self.clock),
            should_recover_positions: true,
            mode: RunMode::Execute,
        };

        let mut volumes = BTreeMap::new();
        for set in &snapshot.members_outside_stateful_set.other_stateful_sets {
            let target = &set.snapshot.target;
            if !targets.contains(target) {
                continue;
            }

            // The user has confirmed the helper pods with the plan.
            let helpers =
                HelperRunner::new(self.api, &target.namespace, self.clock, self.poll_interval);
            let reading =
                elect_within_stateful_set(self.api, target, options, &helpers, async |_| {
                    Consent::Given
                });
            let report = Box::pin(reading).await;
            helpers.remove_all_jobs().await;

            for ordinal in set.snapshot.members.keys() {
                let volume = match &report {
                    Ok(report) => volume_state_of_member(report, *ordinal),
                    Err(failure) => ExternalMemberVolume::PositionUnknown(failure.message.clone()),
                };
                volumes.insert(set.member_name(*ordinal, &snapshot.target), volume);
            }
        }
        volumes
    }
}
