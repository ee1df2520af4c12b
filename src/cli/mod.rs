//! The command line, as clap types that only hold what was typed. No Kubernetes client, no I/O.

pub mod backup;
pub mod binlog;
pub mod can_stop;
pub mod command_groups;
pub mod complete;
mod completion;
pub mod copy;
pub mod doctor;
pub mod duration;
pub mod galera;
pub mod global;
pub mod logs;
pub mod manual;
pub mod operation;
pub mod password;
pub mod pod_name;
pub mod pvc;
pub mod repair;
pub mod sessions;
pub mod sql;
pub mod status;
#[cfg(test)]
mod tests;
pub mod wait;
pub mod write;

use std::ffi::OsString;
use std::time::Duration;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Args, FromArgMatches as _, Parser, Subcommand};

pub use self::can_stop::CanStopArgs;
pub use self::completion::{CompletionArgs, Shell};
pub use self::galera::GaleraArgs;
use self::global::{ConnectionArgs, OutputArgs};
pub use self::sql::SqlArgs;
pub use self::status::StatusArgs;
pub use self::wait::WaitArgs;
use crate::decide::progress::STALL_TIMEOUT;
use crate::model::backup::encryption::KeySource;
use crate::model::kubernetes::secret_key::SecretKey;
use crate::model::target_name::TargetName;

/// Check, upgrade and recover MariaDB clusters on Kubernetes
#[derive(Parser, Clone, Debug)]
#[command(name = "kubectl-mariadb", bin_name = "kubectl mariadb", version)]
pub struct CommandLine {
    #[command(flatten)]
    pub connection: ConnectionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Time limit for the response of each pod
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = duration::parse,
        default_value = "3s",
        help_heading = "Connection"
    )]
    pub pod_timeout: Duration,
    /// Secret with the password of root or of --db-user, as secret/NAME:KEY
    #[arg(
        long,
        global = true,
        value_name = "SECRET",
        help_heading = "Connection"
    )]
    pub password_from: Option<SecretKey>,
    #[command(subcommand)]
    pub verb: TopLevelCommand,
}

#[derive(Subcommand, Clone, Debug)]
pub enum TopLevelCommand {
    Status(StatusArgs),
    Doctor(doctor::DoctorArgs),
    Wait(WaitArgs),
    CanStop(CanStopArgs),
    Top(sessions::TopArgs),
    Kill(sessions::KillArgs),
    Logs(logs::LogsArgs),
    Sql(SqlArgs),
    Galera(GaleraArgs),
    #[command(flatten)]
    Change(operation::ChangeVerb),
    Backup(backup::BackupArgs),
    Restore(operation::RestoreArgs),
    Copy(copy::CopyArgs),
    VerifyData(VerifyDataArgs),
    Password(password::PasswordArgs),
    Pvc(pvc::PvcArgs),
    Binlog(binlog::BinlogArgs),
    Operation(operation::OperationArgs),
    Report(logs::ReportArgs),
    Explain(ExplainArgs),
    Completion(CompletionArgs),
    Version(VersionArgs),
}

/// Compare the rows of all servers, or find damaged tables
///
/// Reads every table on all servers while clients continue to write, and pauses as long as it
/// reads. Rows that differ are named by their primary key. Nothing is locked or changed.
///
/// --check-tables first runs CHECK TABLE on one server after the other. Writes to an Aria or MyISAM
/// table wait for its check, which is cancelled when they have waited 3 seconds. The server marks a
/// damaged table, and may then refuse to use it. MariaDB 10.5 can crash on a damaged InnoDB page.
/// Rows are compared only if no table is damaged.
///
/// Exit code 0: no fault; 3: rows differ, or a table is damaged; 4: not all data could be read.
#[derive(Args, Clone, Debug)]
pub struct VerifyDataArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Also look for damaged tables with CHECK TABLE; works on a single server, too
    #[arg(long)]
    pub check_tables: bool,
    /// Read only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}

/// Explain a finding or an exit code
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Code of a finding (MDB201) or exit code (3) [default: list all]
    pub code: Option<String>,
}

/// Show versions of the plugin, Kubernetes, the operator and servers
///
/// A version that cannot be read is shown as `?`; the exit code stays 0.
#[derive(Args, Clone, Copy, Debug)]
pub struct VersionArgs {
    /// Show only the version of the plugin, without any request
    #[arg(long)]
    pub client: bool,
    /// Show the servers of all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
}

/// A command line that runs no command: it asks for help or the version, or has a usage error.
#[derive(Debug)]
pub struct EarlyExit(clap::Error);

impl EarlyExit {
    /// Whether this is a usage error. Help and version are not, and go to stdout.
    #[must_use]
    pub fn is_usage_error(&self) -> bool {
        self.0.use_stderr()
    }

    /// The text to print, with or without colours.
    #[must_use]
    pub fn render(&self, use_colour: bool) -> String {
        if let Some(verb) = self.unknown_command() {
            return unknown_command_message(verb, self.suggested_command());
        }

        let text = self.0.render();
        if use_colour {
            text.ansi().to_string()
        } else {
            text.to_string()
        }
    }

    fn unknown_command(&self) -> Option<&str> {
        match self.0.get(ContextKind::InvalidSubcommand) {
            Some(ContextValue::String(verb)) if self.0.kind() == ErrorKind::InvalidSubcommand => {
                Some(verb)
            }
            _ => None,
        }
    }

    /// The command to suggest for a mistyped one. Only read-only commands are suggested, so that a
    /// typo never leads to a change.
    fn suggested_command(&self) -> Option<&str> {
        match self.0.get(ContextKind::SuggestedSubcommand) {
            // The last one is the most similar.
            Some(ContextValue::Strings(verbs)) => verbs
                .iter()
                .rev()
                .map(String::as_str)
                .find(|verb| READ_ONLY_COMMANDS.contains(verb)),
            _ => None,
        }
    }
}

/// The top-level commands that are safe to suggest after a typo: typed alone, they change nothing.
const READ_ONLY_COMMANDS: &[&str] = &[
    "backup",
    "verify-data",
    "status",
    "doctor",
    "wait",
    "can-stop",
    "top",
    "logs",
    "report",
    "sql",
    "galera",
    "password",
    "pvc",
    "operation",
    "explain",
    "completion",
    "options",
    "version",
    "help",
];

impl CommandLine {
    #[must_use]
    pub const fn skips_rehearsal(&self) -> bool {
        use operation::ChangeVerb::{Rebuild, Restart, Scale, Upgrade};
        match &self.verb {
            TopLevelCommand::Change(Upgrade(args)) => args.skip_rehearsal,
            TopLevelCommand::Change(Restart(args)) => args.skip_rehearsal,
            TopLevelCommand::Change(Rebuild(args)) => args.skip_rehearsal,
            TopLevelCommand::Change(Scale(args)) => args.skip_rehearsal,
            TopLevelCommand::Restore(args) => args.skip_rehearsal,
            TopLevelCommand::Pvc(args) => {
                matches!(&args.verb, pvc::PvcVerb::Move(args) if args.skip_rehearsal)
            }
            TopLevelCommand::Password(args) => {
                matches!(&args.verb, password::PasswordVerb::Reset(args) if args.skip_rehearsal)
            }
            _ => false,
        }
    }

    /// The key that the user has named for an existing backup.
    #[must_use]
    pub const fn backup_key(&self) -> Option<&KeySource> {
        use backup::BackupVerb::{Extract, Logs, Show, Verify};
        match &self.verb {
            TopLevelCommand::Restore(args) => args.decrypt_with.as_ref(),
            TopLevelCommand::Backup(args) => match &args.verb {
                Extract(args) => args.decrypt_with.as_ref(),
                Logs(args) => args.encrypt_with.as_ref(),
                Show(args) => args.decrypt_with.as_ref(),
                Verify(args) => args.decrypt_with.as_ref(),
                _ => None,
            },
            _ => None,
        }
    }

    /// How long a command waits for work that makes no progress. `--timeout` replaces this limit.
    #[must_use]
    pub const fn stall_timeout(&self) -> Duration {
        if self.connection.explicit_timeout.is_some() {
            Duration::MAX
        } else {
            STALL_TIMEOUT
        }
    }
}

/// What other tools call our commands.
const OTHER_WORDS: [(&str, &str); 7] = [
    ("clone", "copy SOURCE TARGET"),
    ("cp", "copy SOURCE TARGET"),
    ("migrate", "copy SOURCE TARGET --final"),
    ("move", "copy SOURCE TARGET --final"),
    ("import", "restore --from FILE"),
    ("dump", "backup create"),
    ("export", "backup create"),
];

fn unknown_command_message(verb: &str, suggestion: Option<&str>) -> String {
    let known = OTHER_WORDS.iter().find(|it| it.0 == verb).map(|it| it.1);
    let hint = match known.or(suggestion) {
        Some(suggestion) => format!("did you mean 'kubectl mariadb {suggestion}'?"),
        None => format!("if '{verb}' is the name of a cluster: kubectl mariadb status {verb}"),
    };
    format!(
        "error: '{verb}' is not a command of kubectl mariadb\n\nhint: {hint}\nall commands: kubectl mariadb --help\n"
    )
}

/// Parses a command line. The help text is wrapped at `width`.
///
/// # Errors
/// [`EarlyExit`] if there is only a text to print, and nothing to run.
pub fn parse_command_line(
    args: impl IntoIterator<Item = OsString>,
    width: Option<u16>,
) -> Result<CommandLine, EarlyExit> {
    let args: Vec<OsString> = args.into_iter().collect();
    let width = width.map_or(80, usize::from).clamp(60, 100);
    let command = manual::command_with_manual(width);

    // clap copies the global options into every command, which is half of the work for a line that
    // names none, such as `--help`.
    let names_command = args
        .iter()
        .any(|arg| command.find_subcommand(arg).is_some());
    let command = if names_command || args.iter().any(|arg| arg == "help") {
        command
    } else {
        command.mut_args(|arg| arg.global(false))
    };

    let mut command = if names_command {
        command
    } else {
        command_groups::group_commands_in_help(command, width)
    };

    let mut matches = command.try_get_matches_from_mut(args).map_err(EarlyExit)?;
    if matches.subcommand_name() == Some(manual::OPTIONS_COMMAND) {
        matches = command
            .try_get_matches_from_mut([manual::OPTIONS_COMMAND, manual::OPTIONS_COMMAND, "--help"])
            .map_err(EarlyExit)?;
    }

    let mut commands =
        std::iter::successors(Some(&matches), |matches| Some(matches.subcommand()?.1));
    let with_timeout = commands.find(|matches| {
        matches.ids().any(|id| id == "timeout")
            && matches.value_source("timeout") == Some(ValueSource::CommandLine)
    });

    let mut line = CommandLine::from_arg_matches(&matches).map_err(EarlyExit)?;
    line.connection.explicit_timeout =
        with_timeout.and_then(|it| it.try_get_one("timeout").ok()?.copied());
    Ok(line)
}
