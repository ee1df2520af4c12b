//! A helper pod on the volume of one ordinal, with the host name of another.

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use super::Helper;

impl Helper {
    /// Returns a copy of this helper that has the host name of the StatefulSet's first pod. `None`
    /// if the helper already has that name. Also `None` if each pod has its own subpath on the
    /// volume, because another name would select other data.
    #[must_use]
    pub fn with_host_name_of_first_pod(&self, snapshot: &Snapshot) -> Option<Self> {
        // `ordinals.start` may be shifted by an earlier bootstrap of the same recovery.
        let set = snapshot.target_workload();
        let claims = snapshot.known_claims();
        let first: Ordinal = claims
            .filter_map(|claim| set.ordinal_of_claim(&claim.name))
            .min()?;
        if first == self.ordinal || set.pod_layout.has_subpath_per_pod {
            return None;
        }

        let own_name = self.ordinal.name();
        let first_name = first.name();
        let mut renamed = self.clone();
        let spec = &mut renamed.job_manifest["spec"]["template"]["spec"];
        spec["hostname"] = json!(first_name);

        for kind in ["containers", "initContainers"] {
            let containers = array_field_items_mut(spec, kind);
            let variables =
                containers.flat_map(|container| array_field_items_mut(container, "env"));
            for variable in variables.filter(|variable| variable["value"] == own_name) {
                variable["value"] = json!(first_name);
            }
        }

        Some(renamed)
    }
}

fn array_field_items_mut<'a>(
    object: &'a mut Value,
    field: &str,
) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object
        .get_mut(field)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}
