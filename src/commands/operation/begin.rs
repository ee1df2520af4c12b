//! The commands that begin an operation, from their arguments to the end of the operation.

use crate::cli::CommandLine;
use crate::cli::galera::{BootstrapArgs, BootstrapFlags, RecoverArgs};
use crate::cli::operation::{
    ChangeVerb, ClusterChangeArgs, FailoverArgs, PodChangeArgs, RebuildArgs, RestartArgs, Routing,
    ScaleArgs, SwitchoverArgs, UpgradeArgs,
};
use crate::cli::pod_name::PodName;
use crate::cli::pvc::{PvcExpandArgs, PvcPruneArgs};
use crate::cli::write::ChangeFlags;
use crate::commands::cluster::{report_invalid_pod_name, workload_of_pod};
use crate::decide::operation::galera::chosen_bootstrap_node;
use crate::decide::operation::galera::progress::BootstrapChoice;
use crate::decide::operation::lifecycle::intent::Intent;
use crate::decide::operation::plan::memo::PausedBy;
use crate::decide::operation::rolling::upgrade as upgrading;
use crate::decide::operation::scale::ExistingVolumePolicy;
use crate::decide::operation::switchover::SwitchoverRequest;
use crate::decide::operation::switchover::failover as failing;
use crate::decide::operation::{rebuild as rebuilding, scale as scaling};
use crate::decide::refusal::loss_token::DataLossToken;
use crate::failure::{Exit, Failure, FailureKind};
use crate::model::kubernetes::WorkloadKind;
use crate::model::names::{Ordinal, stateful_set_of_pod};
use crate::model::target_name::TargetName;
use crate::observe;
use crate::output::Printer;
use crate::process::Process;

use super::context::run_with_context;
use super::new_operation::begin_operation;
use super::stages::{change_pvcs_of_cluster, recover_cluster, upgrade_cluster};

pub fn run_state_change_command(
    request: &CommandLine,
    verb: &ChangeVerb,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    match verb {
        ChangeVerb::Stop(args) => {
            begin_cluster_operation(&Intent::Stop, request, args, process, printer)
        }
        ChangeVerb::Start(args) => begin_cluster_operation(
            &Intent::Start(args.replicas),
            request,
            &args.cluster_change,
            process,
            printer,
        ),
        ChangeVerb::Suspend(args) => {
            begin_cluster_operation(&Intent::Suspend, request, args, process, printer)
        }
        ChangeVerb::Unsuspend(args) => {
            begin_cluster_operation(&Intent::Unsuspend, request, args, process, printer)
        }
        ChangeVerb::Upgrade(args) => run_upgrade(request, args, process, printer),
        ChangeVerb::Restart(args) => run_restart(request, args, process, printer),
        ChangeVerb::Switchover(args) => run_switchover(request, args, process, printer),
        ChangeVerb::Failover(args) => run_failover(request, args, process, printer),
        ChangeVerb::Scale(args) => run_scale(request, args, process, printer),
        ChangeVerb::Repair(args) => super::repair::run_repair(request, args, process, printer),
        ChangeVerb::Rebuild(args) => run_rebuild(request, args, process, printer),
    }
}

/// Runs `galera recover`.
pub fn run_galera_recover(
    request: &CommandLine,
    args: &RecoverArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let recovery = recovery_request(args.flags, None);
    let args = &args.cluster_change;
    run_with_context(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |context, api, target| {
            recover_cluster(
                request,
                context,
                (api, target),
                &recovery,
                args.gitops_paused,
            )
            .await
        },
    )
}

fn run_scale(
    request: &CommandLine,
    args: &ScaleArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let existing_volume_policy = match (args.reuse_pvcs, args.prune_pvcs) {
        (true, _) => ExistingVolumePolicy::Reuse,
        (_, true) => ExistingVolumePolicy::Prune,
        _ => ExistingVolumePolicy::Refuse,
    };
    let accepted_loss = parse_accepted_loss(&args.accept_data_loss);
    let scale_request = scaling::ScaleRequest {
        replicas: args.replicas,
        expected_current_replicas: args.current_replicas,
        existing_volume_policy,
        accepted_loss,
    };

    begin_cluster_operation(
        &Intent::Scale(scale_request),
        request,
        &args.cluster_change,
        process,
        printer,
    )
}

fn run_rebuild(
    request: &CommandLine,
    args: &RebuildArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let accepted_loss = parse_accepted_loss(&args.pod_change.accept_data_loss);
    let intent = |ordinal| {
        Intent::Rebuild(rebuilding::RebuildRequest {
            ordinal,
            needs_new_volume: args.new_volume,
            accepted_loss,
        })
    };
    begin_pod_operation(intent, request, &args.pod_change, process, printer)
}

fn run_upgrade(
    request: &CommandLine,
    args: &UpgradeArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let upgrade = upgrading::UpgradeRequest {
        image: args.image.clone(),
        partition: args.partition,
        allows_lts_skip: args.allow_lts_skip,
        attempted_version: None,
    };

    run_with_context(
        request,
        (
            args.cluster_change.target.as_ref(),
            args.cluster_change.write,
        ),
        process,
        printer,
        async |context, api, target| {
            if args.follow {
                context.paused_by = PausedBy::PluginIfPossible;
                context.flags.repeat_gitops_flag("upgrade", "--follow");
            }
            upgrade_cluster(
                context,
                api,
                target,
                &upgrade,
                args.cluster_change.gitops_paused,
            )
            .await
        },
    )
}

fn run_restart(
    request: &CommandLine,
    args: &RestartArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let change = &args.cluster_change;
    let (pod, named) = match (&args.pod, &change.target) {
        (Some(pod), named) => (&pod.0, named.clone()),
        (None, Some(TargetName::Workload(WorkloadKind::Pod, pod))) => (pod, None),
        (None, _) => {
            return begin_cluster_operation(
                &Intent::Restart(None),
                request,
                change,
                process,
                printer,
            );
        }
    };

    let numbered =
        Ordinal::parse(pod).filter(|_| crate::model::names::deployment_of_pod(pod).is_none());
    let named = named.unwrap_or_else(|| match numbered {
        Some(ordinal) => TargetName::Workload(
            WorkloadKind::StatefulSet,
            ordinal.workload_name().to_owned(),
        ),
        None => TargetName::Workload(WorkloadKind::Pod, pod.clone()),
    });
    run_with_context(
        request,
        (Some(&named), change.write),
        process,
        printer,
        async |context, api, target| {
            let message = format!("{pod} is no pod of {}", target.name);
            let foreign_pod = Failure::usage(message);
            let ordinal = match numbered {
                Some(ordinal) => ordinal,
                None => match workload_of_pod(api, pod).await {
                    Err(failure) if failure.kind == FailureKind::NotFound => {
                        return Err(foreign_pod);
                    }
                    found => found?.first_ordinal(),
                },
            };

            let mut target = target.clone();
            if !ordinal.belongs_to(&target.name) {
                let observing =
                    observe::observe_if_it_has_peers(api, &target, context.observe_options);
                let cluster = Box::pin(observing).await?;
                cluster
                    .and_then(|it| it.ordinal_of_pod(pod))
                    .ok_or(foreign_pod)?;
                target = target.sibling(ordinal.workload_name());
            }
            begin_operation(
                context,
                api,
                &target,
                &Intent::Restart(Some(ordinal)),
                change.gitops_paused,
            )
            .await
        },
    )
}

fn run_switchover(
    request: &CommandLine,
    args: &SwitchoverArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let pod_name = |pod: &Option<PodName>| pod.as_ref().map(|pod| pod.0.clone());
    let promotion = SwitchoverRequest {
        to: pod_name(&args.to),
        expected_primary: pod_name(&args.expected_primary),
        max_lag_seconds: args.max_lag.as_secs(),
        has_external_routing: args.routing == Routing::External,
        drain_seconds: args.drain.map(|time| time.as_secs()),
    };

    let to = promotion.to.clone();
    begin_promotion(
        &Intent::Switchover(promotion),
        to,
        request,
        &args.cluster_change,
        process,
        printer,
    )
}

fn run_failover(
    request: &CommandLine,
    args: &FailoverArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let to = args.to.as_ref().map(|pod| pod.0.clone());
    let is_routing_external = args.routing == Routing::External;
    let accepted_loss = parse_accepted_loss(&args.accept_data_loss);
    let intent = Intent::Failover(failing::FailoverRequest {
        to: to.clone(),
        has_external_routing: is_routing_external,
        accepted_loss,
        interrupted_operation: None,
    });
    begin_promotion(&intent, to, request, &args.cluster_change, process, printer)
}

/// Begins a switchover or a failover. `to` is the pod that the user named, which also identifies
/// the cluster.
fn begin_promotion(
    intent: &Intent,
    to: Option<String>,
    request: &CommandLine,
    args: &ClusterChangeArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let cluster_of_pod = to
        .as_deref()
        .and_then(stateful_set_of_pod)
        .map(|set_name| TargetName::AnyKind(set_name.to_owned()));
    let target = args.target.clone().or(cluster_of_pod);

    begin_cluster_operation(
        intent,
        request,
        &ClusterChangeArgs {
            target,
            ..args.clone()
        },
        process,
        printer,
    )
}

/// Runs `galera bootstrap`.
pub fn run_galera_bootstrap(
    request: &CommandLine,
    args: &BootstrapArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let accepted_loss = parse_accepted_loss(&args.pod_change.accept_data_loss);
    let intent = |ordinal| {
        Intent::Recover(recovery_request(
            args.flags,
            Some(BootstrapChoice {
                ordinal,
                accepted_loss,
            }),
        ))
    };
    begin_pod_operation(intent, request, &args.pod_change, process, printer)
}

const fn recovery_request(
    flags: BootstrapFlags,
    bootstrap_choice: Option<BootstrapChoice>,
) -> chosen_bootstrap_node::RecoveryRequest {
    chosen_bootstrap_node::RecoveryRequest {
        bootstrap_choice,
        member_count_from_user: flags.replicas,
        holds_traffic: flags.hold_traffic,
        adds_passwords: false,
        are_rows_identical: false,
    }
}

/// Begins an operation that targets one pod.
fn begin_pod_operation(
    intent: impl FnOnce(Ordinal) -> Intent,
    request: &CommandLine,
    args: &PodChangeArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let Some(ordinal) = Ordinal::parse(&args.pod.0) else {
        return report_invalid_pod_name(&args.pod.0, printer);
    };

    let target = Some(TargetName::AnyKind(ordinal.workload_name().to_owned()));
    let args = ClusterChangeArgs {
        target,
        gitops_paused: args.gitops_paused,
        write: args.write,
    };
    begin_cluster_operation(&intent(ordinal), request, &args, process, printer)
}

/// Runs `pvc prune`.
pub fn run_pvc_prune(
    request: &CommandLine,
    args: &PvcPruneArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    begin_pvc_operation(
        &Intent::PrunePvcs(parse_accepted_loss(&args.accept_data_loss)),
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
    )
}

/// Runs `pvc expand`.
pub fn run_pvc_expand(
    request: &CommandLine,
    args: &PvcExpandArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    begin_pvc_operation(
        &Intent::ExpandPvcs(args.size.clone()),
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
    )
}

/// Begins an operation on a cluster's PVCs. If the user wrote `mariadb/NAME`, it first checks that
/// mariadb-operator manages that cluster.
fn begin_pvc_operation(
    intent: &Intent,
    request: &CommandLine,
    (target_name, write): (Option<&TargetName>, ChangeFlags),
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run_with_context(
        request,
        (target_name, write),
        process,
        printer,
        async |context, api, target| {
            if let Some(name @ TargetName::MariaDb(_)) = target_name {
                Box::pin(observe::observe_named_cluster(
                    api,
                    name,
                    context.observe_options.with_exec(false),
                ))
                .await?;
            }
            change_pvcs_of_cluster(context, api, target, intent).await
        },
    )
}

/// Joins the values of `--accept-data-loss`. The flag may be repeated, and each value may name
/// several losses.
fn parse_accepted_loss(losses: &[String]) -> Option<DataLossToken> {
    (!losses.is_empty()).then(|| DataLossToken(losses.join("+")))
}

fn begin_cluster_operation(
    intent: &Intent,
    request: &CommandLine,
    args: &ClusterChangeArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run_with_context(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |context, api, target| {
            let target = match intent {
                Intent::Stop | Intent::Start(_) => observe::find_stop_target(api, target).await,
                _ => target.clone(),
            };
            begin_operation(context, api, &target, intent, args.gitops_paused).await
        },
    )
}
