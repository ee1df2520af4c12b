//! Arguments and examples of the `pvc` commands.

use clap::{Args, Subcommand};

use model::failure::Exit;
use model::kubernetes::target_name::{TargetName, is_valid_object_name};
use model::volumes::quantity::Quantity;

use crate::flags::manual::{ManualPage, WRITE_COMMAND_EXITS};
use crate::flags::write::{ChangeFlags, ClusterChangeArgs};

/// List, measure, delete, expand and move the PVCs of clusters
#[derive(Args, Clone, Debug)]
#[command(disable_help_subcommand = true)]
pub struct PvcArgs {
    #[command(subcommand)]
    pub verb: PvcVerb,
}

#[derive(Subcommand, Clone, Debug)]
pub enum PvcVerb {
    #[command(alias = "ls")]
    List(PvcListArgs),
    Usage(PvcUsageArgs),
    Prune(PvcPruneArgs),
    Expand(PvcExpandArgs),
    Move(PvcMoveArgs),
}

/// List the PVCs of MariaDB, their content, and whether they are in use
///
/// PVCs of deleted clusters are found by the labels of mariadb-operator and of the Bitnami charts.
/// If only the name fits, the cluster is marked with `?`.
///
/// With --inspect, helper pods read the volumes that no pod mounts. The command asks first, and the
/// volumes are mounted read-only.
#[derive(Args, Clone, Debug)]
pub struct PvcListArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: all clusters of the namespace]
    pub target: Option<TargetName>,
    /// List the PVCs of all namespaces
    #[arg(short = 'A', long, conflicts_with_all = ["target", "inspect"])]
    pub all_namespaces: bool,
    /// Read the volumes that no pod mounts, in helper pods
    #[arg(long)]
    pub inspect: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

/// Show what uses the space of each volume that a server writes to
///
/// Sums up tables, binary and relay logs, the gcache, undo and redo logs, and temporary files. The
/// volumes of a pod whose container does not run are not read.
#[derive(Args, Clone, Debug)]
pub struct PvcUsageArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
}

/// Delete PVCs left by a scale-in, if the members have all of their data
///
/// Two checks 8 seconds apart must show that all members are healthy. Then helper pods read the
/// left-over volumes, read-only. A PVC is deleted only if it is empty, or if its position is known,
/// belongs to the history of the members and is not ahead of them. PVCs that are kept are listed
/// with the reason.
///
/// The files of a killed Galera member contain no seqno, and those of a killed replica no GTIDs.
/// Such a volume is kept until you accept its loss with --accept-data-loss; -y does not accept it.
#[derive(Args, Clone, Debug)]
pub struct PvcPruneArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// Accept the loss of this volume, exactly as the command prints it; may be repeated
    #[arg(long, value_name = "WHAT", help_heading = "Changes")]
    pub accept_data_loss: Vec<String>,
    #[command(flatten)]
    pub write: ChangeFlags,
}

/// Expand the data volumes of a cluster, one at a time
///
/// Refuses before any change if a PVC cannot be expanded: its StorageClass does not allow it, it is
/// being deleted, or it is larger already. The next PVC follows when the file system in the pod
/// shows the new size; if one does not grow, the command ends. The claim template of the
/// StatefulSet keeps its size, because Kubernetes does not allow that change.
#[derive(Args, Clone, Debug)]
pub struct PvcExpandArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// New size of each data volume, such as 20Gi or 1.5T
    #[arg(long, value_name = "SIZE")]
    pub size: Quantity,
    #[command(flatten)]
    pub write: ChangeFlags,
}

/// Move the data of a single server to a new volume
///
/// The data may be in the container, on an emptyDir, on a hostPath, or on a PVC that is too small or
/// of the wrong class. Clients cannot write during the copy. A server is started on the copy before
/// it is used; if that fails, the old files are used again. An old volume is never deleted.
#[derive(Args, Clone, Debug)]
pub struct PvcMoveArgs {
    /// Class of the new volume [default: the present one, or the default class]
    #[arg(long, value_name = "CLASS")]
    pub storage_class: Option<String>,
    /// Size of the new volume [default: the present one, or twice the data and at least 8Gi]
    #[arg(long, value_name = "SIZE")]
    pub size: Option<Quantity>,
    /// Use this empty PVC instead of creating one
    #[arg(long, value_name = "pvc/NAME", value_parser = parse_claim, conflicts_with_all = ["storage_class", "size"])]
    pub to: Option<String>,
    /// Do not try the next start on scratch volumes first
    #[arg(long, help_heading = "Changes")]
    pub skip_rehearsal: bool,
    #[command(flatten)]
    pub cluster: ClusterChangeArgs,
}

fn parse_claim(text: &str) -> Result<String, &'static str> {
    let name = text.strip_prefix("pvc/").unwrap_or(text);
    is_valid_object_name(name)
        .then(|| name.to_owned())
        .ok_or("write pvc/NAME")
}

pub const MANUAL: &[ManualPage] = &[
    ManualPage {
        command: "pvc list",
        examples: &[
            (
                "The PVCs of a cluster, and which of them are needed",
                "pvc list db",
            ),
            (
                "Also read the volumes that no pod mounts",
                "pvc list db --inspect",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc usage",
        examples: &[
            ("What uses the volumes of a cluster", "pvc usage db"),
            ("The same for a script", "pvc usage db -o json"),
        ],
        exit_codes: &[Exit::Unobserved, Exit::Declined, Exit::Forbidden],
    },
    ManualPage {
        command: "pvc prune",
        examples: &[
            ("Delete PVCs left by a scale-in", "pvc prune db"),
            ("Only show what would be deleted", "pvc prune db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc expand",
        examples: &[
            ("Expand the data volumes", "pvc expand db --size 2Gi"),
            (
                "Only show what would be done",
                "pvc expand db --size 2Gi --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc move",
        examples: &[
            ("Put data that is on no PVC on one", "pvc move db"),
            (
                "Replace a volume that cannot grow",
                "pvc move db --size 20Gi",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
];
