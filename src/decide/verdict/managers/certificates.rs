//! Findings about the certificates of the servers, from the operator's object and from the files in
//! the containers.

use jiff::Timestamp;

use crate::decide::age::format_age;
use crate::decide::finding::Finding;
use crate::decide::rules::managers as rule;
use crate::decide::verdict::context::VerdictContext;

use super::OperatorContext;

/// How many seconds before its expiry a certificate should have been renewed.
const RENEWAL_MARGIN_SECS: i64 = 14 * 86_400;

/// Checks the expiry of the server certificate that the `MariaDB` object reports.
pub(super) fn check_operator_certificate(context: &OperatorContext) -> Option<Finding> {
    let expires_at = context.mariadb_object.status.server_certificate_not_after?;
    let finding = check_expiry(
        context.cluster,
        expires_at,
        RENEWAL_MARGIN_SECS,
        "the servers' certificate",
    )?;
    Some(
        finding
            .with_evidence(
                format!(
                    "status.tls.serverCert.notAfter of {}",
                    context.mariadb_object_ref()
                ),
                expires_at,
            )
            .suggest_kubectl(&context.kubectl_describe_arguments()),
    )
}

/// Checks the expiry of the certificates that the servers are configured with, from any issuer.
pub(super) fn server_certificate_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (ordinal, pod) in context.pods() {
        let Some(certificate) = context
            .data_dir_state(ordinal)
            .and_then(|files| files.certificate.as_ref())
        else {
            continue;
        };

        // A certificate with a validity of days is renewed within days.
        let validity_secs = certificate
            .not_after
            .duration_since(certificate.not_before)
            .as_secs();
        let finding = check_expiry(
            context,
            certificate.not_after,
            RENEWAL_MARGIN_SECS.min(validity_secs / 3),
            &format!("the certificate of {}", pod.name),
        );
        if let Some(finding) = finding {
            let file = format!("notAfter of {} in {}", certificate.path, pod.name);
            findings.push(
                finding
                    .with_evidence(file, certificate.not_after)
                    .suggest_kubectl(&format!("describe pod {}", pod.name))
                    .with_pods([&pod.name]),
            );
        }
    }

    findings
}

/// The finding for a certificate that has expired, or expires in less than `margin_secs` seconds.
fn check_expiry(
    context: &VerdictContext,
    expires_at: Timestamp,
    margin_secs: i64,
    subject: &str,
) -> Option<Finding> {
    let taken = context.snapshot.taken_at;
    match expires_at.duration_since(taken).as_secs() {
        ..=0 => Some(Finding::new(
            &rule::CERTIFICATE_EXPIRED,
            format!("{subject} expired {} ago", format_age(taken, expires_at)),
        )),
        remaining_secs if remaining_secs < margin_secs => Some(Finding::new(
            &rule::CERTIFICATE_EXPIRING,
            format!("{subject} expires in {} days", remaining_secs / 86_400),
        )),
        _ => None,
    }
}
