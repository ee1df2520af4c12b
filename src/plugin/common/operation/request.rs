//! A command that changes a cluster, as a value. It is either run, or asked what it would do.

use std::cell::Cell;

use futures::future::LocalBoxFuture;

use api::Api;
use api::lookup::workloads::get_workload;
use api::process::{SignalListener, run_async};
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use model::names::{Target, stateful_set_of_pod};
use plan::lifecycle::intent::Intent;

use super::context::OperationContext;
use super::new_operation::begin_operation;
use crate::common::cluster::{connect_for_checks, select_target_to_change};
use crate::common::context::CommandContext;
use crate::common::planners::Planners;
use crate::flags::global::OutputFormat;
use crate::flags::write::{ChangeFlags, ClusterChangeArgs};
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::OperationOutput;
use crate::output::prompt::Prompter;

type Outcome = Result<OperationOutput, Failure>;

/// An async closure that can be boxed.
pub trait Work<'a> {
    fn run<'f>(
        self: Box<Self>,
        context: &'f mut OperationContext<'_>,
        api: &'f Api,
        target: &'f Target,
    ) -> LocalBoxFuture<'f, Outcome>
    where
        'a: 'f;
}

impl<'a, F: AsyncFnOnce(&mut OperationContext<'_>, &Api, &Target) -> Outcome + 'a> Work<'a> for F {
    fn run<'f>(
        self: Box<Self>,
        context: &'f mut OperationContext<'_>,
        api: &'f Api,
        target: &'f Target,
    ) -> LocalBoxFuture<'f, Outcome>
    where
        'a: 'f,
    {
        Box::pin(self(context, api, target))
    }
}

pub struct OperationRequest<'a> {
    pub target: Option<TargetName>,
    pub flags: ChangeFlags,
    pub work: Box<dyn Work<'a> + 'a>,
}

impl<'a> OperationRequest<'a> {
    pub fn new(
        (target, flags): (Option<&TargetName>, ChangeFlags),
        work: impl AsyncFnOnce(&mut OperationContext<'_>, &Api, &Target) -> Outcome + 'a,
    ) -> Self {
        Self {
            target: target.cloned(),
            flags,
            work: Box::new(work),
        }
    }

    /// For a verb that has nothing to read first.
    pub fn of_intent(intent: Intent, args: &ClusterChangeArgs) -> Self {
        let is_gitops_paused = args.gitops_paused;
        Self::new(
            (args.target.as_ref(), args.write),
            async move |context, api, target| {
                let target = if intent.goal().stops_or_starts_all() {
                    observe::find_stop_target(api, target).await
                } else {
                    target.clone()
                };
                begin_operation(context, api, &target, &intent, is_gitops_paused).await
            },
        )
    }

    /// Without a name, the cluster is that of `pod`.
    #[must_use]
    pub fn or_cluster_of(mut self, pod: Option<&str>) -> Self {
        let set = pod.and_then(stateful_set_of_pod);
        self.target = self
            .target
            .or_else(|| Some(TargetName::AnyKind(set?.to_owned())));
        self
    }

    /// Connects, finds the cluster, does the work, and shows its result.
    pub fn run(self, command: &mut CommandContext) -> Result<Exit, Failure> {
        run_async(false, Box::pin(self.run_with(None, command)))
    }

    /// Like [`Self::run`], with the connection that the command has used so far, if any.
    pub async fn run_with(
        self,
        connected: Option<Api>,
        command: &mut CommandContext,
    ) -> Result<Exit, Failure> {
        let CommandContext {
            global,
            process,
            printer,
        } = command;
        let (prompter, interrupt_count) = (Prompter::new(process), Cell::new(0));
        let mut context = OperationContext::new(
            (global, process),
            (printer, prompter),
            self.flags,
            &interrupt_count,
        );

        let work = async {
            let api = match connected {
                Some(api) => api,
                None => connect_for_checks(global, process).await?,
            };
            let api = api.with_change_logging(self.flags.show_requests);
            let named = self.target.as_ref();
            let target =
                select_target_to_change(&api, named, self.flags.yes, process.terminal).await?;
            let mut output = self.work.run(&mut context, &api, &target).await?;
            let flags = InheritedFlags::of(global, false);
            Box::pin(super::result::store_result(&context, &api, &flags, &output)).await;
            if global.output.format == OutputFormat::Name
                && let OperationOutput::Ended(report) = &mut output
                && let Ok(workload) = get_workload(&api, &report.namespace, &report.name).await
            {
                report.workload_path = workload.path();
            }
            Ok((api, output, context.flags))
        };
        let running = Box::pin(exit_on_second_interrupt(
            process.signals,
            &interrupt_count,
            work,
        ));
        let (api, mut output, flags) = running.await?;
        let planners = Planners::new((global, process), &api, None);
        Box::pin(planners.correct_output(&mut output, &flags)).await;

        Ok(print_operation_output(output, printer))
    }
}

pub fn print_operation_output(output: OperationOutput, printer: &mut Printer) -> Exit {
    match output {
        OperationOutput::Refused(refused) => printer.print_result(&refused),
        OperationOutput::Planned(planned) => printer.print_result(&planned),
        OperationOutput::Ended(ended) => printer.print_result(&ended),
        OperationOutput::VolumeChange(change) => printer.print_result(&change),
    }
}

/// Runs `work` and counts interrupts. The first Ctrl-C ends the operation after its current step;
/// the second one ends the program at once.
async fn exit_on_second_interrupt<T>(
    signals: bool,
    interrupt_count: &Cell<u32>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let mut listener = SignalListener::new(signals);
    let second_interrupt = async {
        while interrupt_count.get() < 2 {
            listener.next_signal().await;
            interrupt_count.set(interrupt_count.get() + 1);
        }
    };

    tokio::select! {
        biased;
        result = work => result,
        () = second_interrupt => Err(Failure::new(FailureKind::Interrupted, "exited at once; the current step may be incomplete")
            .with_hint("`kubectl mariadb operation show` shows its progress; `operation resume` continues it, and ends any pause of writes")),
    }
}
