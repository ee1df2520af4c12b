//! Progress lines of a long transfer.

use std::time::{Duration, Instant};

use super::Printer;
use super::age::duration;
use crate::model::transfer::Bytes;

/// Between two lines.
const OFTEN: Duration = Duration::from_secs(10);

/// The size that a transfer is expected to have.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedSize {
    /// That of the file, or of the previous backup.
    About(u64),
    /// That of the data before its compression.
    Uncompressed(u64),
}

impl Printer {
    /// Reports from time to time how many bytes have arrived.
    pub fn transfer(&mut self, expected: ExpectedSize) -> impl FnMut(u64) {
        let (started, mut last) = (Instant::now(), Instant::now());
        move |size: u64| {
            if last.elapsed() >= OFTEN {
                last = Instant::now();
                self.progress(&line(size, started.elapsed(), expected));
            }
        }
    }
}

fn line(size: u64, elapsed: Duration, expected: ExpectedSize) -> String {
    let rate = size / elapsed.as_secs().max(1);
    let (total, words) = match expected {
        ExpectedSize::About(total) => (total, ""),
        ExpectedSize::Uncompressed(total) => (total, ", or less with compression"),
    };
    let left = total
        .checked_sub(size)
        .and_then(|left| left.checked_div(rate));
    let left = left.map_or_else(String::new, |seconds| {
        format!(", about {} left{words}", duration(seconds))
    });
    format!("{} so far, {}/s{left}", Bytes(size), Bytes(rate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_is_given_only_while_it_can_be_true() {
        let line = |size: u64| line(size << 20, OFTEN, ExpectedSize::About(400 << 20));
        assert!(
            line(100).ends_with(&format!("about {} left", duration(30))),
            "{}",
            line(100)
        );
        assert!(line(500).ends_with("/s") && line(0).ends_with("/s"));
    }
}
