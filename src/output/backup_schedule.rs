//! The plan and the result of `backup schedule`.

use serde::Serialize;
use serde_json::{Value, json};

use super::CommandOutput;
use super::style::TextStyle;
use super::styled::StyledText;
use crate::cli::global::OutputFormat;
use crate::decide::schedules::{ScheduleName, SchedulePlan, object_reference};
use crate::failure::Exit;
use crate::model::names::Target;

/// A schedule of backups that is created, changed or removed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduleChange {
    /// The namespace of the cluster.
    pub namespace: String,
    pub name: String,
    pub schedule: String,
    /// The new settings of the schedule. `null` if the schedule is removed.
    pub settings: Option<ScheduleSettingsStatus>,
    pub changes: Vec<ChangedObject>,
    pub notes: Vec<String>,
    /// Whether this is a dry run, in which nothing was changed.
    #[serde(rename = "dryRun")]
    pub is_dry_run: bool,
    /// The Job that was started to make a backup immediately, if any.
    pub job: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ScheduledBackups"))]
pub struct ScheduleSettingsStatus {
    pub cron: String,
    /// The cron schedule on which binary logs are copied. `null` if they are not copied.
    pub logs_cron: Option<String>,
    /// Where the backups are stored, in the form that `backup list` accepts.
    pub storage: String,
    /// Which backups are kept, in words.
    #[serde(rename = "keep")]
    pub retention: String,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangedObject {
    /// What happens to the object: `create`, `update`, `replace` or `delete`.
    pub action: &'static str,
    /// The changed object, as `KIND/NAME`.
    pub object: String,
}

impl ScheduleChange {
    #[must_use]
    pub fn from_plan(target: &Target, schedule: &ScheduleName, plan: &SchedulePlan) -> Self {
        let changes = plan.changes.iter().map(|change| ChangedObject {
            action: change.verb(),
            object: object_reference(change.object()),
        });
        let settings =
            plan.requested_schedule
                .as_ref()
                .map(|(request, wanted)| ScheduleSettingsStatus {
                    cron: request.cron.to_string(),
                    logs_cron: wanted.logs_cron.as_ref().map(ToString::to_string),
                    storage: request.storage.to_string(),
                    retention: request.retention.to_string(),
                });

        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            schedule: schedule.to_string(),
            settings,
            changes: changes.collect(),
            notes: plan
                .requested_schedule
                .iter()
                .flat_map(|(_, wanted)| wanted.notes.clone())
                .collect(),
            is_dry_run: true,
            job: None,
        }
    }

    pub fn render_plan(&self, out: &mut StyledText) {
        let cluster = format!("{}/{}", self.namespace, self.name);
        let summary = match &self.settings {
            None => format!(
                "Remove the schedule {} of {cluster}. Its backups stay.",
                self.schedule
            ),
            Some(settings) => format!(
                "Back up {cluster} to {} at '{}', and keep {}.",
                settings.storage, settings.cron, settings.retention
            ),
        };
        out.push_wrapped(Vec::new(), TextStyle::Plain, &summary);
        if let Some(cron) = self
            .settings
            .as_ref()
            .and_then(|settings| settings.logs_cron.as_ref())
        {
            out.push_line(
                TextStyle::Plain,
                format!("Copy its binary logs at '{cron}'."),
            );
        }

        out.end_line();
        for ChangedObject { action, object } in &self.changes {
            out.push_line(TextStyle::Plain, format!("  {action:<8}{object}"));
        }
        out.end_line();
        for note in &self.notes {
            out.push_wrapped(Vec::new(), TextStyle::Warning, note);
        }
    }
}

impl CommandOutput for ScheduleChange {
    const KIND: &'static str = "BackupSchedule";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        if self.is_dry_run {
            self.render_plan(out);
            return out.push_line(TextStyle::Plain, "Nothing was changed (dry run).");
        }

        let Self { name, schedule, .. } = self;
        let text = match (&self.settings, &self.job) {
            (None, _) => format!("The schedule {schedule} is removed. Its backups stay."),
            (Some(settings), Some(_)) => format!(
                "The schedule {schedule} is in place, and has made a backup: `kubectl mariadb backup list {}` shows it.",
                settings.storage
            ),
            (Some(_), None) => format!(
                "The schedule {schedule} is in place: `kubectl mariadb backup show {name}` shows its last success."
            ),
        };
        out.push_wrapped(Vec::new(), TextStyle::Good, &text);
    }

    fn name_lines(&self) -> Vec<String> {
        self.changes
            .iter()
            .map(|change| change.object.clone())
            .collect()
    }

    fn exit_status(&self) -> Exit {
        Exit::Ok
    }
}

/// Formats manifests for `kubectl apply`. `None` if there are none, or if the format is not JSON or
/// YAML.
#[must_use]
pub fn format_manifests(format: OutputFormat, manifests: &[&Value]) -> Option<String> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": manifests});
    match format {
        _ if manifests.is_empty() => None,
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => None,
        OutputFormat::Json => Some(format!("{list:#}\n")),
        OutputFormat::Jsonl => Some(
            manifests
                .iter()
                .map(|manifest| format!("{manifest}\n"))
                .collect(),
        ),
        OutputFormat::Yaml => {
            let to_yaml = |manifest| {
                serde_saphyr::to_string(manifest).expect("JSON values are valid in YAML")
            };
            Some(
                manifests
                    .iter()
                    .map(to_yaml)
                    .collect::<Vec<_>>()
                    .join("---\n"),
            )
        }
    }
}
