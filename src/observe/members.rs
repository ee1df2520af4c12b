//! The pods of a StatefulSet, and one exec in each of them.

use futures::future::join_all;
use tokio::sync::Semaphore;

use crate::api::exec::{ExecEnd, exec_until};
use crate::api::objects::OwnedPod;
use crate::api::script::LOADER;
use crate::api::{Api, Password, PodRef};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{Pod, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::depth::Depth;
use super::probe::{self, END, Observations, Sample};

/// The limit for the output of one check, which has a few kilobytes.
const MAX_OUTPUT: usize = 1 << 20;

pub(super) fn is_of(set: &StatefulSet, pod: &OwnedPod) -> bool {
    pod.controller.as_ref() == Some(&set.uid)
}

pub(super) fn pods_of(set: &StatefulSet, pods: impl Iterator<Item = OwnedPod>) -> Vec<Pod> {
    pods.filter_map(|pod| pod.of(set))
        .map(|(_, pod)| pod)
        .collect()
}

pub(super) fn nodes_of(snapshot: &Snapshot) -> Vec<String> {
    let names = snapshot
        .members
        .values()
        .filter_map(|member| member.pod.as_ref()?.node.clone());
    names
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect()
}

/// Checks every member whose database container runs, in parallel as far as `permits` allow.
pub(super) async fn observe_members(
    api: &Api,
    seen: &Snapshot,
    depth: Depth,
    permits: Option<&Semaphore>,
) -> Vec<(Ordinal, Sample)> {
    if !depth.exec {
        return Vec::new();
    }
    let layout = &seen.objects.stateful_set.layout;
    let script = probe::script_with(
        layout,
        Observations::Once,
        api.password().map(Password::reveal),
    );
    let checks = seen
        .members
        .iter()
        .filter(|(_, member)| member.server == Fact::Unknown(Why::NotAsked))
        .map(|(ordinal, member)| {
            let pod = PodRef {
                namespace: seen.target.namespace.clone(),
                name: member
                    .pod
                    .as_ref()
                    .map_or_else(|| seen.pod_name(*ordinal), |pod| pod.name.clone()),
                container: layout.container.clone(),
            };
            let script = script.as_bytes();
            async move {
                // The semaphore is never closed.
                let _permit = match permits {
                    Some(permits) => permits.acquire().await.ok(),
                    None => None,
                };
                (*ordinal, check(api, &pod, script, depth).await)
            }
        });
    join_all(checks).await
}

pub(super) async fn check(api: &Api, pod: &PodRef, script: &[u8], depth: Depth) -> Sample {
    let asked = depth.clock.now();
    match exec_until(
        api,
        pod,
        &LOADER,
        script,
        END,
        depth.pod_timeout,
        MAX_OUTPUT,
    )
    .await
    {
        ExecEnd::Complete { stdout }
        | ExecEnd::Exited {
            code: 0, stdout, ..
        } => probe::read(&stdout, asked),
        ExecEnd::Exited { code, stderr, .. } => {
            let said = String::from_utf8_lossy(&stderr);
            Sample::unknown(&Why::Failed(format!(
                "the check of the pod ended with exit code {code}: {}",
                said.trim()
            )))
        }
        ExecEnd::Refused(why) | ExecEnd::Lost(why) => Sample::unknown(&why),
    }
}

pub(super) fn take(snapshot: &mut Snapshot, samples: Vec<(Ordinal, Sample)>) {
    for (ordinal, sample) in samples {
        if let Some(member) = snapshot.members.get_mut(&ordinal) {
            member.server = sample.server;
            member.files = sample.files;
        }
    }
}
