//! The `scale` command.

use clap::Args;

use model::failure::{Exit, Failure};
use plan::lifecycle::intent::Intent;
use plan::operations::scale as scaling;
use plan::operations::scale::ExistingVolumePolicy;

use crate::common::context::CommandContext;
use crate::common::operation::begin::begin_cluster_operation;
use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::{ClusterChangeArgs, parse_accepted_loss};

/// Scale a cluster, one member at a time
///
/// Scale-in removes the highest ordinal first, and no member that the others require. Its volume
/// stays. Scale-out adds the next member when the last one is Synced with all others, or replicates
/// and has caught up. To scale to 0, use `stop`.
#[derive(Args, Clone, Debug)]
pub struct ScaleArgs {
    /// Desired number of members
    #[arg(long, value_name = "N", help_heading = "Changes")]
    pub replicas: u32,
    /// Refuse if the StatefulSet has another number of replicas now
    #[arg(long, value_name = "M", help_heading = "Changes")]
    pub current_replicas: Option<u32>,
    /// Delete PVCs of earlier members at the new ordinals, if they have nothing that the cluster
    /// lacks
    #[arg(long, help_heading = "Changes", conflicts_with = "reuse_pvcs")]
    pub prune_pvcs: bool,
    /// Start new members on the PVCs of earlier members, if these have nothing that the cluster
    /// lacks
    #[arg(long, help_heading = "Changes")]
    pub reuse_pvcs: bool,
    /// Accept this loss by --prune-pvcs, exactly as the refusal prints it
    #[arg(
        long,
        value_name = "WHAT",
        help_heading = "Changes",
        requires = "prune_pvcs"
    )]
    pub accept_data_loss: Vec<String>,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "scale",
    examples: &[
        ("Add members until there are four", "scale db --replicas 4"),
        (
            "Remove the member with the highest ordinal, and keep its volume",
            "scale db --replicas 3",
        ),
    ],
    exit_codes: WRITE_COMMAND_EXITS,
}];

pub fn run_scale(args: &ScaleArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let existing_volume_policy = match (args.reuse_pvcs, args.prune_pvcs) {
        (true, _) => ExistingVolumePolicy::Reuse,
        (_, true) => ExistingVolumePolicy::Prune,
        _ => ExistingVolumePolicy::Refuse,
    };
    let accepted_loss = parse_accepted_loss(&args.accept_data_loss);
    let scale_request = scaling::ScaleRequest {
        replicas: args.replicas,
        expected_current_replicas: args.current_replicas,
        existing_volume_policy,
        accepted_loss,
    };

    begin_cluster_operation(
        &Intent::Scale(scale_request),
        &args.cluster_change.skipping_rehearsal(args.skip_rehearsal),
        context,
    )
}
