//! What a change of settings says about itself.

use serde_json::json;

use diagnose::manager::chart::{KnownRelease, place_options};
use diagnose::manager::mariadb_object;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::finding::note_with_lines;
use model::cluster::snapshot::Snapshot;

use super::SettingsChange;
use super::begin::config_command;
use crate::engine::decision::action::Action;
use crate::engine::decision::maintenance::FieldChange;
use crate::engine::procedure::OperationSummary;

impl SettingsChange {
    fn list_assignments(&self) -> String {
        if let Some(resize) = &self.resize {
            let fields = resize.limits.fields().into_iter();
            return Vec::from_iter(
                fields
                    .map(|(key, value)| format!("a {key} limit of {value}").replace("cpu", "CPU")),
            )
            .join(" and ");
        }
        Vec::from_iter(self.assignments.iter().map(ToString::to_string)).join(", ")
    }

    #[must_use]
    pub(crate) fn title(&self, cluster: &str) -> String {
        let verb = if self.options.is_empty() && self.resize.is_none() {
            "Unset"
        } else {
            "Set"
        };
        format!("{verb} {} on {cluster}", self.list_assignments())
    }

    #[must_use]
    pub const fn is_reverted(&self) -> bool {
        self.revert.is_some()
    }

    pub(super) fn pod_with_other_limits(&self, snapshot: &Snapshot) -> Option<String> {
        let limits = self.resize.as_ref()?.limits;
        let member = snapshot
            .desired_ordinals()
            .find(|member| limits.present(snapshot, *member) != limits)?;
        Some(snapshot.pod_name(member))
    }

    pub(super) fn summarize(&self, snapshot: &Snapshot) -> OperationSummary {
        let cluster = &snapshot.target.name;
        let (list, faults) = (self.list_assignments(), self.faults.join("; "));
        let message = match self
            .revert
            .as_ref()
            .and_then(|revert| revert.cause.as_ref())
        {
            Some(cause) if faults.is_empty() => {
                format!("Not changed: {cause}. All settings are as before.")
            }
            Some(cause) => format!("Not changed: {cause}. Until its next restart, {faults}."),
            None if !faults.is_empty() => format!("The configuration is changed, but {faults}."),
            None if let Some(pod) = self.pod_with_other_limits(snapshot) => {
                let message = format!(
                    "The template is changed, but {pod} has other limits: a webhook or an autoscaler may set them."
                );
                return OperationSummary::new(message);
            }
            None if let Some(pool) =
                self.resize.as_ref().and_then(|resize| resize.offered_pool) =>
            {
                let message = format!(
                    "{cluster} runs with {list}. The server uses more memory for data only with a larger buffer pool."
                );
                return OperationSummary::new(message).suggest(
                    Verb::SetConfig,
                    &format!("{cluster} innodb_buffer_pool_size={}M", pool >> 20),
                );
            }
            None if self.options.is_empty() && self.resize.is_none() => {
                return OperationSummary::new(format!(
                    "{cluster} no longer sets {list}, also after a restart."
                ));
            }
            None => {
                return OperationSummary::new(format!(
                    "{cluster} runs with {list}, also after a restart."
                ));
            }
        };
        OperationSummary::new(message).suggest(Verb::ShowConfig, cluster)
    }

    /// What the user's manifest or Helm values need, so that their next use keeps the change.
    #[must_use]
    pub fn manifest_notes(&self, snapshot: &Snapshot, release: Option<&str>) -> Vec<String> {
        if self.revert.is_some() || self.places.is_empty() {
            return Vec::new();
        }
        let before = if release.is_some() {
            "Before the next `helm upgrade`"
        } else {
            "Before the next `kubectl apply`"
        };
        let source = release.map_or_else(
            || "your manifest".to_owned(),
            |release| format!("the values of release {release}"),
        );
        if self.options.is_empty() {
            return vec![format!(
                "{before}, remove {} from {source}.",
                self.list_assignments()
            )];
        }
        if let Some(known) = KnownRelease::new(release, &snapshot.target_workload().pod_layout) {
            let mut lines = self.places.iter().flat_map(|(_, lines)| lines);
            if let Some(list) = known.chart.arguments_value()
                && lines.all(|line| line.starts_with("--"))
            {
                let items = Vec::from_iter(
                    self.options
                        .iter()
                        .map(|option| format!("- {}", json!(option))),
                );
                return vec![note_with_lines(
                    &format!("{before}, add to the list {list} in {source}:"),
                    &items,
                )];
            }
            let options = self
                .options
                .iter()
                .map(|option| option[2..].to_owned())
                .collect();
            let (place, lines) = place_options(snapshot, Some(&known), options);
            return vec![note_with_lines(
                &format!("{before}, add to {place}:"),
                &lines,
            )];
        }
        let note = |(place, lines): &(String, Vec<String>)| {
            note_with_lines(
                &format!("{before}, change {source} so that {place} has:"),
                lines,
            )
        };
        self.places.iter().map(note).collect()
    }

    /// The commands that end the holds, and complete the change.
    pub(crate) fn manual_commands(&self, snapshot: &Snapshot) -> Vec<NextCommand> {
        let release = |action: &Action| {
            let Action::EditObject { ordinal, edit, .. } = action else {
                return None;
            };
            let (pointer, FieldChange::Value { to, .. }) = edit.changes.first()? else {
                return None;
            };
            pointer
                .starts_with("/spec/updateStrategy")
                .then(|| match mariadb_object(snapshot) {
                    Some(object) => SpecChange::Merge(json!({"updateStrategy": {"type": to}}))
                        .of_mariadb(object.api_group, &object.name),
                    None => SpecChange::Merge(json!({"updateStrategy": to}))
                        .of_stateful_set(ordinal.workload_name()),
                })
        };
        let name = &snapshot.target.name;
        let mut commands = Vec::from_iter(
            self.last_steps
                .iter()
                .filter_map(|step| release(&step.action)),
        );
        commands.push(Verb::Wait.command(&format!("{name} --for=healthy")));
        commands.push(match self.revert {
            None if let Some(resize) = &self.resize => resize.limits.command(name),
            None => config_command(name, &self.assignments),
            Some(_) => Verb::ShowConfig.command(name),
        });
        commands
    }
}
