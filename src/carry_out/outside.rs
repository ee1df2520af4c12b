//! Reads the volumes of other StatefulSets that have members of the same Galera cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::names::Target;
use crate::model::outside::OutsideVolume;
use crate::model::snapshot::Snapshot;
use crate::observe::Depth;

use super::act::Hands;
use super::grastate::{Options, read_stateful_set};
use super::helper::Helpers;
use super::{Consent, Mode};

/// The time limit for optional objects. These StatefulSets have no pods to query.
const OBJECT_TIMEOUT: Duration = Duration::from_secs(10);

impl Hands<'_> {
    /// Returns a result for each member of `targets`, also for those that could not be read.
    pub(super) async fn read_outside_volumes(
        &self,
        snapshot: &Snapshot,
        targets: &[Target],
    ) -> BTreeMap<String, OutsideVolume> {
        let options = Options {
            name: None,
            depth: Depth {
                exec: true,
                pod_timeout: OBJECT_TIMEOUT,
                clock: self.clock,
            },
            recover: true,
            mode: Mode::Do,
        };

        let mut volumes = BTreeMap::new();
        for set in &snapshot.outside.sets {
            let target = &set.snapshot.target;
            if !targets.contains(target) {
                continue;
            }

            // The user has confirmed the helper pods with the plan.
            let helpers = Helpers::new(self.api, &target.namespace, self.clock, self.check);
            let reading = read_stateful_set(self.api, target, options, &helpers, async |_| {
                Consent::Given
            });
            let report = Box::pin(reading).await;
            helpers.remove_all().await;

            for ordinal in set.snapshot.members.keys() {
                let volume = match &report {
                    Ok(report) => report.outside_volume(*ordinal),
                    Err(failure) => OutsideVolume::Unread(failure.message.clone()),
                };
                volumes.insert(set.member_name(*ordinal, &snapshot.target), volume);
            }
        }
        volumes
    }
}
