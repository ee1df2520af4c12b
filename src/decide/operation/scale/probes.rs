//! Startup and liveness probes that kill a new Galera member during its SST. A joiner accepts no
//! connections until the SST is complete, and the next attempt starts from the beginning.

use serde_json::json;

use crate::decide::operation::plan::Refusal;
use crate::decide::rules::{galera, kubernetes};
use crate::decide::verdict::verdict;
use crate::model::kubernetes::{Handler, Layout, Probe, UpdateStrategy};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::transfer::Bytes;

/// The time for an SST that the printed patch allows, in seconds.
const GENEROUS_SECONDS: u32 = 3 * 3600;

/// The probe that the kubelet runs first after a start, and its name.
fn first_probe(layout: &Layout) -> Option<(&'static str, &Probe)> {
    let startup = layout
        .startup_probe
        .as_ref()
        .map(|probe| ("startup", probe));
    startup.or(layout
        .liveness_probe
        .as_ref()
        .map(|probe| ("liveness", probe)))
}

/// The warning for the plan. The speed of the SST is not known before it runs.
pub fn warning(snapshot: &Snapshot) -> Option<String> {
    let (kind, probe) = first_probe(&snapshot.objects.stateful_set.layout)?;
    let expects_sst = matches!(&probe.handler, Handler::Exec(command) if command.contains("sst"));
    if expects_sst || probe.patience() >= GENEROUS_SECONDS {
        return None;
    }

    let members = snapshot.members.values();
    let size = members
        .filter_map(|member| member.files.known().ok()?.data_bytes)
        .max();
    let required_speed = size.map(|bytes| {
        let per_second = bytes.div_ceil(u64::from(probe.patience().max(1)));
        format!(", which requires up to {}/s", Bytes(per_second))
    });
    let outage = if snapshot.objects.stateful_set.replicas == 1 {
        " After each kill, the only member has no quorum until the new one has restarted."
    } else {
        ""
    };
    Some(format!(
        "If the {kind} probe needs a connection to the server, it kills a new member {} s after its \
         start. The SST must be complete by then{}: otherwise give the probe more time first.{outage}",
        probe.patience(),
        required_speed.unwrap_or_default()
    ))
}

/// The forecast that a probe will interrupt the running SST of `joiner`.
pub fn predicted_kill(snapshot: &Snapshot, joiner: Ordinal) -> Option<String> {
    let pod = snapshot.pod_name(joiner);
    let mut findings = verdict(snapshot).findings.into_iter();
    findings
        .find(|finding| finding.rule == &galera::PROBE_WILL_KILL && finding.pods.contains(&pod))
        .map(|finding| finding.summary)
}

/// The refusal to wait any longer once a probe has killed `joiner`. `replicas`: the desired number.
pub fn refuse_after_kill(snapshot: &Snapshot, joiner: Ordinal, replicas: u32) -> Option<Refusal> {
    let set = &snapshot.objects.stateful_set;
    let pod = snapshot.members.get(&joiner)?.pod.as_ref()?;

    // Events outlive their pod, so without a restart they may be of an earlier attempt.
    let server = pod
        .containers
        .iter()
        .find(|container| container.name == set.layout.container);
    server.filter(|container| container.restarts > 0)?;
    let mut findings = verdict(snapshot).findings.into_iter();
    let finding = findings.find(|finding| {
        finding.rule == &kubernetes::PROBE_KILLS && finding.pods.contains(&pod.name)
    })?;

    let name = &set.name;
    let mut container = json!({"name": set.layout.container});
    if let Some(probe) = &set.layout.startup_probe {
        let failures = GENEROUS_SECONDS / probe.period.max(1);
        container["startupProbe"] = json!({"failureThreshold": failures.max(probe.failures)});
    }
    if set.layout.liveness_probe.is_some() && finding.summary.contains("liveness") {
        container["livenessProbe"] = json!({"initialDelaySeconds": GENEROUS_SECONDS});
    }
    let patch = json!({"spec": {"template": {"spec": {"containers": [container]}}}});

    let advice = "Each restart begins the SST again. Remove the new member, and give the probe more \
                  time: Kubernetes then restarts the members one by one.";
    let mut refusal = Refusal {
        by_hand: Vec::new(),
        ..Refusal::of(&finding)
    }
    .because([advice.to_owned()])
    .plugin(&format!("operation abort {name}"))
    .kubectl(&format!("patch statefulset {name} -p {patch}"));
    if set.update_strategy != UpdateStrategy::OnDelete {
        refusal = refusal.kubectl(&format!("rollout status statefulset {name}"));
    }
    Some(refusal.plugin(&format!(
        "scale {name} --replicas {replicas} --reuse-pvcs --timeout 3h"
    )))
}
