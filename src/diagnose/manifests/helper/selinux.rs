//! The SELinux level of helper pods. A pod without one gets a random level, and can open only files
//! of that level. The kubelet relabels the files of each PVC that the pod may write to.

use serde_json::{Value, json};

use model::kubernetes::Pod;

use super::Helper;
use super::variables::array_items;

/// It has all categories, so it may read the files of every level.
const READER_LEVEL: &str = "s0:c0.c1023";

/// For a helper that mounts the volume of `pod`. With another level, the running server could not
/// open its relabelled files any more.
pub(super) fn share_selinux_level(spec: &mut Value, pod: Option<&Pod>) {
    if let Some(level) = pod.and_then(|pod| pod.selinux_level.as_ref()) {
        spec["securityContext"]["seLinuxOptions"]["level"] = json!(level);
    }
}

impl Helper {
    /// The paths of the read-only PVCs, if the pod gets a random level.
    #[must_use]
    pub fn paths_that_selinux_may_hide(&self) -> Vec<&str> {
        let spec = &self.job_manifest["spec"]["template"]["spec"];
        let container = &spec["containers"][0];
        let has_level = |it: &Value| it["securityContext"]["seLinuxOptions"]["level"].is_string();
        if has_level(spec) || has_level(container) {
            return Vec::new();
        }

        let is_read_only_claim = |mount: &&Value| {
            array_items(&spec["volumes"]).any(|volume| {
                volume["name"] == mount["name"]
                    && volume["persistentVolumeClaim"]["readOnly"] == true
            })
        };
        array_items(&container["volumeMounts"])
            .filter(is_read_only_claim)
            .filter_map(|mount| mount["mountPath"].as_str())
            .collect()
    }

    /// This helper with a level that reads those paths. It is no default, because OpenShift rejects
    /// it. A writable claim is no remedy: its files would be relabelled under the pods that use them.
    #[must_use]
    pub fn with_selinux_level_of_reader(&self) -> Self {
        let mut helper = self.clone();
        let spec = &mut helper.job_manifest["spec"]["template"]["spec"];
        spec["securityContext"]["seLinuxOptions"]["level"] = json!(READER_LEVEL);
        // The options of a container replace those of its pod.
        if let Some(Value::Object(options)) =
            spec.pointer_mut("/containers/0/securityContext/seLinuxOptions")
        {
            options.insert("level".to_owned(), json!(READER_LEVEL));
        }
        helper
    }
}
