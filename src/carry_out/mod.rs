//! Changes the cluster one step at a time: each step is shown, confirmed, carried out, and read
//! back.

pub mod backup;
pub mod binlog_purge;
pub mod client_account;
pub mod client_site;
pub mod dirty_pages;
pub mod executor;
pub mod galera;
pub mod helper;
mod in_pod;
pub mod lease;
pub mod maintenance;
pub mod next_passwords;
pub mod operation;
pub mod passwords;
pub mod pod_admission;
pub mod random_password;
mod relay;
pub mod replication;
pub mod sessions;
pub mod volumes;

use crate::api::writes::ChangeFailure;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::names::Ordinal;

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
