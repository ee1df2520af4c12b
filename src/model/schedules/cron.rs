//! Cron expressions that both Kubernetes and mariadb-operator accept.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use croner::CronComponent;

/// Cron shorthands such as `@daily`, each with its five-field form. They are expanded because
/// mariadb-operator accepts only five fields.
const CRON_SHORTHANDS: [(&str, &str); 5] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
];

struct CronField {
    name: &'static str,
    range: RangeInclusive<u16>,
    /// The names of the field's values (`jan feb …`), separated by spaces and starting with the
    /// lowest value.
    value_names: &'static str,
}

const CRON_FIELDS: [CronField; 5] = [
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
    const fn new(
        name: &'static str,
        range: RangeInclusive<u16>,
        value_names: &'static str,
    ) -> Self {
        Self {
            name,
            range,
            value_names,
        }
    }

    fn replace_name(&self, text: &str) -> String {
        let mut names = self.value_names.split_whitespace().zip(self.range.clone());
        let named = names.find(|(name, _)| name.eq_ignore_ascii_case(text));
        named.map_or_else(|| text.replace('?', "*"), |(_, value)| value.to_string())
    }

    /// Whether `part` is valid in this field: `*`, a value or a range, with an optional step.
    /// croner's parser of whole expressions accepts more than Kubernetes: `L`, `5#2`, `mon-sun`.
    fn is_valid_part(&self, part: &str) -> bool {
        let (span, step) = part.split_once('/').unwrap_or((part, "1"));
        let span = Vec::from_iter(span.split('-').map(|it| self.replace_name(it))).join("-");
        let mut field = CronComponent::new(*self.range.start(), *self.range.end(), 0, 0);
        field.set_sloppy_ranges(true);
        !span.is_empty()
            && step.parse::<u8>().is_ok()
            && field.parse(&format!("{span}/{step}")).is_ok()
    }
}

/// A cron expression: five fields, separated by single spaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cron(String);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCron {
    #[error(
        "write five fields in quotes, such as '0 3 * * *' for 03:00 every day, or @hourly, @daily, @weekly or @monthly"
    )]
    WrongFieldCount,
    #[error("`{text}` is not valid as the {field} ({} to {})", range.start(), range.end())]
    InvalidValue {
        text: String,
        field: &'static str,
        range: RangeInclusive<u16>,
    },
}

impl FromStr for Cron {
    type Err = InvalidCron;

    fn from_str(text: &str) -> Result<Self, InvalidCron> {
        let shorthand = CRON_SHORTHANDS
            .iter()
            .find(|(name, _)| *name == text.trim());
        let text = shorthand.map_or(text, |(_, fields)| fields);
        let fields: Vec<&str> = text.split_whitespace().collect();
        if fields.len() != CRON_FIELDS.len() {
            return Err(InvalidCron::WrongFieldCount);
        }

        for (text, field) in fields.iter().zip(CRON_FIELDS) {
            if !text.split(',').all(|part| field.is_valid_part(part)) {
                return Err(InvalidCron::InvalidValue {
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
mod tests;
