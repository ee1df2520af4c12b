//! What has changed between two checks of one cluster, for users and logs. Positions and times
//! change constantly, and are ignored.

use super::{ClusterStatusReport, FindingStatus, PodStatus};

/// Returns one sentence for each change between two status reports of a cluster. Empty if nothing
/// relevant has changed.
#[must_use]
pub fn describe_changes(before: &ClusterStatusReport, after: &ClusterStatusReport) -> Vec<String> {
    let mut sentences = Vec::new();
    match (&before.connection_loss, &after.connection_loss) {
        (None, Some(lost)) => {
            return vec![format!(
                "the API server cannot be reached: {}",
                lost.message
            )];
        }
        (Some(_), Some(_)) => return Vec::new(),
        (Some(lost), None) => {
            sentences.push(format!(
                "the API server can be reached again (not since {})",
                lost.since.strftime("%H:%M:%S UTC")
            ));
        }
        (None, None) => {}
    }

    if before.state != after.state {
        sentences.push(format!("{} → {}", before.state.name(), after.state.name()));
    }
    if before.replicas != after.replicas {
        sentences.push(format!(
            "spec.replicas {} → {}",
            before.replicas, after.replicas
        ));
    }

    let index_of_pod = |pods: &[PodStatus], name: &str| {
        pods.iter()
            .position(|index_of_pod| index_of_pod.name == name)
    };
    for new in &after.pods {
        match index_of_pod(&before.pods, &new.name) {
            Some(old) => sentences.extend(describe_pod_changes(&before.pods[old], new)),
            None => sentences.push(format!("{} is new: {}", new.name, new.state)),
        }
    }
    for old in before
        .pods
        .iter()
        .filter(|old| index_of_pod(&after.pods, &old.name).is_none())
    {
        sentences.push(format!("{} is gone", old.name));
    }

    let contains_finding = |findings: &[FindingStatus], one: &FindingStatus| {
        findings
            .iter()
            .any(|other| other.code == one.code && other.pods == one.pods)
    };
    for new in after
        .findings
        .iter()
        .filter(|new| !contains_finding(&before.findings, new) && !after.leaves_to_doctor(new))
    {
        sentences.push(format!("+{} {}", new.code, new.summary));
    }
    for old in before
        .findings
        .iter()
        .filter(|old| !contains_finding(&after.findings, old) && !before.leaves_to_doctor(old))
    {
        let is_still_reported = after.findings.iter().any(|new| new.code == old.code);
        if !is_still_reported {
            sentences.push(format!("-{}", old.code));
        }
    }

    sentences
}

fn describe_pod_changes(old: &PodStatus, new: &PodStatus) -> Vec<String> {
    let mut sentences = Vec::new();
    let name = &new.name;

    if old.state != new.state {
        sentences.push(format!("{name} {} → {}", old.state, new.state));
    }
    if old.role != new.role {
        let role = |pod: &PodStatus| pod.role.map_or("no role", |role| role.name());
        sentences.push(format!("{name} {} → {}", role(old), role(new)));
    }
    if old.is_ready != new.is_ready {
        sentences.push(format!(
            "{name} is {}",
            if new.is_ready { "Ready" } else { "not Ready" }
        ));
    }

    if let (Some(before), Some(after)) = (old.restarts, new.restarts)
        && after > before
    {
        sentences.push(format!("{name} was restarted ({after})"));
    }
    if let (Some(before), Some(after)) = (&old.node, &new.node)
        && before != after
    {
        sentences.push(format!("{name} moved from {before} to {after}"));
    }

    sentences
}
