//! The lines that a manifest or Helm values require after an operation, if the user applies them.

use serde_json::{Value, json};

use diagnose::operation::goal::Goal;
use model::cluster::snapshot::Snapshot;
use model::declared::last_applied_manifest;
use model::kubernetes::gitops::record::{AppliedKind, FieldRole};

use super::commit::{CommitPart, chart_lines, manifest_lines, merge_parts};
use super::fields::{
    UPDATE_STRATEGY, WrittenField, image_fields, is_generated, resolve_names, written_fields,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::maintenance::FieldChange;

/// What a completed operation has done.
pub struct CompletedChanges<'a> {
    pub goal: Goal,
    pub actions: Vec<&'a Action>,
    pub snapshot: &'a Snapshot,
}

impl CompletedChanges<'_> {
    /// The fields that the operation has not set back.
    #[must_use]
    pub fn lasting_fields(&self) -> Vec<WrittenField> {
        let mut fields = written_fields(self.goal, self.snapshot, self.actions.iter().copied());
        fields.retain(|field| match field.role {
            FieldRole::Image | FieldRole::Primary => true,
            FieldRole::Replicas => self.goal.kind().changes_member_count,
            FieldRole::Selector => !self.has_moved_services_back(),
            FieldRole::Size(_) => !self.is_from_claim_template(field),
            FieldRole::Repair(_) | FieldRole::Resources | FieldRole::DataMount { .. } => {
                self.value_before_repair(field).is_some()
            }
            FieldRole::Partition => self.changes_held_rollout(),
            FieldRole::Setting => field.path == UPDATE_STRATEGY && self.changes_held_rollout(),
            FieldRole::OperatorSuspension => false,
        });
        if self.continues_upgrade() {
            fields.splice(..0, image_fields(self.snapshot));
        }
        fields
    }

    /// Whether an earlier command has set the image. A manifest that got only the new partition
    /// would bring the old image back.
    fn continues_upgrade(&self) -> bool {
        let mut rollouts = (self.actions.iter()).filter_map(|action| action.old_and_new_rollout());
        self.goal.kind().changes_image
            && self.changes_held_rollout()
            && rollouts.all(|(from, to)| from.image == to.image)
    }

    /// Whether the rollout is held at a partition now, or was before. A manifest with the new image
    /// and without that partition would release the pods.
    fn changes_held_rollout(&self) -> bool {
        let rollouts = || {
            self.actions
                .iter()
                .filter_map(|action| action.old_and_new_rollout())
        };
        rollouts()
            .next()
            .is_some_and(|(from, _)| from.partition > 0)
            || rollouts()
                .next_back()
                .is_some_and(|(_, to)| to.partition > 0)
    }

    fn has_moved_services_back(&self) -> bool {
        let mut moves = self.actions.iter().filter_map(|action| match action {
            Action::RepointServices { from, to, .. } => Some((from, to)),
            _ => None,
        });
        moves
            .next()
            .zip(moves.next_back())
            .is_some_and(|((from, _), (_, to))| from == to)
    }

    fn is_from_claim_template(&self, field: &WrittenField) -> bool {
        let set = self.snapshot.target_workload();
        let mut templates = set.claim_template_names.iter();
        field.object.kind == AppliedKind::PersistentVolumeClaim
            && templates.any(|it| {
                field
                    .object
                    .name
                    .starts_with(&format!("{it}-{}-", set.name))
            })
    }

    /// The value before the first repair of a field. An edit of a script or an option file
    /// has none: the text may contain a password, so the result only describes that edit.
    fn value_before_repair(&self, field: &WrittenField) -> Option<&Value> {
        self.actions.iter().find_map(|action| {
            let edit = match action {
                Action::Maintain { work, .. } => work.edit()?,
                Action::EditObject { edit, .. } => edit,
                _ => return None,
            };
            match edit.changes.iter().find(|it| it.0 == field.path)? {
                (_, FieldChange::Value { from, .. }) => Some(from),
                _ => None,
            }
        })
    }

    fn former_value(&self, field: &WrittenField) -> Value {
        let old_image = self
            .actions
            .iter()
            .find_map(|it| Some(json!(it.old_and_new_rollout()?.0.image)));
        let old_image = old_image.filter(|_| field.role == FieldRole::Image);
        self.value_before_repair(field)
            .cloned()
            .or(old_image)
            .unwrap_or_default()
    }

    /// One part for each place that has to change. Each field comes with its object as it is now.
    #[must_use]
    pub fn parts(&self, fields: &[(WrittenField, Value)]) -> Vec<CommitPart> {
        merge_parts(
            fields
                .iter()
                .filter_map(|(field, live)| self.part(field, live)),
        )
    }

    fn part(&self, field: &WrittenField, live: &Value) -> Option<CommitPart> {
        let pointer = resolve_names(&field.path, live).filter(|_| !is_generated(live))?;
        let value = match (&field.role, live.pointer(&pointer)) {
            (FieldRole::Partition, None) => json!(0),
            (FieldRole::Size(size), Some(_)) => json!(size),
            (_, value) => value?.clone(),
        };
        let before = self.former_value(field);
        // mariadb-operator fills in these fields if the manifest omits them.
        let is_optional = field.role == FieldRole::Primary
            || pointer.starts_with("/spec/storage/volumeClaimTemplate");
        let is_omitted =
            last_applied_manifest(live).is_some_and(|it| it.pointer(&pointer).is_none());
        let is_unchanged = if field.role == FieldRole::Image && self.continues_upgrade() {
            last_applied_manifest(live)
                .is_some_and(|applied| applied.pointer(&pointer) == Some(&value))
        } else {
            value == before
        };
        if is_unchanged || is_optional && is_omitted {
            return None;
        }

        Some(field.manifest_part(self.snapshot, live, &before, value, is_optional))
    }
}

impl WrittenField {
    /// The lines that change this field from `before` to `value` in the source of the object `live`.
    pub(crate) fn manifest_part(
        &self,
        snapshot: &Snapshot,
        live: &Value,
        before: &Value,
        value: Value,
        is_optional: bool,
    ) -> CommitPart {
        let object = &self.object;
        let release = live["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str();
        let values = release.and_then(|_| {
            chart_lines(
                &self.chart_value(snapshot, live)?,
                before,
                &self.role.chart_setting(&value),
            )
        });
        let condition = if is_optional {
            ", if it sets this field"
        } else {
            ""
        };
        let description = match release {
            Some(release) if self.role == FieldRole::Selector => {
                format!(
                    "The next `helm upgrade` of release {release} may send writers to the old \
                 primary. Switch back before it, or make sure that {object} keeps:"
                )
            }
            Some(release) if values.is_some() => {
                format!(
                    "Before the next `helm upgrade`, set in the values of release {release} (for a \
                 subchart, below its name):"
                )
            }
            Some(release) => format!(
                "Before the next `helm upgrade`, change the values of release \
                 {release}{condition}, so that {object} gets:"
            ),
            None if self.role == FieldRole::Selector => {
                format!(
                    "Before the next `kubectl apply`, replace the selector in your manifest of {object}:"
                )
            }
            None => format!(
                "Before the next `kubectl apply`, change your manifest of {object}{condition}:"
            ),
        };
        let pointer = resolve_names(&self.path, live).unwrap_or_else(|| self.path.clone());
        let lines = values.unwrap_or_else(|| manifest_lines(live, &pointer, value));
        CommitPart { description, lines }
    }
}
