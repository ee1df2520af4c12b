//! Arguments and examples of the `password` commands.

use clap::{Args, Subcommand};

use model::client_access::ClientName;
use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::{ChangeFlags, ClusterChangeArgs};

/// Check, reset and rotate the passwords of a cluster
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct PasswordArgs {
    #[command(subcommand)]
    pub verb: PasswordVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum PasswordVerb {
    Check(PasswordCheckArgs),
    Reset(PasswordResetArgs),
    Rotate(PasswordRotateArgs),
    Set(PasswordSetArgs),
}

/// Check that the servers accept the passwords that their pods name
///
/// Compares each Secret or variable with the accounts of every server, and with the value in the
/// running container. Nothing is changed, and no password is shown.
///
/// Exit code 0: all are accepted; 3: one is not; 4: not all could be checked; 8: a required
/// permission is missing.
#[derive(Args, Clone, Debug)]
pub struct PasswordCheckArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Check instead why this application cannot connect; KIND is deploy, sts, ds, job, cronjob or pod
    #[arg(long, value_name = "[NAMESPACE/]KIND/NAME")]
    pub client: Option<ClientName>,
}

/// Give an application's account the password that the application has
///
/// Reads user and password from the client's variables, and sets the password on the primary. The
/// old one stays valid while another known client uses it. A missing account is created for all
/// hosts, without privileges. The passwords that the cluster itself needs are never changed.
///
/// The command ends with the report of `password check --client`.
#[derive(Args, Clone, Debug)]
pub struct PasswordSetArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// The application; KIND is deploy, sts, ds, job, cronjob or pod
    #[arg(long, value_name = "[NAMESPACE/]KIND/NAME")]
    pub client: ClientName,
    #[command(flatten)]
    pub write: ChangeFlags,
}

/// Give the servers the passwords of their Secrets
///
/// No server restarts if an administrator can still log in. Otherwise it is stopped, and gets the
/// passwords in a helper pod without network. A missing account is created as the image would.
/// If the pods declare no root password, root gets that of --password-from.
#[derive(Args, Clone, Debug)]
pub struct PasswordResetArgs {
    /// Only this user [default: all whose declared password is not accepted]
    #[arg(long, value_name = "USER", help_heading = "Changes")]
    pub account: Option<String>,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

/// Give the servers and the Secret a new random password
///
/// The old password stays valid, so that probes and applications keep working until they restart.
/// Replicas and SST use the new one at once. The command names the workloads to restart; after
/// that, --finish ends the old password, unless a known client still has it.
#[derive(Args, Clone, Debug)]
pub struct PasswordRotateArgs {
    /// A user that `password check` lists [default: root; with --finish: all]
    #[arg(long, value_name = "USER", help_heading = "Changes")]
    pub account: Option<String>,
    /// End the old password
    #[arg(long, help_heading = "Changes")]
    pub finish: bool,

    /// Even if clients may be locked out, as for a leaked password
    #[arg(long, help_heading = "Changes")]
    pub ignore_clients: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

pub const MANUAL: &[ManualPage] = &[
    ManualPage {
        command: "password reset",
        examples: &[(
            "The server does not accept the password of its Secret",
            "password reset db",
        )],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "password rotate",
        examples: &[
            ("A new root password", "password rotate db"),
            (
                "A new password for the application",
                "password rotate db --account shop",
            ),
            (
                "After its restart, end the old one",
                "password rotate db --finish",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "password check",
        examples: &[
            (
                "Check every password that the pods name",
                "password check db",
            ),
            ("The same, as JSON", "password check db -o json"),
            (
                "Find out why an application cannot connect",
                "password check db --client deploy/web",
            ),
        ],
        exit_codes: &[
            Exit::Unhealthy,
            Exit::Unobserved,
            Exit::Refused,
            Exit::Declined,
            Exit::Forbidden,
        ],
    },
    ManualPage {
        command: "password set",
        examples: &[
            (
                "Give the account of an application its password",
                "password set db --client deploy/web",
            ),
            (
                "Only show the plan, for a client in namespace shop",
                "password set db --client shop/deploy/web --dry-run",
            ),
        ],
        exit_codes: &[
            Exit::Unobserved,
            Exit::Refused,
            Exit::TimedOut,
            Exit::Declined,
            Exit::Forbidden,
        ],
    },
];
