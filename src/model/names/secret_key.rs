//! How a user names a password in a Secret.

use std::fmt;
use std::str::FromStr;

/// A reference to one key of a Secret, written as `secret/NAME:KEY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretKey {
    pub name: String,
    pub key: String,
}

impl fmt::Display for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "secret/{}:{}", self.name, self.key)
    }
}

/// The error for a text that is not of the form `secret/NAME:KEY`. It does not include the text,
/// which may be a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("give the Secret and the key in it that holds the password, as secret/NAME:KEY")]
pub struct InvalidSecretKey;

impl FromStr for SecretKey {
    type Err = InvalidSecretKey;

    fn from_str(text: &str) -> Result<Self, InvalidSecretKey> {
        let name_and_key = text
            .strip_prefix("secret/")
            .or_else(|| text.strip_prefix("secrets/"))
            .and_then(|rest| rest.split_once(':'));

        match name_and_key {
            Some((name, key)) if !name.is_empty() && !key.is_empty() && !name.contains('/') => {
                Ok(Self {
                    name: name.to_owned(),
                    key: key.to_owned(),
                })
            }
            _ => Err(InvalidSecretKey),
        }
    }
}

#[cfg(test)]
mod tests;
