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
use crate::model::names::Target;
use crate::observe::observe_cluster;
use crate::output::operation::{OperationOutput, OperationReport};
use crate::process::run_until_interrupted;

/// Continues a completed restore with `password reset`, if that is safe, and adds the outcome to its
/// report. Does nothing after another task.
pub async fn admit_application(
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
    let created = job
        .map(|it| it.accounts_to_create.clone())
        .unwrap_or_default();
    let flags = context.flags.clone();
    let line = |command| flags.format_command(&command, &target.namespace);
    let check = line(NextCommand::plugin(&format!(
        "password check {}",
        target.name
    )));

    let reading = async {
        let snapshot = observe_cluster(api, target, context.observe_options).await?;
        Ok((read_settable_credentials(api, &snapshot).await, snapshot))
    };
    let (credentials, snapshot) =
        match run_until_interrupted(context.process.signals, Box::pin(reading)).await {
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
            judge_restored_login(checked, &created),
        ) else {
            continue;
        };
        let origin = &checked.credential.origin;
        if login == RestoredLogin::Rejected {
            report.message += &format!(" But {user} cannot log in with the password of {origin}.");
            report.next_commands.push(check.clone());
            continue;
        }

        context.printer.print_progress(&format!(
            "the data is restored; next, {user} gets the password of {origin}"
        ));
        let outcome = Box::pin(reset_password(context, api, target, user)).await;
        let is_set = outcome.as_ref().is_ok_and(OperationOutput::is_completed);
        match outcome {
            Ok(OperationOutput::Ended(reset)) => {
                report
                    .notes
                    .push(format!("Password reset: {}", reset.message));
                report.notes.extend(reset.notes);
                report.next_commands.extend(reset.next_commands);
                report.gitops = reset.gitops.or(report.gitops.take());
            }
            Ok(_) => report
                .notes
                .push("The password reset was refused.".to_owned()),
            Err(why) => report
                .notes
                .push(format!("The password reset failed: {}.", why.message)),
        }
        if !is_set {
            report.message += &format!(" But {user} may not have the password of {origin}.");
            let reset = line(reset_command(&snapshot, user));
            if !report.next_commands.contains(&reset) {
                report.next_commands.push(reset);
            }
        }
    }
}

async fn reset_password(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    user: &str,
) -> Result<OperationOutput, Failure> {
    let planning = plan_change(context, api, target, PasswordMode::Reset, Some(user));
    let change = run_until_interrupted(context.process.signals, Box::pin(planning)).await?;
    if !change.keeps_pods() {
        return Err(Failure::other("a server would have to restart for it"));
    }
    let intent = Intent::ChangePasswords(Box::new(change));
    Box::pin(begin_operation(context, api, target, &intent, false)).await
}
