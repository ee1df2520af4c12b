//! The `failover` command.

use clap::Args;

use plan::lifecycle::intent::Intent;
use plan::operations::replication::switchover::failover as failing;

use crate::common::operation::request::OperationRequest;
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::pod_name::PodName;
use crate::flags::write::{ClusterChangeArgs, Routing, parse_accepted_loss};

/// Replace a primary that does not run any more
///
/// The replica that has received most is promoted after it has applied everything. The other
/// replicas then replicate from it, and the Services that selected the old primary select the new
/// one. The old primary must not run: if its server hangs, its pod is deleted first.
///
/// What the old primary committed last may be on no replica. When it returns, it becomes a replica,
/// unless it has such transactions: they are listed, and saved to POD-errant-TIME.sql in the
/// current folder. If it could start writable, it is started read-only. If it is not back within a
/// minute then, it is kept stopped until `switchover --to` names the new primary. While the primary
/// responds and its replicas can connect to it, use `switchover`.
#[derive(Args, Clone, Debug)]
pub struct FailoverArgs {
    /// New primary [default: the replica that has received most]
    #[arg(long, value_name = "POD", help_heading = "Changes")]
    pub to: Option<PodName>,
    /// Accept the loss of these transactions, exactly as the refusal prints them
    #[arg(long, value_name = "WHAT", help_heading = "Changes")]
    pub accept_data_loss: Vec<String>,
    /// How clients reach the primary: through Services, which are changed, or by external means,
    /// which you change yourself
    #[arg(long, value_enum, default_value_t, help_heading = "Changes")]
    pub routing: Routing,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "failover",
    examples: &[
        (
            "Replace the primary by the replica that has received most",
            "failover db",
        ),
        (
            "Only show what would be done if db-2 were promoted",
            "failover db --to db-2 --dry-run",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];

pub fn request(args: &FailoverArgs) -> OperationRequest<'_> {
    let to = args.to.as_ref().map(|pod| pod.0.clone());
    let is_routing_external = args.routing == Routing::External;
    let accepted_loss = parse_accepted_loss(&args.accept_data_loss);
    let intent = Intent::Failover(failing::FailoverRequest {
        to: to.clone(),
        has_external_routing: is_routing_external,
        accepted_loss,
        interrupted_operation: None,
    });
    OperationRequest::of_intent(intent, &args.cluster_change).or_cluster_of(to.as_deref())
}
