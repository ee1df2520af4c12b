//! The `backup` subcommands.

pub mod args;
pub mod create;
pub mod errant;
pub mod extract;
pub mod list;
pub mod logs;
pub mod prune;
pub mod schedule;
pub mod screen;
pub mod show;
pub mod verify;

use model::failure::{Exit, Failure};

use self::args::{BackupArgs, BackupVerb};
use self::create::run_backup_create;
use self::errant::run_backup_errant;
use self::extract::run_backup_extract;
use self::list::run_backup_list;
use self::logs::run_backup_logs;
use self::prune::run_backup_prune;
use self::schedule::run_backup_schedule;
use self::show::run_backup_show;
use self::verify::run_backup_verify;
use crate::common::context::CommandContext;

pub fn run_backup(args: &BackupArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    context.global.backup_key = args.verb.backup_key().cloned();
    match &args.verb {
        BackupVerb::Create(args) => run_backup_create(args, context),
        BackupVerb::Schedule(args) => run_backup_schedule(args, context),
        BackupVerb::List(args) => run_backup_list(args, context),
        BackupVerb::Logs(args) => run_backup_logs(args, context),
        BackupVerb::Prune(args) => run_backup_prune(args, context),
        BackupVerb::Show(args) => run_backup_show(args, context),
        BackupVerb::Verify(args) => run_backup_verify(args, context),
        BackupVerb::Extract(args) => run_backup_extract(args, context),
        BackupVerb::Errant(args) => run_backup_errant(args, context),
    }
}
