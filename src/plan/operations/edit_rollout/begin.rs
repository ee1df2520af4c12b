//! Turns edits of objects into the steps of an operation.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use diagnose::manager::mariadb_object;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::UpdateStrategy;
use model::names::Ordinal;

use super::{EditRollout, Stage};
use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::maintenance::{EditedObject, FieldChange, ObjectEdit};
use crate::engine::decision::{Note, Step, StepId};
use crate::operations::rolling::restart::begin_restart;

/// mariadb-operator does not watch a ConfigMap of the user, but any change of its own object.
const WAKE_UP_ANNOTATION: &str = "/metadata/annotations/kubectl-mariadb.config-changed";

/// A change of objects that has not begun.
pub(crate) struct Edits<'a> {
    /// Each with a member whose workload has the field.
    pub edits: Vec<(Ordinal, &'a ObjectEdit)>,
    /// By the name of the workload.
    pub sources: &'a BTreeMap<String, ConfigSources>,
    /// Whether a server has the change only after a start.
    pub needs_start: bool,
}

/// What comes before the edits, and after the restart.
#[derive(Default)]
pub(crate) struct ServerSteps {
    pub changes: Vec<Step>,
    pub checks: Vec<Step>,
}

pub(crate) fn step(text: String, action: Action) -> Step {
    Step::new(StepId::Configure(text.clone()), text, action)
}

fn edit_step(ordinal: Ordinal, edit: ObjectEdit, is_hold: bool) -> Step {
    let undo = Box::new(edit.reversed());
    Step {
        undo_action: Some(Action::EditObject {
            ordinal,
            edit: undo,
            is_hold,
        }),
        ..step(
            edit.description.clone(),
            Action::EditObject {
                ordinal,
                edit: Box::new(edit),
                is_hold,
            },
        )
    }
}

fn value_edit(
    description: String,
    object: EditedObject,
    pointer: &str,
    (from, to): (Value, Value),
) -> ObjectEdit {
    let changes = vec![(pointer.to_owned(), FieldChange::Value { from, to })];
    ObjectEdit {
        description,
        object,
        changes,
    }
}

impl Edits<'_> {
    /// Whether an edit leads to a new revision of the pod template.
    fn changes_template(
        &self,
        snapshot: &Snapshot,
        (member, edit): (Ordinal, &ObjectEdit),
    ) -> bool {
        let Some(object) = &self.sources[&snapshot.workload_of(member).name].mariadb else {
            return edit.object == EditedObject::Workload;
        };
        // The operator puts a hash of its option file into the template.
        let is_hashed = match &edit.object {
            EditedObject::ConfigMap(name) => {
                object["spec"]["myCnfConfigMapKeyRef"]["name"] == **name
            }
            EditedObject::MariaDb | EditedObject::Workload => true,
        };
        is_hashed && object["spec"]["updateStrategy"]["type"] != "Never"
    }

    fn template_edits(&self, snapshot: &Snapshot) -> Vec<(Ordinal, &ObjectEdit)> {
        let edits = self.edits.iter().copied();
        edits
            .filter(|edit| self.changes_template(snapshot, *edit))
            .collect()
    }

    pub(crate) fn restarts_pods(&self, snapshot: &Snapshot) -> bool {
        self.needs_start || !self.template_edits(snapshot).is_empty()
    }

    /// The step that keeps the pods of a workload from being replaced without checks.
    fn hold_step(&self, snapshot: &Snapshot, member: Ordinal) -> Option<Step> {
        let set = snapshot.workload_of(member);
        let sources = &self.sources[&set.name];
        let description = format!("set the update strategy of {} to OnDelete", set.name);
        let edit = match &sources.mariadb {
            Some(object) => {
                let from = object["spec"]["updateStrategy"]["type"].clone();
                (from != "OnDelete").then_some(())?;
                value_edit(
                    description,
                    EditedObject::MariaDb,
                    "/spec/updateStrategy/type",
                    (from, json!("OnDelete")),
                )
            }
            None if !set.is_stateful_set() => {
                set.overlapping_strategy.as_ref()?;
                let action = Action::SetDeploymentStrategy {
                    strategy: json!({"type": "Recreate"}),
                };
                let description =
                    "set the strategy to Recreate, so that the old server stops first";
                return Some(Step::new(StepId::SetStrategy, description, action));
            }
            None if set.update_strategy == UpdateStrategy::OnDelete => return None,
            None => {
                let from = sources.workload["spec"]["updateStrategy"].clone();
                value_edit(
                    description,
                    EditedObject::Workload,
                    "/spec/updateStrategy",
                    (from, json!({"type": "OnDelete"})),
                )
            }
        };
        Some(edit_step(member, edit, true))
    }

    /// # Errors
    /// The topology of a cluster that has to restart is unknown.
    pub fn begin<P>(
        &self,
        snapshot: &Snapshot,
        purpose: P,
        steps: ServerSteps,
        notes: Vec<Note>,
    ) -> Result<BeginDecision<EditRollout<P>>, Why> {
        let name = &snapshot.target.name;
        if self.edits.is_empty() && steps.changes.is_empty() && !self.needs_start {
            return Ok(BeginDecision::NothingToDo(format!(
                "{name} runs and is configured like this already"
            )));
        }
        if !self.edits.is_empty()
            && mariadb_object(snapshot).is_some_and(|object| object.spec.is_suspended)
        {
            let summary = format!(
                "mariadb-operator is suspended for {name}: it would not apply the settings"
            );
            let refusal = Refusal::new(&rules::NO_PARTITION_CONTROL, summary);
            return Ok(BeginDecision::Refuse(
                refusal.suggest(Verb::Unsuspend, name),
            ));
        }

        let template_edits = self.template_edits(snapshot);
        let held = BTreeMap::from_iter(
            template_edits
                .iter()
                .map(|(member, _)| (member.workload_name(), *member)),
        );
        let holds = Vec::from_iter(
            held.values()
                .filter_map(|member| self.hold_step(snapshot, *member)),
        );
        let mut first_steps = steps.changes;
        first_steps.extend(holds.iter().cloned());
        first_steps.extend(
            self.edits
                .iter()
                .map(|(member, edit)| edit_step(*member, (*edit).clone(), false)),
        );

        let mut releases = Vec::from_iter(holds.iter().filter_map(|hold| {
            let action = hold.undo_action.clone()?;
            let Action::EditObject { ordinal, .. } = &action else {
                return None;
            };
            Some(
                step(
                    format!("restore the update strategy of {}", ordinal.workload_name()),
                    action,
                )
                .into_unconfirmed(),
            )
        }));
        if let Some((member, _)) = template_edits
            .iter()
            .find(|(_, edit)| matches!(edit.object, EditedObject::ConfigMap(_)))
        {
            let description =
                "annotate the MariaDB object, so that the operator reads the ConfigMap".to_owned();
            let wake_up = edit_step(
                *member,
                value_edit(
                    description,
                    EditedObject::MariaDb,
                    WAKE_UP_ANNOTATION,
                    (Value::Null, json!("true")),
                ),
                true,
            );
            releases.extend(wake_up.undo_action.clone().map(|action| {
                step("remove that annotation".to_owned(), action).into_unconfirmed()
            }));
            first_steps.push(wake_up);
        }

        let procedure = |restart| EditRollout {
            purpose,
            stage: Stage::Edit,
            first_steps,
            restart,
            last_steps: steps
                .checks
                .into_iter()
                .chain(releases.iter().cloned())
                .collect(),
            holds,
            releases,
            started: Vec::new(),
            changed_templates: held.keys().map(|name| (*name).to_owned()).collect(),
            needs_start: self.needs_start,
            revision: snapshot.target_workload().update_revision.clone(),
            revert: None,
            faults: Vec::new(),
            notes,
        };
        Ok(if self.restarts_pods(snapshot) {
            begin_restart(None, snapshot)?.map(|restart| procedure(Some(restart)))
        } else {
            BeginDecision::begin_from_snapshot(snapshot, procedure(None))
        })
    }
}
