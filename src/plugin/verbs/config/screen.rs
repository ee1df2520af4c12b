//! The output of `config show`.

use std::collections::BTreeMap;

use serde::Serialize;

use diagnose::manifests::config::ClusterConfig;
use diagnose::manifests::config::report::{Gap, Setting};
use model::cluster::settings::{ConfigSources, ServerSettings, canonical_name};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::failure::Exit;
use model::names::Ordinal;
use plan::operations::config::config_command;
use sql::quote::shell_join;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

const MAX_VALUE_WIDTH: usize = 13;

/// The settings of a cluster's servers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigReport {
    pub namespace: String,
    pub name: String,
    /// A setting that differs between the servers has several entries.
    pub settings: Vec<ShownSetting>,
    /// What could not be read, each with the reason.
    pub unknown: Vec<String>,
    #[serde(skip)]
    server_count: usize,
    #[serde(skip)]
    has_unread_server: bool,
}

/// One setting of one or more servers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownSetting {
    pub name: String,
    pub pods: Vec<String>,
    /// The global value, a size perhaps with K, M or G. `null` for an option that is no variable.
    /// A value that may be secret is `(hidden)`.
    pub running: Option<String>,
    /// The value of the option. `null` if there is none.
    pub configured: Option<String>,
    /// What declares the option, such as `configmap/db` or `image`.
    pub source: Option<String>,
    /// The key, field or path in `source`.
    pub source_part: Option<String>,
    /// `inEffect`, `awaitsRestart`, `setGlobal`, `adjusted`, `ignored` or `overrides`.
    pub state: &'static str,
    /// Why, if the state is not `inEffect`.
    pub reason: Option<String>,
    /// The words of the plugin's command that closes the gap.
    #[serde(skip)]
    remedy: Option<String>,
}

/// Whether the parts of `pattern` between its wildcards are in `name`, in this order.
fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split(['*', '%']);
    parts
        .try_fold(name, |rest, part| Some(rest.split_once(part)?.1))
        .is_some()
}

impl ConfigReport {
    #[must_use]
    pub fn new(
        snapshot: &Snapshot,
        settings: &BTreeMap<Ordinal, Fact<ServerSettings>>,
        sources: &Fact<BTreeMap<String, ConfigSources>>,
        pattern: Option<&str>,
    ) -> Self {
        let is_wanted = |name: &str| {
            pattern.is_some_and(|pattern| matches(pattern, name) || canonical_name(pattern) == name)
        };
        let cluster = &snapshot.target.name;
        let show = |(setting, members): (Setting, Vec<Ordinal>)| {
            let remedy = setting
                .remedy()
                .map(|remedy| shell_join(&config_command(cluster, [&remedy]).words()));
            let (source, source_part) = setting.source.unzip();
            ShownSetting {
                name: setting.name,
                pods: snapshot.pod_names(members),
                running: setting.running,
                configured: setting.configured,
                source,
                source_part,
                state: match setting.gap {
                    None => "inEffect",
                    Some(Gap::AwaitsRestart) => "awaitsRestart",
                    Some(Gap::SetBySql) => "setGlobal",
                    Some(Gap::Adjusted) => "adjusted",
                    Some(Gap::Ignored(_)) => "ignored",
                    Some(Gap::Overrides { .. }) => "overrides",
                },
                reason: setting.gap.map(|gap| gap.to_string()),
                remedy,
            }
        };
        let all = ClusterConfig::new(snapshot, settings, sources.known()).settings(is_wanted);
        let shown = all
            .into_iter()
            .filter(|(setting, _)| pattern.is_none() || is_wanted(&setting.name));
        let mut shown = Vec::from_iter(shown.map(show));
        shown.sort_by(|one, other| (&one.name, &one.pods).cmp(&(&other.name, &other.pods)));

        let mut unknown = Vec::from_iter(settings.iter().filter_map(|(member, settings)| {
            Some(format!(
                "the settings of {}: {}",
                snapshot.pod_name(*member),
                settings.as_result().err()?
            ))
        }));
        let unread_count = unknown.len();
        unknown.extend(
            sources
                .as_result()
                .err()
                .map(|why| format!("the objects from which the files come: {why}")),
        );
        Self {
            namespace: snapshot.target.namespace.clone(),
            name: cluster.clone(),
            settings: shown,
            unknown,
            server_count: settings.len() - unread_count,
            has_unread_server: unread_count > 0,
        }
    }

    fn row(&self, setting: &ShownSetting, wide: bool) -> Vec<Span> {
        let is_whole = wide || self.settings.len() == 1;
        let value = |value: &Option<String>| match value.as_deref() {
            None => "-".to_owned(),
            Some("") => "''".to_owned(),
            Some(long) if !is_whole && long.chars().count() > MAX_VALUE_WIDTH => {
                String::from_iter(long.chars().take(MAX_VALUE_WIDTH - 1)) + "…"
            }
            Some(value) => value.to_owned(),
        };
        let style = if setting.reason.is_some() {
            TextStyle::Warning
        } else {
            TextStyle::Plain
        };
        let source = match (&setting.source, &setting.source_part) {
            (Some(object), Some(part)) if wide => format!("{object} ({part})"),
            (Some(object), _) => object.clone(),
            (None, _) if setting.state == "setGlobal" => "SET GLOBAL".to_owned(),
            (None, _) => "default".to_owned(),
        };
        let name = match &setting.pods[..] {
            pods if pods.len() == self.server_count => setting.name.clone(),
            [first, more @ ..] if !wide && !more.is_empty() => {
                format!("{} ({first} +{})", setting.name, more.len())
            }
            pods => format!("{} ({})", setting.name, pods.join(",")),
        };
        vec![
            Span::plain(name),
            Span::new(style, value(&setting.running)),
            Span::new(style, value(&setting.configured)),
            Span::plain(source),
        ]
    }
}

impl CommandOutput for ConfigReport {
    const KIND: &'static str = "Config";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let columns = ["SETTING", "RUNNING", "CONFIGURED", "SOURCE"].map(|header| Column {
            header,
            drop_priority: 0,
        });
        if !self.settings.is_empty() {
            out.push_table(
                &columns,
                &Vec::from_iter(self.settings.iter().map(|setting| self.row(setting, wide))),
            );
        } else if self.server_count > 0 {
            out.push_line(TextStyle::Plain, "No setting matches.");
        }
        let mut values = self
            .settings
            .iter()
            .flat_map(|setting| [&setting.running, &setting.configured])
            .flatten();
        if !wide
            && self.settings.len() > 1
            && values.any(|value| value.chars().count() > MAX_VALUE_WIDTH)
        {
            out.push_line(
                TextStyle::Plain,
                "-o wide shows whole values, and the files.",
            );
        }
        let gaps = self
            .settings
            .iter()
            .filter_map(|setting| Some((setting, setting.reason.as_ref()?)));
        for (index, (setting, reason)) in gaps.enumerate() {
            if index == 0 {
                out.end_line();
            }
            let on = if setting.pods.len() < self.server_count {
                format!(" on {}", setting.pods.join(", "))
            } else {
                String::new()
            };
            let remedy = setting.remedy.as_ref().map_or_else(String::new, |words| {
                format!(" To make it count and last: `kubectl mariadb {words}`")
            });
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "! ")],
                TextStyle::Plain,
                &format!("{}{on}: {reason}.{remedy}", setting.name),
            );
        }
        for unknown in &self.unknown {
            out.push_wrapped(
                Vec::new(),
                TextStyle::Warning,
                &format!("Unknown: {unknown}."),
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.settings.iter().map(|setting| setting.name.clone()));
        names.dedup();
        names
    }

    fn exit_status(&self) -> Exit {
        if self.has_unread_server {
            Exit::Unobserved
        } else {
            Exit::Ok
        }
    }
}
