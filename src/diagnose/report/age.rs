//! How long ago something happened, as findings and refusals say it.

use jiff::Timestamp;

pub fn seconds_since(now: Timestamp, time: Timestamp) -> i64 {
    now.duration_since(time).as_secs()
}

/// Formats how long before `now` something happened, such as `5 min`.
pub fn format_age(now: Timestamp, time: Timestamp) -> String {
    format_seconds(seconds_since(now, time))
}

pub(crate) fn format_seconds(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} d", seconds / 86_400),
    }
}
