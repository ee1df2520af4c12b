//! Reads and edits the objects from which a member's pod is made.

use api::writes::patch_if_unchanged;

use serde_json::Value;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind};
use diagnose::manager::mariadb_object;
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::config::read_sources_of;
use observe::objects::revisions::read_revisions;
use plan::engine::decision::maintenance::{EditedObject, ObjectEdit};
use plan::operations::repair::sources::PodSources;

use super::HeldMember;
use crate::executor::object_edit::{edit_object, read_edited_object};

/// How many polls mariadb-operator gets to change the StatefulSet: 60 s.
const MAX_OPERATOR_POLLS: u32 = 200;

pub async fn read_pod_sources<'a>(
    api: &Api,
    snapshot: &'a Snapshot,
    ordinal: Ordinal,
) -> Result<PodSources<'a>, ChangeFailure> {
    let set = snapshot.workload_of(ordinal);
    let ConfigSources {
        workload,
        mariadb,
        config_maps,
    } = read_sources_of(api, snapshot, set).await?;
    Ok(PodSources {
        set,
        config_maps,
        revisions: match read_revisions(api, set).await {
            Err(ChangeFailure::Forbidden(_) | ChangeFailure::NotFound) => Vec::new(),
            revisions => revisions?,
        },
        workload,
        mariadb,
    })
}

impl HeldMember<'_> {
    async fn read(&self, object: &EditedObject) -> Result<(ResourceKind, Value), ChangeFailure> {
        read_edited_object(self.executor.api, self.snapshot, self.sources.set, object).await
    }

    pub(super) async fn can_edit(&self, edit: &ObjectEdit) -> Result<bool, ChangeFailure> {
        Ok(edit.applied_to(&self.read(&edit.object).await?.1).is_some())
    }

    pub(super) async fn edit(&self, edit: &ObjectEdit) -> Result<(), ChangeFailure> {
        let (api, set) = (self.executor.api, self.sources.set);
        if edit_object(api, self.snapshot, set, edit).await?
            && edit.object == EditedObject::MariaDb
            && !self.is_dry_run()
            && mariadb_object(self.snapshot).is_some_and(|it| !it.spec.is_suspended)
        {
            for _ in 0..MAX_OPERATOR_POLLS {
                if self.read(&EditedObject::Workload).await?.1["spec"]["template"]
                    != *self.sources.template()
                {
                    break;
                }
                tokio::time::sleep(self.executor.poll_interval).await;
            }
        }
        Ok(())
    }

    pub(super) async fn set_template(&self, revision: &str) -> Result<(), ChangeFailure> {
        let template = self.sources.revision(revision).ok_or_else(|| {
            ChangeFailure::Rejected(format!("the revision {revision} does not exist any more"))
        })?;
        let (kind, before) = self.read(&EditedObject::Workload).await?;
        let mut after = before.clone();
        after["spec"]["template"] = template.clone();
        patch_if_unchanged(self.executor.api, kind, &before, &after).await
    }
}
