//! Commands that begin an operation, from their arguments to its end.

use std::time::Instant;

use serde_json::Value;

use crate::api::Api;
use crate::api::writes::Denied;
use crate::carry_out::journal::Held;
use crate::carry_out::operation::OperationEvent;
use crate::carry_out::prepare::{Preparation, take, whole_set};
use crate::cli::Request;
use crate::cli::galera::{Bootstrap, BootstrapFlags, Recover};
use crate::cli::operation::{
    ChangeVerb, Failover, OfPod, RebuildArgs, RestartArgs, Routing, ScaleArgs, SwitchoverArgs,
    UpgradeArgs, Whole,
};
use crate::cli::pod_name::PodName;
use crate::cli::pvc::{Expand, Prune};
use crate::cli::write::{DryRun, Write};
use crate::commands::cluster::{member, no_member};
use crate::decide::operation::intent::Intent;
use crate::decide::operation::memo::Choice;
use crate::decide::operation::plan::Loss;
use crate::decide::operation::prospect::Prospect;
use crate::decide::operation::scale::Volumes;
use crate::decide::operation::switchover::{Promotion, failover as failing};
use crate::decide::operation::waits::Waits;
use crate::decide::operation::{
    choice, rebuild as rebuilding, scale as scaling, upgrade as upgrading,
};
use crate::failure::{Exit, Failure, Kind};
use crate::model::names::{Ordinal, Target};
use crate::model::target_name::TargetName;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::operation::{OperationMessages, OperationOutput, Progress};
use crate::process::{Process, until_interrupted};

use super::desk::{Desk, carry_out, confirm, run, untouched};

pub fn change(
    request: &Request,
    verb: &ChangeVerb,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    match verb {
        ChangeVerb::Stop(args) => whole(&Intent::Stop, request, args, process, printer),
        ChangeVerb::Start(args) => whole(&Intent::Start, request, args, process, printer),
        ChangeVerb::Suspend(args) => whole(&Intent::Suspend, request, args, process, printer),
        ChangeVerb::Unsuspend(args) => whole(&Intent::Unsuspend, request, args, process, printer),
        ChangeVerb::Upgrade(args) => upgrade(request, args, process, printer),
        ChangeVerb::Restart(args) => restart(request, args, process, printer),
        ChangeVerb::Switchover(args) => switchover(request, args, process, printer),
        ChangeVerb::Failover(args) => failover(request, args, process, printer),
        ChangeVerb::Scale(args) => scale(request, args, process, printer),
        ChangeVerb::Rebuild(args) => rebuild(request, args, process, printer),
    }
}

/// `galera recover`.
pub fn recover(
    request: &Request,
    args: &Recover,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let intent = Intent::Recover(recovery(args.flags, None));
    whole(&intent, request, &args.whole, process, printer)
}

fn scale(
    request: &Request,
    args: &ScaleArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let volumes = match (args.reuse_pvcs, args.prune_pvcs) {
        (true, _) => Volumes::Reuse,
        (_, true) => Volumes::Prune,
        _ => Volumes::Refuse,
    };
    let accepted = accepted(&args.accept_data_loss);
    let asked = scaling::ScaleRequest {
        replicas: args.replicas,
        current: args.current_replicas,
        volumes,
        accepted,
    };
    whole(
        &Intent::Scale(asked),
        request,
        &args.whole,
        process,
        printer,
    )
}

fn rebuild(
    request: &Request,
    args: &RebuildArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let accepted = accepted(&args.one.accept_data_loss);
    let intent = |ordinal| {
        Intent::Rebuild(rebuilding::RebuildRequest {
            ordinal,
            new_volume: args.new_volume,
            accepted,
        })
    };
    of_pod(intent, request, &args.one, process, printer)
}

fn upgrade(
    request: &Request,
    args: &UpgradeArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let (image, partition) = (args.image.clone(), args.partition);
    let intent = Intent::Upgrade(upgrading::UpgradeRequest {
        image,
        partition,
        skips_lts: args.allow_lts_skip,
    });
    // With --follow, only the partition changes: what Argo CD or Flux sets is left to it.
    let whole_args = Whole {
        gitops_paused: args.whole.gitops_paused || args.follow,
        ..args.whole.clone()
    };
    whole(&intent, request, &whole_args, process, printer)
}

fn restart(
    request: &Request,
    args: &RestartArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let Some(pod) = &args.pod else {
        return whole(
            &Intent::Restart(None),
            request,
            &args.whole,
            process,
            printer,
        );
    };
    let Some((set, ordinal)) = member(&pod.0) else {
        return no_member(&pod.0, printer);
    };
    if let Some(other) = args
        .whole
        .target
        .as_ref()
        .map(TargetName::name)
        .filter(|name| *name != set)
    {
        return printer.fail(&Failure::new(
            Kind::Usage,
            format!("{} is no pod of {other}", pod.0),
        ));
    }
    let target = Some(TargetName::Any(set.to_owned()));
    whole(
        &Intent::Restart(Some(ordinal)),
        request,
        &Whole {
            target,
            ..args.whole.clone()
        },
        process,
        printer,
    )
}

fn switchover(
    request: &Request,
    args: &SwitchoverArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let name = |pod: &Option<PodName>| pod.as_ref().map(|pod| pod.0.clone());
    let promotion = Promotion {
        to: name(&args.to),
        expected: name(&args.expected_primary),
        max_lag: args.max_lag.as_secs(),
        external: args.routing == Routing::External,
        drain: args.drain.map(|time| time.as_secs()),
    };
    let to = promotion.to.clone();
    promote(
        &Intent::Switchover(promotion),
        to,
        request,
        &args.whole,
        process,
        printer,
    )
}

fn failover(
    request: &Request,
    args: &Failover,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let to = args.to.as_ref().map(|pod| pod.0.clone());
    let (external, accepted) = (
        args.routing == Routing::External,
        accepted(&args.accept_data_loss),
    );
    let intent = Intent::Failover(failing::FailoverRequest {
        to: to.clone(),
        external,
        accepted,
    });
    promote(&intent, to, request, &args.whole, process, printer)
}

/// `to`: the pod that is named, which also names its cluster.
fn promote(
    intent: &Intent,
    to: Option<String>,
    request: &Request,
    args: &Whole,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let of_pod = to
        .as_deref()
        .and_then(member)
        .map(|(set, _)| TargetName::Any(set.to_owned()));
    let target = args.target.clone().or(of_pod);
    whole(
        intent,
        request,
        &Whole {
            target,
            ..args.clone()
        },
        process,
        printer,
    )
}

/// `galera bootstrap`.
pub fn bootstrap(
    request: &Request,
    args: &Bootstrap,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let accepted = accepted(&args.one.accept_data_loss);
    let intent =
        |ordinal| Intent::Recover(recovery(args.flags, Some(Choice { ordinal, accepted })));
    of_pod(intent, request, &args.one, process, printer)
}

const fn recovery(flags: BootstrapFlags, choice: Option<Choice>) -> choice::RecoveryRequest {
    choice::RecoveryRequest {
        choice,
        members: flags.replicas,
        holds: flags.hold_traffic,
    }
}

/// A command about one pod.
fn of_pod(
    intent: impl FnOnce(Ordinal) -> Intent,
    request: &Request,
    args: &OfPod,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let Some((set, ordinal)) = member(&args.pod.0) else {
        return no_member(&args.pod.0, printer);
    };
    let target = Some(TargetName::Any(set.to_owned()));
    let args = Whole {
        target,
        gitops_paused: args.gitops_paused,
        write: args.write,
    };
    whole(&intent(ordinal), request, &args, process, printer)
}

/// `pvc prune`.
pub fn prune(
    request: &Request,
    args: &Prune,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    of_claims(
        &Intent::Prune(accepted(&args.accept_data_loss)),
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
    )
}

/// `pvc expand`.
pub fn expand(
    request: &Request,
    args: &Expand,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    of_claims(
        &Intent::Expand(args.size.clone()),
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
    )
}

/// A command about PVCs, after a check that `mariadb/NAME` names a cluster of mariadb-operator.
fn of_claims(
    intent: &Intent,
    request: &Request,
    (named, write): (Option<&TargetName>, Write),
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run(
        request,
        (named, write),
        process,
        printer,
        async |desk, api, target| {
            if let Some(name @ TargetName::MariaDb(_)) = named {
                Box::pin(observe::named(
                    api,
                    name,
                    Depth {
                        exec: false,
                        ..desk.depth
                    },
                ))
                .await?;
            }
            begin(desk, api, target, intent, false).await
        },
    )
}

/// The flag may be repeated, and each may name several losses.
fn accepted(losses: &[String]) -> Option<Loss> {
    (!losses.is_empty()).then(|| Loss(losses.join("+")))
}

pub(super) fn whole(
    intent: &Intent,
    request: &Request,
    args: &Whole,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |desk, api, target| begin(desk, api, target, intent, args.gitops_paused).await,
    )
}

/// How often a plan is validated whose objects change in between: an operator that has just found an outage writes its own object several
/// times a second (seen with 25.10.4).
const PROOFS: u32 = 3;

/// From a request to its end: prepared, confirmed, carried out.
pub async fn begin(
    desk: &mut Desk<'_>,
    api: &Api,
    target: &Target,
    intent: &Intent,
    gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    let (clock, pace) = (desk.process.clock, desk.process.pace);
    let told = OperationMessages::of(target, intent, desk.flags.clone());
    let mut preparation = Preparation {
        api,
        target,
        intent,
        depth: desk.depth,
        pace,
        gitops_paused,
        waited: false,
    };
    let (signals, dry_run) = (desk.process.signals, desk.write.dry_run != DryRun::None);
    let (began, mut proofs) = (Instant::now(), 0);
    let first = async {
        loop {
            let set = whole_set(api, target).await?;
            let mut held =
                Held::read(api, target, desk.holder.clone(), clock, pace.patience).await?;
            let ready = match awaited(desk, &mut preparation, &set, &held).await? {
                Prospect::Wait { why, limit, .. } if dry_run => {
                    return Ok(Err(told.would_wait(&why, limit)));
                }
                Prospect::Wait { why, .. } => return Ok(Err(told.waited(&why, began.elapsed()))),
                Prospect::Nothing(why) => return Ok(Err(told.nothing(why))),
                Prospect::Reached { task, ends_current } => {
                    if ends_current && !dry_run {
                        held.drop_if_yielding().await;
                    }
                    return Ok(Err(told.about(&task).reached()));
                }
                Prospect::Refused(refusal) => return Ok(Err(told.refused(&refusal, false))),
                Prospect::Ready(ready) => ready,
            };
            let answers = match desk.write.dry_run {
                DryRun::Client => Vec::new(),
                DryRun::None | DryRun::Server => preparation.prove(&set, &ready).await,
            };
            proofs += 1;
            if proofs == PROOFS
                || !answers
                    .iter()
                    .flatten()
                    .any(|answer| matches!(answer, Err(Denied::Changed | Denied::Gone)))
            {
                return Ok(Ok((set, held, ready, answers)));
            }
        }
    };
    let (set, mut held, ready, answers) =
        match until_interrupted(signals, first).await.map_err(untouched)? {
            Ok(found) => found,
            Err(answer) => return Ok(answer),
        };
    let told = told.about(&ready.task);
    match desk.write.dry_run {
        DryRun::None => {}
        DryRun::Client => return Ok(told.planned(&ready.plan, None)),
        DryRun::Server => return Ok(told.planned(&ready.plan, Some(&answers))),
    }
    if let Some(failure) = told.not_accepted(&answers) {
        return told.rejected(failure, &ready.plan, &answers);
    }
    if let Some(answer) = confirm(desk, &told, &ready.plan).await? {
        return Ok(answer);
    }
    let operation = ready.operation(desk.holder.clone(), clock.now());
    if let Err(why) = take(&mut held, &set, &operation).await {
        return told.not_taken(why);
    }
    Box::pin(carry_out(desk, api, &told, &set, &mut held)).await
}

/// Waits for a cluster that may get ready by itself. If that takes too long, the result is the wait.
async fn awaited(
    desk: &mut Desk<'_>,
    preparation: &mut Preparation<'_>,
    set: &Value,
    held: &Held<'_>,
) -> Result<Prospect, Failure> {
    let (began, mut waits) = (Instant::now(), Waits::default());
    let mut told = String::new();
    let mut hidden: Option<Instant> = None;
    loop {
        let found = Box::pin(preparation.prepare(set, &held.journal)).await?;
        let (why, limit, then) = match found {
            Prospect::Wait { why, limit, then } => {
                hidden = None;
                (why, limit, then)
            }
            Prospect::Refused(refusal)
                if refusal.may_pass && desk.write.dry_run == DryRun::None =>
            {
                if hidden.get_or_insert_with(Instant::now).elapsed() >= 2 * desk.process.pace.settle
                {
                    return Ok(Prospect::Refused(refusal));
                }
                (refusal.summary, desk.process.pace.patience, false)
            }
            found => return Ok(found),
        };
        let late = desk
            .deadline
            .is_some_and(|deadline| Instant::now() >= deadline);
        let spent = waits.under(limit, began.elapsed());
        let long = spent >= limit.min(desk.process.pace.reform);
        if then && long && !late {
            preparation.waited = true;
        } else if desk.write.dry_run != DryRun::None || late || spent >= limit {
            return Ok(Prospect::Wait { why, limit, then });
        }
        if told != why {
            desk.printer
                .step(&Progress::new(&OperationEvent::Waits { why: &why }));
            told = why;
        }
        tokio::time::sleep(desk.process.pace.check).await;
    }
}
