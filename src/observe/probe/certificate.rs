//! Reads the validity period of an X.509 certificate, and whether a CA has signed it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use der::asn1::BitStringRef;
use der::{AnyRef, Decode as _, Encode as _, Tag, Tagged as _};
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use model::volumes::disk::{Certificate, CertificateAuthority};

/// Parses the certificate file and the CA file. Each is a line with its path, followed by PEM bodies
/// with a dash after each. `None` if there is no certificate, or it cannot be parsed.
pub(crate) fn parse_certificate(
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
        server_names: parse_dns_names(chain.first()?),
    })
}

fn parse_dns_names(der: &[u8]) -> Vec<String> {
    webpki::EndEntityCert::try_from(&der.into())
        .map(|certificate| certificate.valid_dns_names().map(str::to_owned).collect())
        .unwrap_or_default()
}

/// The name alone proves nothing: a replaced CA often keeps it.
fn is_signed_by(der: &[u8], issuer: &[u8]) -> Option<bool> {
    let (certificate, issuer) = (split_certificate(der)?, split_certificate(issuer)?);
    let [key_algorithm, key] = decode_sequence(issuer.public_key_info)?;
    let key = key.decode_as::<BitStringRef>().ok()?.raw_bytes();

    #[allow(deprecated, reason = "kube uses ring, too")]
    let algorithms = rustls::crypto::ring::default_provider()
        .signature_verification_algorithms
        .all;
    let algorithm = algorithms.iter().find(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == key_algorithm.value()
            && algorithm.signature_alg_id().as_ref() == certificate.signature_algorithm
    });
    match algorithm {
        Some(algorithm) => Some(
            algorithm
                .verify_signature(key, &certificate.signed, certificate.signature)
                .is_ok(),
        ),
        None => (certificate.issuer != issuer.subject).then_some(false),
    }
}

/// The parts of a DER certificate (RFC 5280, 4.1).
struct CertificateParts<'a> {
    signed: Vec<u8>,
    issuer: AnyRef<'a>,
    validity: AnyRef<'a>,
    subject: AnyRef<'a>,
    public_key_info: AnyRef<'a>,
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
}

fn split_certificate(der: &[u8]) -> Option<CertificateParts<'_>> {
    let (certificate, _) = AnyRef::from_der_partial(der).ok()?;
    let [signed, algorithm, signature] = decode_sequence(certificate)?;
    let mut fields: Vec<AnyRef> = signed.decode_as().ok()?;
    // The optional fields, such as the version.
    fields.retain(|field| !field.tag().is_context_specific());
    let [_serial, _, issuer, validity, subject, public_key_info] = *fields.first_chunk()?;
    Some(CertificateParts {
        signed: signed.to_der().ok()?,
        issuer,
        validity,
        subject,
        public_key_info,
        signature_algorithm: algorithm.value(),
        signature: signature.decode_as::<BitStringRef>().ok()?.raw_bytes(),
    })
}

fn decode_sequence<const N: usize>(sequence: AnyRef<'_>) -> Option<[AnyRef<'_>; N]> {
    sequence.decode_as::<Vec<AnyRef>>().ok()?.try_into().ok()
}

/// Extracts `notBefore` and `notAfter` from a DER certificate.
fn parse_validity(der: &[u8]) -> Option<(Timestamp, Timestamp)> {
    let [not_before, not_after] = decode_sequence(split_certificate(der)?.validity)?;
    parse_der_time(not_before).zip(parse_der_time(not_after))
}

/// Parses a time as the server's status has it, such as `Jul  5 21:50:49 2027 GMT`.
fn parse_status_time(text: &str) -> Option<Timestamp> {
    Timestamp::strptime("%b %d %H:%M:%S %Y %z", text.replace("GMT", "+0000")).ok()
}

/// The time types of `der` reject years before 1970, and Go writes the year 1 for an unset time.
fn parse_der_time(time: AnyRef<'_>) -> Option<Timestamp> {
    let text = std::str::from_utf8(time.value()).ok()?;
    let century = match time.tag() {
        Tag::UtcTime if text < "50" => "20",
        Tag::UtcTime => "19",
        Tag::GeneralizedTime => "",
        _ => return None,
    };
    let text = format!("{century}{text}");
    format!("{}T{}Z", text.get(..8)?, text.get(8..14)?)
        .parse()
        .ok()
}

#[cfg(test)]
mod tests;
