//! Reads the volumes of other StatefulSets that have members of the same Galera cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::names::Target;
use crate::model::outside::OutsideVolume;
use crate::model::snapshot::Snapshot;
use crate::observe::ObserveOptions;

use super::executor::StepExecutor;
use super::grastate::{GrastateOptions, elect_within_stateful_set};
use super::helper::HelperRunner;
use super::{Consent, RunMode};

/// The time limit for optional objects. These StatefulSets have no pods to query.
const OBJECT_TIMEOUT: Duration = Duration::from_secs(10);

impl StepExecutor<'_> {
    /// Returns a result for each member of `targets`, also for those that could not be read.
    pub(super) async fn read_outside_volumes(
        &self,
        snapshot: &Snapshot,
        targets: &[Target],
    ) -> BTreeMap<String, OutsideVolume> {
        let options = GrastateOptions {
            name: None,
            depth: ObserveOptions {
                should_exec: true,
                pod_timeout: OBJECT_TIMEOUT,
                clock: self.clock,
            },
            should_recover: true,
            mode: RunMode::Execute,
        };

        let mut volumes = BTreeMap::new();
        for set in &snapshot.outside_members.other_sets {
            let target = &set.snapshot.target;
            if !targets.contains(target) {
                continue;
            }

            // The user has confirmed the helper pods with the plan.
            let helpers =
                HelperRunner::new(self.api, &target.namespace, self.clock, self.check_interval);
            let reading =
                elect_within_stateful_set(self.api, target, options, &helpers, async |_| {
                    Consent::Given
                });
            let report = Box::pin(reading).await;
            helpers.remove_all().await;

            for ordinal in set.snapshot.members.keys() {
                let volume = match &report {
                    Ok(report) => report.outside_volume(*ordinal),
                    Err(failure) => OutsideVolume::PositionUnknown(failure.message.clone()),
                };
                volumes.insert(set.member_name(*ordinal, &snapshot.target), volume);
            }
        }
        volumes
    }
}
