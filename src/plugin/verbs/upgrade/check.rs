//! `upgrade --check`: asks the new version, and changes nothing.

pub mod screen;

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use api::process::{Process, run_async, run_until_interrupted, with_time_limit};
use api::{Api, PodRef};
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::manifests::helper::rehearsal::RehearsalRequest;
use diagnose::servers::limited_account::limited_account;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use execute::helper::HelperRunner;
use execute::upgrade_check::{CheckedImage, check_image};
use model::cluster::member_lookup::member_pod;
use model::cluster::settings::ServerSettings;
use model::cluster::slow_log::SlowLogSummary;
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::Definitions;
use model::cluster::upgrade_check::statement_file::add_statement_file;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure};
use observe::inspect::definitions::read_definitions;
use observe::inspect::slow_log::read_slow_log;
use observe::next_start::read_server_settings;
use plan::lifecycle::rehearsal::RehearsalReport;

use self::screen::UpgradeCheck;
use super::UpgradeArgs;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::context::CommandContext;
use crate::output::command_line::InheritedFlags;
use crate::output::progress::with_spinner;

const MAX_FILE_BYTES: u64 = 256 << 20;
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// What was asked, and what was answered.
struct Findings<'a> {
    request: RehearsalRequest<'a>,
    definitions: Definitions,
    /// A sentence for each kind of SQL that could not be collected.
    unseen: Vec<String>,
    settings: Fact<ServerSettings>,
    start: RehearsalReport,
    checked: Result<CheckedImage, Why>,
}

pub fn run_check(args: &UpgradeArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let (image, change) = (
        args.image.as_deref().unwrap_or_default(),
        &args.cluster_change,
    );
    let mut statements = SlowLogSummary::new(0);
    if let Some(path) = &args.statements {
        read_statement_file(path, &mut statements)?;
    }

    let work = async {
        let finding = ClusterHandle::find(global, change.target.as_ref(), None, process);
        let cluster = run_until_interrupted(process.signals, Box::pin(finding)).await?;
        let api = &cluster
            .api
            .clone()
            .with_change_logging(change.write.show_requests);
        let runner = HelperRunner::new(
            api,
            &cluster.target.namespace,
            process.clock,
            process.pace.check,
        )
        .with_removal_wait_skipped(true);
        let checking = async {
            let snapshot = cluster.observe(global.pod_timeout).await?;
            let asking = ask_new_version((api, &runner, process), &snapshot, image, statements);
            let findings = Box::pin(asking).await?;
            Ok(UpgradeCheck::new(
                &snapshot,
                findings,
                &InheritedFlags::of(global, false),
            ))
        };
        let checking = with_spinner(
            process.terminal,
            "asking the new version",
            Box::pin(checking),
        );
        let checking = with_time_limit(change.write.timeout, "nothing was changed", checking);
        let result = run_until_interrupted(process.signals, checking).await;
        // A Job that cannot be deleted ends by itself.
        let removing = async { Ok(runner.remove_all_jobs().await) };
        run_until_interrupted(process.signals, removing).await.ok();
        result
    };
    let report = run_async(false, Box::pin(work))?;
    Ok(printer.print_result(&report))
}

fn read_statement_file(path: &Path, statements: &mut SlowLogSummary) -> Result<(), Failure> {
    let unusable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("{} cannot be read: {why}", path.display()))
    };
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| unusable(&error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(unusable(&"it has more than 256 MiB").with_hint("name a part of it"));
    }
    if bytes.iter().take(64).any(|it| *it == 0) {
        return Err(unusable(&"it is compressed, or no text in UTF-8"));
    }
    add_statement_file(&String::from_utf8_lossy(&bytes), statements)
        .map_err(|error| unusable(&format!("line {}: {}", error.line, error.message)))
}

async fn ask_new_version<'a>(
    (api, runner, process): (&Api, &HelperRunner<'_>, &Process),
    snapshot: &'a Snapshot,
    image: &'a str,
    mut statements: SlowLogSummary,
) -> Result<Findings<'a>, Failure> {
    ensure_exec_is_permitted(snapshot)?;
    let member = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)?.ordinal;
    let request = RehearsalRequest {
        ordinal: member,
        pod: member_pod(snapshot, member)
            .ok_or_else(|| Failure::unobserved("the server has no pod"))?,
        new_image: Some(image),
        new_options: &[],
        checks_passwords: false,
    };
    let mut definitions = (read_definitions(api, &PodRef::for_member(snapshot, member)).await)
        .map_err(|why| Failure::unobserved(format!("the definitions cannot be read: {why}")))?;

    let mut unseen = Vec::from_iter(
        limited_account(snapshot)
            .map(|user| format!("Accounts, and all that {user} may not read.")),
    );
    for (member, _) in snapshot.servers_by_member() {
        let pod = PodRef::for_member(snapshot, member);
        let gap = match read_slow_log(api, &pod, 0, MAX_SILENCE, &mut statements).await {
            Err(why) => format!("The slow log of {}: {why}.", pod.name),
            Ok(log) if !log.is_on || !log.uses_file => {
                "New statements: the slow log is off.".to_owned()
            }
            Ok(log) if log.threshold_seconds > 0.0 => {
                format!(
                    "Statements of less than {} s, which the slow log lacks.",
                    log.threshold_seconds
                )
            }
            Ok(_) => continue,
        };
        if !unseen.contains(&gap) {
            unseen.push(gap);
        }
    }
    let long_count = definitions.add_statements(statements.into_ranking());
    unseen
        .extend((long_count > 0).then(|| format!("Statements of more than 4 KiB: {long_count}.")));

    let run_id = process.session();
    let (settings, start, checked) = tokio::join!(
        read_server_settings(api, snapshot, member, MAX_SILENCE),
        runner.rehearse_start(snapshot, &request, &run_id),
        check_image(
            (api, runner),
            (snapshot, member),
            image,
            &definitions,
            &run_id
        ),
    );
    Ok(Findings {
        request,
        definitions,
        unseen,
        settings,
        start,
        checked,
    })
}
