//! Lets the members of a held rollout keep their revisions while their StatefulSet is scaled to 0 and
//! back. A StatefulSet takes its template for the current revision as soon as all its pods have
//! that template and are Ready, which is also true without any pod.

use serde_json::{Value, json};

use api::writes::{ChangeFailure, ResourceKind, create_object, delete_object, read_object};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::revision::{HeldRollout, Revision};
use model::kubernetes::{BLOCK_REPLACEMENT_FINALIZER, Workload};
use model::kubernetes::ordinal_range::OrdinalRange;
use plan::rebuild::replica_pod::build_member_pod;

use super::StepExecutor;
use super::spec::{SpecEditResult, set_field};

impl StepExecutor<'_> {
    pub(super) async fn restore_current_revision(
        &self,
        set: &Workload,
        revision: &Revision,
        dry_run: bool,
    ) -> Result<(), ChangeFailure> {
        let change = |spec: &mut Value| {
            let template = set.template_of(revision, &spec["template"]);
 set_field(spec, "template", template)
        };
        self.edit_workload(set, change, dry_run).await.map(drop)
    }

    /// If `to` has only canaries, gives the StatefulSet one more pod that is not updated. This
    /// placeholder has the name of a member that is held back, and never gets a node.
    pub(super) async fn create_placeholder_if_needed(
        &self,
        snapshot: &Snapshot,
        rollout: &HeldRollout,
        to: OrdinalRange,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(to.first);
        let member = set.ordinal(rollout.first_new.saturating_sub(1));
        if to.replicas == 0 || rollout.holds_back(to.first) || to.first <= member {
            return Ok(());
        }

        let template = self.template_of(snapshot, member);
        let mut pod = build_member_pod(set, &template, &rollout.old.name, member);
        let mut owner = set.owner_reference();
        owner.controller = Some(true);
        pod["metadata"]["ownerReferences"] = json!([owner]);
        pod["metadata"]["finalizers"] = json!([BLOCK_REPLACEMENT_FINALIZER]);
        pod["spec"]["schedulerName"] = json!("kubectl-mariadb-placeholder");
        pod["spec"]["nodeName"] = json!("");

        let (kind, namespace, name) = (ResourceKind::Pods, &set.namespace, member.name());
        let stored = match create_object(self.api, kind, namespace, &pod, false).await {
            Err(ChangeFailure::AlreadyExists) => read_object(self.api, kind, namespace, &name).await?,
            created => created?,
        };
        if stored["spec"]["schedulerName"] != pod["spec"]["schedulerName"] {
            return Err(ChangeFailure::Conflict);
        }
        let uid = stored["metadata"]["uid"].as_str().unwrap_or_default();
        delete_object(self.api, kind, namespace, &name, uid, false).await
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
    set_field(spec, "updateStrategy/rollingUpdate/partition", json!(partition))
}
