//! The streams that a user reads, with the lines of `-v`.

use std::io;
use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use api::connection::log::RequestLog;
use api::process::progress::ScreenInUse;

use super::progress::above_live_lines;
use super::silence::take_screen;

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

    /// Leaves a stream that discards everything.
    pub(super) fn take_stream(&self) -> Box<dyn Write + Send> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut stream, Box::new(io::sink()))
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
        // A pager blocks the write for as long as the user reads.
        let _screen = take_screen();
        self.write_aside(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        let _screen = ScreenInUse::begin();
        self.stream
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .flush()
    }
}
