//! Runs a stream of statements on a server, as fast as its client reads them.

use std::sync::{Arc, Mutex, PoisonError};

use memchr::memchr_iter;
use tokio::sync::mpsc;

use crate::api::feed::{ScriptError, feed};
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::model::dump::{DumpError, Location, Sql};
use crate::model::fact::Why;
use crate::model::sql::split::CLIENT_DELIMITER;

const LOAD: &str = include_str!("loader.sh");

/// Statements are sent in batches of at least this size.
const BATCH_SIZE: usize = 256 << 10;
/// So many blank lines of a file are sent, too, so that they need no entry in the [`LineMap`].
const MAX_PADDING: u64 = 8;

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The server has rejected a statement. No later one was run.
    #[error("error {code}{}: {message}", .location.as_ref().map_or_else(String::new, |at| format!(" in {at}")))]
    Rejected {
        code: u32,
        message: String,
        /// `None`: the statement is not from the file.
        location: Option<Location>,
    },
    #[error("the file cannot be read: {0}")]
    File(#[from] DumpError),
    /// It is unknown how many statements were run.
    #[error("{0}")]
    Interrupted(Why),
}

/// Runs `statements` in one session, up to the first error. They are read on another thread.
///
/// # Errors
/// [`LoadError`].
pub async fn load(
    api: &Api,
    pod: &PodRef,
    statements: impl Iterator<Item = Result<Sql, DumpError>> + Send + 'static,
) -> Result<(), LoadError> {
    let lines = Arc::new(Mutex::new(LineMap::default()));
    let (sender, mut batches) = mpsc::channel(2);
    let encoder_lines = Arc::clone(&lines);
    std::thread::spawn(move || {
        if let Err(error) = encode(statements, &encoder_lines, &sender) {
            let _ = sender.blocking_send(Err(error));
        }
    });

    let script = in_pod::script(api, &[], &[LOAD], "load_statements");
    match feed(api, pod, &script, &mut batches, in_pod::DONE).await {
        Ok(()) => Ok(()),
        Err(ScriptError::Input(error)) => Err(error.into()),
        Err(ScriptError::Failed { stderr, why }) => {
            let lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
            Err(parse_rejection(&stderr, &lines).unwrap_or(LoadError::Interrupted(why)))
        }
    }
}

/// Sends the input of the client. Its last statement prints the line that confirms the end.
fn encode(
    statements: impl Iterator<Item = Result<Sql, DumpError>>,
    lines: &Mutex<LineMap>,
    sender: &mpsc::Sender<Result<Vec<u8>, DumpError>>,
) -> Result<(), DumpError> {
    let mut batch = format!("DELIMITER {CLIENT_DELIMITER}\n").into_bytes();
    let mut line = 2;
    let confirmation = Sql::from(format!("SELECT _binary'{}'", in_pod::DONE));

    for statement in statements.chain([Ok(confirmation)]) {
        let Sql { text, location } = statement?;
        let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
        let padding = lines.place(line, location);
        drop(lines);

        line += padding + memchr_iter(b'\n', &text).count() as u64 + 1;
        batch.extend((0..padding).map(|_| b'\n'));
        batch.extend(text);
        batch.extend(CLIENT_DELIMITER.bytes().chain(*b"\n"));
        if batch.len() >= BATCH_SIZE && sender.blocking_send(Ok(batch.split_off(0))).is_err() {
            return Ok(());
        }
    }
    let _ = sender.blocking_send(Ok(batch));
    Ok(())
}

/// Translates the lines of the client's input to those of the file. It has an entry wherever the
/// distance between the two changes.
#[derive(Default)]
struct LineMap(Vec<(u64, Option<Location>)>);

impl LineMap {
    /// Notes a statement that could begin in `line`, and returns how many blank lines precede it.
    fn place(&mut self, line: u64, location: Option<Location>) -> u64 {
        let padding = match (self.locate(line), &location) {
            (None, None) => Some(0),
            (Some(next), Some(wanted)) if next.file == wanted.file => wanted
                .line
                .checked_sub(next.line)
                .filter(|gap| *gap <= MAX_PADDING),
            _ => None,
        };
        padding.unwrap_or_else(|| {
            self.0.push((line, location));
            0
        })
    }

    fn locate(&self, line: u64) -> Option<Location> {
        let (first, location) = self.0.iter().rev().find(|(first, _)| *first <= line)?;
        location.as_ref().map(|location| Location {
            file: location.file.clone(),
            line: location.line + (line - first),
        })
    }
}

/// Reads `ERROR 1064 (42000) at line 7: message`. The client's own errors mean a lost connection.
fn parse_rejection(stderr: &str, lines: &LineMap) -> Option<LoadError> {
    const CLIENT_ERRORS: std::ops::Range<u32> = 2000..3000;
    /// The server shuts down, has killed the session, or has left its Galera cluster.
    const LOST_SERVER: [u32; 4] = [1053, 1317, 1927, 1047];

    let error = stderr
        .lines()
        .rev()
        .find_map(|it| it.strip_prefix("ERROR "))?;
    let code = error.split_once(' ')?.0.parse().ok()?;
    let (line, message) = error.split_once(" at line ")?.1.split_once(": ")?;
    let location = lines.locate(line.parse().ok()?);

    (!CLIENT_ERRORS.contains(&code) && !LOST_SERVER.contains(&code)).then(|| LoadError::Rejected {
        code,
        message: message.replace(char::is_control, " "),
        location,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::dump::DumpReader;

    #[test]
    fn an_error_names_the_line_of_the_file() {
        let gap = "\n".repeat(50);
        let file = format!("-- header\nDO 1; DO\n2;\n\nDO 3;\nDO 4;{gap}DO 5;");
        let own = Sql::from("SET @own = 1".to_owned());
        let statements = DumpReader::of_text(file).map(|statement| statement.map(Sql::from));
        let lines = Mutex::default();
        let (sender, mut batches) = mpsc::channel(1);

        encode([Ok(own)].into_iter().chain(statements), &lines, &sender).unwrap();

        let input = String::from_utf8(batches.try_recv().unwrap().unwrap()).unwrap();
        let error_at = |beginning: &str| {
            let line = input.lines().position(|it| it.starts_with(beginning));
            let stderr = format!(".\nERROR 1146 (42S02) at line {}: no\n", line.unwrap() + 1);
            let error = parse_rejection(&stderr, &lines.lock().unwrap());
            error.unwrap().to_string()
        };
        assert_eq!(error_at("SET @own"), "error 1146: no");
        assert_eq!(error_at("DO 1"), "error 1146 in line 2: no");
        assert_eq!(error_at("DO 4"), "error 1146 in line 6: no");
        assert_eq!(error_at("DO 5"), "error 1146 in line 56: no");
    }

    #[test]
    fn a_lost_connection_is_not_the_fault_of_the_file() {
        let stderr = "ERROR 2013 (HY000) at line 9: Lost connection to server during query";
        assert!(parse_rejection(stderr, &LineMap::default()).is_none());
    }
}
