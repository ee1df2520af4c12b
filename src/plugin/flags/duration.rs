//! Durations on the command line.

#[cfg(test)]
mod tests;

use std::time::Duration;

/// The error for a command-line argument that is not a valid duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write a duration as 10s, 500ms, 2m or 1h30m; a bare number is seconds")]
pub struct InvalidDuration;

/// Parses a duration such as `3`, `3s`, `500ms`, `1.5m` or `1h30m`. A bare number is seconds, as in
/// kubectl.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    parse_seconds(text)
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
        .ok_or(InvalidDuration)
}

fn parse_seconds(text: &str) -> Option<f64> {
    if let Some(bare) = parse_decimal(text) {
        return Some(bare);
    }

    let mut rest = text;
    let mut total = 0.0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (count, tail) = rest.split_at(digits);
        let end = tail
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(end);
        total += parse_decimal(count)? * seconds_per_unit(unit)?;
        rest = tail;
    }

    (!text.is_empty()).then_some(total)
}

/// Parses digits with at most one decimal point: no sign, no exponent, no `inf`.
fn parse_decimal(text: &str) -> Option<f64> {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.parse().ok().filter(|_| is_plain)
}

fn seconds_per_unit(unit: &str) -> Option<f64> {
    match unit {
        "ms" => Some(0.001),
        "s" => Some(1.0),
        "m" => Some(60.0),
        "h" => Some(3600.0),
        _ => None,
    }
}
