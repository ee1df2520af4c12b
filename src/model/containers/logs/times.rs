//! The times of log lines.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// Splits a line of a container's log into the time that the kubelet has put before it, and the
/// rest.
#[must_use]
pub(crate) fn split_kubelet_time(line: &str) -> Option<(Timestamp, &str)> {
    let (time, text) = line.split_once(' ').unwrap_or((line, ""));
    Some((time.parse().ok()?, text))
}

/// The local time that a server, mariadb-backup or an SST script has written into a line. The
/// further lines of a message have none.
#[must_use]
pub fn written_time(line: &str) -> Option<DateTime> {
    let text = if let Some(message) = line.strip_prefix("WSREP_SST: ") {
        message.rsplit_once('(')?.1
    } else if let Some(thread_and_time) = line.strip_prefix('[') {
        thread_and_time.split_once("] ")?.1
    } else {
        line.strip_prefix("# Time: ").unwrap_or(line)
    };

    let (date, rest) = text.split_once(' ')?;
    let (year, month, day) = match *date.as_bytes() {
        [a, b, c, d, b'-', e, f, b'-', g, h] | [a, b, c, d, e, f, g, h] => {
            (parse_digits(&[a, b, c, d])?, [e, f], [g, h])
        }
        [c, d, e, f, g, h] => (2000 + parse_digits(&[c, d])?, [e, f], [g, h]),
        _ => return None,
    };
    // The server pads the hour with a space.
    let [a, b, b':', c, d, b':', e, f] = *rest.as_bytes().first_chunk::<8>()? else {
        return None;
    };
    let hour = [if a == b' ' { b'0' } else { a }, b];

    let [month, day, hour, minute, second] =
        [month, day, hour, [c, d], [e, f]].map(|digits| i8::try_from(parse_digits(&digits)?).ok());
    DateTime::new(year, month?, day?, hour?, minute?, second?, 0).ok()
}

fn parse_digits(digits: &[u8]) -> Option<i16> {
    digits.iter().try_fold(0, |number, digit| {
        digit
            .is_ascii_digit()
            .then(|| number * 10 + i16::from(digit - b'0'))
    })
}

/// Parses the output of `date +%z`, such as `-0330`.
#[must_use]
pub(crate) fn parse_utc_offset(text: &str) -> Option<Offset> {
    let [sign @ (b'+' | b'-'), a, b, c, d] = *text.as_bytes() else {
        return None;
    };
    let minutes = i32::from(parse_digits(&[a, b])? * 60 + parse_digits(&[c, d])?);
    Offset::from_seconds(if sign == b'-' { -60 } else { 60 } * minutes).ok()
}

/// Gives each line of a log a time. A line without one belongs to the line before it.
#[derive(Clone, Copy, Debug)]
pub struct LineClock {
    /// The offset of the times in a file. `None` for a container's log.
    file_offset: Option<Offset>,
    last: Option<Timestamp>,
}

impl LineClock {
    #[must_use]
    pub const fn new(file_offset: Option<Offset>) -> Self {
        Self {
            file_offset,
            last: None,
        }
    }

    /// Returns the next lines of the log with their times. Lines before the first one with a time
    /// get the time of that one, and `latest` if there is none yet.
    pub fn date_lines(
        &mut self,
        lines: Vec<String>,
        latest: Timestamp,
    ) -> Vec<(Timestamp, String)> {
        if self.last.is_none() {
            self.last = lines.iter().find_map(|line| Some(self.split(line)?.0));
        }

        let date_line = |mut line: String| {
            if let Some((at, text)) = self.split(&line) {
                let prefix_length = line.len() - text.len();
                line.drain(..prefix_length);
                self.last = Some(at);
            }
            (self.last.unwrap_or(latest), line)
        };
        lines.into_iter().map(date_line).collect()
    }

    fn split<'a>(&self, line: &'a str) -> Option<(Timestamp, &'a str)> {
        match self.file_offset {
            None => split_kubelet_time(line),
            Some(offset) => Some((offset.to_timestamp(written_time(line)?).ok()?, line)),
        }
    }
}
