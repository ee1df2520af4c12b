//! The life of an installation: a sequence of commands and faults on real servers, with the same
//! checks after each. `lives/README.md` is the manual.
//!
//! The checks use only what a user has: commands, their output, SQL and the Kubernetes API.

mod application;
mod backups;
pub mod batch;
mod command;
mod contents;
mod draw;
mod faults;
mod installation;
pub mod known;
mod play;
mod report;
mod script;
mod shorten;
mod site;
mod volumes;

use serde_json::Value;

/// The elements of a JSON array; none if it is absent.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A JSON string; empty if it is absent.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn name_of(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}
