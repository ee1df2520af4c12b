//! Lets the application log in after a restore into a cluster of mariadb-operator.

use crate::api::Api;
use crate::carry_out::passwords::read_settable_credentials;
use crate::commands::operation::context::OperationContext;
use crate::commands::operation::new_operation::begin_operation;
use crate::commands::operation::password::plan_change;
use crate::decide::finding::NextCommand;
use crate::decide::logins::reset_command;
use crate::decide::logins::restored::{RestoredLogin, judge_restored_login};
use crate::decide::operation::lifecycle::intent::Intent;
use crate::decide::operation::lifecycle::task::Task;
use crate::decide::operation::password::begin::PasswordMode;
use crate::failure::Failure;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::credentials::CheckedCredential;
use crate::model::credentials::account::ServerAccount;
use crate::model::names::Target;
use crate::observe::observe_cluster;
use crate::output::operation::{OperationOutput, OperationReport};
use crate::process::run_until_interrupted;

async fn read_credentials(
    context: &OperationContext<'_>,
    api: &Api,
    target: &Target,
) -> Result<(Vec<CheckedCredential>, Snapshot), Failure> {
    let reading = async {
        let snapshot = observe_cluster(api, target, context.observe_options).await?;
        Ok((read_settable_credentials(api, &snapshot).await, snapshot))
    };
    run_until_interrupted(context.process.signals, Box::pin(reading)).await
}

/// Continues a completed restore with `password reset`, if that is safe, and adds the outcome to its
/// report. Does nothing after another task.
pub async fn admit_application(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    mut output: OperationOutput,
) -> OperationOutput {
    if let (Some(task), OperationOutput::Ended(report)) =
        (context.last_task_with_operator.take(), &mut output)
        && report.outcome == "done"
    {
        correct_logins(context, api, target, &task, report).await;
    }
    output
}

async fn correct_logins(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    task: &Task,
    report: &mut OperationReport,
) {
    let job = match task {
        Task::StagedRestore(it) => Some(&it.job),
        Task::InPlaceRestore(it) => it.job.as_ref(),
        Task::PhysicalRestore(_) => None,
        _ => return,
    };
    let is_created = |account: &ServerAccount| {
        let mut created = job.iter().flat_map(|it| &it.accounts_to_create);
        matches!(task, Task::PhysicalRestore(it) if it.absent_users.contains(&account.user))
            || created.any(|it| it.user == account.user && it.host == account.host)
    };
    let flags = context.flags.clone();
    let line = |command| flags.format_command(&command, &target.namespace);
    let check = line(NextCommand::plugin(&format!(
        "password check {}",
        target.name
    )));

    let (credentials, snapshot) = match read_credentials(context, api, target).await {
        Ok(read) => read,
        Err(why) => {
            report.notes.push(format!(
                "The application's login was not checked: {}.",
                why.message
            ));
            report.next_commands.push(check);
            return;
        }
    };

    for checked in &credentials {
        let (Some(user), Some(login)) = (
            checked.credential.user.known(),
            judge_restored_login(checked, is_created),
        ) else {
            continue;
        };
        let mut commands = Vec::new();
        let outcome = Box::pin(reset_password(context, api, target, user, &login)).await;
        let is_set = matches!(&outcome, Ok(Some(it)) if it.is_completed());
        match outcome {
            Ok(None) => {}
            Ok(Some(OperationOutput::Ended(reset))) => {
                report
                    .notes
                    .push(format!("Password reset: {}", reset.message));
                report.notes.extend(reset.notes);
                commands = reset.next_commands;
                report.gitops = reset.gitops.or(report.gitops.take());
            }
            Ok(Some(_)) => report
                .notes
                .push("The password reset was refused.".to_owned()),
            Err(why) => report
                .notes
                .push(format!("The password reset failed: {}.", why.message)),
        }
        if !is_set {
            let verb = if login == RestoredLogin::Rejected {
                "does"
            } else {
                "may"
            };
            report.message += &format!(
                " But {user} {verb} not have the password of {}.",
                checked.credential.origin
            );
            let reset = line(reset_command(&snapshot, user));
            commands.extend(Some(reset).filter(|it| !commands.contains(it)));
        }
        // The restore's own commands take it back.
        report.next_commands.splice(..0, commands);
    }
}

/// `None` if the reset is left to the user.
async fn reset_password(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    user: &str,
    login: &RestoredLogin,
) -> Result<Option<OperationOutput>, Failure> {
    if context.interrupt_count.get() > 0 {
        return Ok(None);
    }
    let planning = plan_change(context, api, target, PasswordMode::Reset, Some(user));
    let change = run_until_interrupted(context.process.signals, Box::pin(planning)).await?;
    if !change.keeps_pods() || *login == RestoredLogin::Rejected && !change.only_adds_passwords() {
        return Ok(None);
    }

    context.printer.print_progress(&format!(
        "the data is restored; next, {user} gets its declared password"
    ));
    let intent = Intent::ChangePasswords(Box::new(change));
    Box::pin(begin_operation(context, api, target, &intent, false))
        .await
        .map(Some)
}
