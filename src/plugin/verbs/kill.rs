//! The `kill` command.

pub mod args;
pub mod screen;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::process::{Process, run_async, run_until_interrupted, with_time_limit};
use api::{Api, PodRef};
use diagnose::report::command::NextCommand;
use diagnose::servers::limited_account::limited_account_finding;
use diagnose::servers::progress::Backlog;
use diagnose::servers::sessions::kill::{
    KillObstacle, KillPlan, KillProgress, KillRequest, SelectedSession, kill_statement,
    members_lacking_proof, plan_kill,
};
use diagnose::servers::version::unsupported::ensure_is_supported;
use execute::sessions::kill::kill_sessions;
use model::cluster::sessions::MemberSessions;
use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure, FailureKind};
use model::names::Ordinal;
use observe::ObserveOptions;
use observe::inspect::client_access::clients::observe_with_clients;
use observe::inspect::sessions::read_sessions_with_locks;

use self::args::KillArgs;
use self::screen::{KillReport, rollback_progress_line};
use crate::common::cluster::{connect_with_password, select_target_to_change};
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::RefusalOutput;
use crate::output::prompt::{Confirmation, Prompter};
use crate::verbs::top::all_sessions;

/// Minimum interval between two progress lines, and the longest one between two checks.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// For how many checks after the end of the killed sessions the waiting ones may still wait.
const CHECKS_FOR_WAITS_TO_END: u32 = 3;

const STATE_AFTER_KILL: &str = "the servers complete the rollback of killed sessions by themselves";

enum KillResult {
    Done(KillReport),
    Refused(RefusalOutput),
}

/// Runs `kill`.
pub fn run_kill(args: &KillArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let mut prompter = Prompter::new(process);
    let work = Box::pin(plan_and_kill(global, args, process, &mut prompter, printer));
    Ok(match run_async(false, work)? {
        KillResult::Done(report) => printer.print_result(&report),
        KillResult::Refused(refusal) => printer.print_result(&refusal),
    })
}

async fn plan_and_kill(
    global: &GlobalArgs,
    args: &KillArgs,
    process: &Process,
    prompter: &mut Prompter,
    printer: &mut Printer,
) -> Result<KillResult, Failure> {
    let note_state = |state: &'static str| {
        move |failure: Failure| match failure.kind {
            FailureKind::Interrupted => failure.with_detail(state),
            _ => failure,
        }
    };
    let observed = run_until_interrupted(process.signals, observe_sessions(global, args, process));
    let (api, mut snapshot, clients) = observed.await.map_err(note_state("nothing was changed"))?;

    if let Some(finding) = limited_account_finding(&snapshot) {
        printer.print_progress(&finding.summary);
    }
    if args.blockers {
        let proving = Box::pin(add_lock_proof(&api, &mut snapshot, args, prompter, printer));
        let proven = run_until_interrupted(process.signals, proving).await;
        proven.map_err(note_state("no session was killed"))?;
    }

    let is_dry_run = args.write.dry_run != DryRun::None;
    let kill_request = KillRequest::from(args);
    let plan = match plan_kill(&kill_request, &snapshot, &clients) {
        Ok(plan) => plan,
        Err(KillObstacle::Refused(mut refusal)) => {
            // The real run gets proof, so there is no need to choose a candidate.
            if is_dry_run && args.blockers && !members_lacking_proof(&snapshot).is_empty() {
                let real_run = format!("kill {} --blockers", snapshot.target.name);
                refusal.suggested_commands = vec![NextCommand::plugin(&real_run)];
            }
            let flags = InheritedFlags::of(global, false);
            let refusal = RefusalOutput::new(&snapshot.target, &refusal, false, &flags);
            return Ok(KillResult::Refused(refusal));
        }
        Err(obstacle) => return Err(obstacle_failure(&obstacle, &snapshot.target.name)),
    };
    let mut report = KillReport::new(&snapshot, &clients, &kill_request, &plan, is_dry_run);
    if is_dry_run || plan.targets.is_empty() {
        return Ok(KillResult::Done(report));
    }

    printer.print_to_stderr(|out| report.render_plan(out));
    if !args.write.yes {
        let answer = async { Ok(prompter.confirm(&report.question(), printer).await) };
        let answer = run_until_interrupted(process.signals, answer).await;
        ensure_confirmed(answer.map_err(note_state("nothing was changed"))?)?;
    }

    let run = KillRun {
        api: &api,
        request: &kill_request,
        plan: &plan,
        snapshot: &snapshot,
        clients: &clients,
        observe_options: all_sessions(global, process),
        check_interval: process.pace.check,
        stall_timeout: global.stall_timeout(),
    };
    let killing = async {
        let killed = run.kill_targets(args.write.show_requests).await?;
        run.wait_for_end(&killed, &mut report, printer).await
    };
    let killing = with_time_limit(args.write.timeout, STATE_AFTER_KILL, Box::pin(killing));
    let result = run_until_interrupted(process.signals, killing).await;
    result.map_err(note_state(STATE_AFTER_KILL))?;
    Ok(KillResult::Done(report))
}

async fn observe_sessions(
    global: &GlobalArgs,
    args: &KillArgs,
    process: &Process,
) -> Result<(Api, Snapshot, ClientDirectory), Failure> {
    let api = connect_with_password(global, process, false).await?;
    let name = args.target.as_ref();
    let target = select_target_to_change(&api, name, args.write.yes, process.terminal).await?;

    let observation = observe::observe_with_journal(&api, &target, all_sessions(global, process));
    let (snapshot, clients) =
        Box::pin(observe_with_clients(&api, observation, global.pod_timeout)).await?;
    ensure_is_supported(&snapshot)?;
    if let Some(name) = name {
        observe::ensure_kind_matches(name, &snapshot)?;
    }
    Ok((api, snapshot, clients))
}

/// Reads the sessions again, with their locks, where the holder of a table lock is unknown.
async fn add_lock_proof(
    api: &Api,
    snapshot: &mut Snapshot,
    args: &KillArgs,
    prompter: &mut Prompter,
    printer: &mut Printer,
) -> Result<(), Failure> {
    for ordinal in members_lacking_proof(snapshot) {
        let pod = PodRef::for_member(snapshot, ordinal);
        let step = format!(
            "the plugin metadata_lock_info on {} for one query, to find the holder of the lock",
            pod.name
        );
        if args.write.dry_run != DryRun::None {
            printer.print_progress(&format!("without --dry-run, this first loads {step}"));
            continue;
        }
        if args.write.yes {
            printer.print_progress(&format!("loading {step}"));
        } else {
            match prompter.confirm(&format!("Load {step}?"), printer).await {
                Confirmation::No => continue,
                answer => ensure_confirmed(answer)?,
            }
        }

        let server = snapshot.members.get_mut(&ordinal).map(|it| &mut it.server);
        if let Some(Fact::Known(server)) = server
            && let Fact::Known(list) = &mut server.sessions
        {
            match read_sessions_with_locks(api, &pod, server.galera.is_some()).await {
                Ok(mut with_locks) => {
                    with_locks.backup_program = list.backup_program.take();
                    **list = with_locks;
                }
                Err(error) => printer.print_progress(&format!("{}: {error}", pod.name)),
            }
        }
    }
    Ok(())
}

fn obstacle_failure(obstacle: &KillObstacle, cluster: &str) -> Failure {
    let (kind, command) = match obstacle {
        KillObstacle::Unread { why, .. } | KillObstacle::ClientsUnread { why, .. } => match why {
            Why::Forbidden(_) => return Failure::new(FailureKind::Forbidden, obstacle.to_string()),
            _ => (FailureKind::Unobserved, format!("status {cluster}")),
        },
        KillObstacle::UnknownClient(_) => {
            (FailureKind::NotFound, format!("top {cluster} --by client"))
        }
        _ => (FailureKind::NotFound, format!("top {cluster}")),
    };
    Failure::new(kind, obstacle.to_string()).with_hint(format!("run `kubectl mariadb {command}`"))
}

/// The execution of a confirmed plan.
struct KillRun<'a> {
    api: &'a Api,
    request: &'a KillRequest,
    plan: &'a KillPlan,
    /// The snapshot that the plan was made from.
    snapshot: &'a Snapshot,
    clients: &'a ClientDirectory,
    observe_options: ObserveOptions,
    check_interval: Duration,
    stall_timeout: Duration,
}

impl KillRun<'_> {
    /// Kills the targets that have not changed, and returns their members and ids.
    async fn kill_targets(&self, show_requests: bool) -> Result<BTreeSet<(Ordinal, u64)>, Failure> {
        let mut targets_by_member: BTreeMap<Ordinal, Vec<&SelectedSession>> = BTreeMap::new();
        for target in &self.plan.targets {
            targets_by_member
                .entry(target.ordinal)
                .or_default()
                .push(target);
        }

        let mut killed = BTreeSet::new();
        for (ordinal, targets) in targets_by_member {
            let pod = PodRef::for_member(self.snapshot, ordinal);
            let member = MemberSessions::of(self.snapshot, ordinal);
            let is_galera = member.is_ok_and(|it| it.server.galera.is_some());
            let statement = kill_statement(self.request, &targets);
            if show_requests {
                self.api
                    .log_notice(&format!("SQL on {}: {statement}", pod.name));
            }

            let ids = kill_sessions(self.api, &pod, is_galera, &statement).await;
            let ids = ids.map_err(|failure| match killed.len() {
                0 => failure,
                count => failure.with_detail(&format!("killed on other pods: {count}")),
            })?;
            killed.extend(ids.into_iter().map(|id| (ordinal, id)));
        }
        Ok(killed)
    }

    /// Checks the servers until the killed sessions have ended, and records the result in `report`.
    async fn wait_for_end(
        &self,
        killed: &BTreeSet<(Ordinal, u64)>,
        report: &mut KillReport,
        printer: &mut Printer,
    ) -> Result<(), Failure> {
        let was_killed = |it: &SelectedSession| killed.contains(&(it.ordinal, it.session.id));
        let mut next_progress_line = Instant::now();
        let mut interval = self.check_interval;
        let mut checks_since_end = 0;
        let (mut rows_left, mut progressed_at) = (Backlog::default(), Instant::now());

        loop {
            let observed =
                observe::observe_cluster(self.api, &self.snapshot.target, self.observe_options);
            let now = Box::pin(observed)
                .await
                .map_err(|it| it.with_detail(STATE_AFTER_KILL))?;
            let progress = |target: &SelectedSession| target.progress(self.request, &now);
            let ending: Vec<(&SelectedSession, u64)> = (self.plan.targets.iter())
                .filter_map(|target| match progress(target) {
                    KillProgress::Ending(rows) if was_killed(target) => Some((target, rows)),
                    _ => None,
                })
                .collect();

            if rows_left.record(ending.iter().map(|(_, rows)| rows).sum()) {
                progressed_at = Instant::now();
            }
            if ending.is_empty() {
                let remaining_waits = self.plan.remaining_waits(&now, self.clients);
                checks_since_end += 1;
                if remaining_waits.is_empty() || checks_since_end > CHECKS_FOR_WAITS_TO_END {
                    let results = self
                        .plan
                        .targets
                        .iter()
                        .map(|it| (was_killed(it), progress(it)));
                    report.record_results(results, remaining_waits);
                    return Ok(());
                }
                interval = self.check_interval;
            } else if progressed_at.elapsed() >= self.stall_timeout {
                let minutes = self.stall_timeout.as_secs() / 60;
                let state = rollback_progress_line(&ending);
                let message = format!("no progress for {minutes} minutes; {state}");
                return Err(
                    Failure::new(FailureKind::TimedOut, message).with_detail(STATE_AFTER_KILL)
                );
            } else if Instant::now() >= next_progress_line {
                printer.print_progress(&rollback_progress_line(&ending));
                next_progress_line = Instant::now() + PROGRESS_INTERVAL;
            }

            sleep(interval).await;
            interval = (interval * 2).min(PROGRESS_INTERVAL);
        }
    }
}
