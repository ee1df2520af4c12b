//! Flags of every command that changes something.

use std::time::Duration;

use clap::{Args, ValueEnum};

use diagnose::report::refusal::loss_token::DataLossToken;
use model::failure::Failure;
use model::kubernetes::target_name::TargetName;
use model::names::Ordinal;

use super::duration;
use super::pod_name::PodName;

/// A command on a whole cluster.
#[derive(Args, Clone, Debug)]
pub struct ClusterChangeArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Do not pause Argo CD or Flux, because you have done so
    #[arg(long, help_heading = "Changes")]
    pub gitops_paused: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

impl ClusterChangeArgs {
    #[must_use]
    pub fn skipping_rehearsal(&self, skips_rehearsal: bool) -> Self {
        let mut args = self.clone();
        args.write.skips_rehearsal = skips_rehearsal;
        args
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Routing {
    #[default]
    Services,
    External,
}

/// Arguments of commands about one pod.
#[derive(Args, Clone, Debug)]
pub struct PodChangeArgs {
    /// POD or pod/NAME
    pub pod: PodName,
    /// Accept this loss of data, exactly as the refusal prints it
    #[arg(long, value_name = "WHAT", help_heading = "Changes")]
    pub accept_data_loss: Vec<String>,
    /// Do not pause Argo CD or Flux, because you have done so
    #[arg(long, help_heading = "Changes")]
    pub gitops_paused: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

impl PodChangeArgs {
    pub fn ordinal_and_cluster(&self) -> Result<(Ordinal, ClusterChangeArgs), Failure> {
        let ordinal = self.pod.ordinal()?;
        let cluster = ClusterChangeArgs {
            target: Some(TargetName::AnyKind(ordinal.workload_name().to_owned())),
            gitops_paused: self.gitops_paused,
            write: self.write,
        };
        Ok((ordinal, cluster))
    }
}

#[derive(Args, Clone, Copy, Debug)]
#[command(next_help_heading = "Changes")]
pub struct ChangeFlags {
    /// Answer yes to all questions
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Only show what would be changed; server: also ask the API server whether it would accept it
    #[arg(
        long,
        value_name = "WHERE",
        value_enum,
        default_value_t,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "client"
    )]
    pub dry_run: DryRun,
    /// Show each request that changes something before it is sent, without secrets; -v=6 shows all
    /// requests
    #[arg(long)]
    pub show_requests: bool,
    /// Time limit for the whole command; 0: no limit [default: none while there is progress]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0", hide_default_value = true)]
    pub timeout: Duration,
    /// Only the commands that rehearse a start have a flag for this.
    #[arg(skip)]
    pub skips_rehearsal: bool,
    /// Only `upgrade` has a flag for this.
    #[arg(skip)]
    pub allows_rejected: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum DryRun {
    #[default]
    None,
    Client,
    Server,
}

/// Joins the values of `--accept-data-loss`. The flag may be repeated, and each value may name
/// several losses.
pub fn parse_accepted_loss(losses: &[String]) -> Option<DataLossToken> {
    (!losses.is_empty()).then(|| DataLossToken(losses.join("+")))
}
