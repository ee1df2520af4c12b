//! Tries a member's next pod in a dry run.

use std::time::Duration;

use futures::future::join3;
use serde_json::Value;

use api::exec::{ExecOutcome, exec_command};
use api::writes::ResourceKind::{LimitRanges, Pods, Quotas};
use api::writes::{ChangeFailure, create_object, read_all_objects, read_object};
use api::{Api, PodRef};
use diagnose::servers::next_start::pod_quota::{Replacement, judge_replica_set_quotas};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::WorkloadKind;
use model::names::Ordinal;
use plan::lifecycle::pod_admission::{build_next_pod, find_new_memory_limit, first_obstacle};

const EXEC_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a policy or a quota would keep `member` from coming back in a new pod, if one would.
pub async fn find_obstacle_to_next_pod(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    template: &Value,
    new_image: Option<&str>,
) -> Result<Option<String>, Why> {
    let Some(pod) = build_next_pod(snapshot, member, template, new_image) else {
        return Ok(None);
    };
    let namespace = &snapshot.target.namespace;
    let (dry_run, quotas, limit_ranges) = Box::pin(join3(
        create_object(&api.dry_run(), Pods, namespace, &pod),
        read_all_objects(api, Quotas, namespace),
        read_all_objects(api, LimitRanges, namespace),
    ))
    .await;
    let of_replica_sets = match &quotas {
        Ok(quotas) if snapshot.workload_of(member).kind == WorkloadKind::Deployment => {
            judge_replica_set_quotas(quotas)
        }
        _ => Ok(None),
    };
    let of_memory = judge_memory(
        api,
        snapshot,
        member,
        &pod,
        limit_ranges.as_deref().unwrap_or_default(),
    )
    .await;
    let of_dry_run = judge_dry_run(api, namespace, &pod, dry_run, quotas, limit_ranges).await;
    first_obstacle([of_replica_sets, of_memory, of_dry_run])
}

async fn judge_memory(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    pod: &Value,
    limit_ranges: &[Value],
) -> Result<Option<String>, Why> {
    let Some(limit) = find_new_memory_limit(snapshot, member, pod, limit_ranges) else {
        return Ok(None);
    };
    let used = read_used_memory(api, &PodRef::for_member(snapshot, member)).await?;
    Ok((used > limit.bytes).then(|| {
        format!(
            "a LimitRange gives it a memory limit of {limit}, but the server uses {}Mi",
            used >> 20
        )
    }))
}

async fn judge_dry_run(
    api: &Api,
    namespace: &str,
    pod: &Value,
    dry_run: Result<Value, ChangeFailure>,
    quotas: Result<Vec<Value>, ChangeFailure>,
    limit_ranges: Result<Vec<Value>, ChangeFailure>,
) -> Result<Option<String>, Why> {
    let rejection = match dry_run {
        // The name is checked after admission.
        Ok(_) | Err(ChangeFailure::AlreadyExists) => {
            return Ok(quotas.and(limit_ranges).map(|_| None)?);
        }
        Err(ChangeFailure::Rejected(why)) => why,
        Err(other) => return Err(other.into()),
    };
    // Quotas are checked last, so every policy has admitted the pod then.
    let Some((_, excess)) = rejection.split_once("exceeded quota: ") else {
        return Ok(Some(rejection));
    };

    let present = read_object(
        api,
        Pods,
        namespace,
        pod["metadata"]["name"].as_str().unwrap_or_default(),
    )
    .await?;
    let replacement = Replacement {
        present: &present["spec"],
        next: &pod["spec"],
    };
    if let Some(why) = replacement.judge_reported_quota(excess)? {
        return Ok(Some(why));
    }
    replacement.judge_other_quotas(excess, &quotas?, &limit_ranges?)
}

/// The bytes of the container's largest process that the kernel cannot reclaim.
async fn read_used_memory(api: &Api, pod: &PodRef) -> Result<u128, Why> {
    let argv = ["sh", "-c", "cat /proc/[0-9]*/status"];
    let output = match exec_command(api, pod, &argv, b"", EXEC_TIMEOUT, 1 << 22).await {
        ExecOutcome::OutputComplete { stdout } | ExecOutcome::Exited { stdout, .. } => stdout,
        ExecOutcome::NotRun(why) | ExecOutcome::MayHaveRun(why) => return Err(why),
    };
    let kibibytes = |line: &str| {
        line.strip_prefix("RssAnon:")?
            .strip_suffix("kB")?
            .trim()
            .parse::<u128>()
            .ok()
    };
    let largest = String::from_utf8_lossy(&output)
        .lines()
        .filter_map(kibibytes)
        .max();
    largest.map(|it| it << 10).ok_or_else(|| {
        Why::Failed(format!(
            "{} does not show how much memory it uses",
            pod.name
        ))
    })
}
