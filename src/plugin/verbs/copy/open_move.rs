//! The record of a move that has not switched yet, and what `operation resume` and `abort` do with it.

use std::collections::{BTreeMap, BTreeSet};

use api::Api;
use diagnose::copy::is_closed_by_move;
use diagnose::operation::goal::Goal;
use execute::catch_up::{end_earlier_catch_up, reset_position, set_log_format};
use execute::lease::{Lease, end_permanent_pauses};
use execute::operation::journal::{JournalHandle, record_open_move};
use model::backup::BackupDescription;
use model::cluster::journal_summary::{EarlierDatabase, MoveSide, OpenMove};
use model::failure::{Exit, Failure};
use model::names::Target;
use observe::copy::ComparedServer;
use plan::engine::decision::Note;
use plan::operations::restore::choose_restore_server;
use sql::quote::{quote_name, quote_string};

use super::args::CopyArgs;
use super::clients::find_clients;
use super::screen::move_plan::plan_of_abort;
use super::{CopyRun, Side, copy, unread};
use crate::common::backup::cluster::ClusterHandle;
use crate::common::confirm::ensure_confirmed;
use crate::common::operation::context::{OperationContext, present_plan};
use crate::common::operation::resume::{Resumption, resume_operation};
use crate::flags::write::DryRun;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::{OperationOutput, OperationReport};

fn side_of(cluster: &ClusterHandle<'_>) -> MoveSide {
    MoveSide {
        workload_uid: cluster.stateful_set.uid.clone(),
        namespace: cluster.target.namespace.clone(),
        name: cluster.target.name.clone(),
    }
}

/// Refuses a move whose source or target has a part in another one.
pub(super) fn ensure_no_other_move(source: &Side<'_>, target: &Side<'_>) -> Result<(), Failure> {
    // An installation that was made anew under its name takes the place of the former.
    let names = [source, target].map(|it| side_of(&it.cluster).to_string());
    let mut moves = [source, target]
        .into_iter()
        .filter_map(|it| Some((it, it.snapshot.open_move()?)));
    let other = moves.find(|(_, it)| [&it.source, &it.target].map(ToString::to_string) != names);
    other.map_or(Ok(()), |(side, open)| {
        let Target { namespace, name } = &side.cluster.target;
        let message = format!(
            "the move of {} to {} is unfinished",
            open.source, open.target
        );
        Err(Failure::refused(message).with_hint(format!(
            "end it with `kubectl mariadb operation abort {name} -n {namespace}`"
        )))
    })
}

/// A source that a move has closed allows only the end of that move, and no other source allows that alone.
pub(super) fn ensure_fits_source(run: &CopyRun<'_>, is_closed: bool) -> Result<(), Failure> {
    let (source, messages) = (&run.source.snapshot, &run.messages);
    let is_to_this_target = source.outgoing_move().is_some_and(|open| {
        open.is_final && open.target.workload_uid == run.target.cluster.stateful_set.uid
    });
    if is_closed && !is_to_this_target {
        Err(messages.has_moved_elsewhere())
    } else if is_closed && !run.args.is_final {
        Err(messages.nothing_to_catch_up())
    } else if !is_closed && run.args.only_ends_move {
        Err(messages.source_is_open_again())
    } else {
        Ok(())
    }
}

/// The record for this command. It keeps what earlier ones have added to the target.
pub(super) fn new_open_move(run: &CopyRun<'_>) -> OpenMove {
    let sides = [&run.source, &run.target].map(|it| side_of(&it.cluster));
    let other_namespace =
        (sides[0].namespace != sides[1].namespace).then_some(&*sides[0].namespace);
    let arguments = run.args.lasting_arguments(other_namespace);
    let [source, target_side] = sides;
    let mut open = OpenMove {
        source,
        target: target_side,
        source_context: run.args.source_context.clone(),
        arguments,
        is_final: run.args.is_final,
        started_at: run.target.snapshot.taken_at,
        level: None,
        databases: BTreeMap::new(),
        accounts: BTreeSet::new(),
        earlier_log_format: None,
        is_complete: false,
    };
    if let Some(earlier) = run.target.snapshot.open_move().cloned() {
        (open.started_at, open.level) = (earlier.started_at, earlier.level);
        (open.databases, open.accounts) = (earlier.databases, earlier.accounts);
        open.earlier_log_format = earlier.earlier_log_format;
    }
    if let Some(plan) = run
        .catch_up
        .as_ref()
        .filter(|plan| plan.log_format != "ROW")
    {
        open.earlier_log_format = Some(plan.log_format.clone());
    }

    open
}

/// Adds what the load of `expected` will add to the target, or replace there.
pub(super) async fn note_load(
    open: &mut OpenMove,
    expected: &BackupDescription,
    target: &mut ComparedServer,
) -> Result<(), Failure> {
    let collations = target.read_collations().await.map_err(unread)?;
    for database in &expected.contents.databases {
        if open.databases.contains_key(&database.name) {
            continue;
        }
        let earlier = match collations.get(&database.name).cloned() {
            None => EarlierDatabase::Absent,
            Some(collation) => {
                let definitions = target
                    .read_definitions(std::slice::from_ref(database))
                    .await;
                // The first is that of the database itself.
                match definitions.map_err(unread)?.len() {
                    1 => EarlierDatabase::Empty { collation },
                    _ => EarlierDatabase::Used,
                }
            }
        };
        open.databases.insert(database.name.clone(), earlier);
    }
    let existing = target.read_accounts().await.map_err(unread)?;
    let existing = BTreeSet::from_iter(existing.keys().map(ToString::to_string));
    let added = expected
        .accounts
        .iter()
        .filter(|it| !existing.contains(*it));
    open.accounts.extend(added.cloned());
    Ok(())
}

/// Stores the record in both journals, or removes it.
pub(super) async fn store_open_move(
    run: &CopyRun<'_>,
    open: Option<&OpenMove>,
) -> Result<(), Failure> {
    tokio::try_join!(
        store_in(&run.source.cluster, open),
        store_in(&run.target.cluster, open)
    )
    .map(drop)
}

async fn store_in(cluster: &ClusterHandle<'_>, open: Option<&OpenMove>) -> Result<(), Failure> {
    let stored = record_open_move(&cluster.api, &cluster.target, &cluster.stateful_set, open).await;
    stored.map_err(|why| {
        unread(why).with_detail(&format!(
            "the journal of {} was not written",
            cluster.target.name
        ))
    })
}

/// Continues or aborts the cluster's move, unless `output` is of another operation than its load.
pub async fn continue_move(
    context: &mut OperationContext<'_>,
    api: &Api,
    named: &Target,
    output: OperationOutput,
    should_abort: bool,
) -> Result<OperationOutput, Failure> {
    let OperationOutput::Ended(report) = &output else {
        return Ok(output);
    };
    let has_ended = |goal: Goal| {
        report.command_name == goal.command_name() && matches!(&*report.outcome, "done" | "aborted")
    };
    let (was_load, was_stop) = (has_ended(Goal::LogicalRestore), has_ended(Goal::Stop));
    if !was_load && !was_stop && report.outcome != "nothingToDo" {
        return Ok(output);
    }
    let (process, holder) = (context.process, context.own_lock_identity.clone());
    let handle =
        JournalHandle::read(api, named, holder, process.clock, process.pace.patience).await?;
    let Some(open) = handle.journal.open_move.clone() else {
        return Ok(output);
    };
    let own = ClusterHandle::new(api.clone(), named.clone(), process).await?;
    let is_target = own.stateful_set.uid == open.target.workload_uid;
    if (was_load && !is_target) || (was_stop && (is_target || !open.is_complete)) {
        return Ok(output);
    }
    if was_load {
        context.printer.end_checklist(true);
        for text in [&report.message].into_iter().chain(&report.notes) {
            context.printer.print_progress(text);
        }
    }

    let args = CopyArgs::of_open_move(&open, context.change_flags)?;
    let target = Target {
        namespace: open.target.namespace.clone(),
        name: open.target.name.clone(),
    };
    let reaches_target = is_target || open.source_context.is_none();
    if should_abort || was_stop {
        let found = ClusterHandle::new(api.clone(), target, process).await.ok();
        let found =
            found.filter(|it| reaches_target && it.stateful_set.uid == open.target.workload_uid);
        if was_stop {
            for cluster in found.iter().chain([&own]) {
                store_in(cluster, None).await?;
            }
            return Ok(output);
        }
        return Box::pin(abort_move(context, &own, found, &open, &args)).await;
    }
    if !reaches_target {
        let message = format!(
            "{} is moving to {} in another context",
            open.source, open.target
        );
        return Err(Failure::refused(message).with_hint("resume it there"));
    }
    if open.is_complete {
        let target = ClusterHandle::new(api.clone(), target.clone(), process).await?;
        if let Some(output) = Box::pin(resume_stop(context, &args, &target)).await? {
            return Ok(output);
        }
    }
    context.is_resuming = false;
    Box::pin(copy(&args, context, api, &target)).await
}

/// Ends a complete move that was killed during the stop of its source, or after it.
async fn resume_stop(
    context: &mut OperationContext<'_>,
    args: &CopyArgs,
    target: &ClusterHandle<'_>,
) -> Result<Option<OperationOutput>, Failure> {
    let line = args.source_line(context.global);
    let source = ClusterHandle::find(&line, Some(&args.source), None, context.process).await?;
    let snapshot = source.observe(line.pod_timeout).await?;
    let journal = snapshot.objects.journal_summary.known();
    let unfinished = journal.and_then(|it| it.unfinished_operation.as_ref());
    let output = match unfinished {
        Some(operation) if operation.name == Goal::Stop.command_name() => {
            context.flags = InheritedFlags::of(&line, false);
            resume_operation(context, &source.api, &source.target, Resumption::default()).await?
        }
        None if snapshot.is_scaled_to_zero() => {
            let [old, new] = [&source, target].map(side_of);
            let message = format!("Moved {old} to {new}. {old} is stopped.");
            let report = OperationReport::new(&target.target, "copy", "done", Exit::Ok, message);
            OperationOutput::Ended(report)
        }
        _ => return Ok(None),
    };
    if matches!(&output, OperationOutput::Ended(report) if report.outcome == "done") {
        tokio::try_join!(store_in(&source, None), store_in(target, None))?;
    }
    Ok(Some(output))
}

/// `target` is `None` if it is gone or out of reach.
async fn abort_move(
    context: &mut OperationContext<'_>,
    own: &ClusterHandle<'_>,
    target: Option<ClusterHandle<'_>>,
    open: &OpenMove,
    args: &CopyArgs,
) -> Result<OperationOutput, Failure> {
    let (global, process) = (context.global, context.process);
    let finding = async {
        let source =
            ClusterHandle::find(&args.source_line(global), Some(&args.source), None, process)
                .await?;
        Side::observe(source, global).await
    };
    let source = Box::pin(finding).await.ok();
    let source = source.filter(|it| it.cluster.stateful_set.uid == open.source.workload_uid);
    let Some(target) = target else {
        let kept = format!(
            "{} is gone or out of reach, so nothing is removed there.",
            open.target
        );
        if let Some(plan) = confirm_abort(context, own, open, &kept).await? {
            return Ok(plan);
        }
        restore_log_format(source.as_ref(), open).await?;
        store_in(own, None).await?;
        return Ok(aborted(own, open, kept));
    };

    let target = Side::observe(target, global).await?;
    let member =
        choose_restore_server(&target.snapshot).map_err(|it| Failure::refused(it.summary))?;
    // This fails while the move is running.
    let _lease = Lease::reserve(&target.cluster.api, target.pod(member), false)
        .await
        .map_err(|it| Failure::refused(it.to_string()))?;
    let mut new = target.connect(member).await.map_err(unread)?;
    let accounts = new.read_accounts().await.map_err(unread)?;
    let users = BTreeSet::from_iter(
        accounts
            .keys()
            .filter(|it| !it.is_role())
            .map(|it| it.user.clone()),
    );
    let clients = find_clients(&target, &mut new, &users, global.pod_timeout).await?;
    let closed = source.as_ref().filter(|it| is_closed_by_move(&it.snapshot));
    if let Some(source) = closed
        && (source.snapshot.move_record().is_some() || !clients.clients.is_empty())
    {
        let Target { namespace, name } = &target.cluster.target;
        let message = format!(
            "clients may have written to {}, so the move cannot be aborted",
            open.target
        );
        return Err(Failure::refused(message).with_hint(format!(
            "`kubectl mariadb operation resume {name} -n {namespace}` ends it, and prints the way back"
        )));
    }
    let responds = |it: &Side<'_>| it.snapshot.servers().next().is_some();
    let why_kept = if !source.as_ref().is_some_and(responds) {
        Some(format!("{} is not seen in service", open.source))
    } else {
        (!clients.clients.is_empty())
            .then(|| format!("it is in use by {}", clients.names().join(", ")))
    };
    let mut fate = why_kept.as_ref().map_or_else(
        || describe_removal(open),
        |why| {
            format!(
                "{} keeps the copy, with its events disabled: {why}.",
                open.target
            )
        },
    );
    if open.is_complete {
        fate = format!("{} keeps its complete copy.", open.target);
    }
    if closed.is_some() {
        fate = format!("{} accepts writes again. {fate}", open.source);
    }
    if let Some(plan) = confirm_abort(context, own, open, &fate).await? {
        return Ok(plan);
    }
    if let Some(source) = closed {
        for remark in Box::pin(end_permanent_pauses(&source.cluster.api, &source.snapshot)).await {
            context.printer.print_progress(&remark);
        }
    }

    let removing = async {
        let mut new = target.connect(member).await?;
        end_earlier_catch_up(&mut new.0).await?;
        reset_position(&mut new.0, None).await?;
        if why_kept.is_some() {
            return Ok(());
        }
        new.0.execute("SET SESSION foreign_key_checks = 0").await?;
        for (name, earlier) in &open.databases {
            let name = quote_name(name);
            let statement = match earlier {
                EarlierDatabase::Absent => format!("DROP DATABASE IF EXISTS {name}"),
                EarlierDatabase::Empty { collation } => {
                    format!(
                        "CREATE OR REPLACE DATABASE {name} COLLATE {}",
                        quote_string(collation)
                    )
                }
                EarlierDatabase::Used => continue,
            };
            new.0.execute(&statement).await?;
        }
        for account in accounts
            .keys()
            .filter(|it| open.accounts.contains(&it.to_string()))
        {
            new.drop_account(account).await?;
        }
        Ok(())
    };
    removing.await.map_err(unread)?;
    restore_log_format(source.as_ref(), open).await?;
    for side in source.iter().chain([&target]) {
        store_in(&side.cluster, None).await?;
    }
    Ok(aborted(own, open, fate))
}

/// A source that is down has lost the setting of the move anyway.
pub(super) async fn restore_log_format(
    source: Option<&Side<'_>>,
    open: &OpenMove,
) -> Result<(), Failure> {
    let Some((source, format)) = source.zip(open.earlier_log_format.as_ref()) else {
        return Ok(());
    };
    // A replica has a format of its own.
    let servers = source.snapshot.servers_by_member();
    for (member, _) in servers.filter(|(_, server)| !server.read_only) {
        let mut server = source.connect(member).await.map_err(unread)?;
        set_log_format(&mut server.0, format)
            .await
            .map_err(unread)?;
    }
    Ok(())
}

fn describe_removal(open: &OpenMove) -> String {
    let (mut removed, mut kept) = (Vec::new(), Vec::new());
    for (name, earlier) in &open.databases {
        match earlier {
            EarlierDatabase::Absent => removed.push(format!("the database {name}")),
            EarlierDatabase::Empty { .. } => removed.push(format!("the contents of {name}")),
            EarlierDatabase::Used => kept.push(name.as_str()),
        }
    }
    removed.extend(open.accounts.iter().map(|it| format!("the account {it}")));
    let removal = (!removed.is_empty())
        .then(|| format!("REMOVED from {}: {}.", open.target, removed.join(", ")));
    let rest = (!kept.is_empty()).then(|| {
        format!(
            "{} had tables before, and stays as it is; if the move has replaced them, it has named the file that has them.",
            kept.join(", ")
        )
    });
    Vec::from_iter(removal.into_iter().chain(rest)).join(" ")
}

/// Returns the plan if it is only to be shown.
async fn confirm_abort(
    context: &mut OperationContext<'_>,
    own: &ClusterHandle<'_>,
    open: &OpenMove,
    fate: &str,
) -> Result<Option<OperationOutput>, Failure> {
    let plan = plan_of_abort(&own.target, open, Note::data(fate));
    if context.change_flags.dry_run != DryRun::None {
        return Ok(Some(OperationOutput::Planned(plan)));
    }
    ensure_confirmed(present_plan(context, &plan, ("Abort the move?", None)).await?)?;
    Ok(None)
}

fn aborted(own: &ClusterHandle<'_>, open: &OpenMove, fate: String) -> OperationOutput {
    let message = format!("Aborted the move of {} to {}.", open.source, open.target);
    let report = OperationReport::new(&own.target, "copy", "aborted", Exit::Ok, message);
    OperationOutput::Ended(report.with_note(fate))
}
