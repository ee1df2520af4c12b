//! The text that tells how far long work has come.

#[cfg(test)]
mod tests;

use std::time::Duration;

pub use api::process::progress::ExpectedSize;
use api::process::progress::Progress;
use model::cluster::transfer::{ByteSize, is_past_warm_up};

use super::age::format_duration;

/// Returns a callback that takes the number of bytes transferred.
pub fn report_transfer(expected: ExpectedSize) -> impl FnMut(u64) {
    let progress = Progress::start("", expected);
    move |size| progress.set_bytes(size)
}

/// `None` if no work has anything to report.
pub(super) fn describe_current_progress() -> Option<String> {
    let progress = Progress::current()?;
    let (size, elapsed) = (progress.bytes(), progress.elapsed());
    let has_rate = size > 0 && elapsed.as_secs() > 0;
    let amount = has_rate.then(|| progress_line(size, elapsed, progress.expected));
    let subject = progress.subject.replace(char::is_control, " ");
    match amount {
        Some(amount) if subject.is_empty() => Some(amount),
        Some(amount) => Some(format!("{subject}: {amount}")),
        None => Some(subject).filter(|it| !it.is_empty()),
    }
}

fn progress_line(size: u64, elapsed: Duration, expected: ExpectedSize) -> String {
    let rate = (size as f64 / elapsed.as_secs_f64()) as u64;
    let estimate = match expected {
        ExpectedSize::Unknown => String::new(),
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
