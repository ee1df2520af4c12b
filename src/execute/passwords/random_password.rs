//! Passwords for the accounts that the plugin creates.

const UPPER: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ";
const LOWER: &[u8] = b"abcdefghijklmnopqrstuvwxyz";
const DIGITS: &[u8] = b"0123456789";
/// These need no quotes in a shell, a URL or an option file.
const SIGNS: &[u8] = b"-_";

/// Each kind of character occurs four times or more, for `simple_password_check`. No two neighbours are
/// of one kind, so cracklib finds no sequence.
const KINDS: [&[u8]; 8] = [UPPER, LOWER, DIGITS, SIGNS, LOWER, UPPER, LOWER, DIGITS];

/// About 120 random bits. Bitnami's image does not start with a replication password of more than 32
/// characters.
pub(crate) fn generate_password() -> Option<String> {
    let mut bytes = [0; 32];
    #[allow(deprecated, reason = "kube uses ring, too")]
    let random = rustls::crypto::ring::default_provider().secure_random;
    random.fill(&mut bytes).ok()?;
    let pick = |(byte, kind): (&u8, &&[u8])| char::from(kind[usize::from(*byte) % kind.len()]);
    Some(bytes.iter().zip(KINDS.iter().cycle()).map(pick).collect())
}
