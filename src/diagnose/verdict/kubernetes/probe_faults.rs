//! Tells a slow start, a slow probe and a wrong answer apart, and gives each its patch.

use serde_json::{Value, json};

use model::kubernetes::{Event, Probe};
use model::names::Ordinal;
use model::passwords::denied_login::DeniedLogin;

use super::denied_probes::is_from_this_server;
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::{Evidence, Finding};
use crate::verdict::context::VerdictContext;

/// With a shorter time limit, a busy node is enough to fail a probe.
const SHORT_TIMEOUT_SECONDS: u32 = 5;
const SUGGESTED_TIMEOUT_SECONDS: u32 = 15;
const SUGGESTED_START_SECONDS: u32 = 900;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProbeFault {
    /// The server does not accept connections before the probe gives up.
    SlowStart,
    /// The probe exceeds its own time limit.
    SlowProbe,
    /// The probe fails although the server works.
    WrongAnswer,
    /// No event is left. A patch of the likeliest cause also brings a new pod, with new events.
    Unreported,
}

fn probe_of<'a>(context: &VerdictContext<'a>, member: Ordinal, kind: &str) -> Option<&'a Probe> {
    let layout = context.snapshot.layout_of(member);
    match kind {
        "startup" => layout.startup_probe.as_ref(),
        "liveness" => layout.liveness_probe.as_ref(),
        _ => layout.readiness_probe.as_ref(),
    }
}

impl ProbeFault {
    /// From a failure of the probe `kind`. `None` if the fault is the server's, or the password's.
    pub(super) fn find(
        context: &VerdictContext,
        member: Ordinal,
        kind: &str,
        failure: &Event,
    ) -> Option<Self> {
        let probe = probe_of(context, member, kind)?;
        let says = |phrases: &[&str]| {
            phrases
                .iter()
                .any(|phrase| failure.message.contains(phrase))
        };
        let serves = context.can_serve_clients(member) == Some(true);
        if says(&["timed out", "deadline exceeded", "i/o timeout"]) {
            return (probe.timeout_seconds < SUGGESTED_TIMEOUT_SECONDS).then_some(Self::SlowProbe);
        }
        if DeniedLogin::parse(&failure.message).is_some() || says(&["Too many connections"]) {
            return None;
        }
        if serves && is_from_this_server(context, member, failure) {
            // The first attempts of a startup probe may overlap with the start.
            let is_ready = context.database_container(member)?.is_ready;
            return (kind != "startup" || !is_ready).then_some(Self::WrongAnswer);
        }
        if says(&["Can't connect", "connection refused"]) {
            let is_guarded = kind == "liveness" && probe_of(context, member, "startup").is_some();
            let is_short = probe.seconds_until_kill() < SUGGESTED_START_SECONDS;
            return (is_short && !is_guarded).then_some(Self::SlowStart);
        }
        // The probe of a member may rightly test its replication, or its cluster.
        (context.snapshot.desired_member_count() == 1).then_some(Self::WrongAnswer)
    }

    /// Whether the next busy minute will bring it back, however well the server runs now.
    pub(super) fn recurs(self, context: &VerdictContext, member: Ordinal, kind: &str) -> bool {
        let probe = probe_of(context, member, kind);
        matches!(self, Self::SlowProbe | Self::Unreported)
            && probe.is_some_and(|probe| probe.timeout_seconds < SHORT_TIMEOUT_SECONDS)
    }

    /// Adds the cause to the summary, and the patch that ends it as the first command.
    pub(super) fn explain(
        self,
        context: &VerdictContext,
        member: Ordinal,
        kind: &str,
        finding: &mut Finding,
    ) {
        let Some(probe) = probe_of(context, member, kind) else {
            return;
        };
        let field = format!("{kind}Probe");
        let (cause, fix, probes) = match self {
            Self::SlowProbe | Self::Unreported => (
                if self == Self::SlowProbe {
                    format!(
                        "it takes longer than its timeoutSeconds of {}",
                        probe.timeout_seconds
                    )
                } else {
                    format!(
                        "no event says why, but its timeoutSeconds is only {}",
                        probe.timeout_seconds
                    )
                },
                format!("Give the probes {SUGGESTED_TIMEOUT_SECONDS} s to respond"),
                longer_timeouts(context, member),
            ),
            Self::SlowStart => (
                format!(
                    "the server needs more than {} s to start",
                    probe.seconds_until_kill()
                ),
                format!("Allow {} minutes for a start", SUGGESTED_START_SECONDS / 60),
                if kind == "startup" {
                    let failures = SUGGESTED_START_SECONDS.div_ceil(probe.period_seconds.max(1));
                    json!({field: {"failureThreshold": failures}})
                } else {
                    json!({field: {"initialDelaySeconds": SUGGESTED_START_SECONDS}})
                },
            ),
            Self::WrongAnswer => (
                "the probe rejects a server that works".to_owned(),
                "Remove the probe until you have corrected it".to_owned(),
                json!({field: null}),
            ),
        };

        let snapshot = context.snapshot;
        let set = snapshot.workload_of(member);
        let mut commands = vec![NextCommand::patch_server_container(
            snapshot, member, probes,
        )];
        // A StatefulSet does not replace a pod that is not Ready.
        let is_unready = context.pod(member).is_some_and(|pod| !pod.is_ready);
        if is_unready && set.is_stateful_set() && snapshot.operator().is_none() {
            commands.push(NextCommand::replace_pod(snapshot, member));
        }
        // A pod that is held back would not get the new template.
        if snapshot
            .held_rollout(set)
            .is_some_and(|rollout| rollout.holds_back(member))
        {
            commands = vec![Verb::Upgrade.command(&format!("{} --undo", set.name))];
        }
        finding.summary += &format!(": {cause}");
        finding.next_commands.splice(..0, commands);
        let value = format!("{fix}, also in your manifest or chart. This restarts the pods.");
        finding.evidence.insert(
            0,
            Evidence {
                source: "fix".to_owned(),
                value,
            },
        );
    }
}

fn longer_timeouts(context: &VerdictContext, member: Ordinal) -> Value {
    let mut probes = json!({});
    for kind in ["startup", "liveness", "readiness"] {
        if probe_of(context, member, kind)
            .is_some_and(|probe| probe.timeout_seconds < SUGGESTED_TIMEOUT_SECONDS)
        {
            probes[format!("{kind}Probe")] = json!({"timeoutSeconds": SUGGESTED_TIMEOUT_SECONDS});
        }
    }
    probes
}
