//! The lines of `-v`, on stderr.

use std::io;
use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use api::connection::log::RequestLog;

/// A stream that several parts of the program write whole lines to.
#[derive(Clone)]
pub(super) struct SharedStream(Arc<Mutex<Box<dyn Write + Send>>>);

impl SharedStream {
    pub(super) fn new(stream: Box<dyn Write + Send>) -> Self {
        Self(Arc::new(Mutex::new(stream)))
    }

    /// Returns a logger that writes the verbose (`-v`) request log to this stream.
    pub(super) fn request_logger(&self, level: u8, may_have_spinner: bool) -> RequestLog {
        let stream = self.clone();
        let erase = if may_have_spinner { "\r\x1b[2K" } else { "" };
        RequestLog::new(level, move |line| {
            // If stderr is closed, the failure cannot be reported.
            let _ = stream
                .clone()
                .write_all(format!("{erase}{line}\n").as_bytes());
        })
    }
}

impl Write for SharedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .flush()
    }
}
