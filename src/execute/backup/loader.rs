//! Runs a stream of statements on a server, as fast as its client reads them.

use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use memchr::memchr_iter;
use tokio::sync::mpsc;

use api::exec::feed::{ScriptInputError, run_script_with_input};
use api::exec::in_pod;
use api::exec::transfer::{TransferError, find_reported_value};
use api::process::progress::{ExpectedSize, Progress};
use api::{Api, PodRef};
use sql::dump::{DumpError, DumpLocation, OutgoingStatement};
use sql::statement::split::CLIENT_DELIMITER;

use crate::client_site::ClientSite;

const LOADER_SCRIPT: &str = include_str!("loader.sh");

/// Statements are sent in batches of at least this size.
const MIN_BATCH_BYTES: usize = 256 << 10;
/// The compressed size at which a frame ends. Each frame starts two processes in the pod.
const MIN_FRAME_BYTES: usize = 512 << 10;
const DESCRIBE_CONTAINER_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of blank lines that are inserted before a statement. The padding makes the
/// line numbers in the `mariadb` client's errors match the dump file. A larger gap is recorded in
/// the [`LineMap`] instead.
const MAX_PADDING_LINES: u64 = 8;

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The server has rejected a statement. No later one was run.
    #[error("error {code}{}: {message}", .location.as_ref().map_or_else(String::new, |at| format!(" in {at}")))]
    Rejected {
        code: u32,
        message: String,
        /// The position in the file. `None` if the statement is not from the file.
        location: Option<DumpLocation>,
    },
    #[error("the file cannot be read: {0}")]
    UnreadableFile(#[from] DumpError),
    /// The load was interrupted, and it is unknown how many statements were run.
    #[error(transparent)]
    Interrupted(TransferError),
}

/// How statements travel to the pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InputEncoding {
    #[default]
    Plain,
    /// What `unpack_frames` in `loader.sh` reads.
    ZstdFrames,
    /// The pod receives all before it runs any, so that they run to their end without the plugin.
    Whole,
}

/// Collects the client's input until there is enough to send.
enum Batch {
    Plain(Vec<u8>),
    Whole(Vec<u8>),
    Frame(zstd::Encoder<'static, Vec<u8>>),
}

impl Batch {
    fn new(encoding: InputEncoding) -> io::Result<Self> {
        Ok(match encoding {
            InputEncoding::Plain => Self::Plain(Vec::new()),
            InputEncoding::Whole => Self::Whole(Vec::new()),
            InputEncoding::ZstdFrames => Self::Frame(zstd::Encoder::new(Vec::new(), 1)?),
        })
    }

    fn push(&mut self, pieces: &[&[u8]]) -> io::Result<()> {
        pieces.iter().try_for_each(|piece| match self {
            Self::Plain(bytes) | Self::Whole(bytes) => bytes.write_all(piece),
            Self::Frame(encoder) => encoder.write_all(piece),
        })
    }

    fn is_full(&self) -> bool {
        match self {
            Self::Plain(bytes) => bytes.len() >= MIN_BATCH_BYTES,
            Self::Whole(_) => false,
            Self::Frame(encoder) => encoder.get_ref().len() >= MIN_FRAME_BYTES,
        }
    }

    fn finish(self, is_last: bool) -> io::Result<Vec<u8>> {
        let frame = match self {
            Self::Plain(bytes) => return Ok(bytes),
            Self::Whole(bytes) => {
                return Ok([format!("{}\n", bytes.len()).into_bytes(), bytes].concat());
            }
            Self::Frame(encoder) => encoder.finish()?,
        };
        let size = format!("{}\n", frame.len());
        let end = if is_last { "0\n" } else { "" };
        Ok([size.as_bytes(), &frame, end.as_bytes()].concat())
    }
}

impl InputEncoding {
    /// The best one that the programs of this container can read.
    pub(crate) async fn of_container(
        api: &Api,
        pod: &PodRef,
    ) -> Result<Self, in_pod::PodScriptError> {
        let script = in_pod::build_plain_script(&[], &[LOADER_SCRIPT], "describe_container");
        let output =
            in_pod::run_script_for_text(api, pod, &script, DESCRIBE_CONTAINER_TIMEOUT).await?;
        Ok(find_reported_value(&output, "frames").map_or(Self::Plain, |_| Self::ZstdFrames))
    }
}

/// The total and the available bytes of the disk on which the server of `pod` sorts. `None` if that is
/// unknown, or no disk.
pub(crate) async fn measure_sort_folder(api: &Api, pod: &PodRef) -> Option<(u64, u64)> {
    let script = in_pod::build_sql_script(api, pod, &[], &[LOADER_SCRIPT], "measure_sort_folder");
    let output = in_pod::run_script_for_text(api, pod, &script, DESCRIBE_CONTAINER_TIMEOUT).await;
    let (total, available) = find_reported_value(output.as_ref().ok()?, "disk")?.split_once(' ')?;
    let bytes = |kibibytes: &str| Some(kibibytes.parse::<u64>().ok()? << 10);
    bytes(total).zip(bytes(available))
}

/// What a load shows once its counting progress is gone: all is sent, but buffers hold the rest.
pub(crate) fn await_stored_rows() -> Arc<Progress> {
    Progress::start(
        "waiting for the server to store the last rows",
        ExpectedSize::Unknown,
    )
}

/// Adds each statement to `progress` when it is read.
pub(crate) fn count_bytes<I: Iterator<Item = Result<OutgoingStatement, DumpError>>>(
    statements: I,
    progress: Arc<Progress>,
) -> impl Iterator<Item = I::Item> {
    statements.inspect(move |it| progress.add_bytes(it.as_ref().map_or(0, |it| it.text.len())))
}

/// Runs `statements` in one session, and stops at the first error. The iterator is read on another
/// thread.
pub async fn load_statements(
    api: &Api,
    site: &ClientSite,
    encoding: InputEncoding,
    statements: impl Iterator<Item = Result<OutgoingStatement, DumpError>> + Send + 'static,
) -> Result<(), LoadError> {
    let line_map = Arc::new(Mutex::new(LineMap::default()));
    let (sender, mut batches) = mpsc::channel(1);
    let encoder_line_map = Arc::clone(&line_map);
    std::thread::spawn(move || {
        if let Err(error) = send_client_input(statements, encoding, &encoder_line_map, &sender) {
            let _ = sender.blocking_send(Err(error));
        }
    });

    let call = match encoding {
        InputEncoding::Plain => "load_statements",
        InputEncoding::Whole => "load_whole_statements",
        InputEncoding::ZstdFrames => "load_compressed_statements",
    };
    let script = site.build_script(api, &[], &[LOADER_SCRIPT], call);
    match run_script_with_input(api, &site.pod, &script, &mut batches, in_pod::DONE_LINE).await {
        Ok(()) => Ok(()),
        Err(ScriptInputError::InputUnavailable(error)) => Err(error.into()),
        Err(ScriptInputError::ScriptFailed { stderr, cause }) => {
            let line_map = line_map.lock().unwrap_or_else(PoisonError::into_inner);
            Err(parse_rejection(&stderr, &line_map).unwrap_or(LoadError::Interrupted(cause)))
        }
    }
}

/// Encodes `statements` as input for the `mariadb` client, and sends it in batches. One more
/// statement is appended, whose output confirms that the load is complete.
fn send_client_input(
    statements: impl Iterator<Item = Result<OutgoingStatement, DumpError>>,
    encoding: InputEncoding,
    line_map: &Mutex<LineMap>,
    sender: &mpsc::Sender<Result<Vec<u8>, DumpError>>,
) -> Result<(), DumpError> {
    let to_error = |error: io::Error| DumpError::Unreadable(error.to_string());
    let delimiter = CLIENT_DELIMITER.as_bytes();
    let mut batch = Batch::new(encoding).map_err(to_error)?;
    batch
        .push(&[b"DELIMITER ", delimiter, b"\n"])
        .map_err(to_error)?;
    let mut line = 2;
    // The file may have set `sql_select_limit`.
    let confirmation =
        OutgoingStatement::from(format!("SELECT _binary'{}' LIMIT 1", in_pod::DONE_LINE));

    for statement in statements.chain([Ok(confirmation)]) {
        let OutgoingStatement { text, location } = statement?;
        let mut line_map = line_map.lock().unwrap_or_else(PoisonError::into_inner);
        let padding = line_map.record_statement(line, location);
        drop(line_map);

        line += padding + memchr_iter(b'\n', &text).count() as u64 + 1;
        let blank_lines: Vec<u8> = (0..padding).map(|_| b'\n').collect();
        batch
            .push(&[&blank_lines, &text, delimiter, b"\n"])
            .map_err(to_error)?;
        if batch.is_full() {
            if sender
                .blocking_send(batch.finish(false).map_err(to_error))
                .is_err()
            {
                return Ok(());
            }
            batch = Batch::new(encoding).map_err(to_error)?;
        }
    }

    let _ = sender.blocking_send(batch.finish(true).map_err(to_error));
    Ok(())
}

/// Maps line numbers of the client's input to line numbers of the dump file. It has an entry
/// wherever the offset between the two changes.
#[derive(Default)]
struct LineMap(Vec<(u64, Option<DumpLocation>)>);

impl LineMap {
    /// Records where a statement comes from in the dump file. `line` is the next free line of the
    /// client's input. Returns how many blank lines to send before the statement.
    fn record_statement(&mut self, line: u64, location: Option<DumpLocation>) -> u64 {
        let padding = match (self.file_location(line), &location) {
            (None, None) => Some(0),
            (Some(next), Some(wanted)) if next.file == wanted.file => wanted
                .line
                .checked_sub(next.line)
                .filter(|gap| *gap <= MAX_PADDING_LINES),
            _ => None,
        };
        padding.unwrap_or_else(|| {
            self.0.push((line, location));
            0
        })
    }

    fn file_location(&self, line: u64) -> Option<DumpLocation> {
        let (first, location) = self.0.iter().rev().find(|(first, _)| *first <= line)?;
        location.as_ref().map(|location| DumpLocation {
            file: location.file.clone(),
            line: location.line + (line - first),
        })
    }
}

/// Parses a server error such as `ERROR 1064 (42000) at line 7: message`. Returns `None` if the
/// error means that the connection was lost, as errors of the client itself do.
fn parse_rejection(stderr: &str, line_map: &LineMap) -> Option<LoadError> {
    const CLIENT_ERROR_CODES: std::ops::Range<u32> = 2000..3000;
    /// Error codes for a server that is shutting down, has killed the session, or has left its
    /// Galera cluster.
    const SERVER_LOST_CODES: [u32; 4] = [1053, 1317, 1927, 1047];

    let error = stderr
        .lines()
        .rev()
        .find_map(|it| it.strip_prefix("ERROR "))?;
    let code = error.split_once(' ')?.0.parse().ok()?;
    let (line, message) = error.split_once(" at line ")?.1.split_once(": ")?;
    let location = line_map.file_location(line.parse().ok()?);

    (!CLIENT_ERROR_CODES.contains(&code) && !SERVER_LOST_CODES.contains(&code)).then(|| {
        LoadError::Rejected {
            code,
            message: message.replace(char::is_control, " "),
            location,
        }
    })
}

#[cfg(test)]
mod tests;
