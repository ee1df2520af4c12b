//! Lets the application log in after a restore into a cluster of mariadb-operator.

use api::Api;
use api::process::run_until_interrupted;
use diagnose::passwords::reset_command;
use diagnose::passwords::restored::{RestoredLogin, judge_restored_login};
use diagnose::report::command::Verb;
use execute::passwords::read_settable_credentials;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure};
use model::names::Target;
use model::passwords::CheckedCredential;
use model::passwords::account::ServerAccount;
use observe::observe_cluster;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::task::Task;
use plan::operations::passwords::begin::PasswordMode;

use crate::common::operation::context::OperationContext;
use crate::common::operation::new_operation::begin_operation;
use crate::output::arrow::Arrow;
use crate::output::operation::{OperationOutput, OperationReport};
use crate::verbs::password::change::plan_change;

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
    let check = line(Verb::CheckPasswords.command(&target.name));

    let unchecked = |why: &str| {
        format!(
            " But the application's login was not checked: {}.",
            why.trim_end_matches('.')
        )
    };

    let (credentials, snapshot) = match read_credentials(context, api, target).await {
        Ok(read) => read,
        Err(why) => {
            report.message += &unchecked(&why.message);
            return report.next_commands.insert(0, check);
        }
    };

    let mut commands = Vec::new();
    for checked in &credentials {
        let Some(login) = judge_restored_login(checked, is_created) else {
            continue;
        };
        let origin = &checked.credential.origin;
        let (remark, command) = match (checked.credential.user.as_result(), &login) {
            (Err(why), _) | (_, RestoredLogin::Unchecked(why)) => {
                (unchecked(&why.to_string()), check.clone())
            }
            (Ok(user), RestoredLogin::Restricted(outcome)) => (
                format!(" But the login of {user} fails: {}.", outcome.description()),
                check.clone(),
            ),
            (Ok(user), RestoredLogin::UnconfirmedOn(members)) => (
                format!(
                    " But the login of {user} is not confirmed on {}.",
                    snapshot.pod_list(members)
                ),
                check.clone(),
            ),
            (Ok(user), _) => {
                let reset = Box::pin(reset_password(context, api, target, user, &login)).await;
                let is_set =
                    matches!(&reset, Ok(Some(it)) if it.is_completed() || it.had_nothing_to_do());
                commands.extend(add_reset_notes(report, reset));
                if is_set {
                    continue;
                }
                if login == RestoredLogin::Rejected {
                    (
                        format!(" But {user} cannot log in with the password of {origin}."),
                        check.clone(),
                    )
                } else {
                    (report.exit, report.exit_code) = (Exit::Unhealthy, Exit::Unhealthy.code());
                    (
                        format!(
                            " But {user} may reject the password of {origin}, or accept an earlier one."
                        ),
                        line(reset_command(&snapshot, user)),
                    )
                }
            }
        };
        report.message += &remark;
        commands.extend(Some(command).filter(|it| !commands.contains(it)));
    }
    // The restore's own commands take it back.
    report.next_commands.splice(..0, commands);
}

/// Returns the commands that the reset suggests.
fn add_reset_notes(
    report: &mut OperationReport,
    reset: Result<Option<OperationOutput>, Failure>,
) -> Vec<Arrow> {
    let (message, notes, commands, gitops) = match reset {
        Ok(Some(OperationOutput::Ended(it))) => (it.message, it.notes, it.next_commands, it.gitops),
        Ok(Some(OperationOutput::Refused(it))) => (
            format!("refused ({}): {}.", it.code, it.message),
            it.evidence,
            it.next_commands,
            it.gitops,
        ),
        Err(why) => (format!("{}.", why.message), Vec::new(), Vec::new(), None),
        Ok(_) => return Vec::new(),
    };
    report.notes.push(format!("Password reset: {message}"));
    report.notes.extend(notes);
    report.gitops = gitops.or(report.gitops.take());
    commands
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
    let planned = run_until_interrupted(context.process.signals, Box::pin(planning)).await;
    if *login == RestoredLogin::Rejected && !matches!(&planned, Ok(it) if it.only_adds_passwords())
    {
        return Ok(None);
    }
    let change = planned?;
    if !change.keeps_pods() {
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
