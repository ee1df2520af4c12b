//! Turns a checked change of settings into the steps of an operation.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use diagnose::manager::mariadb_object;
use diagnose::manifests::config::change::{ConfigChange, SettingsEdit};
use diagnose::manifests::config::values::Assignment;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::settings::{ConfigSources, VariableValue};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::UpdateStrategy;
use model::names::Ordinal;
use sql::quote::shell_join;

use super::{SettingsChange, Stage};
use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::maintenance::{EditedObject, FieldChange, ObjectEdit};
use crate::engine::decision::{Note, Step, StepId};
use crate::operations::rolling::restart::begin_restart;

/// mariadb-operator does not watch a ConfigMap of the user, but any change of its own object.
const WAKE_UP_ANNOTATION: &str = "/metadata/annotations/kubectl-mariadb.config-changed";

#[derive(Clone, Debug)]
pub struct ConfigRequest {
    pub change: ConfigChange,
    /// By the name of the workload.
    pub sources: BTreeMap<String, ConfigSources>,
}

/// `config set` or `config unset` for these assignments, which are all of one kind.
#[must_use]
pub fn config_command<'a>(
    cluster: &str,
    assignments: impl IntoIterator<Item = &'a Assignment>,
) -> NextCommand {
    let mut assignments = assignments.into_iter().peekable();
    let verb = if assignments
        .peek()
        .is_some_and(|first| first.value.is_none())
    {
        "unset"
    } else {
        "set"
    };
    let words = ["config", verb, cluster].map(str::to_owned).into_iter();
    NextCommand::from_words(words.chain(assignments.map(ToString::to_string)))
}

pub(super) fn step(text: String, action: Action) -> Step {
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

fn list(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(String::as_str)).join(", ")
}

impl ConfigRequest {
    #[must_use]
    pub fn command_line(&self, cluster: &str) -> String {
        let command = match &self.change.resize {
            Some(resize) => resize.limits.command(cluster),
            None => config_command(cluster, &self.change.assignments),
        };
        shell_join(&command.words())
    }

    /// Whether an edit leads to a new revision of the pod template.
    fn changes_template(&self, snapshot: &Snapshot, edit: &SettingsEdit) -> bool {
        let Some(object) = &self.sources[&snapshot.workload_of(edit.member).name].mariadb else {
            return edit.edit.object == EditedObject::Workload;
        };
        // The operator puts a hash of its option file into the template.
        let is_hashed = match &edit.edit.object {
            EditedObject::ConfigMap(name) => {
                object["spec"]["myCnfConfigMapKeyRef"]["name"] == **name
            }
            EditedObject::MariaDb | EditedObject::Workload => true,
        };
        is_hashed && object["spec"]["updateStrategy"]["type"] != "Never"
    }

    fn template_edits(&self, snapshot: &Snapshot) -> Vec<&SettingsEdit> {
        let edits = self.change.edits.iter();
        edits
            .filter(|edit| self.changes_template(snapshot, edit))
            .collect()
    }

    #[must_use]
    pub(crate) fn restarts_pods(&self, snapshot: &Snapshot) -> bool {
        self.change.needs_start() || !self.template_edits(snapshot).is_empty()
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

    fn notes(&self, snapshot: &Snapshot) -> Vec<Note> {
        let (change, name) = (&self.change, &snapshot.target.name);
        let mut notes = Vec::from_iter(change.warnings.iter().map(Note::warning));
        if let Some(resize) = &change.resize {
            notes.push(Note::undo(resize.former.map_or_else(
                || {
                    let object = if mariadb_object(snapshot).is_some() {
                        format!("mariadb/{name}")
                    } else {
                        snapshot.target_workload().path()
                    };
                    format!("Remove the new limits from `resources`, with `kubectl edit {object}`.")
                },
                |former| {
                    format!(
                        "`kubectl mariadb {}`",
                        shell_join(&former.command(name).words())
                    )
                },
            )));
        } else if !change.static_names.is_empty() {
            notes.push(Note::warning(format!(
                "Only a restart changes {}.",
                list(&change.static_names)
            )));
        } else if !self.restarts_pods(snapshot) {
            notes.push(Note::clients("They keep working: no server restarts."));
        } else if mariadb_object(snapshot).is_some() {
            notes.push(Note::warning("mariadb-operator restarts the pods after any change of its option file. This command does that in its place."));
        } else {
            notes.push(Note::warning(
                "The change can last only in the arguments, so the pods restart.",
            ));
        }

        let (sets, unsets): (Vec<_>, Vec<_>) =
            change.undo.iter().partition(|undo| undo.value.is_some());
        let commands = [sets, unsets].into_iter().filter(|undo| !undo.is_empty());
        let commands = commands.map(|undo| {
            format!(
                "`kubectl mariadb {}`",
                shell_join(&config_command(name, undo).words())
            )
        });
        let commands = Vec::from_iter(commands).join(" and ");
        notes.extend((!commands.is_empty()).then(|| Note::undo(commands)));
        notes
    }

    /// # Errors
    /// The topology of a cluster that has to restart is unknown.
    pub fn begin(&self, snapshot: &Snapshot) -> Result<BeginDecision<SettingsChange>, Why> {
        let (change, name) = (&self.change, &snapshot.target.name);
        if change.edits.is_empty() && change.live.is_empty() && change.static_names.is_empty() {
            return Ok(BeginDecision::NothingToDo(format!(
                "{name} runs and is configured like this already"
            )));
        }
        if !change.edits.is_empty()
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

        let set_step =
            |(ordinal, (new, old)): (&Ordinal, &(Vec<VariableValue>, Vec<VariableValue>))| {
                let action = |values: &Vec<VariableValue>| Action::SetVariables {
                    ordinal: *ordinal,
                    values: values.clone(),
                };
                Step {
                    undo_action: Some(action(old)),
                    ..step(
                        format!("run SET GLOBAL on {}", snapshot.pod_name(*ordinal)),
                        action(new),
                    )
                }
            };
        let template_edits = self.template_edits(snapshot);
        let held = BTreeMap::from_iter(
            template_edits
                .iter()
                .map(|edit| (edit.member.workload_name(), edit.member)),
        );
        let holds = Vec::from_iter(
            held.values()
                .filter_map(|member| self.hold_step(snapshot, *member)),
        );
        let mut first_steps = Vec::from_iter(change.live.iter().map(set_step));
        first_steps.extend(holds.iter().cloned());
        first_steps.extend(
            change
                .edits
                .iter()
                .map(|edit| edit_step(edit.member, edit.edit.clone(), false)),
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
        if let Some(edit) = template_edits
            .iter()
            .find(|edit| matches!(edit.edit.object, EditedObject::ConfigMap(_)))
        {
            let description =
                "annotate the MariaDB object, so that the operator reads the ConfigMap".to_owned();
            let wake_up = edit_step(
                edit.member,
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
        let check = step(
            "read the values back".to_owned(),
            Action::CheckVariables {
                values: change.expected.clone(),
            },
        );

        let restarts_pods = self.restarts_pods(snapshot);
        let procedure = |restart| SettingsChange {
            resize: change.resize.clone(),
            assignments: change.assignments.clone(),
            options: change.arguments(),
            needs_rehearsal: change.needs_rehearsal,
            stage: Stage::Edit,
            first_steps,
            restart,
            last_steps: [check]
                .into_iter()
                .chain(releases.iter().cloned())
                .collect(),
            holds,
            releases,
            started: Vec::new(),
            changed_templates: held.keys().map(|name| (*name).to_owned()).collect(),
            needs_start: change.needs_start(),
            revision: snapshot.target_workload().update_revision.clone(),
            revert: None,
            faults: Vec::new(),
            notes: self.notes(snapshot),
            session_names: if restarts_pods {
                String::new()
            } else {
                list(&change.session_names)
            },
            places: change
                .edits
                .iter()
                .map(|edit| (edit.place.clone(), edit.lines.clone()))
                .collect(),
        };
        Ok(if restarts_pods {
            begin_restart(None, snapshot)?.map(|restart| procedure(Some(restart)))
        } else {
            BeginDecision::begin_from_snapshot(snapshot, procedure(None))
        })
    }
}
