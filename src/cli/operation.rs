//! Arguments of the commands that run an operation, such as `stop`, `scale` and `switchover`, and
//! of `operation …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum, ValueHint};
use jiff::Timestamp;

use super::backup::location_parser;
use super::duration;
use super::pod_name::PodName;
use super::write::ChangeFlags;
use crate::decide::restore::scope::RestoreSelection;
use crate::model::backup::encryption::KeySource;
use crate::model::backup::place::BackupLocation;
use crate::model::target_name::TargetName;

// Commands that begin an operation.
#[derive(Subcommand, Clone, Debug)]
pub enum ChangeVerb {
    /// Stop all servers of a cluster, and keep their data
    ///
    /// The database is down until `start`. With replication, the primary becomes read-only and the
    /// replicas catch up first. Galera members stop one at a time, from the highest ordinal down,
    /// and only while all others are Synced.
    Stop(ClusterChangeArgs),
    Start(StartArgs),
    /// Pause mariadb-operator for a cluster
    ///
    /// Until `unsuspend`, the operator does no failover, recovery, rollout or physical backup, and
    /// does not update the status of its object. The servers keep running. The command ends when
    /// the operator has finished its current work and confirms the suspension.
    Suspend(ClusterChangeArgs),
    /// Resume mariadb-operator for a cluster
    ///
    /// Refuses if the operator would do harm at once: a stopped cluster, no primary component,
    /// another number of pods than its object says, a forced bootstrap or its file left over. The
    /// command ends when the operator reports that the cluster is ready.
    Unsuspend(ClusterChangeArgs),
    Upgrade(UpgradeArgs),
    Restart(RestartArgs),
    Switchover(SwitchoverArgs),
    Failover(FailoverArgs),
    Scale(ScaleArgs),
    Rebuild(RebuildArgs),
    Repair(super::repair::RepairArgs),
}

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

/// Start a stopped cluster
///
/// A single server or a replication cluster starts in its former roles, also after `kubectl scale
/// --replicas=0`. A Galera cluster must have been stopped with `stop`: it is bootstrapped from the
/// member that stopped last, in a separate pod, and the others join.
#[derive(Args, Clone, Debug)]
pub struct StartArgs {
    /// Number of servers, if `stop` has not recorded it [default: one for each PVC]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Changes")]
    pub replicas: Option<u32>,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

/// Replace the data of a Galera member or a replica by a copy
///
/// A Galera member takes an SST. The other members must form one primary component with a Synced
/// donor, and keep the majority meanwhile. The data of the member is marked as invalid and its pod
/// is deleted, so that the next server takes an SST. The command ends when the member is Synced
/// with all former members.
///
/// A replica gets a copy of another replica, or of the primary if no other replica can be copied.
/// The copy is made beside the old data, so the volume must have room for both. When the copy is
/// complete, the server stops and the old data is deleted. The command ends when the replica has
/// caught up.
///
/// Transactions that only this server has are listed, and require --accept-data-loss.
#[derive(Args, Clone, Debug)]
pub struct RebuildArgs {
    /// Delete the PVC of a volume that is lost with its node, and start on a new one
    #[arg(long, help_heading = "Changes")]
    pub new_volume: bool,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub pod_change: PodChangeArgs,
}

/// Roll out a new image, one pod at a time
///
/// First, a pod without volumes tries the image. Then image and partition are set in one request,
/// and the partition is lowered by one ordinal at a time, down to --partition. The next pod is
/// replaced only when two checks 8 seconds apart agree that every Galera member is Synced in one
/// component, or that every replica has caught up and is read-only. For a newer series, the system
/// tables of each server are upgraded.
///
/// The command ends at --partition. Run it again with a lower partition to continue; --image is
/// optional then. Within a series, --image with the old image reverts the upgrade; so does
/// `operation abort` while the command that set the image is unfinished.
#[derive(Args, Clone, Debug)]
pub struct UpgradeArgs {
    /// Image for the database container [default: the one in the pod template]
    #[arg(long, help_heading = "Changes")]
    pub image: Option<String>,
    /// Lowest ordinal that gets the image; the pods below keep theirs [default: all pods get it]
    #[arg(long, value_name = "ORDINAL", help_heading = "Changes")]
    pub partition: Option<u32>,
    /// Change only the partition, because Argo CD or Flux sets the image
    #[arg(long, conflicts_with_all = ["image", "gitops_paused"], help_heading = "Changes")]
    pub follow: bool,
    /// Allow a Galera cluster to skip a long-term series, which MariaDB does not document
    #[arg(long, help_heading = "Changes")]
    pub allow_lts_skip: bool,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

/// Restart the pods of a cluster, one at a time
///
/// Each pod is evicted, so that PodDisruptionBudgets are respected. The next one follows when two
/// checks 8 seconds apart agree that all members are Synced, or that all replicas have caught up.
/// The StatefulSet is not changed. A pod whose server does not serve clients is restarted only if
/// --pod names it.
#[derive(Args, Clone, Debug)]
pub struct RestartArgs {
    /// Restart only this pod
    #[arg(long, value_name = "POD", help_heading = "Changes")]
    pub pod: Option<PodName>,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

/// Move the primary to another server, without data loss
///
/// The primary becomes read-only, the new one applies everything that the old one has, and is
/// promoted. The other servers then replicate from it, and the Services that selected the old
/// primary select the new one. If a server does not catch up in time, the old primary is made
/// writable again.
///
/// If --to names the current primary, the roles are restored, for example after restarts or a
/// failover: it becomes the only writable server, and the others are attached to it.
///
/// On a cluster of mariadb-operator, the operator moves the primary. On a Galera cluster, where
/// every member is writable, only the Services that select a single member change. Clients keep
/// their connections to the old member, unless you add --drain.
#[derive(Args, Clone, Debug)]
pub struct SwitchoverArgs {
    /// New primary [default: the replica that is closest to the primary]
    #[arg(long, value_name = "POD", help_heading = "Changes")]
    pub to: Option<PodName>,
    /// Refuse if another server is the primary now
    #[arg(long, value_name = "POD", help_heading = "Changes")]
    pub expected_primary: Option<PodName>,
    /// Refuse if a replica lags further behind the primary
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "1s", help_heading = "Changes")]
    pub max_lag: Duration,
    /// How clients reach the primary: through Services, which are changed, or by external means,
    /// which you change yourself
    #[arg(long, value_enum, default_value_t, help_heading = "Changes")]
    pub routing: Routing,
    /// Galera: also close the client connections to the old member, each after its transaction, the
    /// last ones after this time. On other clusters they are always closed
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, help_heading = "Changes")]
    pub drain: Option<Duration>,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

/// Restore a backup or any SQL dump
///
/// The result is that of `mariadb DB < FILE`: what the file does not contain stays. A backup of
/// `backup create` replaces its databases as a whole. The plan lists what is replaced and dropped.
///
/// The dump is loaded into staging databases on the cluster, while clients continue to write. When
/// the cluster has accepted all of it, the tables are swapped, and what was replaced is saved to a
/// local file. A file that changes existing tables, or a cluster without room for a second copy, is
/// loaded in place instead, while clients cannot write.
///
/// A tar archive of dumps and a folder of mydumper count as one dump. A physical backup or a
/// snapshot becomes a dump first, as `backup extract` makes it.
///
/// `--method physical` replaces the data directories instead: much faster for large databases, and
/// possible while the servers are down. It stops the cluster, and archives the old data on new
/// PVCs, which stay until you delete them.
#[derive(Args, Clone, Debug)]
pub struct RestoreArgs {
    /// The backup: a local file, pvc/NAME/FILE, s3://BUCKET/KEY (also gs:// and az://),
    /// volumesnapshot/NAME, cronjob/NAME, backup/NAME or physicalbackup/NAME; -: stdin
    #[arg(id = "file", long = "from", value_name = "FILE", value_hint = ValueHint::FilePath, value_parser = location_parser(), help_heading = "Changes")]
    pub from: BackupLocation,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath, help_heading = "Changes")]
    pub decrypt_with: Option<KeySource>,
    /// How the backup is restored
    #[arg(long, value_enum, default_value_t, help_heading = "Changes")]
    pub method: RestoreMethod,
    /// The databases as they were at the end of this second: 2026-12-24T14:31:59Z, or with an
    /// offset such as +01:00
    #[arg(long, value_name = "TIME", help_heading = "Changes")]
    pub to_time: Option<Timestamp>,
    /// Restore only this database of the backup; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME", help_heading = "Changes")]
    pub database: Vec<String>,
    /// Restore only this table or view, with its triggers; may be repeated
    #[arg(long, value_name = "DB.TABLE", value_parser = parse_table, help_heading = "Changes")]
    pub table: Vec<(String, String)>,
    /// Restore under this name; also the database for a file that names none
    #[arg(long, value_name = "DB", help_heading = "Changes")]
    pub into: Option<String>,
    /// Replace the databases as a whole: drop what the file does not contain
    #[arg(long, conflicts_with = "table", help_heading = "Changes")]
    pub replace: bool,
    /// Create the accounts of the backup that the cluster lacks [default: in a new cluster; else
    /// only definers]
    #[arg(long, help_heading = "Changes")]
    pub accounts: bool,
    /// Load a script in place although clients write, because they only use other tables
    #[arg(long, help_heading = "Changes")]
    pub ignore_writers: bool,
    /// Local file for what is replaced [default: beside a local backup, else in the current folder]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Changes")]
    pub save_to: Option<PathBuf>,
    /// With --method physical: number of members of a StatefulSet that is scaled to 0
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Changes")]
    pub replicas: Option<u32>,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

impl RestoreArgs {
    /// Whether the backup is read from stdin (`--from -`).
    #[must_use]
    pub fn reads_stdin(&self) -> bool {
        matches!(&self.from, BackupLocation::Local(file) if file.as_os_str() == "-")
    }

    #[must_use]
    pub fn selection(&self) -> RestoreSelection {
        RestoreSelection {
            databases: self.database.clone(),
            database_and_table_names: self.table.clone(),
            target_database: self.into.clone(),
            replaces_databases: self.replace,
            creates_accounts: self.accounts,
            ignores_writers: self.ignore_writers,
        }
    }
}

/// The error for a command-line argument that is not of the form `DB.TABLE`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write DB.TABLE, with backquotes around a name that contains a dot")]
pub(super) struct InvalidTableName;

/// Parses `DB.TABLE`, such as `shop.orders`. A name that contains a dot is written in backquotes.
pub(super) fn parse_table(text: &str) -> Result<(String, String), InvalidTableName> {
    let parts = match text.strip_prefix('`') {
        Some(quoted) => quoted.split_once("`."),
        None => text.split_once('.'),
    };
    match parts.map(|(database, table)| (database, table.trim_matches('`'))) {
        Some((database, table)) if !database.is_empty() && !table.is_empty() => {
            Ok((database.to_owned(), table.to_owned()))
        }
        _ => Err(InvalidTableName),
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum RestoreMethod {
    /// Load SQL into the running cluster
    #[default]
    Logical,
    /// Replace the files of all servers by a physical backup or a snapshot
    Physical,
    /// Have mariadb-operator load the newest dump of backup/NAME, with a Restore object
    Operator,
}

/// Replace a primary that does not run any more
///
/// The replica that has received most is promoted after it has applied everything. The other
/// replicas then replicate from it, and the Services that selected the old primary select the new
/// one. The old primary must not run: if its server hangs, its pod is deleted first.
///
/// What the old primary committed last may be on no replica. When it returns, it becomes a replica,
/// unless it has such transactions: they are listed, and saved to POD-errant-TIME.sql in the
/// current folder. While the primary responds and its replicas can connect to it, use `switchover`.
#[derive(Args, Clone, Debug)]
pub struct FailoverArgs {
    /// New primary [default: the replica that has received most]
    #[arg(long, value_name = "POD", help_heading = "Changes")]
    pub to: Option<PodName>,
    /// Accept the loss of these transactions, exactly as the refusal prints them
    #[arg(long, value_name = "WHAT", help_heading = "Changes")]
    pub accept_data_loss: Vec<String>,
    /// How clients reach the primary: through Services, which are changed, or by external means,
    /// which you change yourself
    #[arg(long, value_enum, default_value_t, help_heading = "Changes")]
    pub routing: Routing,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Routing {
    #[default]
    Services,
    External,
}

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

impl OperationVerb {
    #[must_use]
    pub const fn confirms_same_data(&self) -> bool {
        matches!(self, Self::Resume(ContinueArgs { resume, .. }) | Self::Abort(AbortArgs { resume, .. }) if resume.same_data)
    }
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
