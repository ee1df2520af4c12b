//! Startup and liveness probes that kill a new Galera member during its SST. A joiner accepts no
//! connections until the SST is complete, and the next attempt starts from the beginning.

use serde_json::json;

use diagnose::manager::mariadb_object;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::{galera, kubernetes};
use diagnose::verdict::compute_verdict;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::kubernetes::{PodLayout, Probe, ProbeHandler, UpdateStrategy};
use model::names::Ordinal;

/// The time, in seconds, that an SST may take under the probe settings which the plugin suggests to
/// the user.
pub(crate) const SUGGESTED_SST_TIME_LIMIT_SECONDS: u32 = 3 * 3600;

/// The probe that can kill a starting container, with its name: the startup probe, or else the
/// liveness probe.
fn startup_or_liveness_probe(layout: &PodLayout) -> Option<(&'static str, &Probe)> {
    let startup = layout
        .startup_probe
        .as_ref()
        .map(|probe| ("startup", probe));
    startup.or(layout
        .liveness_probe
        .as_ref()
        .map(|probe| ("liveness", probe)))
}

/// The probe that may end a long SST, with its name. `None` if the probe knows about SSTs, or allows
/// the suggested time.
pub(crate) fn probe_that_limits_sst(layout: &PodLayout) -> Option<(&'static str, &Probe)> {
    startup_or_liveness_probe(layout).filter(|(_, probe)| {
        let expects_sst =
            matches!(&probe.handler, ProbeHandler::Exec(command) if command.contains("sst"));
        !expects_sst && probe.seconds_until_kill() < SUGGESTED_SST_TIME_LIMIT_SECONDS
    })
}

/// The warning that a startup or liveness probe may kill a new member during its SST. It is only a
/// warning, because the duration of the SST cannot be predicted.
pub(crate) fn probe_timeout_warning(snapshot: &Snapshot) -> Option<String> {
    let (kind, probe) = probe_that_limits_sst(&snapshot.target_workload().pod_layout)?;

    let members = snapshot.members.values();
    let size = members
        .filter_map(|member| member.data_dir.known()?.data_bytes)
        .max();
    let required_speed = size.map(|bytes| {
        let per_second = bytes.div_ceil(u64::from(probe.seconds_until_kill().max(1)));
        format!(", which requires up to {}/s", ByteSize(per_second))
    });
    let outage = if snapshot.target_workload().replicas == 1 {
        " After each kill, the only member has no quorum until the new one has restarted."
    } else {
        ""
    };
    Some(format!(
        "If the {kind} probe needs a connection to the server, it kills a new member {} s after its \
         start. The SST must be complete by then{}: otherwise give the probe more time first.{outage}",
        probe.seconds_until_kill(),
        required_speed.unwrap_or_default()
    ))
}

/// Returns a warning if a startup or liveness probe is expected to kill `joiner` before its running
/// SST completes.
pub(crate) fn predict_probe_kill(snapshot: &Snapshot, joiner: Ordinal) -> Option<String> {
    let pod = snapshot.pod_name(joiner);
    let mut findings = compute_verdict(snapshot).findings.into_iter();
    findings
        .find(|finding| finding.rule == &galera::PROBE_WILL_KILL && finding.pods.contains(&pod))
        .map(|finding| finding.summary)
}

/// Returns a refusal that ends the wait for `joiner` if a probe has killed it. `replicas` is the
/// desired number of members.
pub(crate) fn probe_kill_refusal(
    snapshot: &Snapshot,
    joiner: Ordinal,
    replicas: u32,
) -> Option<Refusal> {
    let set = snapshot.workload_of(joiner);
    let pod = member_pod(snapshot, joiner)?;

    // An event without a uid may be of an earlier pod, so the restart has to confirm it.
    let database_container = pod
        .containers
        .iter()
        .find(|container| container.name == set.pod_layout.server_container);
    database_container.filter(|container| container.restart_count > 0)?;
    let mut findings = compute_verdict(snapshot).findings.into_iter();
    let finding = findings.find(|finding| {
        finding.rule == &kubernetes::PROBE_KILLS && finding.pods.contains(&pod.name)
    })?;

    let name = &set.name;
    let mut probes = json!({});
    if let Some(probe) = &set.pod_layout.startup_probe {
        let failures = SUGGESTED_SST_TIME_LIMIT_SECONDS / probe.period_seconds.max(1);
        probes["startupProbe"] = json!({"failureThreshold": failures.max(probe.failure_threshold)});
    }
    if set.pod_layout.liveness_probe.is_some() && finding.is_liveness_kill {
        probes["livenessProbe"] = json!({"initialDelaySeconds": SUGGESTED_SST_TIME_LIMIT_SECONDS});
    }

    let advice = "Each restart begins the SST again. Remove the new member, and give the probe more \
                  time: Kubernetes then restarts the members one by one.";
    let mut refusal = Refusal {
        suggested_commands: Vec::new(),
        ..Refusal::from_finding(&finding)
    }
    .with_evidence([advice.to_owned()])
    .suggest(Verb::Abort, name);
    refusal = refusal.with_command(NextCommand::patch_server_container(
        snapshot, joiner, probes,
    ));
    if mariadb_object(snapshot).is_some() {
        refusal = refusal.suggest(Verb::Wait, &format!("{name} --for=healthy"));
    } else if set.update_strategy != UpdateStrategy::OnDelete {
        refusal = refusal.suggest_kubectl(&format!("rollout status statefulset {name}"));
    }
    Some(refusal.suggest(
        Verb::Scale,
        &format!("{name} --replicas {replicas} --reuse-pvcs"),
    ))
}
