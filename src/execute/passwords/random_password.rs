//! Passwords for the accounts that the plugin creates.

/// The prefix has the kinds of character that `simple_password_check` requires. Bitnami's
/// image does not start with a replication password of more than 32 characters.
pub(crate) fn generate_password() -> Option<String> {
    let mut bytes = [0; 16];
    #[allow(deprecated, reason = "kube uses ring, too")]
    let random = rustls::crypto::ring::default_provider().secure_random;
    random.fill(&mut bytes).ok()?;
    Some(format!("Km7-{:028x}", u128::from_le_bytes(bytes) >> 16))
}
