//! Changes of the cluster, one step at a time: shown, confirmed, carried out, and read back.

pub mod act;
pub mod backup;
mod drain;
mod events;
mod follow;
pub mod grastate;
pub mod helper;
mod in_pod;
pub mod journal;
mod operated_primary;
pub mod operation;
mod outside;
mod pods;
pub mod prepare;
mod relay;
mod relay_log;
mod routing;
mod seed;
mod server;
mod source_host;
mod spec;
mod sst_account;
mod unflag;
pub mod volumes;

/// How far a writing command may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Only show what would be done.
    Plan,
    /// Also ask the API server whether it would accept it.
    Prove,
    /// Do it, after a confirmation.
    Do,
}

/// The user's answer to a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    Declined,
    /// Neither `--yes` nor a terminal to ask at.
    NoTerminal,
}
