//! The order of causes. What fails in a lower layer makes the layers above it fail, too.

use model::containers::start_failure::Cure;

use super::context::VerdictContext;
use crate::evidence::start_fault::StartFault;
use crate::report::finding::{Finding, Rule, Severity};
use crate::report::rules::{galera, kubernetes, replication, storage};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layer {
    Node,
    SchedulingAndVolumes,
    InitContainers,
    Start,
    Probes,
    TopologyAndClients,
}

impl Layer {
    pub(super) fn of(rule: &Rule) -> Self {
        match *rule {
            kubernetes::NODE_UNRESPONSIVE | kubernetes::NODE_GONE | kubernetes::NODE_NOT_READY => {
                Self::Node
            }
            kubernetes::UNSCHEDULABLE
            | kubernetes::VOLUME_NOT_ATTACHED
            | storage::CLAIM_MISSING
            | storage::CLAIM_PENDING
            | storage::CLAIM_LOST => Self::SchedulingAndVolumes,
            kubernetes::INIT_FAILING => Self::InitContainers,
            kubernetes::IMAGE_PULL
            | kubernetes::CANNOT_START
            | kubernetes::CRASH_LOOP
            | kubernetes::CONTAINER_ENDED
            | kubernetes::OOM_LOOP
            | kubernetes::START_STUCK
            | kubernetes::SERVER_DIED => Self::Start,
            kubernetes::PROBE_KILLS | kubernetes::PROBE_DENIED => Self::Probes,
            _ => Self::TopologyAndClients,
        }
    }
}

/// The findings that say no more than that nothing runs.
const OUTAGE_RULES: [&Rule; 3] = [
    &kubernetes::NO_SERVER_RUNS,
    &galera::ALL_DOWN,
    &replication::NO_PRIMARY,
];

/// Whether no bootstrap would let the pods of this finding start. A member also crashes because the
/// others are down, so a crash counts only with a cause of its own.
fn blocks_start(context: &VerdictContext, finding: &Finding) -> bool {
    let has_own_cause = |pod: &String| {
        let fault = (context.snapshot.ordinal_of_pod(pod))
            .and_then(|it| StartFault::find(context.snapshot, it));
        matches!(
            fault,
            Some(
                StartFault::ImageUnavailable(_) | StartFault::Blocked(_) | StartFault::OutOfMemory
            )
        ) || fault.is_some_and(|it| it.cure() == Some(Cure::Option))
    };
    finding.rule.severity == Severity::Error
        && match Layer::of(finding.rule) {
            Layer::Node | Layer::SchedulingAndVolumes | Layer::InitContainers => true,
            Layer::Start => !context.is_galera() || finding.pods.iter().all(has_own_cause),
            Layer::Probes | Layer::TopologyAndClients => false,
        }
}

/// If no pod can start, the lowest cause comes first, and the outage gets its commands.
/// `findings` are sorted, and have their own commands.
pub(super) fn lead_with_lowest_cause(context: &VerdictContext, findings: &mut [Finding]) {
    let causes =
        Vec::from_iter((0..findings.len()).filter(|it| blocks_start(context, &findings[*it])));
    let is_blocked = |pod: &String| causes.iter().any(|it| findings[*it].pods.contains(pod));
    let outage = findings
        .iter()
        .position(|it| OUTAGE_RULES.contains(&it.rule));
    let (Some(outage), Some(&cause)) = (outage, causes.first()) else {
        return;
    };
    if !context.pods().all(|(_, pod)| is_blocked(&pod.name)) {
        return;
    }

    let commands = findings[cause].next_commands.clone();
    for finding in findings
        .iter_mut()
        .filter(|it| OUTAGE_RULES.contains(&it.rule))
    {
        finding.next_commands.clone_from(&commands);
    }
    findings[outage.min(cause)..=cause].rotate_right(1);
}

/// Whether `finding` is an outage whose cause comes before it.
pub(super) fn follows_its_cause(finding: &Finding, findings: &[Finding]) -> bool {
    let mut earlier = findings.iter().take_while(|it| *it != finding);
    OUTAGE_RULES.contains(&finding.rule) && earlier.any(|it| Layer::of(it.rule) <= Layer::Start)
}
