//! The `pvc list` command.

pub mod screen;

use api::connection::connect;
use api::objects::NamespaceScope;
use api::process::{run_async, run_until_interrupted, with_time_limit};
use api::secret::with_password_from_secret;
use diagnose::manifests::helper::Helper;
use execute::helper::HelperRunner;
use execute::pvc::list;
use model::failure::{Exit, Failure};
use model::names::Target;
use observe::ObserveOptions;

use self::screen::VolumeList;
use super::args::PvcListArgs;
use crate::common::cluster::resolve_target;
use crate::common::context::CommandContext;
use crate::common::helper_consent::{ask_to_create_helpers, run_mode_from_dry_run};
use crate::output::helper_plan::render_helper_plan;
use crate::output::progress::WaitIndicator;
use crate::output::prompt::Prompter;

pub fn run_pvc_list(args: &PvcListArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let mut prompter = Prompter::new(process);
    let waiting = WaitIndicator::new(process.terminal, "reading volumes");
    let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);

    let mut confirm_helpers = async |target: &Target, planned: &[Helper]| {
        waiting.hide();
        printer.print_to_stderr(|out| render_helper_plan(target, planned, out));
        let consent = ask_to_create_helpers(&mut prompter, printer, args.write.yes).await;
        waiting.unhide();
        consent
    };

    let work = async {
        let api = Box::pin(connect(
            &(&global.connection).into(),
            &process.env,
            process.home.as_deref(),
        ))
        .await?;
        let api =
            with_password_from_secret(api, global.password_from.as_ref(), args.all_namespaces)
                .await?
                .with_change_logging(args.write.show_requests);

        let namespace = api.namespace().to_owned();
        let helpers = HelperRunner::new(&api, &namespace, process.clock, process.pace.check);
        let scope = if args.all_namespaces {
            NamespaceScope::AllNamespaces
        } else {
            NamespaceScope::Namespace(&namespace)
        };
        let cluster = match &args.target {
            Some(named) => Some(Box::pin(resolve_target(&api, named)).await?),
            None => None,
        };
        let lister = list::VolumeLister {
            api: &api,
            scope,
            cluster_filter: cluster.as_ref(),
            should_inspect_unused_volumes: args.inspect,
            observe_options,
            mode: run_mode_from_dry_run(args.write.dry_run),
            helpers: &helpers,
        };

        let run = with_time_limit(
            args.write.timeout,
            "nothing was changed",
            Box::pin(lister.list(&mut confirm_helpers)),
        );
        let found = run_until_interrupted(process.signals, run).await;

        let remaining_helpers = run_until_interrupted(process.signals, async {
            Ok(Box::pin(helpers.remove_all_jobs()).await)
        })
        .await;
        attach_leftover_helper_names(found, remaining_helpers)
    };

    let found = run_async(false, waiting.show_during(Box::pin(work)));
    let (found, remaining_helpers) = found?;
    Ok(printer.print_result(&VolumeList::new(&found, remaining_helpers)))
}

/// Returns the result together with the names of the helper pods that could not be removed. If
/// `found` is an error, these names are appended to its message.
fn attach_leftover_helper_names<T>(
    found: Result<T, Failure>,
    remaining_helpers: Result<Vec<String>, Failure>,
) -> Result<(T, Vec<String>), Failure> {
    match (found, remaining_helpers) {
        (Ok(found), Ok(remaining_helpers)) => Ok((found, remaining_helpers)),
        (Ok(_), Err(failure)) => Err(failure),
        (Err(failure), Ok(remaining_helpers)) if remaining_helpers.is_empty() => Err(failure),
        (Err(failure), Ok(remaining_helpers)) => Err(failure.with_detail(&format!(
            "not removed yet: {}, which end by themselves",
            remaining_helpers.join(", ")
        ))),
        (Err(failure), Err(_)) => {
            Err(failure.with_detail("its helper pods may still exist; they end by themselves"))
        }
    }
}
