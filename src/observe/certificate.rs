//! Reads the validity period of an X.509 certificate.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;

use crate::model::storage::disk::Certificate;

/// Parses a line with the path of a certificate, followed by the base64 lines of its PEM body.
/// `None` if there is no certificate, or it cannot be parsed.
pub fn parse_certificate(text: &str) -> Option<Certificate> {
    let (path, pem_body) = text.trim_start().split_once('\n')?;
    let der = STANDARD
        .decode(pem_body.split_whitespace().collect::<String>())
        .ok()?;
    let (not_before, not_after) = parse_validity(&der)?;
    Some(Certificate {
        path: path.to_owned(),
        not_before,
        not_after,
    })
}

/// Extracts `notBefore` and `notAfter` from a DER certificate (RFC 5280, 4.1): `Certificate {
/// tbsCertificate { [0] version, serialNumber, signature, issuer, validity { notBefore, notAfter }
/// … } … }`
fn parse_validity(der: &[u8]) -> Option<(Timestamp, Timestamp)> {
    const SEQUENCE_TAG: u8 = 0x30;
    const VERSION_TAG: u8 = 0xa0;
    let sequence_content = |(tag, content, _): (u8, &'_ [u8], &'_ [u8])| {
        (tag == SEQUENCE_TAG).then_some(content.to_vec())
    };
    let certificate = sequence_content(split_der_element(der)?)?;
    let signed = sequence_content(split_der_element(&certificate)?)?;

    let mut rest = &signed[..];
    let (tag, _, after) = split_der_element(rest)?;
    if tag == VERSION_TAG {
        rest = after;
    }
    for _ in ["serialNumber", "signature", "issuer"] {
        rest = split_der_element(rest)?.2;
    }

    let validity = sequence_content(split_der_element(rest)?)?;
    let (start_tag, starts, rest) = split_der_element(&validity)?;
    let (end_tag, ends, _) = split_der_element(rest)?;
    Some((
        parse_der_time(start_tag, starts)?,
        parse_der_time(end_tag, ends)?,
    ))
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
