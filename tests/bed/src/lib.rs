//! A real Kubernetes on one Linux machine, for the tests of `kubectl mariadb`.
//!
//! Other systems get only the parts of [`testing`] that the hermetic tests use.

#[cfg(target_os = "linux")]
mod bed;
#[cfg(target_os = "linux")]
pub mod cache;
#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
pub mod command;
#[cfg(target_os = "linux")]
pub mod components;
#[cfg(target_os = "linux")]
mod control_plane;
#[cfg(target_os = "linux")]
pub mod dns;
#[cfg(target_os = "linux")]
pub mod host;
#[cfg(target_os = "linux")]
pub mod images;
#[cfg(target_os = "linux")]
pub mod layout;
#[cfg(target_os = "linux")]
mod logs;
#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod node;
#[cfg(target_os = "linux")]
pub mod operator;
#[cfg(target_os = "linux")]
mod pki;
#[cfg(target_os = "linux")]
pub mod process;
#[cfg(target_os = "linux")]
pub mod progress;
#[cfg(target_os = "linux")]
pub mod provisioner;
#[cfg(target_os = "linux")]
mod service;
#[cfg(target_os = "linux")]
mod status;
#[cfg(target_os = "linux")]
mod template;
pub mod testing;

#[cfg(target_os = "linux")]
pub use bed::{Bed, UpOptions, build_with_low_priority};
#[cfg(target_os = "linux")]
pub use control_plane::{ControlPlaneComponent, ControlPlaneHandle};
#[cfg(target_os = "linux")]
pub use node::{Node, NodeService, init};
#[cfg(target_os = "linux")]
pub use status::BedStatus;
