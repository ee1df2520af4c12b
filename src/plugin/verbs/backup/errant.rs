//! The `backup errant` command.

pub mod args;

use std::time::{Duration, Instant};

use api::process::run_async;
use diagnose::evidence::restarts::is_between_restarts;
use diagnose::replication::errant::primary_to_compare_with;
use execute::operation::prepare::missing_information_failure;
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use observe::ObserveOptions;
use plan::lifecycle::events::OperationEvent;

use self::args::BackupErrantArgs;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::errant::save_errant_to_file;
use crate::common::context::CommandContext;
use crate::output::operation::ProgressEvent;

/// The longest back-off of the kubelet, and the time for a start.
const RESTART_TIMEOUT: Duration = Duration::from_secs(360);

/// Runs `backup errant`.
pub fn run_backup_errant(
    args: &BackupErrantArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let pod = &args.pod.0;
    let ordinal = args.pod.ordinal()?;

    let cluster_name = ordinal.workload_name();
    let work = async {
        let cluster = ClusterHandle::find(
            global,
            Some(&TargetName::AnyKind(cluster_name.to_owned())),
            None,
            process,
        )
        .await?;
        let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
        let mut snapshot =
            observe::observe_cluster(&cluster.api, &cluster.target, observe_options).await?;
        if is_between_restarts(&snapshot, ordinal) {
            let why = format!("{pod} is restarting, which CrashLoopBackOff delays by up to 5 min");
            printer.print_operation_progress(&ProgressEvent::new(&OperationEvent::Waiting {
                why: &why,
            }));
        }
        let deadline = Instant::now() + RESTART_TIMEOUT;
        while is_between_restarts(&snapshot, ordinal) && Instant::now() < deadline {
            tokio::time::sleep(5 * process.pace.check).await;
            snapshot =
                observe::observe_cluster(&cluster.api, &cluster.target, observe_options).await?;
        }

        let roles_hint =
            format!("`kubectl mariadb status {cluster_name}` shows the pods and their roles");
        let member = snapshot.members.get(&ordinal);
        let member = member.ok_or_else(|| {
            Failure::not_found(format!("{cluster_name} has no pod {pod}"))
                .with_hint(roles_hint.clone())
        })?;
        member
            .server
            .as_result()
            .map_err(|why| missing_information_failure(why.clone()))?;
        let primary = primary_to_compare_with(&snapshot, ordinal).ok_or_else(|| {
            Failure::refused(format!(
                "no other server of {cluster_name} is a primary that {pod} could be compared with"
            ))
            .with_hint(roles_hint)
        })?;

        Box::pin(save_errant_to_file(
            &cluster.api,
            &mut snapshot,
            observe_options,
            (ordinal, primary),
            &args.to,
        ))
        .await
    };

    let saved = run_async(process.signals, work)?;
    Ok(printer.print_result(&saved))
}
