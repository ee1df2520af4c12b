//! Changes the cluster one step at a time: each step is shown, confirmed, carried out, and read
//! back.
//!
//! [`operation`] is the loop that runs every operation and keeps its journal, and [`executor`] does
//! one step. [`helper`] runs helper pods. The other folders have the work of one feature each, such
//! as the bytes of a [`backup`] or a [`restore`].
//!
//! It may use every crate of the plugin but the commands. `plan` decides what to do, and the caller
//! prints and asks.

pub mod backup;
pub mod binlog;
pub mod client_site;
pub mod copy;
pub mod database;
pub mod executor;
pub mod galera;
pub mod helper;
pub mod lease;
pub mod maintenance;
pub mod monitor;
pub mod object_writer;
pub mod operation;
pub mod passwords;
pub mod pvc;
mod relay;
mod replication;
pub mod resize;
pub mod restore;
pub mod schedules;
pub mod sessions;
pub mod upgrade_check;

use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

/// Whether a command that changes something is a dry run, and of which kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunMode {
    /// Only show what would be done.
    ClientDryRun,
    /// Show what would be done, and ask the API server whether it would accept it.
    ServerDryRun,
    /// Make the changes, after a confirmation.
    Execute,
}

/// The user's answer to a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    Declined,
    /// `--yes` is not set, and there is no terminal to ask at.
    NoTerminal,
}

/// The path of a member's data directory, for a step that runs a script in it.
fn require_datadir(snapshot: &Snapshot, ordinal: Ordinal) -> Result<&str, ChangeFailure> {
    let member = snapshot.members.get(&ordinal);
    match member.and_then(|member| member.data_dir.known()) {
        Some(data_dir) => Ok(&data_dir.datadir),
        None => Err(ChangeFailure::OutcomeUnknown(format!(
            "the data directory of {} is unknown now",
            snapshot.pod_name(ordinal)
        ))),
    }
}
