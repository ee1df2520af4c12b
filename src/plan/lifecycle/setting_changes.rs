//! What a plan and its rehearsal say about the settings that the restarts change.

use std::collections::{BTreeMap, BTreeSet};

use diagnose::manifests::config::values::setting_key;
use diagnose::servers::next_start::{
    SettingChange, changed_defaults, lost_settings, noticeable_changes, other_changes,
};
use model::cluster::member_lookup::responding_server;
use model::cluster::settings::ServerSettings;
use model::fact::Fact;
use model::names::Ordinal;
use model::version::series_from_image_tag;
use sql::quote::shell_join;

use super::preview::PreparedOperation;
use super::rehearsal::new_image;
use crate::engine::decision::Note;

/// The settings of the servers that an operation restarts.
pub struct RestartedServers(pub BTreeMap<Ordinal, Fact<ServerSettings>>);

impl RestartedServers {
    #[must_use]
    pub fn plan_notes(&self, prepared: &PreparedOperation) -> Vec<Note> {
        let snapshot = &prepared.snapshot;
        let mut notes = Vec::new();
        let mut members_by_changes: BTreeMap<_, Vec<Ordinal>> = BTreeMap::new();
        for (member, settings) in &self.0 {
            match settings {
                Fact::Known(settings) => {
                    for note in settings
                        .unread_config_maps
                        .iter()
                        .map(|it| Note::warning(format!("{it}.")))
                    {
                        if !notes.contains(&note) {
                            notes.push(note);
                        }
                    }
                    for changes in predict_changes(prepared, *member, settings) {
                        members_by_changes.entry(changes).or_default().push(*member);
                    }
                }
                Fact::Unknown(why) => notes.push(Note::warning(format!(
                    "It is unknown which settings of {} change: {why}.",
                    snapshot.pod_name(*member)
                ))),
            }
        }
        for ((cause, changes), members) in members_by_changes {
            if let Some(details) = describe_changes(prepared, cause, &members, &changes) {
                let names = Vec::from_iter(changes.iter().map(|change| change.name.as_str()));
                let summary = format!("{cause}: {}.", names.join(", "));
                notes.extend([Note::warning(summary), Note::detail(details)]);
            }
        }
        notes
    }

    /// The changes that only the rehearsal has shown, such as those by the option files of an image.
    #[must_use]
    pub fn rehearsal_warning(
        &self,
        prepared: &PreparedOperation,
        member: Ordinal,
        next_values: &BTreeMap<String, String>,
    ) -> Option<String> {
        // A canary returns to the values that all other members have.
        if prepared.task.traits().is_undo {
            return None;
        }
        let settings = self.0.get(&member)?.known()?;
        let predicted = predict_changes(prepared, member, settings)
            .into_iter()
            .flat_map(|it| it.1);
        let named: BTreeSet<String> = predicted.map(|it| it.name).collect();
        let mut changes = noticeable_changes(settings, next_values);
        if new_image(prepared).is_some() {
            changes.extend(other_changes(settings, next_values).0);
        }
        changes.retain(|it| !named.contains(&it.name) && !is_requested(prepared, it));
        describe_changes(
            prepared,
            "the next start changes settings",
            &[member],
            &changes,
        )
    }
}

/// Whether the change is the purpose of the operation.
fn is_requested(prepared: &PreparedOperation, change: &SettingChange) -> bool {
    let Some(task) = prepared.task.traits().new_settings else {
        return false;
    };
    let mut names = task
        .assignments
        .iter()
        .map(|assignment| setting_key(&assignment.name));
    names.any(|name| {
        name == setting_key(&change.name)
            || (name, &*change.name) == ("character_set_server", "collation_server")
    })
}

/// The changes by their cause.
fn predict_changes(
    prepared: &PreparedOperation,
    member: Ordinal,
    settings: &ServerSettings,
) -> [(&'static str, Vec<SettingChange>); 2] {
    let snapshot = &prepared.snapshot;
    let own_image = snapshot.revision_of(member).image;
    let image = new_image(prepared).unwrap_or(&own_image);
    let running =
        responding_server(snapshot, member).map(|it| (it.version.major, it.version.minor));
    let defaults = running
        .zip(series_from_image_tag(image))
        .filter(|(from, to)| from < to)
        .map(|(from, to)| changed_defaults(settings, from, to));
    let mut lost = lost_settings(settings, snapshot);
    lost.retain(|change| !is_requested(prepared, change));

    [
        (
            "The new version changes defaults",
            defaults.unwrap_or_default(),
        ),
        ("The restart reverts a SET GLOBAL", lost),
    ]
}

fn describe_changes(
    prepared: &PreparedOperation,
    cause: &str,
    members: &[Ordinal],
    changes: &[SettingChange],
) -> Option<String> {
    changes.first()?;
    let snapshot = &prepared.snapshot;
    let options = Vec::from_iter(changes.iter().filter_map(|change| change.option.clone()));
    let list = Vec::from_iter(
        changes
            .iter()
            .map(|it| format!("{} {}", it.name, it.description)),
    );
    let pods = snapshot.pod_names(members.iter()).join(", ");
    let text = format!("{cause} on {pods}: {}.", list.join("; "));
    Some(if options.is_empty() {
        text
    } else {
        let (name, options) = (&snapshot.target.name, shell_join(&options));
        format!(
            "{text} To keep the present values, first run `kubectl mariadb config set {name} {options}`."
        )
    })
}
