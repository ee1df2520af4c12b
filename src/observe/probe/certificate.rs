//! Reads the validity period of an X.509 certificate, and whether a CA has signed it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use crate::model::storage::disk::{Certificate, CertificateAuthority};

/// Parses the certificate file and the CA file. Each is a line with its path, followed by PEM bodies
/// with a dash after each. `None` if there is no certificate, or it cannot be parsed.
pub fn parse_certificate(
    text: &str,
    authority: &str,
    loaded_not_after: &str,
) -> Option<Certificate> {
    let (path, bodies) = text.trim_start().split_once('\n')?;
    let chain: Vec<Vec<u8>> = decode_bodies(bodies).map_while(|der| der).collect();
    let (not_before, not_after) = parse_validity(chain.first()?)?;
    Some(Certificate {
        path: path.to_owned(),
        not_before,
        not_after,
        loaded_not_after: parse_status_time(loaded_not_after.trim()),
        authority: parse_authority(authority, &chain).map(Box::new),
    })
}

fn decode_bodies(bodies: &str) -> impl Iterator<Item = Option<Vec<u8>>> {
    bodies
        .split('-')
        .map(|body| body.split_whitespace().collect::<String>())
        .filter(|body| !body.is_empty())
        .map(|body| STANDARD.decode(body).ok())
}

fn parse_authority(text: &str, chain: &[Vec<u8>]) -> Option<CertificateAuthority> {
    let (path, bodies) = text.trim_start().split_once('\n')?;
    let issuers: Vec<Vec<u8>> = decode_bodies(bodies).collect::<Option<_>>()?;
    let results: Vec<Option<bool>> = chain
        .iter()
        .flat_map(|der| issuers.iter().map(move |issuer| is_signed_by(der, issuer)))
        .collect();
    let is_signed = results.contains(&Some(true));
    Some(CertificateAuthority {
        path: path.to_owned(),
        digest: STANDARD.encode(&Sha256::digest(issuers.concat())[..9]),
        has_signed: (is_signed || !results.contains(&None)).then_some(is_signed),
    })
}

/// The name alone proves nothing: a replaced CA often keeps it.
fn is_signed_by(der: &[u8], issuer: &[u8]) -> Option<bool> {
    let (certificate, issuer) = (split_certificate(der)?, split_certificate(issuer)?);
    let (_, key_algorithm, rest) = split_der_element(issuer.public_key_info)?;
    let key = split_der_element(rest)?.1.get(1..)?;

    #[allow(deprecated, reason = "kube uses ring, too")]
    let algorithms = rustls::crypto::ring::default_provider()
        .signature_verification_algorithms
        .all;
    let algorithm = algorithms.iter().find(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == key_algorithm
            && algorithm.signature_alg_id().as_ref() == certificate.signature_algorithm
    });
    match algorithm {
        Some(algorithm) => Some(
            algorithm
                .verify_signature(key, certificate.signed, certificate.signature)
                .is_ok(),
        ),
        None => (certificate.issuer != issuer.subject).then_some(false),
    }
}

/// The parts of a DER certificate (RFC 5280, 4.1).
struct CertificateParts<'a> {
    signed: &'a [u8],
    issuer: &'a [u8],
    validity: &'a [u8],
    subject: &'a [u8],
    public_key_info: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
}

fn split_certificate(der: &[u8]) -> Option<CertificateParts<'_>> {
    const VERSION_TAG: u8 = 0xa0;
    let (_, certificate, _) = split_der_element(der)?;
    let (_, fields, after_signed) = split_der_element(certificate)?;
    let (_, signature_algorithm, rest) = split_der_element(after_signed)?;

    // The optional version is followed by serialNumber and signature.
    let mut fields = std::iter::successors(split_der_element(fields), |it| split_der_element(it.2))
        .skip_while(|(tag, ..)| *tag == VERSION_TAG)
        .skip(2)
        .map(|(_, content, _)| content);
    Some(CertificateParts {
        signed: certificate.strip_suffix(after_signed)?,
        issuer: fields.next()?,
        validity: fields.next()?,
        subject: fields.next()?,
        public_key_info: fields.next()?,
        signature_algorithm,
        // A bit string begins with the number of its unused bits.
        signature: split_der_element(rest)?.1.get(1..)?,
    })
}

/// Extracts `notBefore` and `notAfter` from a DER certificate.
fn parse_validity(der: &[u8]) -> Option<(Timestamp, Timestamp)> {
    let (start_tag, starts, rest) = split_der_element(split_certificate(der)?.validity)?;
    let (end_tag, ends, _) = split_der_element(rest)?;
    Some((
        parse_der_time(start_tag, starts)?,
        parse_der_time(end_tag, ends)?,
    ))
}

/// Parses a time as the server's status has it, such as `Jul  5 21:50:49 2027 GMT`.
fn parse_status_time(text: &str) -> Option<Timestamp> {
    Timestamp::strptime("%b %d %H:%M:%S %Y %z", text.replace("GMT", "+0000")).ok()
}

/// Splits DER bytes into the tag and content of the first element, and the bytes after it.
fn split_der_element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, length], mut rest) = der.split_first_chunk::<2>()?;
    let mut size = usize::from(length);
    if length & 0x80 != 0 {
        let (digits, after) = rest.split_at_checked(usize::from(length & 0x7f))?;
        size = digits.iter().try_fold(0_usize, |size, digit| {
            size.checked_mul(256)?.checked_add(usize::from(*digit))
        })?;
        rest = after;
    }

    let (content, rest) = rest.split_at_checked(size)?;
    Some((tag, content, rest))
}

/// Parses an ASN.1 time: `YYMMDDhhmmssZ` (from 1950 on) or `YYYYMMDDhhmmssZ`.
fn parse_der_time(tag: u8, text: &[u8]) -> Option<Timestamp> {
    const UTC_TIME_TAG: u8 = 0x17;
    const GENERALIZED_TIME_TAG: u8 = 0x18;
    let text = std::str::from_utf8(text).ok()?;
    let text = match tag {
        UTC_TIME_TAG => format!(
            "{}{text}",
            if text.as_bytes().first()? < &b'5' {
                "20"
            } else {
                "19"
            }
        ),
        GENERALIZED_TIME_TAG => text.to_owned(),
        _ => return None,
    };

    let [year, month, day, hour, minute, second] = [0..4, 4..6, 6..8, 8..10, 10..12, 12..14]
        .map(|digits| text.get(digits).unwrap_or_default());
    format!("{year}-{month}-{day}T{hour}:{minute}:{second}Z")
        .parse()
        .ok()
}

#[cfg(test)]
mod tests;
