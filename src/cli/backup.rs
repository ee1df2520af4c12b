//! `backup …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum, ValueHint};
use jiff::Timestamp;

use super::duration;
use super::pod_name::PodName;
use crate::model::place::{Destination, Place};
use crate::model::target_name::TargetName;

/// A local file, `pvc/NAME/FILE` or `s3://BUCKET/KEY`.
pub(super) fn place() -> impl TypedValueParser<Value = Place> {
    OsStringValueParser::new().try_map(Place::parse)
}

fn destination() -> impl TypedValueParser<Value = Destination> {
    OsStringValueParser::new().try_map(Destination::parse)
}

/// Back up a cluster; list, check and convert backups
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub verb: BackupVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum BackupVerb {
    Create(Create),
    List(List),
    Show(ShowArgs),
    Verify(Verify),
    Extract(Extract),
    Errant(SaveErrant),
}

/// Back up the databases of a cluster
///
/// The backup is made on a replica, or on a Galera member, while clients continue to read and write.
///
/// A logical backup is a dump in SQL. It contains tables, views, routines, events and triggers, but no accounts. A physical one is a copy of
/// all files of the server, made by mariadb-backup: faster for large databases. A snapshot is a VolumeSnapshot of the server's PVC, taken
/// while that server blocks commits. `--to-time` accepts the last two.
///
/// The backup appears when it is complete. Its description is stored beside it as FILE.json, with its checksum and position.
#[derive(Args, Clone, Debug)]
pub struct Create {
    /// NAME, sts/NAME or mariadb/NAME [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Local file to create, pvc/NAME[/FILE], s3://BUCKET/KEY or volumesnapshot/NAME. backup/NAME or physicalbackup/NAME: mariadb-operator
    /// makes the backup now, as this object of it describes [default: a local file or a snapshot, named by cluster and time]
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath, value_parser = destination())]
    pub to: Option<Destination>,
    /// How the backup is made [default: logical, or snapshot for volumesnapshot/NAME]
    #[arg(long, value_enum)]
    pub method: Option<BackupMethod>,
    /// VolumeSnapshotClass of a snapshot [default: the default class]
    #[arg(long, value_name = "NAME")]
    pub snapshot_class: Option<String>,
    /// Server to back up [default: a replica, or a Synced member]
    #[arg(id = "pod", long = "from", value_name = "POD")]
    pub from: Option<PodName>,
    /// Back up only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BackupMethod {
    Logical,
    Physical,
    Snapshot,
}

/// Show the last backup of a cluster, its schedules, and the times that can be restored
///
/// Schedules are the Backup and PhysicalBackup objects of mariadb-operator, and CronJobs that mention a backup and the cluster. The exit
/// code is 3 if no backup is known, or if a schedule has failed or is late.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// NAME, sts/NAME or mariadb/NAME [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Show the times that can be restored from this backup [default: the last one of `backup create`]
    #[arg(id = "file", long = "from", value_name = "FILE", value_hint = ValueHint::FilePath, value_parser = place())]
    pub from: Option<Place>,
}

/// List the backups in a folder, on a PVC or in a bucket, the newest first
///
/// A file whose size differs from its description is marked; `backup verify` also compares its checksum.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// Local folder, pvc/NAME, s3://BUCKET/PREFIX or volumesnapshot/ [default: the current folder]
    #[arg(value_hint = ValueHint::DirPath, value_parser = place())]
    pub folder: Option<Place>,
    #[command(flatten)]
    pub beside: Beside,
}

/// The cluster that helper pods are made like.
#[derive(Args, Clone, Debug, Default)]
pub struct Beside {
    /// Cluster whose image and storage class a helper pod gets [default: the only one of the namespace]
    #[arg(id = "target", long = "like", value_name = "NAME")]
    pub like: Option<TargetName>,
    /// Image of a temporary server [default: that of the cluster]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}

/// Check that a backup is complete, or that a server starts on it
///
/// Snapshots have no checksum, nor have the files of mariadb-operator and other programs (`*.sql`, `*.xb`, also compressed): they require
/// `--level start`.
#[derive(Args, Clone, Debug)]
pub struct Verify {
    /// The backup: a local file, pvc/NAME/FILE, s3://BUCKET/KEY or volumesnapshot/NAME
    #[arg(value_hint = ValueHint::FilePath, value_parser = place())]
    pub file: Place,
    /// How much is checked
    #[arg(long, value_enum, default_value_t)]
    pub level: Level,
    #[command(flatten)]
    pub beside: Beside,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Level {
    /// The file is as it was made
    #[default]
    Checksum,
    /// A helper pod extracts a physical backup, and applies its redo log
    Prepare,
    /// A temporary server is started on the backup, and reads every table
    Start,
}

/// Make a dump from a backup: of some databases, or as of a later time
///
/// A temporary server is started on the backup, in a pod that no client can reach, and dumped to a local file. `restore` accepts that file.
///
/// With `--to-time`, the changes since the backup are applied first. They come from the binary logs of the running cluster.
#[derive(Args, Clone, Debug)]
pub struct Extract {
    /// The backup: a local file, pvc/NAME/FILE, s3://BUCKET/KEY or volumesnapshot/NAME
    #[arg(value_hint = ValueHint::FilePath, value_parser = place())]
    pub file: Place,
    /// Local file to create
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub to: PathBuf,
    /// The databases as they were at the end of this second: 2026-12-24T14:31:59Z, or with an offset such as +01:00
    #[arg(long, value_name = "TIME")]
    pub to_time: Option<Timestamp>,
    /// Only this database; may be repeated [default: all]
    #[arg(short = 'D', long, value_name = "NAME")]
    pub database: Vec<String>,
    #[command(flatten)]
    pub beside: Beside,
}

/// Save the transactions that a server has and the primary lacks
///
/// An old primary has such transactions after a failover, and a replica after clients wrote to it. They are copied from its binary log to a
/// local SQL file, with the changed rows as comments. `sql --write --file` applies them to the primary, and `rebuild` deletes them on the
/// server.
///
/// The container must have mariadb-binlog 10.9 or later, and the binary log must not be encrypted. If some of the transactions were
/// purged, the exit code is 1.
#[derive(Args, Clone, Debug)]
pub struct SaveErrant {
    /// The old primary or the replica
    #[arg(value_name = "POD")]
    pub pod: PodName,
    /// Local file to create
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub to: PathBuf,
}
