//! Operations on PersistentVolumeClaims.

pub(crate) mod expand;
pub(crate) mod prune;
pub mod relocate;
