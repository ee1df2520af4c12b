//! Pauses and resumes Argo CD and Flux for one cluster (safety F3).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use api::Api;
use api::process::Pace;
use api::writes::gitops::{
    find_definition, has_pause_ended, patch_definition, read_applied, read_definition,
    read_next_revision,
};
use api::writes::{ChangeFailure, apply_json_patch};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::gitops::definition::GitOpsDefinition;
use model::kubernetes::gitops::record::{
    AppliedKind, AppliedObject, FieldRole, GitOpsRecord, Pause,
};
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};
use model::kubernetes::json::set_at;
use model::names::Target;
use plan::engine::gitops::fields::WrittenField;
use plan::engine::gitops::pause::{PauseObstacle, PausePlan, PendingPause, inactive_owner_note};
use plan::engine::gitops::resume::{CommitEvidence, Drift, PausedOwner, ending_command};
use plan::lifecycle::journal::Journal;

use super::journal::StoredJournal;

/// The controllers write the status of these objects all the time.
const MAX_PATCH_ATTEMPTS: usize = 8;

pub struct GitOpsControl<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub pace: Pace,
}

impl GitOpsControl<'_> {
    fn cluster_id(&self) -> String {
        format!("{}/{}", self.target.namespace, self.target.name)
    }

    /// Finds what has to be paused for `plan`, and tries each pause as a dry run.
    pub async fn plan(
        &self,
        snapshot: &Snapshot,
        fields: Vec<WrittenField>,
        journal: &Journal,
    ) -> Result<PausePlan, ChangeFailure> {
        let namespace = &self.target.namespace;
        let is_outdated = journal.current_operation.is_none()
            && !journal.gitops.pauses.is_empty()
            && has_pause_ended(self.api, &journal.gitops).await;
        let record = if is_outdated {
            journal.gitops.ended()
        } else {
            journal.gitops.clone()
        };
        let mut pauses = PausePlan {
            record,
            ..PausePlan::default()
        };

        let mut visited = Vec::new();
        for written in fields {
            let live = read_applied(self.api, namespace, &written.object).await?;
            let Some(mut field) = written.track(snapshot, &live, &pauses.record) else {
                pauses.notes.extend(written.untracked_note(&live));
                continue;
            };
            if !matches!(field.role, FieldRole::Size(_)) {
                let found = find_definition(self.api, &field.owner, &field.object.name).await;
                match &found {
                    Ok(definition) if definition.ignores(namespace, &field) => continue,
                    Ok(definition) => {
                        field.owner = definition.owner.clone();
                        field.was_out_of_sync =
                            definition.sync_status(namespace, &field.object) == Some("OutOfSync");
                    }
                    Err(_) => {
                        let mut paused = pauses.record.pauses.iter().map(|it| &it.owner);
                        if let Some(same) = paused
                            .find(|it| (it.kind, &it.name) == (field.owner.kind, &field.owner.name))
                        {
                            field.owner = same.clone();
                        }
                    }
                }
                self.add_with_parents(&mut pauses, (field.owner.clone(), found), &mut visited)
                    .await;
            }

            let record = &mut pauses.record;
            if !field.is_precaution {
                record
                    .known_fields
                    .insert((field.object.clone(), field.pointer.clone()));
            }
            if !record
                .fields
                .iter()
                .any(|it| (&it.object, &it.pointer) == (&field.object, &field.pointer))
            {
                record.fields.push(field);
            }
        }
        Ok(pauses)
    }

    async fn add_with_parents(
        &self,
        plan: &mut PausePlan,
        (mut owner, mut found): (GitOpsOwner, Result<GitOpsDefinition, ChangeFailure>),
        visited: &mut Vec<(GitOpsOwner, Option<GitOpsOwner>)>,
    ) {
        // Behind the parents that are listed already, which this chain may share.
        let (pending_at, pauses_at) = (plan.pending.len(), plan.record.pauses.len());
        let mut application = None;
        // The topmost parent often applies itself.
        while !visited.contains(&(owner.clone(), application.clone())) {
            visited.push((owner.clone(), application.clone()));
            let definition = found.as_ref().ok();
            let recorded = (plan.record.pauses.iter())
                .find(|it| it.owner == owner && it.application == application);
            let pause = recorded.cloned().unwrap_or_else(|| Pause {
                owner: owner.clone(),
                before: definition.map_or(Value::Null, GitOpsDefinition::unpaused_switch),
                application: application.clone(),
                revision: definition.and_then(GitOpsDefinition::revision),
            });

            let is_new = recorded.is_none();
            if is_new && definition.is_some_and(|it| !it.is_active() && it.mark().is_none()) {
                plan.notes.push(inactive_owner_note(&owner));
            } else if let (false, Err(failure)) = (is_new, &found) {
                plan.notes.push(format!("An earlier operation has paused {owner}. It is unknown whether that still holds: {failure}."));
            } else {
                if let Some(pending) = self.try_pause(&pause, &found).await {
                    plan.pending.insert(pending_at, pending);
                }
                if is_new {
                    plan.record.pauses.insert(pauses_at, pause);
                }
            }

            let Some(parent) = definition.and_then(GitOpsDefinition::reverting_parent) else {
                return;
            };
            found = find_definition(self.api, &parent, &owner.name).await;
            application = (parent.kind == GitOpsKind::ApplicationSet).then_some(owner);
            owner = found.as_ref().map_or(parent, |it| it.owner.clone());
        }
    }

    /// `None` if the pause is in place.
    async fn try_pause(
        &self,
        pause: &Pause,
        found: &Result<GitOpsDefinition, ChangeFailure>,
    ) -> Option<PendingPause> {
        let tried = match found {
            Ok(definition) => {
                let patch = definition.pause_patch(pause, &self.cluster_id())?;
                patch_definition(&self.api.dry_run(), &pause.owner, &patch).await
            }
            Err(failure) => Err(failure.clone()),
        };
        Some(PendingPause {
            pause: pause.clone(),
            definition: found.clone().ok(),
            obstacle: match tried {
                Ok(()) | Err(ChangeFailure::Conflict) => None,
                Err(ChangeFailure::NotFound) => Some(PauseObstacle::NotInThisCluster),
                Err(failure) => Some(PauseObstacle::Denied(failure.into())),
            },
        })
    }

    /// Patches an owner until `next_patch` finds nothing left to do, and returns it as read back.
    async fn converge(
        &self,
        owner: &GitOpsOwner,
        next_patch: impl AsyncFn(&GitOpsDefinition) -> Option<Value>,
    ) -> Result<GitOpsDefinition, ChangeFailure> {
        for _ in 0..MAX_PATCH_ATTEMPTS {
            let definition = read_definition(self.api, owner).await?;
            let Some(patch) = next_patch(&definition).await else {
                return Ok(definition);
            };
            match patch_definition(self.api, owner, &patch).await {
                Ok(()) | Err(ChangeFailure::Conflict | ChangeFailure::OutcomeUnknown(_)) => {}
                Err(failure) => return Err(failure),
            }
            // A controller that reverts the patch does so at once.
            tokio::time::sleep(self.pace.check).await;
        }
        Err(ChangeFailure::Rejected(format!(
            "another controller keeps reverting the change of {owner}"
        )))
    }

    /// Pauses an owner, and waits up to `limit` for the end of a sync. Returns whether one still runs.
    pub async fn pause(&self, pause: &Pause, limit: Duration) -> Result<bool, ChangeFailure> {
        let began = Instant::now();
        loop {
            let paused = self
                .converge(&pause.owner, async |it| {
                    it.pause_patch(pause, &self.cluster_id())
                })
                .await?;
            if !paused.is_syncing() || began.elapsed() >= limit {
                return Ok(paused.is_syncing());
            }
            tokio::time::sleep(self.pace.check).await;
        }
    }

    /// Ends this cluster's part in a pause. Returns the clusters for which it lasts.
    pub async fn resume(&self, pause: &Pause) -> Result<BTreeSet<String>, ChangeFailure> {
        if let Some(application) = &pause.application {
            match read_definition(self.api, application).await {
                Ok(definition) if definition.mark().is_some() => return Ok(BTreeSet::new()),
                Ok(_) | Err(ChangeFailure::NotFound) => {}
                Err(failure) => return Err(failure),
            }
        }
        let resuming = self.converge(&pause.owner, async |it| {
            it.resume_patch(pause, &self.other_clusters(it).await)
        });
        match resuming.await {
            Err(ChangeFailure::NotFound) => Ok(BTreeSet::new()),
            resumed => Ok(resumed?.mark().map(|it| it.clusters).unwrap_or_default()),
        }
    }

    pub async fn is_shared(&self, owner: &GitOpsOwner) -> Result<bool, ChangeFailure> {
        Ok(!self
            .other_clusters(&read_definition(self.api, owner).await?)
            .await
            .is_empty())
    }

    /// The other clusters in the mark of a pause, without those whose journal does not have it.
    async fn other_clusters(&self, definition: &GitOpsDefinition) -> BTreeSet<String> {
        let mut others = BTreeSet::new();
        for id in definition.mark().into_iter().flat_map(|it| it.clusters) {
            let Some((namespace, name)) = id.split_once('/').filter(|_| id != self.cluster_id())
            else {
                continue;
            };
            let other = Target {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
            };
            let has_left = StoredJournal::read(self.api, &other)
                .await
                .is_ok_and(|stored| {
                    stored.is_none_or(|it| {
                        it.journal
                            .is_ok_and(|it| !it.gitops.is_paused(&definition.owner))
                    })
                });
            if !has_left {
                others.insert(id);
            }
        }
        others
    }

    pub async fn read_drifts(&self, record: &GitOpsRecord) -> Result<Vec<Drift>, ChangeFailure> {
        let mut drifts = Vec::new();
        for field in &record.fields {
            match read_applied(self.api, &self.target.namespace, &field.object).await {
                Err(ChangeFailure::NotFound) => {}
                live => {
                    let mut live = live?;
                    for hold in record
                        .rollout_holds
                        .iter()
                        .filter(|it| it.object == field.object)
                    {
                        set_at(&mut live, &hold.pointer, hold.before.clone());
                        set_at(&mut live, &hold.guarded.0, hold.guarded.1.clone());
                    }
                    drifts.extend(Drift::detect(field, live));
                }
            }
        }
        Ok(drifts)
    }

    /// The worst evidence for any of `drifts` whose owner is still paused.
    pub async fn read_evidence(
        &self,
        record: &GitOpsRecord,
        drifts: &[Drift],
    ) -> Result<CommitEvidence, ChangeFailure> {
        let mut owners = Vec::new();
        let mut ended = Vec::new();
        for pause in &record.pauses {
            let definition = match read_definition(self.api, &pause.owner).await {
                Ok(definition) if !definition.has_left_pause() => definition,
                Ok(_) | Err(ChangeFailure::NotFound) => {
                    ended.push(&pause.owner);
                    continue;
                }
                Err(failure) => return Err(failure),
            };
            let has_same_input = pause.revision.is_some()
                && pause.revision == read_next_revision(self.api, &definition).await;
            owners.push(PausedOwner {
                definition,
                has_same_input,
            });
        }
        let protected = drifts.iter().filter(|it| !ended.contains(&&it.field.owner));
        Ok(protected
            .map(|it| it.evidence(record, &owners))
            .max()
            .unwrap_or(CommitEvidence::Present))
    }

    /// Records the last release of each HelmRelease that is still suspended.
    pub async fn record_releases(&self, record: &mut GitOpsRecord) -> Result<(), ChangeFailure> {
        let owners = record.pauses.iter().map(|it| &it.owner);
        for owner in owners.filter(|it| it.kind == GitOpsKind::HelmRelease) {
            let definition = match read_definition(self.api, owner).await {
                Err(ChangeFailure::NotFound) => continue,
                found => found?,
            };
            if let Some(release) = definition
                .last_release()
                .filter(|_| !definition.is_active())
            {
                record
                    .releases_before_resume
                    .insert(owner.to_string(), release);
            }
        }
        Ok(())
    }

    /// Watches the first sync of a resumed owner. A change that it reverts is made again at once.
    /// A HelmRelease has not synced while it rests at `old_release`.
    pub async fn watch_sync(
        &self,
        owner: &GitOpsOwner,
        drifts: &[Drift],
        old_release: Option<u64>,
    ) -> Result<FirstSync, ChangeFailure> {
        // A sync window or a backoff can delay the sync of an Application.
        let is_settled = |definition: GitOpsDefinition| {
            let differs = |it: &Drift| {
                definition.sync_status(&self.target.namespace, &it.field.object)
                    == Some("OutOfSync")
                    && !(it.field.was_out_of_sync && definition.has_synced_newest_commit())
            };
            // An object that is never Synced is synced continuously.
            let never_rests = drifts.iter().any(|it| it.field.was_out_of_sync)
                && definition.has_synced_newest_commit();
            (never_rests || !definition.is_syncing())
                && !old_release.is_some_and(|it| definition.rests_at_release(it))
                && !(definition.is_active()
                    && (definition.failure().is_some() || drifts.iter().any(differs)))
        };
        let began = Instant::now();
        while began.elapsed() < self.pace.patience {
            let is_over = began.elapsed() >= self.pace.settle
                && read_definition(self.api, owner)
                    .await
                    .map_or_else(|it| it == ChangeFailure::NotFound, is_settled);
            match self.reapply(drifts).await {
                Ok(true) => return Ok(FirstSync::Reverted),
                Ok(false) if is_over => return Ok(FirstSync::Kept),
                Ok(false) | Err(ChangeFailure::OutcomeUnknown(_) | ChangeFailure::Conflict) => {}
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(self.pace.check / 3).await;
        }
        Ok(FirstSync::NotSeen)
    }

    /// The command that has to come before any sync, with its arguments.
    pub async fn command_before_sync(
        &self,
        journal: &Journal,
        drifts: &[Drift],
    ) -> Result<Option<String>, ChangeFailure> {
        let name = &self.target.name;
        if let Some(command) = ending_command(name, journal.stop_record.is_some(), drifts) {
            return Ok(Some(command));
        }

        // A chart has one image for all its StatefulSets.
        let Some(drift) = drifts
            .iter()
            .find(|it| it.field.role == FieldRole::Image && it.field.chart_value.is_some())
        else {
            return Ok(None);
        };
        for peer in &journal.peer_set_names {
            let peer = AppliedObject {
                kind: AppliedKind::StatefulSet,
                name: peer.clone(),
            };
            let live = read_applied(self.api, &self.target.namespace, &peer).await?;
            if *drift.field.value_in(&live) == drift.field.before
                && *drift.value() != drift.field.before
            {
                return Ok(drift
                    .value()
                    .as_str()
                    .map(|image| format!("upgrade {name} --image {image}")));
            }
        }
        Ok(None)
    }

    /// Makes the changes again that a sync has reverted. Returns whether there were any.
    pub async fn reapply(&self, drifts: &[Drift]) -> Result<bool, ChangeFailure> {
        let namespace = &self.target.namespace;
        let mut was_reverted = false;
        for object in drifts
            .iter()
            .map(|it| &it.field.object)
            .collect::<BTreeSet<_>>()
        {
            let synced = read_applied(self.api, namespace, object).await?;
            let reverted = drifts
                .iter()
                .filter(|it| it.field.object == *object && it.is_reverted_in(&synced));
            let mut changed = synced.clone();
            for drift in reverted {
                set_at(&mut changed, &drift.field.pointer, drift.value().clone());
            }
            was_reverted |= self.write(object, &synced, &changed).await?;
        }
        Ok(was_reverted)
    }

    pub async fn hold_rollouts(
        &self,
        record: &GitOpsRecord,
        should_hold: bool,
    ) -> Result<(), ChangeFailure> {
        for hold in &record.rollout_holds {
            let live = read_applied(self.api, &self.target.namespace, &hold.object).await?;
            // The API server may add defaults. A partition that a sync has set stays.
            let is_held = live
                .pointer(&hold.pointer)
                .is_some_and(|it| it["partition"] == hold.held["partition"]);
            if is_held != should_hold {
                let mut changed = live.clone();
                set_at(
                    &mut changed,
                    &hold.pointer,
                    if should_hold {
                        &hold.held
                    } else {
                        &hold.before
                    }
                    .clone(),
                );
                self.write(&hold.object, &live, &changed).await?;
            }
        }
        Ok(())
    }

    /// Returns whether there was a difference.
    async fn write(
        &self,
        object: &AppliedObject,
        live: &Value,
        changed: &Value,
    ) -> Result<bool, ChangeFailure> {
        if live == changed {
            return Ok(false);
        }
        // Not by resourceVersion: the status changes at this very moment.
        let tests = ["uid", "generation"].into_iter().filter_map(|key| {
            let value = live["metadata"].get(key)?;
            Some(json!({"op": "test", "path": format!("/metadata/{key}"), "value": value}))
        });
        let patch: Value = tests
            .chain(json_patch::diff(live, changed).iter().map(|it| json!(it)))
            .collect();
        apply_json_patch(
            self.api,
            object.kind.into(),
            &self.target.namespace,
            &object.name,
            &patch,
        )
        .await?;
        Ok(true)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstSync {
    Kept,
    Reverted,
    NotSeen,
}
