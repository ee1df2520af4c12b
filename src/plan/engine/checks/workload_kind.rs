//! What a Deployment or a single pod rules out.

use diagnose::manager::rollout::is_rolling_out;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::{kubernetes, operations as rules};
use diagnose::verdict::compute_verdict;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::WorkloadKind;

use super::preflight::PreflightRequest;

pub(super) fn refuse_for_workload_kind(
    request: &PreflightRequest,
    snapshot: &Snapshot,
) -> Option<Refusal> {
    let (goal, set) = (request.goal, snapshot.target_workload());
    let keeps_size = request.desired_member_count == Some(set.replicas);
    if set.is_stateful_set() || !goal.stops_or_starts_pods() || keeps_size {
        return None;
    }

    let (name, verb) = (&set.name, goal.command_name());
    let refuse = |summary: String| Refusal::new(&rules::UNFIT_WORKLOAD, summary);
    if set.kind == WorkloadKind::Pod {
        let summary = format!(
            "`{verb}` needs a Deployment or a StatefulSet that creates the pod again, and {name} has none"
        );
        return Some(refuse(summary).suggest(Verb::CreateBackup, name));
    }

    let several_servers = [
        kubernetes::SERVERS_SHARE_DATA.code,
        kubernetes::SERVERS_DIVERGE.code,
    ];
    let mut findings = compute_verdict(snapshot).findings.into_iter();
    let completes_rollout = (goal.kind().changes_image || goal.kind().is_maintenance)
        && set.has_stalled_rollout()
        && snapshot.do_pods_share_data();
    if let Some(finding) = findings.find(|it| several_servers.contains(&it.rule.code))
        && !completes_rollout
    {
        return Some(Refusal::from_finding(&finding));
    }

    let kind = goal.kind();
    if kind.changes_member_count && set.replicas == 0 {
        Some(
            refuse(format!(
                "the Deployment {name} is stopped, and can run only one server"
            ))
            .suggest(Verb::Start, name),
        )
    } else if request.desired_member_count == Some(0) {
        None
    } else if set.replicas > 1 || kind.needs_stateful_set {
        let summary = format!(
            "`{verb}` needs a lasting name and a volume for each of several servers, which the Deployment {name} cannot give"
        );
        Some(
            refuse(summary)
                .with_evidence([
                    "for several servers: restore a backup into a StatefulSet".to_owned()
                ])
                .suggest(Verb::CreateBackup, name),
        )
    } else if kind.needs_active_deployment
        && set.is_paused
        && snapshot.folder_lost_with_pod(set.first_ordinal()).is_none()
    {
        let resume = NextCommand::merge_into_spec(set, serde_json::json!({"paused": false}));
        Some(
            refuse(format!(
                "the Deployment {name} is paused, so Kubernetes would not replace its pod"
            ))
            .with_evidence(is_rolling_out(snapshot).then(|| {
                format!(
                    "its template has changed: resuming replaces the pod by one of {}",
                    set.pod_layout.image
                )
            }))
            .with_command(resume)
            .suggest_plugin_command(&request.command_line),
        )
    } else {
        None
    }
}
