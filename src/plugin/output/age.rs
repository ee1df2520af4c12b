//! Durations for users, as kubectl writes them.

#[cfg(test)]
mod tests;

use jiff::Timestamp;

/// Formats the time between two timestamps as kubectl does: `5s`, `3m20s`, `47m`, `3h12m`, `14h`,
/// `3d4h`, `12d`, `400d`, `3y`.
#[must_use]
pub fn format_age(from: Timestamp, to: Timestamp) -> String {
    let seconds = to.as_second() - from.as_second();
    // Clocks differ. kubectl also treats two seconds into the future as "now".
    u64::try_from(seconds.max(0)).map_or_else(|_| "?".to_owned(), format_duration)
}

/// Formats a number of seconds as kubectl formats an age, such as `3m20s`.
#[must_use]
pub fn format_duration(seconds: u64) -> String {
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86_400;
    let two_units = |large: u64, unit: &str, small: u64, small_unit: &str| match small {
        0 => format!("{large}{unit}"),
        _ => format!("{large}{unit}{small}{small_unit}"),
    };

    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => two_units(minutes, "m", seconds % 60, "s"),
        600..10_800 => format!("{minutes}m"),
        10_800..28_800 => two_units(hours, "h", minutes % 60, "m"),
        28_800..172_800 => format!("{hours}h"),
        172_800..691_200 => two_units(days, "d", hours % 24, "h"),
        691_200..63_072_000 => format!("{days}d"),
        63_072_000..252_288_000 => two_units(days / 365, "y", days % 365, "d"),
        _ => format!("{}y", days / 365),
    }
}
