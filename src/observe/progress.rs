//! Measures whether a cluster or a container makes progress. Short waits cause no request.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use api::exec::in_pod::{PodScriptError, run_script_for_text};
use api::objects::{NamespaceScope, PodFilter, list_pods};
use api::{Api, PodRef};
use diagnose::servers::progress::transfer::describe_transfer;
use diagnose::servers::progress::{ClusterProgress, working_container};
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::StateTransfer;
use model::containers::progress::ProcessCounters;
use model::fact::Why;
use model::kubernetes::Pod;

use crate::reading_script::read_with_script;

pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(20);
/// Short, because the operation loop renews no heartbeat meanwhile.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(8);
/// For a sample that delays nothing. A busy container responds slowly.
const BACKGROUND_SAMPLE_TIMEOUT: Duration = Duration::from_secs(120);
const PRINT_COUNTERS: &str = "grep -s '' /proc/[0-9]*/stat /proc/[0-9]*/io; echo \"$end\"";
const PRINT_TABLE_KIB: &str =
    "cd \"$folder\" && du -skc ./*/ ibdata* undo* | tail -n 1; echo \"$end\"";

/// Why work in a container was given up.
#[derive(Debug, thiserror::Error)]
#[error("{pod} has made no progress for {} minutes: {cause}", .limit.as_secs() / 60)]
pub struct Stall {
    pub pod: String,
    pub limit: Duration,
    pub cause: String,
}

/// The previous sample of one container.
#[derive(Default)]
struct WorkMeter(Option<(ProcessCounters, Instant)>);

impl WorkMeter {
    async fn has_worked(&mut self, api: &Api, pod: &PodRef, limit: Duration) -> Result<bool, Why> {
        let text = read_with_script(api, pod, &[], (&[], PRINT_COUNTERS), limit).await?;
        let counters = ProcessCounters::parse(&text);
        let earlier = self.0.replace((counters.clone(), Instant::now()));
        Ok(earlier.is_some_and(|(earlier, at)| counters.has_worked_since(&earlier, at.elapsed())))
    }
}

/// Runs `work` for as long as the container `pod` is active.
pub async fn while_progressing<T>(
    api: &Api,
    pod: &PodRef,
    work: impl Future<Output = T>,
) -> Result<T, Stall> {
    tokio::select! {
        biased;
        output = work => Ok(output),
        stall = Box::pin(wait_for_stall(api, pod)) => Err(stall),
    }
}

async fn wait_for_stall(api: &Api, pod: &PodRef) -> Stall {
    let (mut meter, mut progressed_at) = (WorkMeter::default(), Instant::now());
    loop {
        sleep(SAMPLE_INTERVAL).await;
        let cause = match meter.has_worked(api, pod, BACKGROUND_SAMPLE_TIMEOUT).await {
            Ok(true) | Err(Why::Forbidden(_)) => {
                progressed_at = Instant::now();
                continue;
            }
            Ok(false) => "its processes neither read, write nor compute".to_owned(),
            Err(why) => format!("it cannot be checked ({why})"),
        };
        if progressed_at.elapsed() >= api.stall_timeout() {
            return Stall {
                pod: pod.name.clone(),
                limit: api.stall_timeout(),
                cause,
            };
        }
    }
}

/// Prints how much of the donor's data directory has arrived in a folder of the receiver.
pub async fn report_copy_progress(
    api: &Api,
    donor: (&PodRef, &str),
    receiver: (&PodRef, &str),
) -> Infallible {
    let began_at = Instant::now();
    loop {
        sleep(SAMPLE_INTERVAL.max(began_at.elapsed() / 10)).await;
        let (total, received) =
            tokio::join!(measure_tables(api, donor), measure_tables(api, receiver));
        let transfer = StateTransfer {
            joiner: None,
            donor: None,
            method: None,
            elapsed_seconds: Some(began_at.elapsed().as_secs()),
            received_bytes: received.into(),
            total_bytes: total.into(),
        };
        api.log_notice(&format!("copied {}", describe_transfer(&transfer)));
    }
}

async fn measure_tables(api: &Api, (pod, folder): (&PodRef, &str)) -> Result<u64, Why> {
    let variables = [("folder", folder)];
    let text =
        read_with_script(api, pod, &variables, (&[], PRINT_TABLE_KIB), SAMPLE_TIMEOUT).await?;
    let kib = text
        .split_whitespace()
        .next()
        .and_then(|it| it.parse::<u64>().ok());
    kib.map(|kib| kib << 10)
        .ok_or_else(|| Why::Failed("du printed no size".to_owned()))
}

/// The time since a cluster last made progress.
pub struct ProgressClock {
    progressed_at: Instant,
    sampled_at: Instant,
    members: ClusterProgress,
    meters_by_pod: BTreeMap<String, WorkMeter>,
}

impl ProgressClock {
    #[must_use]
    pub fn start() -> Self {
        Self {
            progressed_at: Instant::now(),
            sampled_at: Instant::now(),
            members: ClusterProgress::default(),
            meters_by_pod: BTreeMap::new(),
        }
    }

    #[must_use]
    pub fn idle_time(&self) -> Duration {
        self.progressed_at.elapsed()
    }

    #[must_use]
    pub fn is_sample_due(&self) -> bool {
        self.sampled_at.elapsed() >= SAMPLE_INTERVAL
    }

    /// Takes a sample if one is due, and returns whether it shows progress.
    pub async fn sample(&mut self, api: &Api, snapshot: &Snapshot) -> bool {
        if !self.is_sample_due() {
            return false;
        }
        let mut has_progressed = self.members.record(snapshot);

        let job_pods = list_job_pods(api, snapshot).await;
        let mut containers = self.members.containers_to_measure(snapshot);
        containers.extend(job_pods.iter().filter_map(|pod| {
            let container = working_container(pod, &pod.containers.first()?.name)?;
            (container.restart_count == 0).then_some((pod, container))
        }));
        let samples = containers.into_iter().map(|(pod, container)| {
            let mut meter = self.meters_by_pod.remove(&pod.name).unwrap_or_default();
            let pod = PodRef {
                namespace: snapshot.target.namespace.clone(),
                name: pod.name.clone(),
                container: container.name.clone(),
            };
            async move {
                (
                    meter.has_worked(api, &pod, SAMPLE_TIMEOUT).await,
                    pod.name,
                    meter,
                )
            }
        });
        let samples = join_all(samples).await;
        self.meters_by_pod.clear();
        for (has_worked, pod, meter) in samples {
            has_progressed |= has_worked == Ok(true);
            self.meters_by_pod.insert(pod, meter);
        }

        self.sampled_at = Instant::now();
        if has_progressed {
            self.progressed_at = self.sampled_at;
        }
        has_progressed
    }
}

/// The pods of the Jobs with which mariadb-operator copies or recovers the cluster's volumes.
async fn list_job_pods(api: &Api, snapshot: &Snapshot) -> Vec<Pod> {
    let claims = snapshot.objects.claims.known();
    let Some(claims) = snapshot.operator().and(claims) else {
        return Vec::new();
    };
    let scope = NamespaceScope::Namespace(&snapshot.target.namespace);
    let listing = list_pods(api, scope, &PodFilter::LabelSelector("job-name"));
    let Ok(Ok(found)) = timeout(SAMPLE_TIMEOUT, listing).await else {
        return Vec::new();
    };
    let pods = found.into_values().flatten().map(|it| it.pod);
    pods.filter(|pod| claims.iter().any(|it| pod.claim_names.contains(&it.name)))
        .collect()
}

/// Runs a script for as long as its container is active, and returns its stdout as text.
pub async fn run_long_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
) -> Result<String, PodScriptError> {
    let running = Box::pin(run_script_for_text(api, pod, script, Duration::MAX));
    let ended = while_progressing(api, pod, running).await;
    ended.map_err(|stall| PodScriptError::MayHaveRun {
        why: Why::Failed(stall.to_string()),
        pod: stall.pod,
    })?
}
