//! Arguments and examples of `backup create`.

use std::path::Path;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, ValueEnum, ValueHint};

use model::backup::encryption::KeySource;
use model::backup::place::NewBackupDestination;
use model::kubernetes::target_name::TargetName;

use crate::flags::duration;
use crate::flags::manual::{CHECKING_COMMAND_EXITS, ManualPage};
use crate::flags::pod_name::PodName;

fn destination_parser() -> impl TypedValueParser<Value = NewBackupDestination> {
    OsStringValueParser::new().try_map(|text| NewBackupDestination::parse(text, Path::is_dir))
}

/// Back up the databases of a cluster
///
/// The backup is made on a replica, or on a Galera member, while clients continue to read and
/// write.
///
/// A logical backup is a dump in SQL. It contains tables, views, routines, events, triggers and
/// accounts. A physical one is a copy of all files of the server, made by mariadb-backup: faster
/// for large databases. A snapshot is a VolumeSnapshot of the server's PVC, taken while that server
/// blocks commits.
///
/// The name tells the format: `.sql` and `.xb` are not compressed, `.gz` is gzip, `.zst` is zstd.
/// `--to -` writes to stdout, not compressed.
///
/// The backup appears when it is complete. Its description is stored beside it as FILE.json, with
/// its checksum and position.
#[derive(Args, Clone, Debug)]
pub struct BackupCreateArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Local file to create, pvc/NAME[/PATH], s3://BUCKET/KEY (also gs:// and az://), - or
    /// volumesnapshot/NAME. backup/NAME or physicalbackup/NAME: mariadb-operator makes the backup
    /// now, as this object of it describes [default: a local file or a snapshot, named by cluster
    /// and time]
    #[arg(id = "new_file", long = "to", value_name = "FILE", value_hint = ValueHint::FilePath, value_parser = destination_parser())]
    pub to: Option<NewBackupDestination>,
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
    /// Leave accounts and grants out of a logical backup
    #[arg(long)]
    pub no_accounts: bool,
    /// Encrypt with age: a file or secret/NAME:KEY with keys of age or a passphrase, or a public key
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath)]
    pub encrypt_with: Option<KeySource>,
    /// Time limit for the whole command; 0: no limit
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0")]
    pub timeout: Duration,
}

impl BackupCreateArgs {
    /// The pod of `--from`, or else the pod that names the cluster.
    #[must_use]
    pub fn source_pod(&self) -> Option<&str> {
        let from = self.from.as_ref().map(|pod| pod.0.as_str());
        from.or_else(|| self.target.as_ref()?.pod())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BackupMethod {
    Logical,
    Physical,
    Snapshot,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "backup create",
    examples: &[
        (
            "A dump of all databases, in a local file",
            "backup create db --to db.sql",
        ),
        (
            "A copy of all files, on a PVC",
            "backup create db --to pvc/backups/monday --method physical",
        ),
    ],
    exit_codes: CHECKING_COMMAND_EXITS,
}];
