//! The wait for the replicas after a logical restore. It follows the operation, so a slow replica
//! holds no lock and keeps no backup from running.

use api::process::run_until_interrupted;
use execute::operation::{OperationRunner, take_cluster_snapshot};
use model::cluster::snapshot::Snapshot;
use plan::lifecycle::events::OperationEvent;
use plan::lifecycle::journal::Operation;
use plan::operations::restore::replicas::RestoredPosition;

use super::context::OperationContext;
use crate::output::operation::ProgressEvent;

/// Returns a remark for each replica that still has the old data when the wait ends.
pub(super) async fn await_replicas(
    context: &mut OperationContext<'_>,
    runner: &OperationRunner<'_>,
    operation: &Operation,
    snapshot: &Snapshot,
) -> Vec<String> {
    let Some(position) = RestoredPosition::of_primary(snapshot) else {
        return Vec::new();
    };
    let mut latest = snapshot.clone();
    let signals = context.process.signals;
    let waiting = async {
        let mut reported = String::new();
        while let Some(why) = position.reason_to_wait(&latest)
            && !runner.deadline.has_passed()
            && runner.interrupt_count.get() == 0
        {
            if why != reported {
                let event = OperationEvent::Waiting { why: &why };
                (context.printer).print_operation_progress(&ProgressEvent::new(&event));
                reported = why;
            }
            tokio::time::sleep(runner.pace.check).await;
            let (goal, options) = (operation.goal, runner.observe_options);
            latest = take_cluster_snapshot(goal, runner.api, runner.target, options, None).await?;
        }
        Ok(())
    };
    run_until_interrupted(signals, Box::pin(waiting)).await.ok();
    position.describe_replicas_behind(&latest)
}
