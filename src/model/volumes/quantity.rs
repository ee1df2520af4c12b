//! Sizes as Kubernetes writes them: `10Gi`, `1.5G`, `1e9`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A Kubernetes size: the number of bytes, and its original text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Quantity {
    pub bytes: u128,
    text: String,
}

impl TryFrom<String> for Quantity {
    type Error = InvalidQuantity;

    fn try_from(text: String) -> Result<Self, InvalidQuantity> {
        text.parse()
    }
}

impl From<Quantity> for String {
    fn from(quantity: Quantity) -> Self {
        quantity.text
    }
}

/// The size suffixes and their factors. Kubernetes also has fractions of a byte (`m`, `u`, `n`),
/// which are not volume sizes.
const BYTES_PER_UNIT: [(&str, u128); 13] = [
    ("", 1),
    ("k", 1000),
    ("M", 1000_u128.pow(2)),
    ("G", 1000_u128.pow(3)),
    ("T", 1000_u128.pow(4)),
    ("P", 1000_u128.pow(5)),
    ("E", 1000_u128.pow(6)),
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("Pi", 1 << 50),
    ("Ei", 1 << 60),
];

/// The largest value that Kubernetes stores.
const MAX_BYTES: u128 = i64::MAX as u128;

/// Why a text is not the size of a volume.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidQuantity {
    #[error("`{0}` is no size: write it as 10Gi, 500Mi or 1.5T")]
    Malformed(String),
    #[error("`{0}` is no size of a volume: it is 0 or more than Kubernetes counts")]
    OutOfRange(String),
}

impl FromStr for Quantity {
    type Err = InvalidQuantity;

    fn from_str(text: &str) -> Result<Self, InvalidQuantity> {
        let bytes = parse_bytes(text).ok_or_else(|| InvalidQuantity::Malformed(text.to_owned()))?;
        if bytes == 0 || bytes > MAX_BYTES {
            return Err(InvalidQuantity::OutOfRange(text.to_owned()));
        }

        Ok(Self {
            bytes,
            text: text.to_owned(),
        })
    }
}

/// Parses an amount as the API server prints it, such as `250m` of a CPU, into thousandths.
#[must_use]
pub fn parse_thousandths(text: &str) -> Option<u128> {
    text.strip_suffix('m')
        .map_or_else(|| parse_bytes(text)?.checked_mul(1000), parse_bytes)
}

/// Parses a quantity into bytes. Fractions of a byte are rounded up, as Kubernetes does.
fn parse_bytes(text: &str) -> Option<u128> {
    let number_end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let (number, unit) = text.split_at(number_end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let all_digits = format!("{whole}{fraction}");
    // No size has more than 30 digits, and more would not fit.
    if all_digits.is_empty() || fraction.contains('.') || all_digits.len() > 30 {
        return None;
    }

    let factor = match unit
        .strip_prefix(['e', 'E'])
        .filter(|power| power.starts_with(|c: char| c.is_ascii_digit()))
    {
        Some(power) => 10_u128.checked_pow(power.parse().ok()?)?,
        None => BYTES_PER_UNIT.iter().find(|(name, _)| *name == unit)?.1,
    };
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;

    Some(
        all_digits
            .parse::<u128>()
            .ok()?
            .checked_mul(factor)?
            .div_ceil(scale),
    )
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
