//! The plan and the result of `backup schedule`.

use serde::Serialize;
use serde_json::{Value, json};

use super::Screen;
use super::style::Label;
use super::styled::Styled;
use crate::cli::global::Format;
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
    /// `null`: the schedule is removed.
    pub settings: Option<ScheduledBackups>,
    pub changes: Vec<ChangedObject>,
    pub notes: Vec<String>,
    /// Nothing was changed.
    pub dry_run: bool,
    /// The Job that has made a backup at once.
    pub job: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduledBackups {
    pub cron: String,
    /// When binary logs are copied. `null`: never.
    pub logs_cron: Option<String>,
    /// The argument for `backup list`.
    pub storage: String,
    /// Which backups are kept, in words.
    pub keep: String,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangedObject {
    /// `create`, `update`, `replace` or `delete`.
    pub action: &'static str,
    /// `KIND/NAME`.
    pub object: String,
}

impl ScheduleChange {
    #[must_use]
    pub fn planned(target: &Target, schedule: &ScheduleName, plan: &SchedulePlan) -> Self {
        let changes = plan.changes.iter().map(|change| ChangedObject {
            action: change.verb(),
            object: object_reference(change.object()),
        });
        let settings = plan
            .wanted
            .as_ref()
            .map(|(request, wanted)| ScheduledBackups {
                cron: request.cron.to_string(),
                logs_cron: wanted.logs_cron.as_ref().map(ToString::to_string),
                storage: request.storage.to_string(),
                keep: request.retention.to_string(),
            });
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            schedule: schedule.to_string(),
            settings,
            changes: changes.collect(),
            notes: plan
                .wanted
                .iter()
                .flat_map(|(_, it)| it.notes.clone())
                .collect(),
            dry_run: true,
            job: None,
        }
    }

    pub fn show_plan(&self, out: &mut Styled) {
        let cluster = format!("{}/{}", self.namespace, self.name);
        let summary = match &self.settings {
            None => format!(
                "Remove the schedule {} of {cluster}. Its backups stay.",
                self.schedule
            ),
            Some(it) => format!(
                "Back up {cluster} to {} at '{}', and keep {}.",
                it.storage, it.cron, it.keep
            ),
        };
        out.hanging(Vec::new(), Label::Plain, &summary);
        if let Some(cron) = self.settings.as_ref().and_then(|it| it.logs_cron.as_ref()) {
            out.line(Label::Plain, format!("Copy its binary logs at '{cron}'."));
        }

        out.end_line();
        for ChangedObject { action, object } in &self.changes {
            out.line(Label::Plain, format!("  {action:<8}{object}"));
        }
        out.end_line();
        for note in &self.notes {
            out.hanging(Vec::new(), Label::Warning, note);
        }
    }
}

impl Screen for ScheduleChange {
    const KIND: &'static str = "BackupSchedule";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        if self.dry_run {
            self.show_plan(out);
            return out.line(Label::Plain, "Nothing was changed (dry run).");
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
        out.hanging(Vec::new(), Label::Good, &text);
    }

    fn names(&self) -> Vec<String> {
        self.changes.iter().map(|it| it.object.clone()).collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}

/// Manifests for `kubectl apply`. `None`: there are none, or the format is for users.
#[must_use]
pub fn manifests_text(format: Format, manifests: &[&Value]) -> Option<String> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": manifests});
    match format {
        _ if manifests.is_empty() => None,
        Format::Table | Format::Wide | Format::Name => None,
        Format::Json => Some(format!("{list:#}\n")),
        Format::Jsonl => Some(manifests.iter().map(|it| format!("{it}\n")).collect()),
        Format::Yaml => {
            let to_yaml = |it| serde_saphyr::to_string(it).expect("JSON values are valid in YAML");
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
