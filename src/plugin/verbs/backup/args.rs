//! Arguments of the `backup` commands.

use clap::{Args, Subcommand};

use model::backup::encryption::KeySource;

use super::create::args::BackupCreateArgs;
use super::errant::args::BackupErrantArgs;
use super::extract::args::BackupExtractArgs;
use super::list::args::BackupListArgs;
use super::logs::args::BackupLogsArgs;
use super::prune::args::BackupPruneArgs;
use super::schedule::args::ScheduleArgs;
use super::show::args::BackupShowArgs;
use super::verify::args::BackupVerifyArgs;

/// Back up a cluster; list, check and convert backups
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub verb: BackupVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum BackupVerb {
    Create(BackupCreateArgs),
    Schedule(Box<ScheduleArgs>),
    #[command(alias = "ls")]
    List(BackupListArgs),
    Logs(BackupLogsArgs),
    Prune(BackupPruneArgs),
    Show(BackupShowArgs),
    Verify(BackupVerifyArgs),
    Extract(BackupExtractArgs),
    Errant(BackupErrantArgs),
}

impl BackupVerb {
    pub const fn backup_key(&self) -> Option<&KeySource> {
        match self {
            Self::Extract(args) => args.decrypt_with.as_ref(),
            Self::Logs(args) => args.encrypt_with.as_ref(),
            Self::Show(args) => args.decrypt_with.as_ref(),
            Self::Verify(args) => args.decrypt_with.as_ref(),
            _ => None,
        }
    }
}
