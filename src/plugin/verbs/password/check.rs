//! The `password check` command.

use api::Api;
use api::connection::connect;
use api::process::run_async;
use api::secret::with_password_from_secret;
use diagnose::servers::version::unsupported::ensure_is_supported;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure};
use model::names::Target;
use model::passwords::CheckedCredentials;
use observe::ObserveOptions;
use observe::passwords::check_stored_logins;

use super::args::PasswordCheckArgs;
use super::screen::PasswordCheckReport;
use crate::common::cluster::select_target_to_change;
use crate::common::context::CommandContext;
use crate::output::command_line::InheritedFlags;

pub fn run_password_check(
    args: &PasswordCheckArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let connection = (&global.connection).into();
        let api = connect(&connection, &process.env, process.home.as_deref()).await?;
        let api = with_password_from_secret(api, global.password_from.as_ref(), false).await?;
        let target =
            select_target_to_change(&api, args.target.as_ref(), false, process.terminal).await?;

        let options = ObserveOptions::new(global.pod_timeout, process.clock);
        let (snapshot, checked) = Box::pin(check_cluster(&api, &target, options)).await?;
        let flags = InheritedFlags::of(global, false);
        Ok(PasswordCheckReport::new(&snapshot, &checked, &flags))
    };

    let report = run_async(process.signals, Box::pin(work))?;
    Ok(printer.print_result(&report))
}

/// An ordinary observation may log in as the application, so it is made only where an administrator
/// can log in. It finds the StatefulSets that only the servers know to belong to the cluster.
async fn check_cluster(
    api: &Api,
    target: &Target,
    options: ObserveOptions,
) -> Result<(Snapshot, CheckedCredentials), Failure> {
    let snapshot = observe::observe_cluster(api, target, options.with_exec(false)).await?;
    ensure_is_supported(&snapshot)?;
    let checked = check_stored_logins(api, &snapshot, options.pod_timeout).await;

    let mut logins = checked
        .credentials
        .iter()
        .flat_map(|it| it.members.values());
    if logins.any(|it| it.accounts.as_result().is_ok()) {
        let whole = observe::observe_cluster(api, target, options).await?;
        if whole.members.len() > snapshot.members.len() {
            let checked = check_stored_logins(api, &whole, options.pod_timeout).await;
            return Ok((whole, checked));
        }
    }
    Ok((snapshot, checked))
}
