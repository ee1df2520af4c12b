//! The binary logs of a running server.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use api::exec::in_pod::{self, PodScriptError};
use api::exec::transfer::{FileTransferError, TransferError, find_reported_value, receive_file};
use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::settings::ServerSettings;
use model::replication::log_event::creation_time;
use model::replication::log_summary::{LogSummary, ServerBinlogFile, ServerLogs};
use observe::backup::provenance::read_server_settings;

use crate::backup::SEND_BACKUP_SCRIPT;

use super::BinlogError;
use super::reader::{BinlogFileError, summarize_log};

const BINLOG_SHELL_FUNCTIONS: &str = include_str!("binlog.sh");

/// The timeout for listing a server's binary logs. It allows for servers that have thousands of
/// them.
const LISTING_TIMEOUT: Duration = Duration::from_secs(300);

/// Why the binary logs of a server cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ServerBinlogError {
    #[error(transparent)]
    ListingFailed(#[from] PodScriptError),
    #[error("the settings of the server cannot be read: {0}")]
    Settings(ChangeFailure),
    #[error("their list is incomplete")]
    IncompleteListing,
    #[error(transparent)]
    Transfer(#[from] TransferError),
}

impl MayBeForbidden for ServerBinlogError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::ListingFailed(error) => error.missing_permission(),
            Self::Transfer(error) => error.missing_permission(),
            Self::Settings(_) | Self::IncompleteListing => None,
        }
    }
}

pub(super) struct BinlogServer<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
}

/// A log that was copied to this machine.
pub(super) struct FetchedLog {
    pub summary: LogSummary,
    pub was_decrypted: bool,
}

impl BinlogServer<'_> {
    pub(super) async fn read_settings(&self) -> Result<Option<ServerSettings>, BinlogError> {
        let settings = Box::pin(read_server_settings(self.api, &self.pod)).await;
        settings.map_err(|it| self.server_error(ServerBinlogError::Settings(it)))
    }

    /// Lists the binary logs. With `should_sync`, a Galera member first applies what the others
    /// have committed.
    pub(super) async fn list_logs(&self, should_sync: bool) -> Result<ServerLogs, BinlogError> {
        let settings = [("sync_wait", if should_sync { "1" } else { "0" })];
        let script = in_pod::build_sql_script(
            self.api,
            &self.pod,
            &settings,
            &[BINLOG_SHELL_FUNCTIONS],
            "list_logs",
        );
        let output =
            in_pod::run_script_for_text(self.api, &self.pod, &script, LISTING_TIMEOUT).await;
        let output = output.map_err(|error| {
            if error.to_string().contains("ERROR 1227 ") {
                BinlogError::NoPrivilege(self.pod.name.clone())
            } else {
                self.server_error(error.into())
            }
        })?;
        parse_listing(&output)
            .ok_or_else(|| self.server_error(ServerBinlogError::IncompleteListing))
    }

    /// Downloads a binary log to the local gzip file `destination`. Anything that the server
    /// appended after `log` was listed is left out.
    pub(super) async fn fetch_log(
        &self,
        logs: &ServerLogs,
        log: &ServerBinlogFile,
        destination: &Path,
    ) -> Result<FetchedLog, BinlogError> {
        let mut was_decrypted = logs.is_encrypted;
        loop {
            self.download_log(log, was_decrypted, destination).await?;
            match summarize_log(destination.to_owned()).await {
                Ok((summary, _)) => {
                    return Ok(FetchedLog {
                        summary,
                        was_decrypted,
                    });
                }
                // The server encrypted its logs before its last restart.
                Err(BinlogFileError::Encrypted) if !was_decrypted => was_decrypted = true,
                Err(source) => {
                    return Err(BinlogError::UnusableFile {
                        name: format!("{} of {}", log.name, self.pod.name),
                        source,
                    });
                }
            }
        }
    }

    async fn download_log(
        &self,
        log: &ServerBinlogFile,
        should_decrypt: bool,
        destination: &Path,
    ) -> Result<(), BinlogError> {
        let size = log.size_bytes.to_string();
        let settings = [
            ("log", log.name.as_str()),
            ("size", &size),
            ("packer", "gzip"),
        ];
        let function = if should_decrypt {
            "send_decrypted_log"
        } else {
            "send_log"
        };
        let script = in_pod::build_sql_script(
            self.api,
            &self.pod,
            &settings,
            &[SEND_BACKUP_SCRIPT, BINLOG_SHELL_FUNCTIONS],
            function,
        );

        let mut file = File::create(destination)?;
        match receive_file(self.api, &self.pod, &script, async |bytes: &[u8]| {
            file.write_all(bytes)
        })
        .await
        {
            Ok(_) => Ok(()),
            Err(FileTransferError::Local(error)) => Err(error.into()),
            Err(FileTransferError::Remote(error)) => Err(self.server_error(error.into())),
        }
    }

    fn server_error(&self, source: ServerBinlogError) -> BinlogError {
        BinlogError::UnreadableOnServer {
            pod: self.pod.name.clone(),
            source,
        }
    }
}

/// Parses the output of the shell function `list_logs`.
fn parse_listing(output: &str) -> Option<ServerLogs> {
    let mut server_fields = find_reported_value(output, "server")?.split_whitespace();
    let files = output
        .lines()
        .filter_map(|line| find_reported_value(line, "log"))
        .map(|line| {
            let [size, head, start, name] = line.splitn(4, '|').collect::<Vec<_>>()[..] else {
                return None;
            };
            let head = head
                .split_whitespace()
                .map(|byte| u8::from_str_radix(byte, 16).ok());
            Some(ServerBinlogFile {
                name: name.to_owned(),
                size_bytes: size.parse().ok()?,
                created_at: creation_time(&head.collect::<Option<Vec<u8>>>()?)?,
                start_position: start.parse().ok()?,
            })
        });

    Some(ServerLogs {
        server_id: server_fields.next()?.parse().ok()?,
        listed_at: Timestamp::from_second(server_fields.next()?.parse().ok()?).ok()?,
        is_encrypted: server_fields.next()? != "0",
        files: files.collect::<Option<_>>()?,
    })
}
