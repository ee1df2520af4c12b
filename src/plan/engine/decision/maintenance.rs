//! The work on a member whose server is held: tests of its start, and remedies.

use serde::{Deserialize, Serialize};

use diagnose::report::command::NextCommand;
use model::containers::start_failure::FileRepair;
pub use model::kubernetes::object_edit::{EditedObject, FieldChange, ObjectEdit, is_earlier_image};

use crate::engine::decision::volume_move::{MoveStep, VolumeMove, VolumeSwitch};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Maintenance {
    /// Starts the server in a helper pod without network, and yields a [`Diagnosis`].
    TestStart,
    Apply(Remedy),
    Revert(Remedy),
    /// Removes the helper pod of a command that was killed.
    RemoveHelper,
    SetPasswords(super::passwords::AccountChange),
    /// Adds the declared passwords that the pods themselves need, and keeps the old ones.
    AddPasswordsOfPods,
    /// A server whose data would go with its pod keeps running for this.
    Move(Box<VolumeMove>, MoveStep),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Remedy {
    Edit(ObjectEdit),
    /// Replaces the pod template. Both are names of ControllerRevisions or ReplicaSets.
    RollBack {
        from: String,
        to: String,
    },
    /// `USER:GROUP`, in numbers.
    ChangeOwner(String),
    Files(FileRepair),
    /// Starts the server of this image, and shuts it down.
    RecoverWith(String),
    /// Dumps a copy of the files to this local file.
    Salvage(String),
    /// Replaces the databases by this local dump.
    ReplaceData(String),
    Shell,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// Why the server does not start, as a clause.
    pub cause: String,
    pub treatment: Treatment,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Treatment {
    /// The server has started in the helper pod, or has no data yet.
    NotNeeded,
    /// As `NotNeeded`, but the server rejects the root password of its pod.
    ResetPassword,
    /// Only the start in the real pod can tell more.
    Unknown,
    Apply(Remedy),
    /// The user has to continue with these commands.
    Refer(Vec<NextCommand>),
}

impl Maintenance {
    /// The lasting change of an object.
    #[must_use]
    pub fn edit(&self) -> Option<&ObjectEdit> {
        match self {
            Self::Apply(Remedy::Edit(edit)) => Some(edit),
            Self::Move(plan, MoveStep::Switch(_)) => match &plan.switch {
                VolumeSwitch::Edit(edit) => Some(edit),
                VolumeSwitch::Rebind { .. } => None,
            },
            _ => None,
        }
    }
}

impl Remedy {
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::Edit(edit) => edit.description.clone(),
            Self::RollBack { to, .. } => format!("set the pod template back to the revision {to}"),
            Self::ChangeOwner(owner) => format!(
                "give the data directory to the user {owner}, in a helper pod that runs as root"
            ),
            Self::Files(repair) => file_repair_texts(*repair).0.to_owned(),
            Self::RecoverWith(image) => {
                format!("recover from the crash with {image}, and shut that server down cleanly")
            }
            Self::Salvage(file) => format!(
                "raise innodb_force_recovery on a copy of the files, and save what can be read to {file}"
            ),
            Self::ReplaceData(file) => {
                format!("load {file} into new database files, and set the old ones aside")
            }
            Self::Shell => "start a helper pod with the volume, for a shell".to_owned(),
        }
    }

    /// What the user has to know before confirming.
    #[must_use]
    pub const fn cost(&self) -> Option<&'static str> {
        match self {
            Self::Edit(_) | Self::RollBack { .. } => Some(
                "Make the same change in your manifest or Helm values, or their next use brings the fault back.",
            ),
            Self::Files(repair) => Some(file_repair_texts(*repair).1),
            Self::Salvage(_) => {
                Some("The copy is made on the disk of the node. The volume is only read.")
            }
            Self::ReplaceData(_) => Some(
                "The server will have only the databases of this dump, and its present accounts. Its binary log begins anew.",
            ),
            Self::ChangeOwner(_) | Self::RecoverWith(_) | Self::Shell => None,
        }
    }

    /// Crash recovery is never undone (safety E3).
    #[must_use]
    pub(crate) const fn is_revertible(&self) -> bool {
        !matches!(
            self,
            Self::RecoverWith(_)
                | Self::Salvage(_)
                | Self::Shell
                | Self::Files(FileRepair::PreparedTransactions)
        )
    }

    /// Whether the remedy may stay only if the server then starts in the helper pod.
    #[must_use]
    pub(crate) fn needs_proof(&self) -> bool {
        match self {
            Self::Edit(edit) => edit
                .changes
                .iter()
                .any(|(pointer, _)| pointer.ends_with("/image")),
            Self::Files(FileRepair::TcLog) => false,
            Self::RollBack { .. } | Self::Files(_) | Self::ReplaceData(_) => true,
            _ => false,
        }
    }
}

/// What a repair does, and what it can cost.
const fn file_repair_texts(repair: FileRepair) -> (&'static str, &'static str) {
    match repair {
        FileRepair::AriaLog => (
            "set the Aria log aside, and repair the Aria tables",
            "After a crash, Aria tables can lose their last changes; accounts and routines are in such tables. InnoDB tables lose nothing.",
        ),
        FileRepair::CrashedTables => (
            "repair the system tables, after making a copy of them",
            "Rows on damaged pages are lost; these can be accounts or grants. InnoDB tables lose nothing.",
        ),
        FileRepair::TcLog => (
            "set tc.log aside",
            "This file matters only for commits that a crash has interrupted.",
        ),
        FileRepair::BinaryLog => (
            "set unreadable binary logs aside, and write their index anew",
            "Replicas and point-in-time recovery cannot continue across a missing log: take a new backup.",
        ),
        FileRepair::ReplicationIndex => (
            "set multi-master.info aside",
            "Named replication connections have to be defined again.",
        ),
        FileRepair::PreparedTransactions => (
            "commit the transactions that a crash has left prepared",
            "Their clients had asked for the commit, but may have seen an error. The binary log may lack them.",
        ),
        FileRepair::MissingSystemTables => (
            "create the missing system tables",
            "The accounts and grants of those tables are lost. `kubectl mariadb password reset` creates the accounts that the pod names.",
        ),
        FileRepair::HealthcheckAccount => (
            "give the account healthcheck the password of .my-healthcheck.cnf, and create what is missing of both",
            "A new account gets only the privileges of MARIADB_HEALTHCHECK_GRANTS.",
        ),
        FileRepair::FirstStart => (
            "set all files aside, so that the image creates the database again",
            "The data directory has no table of a user. Only the accounts that the image creates will exist.",
        ),
    }
}
