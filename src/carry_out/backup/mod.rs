//! Backups: made from a server, stored in a local file or on a PVC, tried on a temporary server, and loaded.

mod catalog;
pub mod drill;
mod drill_input;
mod dump_script;
pub mod errant;
pub mod foreign;
pub mod job;
pub mod loader;
mod make;
pub mod operated;
mod order;
pub mod reader;
mod replace;
mod replay;
mod restore;
pub mod schedule;
mod schemas;
pub mod storage;

use std::fs::File;
use std::path::Path;

use jiff::Timestamp;

use crate::api::transfer::send;
use crate::api::{Api, PodRef};
use crate::model::backup::Dump;
use crate::model::fact::Why;
use crate::process::Clock;

use super::in_pod;

pub use dump_script::DumpOptions;
pub use make::To;
use order::Sent;
pub use order::{Order, contents, events};
use schemas::foreign_folder_filter;
pub use storage::local::remove;

const SEND: &str = include_str!("send.sh");
const FILES: &str = concat!(
    include_str!("../../decide/helper/folders.sh"),
    include_str!("files.sh")
);
const LOAD: &str = include_str!("load.sh");

/// Now, without its fraction of a second.
fn second(clock: Clock) -> Timestamp {
    let now = clock.now();
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// Runs the dump in `file` on a server that has these `foreign_folders` in its data directory.
///
/// # Errors
/// Why it was not run to its end.
async fn load(
    api: &Api,
    pod: &PodRef,
    dump: &Dump,
    file: &Path,
    foreign_folders: &[String],
) -> Result<(), Why> {
    let size = dump.size_bytes.to_string();
    let script = in_pod::script(
        api,
        &[
            ("size", &size),
            ("packer", dump.packer()),
            ("filter", &foreign_folder_filter(foreign_folders)),
        ],
        &[LOAD],
        "load",
    );
    send_file(api, pod, &script, file).await
}

/// Runs a script that reads `file`.
async fn send_file(api: &Api, pod: &PodRef, script: &str, file: &Path) -> Result<(), Why> {
    let local = |problem| Why::Failed(format!("{} cannot be read: {problem}", file.display()));
    let mut read = File::open(file).map_err(local)?;
    send(api, pod, script, &mut read, in_pod::DONE)
        .await
        .map_err(|cut| cut.why(local))
}
