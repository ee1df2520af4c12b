//! `password check --client` and `password set`.

use std::time::Duration;

use api::objects::NamespaceScope;
use api::process::{Process, run_async, with_time_limit};
use api::{Api, PodRef};
use diagnose::client_access::check_named_client;
use diagnose::client_access::set_password::{SetPasswordObstacle, plan_set_password};
use diagnose::operation::lock::{Conflict, ensure_unlocked};
use diagnose::report::finding::Severity;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use diagnose::servers::version::unsupported::ensure_is_supported;
use diagnose::{MissingFacts, exit_code_of_unread};
use execute::operation::prepare::missing_information_failure;
use execute::passwords::client_account::change_accounts;
use model::client_access::settings::SettingField;
use model::client_access::{ClientFacts, ClientName};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use observe::ObserveOptions;
use observe::inspect::client_access::application::observe_client;
use observe::inspect::client_access::password_holders::find_password_holders;
use observe::inspect::client_access::survey::add_surveys;
use plan::inspect::doctor::Audit;

use super::args::PasswordSetArgs;
use crate::common::cluster::{connect_with_password, select_target_to_change};
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::prompt::Prompter;
use crate::verbs::doctor::screen::AuditReport;

/// How often the servers are read until all have replicated a change.
const READ_BACK_ATTEMPTS: u32 = 10;

const READ_BACK_INTERVAL: Duration = Duration::from_secs(1);

pub fn run_client_check(
    target: Option<&TargetName>,
    client: &ClientName,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let (api, mut snapshot) = observe_target(global, target, false, process).await?;
        let (namespace, options) = (
            snapshot.target.namespace.clone(),
            ObserveOptions::new(global.pod_timeout, process.clock),
        );
        let clusters = std::slice::from_mut(&mut snapshot);
        Box::pin(add_surveys(
            &api,
            NamespaceScope::Namespace(&namespace),
            clusters,
            options,
        ))
        .await;
        let facts = Box::pin(observe_client(&api, &snapshot, client, global.pod_timeout)).await?;
        Ok(build_report(global, &snapshot, &facts))
    };
    let report = run_async(process.signals, Box::pin(work))?;
    Ok(printer.print_result(&report))
}

pub fn run_password_set(
    args: &PasswordSetArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let mut prompter = Prompter::new(process);
    let work = Box::pin(set_password(global, args, process, &mut prompter, printer));
    let limit = if global.connection.explicit_timeout.is_some() {
        args.write.timeout
    } else {
        global.stall_timeout()
    };
    let work = with_time_limit(limit, "the password may have been set", work);
    let report = run_async(process.signals, work)?;
    // The report shows the faults that remain, but this command has done its part.
    Ok(printer.print_result(&report.with_exit(Exit::Ok)))
}

async fn set_password(
    global: &GlobalArgs,
    args: &PasswordSetArgs,
    process: &Process,
    prompter: &mut Prompter,
    printer: &mut Printer,
) -> Result<AuditReport, Failure> {
    let (api, snapshot) =
        observe_target(global, args.target.as_ref(), args.write.yes, process).await?;
    let read_client = || {
        Box::pin(observe_client(
            &api,
            &snapshot,
            &args.client,
            global.pod_timeout,
        ))
    };
    let hint = format!(
        "run `kubectl mariadb password check {} --client {client}`",
        snapshot.target.name,
        client = args.client
    );
    let facts = read_client().await?;
    let holders = match facts
        .settings
        .required()
        .and_then(|it| it.text(SettingField::User))
    {
        Ok(user) => Box::pin(find_password_holders(&api, &snapshot, user, None, &[]))
            .await
            .map_err(missing_information_failure)?,
        Err(_) => Vec::new(),
    };
    let changes = plan_set_password(&snapshot, &facts, &holders).map_err(|obstacle| {
        let kind = match obstacle {
            SetPasswordObstacle::Unknown(Why::Forbidden(_)) => FailureKind::Forbidden,
            SetPasswordObstacle::Unknown(_) => FailureKind::Unobserved,
            _ => FailureKind::Refused,
        };
        Failure::new(kind, format!("{obstacle}; nothing was changed")).with_hint(&hint)
    })?;
    let primary = writable_pod(&snapshot)?;

    for change in &changes {
        printer.print_progress(&format!(
            "plan for {}: {}",
            primary.name, change.description
        ));
    }
    if changes.is_empty() || args.write.dry_run != DryRun::None {
        printer.print_progress("nothing was changed");
        return Ok(build_report(global, &snapshot, &facts));
    }
    if !args.write.yes {
        ensure_confirmed(prompter.confirm("Change the account?", printer).await)?;
    }
    // After a switchover, the statement would be an errant transaction. A restore would undo it.
    let options = ObserveOptions::new(global.pod_timeout, process.clock);
    let current = Box::pin(observe::observe_with_journal(
        &api,
        &snapshot.target,
        options,
    ))
    .await?;
    ensure_unlocked(&current, Conflict::Running)?;
    if writable_pod(&current)? != primary {
        return Err(
            Failure::refused("the primary has changed; nothing was changed")
                .with_hint("run the command again"),
        );
    }

    let writer = api.clone().with_change_logging(args.write.show_requests);
    let changed = change_accounts(&writer, &primary, &changes).await;
    changed.map_err(|error| Failure::other(format!("{}: {error}", primary.name)))?;
    for _ in 0..READ_BACK_ATTEMPTS {
        let facts = read_client().await?;
        if plan_set_password(&snapshot, &facts, &holders).is_ok_and(|it| it.is_empty()) {
            printer.print_progress("the password is set");
            return Ok(build_report(global, &snapshot, &facts));
        }
        tokio::time::sleep(READ_BACK_INTERVAL).await;
    }
    let message = format!(
        "the password was set on {}, but not every server that the client reaches has it",
        primary.name
    );
    Err(Failure::new(FailureKind::TimedOut, message).with_hint(hint))
}

fn writable_pod(snapshot: &Snapshot) -> Result<PodRef, Failure> {
    let primary = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ChangesData)?;
    Ok(PodRef::for_member(snapshot, primary.ordinal))
}

async fn observe_target(
    global: &GlobalArgs,
    name: Option<&TargetName>,
    is_confirmed: bool,
    process: &Process,
) -> Result<(Api, Snapshot), Failure> {
    let api = connect_with_password(global, process, false).await?;
    let target = select_target_to_change(&api, name, is_confirmed, process.terminal).await?;
    let options = ObserveOptions::new(global.pod_timeout, process.clock);
    let snapshot = observe::observe_cluster(&api, &target, options).await?;
    ensure_is_supported(&snapshot)?;
    Ok((api, snapshot))
}

fn build_report(global: &GlobalArgs, snapshot: &Snapshot, facts: &ClientFacts) -> AuditReport {
    let audit = Audit {
        checks: check_named_client(snapshot, facts),
        missing: MissingFacts::default(),
    };
    let exit = if audit.findings().is_empty() {
        exit_code_of_unread(
            audit
                .checks
                .iter()
                .filter_map(|it| it.result.as_ref().err()),
        )
    } else {
        Exit::Unhealthy
    };
    let flags = InheritedFlags::of(global, false);
    AuditReport::new(
        &snapshot.target,
        snapshot.taken_at,
        &audit,
        Some(Severity::Error),
        &flags,
    )
    .with_exit(exit)
}
