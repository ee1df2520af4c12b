//! What follows an operation that is done or reverted: the work on things outside the cluster.

use std::path::Path;

use api::Api;
use execute::lease::end_permanent_pauses;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::passwords::CredentialRole;
use observe::ObserveOptions;
use plan::lifecycle::journal::Operation;

use super::context::OperationContext;
use crate::common::backup::errant::save_errant_to_file;
use crate::common::monitor::refresh_monitoring;
use crate::common::stored_logins::StoredLogins;
use plan::lifecycle::journal::Journal;

/// Returns the remarks for the operation's result.
pub(super) async fn finish_completed(
    context: &mut OperationContext<'_>,
    api: &Api,
    journal: &Journal,
    operation: &Operation,
    snapshot: &mut Snapshot,
) -> Vec<String> {
    let (goal, mut remarks) = (operation.goal, Vec::new());
    if journal.suspended_operation.is_some() {
        remarks.push(format!(
            "A restore is unfinished, and tables may be incomplete or reject clients: run \
             `operation resume {}` now.",
            snapshot.target.name
        ));
    }
    if operation.is_aborting && goal.stops_cluster() {
        let reopened = Box::pin(end_permanent_pauses(api, snapshot)).await;
        for remark in reopened.unwrap_or_else(|why| vec![why.message]) {
            context.printer.print_progress(&remark);
        }
    }
    remarks.extend(Box::pin(super::schedules::refresh(context, api, goal, snapshot)).await);
    let log_gaps = super::schedules::log_gap_remarks(context, api, goal, snapshot);
    remarks.extend(Box::pin(log_gaps).await);
    if goal.kind().affects_schedules {
        let options =
            observe::ObserveOptions::new(context.global.pod_timeout, context.process.clock);
        let refreshing = refresh_monitoring(api, snapshot, options, context.process.pace.check);
        let remark = Box::pin(refreshing).await;
        remarks.extend(remark.map(|it| context.flags.add_to_quoted_commands(&it)));
    }
    if goal.kind().may_change_accounts {
        let mut logins = StoredLogins::check(api, snapshot).await;
        // `restore` itself then admits the application of mariadb-operator.
        if snapshot.operator().is_some() && goal.restores_backup() {
            let credentials = &mut logins.checked.credentials;
            credentials.retain(|checked| checked.credential.role != CredentialRole::Application);
        }
        remarks.extend(Box::pin(logins.renew_and_describe(&context.flags)).await);
    }
    remarks.extend(Box::pin(super::manifest::manifest_remarks(api, operation, snapshot)).await);

    if let Some(switchover) = operation.task.as_switchover()
        && switchover.has_old_primary_diverged(snapshot)
        && !operation.is_aborting
    {
        let primaries = (switchover.from, switchover.to);
        let saving = save_errant_transactions(context.observe_options, api, snapshot, primaries);
        remarks.push(Box::pin(saving).await);
    }
    remarks
}

/// Saves the transactions that only the old primary has after a failover, and returns a note for
/// the user. An error is only reported in that note, because the failover itself has succeeded.
async fn save_errant_transactions(
    observe_options: ObserveOptions,
    api: &Api,
    snapshot: &mut Snapshot,
    old_and_new_primary: (Ordinal, Ordinal),
) -> String {
    let pod = snapshot.pod_name(old_and_new_primary.0);
    let file = format!(
        "{pod}-errant-{}.sql",
        observe_options.clock.now().strftime("%Y%m%dT%H%M%SZ")
    );

    match save_errant_to_file(
        api,
        snapshot,
        observe_options,
        old_and_new_primary,
        Path::new(&file),
    )
    .await
    {
        Ok(saved) => saved.summary(),
        Err(failure) => format!(
            "Run `kubectl mariadb backup errant {pod} --to {file}` before the rebuild: {}.",
            failure.message
        ),
    }
}
