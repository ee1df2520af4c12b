//! Selects the pods of a StatefulSet, and checks each with one script.

use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Semaphore;

use api::exec::{ContainerRun, ExecOutcome, ScriptRun};
use api::objects::OwnedPod;
use api::secret::read_password;
use api::{Api, Lateness, Password, PodRef};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::{ContainerState, Pod, PodLayout, Workload};
use model::names::Ordinal;

use crate::options::ObserveOptions;
use crate::probe::{self, PodSample, ProbeMode, SAMPLE_END_LINE};

/// The size limit for the output of the probe script in one pod. The output is normally a few
/// kilobytes, and several megabytes with the most sessions that are read.
const MAX_OUTPUT_BYTES: usize = 8 << 20;

pub(crate) fn owned_pods(set: &Workload, pods: impl Iterator<Item = OwnedPod>) -> Vec<Pod> {
    pods.filter(|it| it.belongs_to(set))
        .map(|it| it.pod)
        .collect()
}

pub(crate) fn member_node_names(snapshot: &Snapshot) -> Vec<String> {
    let names = snapshot
        .members
        .values()
        .filter_map(|member| member.pod.as_ref()?.node.clone());
    names
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect()
}

/// Lets `api` keep shells in the containers that run now, and in no others of their names.
pub(crate) fn record_container_runs(api: &Api, snapshot: &Snapshot) {
    for (ordinal, member) in &snapshot.members {
        let name = PodRef::for_member(snapshot, *ordinal);
        let run = member.pod.as_ref().and_then(|pod| {
            let container = snapshot.server_container_in(pod)?;
            matches!(container.state, ContainerState::Running { .. }).then(|| ContainerRun {
                pod_uid: pod.uid.clone(),
                restart_count: container.restart_count,
            })
        });
        api.shells().record_run(&name, run);
    }
}

/// Queries every member whose database container is running. The queries run in parallel, limited
/// by the semaphore `permits`.
pub(crate) async fn observe_members(
    api: &Api,
    snapshot: &Snapshot,
    observe_options: ObserveOptions,
    permits: Option<&Semaphore>,
) -> Vec<(Ordinal, PodSample)> {
    if !observe_options.should_exec {
        return Vec::new();
    }

    let layout = &snapshot.target_workload().pod_layout;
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
            let is_stopping =
                (member.pod.as_ref()).is_some_and(|pod| pod.deletion_timestamp.is_some());
            let observe_options = ObserveOptions {
                is_hurried: observe_options.is_hurried || is_stopping,
                ..observe_options
            };
            async move {
                // The semaphore is never closed.
                let _permit = match permits {
                    Some(permits) => permits.acquire().await.ok(),
                    None => None,
                };
                (
                    *ordinal,
                    sample_member(api, &pod, layout, observe_options).await,
                )
            }
        });
    join_all(checks).await
}

/// Checks the pod of a member. If its server rejects the container's root password, the Secret
/// that the pod names is tried: a container keeps its variables when the password is rotated.
pub async fn sample_member(
    api: &Api,
    pod: &PodRef,
    layout: &PodLayout,
    observe_options: ObserveOptions,
) -> PodSample {
    let sample_with = |password: Option<&Password>| {
        let password = password.map(Password::reveal);
        let script = probe::probe_script_with_password(
            layout,
            ProbeMode::Once,
            observe_options.sessions,
            api.db_user(),
            password,
        );
        async move { Box::pin(sample_patiently(api, pod, &script, observe_options)).await }
    };

    let mut sample = sample_with(api.password_for(pod).as_deref()).await;
    if sample.is_password_rejected() && api.secret_passwords().forget(pod) {
        sample = sample_with(None).await;
    }
    if !sample.is_password_rejected() || api.password().is_some() {
        return sample;
    }

    let mut secret_problem = None;
    for key in &layout.root_password_secrets {
        match Box::pin(read_password(api, &pod.namespace, key, "the pod")).await {
            Ok(password) => {
                let second_sample = sample_with(Some(&password)).await;
                if !second_sample.is_password_rejected() {
                    api.secret_passwords().remember(pod, password);
                    return second_sample;
                }
                secret_problem = Some(format!("it also rejects the password in {key}"));
                break;
            }
            Err(failure) => {
                secret_problem.get_or_insert(failure.message);
            }
        }
    }

    if let (Fact::Unknown(Why::SqlUnavailable { message, .. }), Some(problem)) =
        (&mut sample.server, secret_problem)
    {
        *message = format!("{message}; {problem}");
    }
    sample
}

/// Checks a pod, and once more with a longer time limit if its server is slow.
async fn sample_patiently(
    api: &Api,
    pod: &PodRef,
    script: &str,
    options: ObserveOptions,
) -> PodSample {
    let sample = sample_pod(api, pod, script, options).await;
    let (limit, lateness) = (api.slow_server_timeout(), api.lateness(pod));
    if lateness.is_some() && sample.server.known().is_some() {
        api.record_lateness(pod, Lateness::Slow);
    }
    if !sample.is_late()
        || options.is_hurried
        || limit <= options.pod_timeout
        || lateness == Some(Lateness::Silent)
    {
        return sample;
    }

    if lateness.is_none() {
        let (name, seconds) = (&pod.name, limit.as_secs());
        api.log_notice(&format!(
            "{name} responds slowly: waiting for it, at most {seconds} s"
        ));
    }
    let options = ObserveOptions {
        pod_timeout: limit,
        ..options
    };
    let sample = sample_pod(api, pod, script, options).await;
    let lateness = if sample.is_late() {
        Lateness::Silent
    } else {
        Lateness::Slow
    };
    api.record_lateness(pod, lateness);
    sample
}

pub async fn sample_pod(
    api: &Api,
    pod: &PodRef,
    script: &str,
    observe_options: ObserveOptions,
) -> PodSample {
    // The client ends before the exec does, so that the files are known even if it hangs.
    let client_timeout =
        Duration::from_secs(observe_options.pod_timeout.as_secs().saturating_mul(5) / 6)
            .max(probe::MIN_CLIENT_TIMEOUT);
    let (seconds, wait_seconds) = (
        client_timeout.as_secs_f64(),
        client_timeout.as_secs() * 9 / 10,
    );
    let setting = format!(
        "client_seconds={seconds} wait_seconds={}\n",
        wait_seconds.max(2)
    ) + &api.known_login_line(pod);
    let script = ScriptRun {
        script: setting + script,
        last_line: SAMPLE_END_LINE,
        limit: observe_options.pod_timeout,
        max_output: MAX_OUTPUT_BYTES,
    };
    let reading = api.read_in_each_check(pod, script, observe_options.clock);
    let (requested_at, outcome) = Box::pin(reading).await;
    match outcome {
        ExecOutcome::OutputComplete { stdout }
        | ExecOutcome::Exited {
            code: 0, stdout, ..
        } => {
            api.remember_login(pod, probe::parse_known_login(&stdout));
            let mut sample = probe::parse_sample(&stdout, requested_at);
            if let Fact::Unknown(Why::TimedOut(limit)) = &mut sample.server {
                *limit = client_timeout;
            }
            sample
        }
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

pub(crate) fn apply_samples(snapshot: &mut Snapshot, samples: Vec<(Ordinal, PodSample)>) {
    for (ordinal, sample) in samples {
        if let Some(member) = snapshot.members.get_mut(&ordinal) {
            member.server = sample.server;
            member.data_dir = sample.files;
            if let Some(pod) = &mut member.pod {
                pod.selinux_level = sample.selinux_level;
            }
        }
    }
}
