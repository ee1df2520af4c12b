//! A rehearsal tries the next start of a member before its pod is replaced (safety C5).
//!
//! The init containers and the start program of the pod template run on scratch volumes. A wrapper
//! is mounted over the server, so that no start program can make it listen or connect.

mod outcome;
mod pod;
mod programs;
#[cfg(test)]
mod tests;

pub use outcome::{RehearsalOutcome, reported_missing_programs, reported_variables};
pub use pod::{PREPARE_CONTAINER_NAME, Rehearsal, RehearsalRequest, SettingsInUse};
pub(crate) use programs::mounted_keys;
pub use programs::{
    ConfigMaps, MountedKey, ProgramCall, current_name, mounted_config_maps, mounted_files,
};
