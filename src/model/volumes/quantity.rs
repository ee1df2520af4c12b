//! Amounts as Kubernetes writes them: `10Gi`, `1.5G`, `1e9`, `250m`. They are read only here, and exactly.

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

/// The suffixes for powers of 10, from -9 in steps of 3.
const DECIMAL_SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
const BINARY_SUFFIXES: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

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
        // `100m` is a tenth of a byte, and meant as `100M`.
        let bytes = parse_scaled(text, 0).filter(|_| !text.ends_with(['n', 'u', 'm']));
        let bytes = bytes.ok_or_else(|| InvalidQuantity::Malformed(text.to_owned()))?;
        if bytes == 0 || bytes > MAX_BYTES {
            return Err(InvalidQuantity::OutOfRange(text.to_owned()));
        }

        Ok(Self {
            bytes,
            text: text.to_owned(),
        })
    }
}

/// An amount in thousandths, such as 250 for `250m` or `0.25` of a CPU.
#[must_use]
pub fn parse_thousandths(text: &str) -> Option<u128> {
    parse_scaled(text, 3)
}

/// The amount times 10 to the power of `scale`, rounded up as Kubernetes does.
fn parse_scaled(text: &str, scale: i32) -> Option<u128> {
    let number_end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, suffix) = text.split_at(number_end.unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;

    let position = |suffixes: &[&str]| suffixes.iter().position(|it| *it == suffix);
    let (factor, power) = match (position(&BINARY_SUFFIXES), position(&DECIMAL_SUFFIXES)) {
        (Some(index), _) => (1024 << (10 * index), 0),
        (_, Some(index)) => (1, 3 * index as i32 - 9),
        _ => (
            1,
            suffix.strip_prefix(['e', 'E'])?.parse::<i8>().ok()?.into(),
        ),
    };
    let power = power + scale - i32::from(u8::try_from(fraction.len()).ok()?);
    let (amount, ten) = (
        digits.checked_mul(factor)?,
        10_u128.checked_pow(power.unsigned_abs())?,
    );
    if power < 0 {
        Some(amount.div_ceil(ten))
    } else {
        amount.checked_mul(ten)
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
