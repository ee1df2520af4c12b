//! What can prevent a physical restore.

use diagnose::backup::logs::BinlogReplayError;
use model::cluster::folders::{DataNotOnOnePvc, FolderContents};
use model::fact::Why;
use model::version::Version;

/// Why the files of a cluster cannot be replaced by those of a backup.
#[derive(Debug, thiserror::Error)]
pub(super) enum PhysicalRestoreObstacle {
    #[error("it has {actual_count} members: leave out --replicas")]
    MemberCountMismatch { actual_count: u32 },
    #[error("it is scaled to 0: give its number of members with --replicas")]
    UnknownMemberCount,
    #[error(
        "{pod} may serve clients, but cannot be asked ({why}): correct that, or scale the \
         StatefulSet to 0"
    )]
    UnreachableServer { pod: String, why: Why },
    #[error(transparent)]
    UnreachableTargetTime(#[from] BinlogReplayError),
    #[error(transparent)]
    DataNotOnOnePvc(#[from] DataNotOnOnePvc),
    #[error("{pod} has no PVC {claim} yet")]
    MissingPvc { pod: String, claim: String },
    #[error("{pod} keeps its {contents} in {path}, and not in its data directory")]
    FilesOutsideDatadir {
        pod: String,
        contents: FolderContents,
        path: String,
    },
    #[error("{pod} is on the node {node}, which is NotReady")]
    NodeNotReady { pod: String, node: String },
    #[error("{pod} is a delayed replica or has several sources: that would not be restored")]
    UnsupportedReplication { pod: String },
    #[error(
        "the binary log of {pod} is in InnoDB (binlog_storage_engine), and cannot be replaced: use \
         --method logical"
    )]
    BinlogInInnodb { pod: String },
    #[error("the backup was made by MariaDB {backup_version}, and {pod} runs {server_version}")]
    ReleaseSeriesMismatch {
        pod: String,
        backup_version: Version,
        server_version: Version,
    },
    #[error("lower_case_table_names differs between the backup and {pod}")]
    LowerCaseTableNamesMismatch { pod: String },
    #[error(
        "the member {name} is outside of the StatefulSet, and would keep the old cluster alive: \
         stop it first, or use --method logical"
    )]
    MemberOutsideStatefulSet { name: String },
    #[error(
        "the servers of the StatefulSet {0} belong to it, and would keep the old data: use --method \
         logical, or first scale {0} to 0 and start it on new volumes afterwards"
    )]
    PeerStatefulSet(String),
    #[error("its servers do not all replicate from one primary in the StatefulSet")]
    NoSinglePrimary,
}
