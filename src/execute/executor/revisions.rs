//! Lets the members of a held rollout keep their revisions while their StatefulSet is scaled to 0 and
//! back. A StatefulSet takes its template for the current revision as soon as all its pods have
//! that template and are Ready, which is also true without any pod.

use serde_json::{Value, json};

use api::writes::ChangeFailure;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::revision::{HeldRollout, Revision};

use super::StepExecutor;
use super::spec::{SpecEditResult, set_field};

impl StepExecutor<'_> {
    pub(super) async fn restore_current_revision(
        &self,
        set: &Workload,
        revision: &Revision,
    ) -> Result<(), ChangeFailure> {
        let change = |spec: &mut Value| {
            let template = set.template_of(revision, &spec["template"]);
            set_field(spec, "template", template)
        };
        self.edit_workload(set, change).await.map(drop)
    }
}

/// Sets the partition and the template with which each member of `to` gets its revision.
pub(super) fn keep_revisions_in_range(
    spec: &mut Value,
    set: &Workload,
    rollout: &HeldRollout,
    to: OrdinalRange,
) -> SpecEditResult {
    if rollout.is_template_old(set) {
        let template = set.template_of(&rollout.new, &spec["template"]);
        set_field(spec, "template", template)?;
    }
    let partition = rollout.first_new.saturating_sub(to.start());
    set_field(
        spec,
        "updateStrategy/rollingUpdate/partition",
        json!(partition),
    )
}
