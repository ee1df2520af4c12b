//! The binary logs of a running server.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::api::transfer::{Cut, receive, value};
use crate::api::{Api, PodRef};
use crate::carry_out::backup::SEND;
use crate::carry_out::in_pod;
use crate::model::fact::Why;
use crate::model::log_event::creation_time;
use crate::model::log_summary::{LogSummary, ServerLog, ServerLogs};

use super::LogsError;
use super::reader::{LogFileError, summarize};

const BINLOG: &str = include_str!("binlog.sh");

/// The time limit for listing the logs; there may be thousands.
const LISTING_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct LogServer<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
}

/// A log that was copied to this machine.
pub(super) struct FetchedLog {
    pub summary: LogSummary,
    pub was_decrypted: bool,
}

impl LogServer<'_> {
    /// `is_synchronous`: a Galera member first applies what the others have committed.
    pub(super) async fn list(&self, is_synchronous: bool) -> Result<ServerLogs, LogsError> {
        let settings = [("sync_wait", if is_synchronous { "1" } else { "0" })];
        let script = in_pod::script(self.api, &settings, &[BINLOG], "list_logs");
        let printed = in_pod::printed(self.api, &self.pod, &script, LISTING_TIMEOUT).await;
        let printed = printed.map_err(|why| self.error(why))?;
        parse_listing(&printed)
            .ok_or_else(|| self.error(Why::Failed("their list is incomplete".to_owned())))
    }

    /// Copies a log, as far as it was listed, to the local gzip file `to`.
    pub(super) async fn fetch(
        &self,
        logs: &ServerLogs,
        log: &ServerLog,
        to: &Path,
    ) -> Result<FetchedLog, LogsError> {
        let mut was_decrypted = logs.is_encrypted;
        loop {
            self.receive(log, was_decrypted, to).await?;
            match summarize(to.to_owned()).await {
                Ok((summary, _)) => {
                    return Ok(FetchedLog {
                        summary,
                        was_decrypted,
                    });
                }
                // The server has encrypted its logs before its last restart.
                Err(LogFileError::Encrypted) if !was_decrypted => was_decrypted = true,
                Err(source) => {
                    return Err(LogsError::File {
                        name: format!("{} of {}", log.name, self.pod.name),
                        source,
                    });
                }
            }
        }
    }

    async fn receive(&self, log: &ServerLog, decrypts: bool, to: &Path) -> Result<(), LogsError> {
        let size = log.size.to_string();
        let settings = [
            ("log", log.name.as_str()),
            ("size", &size),
            ("packer", "gzip"),
        ];
        let call = if decrypts {
            "send_decrypted_log"
        } else {
            "send_log"
        };
        let script = in_pod::script(self.api, &settings, &[SEND, BINLOG], call);

        let mut file = File::create(to)?;
        match receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            file.write_all(bytes)
        })
        .await
        {
            Ok(_) => Ok(()),
            Err(Cut::Local(error)) => Err(error.into()),
            Err(Cut::Remote(why)) => Err(self.error(why)),
        }
    }

    fn error(&self, why: Why) -> LogsError {
        LogsError::Server {
            pod: self.pod.name.clone(),
            why,
        }
    }
}

/// Reads the output of `list_logs`.
fn parse_listing(printed: &str) -> Option<ServerLogs> {
    let mut server = value(printed, "server")?.split_whitespace();
    let files = printed
        .lines()
        .filter_map(|line| value(line, "log"))
        .map(|line| {
            let [size, head, start, name] = line.splitn(4, '|').collect::<Vec<_>>()[..] else {
                return None;
            };
            let head = head
                .split_whitespace()
                .map(|byte| u8::from_str_radix(byte, 16).ok());
            Some(ServerLog {
                name: name.to_owned(),
                size: size.parse().ok()?,
                created: creation_time(&head.collect::<Option<Vec<u8>>>()?)?,
                start: start.parse().ok()?,
            })
        });
    Some(ServerLogs {
        server_id: server.next()?.parse().ok()?,
        listed: Timestamp::from_second(server.next()?.parse().ok()?).ok()?,
        is_encrypted: server.next()? != "0",
        files: files.collect::<Option<_>>()?,
    })
}
