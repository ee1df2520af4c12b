//! Reads a file of rclone's `crypt` (<https://rclone.org/crypt/#file-formats>): a nonce, then NaCl
//! secret boxes. Nothing marks the last box, so only the compression within shows a cut between two.

use std::io::{Read, Write};

use crypto_secretbox::aead::{AeadInPlace as _, KeyInit as _};
use crypto_secretbox::{Nonce, XSalsa20Poly1305};

use model::backup::encryption::RCLONE_MAGIC;

use super::{BackupKey, DecryptionError};

const BOX_BYTES: u64 = 16 + (64 << 10);
/// That of a remote without `password2`.
const DEFAULT_SALT: u128 = 0xa80d_f43a_8fbd_0308_a7ca_b83e_581f_86b1;

pub(super) fn decrypt(
    key: &BackupKey,
    mut input: impl Read,
    output: &mut impl Write,
) -> Result<(), DecryptionError> {
    let mut nonce = Nonce::default();
    input
        .read_exact(&mut [0; RCLONE_MAGIC.len()])
        .and_then(|()| input.read_exact(&mut nonce))
        .map_err(|_| DecryptionError::Damaged)?;
    let mut next_box = || {
        let mut bytes = Vec::with_capacity(BOX_BYTES as usize);
        input
            .by_ref()
            .take(BOX_BYTES)
            .read_to_end(&mut bytes)
            .map_err(|_| DecryptionError::Damaged)?;
        Ok(bytes)
    };

    let mut bytes = next_box()?;
    if bytes.is_empty() {
        return Err(DecryptionError::Damaged);
    }
    let cipher = key
        .secrets()
        .map(derive_cipher)
        .find(|it| it.decrypt_in_place(&nonce, &[], &mut bytes.clone()).is_ok())
        .ok_or(DecryptionError::WrongKey)?;
    while !bytes.is_empty() {
        cipher
            .decrypt_in_place(&nonce, &[], &mut bytes)
            .map_err(|_| DecryptionError::Damaged)?;
        output.write_all(&bytes).map_err(DecryptionError::Output)?;
        increment(&mut nonce);
        bytes = next_box()?;
    }
    Ok(())
}

fn derive_cipher(password: &str) -> XSalsa20Poly1305 {
    let mut key = [0; 32];
    let cost = scrypt::Params::new(14, 8, 1).expect("the parameters are valid");
    scrypt::scrypt(
        password.as_bytes(),
        &DEFAULT_SALT.to_be_bytes(),
        &cost,
        &mut key,
    )
    .expect("the length is valid");
    XSalsa20Poly1305::new(&key.into())
}

fn increment(little_endian: &mut [u8]) {
    for byte in little_endian {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            break;
        }
    }
}
