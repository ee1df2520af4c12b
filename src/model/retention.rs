//! How long backups are kept.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

const HOUR: u32 = 3600;
const DAY: u32 = 24 * HOUR;

/// The newest backup is kept in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// This many of the newest backups.
    Count(NonZeroU32),
    /// The backups that are not older than this many seconds; a whole number of hours.
    Seconds(u32),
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
            "h" => HOUR,
            "d" => DAY,
            "w" => 7 * DAY,
            _ => return Err(InvalidRetention),
        };
        let seconds = number.get().checked_mul(unit_seconds);
        seconds.map(Self::Seconds).ok_or(InvalidRetention)
    }
}

/// The object of "keep".
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Count(NonZeroU32::MIN) => write!(f, "the newest backup"),
            Self::Count(count) => write!(f, "the newest {count} backups"),
            Self::Seconds(HOUR) => write!(f, "the backups of the last hour"),
            Self::Seconds(seconds) if seconds > DAY && seconds % DAY == 0 => {
                write!(f, "the backups of the last {} days", seconds / DAY)
            }
            Self::Seconds(seconds) => write!(f, "the backups of the last {} hours", seconds / HOUR),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_is_a_count_or_an_age() {
        for (text, kept) in [
            ("1", "the newest backup"),
            ("7", "the newest 7 backups"),
            ("36h", "the backups of the last 36 hours"),
            ("2w", "the backups of the last 14 days"),
        ] {
            assert_eq!(text.parse::<Retention>().unwrap().to_string(), kept);
        }
        for text in [
            "", "0", "0d", "-1", "+1", "3m", "1.5d", "d", "7 d", "99999w",
        ] {
            assert_eq!(text.parse::<Retention>(), Err(InvalidRetention), "{text}");
        }
    }
}
