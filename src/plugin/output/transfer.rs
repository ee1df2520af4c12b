//! Progress lines of a long transfer.

#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use model::cluster::transfer::{ByteSize, is_past_warm_up};

use super::Printer;
use super::age::format_duration;

/// The minimum time between two progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The size that a transfer is expected to have.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedSize {
    /// The approximate size, taken from the file itself or from the previous backup.
    Approximate(u64),
    /// The size of the data before compression.
    Uncompressed(u64),
}

impl Printer {
    /// Returns a callback that takes the number of bytes transferred, and prints a progress line
    /// from time to time.
    pub fn transfer_progress_reporter(&mut self, expected: ExpectedSize) -> impl FnMut(u64) {
        let started = Instant::now();
        let mut last_report = Instant::now();
        move |size: u64| {
            if last_report.elapsed() >= PROGRESS_INTERVAL {
                last_report = Instant::now();
                self.print_progress(&progress_line(size, started.elapsed(), expected));
            }
        }
    }
}

fn progress_line(size: u64, elapsed: Duration, expected: ExpectedSize) -> String {
    let rate = size / elapsed.as_secs().max(1);
    let estimate = match expected {
        ExpectedSize::Approximate(total) => total
            .checked_sub(size)
            .filter(|_| is_past_warm_up(size, total, elapsed.as_secs()))
            .and_then(|bytes_left| bytes_left.checked_div(rate))
            .map_or_else(String::new, |seconds| {
                format!(", about {} left", format_duration(seconds))
            }),
        // Compression may leave a half or a thousandth, so no time would be true.
        ExpectedSize::Uncompressed(total) => {
            format!(", from about {} before compression", ByteSize(total))
        }
    };

    format!("{} so far, {}/s{estimate}", ByteSize(size), ByteSize(rate))
}
