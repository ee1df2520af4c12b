//! The `upgrade` command.

pub mod check;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};

use model::backup::encryption::KeySource;
use model::backup::place::BackupLocation;
use plan::engine::decision::memo::PausedBy;
use plan::operations::upgrade as upgrading;

use crate::common::operation::request::OperationRequest;
use crate::common::operation::stages::upgrade_cluster;
use crate::flags::backup::location_parser;
use crate::flags::duration;
use crate::flags::manual::{CHECKING_COMMAND_EXITS, ManualPage};
use crate::flags::write::ClusterChangeArgs;

/// Roll out a new image, one pod at a time
///
/// First, a pod without volumes tries the image. One of another series also gets all definitions,
/// and must accept them. Then image and partition are set in one request,
/// and the partition is lowered by one ordinal at a time, down to --partition. The next pod is
/// replaced only when every Galera member is Synced in one component, or every replica has caught
/// up and is read-only. For a newer series, the system tables of each server are upgraded.
///
/// The command ends at --partition. Run it again with a lower partition to continue; --image is
/// optional then.
///
/// --undo returns to the previous image, also while a pod is stuck. If a newer series has opened
/// the data of a replica or a Galera member, it is copied again from a server that was held back.
#[derive(Args, Clone, Debug)]
pub struct UpgradeArgs {
    /// Image for the database container [default: the one in the pod template]
    #[arg(long, help_heading = "Changes")]
    pub image: Option<String>,
    /// Lowest ordinal that gets the image; the pods below keep theirs [default: all pods get it]
    #[arg(long, value_name = "ORDINAL", help_heading = "Changes")]
    pub partition: Option<u32>,
    /// Return to the previous image
    #[arg(long, conflicts_with_all = ["image", "partition", "follow", "allow_lts_skip"], help_heading = "Changes")]
    pub undo: bool,
    /// Change only the partition, because Argo CD or Flux sets the image
    #[arg(long, conflicts_with_all = ["image", "gitops_paused"], help_heading = "Changes")]
    pub follow: bool,
    /// Allow a Galera cluster to skip a long-term series, which MariaDB does not document
    #[arg(long, help_heading = "Changes")]
    pub allow_lts_skip: bool,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    /// Upgrade although the new version rejects definitions
    #[arg(long, conflicts_with = "undo", help_heading = "Changes")]
    pub allow_rejected: bool,
    /// Change nothing: try the start, the definitions and the statements of the server's logs with
    /// the image. Exits with 3 if any would fail
    #[arg(long, requires = "image", conflicts_with_all = ["partition", "allow_rejected", "skip_rehearsal", "dry_run"], help_heading = "Check")]
    pub check: bool,
    /// Try the statements that run in this time instead, such as 5m. The general log is on meanwhile
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "check", help_heading = "Check")]
    pub watch_for: Option<Duration>,
    /// Try the statements of this slow log, general log or file of SQL instead
    #[arg(long, value_name = "FILE", requires = "check", help_heading = "Check")]
    pub statements: Option<PathBuf>,
    /// Also run the reads on this backup, with both versions, and time its conversion
    #[arg(long, value_name = "BACKUP", value_hint = ValueHint::FilePath, value_parser = location_parser(), requires = "check", help_heading = "Check")]
    pub from: Option<BackupLocation>,
    /// Key of an encrypted backup: a file, or secret/NAME:KEY [default: the Secret that it was made with]
    #[arg(long, value_name = "KEY", value_hint = ValueHint::FilePath, requires = "from", help_heading = "Check")]
    pub decrypt_with: Option<KeySource>,
    #[command(flatten)]
    pub cluster_change: ClusterChangeArgs,
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "upgrade",
    examples: &[
        (
            "Find out whether the application would still work",
            "upgrade db --image mariadb:11.8.9 --check",
        ),
        (
            "Upgrade only the pod with the highest ordinal",
            "upgrade db --image mariadb:11.8.9 --partition 2",
        ),
        ("Then the others", "upgrade db --partition 0"),
    ],
    exit_codes: CHECKING_COMMAND_EXITS,
}];

fn upgrade_request(args: &UpgradeArgs) -> upgrading::UpgradeRequest {
    upgrading::UpgradeRequest {
        image: args.image.clone(),
        partition: args.partition,
        allows_lts_skip: args.allow_lts_skip,
        is_undo: args.undo,
        ..upgrading::UpgradeRequest::default()
    }
}

pub fn request(args: &UpgradeArgs) -> OperationRequest<'_> {
    let upgrade = upgrade_request(args);
    let mut change = args.cluster_change.skipping_rehearsal(args.skip_rehearsal);
    change.write.allows_rejected = args.allow_rejected;
    OperationRequest::new(
        (change.target.as_ref(), change.write),
        async move |context, api, target| {
            if args.follow {
                context.paused_by = PausedBy::PluginIfPossible;
                context.flags.repeat_gitops_flag("upgrade", "--follow");
            }
            upgrade_cluster(context, api, target, &upgrade, change.gitops_paused).await
        },
    )
}
