//! Recognizes that one server has rejected the TLS certificate of another one.

use super::redact_log_line;

/// OpenSSL's reasons on the side that rejects, and the alerts that the other side gets.
const REJECTION_MARKS: &[&str] = &[
    "certificate verify failed",
    "signed certificate",
    "unable to get local issuer",
    "certificate has expired",
    "certificate signature failure",
    "invalid padding",
    "alert unknown ca",
    "alert bad certificate",
    "alert certificate",
    "alert decrypt error",
    // All that a replica of 11.8 reports about an expired certificate, or one of another CA.
    "SSL connection error: error:00000000",
];

#[must_use]
pub fn is_certificate_error(message: &str) -> bool {
    REJECTION_MARKS.iter().any(|mark| message.contains(mark))
}

/// Whether the other side has found a CA of the right name, but with another key.
#[must_use]
pub fn is_wrong_key_alert(message: &str) -> bool {
    message.contains("alert decrypt error")
}

/// The error that keeps a Galera member from joining, from the log of one run. A member that has
/// joined logs the same about the attempts of others.
#[must_use]
pub fn find_join_certificate_error(log: &str) -> Option<String> {
    // The SST script checks the member's own files.
    let mut lines = log.lines();
    if let Some(line) = lines.find(|line| line.contains("CA (certificate authority) do not match"))
    {
        return Some(redact_log_line(line));
    }
    if log.contains("New COMPONENT: primary = yes") || log.contains("Normal shutdown") {
        return None;
    }
    log.lines()
        .filter_map(|line| Some(line.split_once("WSREP: ")?.1))
        .rfind(|message| is_certificate_error(message))
        .map(redact_log_line)
}
