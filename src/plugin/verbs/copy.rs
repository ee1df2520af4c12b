//! The `copy` command: a backup of the source and a restore into the target, under one plan.

pub mod args;
mod ending;
pub mod open_move;
mod relocation;
mod screen;

use std::time::Duration;

use api::Api;
use api::lookup::workloads::get_workload;
use api::process::deadline::Deadline;
use api::process::presence::outlive_terminal;
use api::process::{Process, run_until_interrupted};
use diagnose::backup::databases::select_databases;
use diagnose::backup::source::CatchUpTarget;
use diagnose::copy::CopyRequest;
use diagnose::copy::catch_up::CatchUpObstacle;
use diagnose::manager::maintenance::explain_drained_dump;
use execute::backup::storage::encryption::BackupKey;
use execute::backup::storage::local::remove_local_backup;
use execute::backup::{BackupTask, read_server_contents};
use execute::client_site::NoClientSite;
use execute::copy::{CatchUpPlan, Move, Side, unread};
use model::backup::BackupDescription;
use model::backup::place::BackupLocation;
use model::failure::{Exit, Failure, FailureKind};
use model::names::{Ordinal, Target};
use plan::engine::decision::Note;
use plan::lifecycle::intent::Intent;
use plan::operations::copy::continuation::{Stage, decide_stage};
use plan::operations::copy::record::ensure_no_other_move;
use plan::operations::restore::choose_restore_server;
use plan::operations::restore::logical::engines::{OtherEngineTable, conversion_note};

use self::args::CopyArgs;
use self::relocation::Relocation;
use self::screen::{CopyMessages, CopyStep};
use crate::common::backup::cluster::ClusterHandle;
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::common::operation::context::{OperationContext, add_nothing_changed_note, present_plan};
use crate::common::operation::new_operation::begin_operation;
use crate::common::operation::request::OperationRequest;
use crate::flags::global::GlobalArgs;
use crate::flags::write::{ClusterChangeArgs, DryRun};
use crate::output::operation::{OperationOutput, OperationReport, PlanOutput, ProgressEvent};
use crate::output::transfer::{ExpectedSize, report_transfer};
use crate::verbs::restore::args::{RestoreArgs, RestoreMethod};
use crate::verbs::restore::logical::{LocalRestoreFiles, RestoreSource};

/// Why a copy has ended early.
enum EarlyEnd {
    Failure(Failure),
    /// The restore was refused, or has not reached its end.
    Output(Box<OperationOutput>),
}

impl From<Failure> for EarlyEnd {
    fn from(failure: Failure) -> Self {
        Self::Failure(failure)
    }
}

pub fn run_copy(args: &CopyArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    OperationRequest::new(
        (Some(&args.target), args.write),
        async |context, api, target| Box::pin(copy(args, context, api, target)).await,
    )
    .run(context)
}

async fn copy(
    args: &CopyArgs,
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
) -> Result<OperationOutput, Failure> {
    let (global, process) = (context.global, context.process);
    let preparing = Box::pin(CopyRun::prepare(global, args, process, api, target));
    let run = run_until_interrupted(process.signals, preparing)
        .await
        .map_err(add_nothing_changed_note)?;
    if run.stage == Stage::Ending {
        return Box::pin(ending::resume_ending(&run, context)).await;
    }
    match Box::pin(run.run(context)).await {
        Ok(output) => Ok(output),
        Err(EarlyEnd::Output(output)) => Ok(*output),
        Err(EarlyEnd::Failure(failure)) => Err(failure),
    }
}

async fn find_source_cluster<'a>(
    args: &CopyArgs,
    source_line: &GlobalArgs,
    process: &'a Process,
) -> Result<ClusterHandle<'a>, Failure> {
    let mut cluster = ClusterHandle::find(source_line, Some(&args.source), None, process).await?;
    cluster.api = cluster.api.with_change_logging(args.write.show_requests);
    Ok(cluster)
}

async fn observe_side(cluster: &ClusterHandle<'_>, global: &GlobalArgs) -> Result<Side, Failure> {
    Ok(Side {
        snapshot: cluster.observe(global.pod_timeout).await?,
        api: cluster.api.clone(),
        workload: cluster.stateful_set.clone(),
    })
}

struct CopyRun<'a> {
    global: &'a GlobalArgs,
    args: &'a CopyArgs,
    source_cluster: ClusterHandle<'a>,
    target_cluster: ClusterHandle<'a>,
    source: Side,
    target: Side,
    /// The server of the source that is dumped.
    server: Ordinal,
    /// Read only if the target is Galera, or if they are converted.
    other_engine_tables: Vec<OtherEngineTable>,
    stage: Stage,
    /// `None` unless a move replays the binary log.
    catch_up: Option<CatchUpPlan>,
    /// Why a move does not.
    obstacle: Option<CatchUpObstacle>,
    restore_args: RestoreArgs,
    files: LocalRestoreFiles,
    dump_key: BackupKey,
    messages: CopyMessages,
}

fn memory_failure(error: NoClientSite) -> Failure {
    match error {
        NoClientSite::NoRoom(why) => Failure::refused(why),
        NoClientSite::Unmeasured(failure) => unread(failure),
    }
}

impl<'a> CopyRun<'a> {
    async fn prepare(
        global: &'a GlobalArgs,
        args: &'a CopyArgs,
        process: &'a Process,
        api: &Api,
        target: &Target,
    ) -> Result<Self, Failure> {
        let source_line = args.source_line(global);
        let (source_cluster, target_cluster) = tokio::try_join!(
            find_source_cluster(args, &source_line, process),
            ClusterHandle::new(api.clone(), target.clone(), process)
        )?;
        let (source, target) = tokio::try_join!(
            observe_side(&source_cluster, global),
            observe_side(&target_cluster, global)
        )?;
        if args.is_move() {
            ensure_no_other_move([&source.snapshot, &target.snapshot])?;
        }
        let copy = CopyRequest {
            source: &source.snapshot,
            target: &target.snapshot,
            is_final: args.is_move(),
            into: args.into.as_deref(),
            pod: args.from.as_ref().map(|it| it.0.as_str()),
        };
        let server = copy.choose_server()?;
        let pod = source.pod(server);
        let all = read_server_contents(&source.api, &pod, &CatchUpTarget::Nothing)
            .await
            .map_err(unread)?
            .databases;
        let selected = select_databases(all.clone(), &args.database, &pod.name)?;
        let all = select_databases(all, &[], &pod.name)?;
        copy.check_databases(&all, &selected)?;
        // The pause of the writes runs further clients in the container, before the dump checks this.
        if args.is_move() {
            let dumped = source.client_target(server, &selected, process.clock);
            Box::pin(dumped.ensure_dump_is_safe())
                .await
                .map_err(memory_failure)?;
        }

        let mut other_engine_tables = Vec::new();
        if args.to_innodb
            || target
                .snapshot
                .servers_by_member()
                .any(|(_, it)| it.galera.is_some())
        {
            let mut reader = source.connect(server).await.map_err(unread)?;
            other_engine_tables = reader.list_other_engines(&selected).await.map_err(unread)?;
        }

        let mut restore_args = RestoreArgs {
            // The local files are named after this.
            from: BackupLocation::Local(
                format!(
                    "{}-{}",
                    target.snapshot.target.namespace, target.snapshot.target.name
                )
                .into(),
            ),
            decrypt_with: None,
            method: RestoreMethod::Logical,
            to_time: None,
            database: args.database.clone(),
            table: Vec::new(),
            into: args.into.clone(),
            replace: false,
            accounts: true,
            ignore_writers: false,
            map_collations: false,
            to_innodb: args.to_innodb,
            save_to: args.save_to.clone(),
            replicas: None,
            skip_rehearsal: false,
            cluster_change: ClusterChangeArgs {
                target: Some(args.target.clone()),
                gitops_paused: args.gitops_paused,
                write: args.write,
            },
        };
        let mut files = LocalRestoreFiles::from_args(&restore_args, process)?;
        let (dump_key, secret) = BackupKey::for_one_file();
        files.dump_secret = Some(secret);
        files.dump_path.as_mut_os_string().push(".age");
        restore_args.from =
            BackupLocation::Local(format!("the dump of {}", source.snapshot.target.name).into());
        let messages = CopyMessages::new(
            (&source_line, &source.snapshot),
            (global, &target.snapshot),
            &files.dump_path,
        );
        let mut run = Self {
            global,
            args,
            source_cluster,
            target_cluster,
            source,
            target,
            server,
            other_engine_tables,
            stage: Stage::Copy,
            catch_up: None,
            obstacle: None,
            restore_args,
            files,
            dump_key,
            messages,
        };
        if args.is_move() {
            let request = (args.is_final, args.only_ends_move);
            run.stage = decide_stage(&run.source.snapshot, &run.target.workload.uid, request)
                .map_err(|why| run.messages.refuse_stage(why))?;
        }
        if args.is_move() && !args.no_catch_up && run.stage == Stage::Copy {
            match Box::pin(run.servers()?.plan_catch_up(&all, &selected)).await? {
                Ok(plan) => run.catch_up = Some(plan),
                Err(obstacle) if args.catch_up => {
                    return Err(run.messages.cannot_catch_up(&obstacle));
                }
                Err(obstacle) => run.obstacle = Some(obstacle),
            }
        }
        Ok(run)
    }

    /// The servers of a move.
    fn servers(&self) -> Result<Move<'_>, Failure> {
        Ok(Move {
            source: &self.source,
            target: &self.target,
            server: self.server,
            target_server: self.target.loading_server()?,
            databases: &self.args.database,
            converts_to_innodb: self.args.to_innodb,
            clock: self.source_cluster.process.clock,
            pod_timeout: self.global.pod_timeout,
        })
    }

    async fn run(&self, context: &mut OperationContext<'_>) -> Result<OperationOutput, EarlyEnd> {
        let predicting = async { self.backup_task().await?.predict().await.map_err(unread) };
        let (expected, broken_views) = Limits::of(context)
            .apply(predicting)
            .await
            .map_err(add_nothing_changed_note)?;
        let is_loaded = (self.catch_up.as_ref()).is_some_and(|it| it.position.is_some());
        let mut plan = if is_loaded {
            self.messages.plan_without_load()
        } else {
            Box::pin(self.plan_transfer(context, &expected)).await?
        };
        let relocation = if self.args.is_move() {
            Some(
                Box::pin(Relocation::prepare(
                    self,
                    context,
                    (&expected, broken_views),
                    &mut plan,
                ))
                .await?,
            )
        } else {
            plan.notes
                .push(Note::warning(self.messages.stays_in_service()));
            None
        };
        if self.args.write.dry_run != DryRun::None {
            return Ok(OperationOutput::Planned(plan));
        }

        let question = self.messages.question(self.args.is_final);
        ensure_confirmed(present_plan(context, &plan, (&question, None)).await?)?;
        let signals = context.process.signals;
        if signals {
            outlive_terminal();
        }
        if self.args.is_move() && !is_loaded {
            let dumped = self.source.client_target(
                self.server,
                &expected.contents.databases,
                context.process.clock,
            );
            let checking = async {
                Box::pin(dumped.ensure_dump_completes())
                    .await
                    .map_err(memory_failure)
            };
            Limits::of(context)
                .apply(checking)
                .await
                .map_err(add_nothing_changed_note)?;
        }
        context.enclosing_steps = plan.steps.into_iter().map(|it| it.id).collect();
        let report = match relocation {
            Some(relocation) => Box::pin(relocation.run(context)).await?,
            None => {
                let dump = Box::pin(self.dump(context)).await?;
                Box::pin(self.load(context, &dump)).await?
            }
        };
        Ok(OperationOutput::Ended(report))
    }

    /// The plan of the dump and the load.
    async fn plan_transfer(
        &self,
        context: &mut OperationContext<'_>,
        expected: &BackupDescription,
    ) -> Result<PlanOutput, EarlyEnd> {
        let intent = self
            .restore_intent(context, RestoreSource::DescriptionOnly(expected.clone()))
            .await?;
        let restore = match self.preview(context, &self.target_cluster, &intent).await? {
            OperationOutput::Planned(plan) => plan,
            other => return Err(EarlyEnd::Output(Box::new(other))),
        };
        let replaced = match &intent {
            Intent::LogicalRestore(it) => it.dump_and_cluster_contents.as_ref().ok(),
            _ => None,
        };
        let mut plan = self.messages.plan(restore, expected, replaced);
        if self.args.to_innodb {
            let names = self
                .other_engine_tables
                .iter()
                .map(|(name, _)| name.clone());
            plan.notes.extend(conversion_note(names).map(Note::warning));
        }
        Ok(plan)
    }

    async fn shares_kubernetes(&self) -> bool {
        let Self { source, target, .. } = self;
        self.args.source_context.is_none() || {
            let Target { namespace, name } = &target.snapshot.target;
            let read = get_workload(&source.api, namespace, name).await;
            read.is_ok_and(|seen| target.snapshot.workloads().any(|it| it.uid == seen.uid))
        }
    }

    async fn backup_task(&self) -> Result<BackupTask<'_>, Failure> {
        let member = (self.server, self.source_cluster.process.clock);
        let mut task = self.source.backup_task(member, &self.args.database).await?;
        // Reading a position may wait for a lock.
        task.has_binlog = self.catch_up.is_some();
        task.options.holds_events = self.args.is_move();
        task.options.has_no_concurrent_writes = self.args.is_final && !task.has_binlog;
        Ok(task)
    }

    async fn restore_intent(
        &self,
        context: &mut OperationContext<'_>,
        dump: RestoreSource,
    ) -> Result<Intent, Failure> {
        let mut restore = dump
            .into_request(
                self.global,
                &self.restore_args,
                &self.files,
                &self.target_cluster,
                context.printer,
            )
            .await?;
        (restore.backup_source_name, restore.backup_time) =
            (self.restore_args.from.to_string(), String::new());
        restore.backup_selection_flags = " --from FILE".to_owned();
        // The accounts that the target has get their grants on the copied databases, too.
        if let Ok(inputs) = &mut restore.dump_and_cluster_contents {
            inputs.is_new_installation = true;
            let snapshot = &self.target.snapshot;
            if let Ok(server) = choose_restore_server(snapshot)
                && let Err(refusal) =
                    inputs.ensure_replicated((snapshot, server), &self.other_engine_tables)
            {
                restore.dump_and_cluster_contents = Err(refusal);
            }
        }
        Ok(Intent::LogicalRestore(Box::new(restore)))
    }

    /// The plan of one of the operations, or why there is none.
    async fn preview(
        &self,
        context: &mut OperationContext<'_>,
        cluster: &ClusterHandle<'_>,
        intent: &Intent,
    ) -> Result<OperationOutput, Failure> {
        context.change_flags.dry_run = DryRun::Client;
        let output = self.operate(context, cluster, intent).await;
        context.change_flags.dry_run = self.args.write.dry_run;
        output
    }

    async fn operate(
        &self,
        context: &mut OperationContext<'_>,
        cluster: &ClusterHandle<'_>,
        intent: &Intent,
    ) -> Result<OperationOutput, Failure> {
        Box::pin(begin_operation(
            context,
            &cluster.api,
            &cluster.target,
            intent,
            self.args.gitops_paused,
        ))
        .await
    }

    fn announce(&self, context: &mut OperationContext<'_>, step: CopyStep) {
        context.last_step_number += 1;
        let (step, number) = (self.messages.step(step), context.last_step_number);
        context
            .printer
            .print_operation_progress(&ProgressEvent::step(
                &step.id,
                &step.description,
                number,
                context.enclosing_steps.len().max(number),
            ));
    }

    async fn dump(&self, context: &mut OperationContext<'_>) -> Result<BackupDescription, Failure> {
        self.announce(context, CopyStep::Dump);
        let file = &self.files.dump_path;
        let limits = Limits::of(context);
        let dumping = async {
            let mut task = self.backup_task().await?;
            task.key = Some(self.dump_key.clone());
            let report_bytes =
                report_transfer(ExpectedSize::Uncompressed(task.contents.data_bytes()));
            Ok(task.create_local_file(file, report_bytes).await?)
        };
        limits.apply(dumping).await.map_err(|it| {
            explain_drained_dump(&self.source.snapshot, it)
                .with_detail(&format!("{} was not changed", self.messages.target_name))
        })
    }

    async fn load(
        &self,
        context: &mut OperationContext<'_>,
        dump: &BackupDescription,
    ) -> Result<OperationReport, EarlyEnd> {
        let file = &self.files.dump_path;
        let step_before = context.last_step_number;
        let output = match self
            .restore_intent(
                context,
                RestoreSource::Dump(file.clone(), Some(dump.clone())),
            )
            .await
        {
            Ok(intent) => self.operate(context, &self.target_cluster, &intent).await,
            Err(failure) => Err(failure),
        };
        let is_done = matches!(&output, Ok(OperationOutput::Ended(it)) if it.outcome == "done");
        if is_done
            || context.last_step_number == step_before
            || self
                .target_cluster
                .is_known_to_be_idle(self.global.pod_timeout)
                .await
        {
            remove_local_backup(file);
        } else {
            context.printer.print_progress(&format!(
                "{0} stays for `operation resume`; delete {0}* afterwards",
                file.display()
            ));
        }
        match output? {
            OperationOutput::Ended(report) if is_done => {
                Ok(self
                    .messages
                    .copied(report, dump, self.args.into.as_deref()))
            }
            other => Err(EarlyEnd::Output(Box::new(other))),
        }
    }
}

/// Ctrl-C and `--timeout`, for the steps outside of an operation.
struct Limits {
    signals: bool,
    was_interrupted: bool,
    deadline: Deadline,
}

impl Limits {
    fn of(context: &OperationContext<'_>) -> Self {
        Self {
            signals: context.process.signals,
            was_interrupted: context.interrupt_count.get() > 0,
            deadline: context.deadline.clone(),
        }
    }

    async fn apply<T>(self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        if self.was_interrupted {
            return Err(Failure::new(FailureKind::Interrupted, "interrupted"));
        }
        let expiry = async {
            while !self.deadline.has_passed() {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            result = run_until_interrupted(self.signals, Box::pin(work)) => result,
            () = expiry => Err(Failure::new(FailureKind::TimedOut, "--timeout has passed")),
        }
    }
}
