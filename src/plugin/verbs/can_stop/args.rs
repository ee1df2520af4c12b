//! Arguments and examples of `can-stop`.

use clap::Args;

use model::failure::Exit;

use crate::flags::manual::ManualPage;
use crate::flags::pod_name::PodName;

/// Check whether a pod, node or zone can be stopped now
///
/// Checks quorum and weights of the other members, the roles (primary, donor, joiner), members that
/// are already down, whether the member would return by IST or SST, volumes on the node, and
/// PodDisruptionBudgets. A yes requires two checks 8 seconds apart.
///
/// Exit codes: 0 yes, 5 no, 4 a required fact could not be read, 8 a permission is missing.
#[derive(Args, Clone, Debug)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(false))]
pub struct CanStopArgs {
    /// Pod to stop: POD or pod/NAME
    #[arg(group = "what")]
    pub pod: Option<PodName>,
    /// All pods on this node, in all namespaces unless -n is given
    #[arg(long, value_name = "NODE", group = "what")]
    pub node: Option<String>,
    /// All pods on the nodes of this zone (label topology.kubernetes.io/zone)
    #[arg(long, value_name = "ZONE", group = "what")]
    pub zone: Option<String>,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "can-stop",
    examples: &[
        ("Can this pod be stopped now?", "can-stop db-2"),
        ("Can this node be drained now?", "can-stop --node n1"),
    ],
    exit_codes: &[Exit::Unobserved, Exit::Refused, Exit::Forbidden],
}];
