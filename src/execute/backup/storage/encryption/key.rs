//! The key of encrypted backups, as a file or a Secret holds it.

use std::fs::File;
use std::io::Read as _;

use age::secrecy::ExposeSecret as _;
use age::{pq, x25519};

use api::Api;
use api::secret::read_secret_key;
use model::backup::encryption::{Encryption, EncryptionFormat, KeySource};
use model::failure::Failure;
use model::passwords::SecretText;

const MAX_KEY_BYTES: usize = 64 << 10;
const MIN_PASSPHRASE_LENGTH: usize = 20;
/// Takes 32 MiB. A passphrase is stored and not typed, so its length protects it.
const SCRYPT_WORK_FACTOR: u8 = 15;
/// Takes 1 GiB. `age --passphrase` uses 18.
const MAX_SCRYPT_WORK_FACTOR: u8 = 20;

/// Keys of age, private or public, or else one passphrase.
#[derive(Clone)]
pub struct BackupKey {
    pub source: KeySource,
    lines: Vec<SecretText>,
}

impl BackupKey {
    /// `api` is awaited only for a Secret. `named_by` is the flag or the file that names `source`.
    pub async fn read<'a>(
        source: &KeySource,
        named_by: &str,
        api: impl Future<Output = Result<&'a Api, Failure>>,
    ) -> Result<Self, Failure> {
        let bytes = match source {
            KeySource::PublicKey(text) => text.clone().into_bytes(),
            KeySource::Secret(key) => read_secret_key(api.await?, key, named_by).await?,
            KeySource::File(path) => {
                let mut bytes = Vec::new();
                // The message leaves out the name, which may be the key itself.
                File::open(path)
                    .and_then(|it| it.take(MAX_KEY_BYTES as u64 + 1).read_to_end(&mut bytes))
                    .map_err(|why| {
                        Failure::usage(format!("the file of {named_by} cannot be read: {why}"))
                            .with_hint("name a file with the key, or secret/NAME:KEY")
                    })?;
                bytes
            }
        };
        Self::parse(source.clone(), &bytes)
    }

    /// Comments, blank lines and the blanks around a line do not count, as in `encryption.sh`.
    pub fn parse(source: KeySource, bytes: &[u8]) -> Result<Self, Failure> {
        let text = str::from_utf8(bytes)
            .unwrap_or_default()
            .trim_start_matches('\u{feff}');
        let lines = Vec::from_iter(
            text.lines()
                .map(str::trim_ascii)
                .filter(|it| !it.is_empty() && !it.starts_with('#')),
        );
        // Taken for a passphrase, a public key would protect nothing.
        let is_other_key = |it: &str| {
            ["age1", "AGE-", "ssh-", "ecdsa-", "sk-", "-----"]
                .iter()
                .any(|start| it.starts_with(start))
        };
        let problem = match lines[..] {
            _ if bytes.len() > MAX_KEY_BYTES => "it is larger than 64 KiB",
            [] => "it has no line of UTF-8 text that is not a comment",
            _ if lines.iter().all(|it| parse_recipient(it).is_some()) => "",
            _ if lines.iter().any(|it| is_other_key(it)) => {
                "it is damaged, or a kind of key that is not supported"
            }
            [_] => "",
            _ => "a passphrase has one line",
        };
        if !problem.is_empty() {
            return Err(unusable(&source, problem));
        }
        Ok(Self {
            source,
            lines: lines.into_iter().map(SecretText::new).collect(),
        })
    }

    /// A new key for one temporary file, and its text for [`DumpReadOptions::file_secret`].
    ///
    /// [`DumpReadOptions::file_secret`]: sql::dump::DumpReadOptions::file_secret
    #[must_use]
    pub fn for_one_file() -> (Self, String) {
        let identity = pq::Identity::generate();
        let public = identity.to_public().to_string();
        let key = Self {
            lines: vec![SecretText::new(&public)],
            source: KeySource::PublicKey(public),
        };
        (key, identity.to_string().expose_secret().to_owned())
    }

    pub fn ensure_strong(&self) -> Result<(), Failure> {
        if self.secrets().any(|it| it.len() < MIN_PASSPHRASE_LENGTH) {
            return Err(unusable(
                &self.source,
                &format!("a passphrase requires {MIN_PASSPHRASE_LENGTH} characters or more"),
            ));
        }
        Ok(())
    }

    pub fn ensure_private(&self) -> Result<(), Failure> {
        match self.secrets().next() {
            Some(_) => Ok(()),
            None => Err(Failure::usage(format!(
                "{} is a public key, and this requires the private one",
                self.source
            ))
            .with_hint("use the file that `age-keygen` has written")),
        }
    }

    /// What the description of a backup says if the plugin encrypts it with this key.
    #[must_use]
    pub fn description(&self) -> Encryption {
        let can_be_read_again =
            matches!(self.source, KeySource::Secret(_)) && self.secrets().next().is_some();
        Encryption {
            format: EncryptionFormat::Age,
            key_secret: can_be_read_again.then(|| self.source.to_string()),
            key_id: None,
        }
    }

    /// The private keys, or the passphrase.
    pub(super) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.lines
            .iter()
            .map(SecretText::reveal)
            .filter(|it| !it.starts_with("age1"))
    }

    pub(super) fn recipients(&self) -> Vec<Box<dyn age::Recipient>> {
        let parse = |line: &str| {
            parse_recipient(line).unwrap_or_else(|| {
                let mut recipient = age::scrypt::Recipient::new(line.into());
                recipient.set_work_factor(SCRYPT_WORK_FACTOR);
                Box::new(recipient)
            })
        };
        self.lines.iter().map(|it| parse(it.reveal())).collect()
    }

    pub(super) fn identities(&self) -> Vec<Box<dyn age::Identity>> {
        self.secrets().map(parse_identity).collect()
    }
}

fn unusable(source: &KeySource, problem: &str) -> Failure {
    Failure::usage(format!("{source} is no key for backups: {problem}")).with_hint(
        "make one with `age-keygen -o backup.key` or `openssl rand -out backup.key -hex 32`",
    )
}

fn parse_recipient(line: &str) -> Option<Box<dyn age::Recipient>> {
    if let Ok(key) = line
        .parse()
        .or_else(|_| line.parse::<x25519::Identity>().map(|it| it.to_public()))
    {
        return Some(Box::new(key));
    }
    let key = line
        .parse()
        .or_else(|_| line.parse::<pq::Identity>().map(|it| it.to_public()));
    Some(Box::new(key.ok()?))
}

fn parse_identity(line: &str) -> Box<dyn age::Identity> {
    match (
        line.parse::<x25519::Identity>(),
        line.parse::<pq::Identity>(),
    ) {
        (Ok(key), _) => Box::new(key),
        (_, Ok(key)) => Box::new(key),
        _ => {
            let mut identity = age::scrypt::Identity::new(line.into());
            identity.set_max_work_factor(MAX_SCRYPT_WORK_FACTOR);
            Box::new(identity)
        }
    }
}
