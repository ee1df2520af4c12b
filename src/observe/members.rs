//! Selects the pods of a StatefulSet, and checks each with one exec.

use futures::future::join_all;
use tokio::sync::Semaphore;

use crate::api::exec::{ExecOutcome, exec_until_line};
use crate::api::objects::OwnedPod;
use crate::api::script::SCRIPT_LOADER_ARGV;
use crate::api::{Api, Password, PodRef};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{Pod, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::options::ObserveOptions;
use super::probe::{self, PodSample, ProbeMode, SAMPLE_END_LINE};

/// The size limit for the output of the probe script in one pod. The output is normally a few
/// kilobytes.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

pub(super) fn is_owned_by(set: &StatefulSet, pod: &OwnedPod) -> bool {
    pod.controller_uid.as_ref() == Some(&set.uid)
}

pub(super) fn owned_pods(set: &StatefulSet, pods: impl Iterator<Item = OwnedPod>) -> Vec<Pod> {
    pods.filter_map(|pod| pod.into_member_of(set))
        .map(|(_, pod)| pod)
        .collect()
}

pub(super) fn member_node_names(snapshot: &Snapshot) -> Vec<String> {
    let names = snapshot
        .members
        .values()
        .filter_map(|member| member.pod.as_ref()?.node.clone());
    names
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect()
}

/// Queries every member whose database container is running. The queries run in parallel, limited
/// by the semaphore `permits`.
pub(super) async fn observe_members(
    api: &Api,
    snapshot: &Snapshot,
    observe_options: ObserveOptions,
    permits: Option<&Semaphore>,
) -> Vec<(Ordinal, PodSample)> {
    if !observe_options.should_exec {
        return Vec::new();
    }

    let layout = &snapshot.objects.stateful_set.pod_layout;
    let script = probe::probe_script_with_password(
        layout,
        ProbeMode::Once,
        api.password().map(Password::reveal),
    );

    let checks = snapshot
        .members
        .iter()
        .filter(|(_, member)| member.server == Fact::Unknown(Why::NotRequested))
        .map(|(ordinal, member)| {
            let pod = PodRef {
                namespace: snapshot.target.namespace.clone(),
                name: member
                    .pod
                    .as_ref()
                    .map_or_else(|| snapshot.pod_name(*ordinal), |pod| pod.name.clone()),
                container: layout.server_container.clone(),
            };
            let script = script.as_bytes();
            async move {
                // The semaphore is never closed.
                let _permit = match permits {
                    Some(permits) => permits.acquire().await.ok(),
                    None => None,
                };
                (
                    *ordinal,
                    sample_pod(api, &pod, script, observe_options).await,
                )
            }
        });
    join_all(checks).await
}

pub(super) async fn sample_pod(
    api: &Api,
    pod: &PodRef,
    script: &[u8],
    observe_options: ObserveOptions,
) -> PodSample {
    let requested_at = observe_options.clock.now();
    match exec_until_line(
        api,
        pod,
        &SCRIPT_LOADER_ARGV,
        script,
        SAMPLE_END_LINE,
        observe_options.pod_timeout,
        MAX_OUTPUT_BYTES,
    )
    .await
    {
        ExecOutcome::OutputComplete { stdout }
        | ExecOutcome::Exited {
            code: 0, stdout, ..
        } => probe::parse_sample(&stdout, requested_at),
        ExecOutcome::Exited { code, stderr, .. } => {
            let stderr_text = String::from_utf8_lossy(&stderr);
            PodSample::unknown(&Why::Failed(format!(
                "the check of the pod ended with exit code {code}: {}",
                stderr_text.trim()
            )))
        }
        ExecOutcome::NotRun(why) | ExecOutcome::MayHaveRun(why) => PodSample::unknown(&why),
    }
}

pub(super) fn apply_samples(snapshot: &mut Snapshot, samples: Vec<(Ordinal, PodSample)>) {
    for (ordinal, sample) in samples {
        if let Some(member) = snapshot.members.get_mut(&ordinal) {
            member.server = sample.server;
            member.data_dir = sample.files;
        }
    }
}
