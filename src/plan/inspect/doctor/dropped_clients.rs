//! Checks whether a limit of the server ends the connections of applications.

use std::collections::BTreeSet;

use diagnose::report::age::format_age;
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::finding::{Finding, Rule};
use diagnose::report::rules::audit as rules;
use model::cluster::dropped_clients::DropReason;
use model::cluster::transfer::ByteSize;
use model::fact::Why;

use super::context::{AuditContext, MIB};
use super::fix::fix_by_options;

const DEFAULT_WAIT_TIMEOUT: u64 = 28_800;
const MAX_PACKET_BYTES: u64 = 1024 * MIB;

/// The lowest value that a server has.
pub(super) fn lowest_value(context: &AuditContext, name: &str) -> Result<u64, Why> {
    let values = context
        .variables()?
        .into_iter()
        .filter_map(|(_, variables)| variables.number(name));
    values
        .min()
        .ok_or_else(|| Why::Failed(format!("no server reports {name}")))
}

/// `None` if the log has no such client.
fn dropped_finding(
    context: &AuditContext,
    rule: &'static Rule,
    reason: DropReason,
    cause: &str,
) -> Result<Option<Finding>, Why> {
    if lowest_value(context, "log_warnings").is_ok_and(|level| level < 2) {
        return Err(Why::Failed(
            "with log_warnings below 2, the server does not log dropped clients".to_owned(),
        ));
    }
    let dropped = context.facts.dropped_clients.required()?.iter();
    let dropped = Vec::from_iter(dropped.filter(|client| client.reason == reason));
    Ok(dropped.iter().map(|client| client.at).max().map(|last| {
        let users = Vec::from_iter(BTreeSet::from_iter(
            dropped.iter().map(|client| client.user.as_str()),
        ))
        .join(", ");
        let ago = format_age(context.snapshot.taken_at, last);
        Finding::new(
            rule,
            format!("the server has dropped clients of {users}: {cause}"),
        )
        .with_evidence(
            "in its log",
            format!("{}, the last {ago} ago", dropped.len()),
        )
    }))
}

pub(super) fn raise_packet_limit(
    context: &AuditContext,
    finding: Finding,
) -> Result<AuditFinding, Why> {
    let limit = lowest_value(context, "max_allowed_packet")?;
    let finding = finding.with_evidence("max_allowed_packet", ByteSize(limit));
    if limit >= MAX_PACKET_BYTES {
        return Ok(AuditFinding::new(
            finding,
            "No higher limit exists: let the application send smaller statements.",
        ));
    }
    let option = format!(
        "max_allowed_packet={}M",
        (4 * limit).clamp(64 * MIB, MAX_PACKET_BYTES) / MIB
    );
    let action = "Raise the limit, then let the application connect again";
    Ok(fix_by_options(
        context,
        context.snapshot.target_workload(),
        finding,
        action,
        vec![option],
    ))
}

pub(super) fn find_large_packets(context: &AuditContext) -> Result<Option<AuditFinding>, Why> {
    let finding = dropped_finding(
        context,
        &rules::LARGE_PACKETS,
        DropReason::LargePacket,
        "a statement was too large",
    )?;
    finding
        .map(|finding| raise_packet_limit(context, finding))
        .transpose()
}

/// Many pools leave an unused connection to the default time-out. So that counts only if `is_asked`.
pub(super) fn find_timeouts(
    context: &AuditContext,
    is_asked: bool,
) -> Result<Vec<AuditFinding>, Why> {
    let mut findings = Vec::new();
    for (reason, cause, name, enough) in [
        (
            DropReason::ReadTimeout,
            "they were idle for too long",
            "wait_timeout",
            DEFAULT_WAIT_TIMEOUT,
        ),
        (
            DropReason::WriteTimeout,
            "they did not fetch a result in time",
            "net_write_timeout",
            600,
        ),
    ] {
        let Some(finding) = dropped_finding(context, &rules::CLIENTS_TIMED_OUT, reason, cause)?
        else {
            continue;
        };
        let seconds = lowest_value(context, name)?;
        let finding = finding.with_evidence(name, format!("{seconds} s"));
        if seconds < enough {
            let (set, action) = (
                context.snapshot.target_workload(),
                "Raise the time-out, then let the application connect again",
            );
            findings.push(fix_by_options(
                context,
                set,
                finding,
                action,
                vec![format!("{name}={enough}")],
            ));
        } else if is_asked {
            findings.push(AuditFinding::new(
                finding,
                "Let the application's pool renew or test its connections sooner than that.",
            ));
        }
    }
    Ok(findings)
}

pub(super) fn check_clients(context: &AuditContext) -> Result<CheckOutcome, Why> {
    context.variables()?;
    let findings = find_large_packets(context)?
        .into_iter()
        .chain(find_timeouts(context, false)?);
    Ok(CheckOutcome::from_findings(
        findings,
        "no limit has dropped an application",
    ))
}
