//! The streams that a user reads, with the lines of `-v`.

use std::io;
use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use api::connection::log::RequestLog;

use super::progress::above_live_lines;
use super::silence::end_silence;

/// A stream that several parts of the program write whole lines to.
#[derive(Clone)]
pub(super) struct SharedStream {
    stream: Arc<Mutex<Box<dyn Write + Send>>>,
    may_have_live_lines: bool,
}

impl SharedStream {
    pub(super) fn new(stream: Box<dyn Write + Send>, may_have_live_lines: bool) -> Self {
        Self {
            stream: Arc::new(Mutex::new(stream)),
            may_have_live_lines,
        }
    }

    /// Returns a logger that writes the verbose (`-v`) request log to this stream.
    pub(super) fn request_logger(&self, level: u8) -> RequestLog {
        let stream = self.clone();
        RequestLog::new(level, move |line| {
            // If stderr is closed, the failure cannot be reported.
            let _ = stream.clone().write_all(format!("{line}\n").as_bytes());
        })
    }

    /// Writes without ending a silence.
    pub(super) fn write_aside(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        if self.may_have_live_lines {
            above_live_lines(|| stream.write(bytes))
        } else {
            stream.write(bytes)
        }
    }
}

impl Write for SharedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        end_silence();
        self.write_aside(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .flush()
    }
}
