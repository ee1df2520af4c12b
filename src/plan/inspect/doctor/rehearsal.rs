//! Asks `failover`, `galera recover` and `upgrade` what they would decide. The first two are shown
//! a copy of the snapshot in which servers have crashed.

use diagnose::manifests::helper::bootstrap_pod::build_bootstrap_pod;
use diagnose::manifests::helper::server_option::ServerOption;
use diagnose::passwords::find_lockout;
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::finding::{Finding, Rule};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::{audit as rules, galera, kubernetes, operations, primary};
use diagnose::volumes::pod_loss::rescuing_move;
use diagnose::{ClusterState, missing_facts};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::{Fact, Why};
use model::kubernetes::{ContainerState, ContainerTermination, POD_NAME_LABEL, WorkloadKind};
use model::names::Ordinal;
use model::volumes::disk::ServerProcess;

use crate::engine::decision::action::Action;
use crate::lifecycle::intent::Intent;
use crate::lifecycle::journal::Journal;
use crate::lifecycle::preview::OperationPreview;
use crate::lifecycle::task::Task;
use crate::operations::galera::chosen_bootstrap_node::RecoveryRequest;
use crate::operations::replication::switchover::failover::FailoverRequest;
use crate::operations::upgrade::UpgradeRequest;

use super::context::AuditContext;
use super::fix::{commands_to_await_pod, with_precautions};
use super::pods::EXEC_THE_SERVER;

/// Stands for any other image. It has no version, so no check of versions applies.
const ANY_IMAGE: &str = "IMAGE";

pub(super) fn check_failover(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let outage = with_crashed_servers(context.snapshot, context.primary());
    let preview_with_routing = |has_external_routing| {
        let request = FailoverRequest {
            has_external_routing,
            ..FailoverRequest::default()
        };
        preview(context, &Intent::Failover(request), outage.clone())
    };

    let mut findings = Vec::new();
    let mut decision = preview_with_routing(false)?;
    if let OperationPreview::Refused(refusal) = &decision
        && refusal.rule == &primary::CLIENTS_NOT_REROUTED
    {
        findings.extend(no_primary_service_finding(context, refusal));
        decision = preview_with_routing(true)?;
    }

    let note = match decision {
        OperationPreview::Refused(refusal) => {
            findings.push(refusal_finding(
                &rules::FAILOVER_REFUSED,
                "failover",
                &refusal,
            ));
            String::new()
        }
        OperationPreview::ReadyToConfirm(prepared) => match &prepared.task {
            Task::Switchover(failover) => {
                format!("would promote {}", outage.pod_name(failover.to))
            }
            _ => "would begin".to_owned(),
        },
        undecided => return Err(why_undecided(undecided)),
    };
    Ok(CheckOutcome::from_findings(findings, note))
}

pub(super) fn check_recovery(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let snapshot = context.snapshot;
    let outage = with_crashed_servers(snapshot, snapshot.members.keys().copied());
    let intent = Intent::Recover(RecoveryRequest::default());

    let prepared = match preview(context, &intent, outage)? {
        OperationPreview::ReadyToConfirm(prepared) => prepared,
        OperationPreview::Refused(refusal) => {
            let finding = refusal_finding(&rules::RECOVERY_REFUSED, "galera recover", &refusal);
            return Ok(CheckOutcome::Found(vec![finding]));
        }
        OperationPreview::Wait { .. } if snapshot.operator().is_some() => {
            let note = "would leave the recovery to mariadb-operator";
            return Ok(CheckOutcome::Passed(note.to_owned()));
        }
        undecided => return Err(why_undecided(undecided)),
    };

    let set = snapshot.target_workload();
    let template = &context.definition(set)?.pod_template;
    let template_error = match prepared.future_bootstrap_pod_action() {
        Some(Action::CreateBootstrapPod { ordinal, .. }) => {
            build_bootstrap_pod(set, template, ordinal, false, ServerOption::Bootstrap).err()
        }
        _ => None,
    };
    let finding = template_error.map(|error| {
        let summary = "`galera recover` could not create its bootstrap pod";
        let finding = Finding::new(&rules::RECOVERY_REFUSED, summary)
            .with_evidence(format!("{} {}", set.kind, set.object_name), error);
        let fix = "Change the pod template so that the server reads its default option files.";
        AuditFinding::new(finding, fix)
    });
    Ok(CheckOutcome::from_findings(
        finding,
        "would begin; no helper pod was tried",
    ))
}

pub(super) fn check_upgrade(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let snapshot = context.snapshot;
    if let Some(lockout) = find_lockout(snapshot, &context.facts.credentials) {
        return Err(Why::Failed(format!(
            "it is refused until {} is solved",
            lockout.rule.code
        )));
    }
    let intent = Intent::Upgrade(UpgradeRequest {
        image: Some(ANY_IMAGE.to_owned()),
        ..UpgradeRequest::default()
    });

    // Each StatefulSet is upgraded by an operation of its own.
    let stages = std::iter::once(snapshot.clone()).chain(snapshot.with_each_peer_as_target());
    for stage in stages.filter(|stage| stage.target_workload().replicas > 0) {
        match preview(context, &intent, stage)? {
            OperationPreview::ReadyToConfirm(_) => {}
            // The command would wait, for example for a replica that lags for a moment.
            OperationPreview::Refused(refusal)
                if refusal.may_be_transient && context.verdict.state == ClusterState::Healthy =>
            {
                return Err(Why::Failed(refusal.summary_with_evidence()));
            }
            OperationPreview::Refused(refusal) => {
                let finding = upgrade_refusal_finding(context, &refusal);
                return Ok(CheckOutcome::Found(vec![finding]));
            }
            undecided => return Err(why_undecided(undecided)),
        }
    }

    if snapshot.desired_member_count() == 0 {
        return Err(context.why_no_server());
    }
    Ok(CheckOutcome::Passed("would begin".to_owned()))
}

/// What the command would do with `snapshot`.
fn preview(
    context: &AuditContext,
    intent: &Intent,
    snapshot: Snapshot,
) -> Result<OperationPreview, Why> {
    if let Some(missing) = missing_facts(context.snapshot).required.into_iter().next() {
        return Err(missing.why);
    }
    if matches!(context.topology, Topology::Unknown { .. }) {
        return Err(context.why_no_server());
    }

    let definition = context.definition(snapshot.target_workload())?;
    let controllers = &definition.controllers;
    let decision = intent.decide_begin(&snapshot, controllers, None)?;
    OperationPreview::new(
        intent.goal(),
        decision.after_wait_timeout(),
        snapshot,
        &Journal::default(),
        controllers,
    )
}

fn why_undecided(preview: OperationPreview) -> Why {
    Why::Failed(match preview {
        OperationPreview::NothingToDo(why) | OperationPreview::Wait { why, .. } => why,
        _ => "the command would have nothing to do".to_owned(),
    })
}

/// The snapshot as it would be just after the servers of `crashed` were killed.
fn with_crashed_servers(
    snapshot: &Snapshot,
    crashed: impl IntoIterator<Item = Ordinal>,
) -> Snapshot {
    let mut outage = snapshot.clone();
    let killed = ContainerState::Terminated(ContainerTermination {
        exit_code: 137,
        signal: None,
        reason: "Error".to_owned(),
        started_at: None,
        finished_at: Some(snapshot.taken_at),
    });

    for ordinal in crashed {
        let Some(member) = outage.members.get_mut(&ordinal) else {
            continue;
        };
        member.server = Fact::Unknown(Why::NotRunning("its container has ended".to_owned()));
        if let Fact::Known(files) = &mut member.data_dir {
            files.process = ServerProcess::NotRunning;
        }

        let server_container = &snapshot.layout_of(ordinal).server_container;
        if let Some(pod) = &mut member.pod {
            pod.is_ready = false;
            let mut containers = pod.containers.iter_mut();
            if let Some(container) = containers.find(|it| it.name == *server_container) {
                container.is_ready = false;
                container.state = killed.clone();
            }
        }
    }
    outage
}

/// The finding that `command` is refused. Of the commands of the refusal, those are kept that
/// remove its cause today.
fn refusal_finding(rule: &'static Rule, command: &str, refusal: &Refusal) -> AuditFinding {
    let summary = format!("`{command}` would be refused: {}", refusal.summary);
    let mut finding = Finding::new(rule, summary).with_evidence("refusal", refusal.rule.code);
    for line in &refusal.evidence {
        let (source, value) = line.split_once(": ").unwrap_or(("reason", line));
        finding = finding.with_evidence(source, value);
    }

    let is_lasting_setting = [&operations::AUTOSCALED, &operations::NO_PARTITION_CONTROL];
    if is_lasting_setting.contains(&refusal.rule) {
        finding
            .next_commands
            .clone_from(&refusal.suggested_commands);
    }
    let explain = Verb::Explain.command(refusal.rule.code);
    AuditFinding::new(finding, remedy_for(refusal.rule)).with_commands([explain])
}

/// A single server has simpler remedies than a cluster.
fn upgrade_refusal_finding(context: &AuditContext, refusal: &Refusal) -> AuditFinding {
    let general = refusal_finding(&rules::UPGRADE_REFUSED, "upgrade", refusal);
    let set = context.snapshot.target_workload();
    let mut commands = vec![context.backup_command()];
    let patch = refusal.suggested_commands.iter().find(|it| !it.is_plugin());

    let remedy = match (refusal.rule, patch) {
        _ if context.snapshot.desired_member_count() > 1 => return general,
        _ if set.kind == WorkloadKind::Pod => {
            "Make a backup, and restore it into a Deployment or a StatefulSet that has a PVC."
        }
        (&operations::NO_CLAIM, _) if rescuing_move(context.snapshot).is_some() => {
            commands = Vec::from_iter(rescuing_move(context.snapshot));
            "Move the data to a PVC. This pauses writes, and restarts the server."
        }
        _ if context.loses_data_with_pod(set) => {
            "Stop the writers, and make a backup. Then mount a PVC at the data directory, which \
             starts an empty server, and restore the backup."
        }
        (&operations::NO_CLAIM | &operations::UNFIT_WORKLOAD, Some(patch)) => {
            commands = [vec![patch.clone()], commands_to_await_pod(set)].concat();
            if refusal.rule == &operations::NO_CLAIM {
                "Keep the pod on the node that has its data. This restarts the server."
            } else {
                "Resume the Deployment. This restarts the server if the pod template has changed."
            }
        }
        (&operations::KILLED_AT_STOP, _) => return with_precautions(general, context, set),
        _ => return general,
    };
    let mut finding = general.finding;
    finding.next_commands = commands;
    AuditFinding::new(finding, remedy)
}

fn remedy_for(refusal: &Rule) -> &'static str {
    match *refusal {
        operations::NO_CLAIM => {
            "Take a backup, and restore it into a StatefulSet that has a volumeClaimTemplate \
             mounted at the data directory."
        }
        operations::KILLED_AT_STOP => EXEC_THE_SERVER,
        operations::TEMPLATE_BOOTSTRAPS | galera::BOOTSTRAP_SWITCH => {
            "Let the pod template bootstrap only while the data directory is empty, and otherwise \
             list all members in wsrep_cluster_address."
        }
        kubernetes::SERVERS_SHARE_DATA
        | kubernetes::SERVERS_DIVERGE
        | operations::UNHEALTHY_FOR_RESTART
        | primary::PROMOTION_MAY_LOSE => "Solve the findings of the status check first.",
        primary::NO_PROMOTABLE_REPLICA => {
            "Remove these reasons from at least one replica, and rebuild it if its rows may differ."
        }
        operations::UNSUPPORTED_TOPOLOGY => {
            "Use one server, replicas of one primary, or Galera with several members. Until then, \
             plan to do this by hand."
        }
        _ => "Remove the cause of the refusal.",
    }
}

fn no_primary_service_finding(context: &AuditContext, refusal: &Refusal) -> Option<AuditFinding> {
    let primary = context.primary()?;
    let pod = context.snapshot.pod_name(primary);
    let summary =
        format!("no Service selects only {pod}, so a failover could not move the clients");
    let finding = Finding::new(&rules::NO_PRIMARY_SERVICE, summary)
        .with_evidence("refusal", refusal.rule.code)
        .with_pods([&pod]);

    let variables = context.facts.variables.get(&primary)?.known();
    let port = variables.and_then(|variables| variables.number("port"));
    let service = format!("{}-writer", context.cluster_name());
    let commands = [
        format!(
            "create service clusterip {service} --tcp={}",
            port.unwrap_or(3306)
        ),
        format!("set selector service {service} {POD_NAME_LABEL}={pod}"),
    ];
    let fix = "Create a Service for the primary, and let the writers connect to it.";
    Some(
        AuditFinding::new(finding, fix).with_commands(commands.map(|it| NextCommand::kubectl(&it))),
    )
}
