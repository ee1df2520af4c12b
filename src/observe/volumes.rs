//! Observes PVCs, their nodes and their files.

pub mod binlog_files;
pub(crate) mod claim_nodes;
pub mod new_volume;
pub(crate) mod reserved;
pub(crate) mod sharing;
pub mod storage;
pub mod volume_contents;
