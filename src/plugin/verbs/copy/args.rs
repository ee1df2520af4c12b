//! Arguments and examples of `copy`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Command, FromArgMatches as _, ValueHint};

use model::cluster::journal_summary::OpenMove;
use model::failure::Failure;
use model::kubernetes::target_name::TargetName;
use model::names::secret_key::SecretKey;

use crate::flags::global::{ConnectionArgs, GlobalArgs};
use crate::flags::manual::{CHECKING_COMMAND_EXITS, ManualPage};
use crate::flags::pod_name::PodName;
use crate::flags::write::ChangeFlags;

/// Copy or move databases and their accounts to another installation
///
/// TARGET may have another image, chart or operator, or a newer version. Its databases of the same
/// names are replaced as by `restore`, and saved to a local file. Its accounts keep their
/// passwords. The dump passes through a temporary file on this machine.
///
/// SOURCE stays in service, unless you add --final. That copies, applies what clients have written
/// since, compares rows, definitions and grants, and checks the clients. Then it pauses writes for
/// seconds, switches the Services of SOURCE to TARGET, and stops SOURCE. Without a binary log, writes
/// pause for the whole copy. If the copy or a check fails, SOURCE stays in service.
///
/// -n and --context apply to both, unless a --source flag names another.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("move").args(["is_final", "catch_up"]).conflicts_with("into"))]
pub struct CopyArgs {
    /// What is read: NAME, or KIND/NAME with sts, deploy, mariadb or pod
    pub source: TargetName,
    /// What is written, in the same form
    pub target: TargetName,
    /// Move: copy, compare, switch the clients, and stop SOURCE
    #[arg(long = "final")]
    pub is_final: bool,
    /// Prepare a move, which a later --final continues; may be run again
    #[arg(long)]
    pub catch_up: bool,
    /// Pause writes for the whole copy, instead of replaying the binary log
    #[arg(long, requires = "is_final")]
    pub no_catch_up: bool,
    /// Do not switch the Services of SOURCE
    #[arg(long, requires = "move")]
    pub keep_services: bool,
    /// Copy only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    /// Copy one database under this name, with its events disabled
    #[arg(long, value_name = "DB")]
    pub into: Option<String>,
    /// Server of SOURCE to read [default: as `backup create`; with --final, the primary]
    #[arg(id = "pod", long = "from", value_name = "POD")]
    pub from: Option<PodName>,
    /// Namespace of SOURCE
    #[arg(long, value_name = "NAME")]
    pub source_namespace: Option<String>,
    /// Context of SOURCE
    #[arg(long, value_name = "NAME")]
    pub source_context: Option<String>,
    /// Like --password-from, which applies only to TARGET
    #[arg(long, value_name = "SECRET")]
    pub source_password_from: Option<SecretKey>,
    /// Local file for what is replaced; the dump is kept beside it meanwhile [default: in the current folder]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub save_to: Option<PathBuf>,
    /// Convert the tables of other engines, which Galera does not replicate
    #[arg(long)]
    pub to_innodb: bool,
    /// Move even if a client could not work with TARGET, or uses it already
    #[arg(long, requires = "move")]
    pub ignore_clients: bool,
    /// Do not pause Argo CD or Flux, because you have done so
    #[arg(long, help_heading = "Changes")]
    pub gitops_paused: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
    /// Whether this resumes a move whose copy is complete, and so must not copy anew.
    #[arg(skip)]
    pub only_ends_move: bool,
}

impl CopyArgs {
    #[must_use]
    pub const fn is_move(&self) -> bool {
        self.is_final || self.catch_up
    }

    /// The arguments with which a move is continued, from the namespace of its target.
    #[must_use]
    pub fn lasting_arguments(&self, other_namespace: Option<&str>) -> Vec<String> {
        let values = [
            ("from", self.from.as_ref().map(|it| it.0.clone())),
            ("source-namespace", other_namespace.map(str::to_owned)),
            ("source-context", self.source_context.clone()),
            (
                "source-password-from",
                self.source_password_from.as_ref().map(ToString::to_string),
            ),
        ];
        let databases = self
            .database
            .iter()
            .map(|it| ("database", Some(it.clone())));
        let valued = (values.into_iter().chain(databases))
            .filter_map(|(flag, value)| Some(format!("--{flag}={}", value?)));
        let switches = [
            ("--to-innodb", self.to_innodb),
            ("--keep-services", self.keep_services),
            ("--no-catch-up", self.no_catch_up),
        ];
        let switches = switches
            .into_iter()
            .filter(|it| it.1)
            .map(|it| it.0.to_owned());
        let names = [&self.source, &self.target].map(ToString::to_string);
        names.into_iter().chain(valued).chain(switches).collect()
    }

    /// The command that was last run for `open`.
    pub fn of_open_move(open: &OpenMove, write: ChangeFlags) -> Result<Self, Failure> {
        let mode = if open.is_final {
            "--final"
        } else {
            "--catch-up"
        };
        let words = ["copy", mode]
            .into_iter()
            .chain(open.arguments.iter().map(String::as_str));
        let matches = Self::augment_args(Command::new("copy")).try_get_matches_from(words);
        let args = matches.and_then(|it| Self::from_arg_matches(&it));
        let args =
            args.map_err(|_| Failure::other("the journal's record of the move is not understood"))?;
        Ok(Self {
            write,
            only_ends_move: open.is_complete,
            ..args
        })
    }

    /// The command line with the connection to the source. Credentials for one context never go to another.
    #[must_use]
    pub fn source_line(&self, line: &GlobalArgs) -> GlobalArgs {
        let mut connection = line.connection.clone();
        if self.source_context.is_some() {
            connection = ConnectionArgs {
                context: self.source_context.clone(),
                kubeconfig: connection.kubeconfig,
                namespace: connection.namespace,
                request_timeout: connection.request_timeout,
                verbosity: connection.verbosity,
                log: connection.log,
                explicit_timeout: connection.explicit_timeout,
                slow_server_timeout: connection.slow_server_timeout,
                ..ConnectionArgs::default()
            };
        }
        connection.namespace = self.source_namespace.clone().or(connection.namespace);
        connection.db_user = None;
        GlobalArgs {
            connection,
            password_from: self.source_password_from.clone(),
            ..line.clone()
        }
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "copy",
    examples: &[
        (
            "Fill a staging server; db stays in service",
            "copy db staging",
        ),
        (
            "Only show the plan for a move to it",
            "copy db staging --final --dry-run",
        ),
    ],
    exit_codes: CHECKING_COMMAND_EXITS,
}];
