//! The programs that the command, the probes and the hooks of a container call. Probes and hooks
//! are read instead of run: a probe needs a server with accounts, and a hook may change anything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use crate::manifests::helper::variables::array_items;

/// ConfigMaps, by their names.
pub type ConfigMaps = BTreeMap<String, Value>;

const HANDLERS: [(&str, &str); 5] = [
    ("startup probe", "/startupProbe/exec/command"),
    ("readiness probe", "/readinessProbe/exec/command"),
    ("liveness probe", "/livenessProbe/exec/command"),
    ("postStart hook", "/lifecycle/postStart/exec/command"),
    ("preStop hook", "/lifecycle/preStop/exec/command"),
];
const SHELLS: [&str; 4] = ["sh", "bash", "dash", "ash"];
/// The words that are followed by another command.
const COMMAND_PREFIXES: [&str; 17] = [
    "if",
    "then",
    "else",
    "elif",
    "while",
    "until",
    "do",
    "!",
    "exec",
    "env",
    "timeout",
    "nice",
    "nohup",
    "time",
    "source",
    ".",
    "docker-entrypoint.sh",
];
/// The programs that are followed by a user, and then by a command.
const USER_SWITCHES: [&str; 2] = ["gosu", "su-exec"];
/// The commands with which a script tests whether a program exists.
const EXISTENCE_TESTS: [&str; 5] = ["command", "which", "type", "hash", "-x"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProgramCall {
    pub program: String,
    /// Such as `readiness probe of container mariadb`.
    pub caller: String,
    /// Whether the container cannot become Ready without it. Any other call may be a shell
    /// function, or in a branch that is never taken.
    pub is_unconditional: bool,
}

impl ProgramCall {
    #[must_use]
    pub fn describe_missing(&self) -> String {
        let advice =
            current_name(&self.program).map_or_else(String::new, |name| format!("; use {name}"));
        format!(
            "the {} calls {}, which the image lacks{advice}",
            self.caller, self.program
        )
    }
}

/// The name that a `mysql*` program has had since MariaDB 10.5.
pub fn current_name(program: &str) -> Option<String> {
    Some(
        match file_name(program).strip_prefix("mysql")? {
            suffix @ ("" | "d" | "d_safe") => format!("mariadb{suffix}"),
            suffix => format!("mariadb-{}", suffix.trim_start_matches('_')),
        }
        .replace('_', "-"),
    )
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The references of a volume to ConfigMaps.
fn config_map_sources(volume: &Value) -> impl Iterator<Item = &Value> {
    let sources = array_items(&volume["projected"]["sources"]).chain([volume]);
    sources.filter_map(|source| source.get("configMap"))
}

#[must_use]
pub fn mounted_config_maps(pod_template: &Value) -> BTreeSet<&str> {
    let sources = array_items(&pod_template["spec"]["volumes"]).flat_map(config_map_sources);
    sources
        .filter_map(|source| source["name"].as_str())
        .collect()
}

/// A key of a ConfigMap.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct MountedKey<'a> {
    pub config_map: &'a str,
    pub key: &'a str,
    pub text: &'a str,
}

/// The text of each file that a container mounts from a ConfigMap, by its path.
pub fn mounted_files<'a>(
    container: &Value,
    volumes: &Value,
    config_maps: &'a ConfigMaps,
) -> BTreeMap<String, &'a str> {
    let keys = mounted_keys(container, volumes, config_maps).into_iter();
    keys.map(|(path, key)| (path, key.text)).collect()
}

/// The keys of ConfigMaps that a container mounts, by their paths.
pub(crate) fn mounted_keys<'a>(
    container: &Value,
    volumes: &Value,
    config_maps: &'a ConfigMaps,
) -> BTreeMap<String, MountedKey<'a>> {
    let mut files = BTreeMap::new();
    for mount in array_items(&container["volumeMounts"]) {
        let mount_path = mount["mountPath"]
            .as_str()
            .unwrap_or_default()
            .trim_end_matches('/');
        let volume = array_items(volumes).filter(|volume| volume["name"] == mount["name"]);
        for source in volume.flat_map(config_map_sources) {
            let found = source["name"]
                .as_str()
                .and_then(|name| config_maps.get_key_value(name));
            let Some((config_map, object)) = found else {
                continue;
            };
            for (key, text) in object["data"].as_object().into_iter().flatten() {
                let item = array_items(&source["items"]).find(|item| item["key"] == **key);
                if item.is_none() && source["items"].get(0).is_some() {
                    continue;
                }
                let name = item.and_then(|item| item["path"].as_str()).unwrap_or(key);
                let path = match mount["subPath"].as_str() {
                    None => format!("{mount_path}/{name}"),
                    Some(sub_path) if sub_path == name => mount_path.to_owned(),
                    Some(_) => continue,
                };
                let text = text.as_str().unwrap_or_default();
                files.insert(
                    path,
                    MountedKey {
                        config_map,
                        key,
                        text,
                    },
                );
            }
        }
    }
    files
}

/// The programs that a container expects in its image. `files` are its mounted scripts.
pub(super) fn program_calls(container: &Value, files: &BTreeMap<String, &str>) -> Vec<ProgramCall> {
    let words = |pointer: &str| -> Vec<String> {
        let items = container.pointer(pointer).into_iter().flat_map(array_items);
        items.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let is_in_image = |program: &String| {
        let mut mounts =
            array_items(&container["volumeMounts"]).filter_map(|mount| mount["mountPath"].as_str());
        (program.starts_with('/') || !program.contains('/'))
            && !mounts.any(|path| {
                Path::new(program).starts_with(path)
                    || file_name(path) == program && path.contains("bin/")
            })
    };
    let name = container["name"].as_str().unwrap_or_default();
    let has_own_path = array_items(&container["env"]).any(|variable| variable["name"] == "PATH");

    let mut calls = Vec::new();
    for (role, pointer) in [("command", "/command")].into_iter().chain(HANDLERS) {
        let mut command = words(pointer);
        let first = command
            .first()
            .cloned()
            .filter(|_| !has_own_path && !pointer.contains("preStop"));
        if pointer == "/command" {
            command.extend(words("/args"));
        }
        let mut reader = ScriptReader {
            unread_files: files.clone(),
            ..ScriptReader::default()
        };
        if command.first().is_some_and(|word| !word.starts_with('-')) {
            reader.read_command(&command);
        }
        calls.extend(
            reader
                .into_required_programs()
                .filter(is_in_image)
                .map(|program| ProgramCall {
                    is_unconditional: first.as_ref() == Some(&program),
                    caller: format!("{role} of container {name}"),
                    program,
                }),
        );
    }
    calls
}

#[derive(Default)]
struct ScriptReader<'a> {
    unread_files: BTreeMap<String, &'a str>,
    called: BTreeSet<String>,
    /// The names that the scripts test for, or have an alternative to.
    optional: BTreeSet<String>,
}

impl ScriptReader<'_> {
    fn into_required_programs(self) -> impl Iterator<Item = String> {
        self.called.into_iter().filter(move |program| {
            !self.optional.contains(file_name(program))
                && current_name(program).is_none_or(|name| !self.optional.contains(&name))
        })
    }

    fn read_script(&mut self, script: &str) {
        let script = script.replace("\\\n", " ").replace("||\n", "|| ");
        for line in script.lines().filter(|line| line.contains("||")) {
            let commands = split_commands(line);
            let names = commands.iter().flatten().map(|word| file_name(word));
            self.optional.extend(
                names
                    .filter(|name| current_name(name).is_some_and(|other| line.contains(&other)))
                    .map(str::to_owned),
            );
        }
        for command in split_commands(&script) {
            self.read_command(&command);
        }
    }

    fn read_command(&mut self, words: &[String]) {
        let Some((first, rest)) = words.split_first() else {
            return;
        };
        let name = file_name(first);
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./".contains(letter);
        let is_modifier = first.contains('=')
            || first.starts_with(|letter: char| letter == '-' || letter.is_ascii_digit());

        if let Some(script) = self.unread_files.remove(first) {
            self.read_script(script);
        } else if is_modifier || COMMAND_PREFIXES.contains(&name) {
            self.read_command(rest);
        } else if USER_SWITCHES.contains(&name) {
            self.called.insert(first.clone());
            self.read_command(rest.get(1..).unwrap_or_default());
        } else if SHELLS.contains(&name) {
            self.called.insert(first.clone());
            let script = rest
                .iter()
                .find(|word| !word.starts_with('-') && *word != "pipefail");
            self.read_script(script.map_or("", String::as_str));
        } else if words
            .iter()
            .take(2)
            .any(|word| EXISTENCE_TESTS.contains(&word.as_str()))
        {
            self.optional
                .extend(rest.iter().map(|word| file_name(word).to_owned()));
        } else if first.chars().all(is_plain) {
            self.called.insert(first.clone());
        }
    }
}

/// Splits a shell script into its simple commands, including those of command substitutions.
fn split_commands(script: &str) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    // For each open parenthesis or backquote: what closes it, and the command that it interrupts.
    let mut outer: Vec<(char, Option<char>, Vec<String>, String)> = Vec::new();
    let mut letters = script.chars().chain(['\n']);

    while let Some(letter) = letters.next() {
        let closes = outer.last().is_some_and(|(end, ..)| *end == letter);
        match (quote, letter) {
            (Some(open), _) if open == letter => quote = None,
            (Some('\''), _) => word.push(letter),
            (_, '\\') => word.extend(letters.next()),
            (_, '(' | '`')
                if !closes && (quote.is_none() || letter == '`' || word.ends_with('$')) =>
            {
                let end = if letter == '(' { ')' } else { letter };
                outer.push((
                    end,
                    quote.take(),
                    std::mem::take(&mut words),
                    std::mem::take(&mut word) + "$",
                ));
            }
            (None, '\'' | '"') => quote = Some(letter),
            (None, '#') if word.is_empty() => {
                letters.find(|letter| *letter == '\n');
                commands.push(std::mem::take(&mut words));
            }
            // The body of a function.
            (None, '{') if word.is_empty() => commands.push(std::mem::take(&mut words)),
            // The pattern of a `case`.
            (None, ')') if !closes => (words, word) = (Vec::new(), String::new()),
            (None, ' ' | '\t' | '\n' | ';' | '|' | '&' | ')' | '`') => {
                words.extend(Some(std::mem::take(&mut word)).filter(|word| !word.is_empty()));
                if !matches!(letter, ' ' | '\t') {
                    commands.push(std::mem::take(&mut words));
                }
                if closes && let Some(interrupted) = outer.pop() {
                    (_, quote, words, word) = interrupted;
                }
            }
            _ => word.push(letter),
        }
    }
    commands
}
