//! Galera: state transfers, their progress, and probes that would interrupt them.

use model::cluster::transfer::StateTransfer;
use model::kubernetes::Probe;
use model::names::Ordinal;

use crate::report::age::format_seconds;
use crate::report::finding::Finding;
use crate::report::rules::galera as rule;
use crate::servers::progress::transfer::describe_transfer;
use crate::verdict::context::VerdictContext;
use crate::verdict::kubernetes::{self, events};

/// A failing probe that will restart the container of a joining member, and the time left until
/// then.
struct ProbeDeadline<'a> {
    /// The kind of the failing probe: `startup` or `liveness`.
    probe_kind: &'static str,
    probe: &'a Probe,
    /// Seconds since the container started.
    container_age_secs: u64,
    /// Seconds until the probe ends the container.
    secs_until_restart: u64,
}

pub(super) fn state_transfer_findings(context: &VerdictContext) -> Vec<Finding> {
    StateTransfer::find_all(context.snapshot, &context.components)
        .iter()
        .filter_map(|transfer| check_probe_deadline(context, transfer))
        .collect()
}

/// The progress of the transfer to this member, if it is known.
pub(super) fn transfer_progress(context: &VerdictContext, joiner: Ordinal) -> Option<String> {
    let transfers = StateTransfer::find_all(context.snapshot, &context.components);
    transfers
        .iter()
        .find(|transfer| {
            transfer.joiner == Some(joiner) && transfer.received_bytes.as_result().is_ok()
        })
        .map(describe_transfer)
}

/// Returns a finding if a failing probe will restart the joiner before its state transfer can
/// finish at the present speed.
fn check_probe_deadline(context: &VerdictContext, transfer: &StateTransfer) -> Option<Finding> {
    let joiner = transfer.joiner?;
    let deadline = probe_deadline(context, joiner)?;
    let pace = transfer.bytes_per_second()?;
    let missing = transfer.remaining_bytes()?;
    if missing == 0 {
        return None;
    }
    let left = transfer.remaining_seconds();
    if left.is_some_and(|left| left <= deadline.secs_until_restart) {
        return None;
    }

    let name = context.pod_name(joiner);
    let probe_kind = deadline.probe_kind;
    let probe = deadline.probe;
    let requirement = match left {
        Some(left) => format!("it needs at least {}", format_seconds(to_signed_secs(left))),
        None if pace == 0 => "it receives no data".to_owned(),
        None => return None,
    };
    let summary = format!(
        "the {probe_kind} probe of {name} will end its state transfer before it is complete: {requirement}, and has {}",
        format_seconds(to_signed_secs(deadline.secs_until_restart))
    );

    let mut finding =
        Finding::new(&rule::PROBE_WILL_KILL, summary).with_evidence(format!("state transfer into {name}"), describe_transfer(transfer)).with_evidence(
            format!("{probe_kind} probe of {name}"),
            format!(
                "has failed since the start, {} ago; period {} s, failureThreshold {}: ends the container after {}",
                format_seconds(to_signed_secs(deadline.container_age_secs)),
                probe.period_seconds,
                probe.failure_threshold,
                format_seconds(i64::from(probe.seconds_until_kill()))
            ),
        );

    if let Some(left) = left {
        // Doubled, because what was copied has to be applied, and copies get slower.
        let sufficient_threshold = (deadline.container_age_secs + left)
            .saturating_mul(2)
            .div_ceil(u64::from(probe.period_seconds.max(1)));
        finding = finding.with_evidence("sufficient failureThreshold", sufficient_threshold);
    }
    Some(finding.with_pods([name]))
}

/// Returns when the kubelet will restart the joiner's container, if one of its probes has been
/// failing ever since the container started.
fn probe_deadline<'a>(context: &VerdictContext<'a>, joiner: Ordinal) -> Option<ProbeDeadline<'a>> {
    let layout = context.snapshot.layout_of(joiner);
    let container = context.database_container(joiner)?;
    let container_age_secs =
        u64::try_from(kubernetes::container_age_secs(context, joiner)?).ok()?;
    let (probe_kind, probe) = match (&layout.startup_probe, &layout.liveness_probe) {
        (Some(probe), _) if container.has_started == Some(false) => ("startup", probe),
        (None, Some(probe)) if events::is_liveness_failing(context, joiner) => ("liveness", probe),
        // It has succeeded, or nothing says that it fails.
        _ => return None,
    };

    let secs_until_restart =
        u64::from(probe.seconds_until_kill()).checked_sub(container_age_secs)?;
    Some(ProbeDeadline {
        probe_kind,
        probe,
        container_age_secs,
        secs_until_restart,
    })
}

fn to_signed_secs(secs: u64) -> i64 {
    i64::try_from(secs).unwrap_or(i64::MAX)
}
