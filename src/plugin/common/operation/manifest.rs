//! Ends an operation with the lines for the user's manifest or Helm values.

use api::Api;
use api::writes::gitops::read_applied;
use diagnose::report::finding::note_with_lines;
use model::cluster::snapshot::Snapshot;
use plan::engine::gitops::manifest::CompletedChanges;
use plan::lifecycle::journal::Operation;
use plan::lifecycle::task::Task;

use crate::output::structured::yaml_lines;

/// Empty under Argo CD or Flux, whose report has these lines.
pub(super) async fn manifest_remarks(
    api: &Api,
    operation: &Operation,
    snapshot: &Snapshot,
) -> Vec<String> {
    if operation.is_aborting || operation.memo.gitops.is_some() {
        return Vec::new();
    }
    match &operation.task {
        Task::Configure(change) if change.is_reverted() => return Vec::new(),
        Task::Resize(change) if change.is_reverted() => return Vec::new(),
        Task::Configure(change) => {
            return change
                .purpose
                .manifest_notes(snapshot, operation.memo.helm_release.as_deref());
        }
        _ => {}
    }
    let changes = CompletedChanges {
        goal: operation.goal,
        actions: operation
            .started_steps
            .iter()
            .map(|it| &it.action)
            .collect(),
        snapshot,
    };
    let (mut fields, mut remarks) = (Vec::new(), Vec::new());
    for field in changes.lasting_fields() {
        match read_applied(api, &snapshot.target.namespace, &field.object).await {
            Ok(live) => fields.push((field, live)),
            Err(failure) => remarks.push(format!(
                "Make the same change in your manifest of {}. Its lines are unknown: {failure}.",
                field.object
            )),
        }
    }
    remarks.dedup();
    let parts = changes.parts(&fields).into_iter();
    remarks.extend(parts.map(|it| note_with_lines(&it.description, &yaml_lines(&it.lines))));
    remarks
}
