//! How long backups are kept.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

const SECONDS_PER_HOUR: u32 = 3600;
const SECONDS_PER_DAY: u32 = 24 * SECONDS_PER_HOUR;

/// Which backups are kept. The newest backup is always kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keep this many of the newest backups.
    Count(NonZeroU32),
    /// Keep the backups that are at most this many seconds old. Always a whole number of hours.
    MaxAgeSeconds(u32),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("write a number of backups, such as 7, or an age, such as 36h, 14d or 8w")]
pub struct InvalidRetention;

impl FromStr for Retention {
    type Err = InvalidRetention;

    fn from_str(text: &str) -> Result<Self, InvalidRetention> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        let number: NonZeroU32 = number.parse().map_err(|_| InvalidRetention)?;

        // No `m`: it would be read as minutes by some users, and as months by others.
        let unit_seconds = match unit {
            "" => return Ok(Self::Count(number)),
            "h" => SECONDS_PER_HOUR,
            "d" => SECONDS_PER_DAY,
            "w" => 7 * SECONDS_PER_DAY,
            _ => return Err(InvalidRetention),
        };
        let seconds = number.get().checked_mul(unit_seconds);
        seconds.map(Self::MaxAgeSeconds).ok_or(InvalidRetention)
    }
}

/// Describes the kept backups, as a phrase that can follow "keep".
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Count(NonZeroU32::MIN) => write!(f, "the newest backup"),
            Self::Count(count) => write!(f, "the newest {count} backups"),
            Self::MaxAgeSeconds(SECONDS_PER_HOUR) => write!(f, "the backups of the last hour"),
            Self::MaxAgeSeconds(seconds)
                if seconds > SECONDS_PER_DAY && seconds % SECONDS_PER_DAY == 0 =>
            {
                write!(
                    f,
                    "the backups of the last {} days",
                    seconds / SECONDS_PER_DAY
                )
            }
            Self::MaxAgeSeconds(seconds) => write!(
                f,
                "the backups of the last {} hours",
                seconds / SECONDS_PER_HOUR
            ),
        }
    }
}

#[cfg(test)]
mod tests;
