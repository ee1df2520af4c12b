//! The `binlog purge` command.

pub mod args;
pub mod screen;

use futures::future::join_all;

use api::Api;
use api::connection::connect;
use api::process::{run_async, run_until_interrupted, with_time_limit};
use api::secret::with_password_from_secret;
use diagnose::manifests::helper::HelperKind;
use diagnose::operation::lock::{Conflict, ensure_unlocked};
use diagnose::servers::version::unsupported::ensure_is_supported;
use execute::binlog::BinlogPurger;
use execute::helper::HelperRunner;
use execute::schedules::log_gap::restart_log_copies;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use model::names::{Ordinal, Target};
use observe::ObserveOptions;
use observe::objects::cron_jobs;
use plan::operations::binlog::{LogsByMember, PurgeGoal, PurgePlan, PurgeRequest, plan_purge};

use self::args::{BinlogArgs, BinlogPurgeArgs, BinlogVerb};
use self::screen::{BinlogPurgeReport, PurgeOutcomes, PurgeReportContext};
use crate::common::cluster::select_target_to_change;
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::flags::pod_name::PodName;
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::helper_plan::render_helper_plan;
use crate::output::prompt::Prompter;

const STATE_AFTER_INTERRUPTION: &str = "some logs may be deleted; the command can be repeated";

pub fn run_binlog_purge(
    args: &BinlogPurgeArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let prompter = Prompter::new(process);
    let password_from = global.password_from.as_ref();

    let work = async {
        let connection = (&global.connection).into();
        let api = connect(&connection, &process.env, process.home.as_deref()).await?;
        let api = with_password_from_secret(api, password_from, false).await?;
        let api = api.with_change_logging(args.write.show_requests);
        let name = args.target.as_ref();
        let selection = select_target_to_change(&api, name, args.write.yes, process.terminal);
        let target = run_until_interrupted(process.signals, selection).await?;

        let helpers = HelperRunner::new(&api, &target.namespace, process.clock, process.pace.check);
        let mut command = PurgeCommand {
            api: &api,
            helpers: &helpers,
            target: &target,
            args,
            observe_options: ObserveOptions::new(global.pod_timeout, process.clock),
            flags: InheritedFlags::new(&global.connection, password_from, false),
            prompter,
            printer,
            has_begun_deleting: false,
        };
        let run = Box::pin(command.run());
        let run = with_time_limit(args.write.timeout, "the purge was stopped", run);
        let report = run_until_interrupted(process.signals, run).await;

        // A Job that cannot be deleted ends at its deadline.
        let cleanup = async { Ok(helpers.remove_all_jobs().await) };
        let _ = run_until_interrupted(process.signals, cleanup).await;
        report.map_err(|failure| match failure.kind {
            _ if command.has_begun_deleting => failure.with_detail(STATE_AFTER_INTERRUPTION),
            FailureKind::Interrupted | FailureKind::TimedOut => {
                failure.with_detail("nothing was deleted")
            }
            _ => failure,
        })
    };

    let report = run_async(false, Box::pin(work))?;
    Ok(printer.print_result(&report))
}

struct PurgeCommand<'a> {
    api: &'a Api,
    helpers: &'a HelperRunner<'a>,
    target: &'a Target,
    args: &'a BinlogPurgeArgs,
    observe_options: ObserveOptions,
    flags: InheritedFlags,
    prompter: Prompter,
    printer: &'a mut Printer,
    has_begun_deleting: bool,
}

impl<'a> PurgeCommand<'a> {
    async fn run(&mut self) -> Result<BinlogPurgeReport, Failure> {
        let mut snapshot = self.observe().await?;
        let request = parse_request(self.args, &snapshot)?;
        let (mut logs, crash_looping) = self.purger(&snapshot).read_running_members().await;
        let read_by_helpers = self.read_in_helpers(&snapshot, &crash_looping).await?;
        logs.extend(read_by_helpers.clone());
        let mut plan = plan_purge(&snapshot, &logs, &request);

        let (namespace, options) = (&self.target.namespace, self.observe_options);
        let mut copiers = snapshot.objects.schedules.clone();
        copiers.retain(|it| plan.interrupts(&snapshot, it));
        let announcements = copiers.iter().map(|it| {
            format!(
                "{} has not copied all of these logs, so its schedule then makes a new backup.",
                it.name
            )
        });
        let report = self.report(&snapshot, &request, &plan, None, announcements.collect());
        if self.is_dry_run() || !plan.servers.iter().any(|purge| purge.has_work()) {
            return Ok(report);
        }

        self.printer.print_to_stderr(|out| report.render_plan(out));
        if !self.args.write.yes {
            self.confirm(&report.question()).await?;

            // The question may have been open for a long time.
            snapshot = self.observe().await?;
            let (mut logs, crash_looping) = self.purger(&snapshot).read_running_members().await;
            let unchanged = read_by_helpers.into_iter();
            logs.extend(unchanged.filter(|(ordinal, _)| crash_looping.contains(ordinal)));
            plan = plan_purge(&snapshot, &logs, &request).within(&plan);
        }

        // A running server keeps its files consistent. An operation may be working on those of a stopped one.
        if plan
            .servers
            .iter()
            .any(|it| it.has_work() && crash_looping.contains(&it.ordinal))
        {
            ensure_unlocked(&self.observe().await?, Conflict::Running)?;
        }
        self.has_begun_deleting = true;
        let outcomes = self.carry_out(&snapshot, &plan).await;
        let may_have_deleted = plan.servers.iter().any(|it| {
            outcomes
                .logs_after
                .get(&it.ordinal)
                .is_some_and(|after| it.may_have_deleted(after))
        });
        let mut remarks = Vec::new();
        for copier in copiers.iter().filter(|_| may_have_deleted) {
            remarks
                .extend(restart_log_copies(self.api, namespace, copier, options.clock.now()).await);
        }
        Ok(self.report(&snapshot, &request, &plan, Some(&outcomes), remarks))
    }

    async fn observe(&self) -> Result<Snapshot, Failure> {
        let (api, target, options) = (self.api, self.target, self.observe_options);
        let (snapshot, scheduled) = tokio::join!(
            Box::pin(observe::observe_with_journal(api, target, options)),
            cron_jobs::ScheduleCronJobs::list(api, &target.namespace, options.pod_timeout)
        );

        let mut snapshot = snapshot?;
        ensure_is_supported(&snapshot)?;
        scheduled.add_to_snapshot(&mut snapshot);
        snapshot.objects.schedules = scheduled.of_cluster(&snapshot, &[]);
        if let Some(name) = &self.args.target {
            observe::ensure_kind_matches(name, &snapshot)?;
        }
        Ok(snapshot)
    }

    /// Reads the logs of crash-looping members, after a confirmation. A dry run creates no pod.
    async fn read_in_helpers(
        &mut self,
        snapshot: &Snapshot,
        ordinals: &[Ordinal],
    ) -> Result<LogsByMember, Failure> {
        let purger = self.purger(snapshot);
        let mut logs = LogsByMember::new();
        let mut helpers = Vec::new();
        for ordinal in ordinals {
            match purger.plan_helper(*ordinal, HelperKind::Inspect).await {
                Ok(helper) => helpers.push(helper),
                Err(why) => drop(logs.insert(*ordinal, Err(why))),
            }
        }
        if helpers.is_empty() || self.is_dry_run() {
            return Ok(logs);
        }

        let target = self.target;
        self.printer
            .print_to_stderr(|out| render_helper_plan(target, &helpers, out));
        if !self.args.write.yes {
            self.confirm("Create these helper pods?").await?;
        }
        logs.extend(purger.read_in_helpers(&helpers).await);
        Ok(logs)
    }

    async fn carry_out(&mut self, snapshot: &Snapshot, plan: &PurgePlan) -> PurgeOutcomes {
        let purger = self.purger(snapshot);
        let purges = || plan.servers.iter().filter(|purge| purge.has_work());
        let deletions = purges().map(async |purge| (purge.ordinal, purger.purge(purge).await));
        let logs_after: LogsByMember = join_all(deletions).await.into_iter().collect();

        let may_be_waiting: Vec<Ordinal> = purges()
            .filter(|purge| purge.may_resume_writes(&logs_after[&purge.ordinal]))
            .map(|purge| purge.ordinal)
            .collect();
        for ordinal in &may_be_waiting {
            self.printer.print_progress(&format!(
                "waiting until {} writes again; it retries once a minute",
                snapshot.pod_name(*ordinal)
            ));
        }
        let waits = may_be_waiting
            .iter()
            .map(async |it| (*it, purger.wait_until_log_is_writable(*it).await));

        PurgeOutcomes {
            resumptions: join_all(waits).await.into_iter().collect(),
            logs_after,
        }
    }

    async fn confirm(&mut self, question: &str) -> Result<(), Failure> {
        ensure_confirmed(self.prompter.confirm(question, self.printer).await)
    }

    fn purger<'s>(&self, snapshot: &'s Snapshot) -> BinlogPurger<'s>
    where
        'a: 's,
    {
        BinlogPurger {
            api: self.api,
            helpers: self.helpers,
            snapshot,
        }
    }

    fn report(
        &self,
        snapshot: &Snapshot,
        request: &PurgeRequest,
        plan: &PurgePlan,
        outcomes: Option<&PurgeOutcomes>,
        schedule_remarks: Vec<String>,
    ) -> BinlogPurgeReport {
        let context = PurgeReportContext {
            snapshot,
            request,
            flags: &self.flags,
            is_dry_run: self.is_dry_run(),
        };
        let mut report = BinlogPurgeReport::new(&context, plan, outcomes);
        report.notes.extend(
            schedule_remarks
                .into_iter()
                .map(|it| context.schedule_note(it)),
        );
        report
    }

    fn is_dry_run(&self) -> bool {
        self.args.write.dry_run != DryRun::None
    }
}

fn parse_request(args: &BinlogPurgeArgs, snapshot: &Snapshot) -> Result<PurgeRequest, Failure> {
    let member = |PodName(pod): &PodName| {
        let ordinal = snapshot.ordinal_of_pod(pod);
        let ordinal = ordinal.filter(|ordinal| snapshot.members.contains_key(ordinal));
        ordinal.ok_or_else(|| {
            let message = format!("{pod} is no pod of {}", snapshot.target.name);
            Failure::usage(message)
        })
    };
    let goal = match (args.keep, &args.free) {
        (Some(age), _) => PurgeGoal::Keep(age),
        (None, Some(size)) => PurgeGoal::Free(u64::try_from(size.bytes).unwrap_or(u64::MAX)),
        (None, None) => unreachable!("clap requires --keep or --free"),
    };

    Ok(PurgeRequest {
        goal,
        only: args.on.as_ref().map(member).transpose()?,
        ignored_replicas: args
            .ignore_replica
            .iter()
            .map(member)
            .collect::<Result<_, _>>()?,
    })
}

pub fn run_binlog(args: &BinlogArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        BinlogVerb::Purge(args) => run_binlog_purge(args, context),
    }
}
