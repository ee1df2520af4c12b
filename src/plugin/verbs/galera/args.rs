//! Arguments and examples of the `galera` commands.

use clap::{Args, Subcommand};

use model::kubernetes::target_name::TargetName;

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::{ChangeFlags, ClusterChangeArgs, PodChangeArgs};

/// Inspect and recover a Galera cluster that is down
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct GaleraArgs {
    #[command(subcommand)]
    pub verb: GaleraVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum GaleraVerb {
    Grastate(GrastateArgs),
    /// Recover a Galera cluster that has no primary component
    ///
    /// If the cluster is healthy, nothing is changed. If it may recover by itself, the command
    /// waits. Otherwise it stops all pods, reads every data directory, recovers positions that no
    /// file contains, and elects the most advanced member. Then it asks again, bootstraps the
    /// cluster from that member, and lets the others join.
    ///
    /// It refuses if a server is or may be Primary, if state UUIDs differ, or if a member that must
    /// not be elected may have rows that no other member has.
    ///
    /// -y answers both questions with yes, but never accepts a loss of data.
    Recover(RecoverArgs),
    /// Bootstrap a Galera cluster that is down from the pod you choose
    ///
    /// As `galera recover`, with the named pod as the bootstrap node. If other members have
    /// transactions that it lacks, these are listed and require --accept-data-loss: those members
    /// take an SST.
    ///
    /// It continues a recovery that has stopped before its election. It refuses if the data
    /// directory of the pod is incomplete, or if a server is or may be Primary; for members that
    /// have formed separate clusters, it prints the line that keeps the pod's data.
    Bootstrap(BootstrapArgs),
}

#[derive(Args, Clone, Debug)]
pub struct RecoverArgs {
    #[command(flatten)]
    pub flags: BootstrapFlags,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct BootstrapArgs {
    #[command(flatten)]
    pub flags: BootstrapFlags,
    #[command(flatten)]
    pub pod_change: PodChangeArgs,
}

#[derive(Args, Clone, Copy, Debug)]
pub struct BootstrapFlags {
    /// Stop after the bootstrap, before any client is routed to the cluster, to check the data;
    /// `operation resume` continues
    #[arg(long, help_heading = "Changes")]
    pub hold_traffic: bool,
    /// Number of members, for a StatefulSet that is scaled to 0
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Changes")]
    pub replicas: Option<u32>,
}

/// Show what the members have on disk and which one to bootstrap from
///
/// Reads grastate.dat, gvwstate.dat and the marks of state transfers in every data directory. If no
/// container runs that can read them, the command asks, and creates a helper pod that mounts the
/// volume read-only.
///
/// The exit code is the result of the election: 0 a member is elected, or none is required because
/// there is a primary component; 4 a required file, position or server could not be read; 5
/// everything was read, and no member may be elected; 7 you answered no; 8 a permission is missing.
#[derive(Args, Clone, Debug)]
pub struct GrastateArgs {
    /// NAME or sts/NAME [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Recover unknown positions with `mariadbd --wsrep-recover` in helper pods; this writes,
    /// because InnoDB does its crash recovery
    #[arg(long)]
    pub recover_positions: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

pub const MANUAL: &[ManualPage] = &[
    ManualPage {
        command: "galera grastate",
        examples: &[
            ("What each member has on disk", "galera grastate db"),
            (
                "Also find positions that the files do not contain",
                "galera grastate db --recover-positions",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "galera recover",
        examples: &[
            (
                "Only show what would be done",
                "galera recover db --dry-run",
            ),
            (
                "Bootstrap the cluster from the most advanced member",
                "galera recover db",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "galera bootstrap",
        examples: &[
            (
                "Only show what would be done, and what would be lost",
                "galera bootstrap db-1 --dry-run",
            ),
            (
                "Bootstrap the cluster from this pod",
                "galera bootstrap db-1",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
];
