//! Observes PVCs, their nodes and their files.

pub mod binlog_files;
pub(super) mod claim_nodes;
pub mod reserved;
pub(super) mod sharing;
pub mod storage;
pub mod volume_contents;
