//! Makes the workload use the copy, unless the copy or the old files have changed since.

use serde_json::{Value, json};

use api::PodRef;
use api::writes::{ChangeFailure, patch_if_unchanged};
use model::cluster::folders::StorageMedium;
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::volume_move::{
    CopyWitness, DISPOSABLE_ANNOTATION, FORMER_ANNOTATION, MOVED_ANNOTATION, REPLACED_ANNOTATION,
    VolumeMove, VolumeSwitch,
};

use super::frozen::FrozenServer;
use super::{HeldMember, Mover, rejected};

impl Mover<'_> {
    async fn ensure_copy_is_current(
        &self,
        witness: &CopyWitness,
        workload: &Value,
    ) -> Result<(), ChangeFailure> {
        self.ensure_source_is_intact()?;
        if self.member.is_dry_run() {
            return Ok(());
        }
        let is_current = match &witness.lock_session {
            Some(_) => {
                FrozenServer::connect(self.api(), &self.source_pod())
                    .await?
                    .lock_session()
                    .await?
                    == witness.lock_session
            }
            None => {
                self.plan.running_source.is_none()
                    && workload["metadata"]["generation"] == witness.generation
            }
        };
        is_current
            .then_some(())
            .ok_or_else(|| rejected("the server may have accepted writes since the copy"))
    }

    fn are_old_files_gone(&self) -> bool {
        let HeldMember {
            snapshot, ordinal, ..
        } = *self.member;
        let (Some(source), Some(folder)) = (
            &self.plan.running_source,
            snapshot.folder_lost_with_pod(ordinal),
        ) else {
            return false;
        };
        let has_pod = snapshot
            .member_pods()
            .any(|it| it.uid == source.pod_uid && it.deletion_timestamp.is_none());
        !has_pod
            || folder.medium == StorageMedium::ContainerLayer
                && !source.is_intact(snapshot, ordinal)
    }

    async fn are_new_servers_empty(&self) -> bool {
        let snapshot = self.member.snapshot;
        for (member, it) in &snapshot.members {
            if it
                .pod
                .as_ref()
                .is_none_or(|it| it.deletion_timestamp.is_some())
            {
                continue;
            }
            let is_empty = match FrozenServer::connect(
                &self.api().for_reading_pods(),
                &PodRef::for_member(snapshot, *member),
            )
            .await
            {
                Ok(mut server) => server.has_user_tables().await == Ok(false),
                Err(_) => false,
            };
            if !is_empty {
                return false;
            }
        }
        true
    }

    async fn mark_claims(&self, witness: &CopyWitness) -> Result<ActionResults, ChangeFailure> {
        let VolumeMove {
            claim,
            old_place,
            left_claim,
            ..
        } = self.plan;
        let mut marks = vec![(
            claim,
            json!({MOVED_ANNOTATION: old_place, REPLACED_ANNOTATION: null, FORMER_ANNOTATION: null, DISPOSABLE_ANNOTATION: null}),
        )];
        if let Some(left) = left_claim {
            let annotations = json!({
                MOVED_ANNOTATION: null,
                REPLACED_ANNOTATION: left.allows_return.then_some(claim),
                DISPOSABLE_ANNOTATION: witness.old_digest,
            });
            marks.push((&left.name, annotations));
        }
        for (name, annotations) in marks.iter().filter(|_| !self.member.is_dry_run()) {
            match self.binder().annotate(name, annotations).await {
                Err(ChangeFailure::NotFound) if *name != claim => {}
                result => result?,
            }
            self.binder().disown(name).await;
        }
        Ok(ActionResults::default())
    }

    pub(super) async fn switch(
        &self,
        witness: &CopyWitness,
    ) -> Result<ActionResults, ChangeFailure> {
        let (binder, dry_run) = (self.binder(), self.member.is_dry_run());
        match &self.plan.switch {
            VolumeSwitch::Edit(edit) => {
                let copy_check = Box::pin(self.ensure_copy_is_unchanged(witness)).await;
                let before = self.read_workload().await?;
                if self.names_new_claim(&before) {
                    return self.mark_claims(witness).await;
                }
                if let Err(error) = copy_check {
                    if self.are_old_files_gone() {
                        // There is nothing to return to, so another attempt costs nothing.
                        if matches!(
                            error,
                            ChangeFailure::OutcomeUnknown(_) | ChangeFailure::Busy(_)
                        ) {
                            return Err(error);
                        }
                        self.mark_claims(witness).await?;
                    }
                    return self.give_up(error);
                }
                match self.ensure_copy_is_current(witness, &before).await {
                    Ok(()) => {}
                    // The next snapshot shows whether the pod is ending.
                    Err(error @ ChangeFailure::OutcomeUnknown(_)) => return Err(error),
                    Err(error) if !self.are_old_files_gone() => return self.give_up(error),
                    Err(_) if self.are_new_servers_empty().await => {}
                    Err(error) => {
                        self.mark_claims(witness).await?;
                        return self.give_up(error);
                    }
                }
                let Some(mut after) = edit.applied_to(&before) else {
                    return self.give_up(ChangeFailure::Conflict);
                };
                // This ends the old pod before the new one starts, whatever the strategy is.
                after["spec"]["replicas"] = json!(0);
                // With Recreate, Kubernetes does not scale a Deployment that is in the middle of a rollout.
                if let Some(strategy) = before["spec"].get("strategy") {
                    after["spec"]["strategy"] = strategy.clone();
                }
                match patch_if_unchanged(
                    self.api(),
                    self.member.sources.set.kind.into(),
                    &before,
                    &after,
                )
                .await
                {
                    Err(error @ (ChangeFailure::Rejected(_) | ChangeFailure::Forbidden(_))) => {
                        return self.give_up(error);
                    }
                    result => result?,
                }
                return self.mark_claims(witness).await;
            }
            VolumeSwitch::Rebind {
                old,
                new: Some(new),
                former_claim,
            } if !dry_run => {
                if binder.is_mountable(new).await?
                    && let Err(error) = Box::pin(self.ensure_copy_is_unchanged(witness)).await
                {
                    binder.restore(new).await?;
                    return self.give_up(error);
                }
                // A PVC that a StatefulSet creates from now on gets the copy, and no empty volume.
                binder.reserve(new, &old.name).await?;
                if binder.has(&old.name, old).await?
                    && let Err(error) = self
                        .ensure_copy_is_current(witness, &self.read_workload().await?)
                        .await
                {
                    binder.restore(new).await?;
                    binder.restore(old).await?;
                    self.mark_as_disposable(witness.disposable_digest()).await;
                    return self.give_up(error);
                }
                binder
                    .exchange(old, new, former_claim, witness.old_digest.as_deref())
                    .await?;
            }
            VolumeSwitch::Rebind {
                old, former_claim, ..
            } if dry_run => binder.reserve(old, former_claim).await?,
            VolumeSwitch::Rebind { .. } => {
                return self.give_up(rejected("the new volume is unknown"));
            }
        }
        Ok(ActionResults::default())
    }
}
