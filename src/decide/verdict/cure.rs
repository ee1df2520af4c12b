//! The commands that a finding prints. Those that repair it come first, then those that show more.
//!
//! A command is printed only where it can succeed. If another finding has to be solved first, the
//! commands of that one are printed instead.

mod operation;
mod pods;
mod replication;

use crate::decide::finding::{Finding, NextCommand, Rule, Severity};
use crate::decide::rules::{galera as cluster, kubernetes, managers, start, storage};
use crate::decide::volumes::data_template;
use crate::model::names::Ordinal;
use crate::model::quantity::Quantity;

use super::galera;
use super::scene::Scene;

const GIB: u128 = 1 << 30;

/// Completes the commands of all findings, which are sorted by severity.
pub(super) fn add_commands(scene: &Scene, findings: &mut [Finding]) {
    for finding in findings.iter_mut() {
        finding.next.splice(0..0, repair_commands(scene, finding));
    }

    let with_own_commands = findings.to_vec();
    for finding in findings
        .iter_mut()
        .filter(|finding| finding.next.is_empty())
    {
        if finding.rule.severity == Severity::Error {
            finding.next = commands_of_cause(finding, &with_own_commands)
                .unwrap_or_else(|| vec![describe_subject(scene, finding)]);
        }
        let explain = NextCommand::plugin(&format!("explain {}", finding.rule.code));
        finding.next.push(explain);
    }

    operation::put_its_command_first(scene, findings);
}

fn repair_commands(scene: &Scene, finding: &Finding) -> Vec<NextCommand> {
    let name = &scene.seen.target.name;
    let plugin = |verb: &str| vec![NextCommand::plugin(&format!("{verb} {name}"))];
    let cause = finding.reason.as_ref().and_then(|reason| reason.rule);

    match *cause.unwrap_or(finding.rule) {
        cluster::NO_PRIMARY | cluster::ALL_DOWN | cluster::LIMBO | cluster::NEEDS_RECOVERY => {
            plugin("galera recover")
        }
        cluster::STATE_DIFFERS
        | cluster::ZOMBIE
        | cluster::INCONSISTENT
        | cluster::GVWSTATE_BROKEN
        | cluster::HISTORIES_ON_DISK
        | cluster::HALF_COPY
        | cluster::DISTRUSTED => {
            if galera::has_primary(scene) {
                rebuild_each(&finding.pods)
            } else {
                plugin("galera recover")
            }
        }
        cluster::SPLIT_BRAIN | cluster::TWO_CLUSTERS => {
            rebuild_lone_side(scene).map_or_else(|| plugin("galera grastate"), |it| vec![it])
        }
        cluster::SAFE_TWICE => plugin("galera grastate"),
        cluster::ZERO_UUID => plugin("verify-data"),
        cluster::BOOTSTRAP_IN_TEMPLATE => {
            vec![NextCommand::kubectl(&format!("edit statefulset {name}"))]
        }

        kubernetes::SCALED_TO_ZERO if !has_plugin_command(finding) => pods::start_unrecorded(scene),
        kubernetes::SERVER_HANGS => pods::restart_hung_servers(scene, finding),
        kubernetes::NODE_UNRESPONSIVE | kubernetes::NODE_NOT_READY | kubernetes::NODE_GONE => {
            replication::fail_over_from(scene, finding)
                .into_iter()
                .collect()
        }
        kubernetes::UNSCHEDULABLE => pods::replace_lost_volumes(scene, finding),
        start::DATA_CORRUPT if can_be_copied(scene, finding) => rebuild_each(&finding.pods),

        storage::VOLUME_FILLING | storage::VOLUME_FULL | start::DISK_FULL => larger(scene, finding)
            .map(|size| NextCommand::plugin(&format!("pvc expand {name} --size {size}")))
            .into_iter()
            .collect(),
        managers::SUSPENDED => plugin("unsuspend"),
        managers::OLD_CLAIMS => [plugin("pvc list"), plugin("pvc prune")].concat(),

        _ => replication::repair_commands(scene, finding),
    }
}

fn has_plugin_command(finding: &Finding) -> bool {
    let mut commands = finding.next.iter();
    commands.any(|command| matches!(command, NextCommand::Plugin(_)))
}

fn rebuild_each(pods: &[String]) -> Vec<NextCommand> {
    let rebuild = |pod| NextCommand::plugin(&format!("rebuild {pod}"));
    pods.iter().map(rebuild).collect()
}

fn ordinals_of<'a>(scene: &'a Scene, finding: &'a Finding) -> impl Iterator<Item = Ordinal> + 'a {
    let pods = finding.pods.iter();
    pods.filter_map(|pod| Ordinal::of_pod(&scene.seen.target.name, pod))
}

/// Whether another server has the data that the pods of this finding should have.
fn can_be_copied(scene: &Scene, finding: &Finding) -> bool {
    galera::has_primary(scene)
        || replication::running_primary(scene)
            .is_some_and(|primary| ordinals_of(scene, finding).all(|ordinal| ordinal != primary))
}

/// In a split brain, the rebuild of a single member that faces a larger component. It names the
/// loss and refuses until the user accepts it.
fn rebuild_lone_side(scene: &Scene) -> Option<NextCommand> {
    let mut sides = scene.groups.split_brain();
    sides.sort_by_key(|side| side.ordinals.len());
    let [smaller, larger] = sides[..] else {
        return None;
    };

    let pod = scene.pod_name(*smaller.ordinals.first()?);
    (smaller.ordinals.len() == 1 && larger.ordinals.len() > 1)
        .then(|| NextCommand::plugin(&format!("rebuild {pod}")))
}

/// Errors that follow from another error, or that cannot be repaired before it.
const CONSEQUENCES: &[&Rule] = &[&kubernetes::NO_SERVER_RUNS, &cluster::NO_PRIMARY_SEEN];

/// The commands of the error that has to be solved before this one, preferably on the same pod.
fn commands_of_cause(finding: &Finding, findings: &[Finding]) -> Option<Vec<NextCommand>> {
    if !CONSEQUENCES.contains(&finding.rule) && !replication::depends_on_others(finding.rule) {
        return None;
    }

    let shares_pod = |other: &Finding| other.pods.iter().any(|pod| finding.pods.contains(pod));
    findings
        .iter()
        .filter(|other| other.rule.severity == Severity::Error || other.rule.is_unseen())
        .filter(|other| other.rule.severity > Severity::Info && !other.next.is_empty())
        .min_by_key(|other| !shares_pod(other))
        .map(|cause| cause.next.clone())
}

/// For an error that has to be corrected in the configuration: shows where that comes from.
fn describe_subject(scene: &Scene, finding: &Finding) -> NextCommand {
    let pod = ordinals_of(scene, finding).find_map(|ordinal| scene.pod(ordinal));
    NextCommand::kubectl(&pod.map_or_else(
        || format!("describe statefulset {}", scene.seen.target.name),
        |pod| format!("describe pod {}", pod.name),
    ))
}

/// One and a half times the size of the largest data volume of these pods, in whole GiB. `None`: no claim template provides it.
fn larger(scene: &Scene, finding: &Finding) -> Option<String> {
    let template = data_template(scene.seen)?;
    let claims = scene.seen.objects.claims.known().ok()?;
    let own = |name: &str| {
        finding
            .pods
            .iter()
            .any(|pod| name == format!("{template}-{pod}"))
    };
    let sizes = claims
        .iter()
        .filter(|claim| own(&claim.name))
        .filter_map(|claim| claim.capacity.as_ref()?.parse().ok());
    let largest = sizes.map(|size: Quantity| size.bytes).max()?;
    Some(format!("{}Gi", (largest + largest / 2).div_ceil(GIB)))
}
