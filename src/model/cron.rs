//! Cron expressions that both Kubernetes and mariadb-operator accept.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// mariadb-operator accepts only the five fields.
const SHORTHANDS: [(&str, &str); 5] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
];

struct CronField {
    name: &'static str,
    range: RangeInclusive<usize>,
    /// Names of the values, from the first one on.
    words: &'static str,
}

const FIELDS: [CronField; 5] = [
    CronField::new("minute", 0..=59, ""),
    CronField::new("hour", 0..=23, ""),
    CronField::new("day of the month", 1..=31, ""),
    CronField::new(
        "month",
        1..=12,
        "jan feb mar apr may jun jul aug sep oct nov dec",
    ),
    CronField::new("day of the week", 0..=6, "sun mon tue wed thu fri sat"),
];

impl CronField {
    const fn new(name: &'static str, range: RangeInclusive<usize>, words: &'static str) -> Self {
        Self { name, range, words }
    }

    fn value(&self, text: &str) -> Option<usize> {
        let mut words = self.words.split_whitespace();
        let named = words.position(|word| word.eq_ignore_ascii_case(text));
        let value = named.map(|index| index + self.range.start());
        value
            .or_else(|| text.parse().ok())
            .filter(|value| self.range.contains(value))
    }

    /// `part`: `*`, a value or a range, with an optional step.
    fn accepts(&self, part: &str) -> bool {
        let (span, step) = part.split_once('/').unwrap_or((part, "1"));
        let (first, last) = span.split_once('-').unwrap_or((span, span));
        let bounds = self.value(first).zip(self.value(last));

        step.parse::<u8>().is_ok_and(|step| step > 0)
            && (matches!(span, "*" | "?") || bounds.is_some_and(|(first, last)| first <= last))
    }
}

/// Five fields, separated by single spaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cron(String);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCron {
    #[error(
        "write five fields in quotes, such as '0 3 * * *' for 03:00 every day, or @hourly, @daily, @weekly or @monthly"
    )]
    Fields,
    #[error("`{text}` is not valid as the {field} ({} to {})", range.start(), range.end())]
    Value {
        text: String,
        field: &'static str,
        range: RangeInclusive<usize>,
    },
}

impl FromStr for Cron {
    type Err = InvalidCron;

    fn from_str(text: &str) -> Result<Self, InvalidCron> {
        let shorthand = SHORTHANDS.iter().find(|(name, _)| *name == text.trim());
        let text = shorthand.map_or(text, |(_, fields)| fields);
        let fields: Vec<&str> = text.split_whitespace().collect();
        if fields.len() != FIELDS.len() {
            return Err(InvalidCron::Fields);
        }

        for (text, field) in fields.iter().zip(FIELDS) {
            if !text.split(',').all(|part| field.accepts(part)) {
                return Err(InvalidCron::Value {
                    text: (*text).to_owned(),
                    field: field.name,
                    range: field.range,
                });
            }
        }
        Ok(Self(fields.join(" ")))
    }
}

impl fmt::Display for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cron_expression_has_five_valid_fields() {
        let parse = |text: &str| text.parse::<Cron>().map(|cron| cron.to_string());
        assert_eq!(parse("@daily").unwrap(), "0 0 * * *");
        assert_eq!(
            parse(" */5  1-3,22 ? Jan mon-fri").unwrap(),
            "*/5 1-3,22 ? Jan mon-fri"
        );

        assert_eq!(
            parse("0 24 * * *").unwrap_err().to_string(),
            "`24` is not valid as the hour (0 to 23)"
        );
        for text in [
            "",
            "0 3 * *",
            "*/0 * * * *",
            "5-1 * * * *",
            "0 0 * * 7",
            "1, * * * *",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
