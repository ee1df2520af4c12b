//! Operations on PersistentVolumeClaims.

pub mod expand;
pub mod prune;
pub mod relocate;
