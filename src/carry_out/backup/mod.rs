//! Backups: made from a server, kept in a [`storage`], tried on a temporary server, and loaded.

mod catalog;
pub mod drill;
mod drill_input;
mod dump_script;
pub mod errant;
pub mod foreign;
pub mod job;
pub mod loader;
pub mod logs;
mod make;
pub mod operated;
pub mod operator_restore;
mod order;
pub mod reader;
mod recompress;
mod replace;
pub mod restore;
pub mod schedule;
mod schemas;
pub mod storage;

use jiff::Timestamp;

use crate::process::Clock;

pub use dump_script::DumpOptions;
pub use make::To;
use order::Sent;
pub use order::{Order, contents, events};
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
