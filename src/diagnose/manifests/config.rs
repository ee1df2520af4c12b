//! The settings of servers: where they are declared, whether they are in effect, and how they change.

mod arguments;
pub mod change;
mod declarations;
pub mod donors;
mod edits;
mod mounts;
pub mod report;
#[cfg(test)]
mod tests;
pub mod values;
pub mod wishes;

use std::collections::BTreeMap;

use model::cluster::settings::{ConfigSources, ServerSettings};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::names::Ordinal;

use declarations::MemberConfig;

/// The configuration of each member whose settings were read.
pub struct ClusterConfig<'a> {
    snapshot: &'a Snapshot,
    members: BTreeMap<Ordinal, MemberConfig<'a>>,
}

impl<'a> ClusterConfig<'a> {
    /// `sources` are by the name of the workload. Without them, only the files in the pods count.
    #[must_use]
    pub fn new(
        snapshot: &'a Snapshot,
        settings: &'a BTreeMap<Ordinal, Fact<ServerSettings>>,
        sources: Option<&'a BTreeMap<String, ConfigSources>>,
    ) -> Self {
        let members = settings.iter().filter_map(|(member, settings)| {
            let sources = sources.and_then(|all| all.get(&snapshot.workload_of(*member).name));
            let config = MemberConfig::new(snapshot, *member, settings.known()?, sources);
            Some((*member, config))
        });
        Self {
            snapshot,
            members: members.collect(),
        }
    }
}

/// Whether Reloader restarts the pods of a workload when one of their ConfigMaps changes.
#[must_use]
pub fn has_reloader(workload: &serde_json::Value) -> bool {
    let annotations = workload["metadata"]["annotations"].as_object();
    (annotations.into_iter().flatten()).any(|(name, _)| name.contains("reloader.stakater.com/"))
}
