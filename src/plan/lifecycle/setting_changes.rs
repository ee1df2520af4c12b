//! What a plan and its rehearsal say about the settings that the restarts change.

use std::collections::{BTreeMap, BTreeSet};

use diagnose::manifests::config::values::setting_key;
use diagnose::servers::next_start::{
    SettingChange, describe_how_to_keep, lost_settings, noticeable_changes, other_changes,
};
use model::cluster::settings::ServerSettings;
use model::fact::Fact;
use model::names::Ordinal;

use super::preview::PreparedOperation;
use super::rehearsal::{RehearsalReport, new_image};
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
                    let changes = reverted_settings(prepared, settings);
                    members_by_changes.entry(changes).or_default().push(*member);
                }
                Fact::Unknown(why) => notes.push(Note::warning(format!(
                    "It is unknown which settings of {} change: {why}.",
                    snapshot.pod_name(*member)
                ))),
            }
        }
        notes.extend(change_notes(
            prepared,
            "The restart reverts a SET GLOBAL",
            members_by_changes,
        ));
        notes
    }

    /// The notes of an upgrade about the variables that its rehearsals have reported.
    #[must_use]
    pub fn new_version_notes(
        &self,
        prepared: &PreparedOperation,
        reports: &[(Ordinal, RehearsalReport)],
    ) -> Vec<Note> {
        let mut members_by_changes: BTreeMap<_, Vec<Ordinal>> = BTreeMap::new();
        let mut others = BTreeSet::new();
        for (member, report) in reports {
            let changes = self.rehearsed_changes(prepared, *member, &report.variables);
            members_by_changes.entry(changes).or_default().push(*member);
            if let Some(settings) = self.0.get(member).and_then(Fact::known) {
                let (_, changes) = other_changes(settings, &report.variables);
                others.extend(changes.iter().map(SettingChange::to_string));
            }
        }
        let mut notes = change_notes(
            prepared,
            "The new version changes settings",
            members_by_changes,
        );
        if !others.is_empty() {
            let list = Vec::from_iter(others).join("; ");
            notes.push(Note::detail(format!("Few notice these changes: {list}.")));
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
        let changes = self.rehearsed_changes(prepared, member, next_values);
        describe_changes(
            prepared,
            "the next start changes settings",
            &[member],
            &changes,
        )
    }

    fn rehearsed_changes(
        &self,
        prepared: &PreparedOperation,
        member: Ordinal,
        next_values: &BTreeMap<String, String>,
    ) -> Vec<SettingChange> {
        let settings = self.0.get(&member).and_then(Fact::known);
        // In an undo, a canary returns to the values that all other members have.
        let (Some(settings), false) = (settings, prepared.task.traits().is_undo) else {
            return Vec::new();
        };
        let reverted = reverted_settings(prepared, settings);
        let mut changes = noticeable_changes(settings, next_values);
        if new_image(prepared).is_some() {
            changes.extend(other_changes(settings, next_values).0);
        }
        changes.retain(|change| {
            reverted.iter().all(|named| named.name != change.name)
                && !is_requested(prepared, change)
        });
        changes
    }
}

/// A warning with the names, and a detail with the values, for each set of changes.
fn change_notes(
    prepared: &PreparedOperation,
    cause: &str,
    members_by_changes: BTreeMap<Vec<SettingChange>, Vec<Ordinal>>,
) -> Vec<Note> {
    let mut notes = Vec::new();
    for (changes, members) in members_by_changes {
        if let Some(details) = describe_changes(prepared, cause, &members, &changes) {
            let names = Vec::from_iter(changes.iter().map(SettingChange::headline));
            let summary = format!("{cause}: {}.", names.join(", "));
            notes.extend([Note::warning(summary), Note::detail(details)]);
        }
    }
    notes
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

fn reverted_settings(
    prepared: &PreparedOperation,
    settings: &ServerSettings,
) -> Vec<SettingChange> {
    let mut lost = lost_settings(settings, &prepared.snapshot);
    lost.retain(|change| !is_requested(prepared, change));
    lost
}

fn describe_changes(
    prepared: &PreparedOperation,
    cause: &str,
    members: &[Ordinal],
    changes: &[SettingChange],
) -> Option<String> {
    changes.first()?;
    let snapshot = &prepared.snapshot;
    let list = Vec::from_iter(changes.iter().map(SettingChange::to_string)).join("; ");
    let pods = snapshot.pod_names(members.iter()).join(", ");
    let mut sentences = vec![format!("{cause} on {pods}: {list}.")];
    sentences.extend(describe_how_to_keep(&snapshot.target.name, changes));
    Some(sentences.join(" "))
}
