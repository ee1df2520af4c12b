//! Keeps what an operation has left behind, or has left to do, for `operation show`.

use api::Api;
use execute::operation::journal::record_result;
use model::cluster::journal_summary::OperationResult;
use model::names::Target;

use super::context::OperationContext;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::OperationOutput;

/// `flags` are those that reach the cluster of `output`. A failure is ignored: the result is printed.
pub(super) async fn store_result(
    context: &OperationContext<'_>,
    api: &Api,
    flags: &InheritedFlags,
    output: &OperationOutput,
) {
    let ((namespace, name), operation, outcome, (message, notes, next)) = match output {
        OperationOutput::Ended(it) => (
            (&it.namespace, &it.name),
            &it.command_name,
            &it.outcome,
            (&it.message, &it.notes, &it.next_commands),
        ),
        // A scheduled `pvc prune` would hide every other result.
        OperationOutput::VolumeChange(it) if !it.notes.is_empty() => (
            (&it.namespace, &it.name),
            &it.command,
            &it.outcome,
            (&it.message, &it.notes, &it.next_commands),
        ),
        _ => return,
    };
    let has_run = context.may_have_begun || context.is_resuming;
    let has_ended = ["done", "aborted", "failed"].contains(&outcome.as_str());
    if !(has_run && has_ended || outcome == "givenUp") {
        return;
    }

    let target = Target {
        namespace: namespace.clone(),
        name: name.clone(),
    };
    let result = OperationResult {
        operation: operation.clone(),
        ended: context.process.clock.now(),
        message: message.clone(),
        notes: notes.clone(),
        // The reader may know the cluster by another context.
        next: Vec::from_iter(next.iter().map(|line| flags.remove_from_command(line))),
    };
    let limit = context.observe_options.pod_timeout;
    let _ = tokio::time::timeout(limit, record_result(api, &target, &result)).await;
}
