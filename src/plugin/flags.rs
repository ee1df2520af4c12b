//! The flags and values that several verbs have, as clap types. No Kubernetes client, no I/O.

pub mod backup;
pub mod duration;
pub mod global;
pub mod manual;
pub mod pod_name;
pub mod table_name;
pub mod write;
