//! `upgrade --check`: asks the new version, and changes nothing.

pub mod screen;
mod statements;

use std::time::Duration;

use api::process::deadline::Deadline;
use api::process::{run_async, run_until_interrupted, with_time_limit};
use api::{Api, PodRef};
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::manifests::helper::rehearsal::RehearsalRequest;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::IMAGE_UNUSABLE;
use diagnose::servers::limited_account::limited_account;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use execute::backup::temporary_server::TemporaryServer;
use execute::helper::HelperRunner;
use execute::upgrade_check::reads::{ComparedReads, compare_reads};
use execute::upgrade_check::{CheckedImage, check_image, running_image};
use model::backup::BackupDescription;
use model::cluster::member_lookup::member_pod;
use model::cluster::settings::ServerSettings;
use model::cluster::slow_log::SlowLogSummary;
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::Definitions;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::Pod;
use model::names::Ordinal;
use observe::ObserveOptions;
use observe::inspect::definitions::read_definitions;
use observe::next_start::read_server_settings;
use plan::lifecycle::rehearsal::RehearsalReport;

use self::screen::UpgradeCheck;
use self::statements::{read_server_logs, read_statement_file, watch_servers};
use super::{UpgradeArgs, upgrade_request};
use crate::common::backup::accessible::AccessibleBackup;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::storages::StorageOpener;
use crate::common::backup::test_restore::TemporaryServerRestore;
use crate::common::context::CommandContext;
use crate::common::operation::context::add_nothing_changed_note;
use crate::common::operation::stages::find_upgrade_refusal;
use crate::flags::backup::HelperPodArgs;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;

const MAX_SILENCE: Duration = Duration::from_secs(30);
const MAX_WATCH: Duration = Duration::from_hours(24);

/// What was asked, and what was answered.
struct Findings {
    snapshot: Snapshot,
    /// The member that stands for the cluster.
    member: Ordinal,
    pod: Pod,
    image: String,
    /// Why `upgrade` would not get as far as its rehearsal.
    refusal: Option<Refusal>,
    definitions: Definitions,
    /// Whether the statements are from the logs that the servers had.
    has_read_logs: bool,
    /// A sentence for each kind of SQL that those logs lack.
    gaps_of_logs: Vec<String>,
    /// A sentence for each other kind of SQL that could not be collected.
    unseen: Vec<String>,
    /// A clause for each part of the check that has failed.
    doubts: Vec<String>,
    settings: Fact<ServerSettings>,
    start: RehearsalReport,
    checked: Result<CheckedImage, Why>,
    reads: Option<ComparedReads>,
}

const fn start_request<'a>(ordinal: Ordinal, pod: &'a Pod, image: &'a str) -> RehearsalRequest<'a> {
    RehearsalRequest {
        ordinal,
        pod,
        new_image: Some(image),
        new_options: &[],
        checks_passwords: false,
    }
}

pub fn run_check(args: &UpgradeArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    context.global.backup_key.clone_from(&args.decrypt_with);
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let change = &args.cluster_change;
    if args
        .watch_for
        .is_some_and(|period| period.is_zero() || period > MAX_WATCH)
    {
        return Err(Failure::usage(
            "--watch-for takes a time of up to 24h, such as 5m",
        ));
    }
    let mut statements = SlowLogSummary::new(0);
    if let Some(path) = &args.statements {
        read_statement_file(path, &mut statements)?;
    }

    let work = async {
        let deadline = Deadline::after(change.write.timeout, &process.deadline_clock);
        let finding = ClusterHandle::find(global, change.target.as_ref(), None, process);
        let mut cluster = run_until_interrupted(process.signals, Box::pin(finding)).await?;
        cluster.api = cluster
            .api
            .clone()
            .with_change_logging(change.write.show_requests);
        let mut helper_args = HelperPodArgs {
            like: change.target.clone(),
            ..HelperPodArgs::default()
        };
        let mut backup = None;
        if let Some(place) = &args.from {
            let storages = StorageOpener::new(global, &helper_args, process);
            let accessible = Box::pin(AccessibleBackup::prepare(place, &storages, printer)).await?;
            Box::pin(accessible.describe(&cluster)).await?;
            backup = Some(accessible);
        }

        let runner = HelperRunner::new(
            &cluster.api,
            &cluster.target.namespace,
            process.clock,
            process.pace.check,
        )
        .with_removal_wait_skipped(true);
        let asking = ask_new_version(
            (&cluster, &runner),
            args,
            global.pod_timeout,
            statements,
            printer,
        );
        let asking = with_time_limit(
            change.write.timeout,
            "nothing was changed",
            Box::pin(asking),
        );
        let result = run_until_interrupted(process.signals, asking).await;
        // A Job that cannot be deleted ends by itself.
        let removing = async { Ok(runner.remove_all_jobs().await) };
        run_until_interrupted(process.signals, removing).await.ok();
        let mut findings = result.map_err(add_nothing_changed_note)?;

        if let Some(backup) = &backup {
            helper_args.image = Some(running_image(&findings.snapshot, findings.member));
            if !change.write.timeout.is_zero() {
                helper_args.timeout = deadline.remaining().max(Duration::from_secs(1));
            }
            match Box::pin(try_backup(
                &cluster,
                backup,
                &helper_args,
                &findings,
                printer,
            ))
            .await
            {
                Ok(reads) => {
                    if reads.compared_count == 0 {
                        let doubt = "no read of your application could be compared on the backup";
                        findings.doubts.push(doubt.to_owned());
                    }
                    findings.reads = Some(reads);
                }
                Err(failure) if failure.kind == FailureKind::Interrupted => return Err(failure),
                Err(failure) => findings.doubts.push(format!(
                    "the backup could not be tried: {}",
                    failure.message
                )),
            }
        }
        // The ages of backups are as of now.
        findings.snapshot.taken_at = process.clock.now();
        Ok(UpgradeCheck::new(
            &findings,
            args.allow_lts_skip,
            &InheritedFlags::of(global, false),
        ))
    };
    let report = run_async(false, Box::pin(work))?;
    Ok(printer.print_result(&report))
}

async fn ask_new_version(
    (cluster, runner): (&ClusterHandle<'_>, &HelperRunner<'_>),
    args: &UpgradeArgs,
    pod_timeout: Duration,
    mut statements: SlowLogSummary,
    printer: &mut Printer,
) -> Result<Findings, Failure> {
    let (api, process, image) = (
        &cluster.api,
        cluster.process,
        args.image.clone().unwrap_or_default(),
    );
    let mut snapshot = cluster.observe(pod_timeout).await?;
    ensure_exec_is_permitted(&snapshot)?;
    if let (Some(_), Some(user)) = (args.watch_for, limited_account(&snapshot)) {
        let message =
            format!("--watch-for requires root's login, and the pod has only that of {user}");
        return Err(
            Failure::unobserved(message).with_hint("add --password-from, or leave out --watch-for")
        );
    }
    let member = choose_server(&snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)?.ordinal;
    let pod = member_pod(&snapshot, member)
        .ok_or_else(|| Failure::unobserved("the server has no pod"))?
        .clone();
    Box::pin(observe::add_backups(api, &mut snapshot, pod_timeout)).await;

    printer.print_progress(&format!("checking the upgrade to {image}"));
    let (mut refusal, mut doubts) = (None, Vec::new());
    let (request, options) = (
        upgrade_request(args),
        ObserveOptions::new(pod_timeout, process.clock),
    );
    match Box::pin(find_upgrade_refusal(
        (api, process),
        &cluster.target,
        &request,
        options,
    ))
    .await
    {
        Ok(Some(unusable)) if unusable.rule.code == IMAGE_UNUSABLE.code => {
            return Err(
                Failure::unobserved(unusable.summary).with_hint(unusable.evidence.join("; "))
            );
        }
        Ok(found) => refusal = found,
        Err(failure) => doubts.push(format!(
            "the upgrade could not be planned: {}",
            failure.message
        )),
    }

    let has_read_logs = args.watch_for.is_none() && args.statements.is_none();
    let (mut gaps_of_logs, mut unseen) = (Vec::new(), Vec::new());
    if let Some(period) = args.watch_for {
        printer.print_progress(&format!(
            "watching the statements for {} s: use the application now",
            period.as_secs()
        ));
        let gaps = Box::pin(watch_servers(api, &snapshot, period, &mut statements)).await?;
        doubts.extend(gaps.faults);
        unseen.push(gaps.unseen);
    } else if has_read_logs {
        gaps_of_logs = Box::pin(read_server_logs(api, (&snapshot, member), &mut statements)).await;
    }
    let collecting = collect_sql(api, (&snapshot, member), statements, &mut unseen);
    let collected = Box::pin(collecting).await;
    // A server that has stopped during the watch has no definitions to show.
    let (definitions, has_seen_application) = collected.map_err(|failure| match doubts.last() {
        Some(doubt) => {
            Failure::unobserved(doubt).with_hint("repeat the command when `status` is Healthy")
        }
        None => failure,
    })?;
    if args.watch_for.is_some() && !has_seen_application {
        doubts.push("no statement used your databases during the watch".to_owned());
    }
    let has_statement = (definitions.tried.iter()).any(|tried| tried.subject.is_statement());
    if args.statements.is_some() && !has_statement {
        doubts.push("the file has no statement that can be tried".to_owned());
    }

    printer.print_progress("asking the new version");
    let (run_id, request) = (process.session(), start_request(member, &pod, &image));
    let (settings, start, checked) = tokio::join!(
        Box::pin(read_server_settings(api, &snapshot, member, MAX_SILENCE)),
        Box::pin(runner.rehearse_start(&snapshot, &request, &run_id)),
        Box::pin(check_image(
            (api, runner),
            (&snapshot, member),
            &image,
            &definitions,
            &run_id
        )),
    );
    Ok(Findings {
        snapshot,
        member,
        pod,
        image,
        refusal,
        definitions,
        has_read_logs,
        gaps_of_logs,
        unseen,
        doubts,
        settings,
        start,
        checked,
        reads: None,
    })
}

/// Returns the definitions with the statements, and whether any of those is an application's. Adds a
/// sentence to `unseen` for each kind that is left out.
async fn collect_sql(
    api: &Api,
    (snapshot, member): (&Snapshot, Ordinal),
    statements: SlowLogSummary,
    unseen: &mut Vec<String>,
) -> Result<(Definitions, bool), Failure> {
    let mut definitions = (read_definitions(api, &PodRef::for_member(snapshot, member)).await)
        .map_err(|failure| {
            Failure::unobserved(format!(
                "the definitions cannot be read: {}",
                Why::from(failure)
            ))
        })?;
    unseen.extend(
        limited_account(snapshot)
            .map(|user| format!("Accounts, and all that {user} may not read.")),
    );
    let statements = statements.into_ranking();
    let has_seen_application = statements
        .iter()
        .any(|statement| definitions.is_of_application(statement));
    let untried_count = definitions.add_statements(statements);
    if untried_count > 0 {
        unseen.push(format!(
            "Statements of more than 64 KiB, or beyond 10,000 distinct ones: {untried_count}."
        ));
    }
    Ok((definitions, has_seen_application))
}

async fn try_backup(
    cluster: &ClusterHandle<'_>,
    backup: &AccessibleBackup,
    helper_args: &HelperPodArgs,
    findings: &Findings,
    printer: &mut Printer,
) -> Result<ComparedReads, Failure> {
    let tried = &findings.definitions.tried;
    let comparing =
        async |server: &TemporaryServer, _: &BackupDescription, printer: &mut Printer| {
            let comparing = compare_reads(server, tried, findings.snapshot.taken_at, |step| {
                printer.print_progress(step);
            });
            Box::pin(comparing)
                .await
                .map_err(|why| Failure::other(why.to_string()))
        };
    let restore = TemporaryServerRestore {
        backup,
        should_start_server: true,
        default_database: findings.definitions.only_database(),
        successor_image: Some(&findings.image),
        validate_description: &|_| Ok(()),
    };
    let (_, _, reads) = restore
        .run(cluster, helper_args, printer, comparing)
        .await?;
    Ok(reads)
}
