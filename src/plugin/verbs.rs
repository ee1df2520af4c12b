//! One module for each verb, with its flags, help, examples, code and screen. A verb connects the
//! layers; its decisions belong in `diagnose` and `plan`.

pub mod backup;
pub mod binlog;
pub mod can_stop;
pub mod completion;
pub mod config;
pub mod copy;
pub mod database;
pub mod doctor;
pub mod explain;
pub mod failover;
pub mod galera;
pub mod kill;
pub mod logs;
pub mod monitor;
pub mod operation;
pub mod password;
pub mod port_forward;
pub mod pvc;
pub mod rebuild;
pub mod repair;
pub mod report;
pub mod restart;
pub mod restore;
pub mod scale;
pub mod sql;
pub mod start;
pub mod status;
pub mod stop;
pub mod suspend;
pub mod switchover;
pub mod top;
pub mod unsuspend;
pub mod upgrade;
pub mod verify_data;
pub mod version;
pub mod wait;

use clap::Subcommand;

use diagnose::backup::source::choose_backup_source;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure};

use self::backup::args::{BackupArgs, BackupVerb};
use self::galera::args::GaleraVerb;
use self::operation::args::OperationVerb;
use self::password::args::PasswordVerb;
use self::pvc::args::PvcVerb;
use crate::common::context::CommandContext;
use crate::common::operation::request::OperationRequest;
use crate::flags::manual::ManualPage;

#[derive(Subcommand, Clone, Debug)]
pub enum Verb {
    #[command(alias = "health")]
    Status(status::args::StatusArgs),
    Doctor(doctor::args::DoctorArgs),
    Wait(wait::args::WaitArgs),
    CanStop(can_stop::args::CanStopArgs),
    Monitor(monitor::args::MonitorArgs),
    Top(top::args::TopArgs),
    Kill(kill::args::KillArgs),
    #[command(alias = "log")]
    Logs(logs::args::LogsArgs),
    Sql(sql::args::SqlArgs),
    PortForward(port_forward::args::PortForwardArgs),
    Config(config::args::ConfigArgs),
    #[command(alias = "databases")]
    Database(database::args::DatabaseArgs),
    Galera(galera::args::GaleraArgs),
    Stop(stop::StopArgs),
    Start(start::StartArgs),
    Suspend(suspend::SuspendArgs),
    Unsuspend(unsuspend::UnsuspendArgs),
    Upgrade(upgrade::UpgradeArgs),
    Restart(restart::RestartArgs),
    Switchover(switchover::SwitchoverArgs),
    Failover(failover::FailoverArgs),
    Scale(scale::ScaleArgs),
    Rebuild(rebuild::RebuildArgs),
    Repair(repair::args::RepairArgs),
    #[command(alias = "backups")]
    Backup(BackupArgs),
    Restore(restore::args::RestoreArgs),
    Copy(copy::args::CopyArgs),
    VerifyData(verify_data::args::VerifyDataArgs),
    Password(password::args::PasswordArgs),
    #[command(alias = "pvcs")]
    Pvc(pvc::args::PvcArgs),
    Binlog(binlog::args::BinlogArgs),
    #[command(alias = "operations")]
    Operation(operation::args::OperationArgs),
    Report(report::args::ReportArgs),
    Explain(explain::args::ExplainArgs),
    Completion(completion::args::CompletionArgs),
    Version(version::args::VersionArgs),
}

impl Verb {
    /// Whether the verb follows something for as long as the user likes, and so may be silent.
    pub const fn may_be_silent(&self) -> bool {
        matches!(
            self,
            Self::Status(_) | Self::Top(_) | Self::Logs(_) | Self::PortForward(_)
        )
    }

    /// Whether the verb waits for a slow server. The others report that it does not respond.
    pub const fn needs_server(&self) -> bool {
        !matches!(
            self,
            Self::Status(_)
                | Self::Wait(_)
                | Self::CanStop(_)
                | Self::Logs(_)
                | Self::Report(_)
                | Self::Version(_)
                | Self::Failover(_)
                | Self::PortForward(_)
                | Self::Galera(_)
        )
    }

    /// The request of a verb that plans an operation from its arguments and the cluster alone.
    pub fn operation_request(&self) -> Result<Option<OperationRequest<'_>>, Failure> {
        Ok(Some(match self {
            Self::Stop(args) => stop::request(args),
            Self::Start(args) => start::request(args),
            Self::Suspend(args) => suspend::request(args),
            Self::Unsuspend(args) => unsuspend::request(args),
            Self::Upgrade(args) if !args.check => upgrade::request(args),
            Self::Restart(args) => restart::request(args),
            Self::Switchover(args) => switchover::request(args),
            Self::Failover(args) => failover::request(args),
            Self::Scale(args) => scale::request(args),
            Self::Rebuild(args) => rebuild::request(args)?,
            Self::Repair(args) => repair::request(args)?,
            Self::Config(args) => return Ok(config::printed_request(&args.verb)),
            Self::Galera(args) => match &args.verb {
                GaleraVerb::Recover(args) => galera::recover::recover_request(args),
                GaleraVerb::Bootstrap(args) => galera::recover::bootstrap_request(args)?,
                GaleraVerb::Grastate(_) => return Ok(None),
            },
            Self::Password(args) => match &args.verb {
                PasswordVerb::Reset(args) => password::change::reset_request(args),
                PasswordVerb::Rotate(args) => password::change::rotate_request(args),
                _ => return Ok(None),
            },
            Self::Pvc(args) => match &args.verb {
                PvcVerb::Prune(args) => pvc::change::prune_request(args),
                PvcVerb::Expand(args) => pvc::change::expand_request(args),
                PvcVerb::Move(args) => pvc::relocate::move_request(args),
                _ => return Ok(None),
            },
            Self::Operation(args) => match &args.verb {
                OperationVerb::Resume(args) => operation::resume_request(args),
                OperationVerb::Abort(args) => operation::abort_request(args),
                _ => return Ok(None),
            },
            _ => return Ok(None),
        }))
    }

    /// For a verb without an operation: the checks that it makes on its first snapshot.
    pub fn ensure_possible(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        match self {
            Self::VerifyData(args) if !args.check_tables => {
                verify_data::ensure_comparable(snapshot)
            }
            Self::Backup(BackupArgs {
                verb: BackupVerb::Create(args),
            }) => choose_backup_source(snapshot, args.source_pod()).map(drop),
            _ => Ok(()),
        }
    }

    pub fn run(&self, context: &mut CommandContext) -> Result<Exit, Failure> {
        match self {
            Self::Status(args) => status::run_status(args, context),
            Self::Doctor(args) => doctor::run_doctor(args, context),
            Self::Wait(args) => wait::run_wait(args, context),
            Self::CanStop(args) => can_stop::run_can_stop(args, context),
            Self::Monitor(args) => monitor::run_monitor(args, context),
            Self::Top(args) => top::run_top(args, context),
            Self::Kill(args) => kill::run_kill(args, context),
            Self::Logs(args) => logs::run_logs(args, context),
            Self::Sql(args) => sql::run_sql(args, context),
            Self::PortForward(args) => port_forward::run_port_forward(args, context),
            Self::Config(args) => config::run_config(args, context),
            Self::Database(args) => database::run_database(args, context),
            Self::Galera(args) => galera::run_galera(args, context),
            Self::Stop(args) => stop::request(args).run(context),
            Self::Start(args) => start::request(args).run(context),
            Self::Suspend(args) => suspend::request(args).run(context),
            Self::Unsuspend(args) => unsuspend::request(args).run(context),
            Self::Upgrade(args) if args.check => upgrade::check::run_check(args, context),
            Self::Upgrade(args) => upgrade::request(args).run(context),
            Self::Restart(args) => restart::request(args).run(context),
            Self::Switchover(args) => switchover::request(args).run(context),
            Self::Failover(args) => failover::request(args).run(context),
            Self::Scale(args) => scale::request(args).run(context),
            Self::Rebuild(args) => rebuild::request(args)?.run(context),
            Self::Repair(args) => repair::request(args)?.run(context),
            Self::Backup(args) => backup::run_backup(args, context),
            Self::Restore(args) => restore::run_restore(args, context),
            Self::Copy(args) => copy::run_copy(args, context),
            Self::VerifyData(args) => verify_data::run_verify_data(args, context),
            Self::Password(args) => password::run_password(args, context),
            Self::Pvc(args) => pvc::run_pvc(args, context),
            Self::Binlog(args) => binlog::run_binlog(args, context),
            Self::Operation(args) => operation::run_operation(args, context),
            Self::Report(args) => report::run_report(args, context),
            Self::Explain(args) => explain::run_explain(args, context),
            Self::Completion(args) => completion::run_completion(args, context),
            Self::Version(args) => version::run_version(args, context),
        }
    }
}

/// In the order of `docs/commands.md`, within each of its groups.
pub const MANUALS: &[&[ManualPage]] = &[
    status::args::MANUAL,
    doctor::args::MANUAL,
    wait::args::MANUAL,
    can_stop::args::MANUAL,
    top::args::MANUAL,
    logs::args::MANUAL,
    kill::args::MANUAL,
    sql::args::MANUAL,
    port_forward::args::MANUAL,
    database::args::MANUAL,
    config::args::MANUAL,
    monitor::args::MANUAL,
    galera::args::MANUAL,
    stop::MANUAL,
    start::MANUAL,
    suspend::MANUAL,
    unsuspend::MANUAL,
    upgrade::MANUAL,
    restart::MANUAL,
    switchover::MANUAL,
    failover::MANUAL,
    scale::MANUAL,
    password::args::MANUAL,
    repair::args::MANUAL,
    rebuild::MANUAL,
    backup::create::args::MANUAL,
    backup::schedule::args::MANUAL,
    backup::list::args::MANUAL,
    backup::prune::args::MANUAL,
    backup::logs::args::MANUAL,
    backup::show::args::MANUAL,
    backup::verify::args::MANUAL,
    backup::extract::args::MANUAL,
    backup::errant::args::MANUAL,
    restore::args::MANUAL,
    copy::args::MANUAL,
    verify_data::args::MANUAL,
    pvc::args::MANUAL,
    binlog::args::MANUAL,
    operation::args::MANUAL,
    report::args::MANUAL,
    explain::args::MANUAL,
    completion::args::MANUAL,
    version::args::MANUAL,
];
