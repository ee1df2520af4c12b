//! The global variables of a running server, beside the options that its next start reads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::kubernetes::json::items;
use crate::option_file::{Entry, OptionFile, parse_lines};

/// Two names of one setting. The first is an option in every version.
const OPTION_ALIASES: [(&str, &str); 7] = [
    ("default_time_zone", "time_zone"),
    ("transaction_isolation", "tx_isolation"),
    ("max_binlog_total_size", "binlog_space_limit"),
    ("slow_query_log", "log_slow_query"),
    ("slow_query_log_file", "log_slow_query_file"),
    ("long_query_time", "log_slow_query_time"),
    ("slave_parallel_threads", "slave_parallel_workers"),
];

/// The prefixes that turn a switch on or off.
pub const SWITCH_PREFIXES: [(&str, bool); 3] =
    [("skip_", false), ("disable_", false), ("enable_", true)];

/// Its `Debug` output has only names, because a value may be a password.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ServerSettings {
    pub variables: BTreeMap<String, Variable>,
    /// What option files and arguments set, by [`canonical_name`].
    pub options: BTreeMap<String, String>,
    /// The variables that `init_file` mentions.
    pub names_in_init_file: Vec<String>,
    /// Why `options` may lack the latest edit of a ConfigMap.
    pub unread_config_maps: Vec<String>,
    /// The paths at which the server looks for option files, in its order.
    pub root_files: Vec<String>,
    /// Those of them that exist, and the files that they include, by path.
    pub files: BTreeMap<String, OptionFile>,
    /// The options on the command line of the running server.
    pub arguments: Vec<String>,
    pub node_memory_bytes: Option<u64>,
}

impl std::fmt::Debug for ServerSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.variables.keys()).finish()
    }
}

/// A row of `information_schema.SYSTEM_VARIABLES`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variable {
    pub value: String,
    pub default: String,
    /// Such as `BOOLEAN`, `SET` or `VARCHAR`.
    pub data_type: String,
    /// The server rounds a number to a multiple of this.
    pub block_size: u32,
    pub is_set_by_sql: bool,
    pub is_set_by_option: bool,
    /// The bounds of a number, or else empty.
    pub minimum: String,
    pub maximum: String,
    /// The values or flags that it accepts, if the server lists them.
    pub choices: Vec<String>,
    pub is_read_only: bool,
    /// Whether each connection has a copy, which `SET GLOBAL` does not change.
    pub has_session_value: bool,
    /// Whether it is known to be an option as well. A few others are, such as `log_bin`.
    pub is_option: bool,
}

/// The value that a variable of a running server is to have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VariableValue {
    pub name: String,
    /// `None` for the default.
    pub value: Option<String>,
    pub is_number: bool,
}

impl VariableValue {
    /// Whether it requires the time zone tables.
    #[must_use]
    pub fn is_named_time_zone(&self) -> bool {
        let is_name =
            |zone: &String| !zone.starts_with(['+', '-']) && !zone.eq_ignore_ascii_case("SYSTEM");
        self.name == "time_zone" && self.value.as_ref().is_some_and(is_name)
    }
}

/// The objects from which the pods of one workload get their options.
#[derive(Clone, Default, PartialEq)]
pub struct ConfigSources {
    pub workload: Value,
    pub mariadb: Option<Value>,
    /// The ConfigMaps in the volumes of the pods, by name.
    pub config_maps: BTreeMap<String, Value>,
}

impl ConfigSources {
    /// The object that the owner writes: the `MariaDB` object, or else the workload.
    #[must_use]
    pub fn declared_object(&self) -> &Value {
        self.mariadb.as_ref().unwrap_or(&self.workload)
    }

    /// The JSON pointer to a container in `workload`.
    #[must_use]
    pub fn container_pointer(&self, name: &str) -> String {
        let containers = items(&self.workload["spec"]["template"]["spec"]["containers"]);
        let index = containers
            .iter()
            .position(|container| container["name"] == name);
        format!("/spec/template/spec/containers/{}", index.unwrap_or(0))
    }
}

impl std::fmt::Debug for ConfigSources {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.config_maps.keys()).finish()
    }
}

/// The one name for a variable, its synonym and its option. It is valid as an option.
#[must_use]
pub fn canonical_name(name: &str) -> &str {
    match OPTION_ALIASES
        .iter()
        .find(|(first, second)| [*first, *second].contains(&name))
    {
        Some((first, _)) => first,
        None => name,
    }
}

#[must_use]
pub fn normalize_name(name: &str) -> String {
    name.trim()
        .trim_start_matches('-')
        .to_lowercase()
        .replace('-', "_")
}

/// Whether the last `wsrep_on` of an option file is on.
#[must_use]
pub fn switches_galera_on(option_file: &str) -> bool {
    let values = parse_lines(option_file).filter_map(|line| match line.entry {
        Entry::Option { name, value } if normalize_name(name) == "wsrep_on" => Some(value),
        _ => None,
    });
    values
        .last()
        .is_some_and(|value| value.is_none_or(|word| means_on(&word)))
}

fn means_on(value: &str) -> bool {
    ["1", "on", "true"].contains(&value.to_lowercase().as_str())
}

/// The name and the value of `NAME=VALUE` or `NAME`.
#[must_use]
pub fn split_option(option: &str) -> (&str, Option<&str>) {
    option
        .split_once('=')
        .map_or((option, None), |(name, value)| (name, Some(value)))
}

impl ServerSettings {
    /// The variable that an option sets, and its name in this version.
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<(&str, &Variable)> {
        let mut variables = self.variables.iter();
        let synonym = || variables.find(|(other, _)| canonical_name(other) == canonical_name(name));
        let (name, variable) = self.variables.get_key_value(name).or_else(synonym)?;
        Some((name, variable))
    }

    /// The variable that `name` is, or begins. A plugin's name and `user` are options themselves.
    fn complete_name<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        if self.variable(name).is_some() {
            return Some(name);
        }
        let mut longer = self
            .variables
            .keys()
            .filter(|other| other.starts_with(name));
        let (only, more) = (longer.next()?, longer.next());
        (more.is_none() && name.contains('_')).then_some(only)
    }

    /// The setting that an option means, and the value as it was written. The server also accepts
    /// the beginning of a name, and prefixes such as `skip`.
    #[must_use]
    pub fn resolve_option(&self, name: &str, value: Option<&str>) -> (String, Option<String>) {
        let name = normalize_name(name);
        let name = name.trim_start_matches("loose_");
        let switched = SWITCH_PREFIXES.into_iter().find_map(|(prefix, is_on)| {
            // `skip_host_cache` is an option of its own, and not `skip` before `host_cache_size`.
            let rest = name.strip_prefix(prefix)?;
            let variable = self
                .complete_name(rest)
                .filter(|whole| *whole == rest || !whole.ends_with("_size"))?;
            // `skip_x=0` is a double negation.
            Some((
                variable,
                Some(if is_on == (value == Some("0")) {
                    "OFF"
                } else {
                    "ON"
                }),
            ))
        });
        let direct = self.complete_name(name).map(|variable| (variable, value));
        let (name, value) = direct.or(switched).unwrap_or((name, value));
        (canonical_name(name).to_owned(), value.map(str::to_owned))
    }

    /// The value that the server takes from the text of an option. A switch is OFF for every word
    /// that it does not know, even for `yes`.
    #[must_use]
    pub fn read_value(&self, name: &str, text: Option<&str>) -> String {
        let is_switch = name != "log_bin"
            && self
                .variable(name)
                .is_some_and(|(_, variable)| variable.data_type == "BOOLEAN");
        match text {
            Some(text) if !is_switch => text,
            Some(text) if !means_on(text) => "OFF",
            _ => "ON",
        }
        .to_owned()
    }

    /// Adds an argument such as `--max-connections=200`. A later one replaces an earlier one.
    pub fn add_option(&mut self, argument: &str) {
        let Some(option) = argument.strip_prefix("--") else {
            return;
        };
        let (name, text) = split_option(option);
        let (name, text) = self.resolve_option(name, text);
        let (name, value) = (name.as_str(), self.read_value(&name, text.as_deref()));
        let twin = match (name, value.parse::<f64>()) {
            ("expire_logs_days", Ok(days)) => Some(("binlog_expire_logs_seconds", days * 86_400.0)),
            ("binlog_expire_logs_seconds", Ok(seconds)) => {
                Some(("expire_logs_days", seconds / 86_400.0))
            }
            _ => None,
        };
        self.options
            .extend(twin.map(|(name, value)| (name.to_owned(), value.to_string())));
        self.options.insert(name.to_owned(), value);
    }

    /// The group such as `mariadb-10.11` that sets a variable, and that only the running series reads.
    #[must_use]
    pub fn series_group_of(&self, variable: &str) -> Option<&str> {
        let version = &self.variables.get("version")?.value;
        let is_of_series = |group: &str| {
            let series = group
                .split_once('-')
                .map(|(_, series)| format!("{series}."));
            is_server_group(group) && series.is_some_and(|series| version.starts_with(&series))
        };
        let mut group = "";
        for line in self.files.values().flat_map(|file| parse_lines(&file.text)) {
            match line.entry {
                Entry::Group(name) => group = name,
                Entry::Option { name, .. } if is_of_series(group) => {
                    let (name, _) = self.resolve_option(name, None);
                    let name = name.replace("expire_logs_days", "binlog_expire_logs_seconds");
                    if name == canonical_name(variable) {
                        return Some(group);
                    }
                }
                _ => {}
            }
        }
        None
    }

    #[must_use]
    pub fn option(&self, variable: &str) -> Option<&str> {
        self.options
            .get(canonical_name(variable))
            .map(String::as_str)
    }
}

/// Whether some version of the server reads this group of an option file.
#[must_use]
pub fn is_server_group(group: &str) -> bool {
    let group = group.trim_end_matches(|letter: char| !letter.is_alphabetic());
    let groups = [
        "mysqld",
        "mariadb",
        "mariadbd",
        "server",
        "galera",
        "client-server",
    ];
    groups.contains(&group.to_lowercase().as_str())
}

/// The settings of the server in an option file or a command: each with its offset, and the prefix
/// that disables it.
#[must_use]
pub fn options_in(text: &str) -> Vec<(usize, &str, &'static str)> {
    let (mut options, mut start, mut is_read) = (Vec::new(), 0, false);
    for line in text.split_inclusive('\n') {
        let content = line.split('#').next().unwrap_or_default();
        let setting = content.trim();
        if let Some(group) = setting
            .strip_prefix('[')
            .and_then(|it| it.strip_suffix(']'))
        {
            is_read = is_server_group(group);
        } else if is_read && setting.starts_with(char::is_alphabetic) {
            options.push((
                start + content.len() - content.trim_start().len(),
                setting,
                "# ",
            ));
        }
        for (at, _) in content.match_indices("--") {
            let word = content[at + 2..].split_whitespace().next();
            options.extend(word.map(|word| (start + at + 2, word, "loose-disabled-")));
        }
        start += line.len();
    }
    options
}
