//! Findings about the certificates of the servers, from the operator's object and from the files in
//! the containers.

use jiff::Timestamp;

use crate::report::age::format_age;
use crate::report::finding::Finding;
use crate::report::rules::managers as rule;
use crate::verdict::context::{VerdictContext, join_with_and};
use crate::verdict::tls;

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
    let mut findings = Vec::from_iter(check_renewal_not_loaded(context));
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
        if let Some(mut finding) = finding {
            let path = &certificate.path;
            finding
                .next_commands
                .push(tls::edit_command(context, ordinal, path));
            let file = format!(
                "notAfter of {} in {}",
                tls::describe_file(context, ordinal, path),
                pod.name
            );
            findings.push(
                finding
                    .with_evidence(file, certificate.not_after)
                    .with_pods([&pod.name]),
            );
        }
    }

    findings
}

/// The finding for servers that use an expired certificate, although its file was renewed.
fn check_renewal_not_loaded(context: &VerdictContext) -> Option<Finding> {
    let stale = tls::servers_to_reload(context);
    let (member, expired_at) = stale.iter().find_map(|member| {
        let end = tls::certificate_file(context, *member)?.loaded_not_after?;
        (end <= context.snapshot.taken_at).then_some((*member, end))
    })?;

    let pods = context.pod_names(stale.iter().copied());
    let summary = format!(
        "the certificate was renewed, but the expired one is still loaded on {}",
        join_with_and(&pods)
    );
    let mut finding = Finding::new(&rule::CERTIFICATE_EXPIRED, summary).with_evidence(
        format!("Ssl_server_not_after on {}", context.pod_name(member)),
        expired_at,
    );
    finding.next_commands = tls::reload_commands(context, &stale);
    Some(finding.with_pods(pods))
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
