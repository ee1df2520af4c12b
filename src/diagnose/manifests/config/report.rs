//! Compares what the servers run with what is configured.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::settings::{Variable, canonical_name};
use model::names::Ordinal;

use super::ClusterConfig;
use super::declarations::{Declaration, MemberConfig};
use super::values::{
    Assignment, has_value, is_free_text, is_number, is_secret, setting_key, shorten_size,
    suggest_name, why_fixed,
};
use crate::servers::next_start::RUNTIME_STATE_PREFIXES;

const HIDDEN_VALUE: &str = "(hidden)";
/// The beginnings of the texts that the server reports as they were given.
const COMPARABLE_TEXTS: [&str; 4] = [
    "character_set_server",
    "collation_server",
    "default_time_zone",
    "default_storage_engine",
];

/// Why a running value is not the configured one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    AwaitsRestart,
    SetBySql,
    Adjusted,
    /// The server does not read the declaration, for this reason.
    Ignored(String),
    /// The value and the place of a declaration that a later one overrides.
    Overrides {
        value: String,
        place: String,
    },
}

impl std::fmt::Display for Gap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::AwaitsRestart => f.write_str("it waits for a restart"),
            Self::SetBySql => f.write_str("SET GLOBAL has changed it, until the next restart"),
            Self::Adjusted => f.write_str("the server has read it, and uses another value"),
            Self::Ignored(reason) => f.write_str(reason),
            Self::Overrides { value, place } => {
                write!(f, "the value {value} in {place} is overridden")
            }
        }
    }
}

/// One setting of one or more servers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    pub name: String,
    /// `None` for an option that is no variable.
    pub running: Option<String>,
    pub configured: Option<String>,
    /// The object that declares it, and the key, field or path there.
    pub source: Option<(String, String)>,
    pub gap: Option<Gap>,
    /// Whether it is declared in an object that `config set` edits.
    pub is_editable: bool,
}

impl Setting {
    /// What `config set` takes to close the gap, if it can.
    #[must_use]
    pub fn remedy(&self) -> Option<Assignment> {
        let value = match self.gap.as_ref()? {
            Gap::Adjusted | Gap::SetBySql => self.running.as_ref()?,
            Gap::Overrides { value, .. } => value,
            Gap::AwaitsRestart | Gap::Ignored(_) => self.configured.as_ref()?,
        };
        let is_settable =
            self.running.is_some() && why_fixed(&self.name).is_none() && value != HIDDEN_VALUE;
        let value = if self.name == "log_bin" && value != "OFF" {
            "ON"
        } else {
            value
        };
        is_settable.then(|| Assignment::new(&self.name, Some(value.to_owned())))
    }
}

impl ClusterConfig<'_> {
    /// The settings that are declared or changed, and the others whose name `is_wanted`. Each comes
    /// with the members for which it is true.
    pub fn settings(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeMap<Setting, Vec<Ordinal>> {
        let read_keys = Vec::from_iter(
            self.members
                .values()
                .flat_map(|config| config.read_keys.clone()),
        );
        let mut ignored = BTreeMap::new();
        let mut names = BTreeSet::new();
        for (member, config) in &self.members {
            let mut unread = [
                config.ignored.clone(),
                config.options_in_other_keys(&read_keys),
            ]
            .concat();
            // A start script may have copied it for some members.
            unread.retain(|(declared, _)| {
                let variables = Vec::from_iter(
                    self.members
                        .values()
                        .filter_map(|other| other.variable(&declared.name)),
                );
                !variables.is_empty()
                    && variables
                        .iter()
                        .all(|(_, variable)| differs(declared, variable))
            });
            let declared = config
                .declarations
                .iter()
                .chain(unread.iter().map(|(declared, _)| declared));
            names.extend(declared.map(|declared| declared.name.clone()));
            let listed = config.settings.variables.iter().filter(|(name, variable)| {
                let is_changed = variable.is_set_by_sql || variable.is_set_by_option;
                is_wanted(name)
                    || (is_changed && !is_free_text(variable) && variable.value != variable.default)
            });
            names.extend(listed.map(|(name, _)| canonical_name(name).to_owned()));
            ignored.insert(*member, unread);
        }

        let mut members_by_setting: BTreeMap<Setting, Vec<Ordinal>> = BTreeMap::new();
        for (member, config) in &self.members {
            for name in &names {
                let setting = config.describe(name, &ignored[member]);
                members_by_setting.entry(setting).or_default().push(*member);
            }
        }
        members_by_setting
    }
}

/// Whether it is certain that the variable does not have the declared value.
fn differs(declared: &Declaration, variable: &Variable) -> bool {
    let name = declared.name.as_str();
    let is_role = RUNTIME_STATE_PREFIXES
        .iter()
        .any(|start| name.starts_with(start));
    // Without its value, or with a placeholder that a start script fills in.
    let is_unreadable = is_number(variable)
        && !declared
            .value
            .starts_with(|letter: char| letter.is_ascii_digit());
    let is_comparable = !is_free_text(variable) || COMPARABLE_TEXTS.contains(&name);
    is_comparable && !is_role && !is_unreadable && !has_value(name, variable, &declared.value)
}

impl MemberConfig<'_> {
    fn describe(&self, name: &str, ignored: &[(Declaration, String)]) -> Setting {
        let variable = self.variable(name).map(|(_, variable)| variable);
        let show = |value: &str| {
            if is_secret(name, variable, value) {
                HIDDEN_VALUE.to_owned()
            } else {
                shorten_size(name, value)
            }
        };
        let mut earlier = Vec::from_iter(self.declarations_of(name));
        let last = earlier.pop();
        let unread = ignored.iter().rfind(|(declared, _)| declared.name == name);
        let is_editable = |declared: &Declaration| !declared.spots.is_empty();

        let (declared, gap) = match (last, variable) {
            // A spare file in a ConfigMap counts only if no other one has the setting.
            _ if let Some((declared, reason)) = unread
                && (!last.is_some_and(is_editable)
                    || self
                        .ignored
                        .iter()
                        .any(|(other, _)| other.place == declared.place)) =>
            {
                (Some(declared), Some(Gap::Ignored(reason.clone())))
            }
            (Some(last), _) if last.name != name => (None, None),
            (Some(last), Some(_)) if let Some(word) = &last.unknown_word => {
                let reason = format!("the server reads {word:?} as OFF; write ON or OFF");
                (Some(last), Some(Gap::Ignored(reason)))
            }
            (Some(last), Some(variable)) if differs(last, variable) => {
                let gap = if variable.is_set_by_sql && !last.is_new {
                    Some(Gap::SetBySql)
                } else if last.is_new {
                    Some(Gap::AwaitsRestart)
                } else {
                    (is_number(variable) || variable.data_type == "ENUM").then_some(Gap::Adjusted)
                };
                (Some(last), gap)
            }
            (Some(last), Some(variable)) => {
                let overridden = earlier.into_iter().rfind(|declared| {
                    is_editable(declared) && declared.name == name && differs(declared, variable)
                });
                let gap = overridden.map(|declared| Gap::Overrides {
                    value: show(&declared.value),
                    place: declared.place.to_string(),
                });
                (Some(last), gap)
            }
            (Some(last), None) => {
                let meant = suggest_name(self.settings, name)
                    .filter(|_| is_editable(last) && !name.starts_with("plugin_"));
                let gap = meant.map(|meant| {
                    Gap::Ignored(format!("the server has no such setting, but has {meant}"))
                });
                (Some(last), gap)
            }
            (None, variable) => (
                None,
                variable.and_then(|variable| self.gap_without_declaration(name, variable)),
            ),
        };
        Setting {
            name: name.to_owned(),
            running: variable.map(|variable| show(&variable.value)),
            configured: declared
                .map(|declared| show(declared.unknown_word.as_ref().unwrap_or(&declared.value))),
            source: declared
                .map(|declared| (declared.place.object.clone(), declared.place.part.clone())),
            is_editable: declared.is_some_and(|declared| declared.place.field.is_some())
                || matches!(gap, Some(Gap::Overrides { .. })),
            gap,
        }
    }

    fn gap_without_declaration(&self, name: &str, variable: &Variable) -> Option<Gap> {
        let is_role = RUNTIME_STATE_PREFIXES
            .iter()
            .any(|start| name.starts_with(start));
        if is_role || is_free_text(variable) || variable.value == variable.default {
            return None;
        }
        if variable.is_set_by_sql {
            let is_repeated = self
                .settings
                .names_in_init_file
                .iter()
                .any(|other| setting_key(other) == setting_key(name));
            return (!is_repeated).then_some(Gap::SetBySql);
        }
        // Its declaration was removed after the start.
        variable.is_set_by_option.then_some(Gap::AwaitsRestart)
    }
}
