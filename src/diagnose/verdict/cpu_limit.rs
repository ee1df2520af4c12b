//! A small CPU limit as the possible cause of a failed probe or a time-out.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;

use crate::report::command::Verb;
use crate::report::finding::{Evidence, Finding, Rule};
use crate::report::rules::{kubernetes, unreadable};

const SIGNS_OF_SLOWNESS: [&Rule; 5] = [
    &kubernetes::PROBE_KILLS,
    &kubernetes::HEALTHY_BUT_NOT_READY,
    &kubernetes::SLOW_START,
    &kubernetes::SERVER_HANGS,
    &unreadable::POD_UNRESPONSIVE,
];

pub(super) fn name_small_limits(snapshot: &Snapshot, findings: &mut [Finding]) {
    for finding in findings
        .iter_mut()
        .filter(|finding| SIGNS_OF_SLOWNESS.contains(&finding.rule))
    {
        let member = finding
            .pods
            .first()
            .and_then(|pod| snapshot.ordinal_of_pod(pod));
        let Some((member, limit)) =
            member.and_then(|member| Some((member, snapshot.small_cpu_limit_of(member)?)))
        else {
            continue;
        };
        // A probe of a server that responds can fail for many other reasons.
        let is_responding = responding_server(snapshot, member).is_some();
        let has_timed_out = finding.evidence.iter().any(|evidence| {
            ["timed out", "timeout", "deadline"]
                .iter()
                .any(|words| evidence.value.contains(words))
        });
        if is_responding && !has_timed_out {
            continue;
        }
        finding.summary += &format!("; its CPU limit is only {limit}");
        // The patch of a probe ends the restarts, whatever makes the probe slow.
        let has_fix = finding
            .evidence
            .iter()
            .any(|evidence| evidence.source == "fix");
        if (is_responding && !has_fix) || finding.rule == &unreadable::POD_UNRESPONSIVE {
            let doctor = Verb::Doctor.command(&snapshot.target.name);
            finding.next_commands.insert(0, doctor);
            let value = "Measure whether the limit throttles the server.".to_owned();
            finding.evidence.insert(
                0,
                Evidence {
                    source: "fix".to_owned(),
                    value,
                },
            );
        }
    }
}
