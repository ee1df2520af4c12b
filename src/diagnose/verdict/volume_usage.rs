//! Volumes that run out of space or of inodes.

use model::cluster::folders::{FolderContents, StorageMedium};
use model::cluster::written_volumes::WrittenVolume;
use model::names::Ordinal;
use model::volumes::file_system::{FILLING_PERCENT, NEARLY_FULL_PERCENT};
use model::volumes::quantity::Quantity;

use crate::report::command::{NextCommand, Verb};
use crate::report::finding::{Finding, Rule};
use crate::report::rules::storage as rule;

use super::context::{VerdictContext, join_with_and};

/// A purge is suggested if the logs take at least this much of a volume.
const MIN_PURGEABLE_PERCENT: u64 = 5;

/// A volume, and the name of the pod that writes to it.
type PodVolume = (String, WrittenVolume);

pub(super) fn volume_usage_findings(context: &VerdictContext) -> Vec<Finding> {
    let volumes: Vec<PodVolume> = context
        .pods()
        .flat_map(|(ordinal, pod)| {
            let volumes = context.snapshot.written_volumes(ordinal).into_iter();
            volumes.map(|volume| (pod.name.clone(), volume))
        })
        .collect();

    let space_rules = [
        &rule::VOLUME_FULL,
        &rule::VOLUME_FILLING,
        &rule::OTHER_VOLUME_FULL,
        &rule::OTHER_VOLUME_FILLING,
    ];
    let of_space = space_rules.into_iter().filter_map(|rule| {
        let is_affected = |(_, volume): &&PodVolume| space_rule(context, volume) == Some(rule);
        let affected: Vec<&PodVolume> = volumes.iter().filter(is_affected).collect();
        space_finding(context, rule, &affected)
    });
    of_space.chain(check_inodes(context, &volumes)).collect()
}

/// Whether the commits of a server hang or fail because one of its volumes is full.
pub(super) fn has_no_space_for_writes(context: &VerdictContext, ordinal: Ordinal) -> bool {
    let volumes = context.snapshot.written_volumes(ordinal);
    volumes.iter().any(WrittenVolume::blocks_writes)
}

/// The purge for servers that do not start on a full volume. `None` if the servers that respond
/// show that there are no binary logs.
pub(super) fn purge_command_after_failed_start(
    context: &VerdictContext,
    finding: &Finding,
) -> Option<NextCommand> {
    let mut servers = context.responding_servers().peekable();
    let may_have_logs =
        servers.peek().is_none() || servers.any(|(_, server)| server.binlog.is_enabled);

    let pod = context.pod(context.snapshot.ordinal_of_pod(finding.pods.first()?)?)?;
    let claims = context.snapshot.objects.claims.known()?.iter();
    let capacity = claims
        .filter(|claim| pod.claim_names.contains(&claim.name))
        .filter_map(|claim| claim.capacity.as_ref()?.parse().ok())
        .filter_map(|size: Quantity| u64::try_from(size.bytes).ok())
        .min()?;
    may_have_logs.then(|| purge_command(context, &finding.pods, capacity))
}

/// Whether the volume is a folder of a larger disk, which has more room left than the PVC asks for.
fn has_room_for_claim(context: &VerdictContext, volume: &WrittenVolume) -> bool {
    let StorageMedium::Claim(name) = &volume.medium else {
        return false;
    };
    let claim = context
        .snapshot
        .known_claims()
        .find(|claim| claim.name == *name);
    let size = claim.and_then(|claim| claim.capacity.as_ref()?.parse::<Quantity>().ok());
    size.is_some_and(|size| u128::from(volume.usage.space.available_bytes) > size.bytes)
}

fn space_rule(context: &VerdictContext, volume: &WrittenVolume) -> Option<&'static Rule> {
    let percent = volume.usage.space.used_percent();
    let is_data_volume = volume.holds(FolderContents::Data);

    match percent {
        NEARLY_FULL_PERCENT.. if is_data_volume && has_room_for_claim(context, volume) => {
            Some(&rule::VOLUME_FILLING)
        }
        NEARLY_FULL_PERCENT.. if is_data_volume => Some(&rule::VOLUME_FULL),
        NEARLY_FULL_PERCENT.. => Some(&rule::OTHER_VOLUME_FULL),
        FILLING_PERCENT.. if is_data_volume => Some(&rule::VOLUME_FILLING),
        // The disk of a node is often that full: the kubelet only then begins to delete images.
        FILLING_PERCENT.. if matches!(volume.medium, StorageMedium::Claim(_)) => {
            Some(&rule::OTHER_VOLUME_FILLING)
        }
        _ => None,
    }
}

fn space_finding(
    context: &VerdictContext,
    rule: &'static Rule,
    affected: &[&PodVolume],
) -> Option<Finding> {
    let (_, fullest) = affected
        .iter()
        .max_by_key(|(_, volume)| volume.usage.space.used_percent())?;
    let pods = pod_names(affected);
    let percent = fullest.usage.space.used_percent();
    let consequence = if affected.iter().any(|(_, volume)| volume.blocks_writes()) {
        ": writes hang or fail"
    } else {
        ""
    };
    let summary = match affected {
        [(pod, volume)] => format!("the {} of {pod} is", volume_name(volume)),
        _ if fullest.holds(FolderContents::Data) => {
            format!("the data volumes of {} are up to", join_with_and(&pods))
        }
        _ => format!("volumes of {} are up to", join_with_and(&pods)),
    };

    let mut finding = Finding::new(rule, format!("{summary} {percent} % full{consequence}"));
    for (pod, volume) in affected {
        let space = volume.usage.space;
        let logs = volume.usage.log_bytes.filter(|bytes| bytes >> 20 > 0);
        let logs = logs.map(|bytes| format!(", {} MiB of binary and relay logs", bytes >> 20));
        finding = finding.with_evidence(
            format!("{} of {pod}", volume_name(volume)),
            format!(
                "{} % used, {} MiB available{}",
                space.used_percent(),
                space.available_bytes >> 20,
                logs.unwrap_or_default()
            ),
        );
    }

    let purgeable = affected.iter().filter(|(_, it)| has_logs_to_purge(it));
    let largest = purgeable.map(|(_, it)| it.usage.space.total_bytes).max();
    let purge = largest.map(|bytes| purge_command(context, &pods, bytes));
    finding.next_commands.extend(purge);
    finding.next_commands.push(usage_command(context));
    Some(finding.with_pods(pods))
}

fn check_inodes(context: &VerdictContext, volumes: &[PodVolume]) -> Option<Finding> {
    let used_percent = |volume: &WrittenVolume| Some(volume.usage.inodes?.used_percent());
    let affected: Vec<&PodVolume> = volumes
        .iter()
        .filter(|(_, volume)| used_percent(volume) >= Some(NEARLY_FULL_PERCENT))
        .collect();
    let (pod, fullest) = affected.iter().max_by_key(|(_, it)| used_percent(it))?;

    let state = if fullest.usage.is_out_of_inodes() {
        "has no free inodes: no file can be created".to_owned()
    } else {
        format!("has used {} % of its inodes", used_percent(fullest)?)
    };
    let summary = format!("the {} of {pod} {state}", volume_name(fullest));

    let mut finding = Finding::new(&rule::INODES_USED_UP, summary);
    for (pod, volume) in &affected {
        let inodes = volume.usage.inodes?;
        finding = finding.with_evidence(
            format!("{} of {pod}", volume_name(volume)),
            format!("{} of {} inodes free", inodes.free, inodes.total),
        );
    }
    finding.next_commands.push(usage_command(context));
    Some(finding.with_pods(pod_names(&affected)))
}

fn pod_names(volumes: &[&PodVolume]) -> Vec<String> {
    let mut pods: Vec<String> = volumes.iter().map(|(pod, _)| pod.clone()).collect();
    pods.dedup();
    pods
}

/// Names a volume by its purpose: `data volume`, or `volume for the binary logs (/binlog)`.
fn volume_name(volume: &WrittenVolume) -> String {
    match volume.folders.first() {
        Some((FolderContents::Data, _)) | None => "data volume".to_owned(),
        Some((contents, path)) => format!("volume for the {contents} ({path})"),
    }
}

fn has_logs_to_purge(volume: &WrittenVolume) -> bool {
    let worthwhile_bytes = volume.usage.space.total_bytes / 100 * MIN_PURGEABLE_PERCENT;
    volume.holds(FolderContents::BinaryLogs) && volume.usage.log_bytes > Some(worthwhile_bytes)
}

/// The purge that makes a fifth of a volume available, so that it is no longer filling up.
fn purge_command(context: &VerdictContext, pods: &[String], volume_bytes: u64) -> NextCommand {
    let size = match (volume_bytes / 5).div_ceil(1 << 20).max(1) {
        mib @ ..4096 => format!("{mib}Mi"),
        mib => format!("{}Gi", mib.div_ceil(1 << 10)),
    };
    let only_pod = match pods {
        [pod] if context.snapshot.members.len() > 1 => format!(" --on {pod}"),
        _ => String::new(),
    };

    let name = &context.snapshot.target.name;
    Verb::PurgeBinlogs.command(&format!("{name} --free {size}{only_pod}"))
}

fn usage_command(context: &VerdictContext) -> NextCommand {
    Verb::ShowUsage.command(&context.snapshot.target.name)
}
