//! `backup schedule`.

use serde_json::Value;

use super::confirm::ensure_confirmed;
use crate::api::Api;
use crate::api::connect::connect;
use crate::api::secret::with_password;
use crate::api::writes::{Resource, read};
use crate::carry_out::backup::job::{JobError, Jobs};
use crate::carry_out::backup::schedule::ScheduleObjects;
use crate::carry_out::prepare::whole_set;
use crate::cli::Request;
use crate::cli::backup::{ScheduleArgs, ScheduleSettings, ScheduledMethod, Scheduler};
use crate::cli::write::DryRun;
use crate::commands::cluster::changed_target;
use crate::decide::helper::Template;
use crate::decide::schedules::object_reference;
use crate::decide::schedules::{
    BucketAccess, NewClaim, ObjectChange, ScheduleError, ScheduleManifests, ScheduleName,
    SchedulePlan, ScheduleRequest, ScheduleStorage, cron_job_manifests, operator_manifests,
    plan_changes, plan_claim,
};
use crate::failure::{Exit, Failure};
use crate::model::operator::BackupKind;
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::backup_schedule::{ScheduleChange, manifests_text};
use crate::output::prompt::Asker;
use crate::process::{Process, limited, run_async, until_interrupted};

/// `backup schedule`.
pub fn schedule(
    request: &Request,
    args: &ScheduleArgs,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let mut asker = Asker::new(process);
    let work = Box::pin(change_schedule(request, args, process, &mut asker, printer));
    match run_async(false, work) {
        Ok(exit) => exit,
        Err(failure) => printer.fail(&failure),
    }
}

async fn change_schedule(
    request: &Request,
    args: &ScheduleArgs,
    process: &Process,
    asker: &mut Asker,
    printer: &mut Printer,
) -> Result<Exit, Failure> {
    let storage = requested_storage(&args.settings)?;
    let observing = Box::pin(observe_cluster(request, args, process));
    let (api, snapshot) = until_interrupted(process.signals, observing).await?;

    let target = &snapshot.target;
    let default_name = || ScheduleName::default_for(&target.name);
    let name = args.name.clone().unwrap_or_else(default_name);
    let objects = ScheduleObjects {
        jobs: Jobs {
            api: &api,
            namespace: &target.namespace,
            check_interval: process.pace.check,
        },
        target,
        name: &name,
        group: snapshot.objects.manager.operator().map(|it| it.group),
    };
    let wanted = storage.and_then(|storage| schedule_request(request, args, &name, storage));
    let plan = plan_schedule(&objects, &snapshot, wanted, args.settings.by).await?;

    if args.write.dry_run == DryRun::Server {
        objects.apply(&plan.changes, true).await?;
    }
    let mut report = ScheduleChange::planned(target, &name, &plan);
    if args.write.dry_run != DryRun::None {
        return Ok(match manifests_text(printer.format(), &plan.manifests()) {
            Some(text) => printer.text(&text),
            None => printer.show(&report),
        });
    }

    printer.brief(|out| report.show_plan(out));
    if !args.write.yes {
        let answer = async { Ok(asker.confirm("Make these changes?", printer).await) };
        ensure_confirmed(until_interrupted(process.signals, answer).await?)?;
    }
    // A change that the API server rejects must not leave half of a schedule.
    objects.apply(&plan.changes, true).await?;
    objects.apply(&plan.changes, false).await?;
    report.dry_run = false;

    if let Some(object) = plan.object_to_run(args.settings.run_now) {
        report.job = run_now(&objects, object, args, process, printer).await?;
    }
    Ok(printer.show(&report))
}

async fn observe_cluster(
    request: &Request,
    args: &ScheduleArgs,
    process: &Process,
) -> Result<(Api, Snapshot), Failure> {
    let flags = (&request.connection).into();
    let api = connect(&flags, &process.env, process.home.as_deref()).await?;
    let api = with_password(api, request.password_from.as_ref(), false).await?;
    let api = api.showing_changes(args.write.show_requests);
    let target = changed_target(&api, args.target.as_ref(), args.write.yes, process.terminal);
    let target = target.await?;

    let depth = Depth {
        exec: !args.remove,
        pod_timeout: request.pod_timeout,
        clock: process.clock,
    };
    let snapshot = observe::cluster(&api, &target, depth).await?;
    Ok((api, snapshot))
}

/// `None`: the schedule is removed.
fn requested_storage(
    settings: &ScheduleSettings,
) -> Result<Option<ScheduleStorage>, ScheduleError> {
    let new_claim = settings.size.clone().map(|size| NewClaim {
        size,
        storage_class: settings.storage_class.clone(),
    });
    let access = BucketAccess {
        endpoint: settings.s3_endpoint.clone(),
        region: settings.s3_region.clone(),
        secret: settings.s3_secret.clone(),
        authority: settings.s3_ca_from.clone(),
    };
    let address = settings.to.clone();
    address
        .map(|it| ScheduleStorage::new(it, new_claim, access))
        .transpose()
}

fn schedule_request(
    request: &Request,
    args: &ScheduleArgs,
    name: &ScheduleName,
    storage: ScheduleStorage,
) -> Option<ScheduleRequest> {
    let settings = args.settings.clone();
    Some(ScheduleRequest {
        name: name.clone(),
        cron: settings.cron?,
        time_zone: settings.time_zone,
        storage,
        retention: settings.keep?,
        kind: match settings.method {
            Some(ScheduledMethod::Physical) => BackupKind::Physical,
            Some(ScheduledMethod::Logical) | None => BackupKind::Logical,
        },
        logs: settings.logs_cron,
        user: settings.sql_user,
        password: settings
            .sql_password_from
            .or_else(|| request.password_from.clone()),
    })
}

async fn plan_schedule(
    objects: &ScheduleObjects<'_>,
    snapshot: &Snapshot,
    request: Option<ScheduleRequest>,
    scheduler: Option<Scheduler>,
) -> Result<SchedulePlan, Failure> {
    let (name, target) = (objects.name, objects.target);
    let existing = objects.read_existing().await?;
    let Some(request) = request else {
        return Ok(SchedulePlan {
            changes: plan_changes(name, target, &existing, &[])?,
            ..SchedulePlan::default()
        });
    };

    let mut wanted = wanted_manifests(objects, snapshot, &request, scheduler).await?;
    let mut changes = plan_changes(name, target, &existing, &wanted.objects)?;
    for change in changes.iter().filter(|change| change.resumes()) {
        let object = object_reference(change.object());
        let note = format!("{object} is suspended now, and runs again after this change");
        wanted.notes.push(note);
    }

    let mut claim = None;
    if let ScheduleStorage::Claim { name, .. } = &request.storage {
        let found = objects.jobs.find(Resource::Claims, name).await;
        let exists = found.map_err(JobError::from)?.is_some();
        claim = plan_claim(&request.storage, &snapshot.objects.stateful_set, exists)?;
        if let Some(claim) = claim.clone().filter(|_| !exists) {
            changes.insert(0, ObjectChange::Create(claim));
        }
    }
    Ok(SchedulePlan {
        wanted: Some((request, wanted)),
        claim,
        changes,
    })
}

async fn wanted_manifests(
    objects: &ScheduleObjects<'_>,
    snapshot: &Snapshot,
    request: &ScheduleRequest,
    scheduler: Option<Scheduler>,
) -> Result<ScheduleManifests, Failure> {
    let (api, target) = (objects.jobs.api, objects.target);
    match (scheduler, objects.group) {
        (Some(Scheduler::Operator), None) => {
            Err(ScheduleError::NoOperator(target.name.clone()).into())
        }
        (Some(Scheduler::Operator) | None, Some(group)) => {
            let mariadb = read(
                api,
                Resource::MariaDbs(group),
                &target.namespace,
                &target.name,
            );
            let mariadb = mariadb.await.map_err(JobError::from)?;
            Ok(operator_manifests(request, target, &mariadb)?)
        }
        (Some(Scheduler::Cronjob), _) | (None, None) => {
            let set = whole_set(api, target).await?;
            let template = Template {
                set: &snapshot.objects.stateful_set,
                template: &set["spec"]["template"],
            };
            Ok(cron_job_manifests(request, snapshot, template)?)
        }
    }
}

async fn run_now(
    objects: &ScheduleObjects<'_>,
    object: &Value,
    args: &ScheduleArgs,
    process: &Process,
    printer: &mut Printer,
) -> Result<Option<String>, Failure> {
    let stamp = process.clock.now().strftime("%Y%m%d%H%M%S").to_string();
    let running = async {
        let job = objects.run_now(object, &stamp, |text| printer.progress(text));
        job.await.map_err(|error| {
            Failure::from(error).hint("correct the cause, then repeat this command with --run-now")
        })
    };

    let running = limited(
        args.write.timeout,
        "the backup continues",
        Box::pin(running),
    );
    let result = until_interrupted(process.signals, running).await;
    result.map_err(|failure| failure.and("the schedule is in place"))
}
