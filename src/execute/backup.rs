//! Creates backups, keeps them in a [`storage`], tests them on a temporary server, and restores
//! them.

mod dump_script;
pub mod errant;
mod error;
pub mod foreign;
pub mod job;
pub(crate) mod loader;
pub mod local_dump;
pub mod logs;
pub mod operator_backup;
mod prepare;
pub mod reader;
mod receive;
mod recompress;
pub mod storage;
mod task;
pub mod temporary_server;
mod temporary_server_error;
mod temporary_server_input;

use jiff::Timestamp;

use api::process::Clock;

pub use dump_script::DumpOptions;
use error::BackupCreationError;
pub use prepare::prepare_backup_task;
use task::TransferredBackup;
pub use task::{BackupTask, read_server_contents};
pub(crate) use task::{read_all_enabled_events, read_enabled_events};

const SEND_BACKUP_SCRIPT: &str = include_str!("backup/send.sh");
const LOAD_SQL_SCRIPT: &str = include_str!("backup/load.sh");

pub(crate) fn now_in_whole_seconds(clock: Clock) -> Timestamp {
    let now = clock.now();
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// Runs work that may take minutes on its own thread, so that the heartbeat and Ctrl-C keep
/// working.
pub(crate) async fn run_in_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(work()));
    receiver.await.expect("the thread sends its result")
}
