//! Arguments and examples of the `operation` commands.

use clap::{Args, Subcommand};

use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::ChangeFlags;

/// Show, resume or abort unfinished operations
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct OperationArgs {
    #[command(subcommand)]
    pub verb: OperationVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum OperationVerb {
    /// List the latest operation on each cluster of the namespace
    #[command(alias = "ls")]
    List,
    /// Show the unfinished operation on a cluster, and earlier ones
    Show(TargetArgs),
    /// Stop a running operation after its current step
    Stop(TargetArgs),
    /// Complete an unfinished operation
    ///
    /// An operation that is still being carried out cannot be resumed: its heartbeat must not
    /// change for 60 seconds. You can resume on another machine, unless a remaining step uses a
    /// local file, such as the dump of a `restore`.
    ///
    /// After an operation with a lasting change, this ends the pause of Argo CD or Flux.
    Resume(ContinueArgs),
    /// Revert an unfinished operation, step by step
    ///
    /// Only fields that still have the value that the operation wrote are reverted. After an
    /// irreversible step, the operation can only be completed with `operation resume`, or ended
    /// with --give-up.
    Abort(AbortArgs),
}

#[derive(Args, Clone, Debug)]
pub struct TargetArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
}

#[derive(Args, Clone, Debug)]
pub struct ContinueArgs {
    /// Confirm that the repository has the lines to commit, and resume Argo CD or Flux
    #[arg(long, help_heading = "Changes")]
    pub committed: bool,
    #[command(flatten)]
    pub resume: ResumeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct AbortArgs {
    /// Remove only the lock, and print how to finish by hand
    ///
    /// For an operation that neither `resume` nor `abort` can finish, or a journal that cannot be
    /// read. The cluster stays as it is. The output lists what the operation has changed, the
    /// values before, and the commands to run next. The record stays in the ConfigMap
    /// kubectl-mariadb.NAME.
    #[arg(long, conflicts_with = "same_data", help_heading = "Changes")]
    pub give_up: bool,
    #[command(flatten)]
    pub resume: ResumeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct ResumeArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Confirm that the servers have the data on which a restore began, if that cannot be checked
    #[arg(long, help_heading = "Changes")]
    pub same_data: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

pub const MANUAL: &[ManualPage] = &[
    ManualPage {
        command: "operation list",
        examples: &[
            ("The latest operation on each cluster", "operation list"),
            ("Without the header", "operation list --no-headers"),
        ],
        exit_codes: &[Exit::Forbidden],
    },
    ManualPage {
        command: "operation show",
        examples: &[
            ("Who started it, and its current step", "operation show db"),
            (
                "The same for the only cluster of the namespace",
                "operation show",
            ),
        ],
        exit_codes: &[Exit::Declined, Exit::Forbidden],
    },
    ManualPage {
        command: "operation stop",
        examples: &[
            ("Let it end after its current step", "operation stop db"),
            ("The same in another namespace", "operation stop db -n crm"),
        ],
        exit_codes: &[Exit::Declined, Exit::Forbidden],
    },
    ManualPage {
        command: "operation resume",
        examples: &[
            (
                "Complete an operation that was stopped or killed",
                "operation resume db",
            ),
            (
                "Only show the remaining steps",
                "operation resume db --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "operation abort",
        examples: &[
            ("Revert its steps", "operation abort db"),
            (
                "Only remove the lock, and print how to finish by hand",
                "operation abort db --give-up",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
];
