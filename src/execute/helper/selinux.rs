//! Helper pods that SELinux keeps out of a read-only PVC.

use std::time::Duration;

use api::PodRef;
use api::exec::{ExecOutcome, exec_command};
use diagnose::manifests::helper::{HELPER_CONTAINER_NAME, Helper};
use model::kubernetes::Pod;
use observe::probe::parse_selinux_level;

use super::HelperRunner;

/// Prints the security label of the container, if it cannot list one of the folders in the arguments.
const LABEL_IF_DENIED_SCRIPT: &str =
    r#"for folder; do ls "$folder" >/dev/null 2>&1 || exec cat /proc/self/attr/current; done"#;
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_OUTPUT_BYTES: usize = 4096;

impl HelperRunner<'_> {
    /// Whether the running `pod` has a level, and cannot open a PVC. If that is unknown, the helper's
    /// work goes ahead and reports what it cannot read.
    pub(super) async fn is_kept_out_by_selinux(&self, helper: &Helper, pod: &Pod) -> bool {
        let paths = helper.paths_that_selinux_may_hide();
        if paths.is_empty() {
            return false;
        }

        let pod = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name.clone(),
            container: HELPER_CONTAINER_NAME.to_owned(),
        };
        let argv = [&["sh", "-c", LABEL_IF_DENIED_SCRIPT, "selinux"], &paths[..]].concat();
        match exec_command(self.api, &pod, &argv, &[], TIMEOUT, MAX_OUTPUT_BYTES).await {
            ExecOutcome::Exited { stdout, .. } => {
                parse_selinux_level(&String::from_utf8_lossy(&stdout)).is_some()
            }
            _ => false,
        }
    }
}
