//! Follows the option files of a server, in the order in which it reads them.

use std::collections::BTreeSet;
use std::path::Path;

use model::cluster::settings::{ConfigSources, ServerSettings, Variable};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::option_file::{Entry, parse_lines};

use super::mounts::{Place, PodObjects, file_name};
use super::values::{line_key, setting_key};
use crate::manifests::helper::rehearsal::MountedKey;

/// The place of the files that no volume provides.
pub(super) const IMAGE: &str = "image";
const MAX_INCLUDE_DEPTH: u32 = 10;
const SERVER_GROUPS: [&str; 4] = ["mysqld", "mariadb", "mariadbd", "server"];
/// The groups of clients. Users mistake `mysql` for `mysqld`.
const CLIENT_GROUPS: [&str; 2] = ["mysql", "client"];
/// Parts of the names of groups that other programs read.
const TOOL_GROUP_WORDS: &str =
    "admin backup binlog check chk client dump embedded import manager multi safe sst";
/// The beginnings of options that clients have, too.
const CLIENT_OPTIONS: &str = "character_sets_dir connect_timeout local_infile max_allowed_packet max_join_size net_buffer_length plugin_dir port secure_auth socket ssl tls";

/// The text that declares a setting in a field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Spot {
    Line {
        offset: usize,
        text: String,
    },
    /// A word of a script or a variable.
    Word {
        offset: usize,
        text: String,
    },
    Item(String),
}

#[derive(Clone, Debug)]
pub(super) struct Declaration {
    pub name: String,
    pub value: String,
    /// The word in the declaration, if the server does not know it and so takes it as OFF.
    pub unknown_word: Option<String>,
    pub place: Place,
    /// Empty if the plugin cannot edit it.
    pub spots: Vec<(Place, Spot)>,
    /// Whether the server may have started before it was made.
    pub is_new: bool,
}

impl Declaration {
    pub fn key(&self) -> String {
        line_key(&self.name, Some(&self.value))
    }
}

/// How a setting is added to a field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Addition {
    /// `prefix` has the line break or the group header that the file lacks.
    Lines {
        offset: usize,
        prefix: String,
        line_break: &'static str,
    },
    Words {
        offset: usize,
    },
    Items,
    /// A new variable of this name.
    Variable(&'static str),
}

pub(super) struct Opening {
    pub place: Place,
    pub addition: Addition,
    /// How many declarations the server reads before it.
    pub position: usize,
}

pub(super) struct MemberConfig<'a> {
    pub settings: &'a ServerSettings,
    pub objects: Option<PodObjects<'a>>,
    /// Of several for one setting, the last one counts.
    pub declarations: Vec<Declaration>,
    /// What the server never reads, each with the reason.
    pub ignored: Vec<(Declaration, String)>,
    pub openings: Vec<Opening>,
    pub read_keys: Vec<MountedKey<'a>>,
}

impl<'a> MemberConfig<'a> {
    pub fn new(
        snapshot: &'a Snapshot,
        member: Ordinal,
        settings: &'a ServerSettings,
        sources: Option<&'a ConfigSources>,
    ) -> Self {
        let set = snapshot.workload_of(member);
        let mut config = Self {
            settings,
            objects: sources.map(|sources| PodObjects::new(set, sources)),
            declarations: Vec::new(),
            ignored: Vec::new(),
            openings: Vec::new(),
            read_keys: Vec::new(),
        };
        for path in &settings.root_files {
            config.read_file(path, 0);
        }
        config.open_missing_operator_file();
        config.read_arguments(&set.path());
        config
    }

    pub fn variable(&self, name: &str) -> Option<(&'a str, &'a Variable)> {
        self.settings.variable(name)
    }

    pub(crate) fn declarations_of<'s>(
        &'s self,
        name: &'s str,
    ) -> impl DoubleEndedIterator<Item = &'s Declaration> {
        (self.declarations.iter()).filter(move |declared| {
            setting_key(&declared.name) == setting_key(name) || declared.key() == name
        })
    }

    fn is_server_group(&self, group: &str) -> bool {
        let version = self
            .variable("version")
            .map_or("", |(_, variable)| &variable.value);
        let is_for_version = |(base, series): (&str, &str)| {
            SERVER_GROUPS.contains(&base) && version.starts_with(&format!("{series}."))
        };
        SERVER_GROUPS.contains(&group)
            || ["galera", "client-server"].contains(&group)
            || group.split_once('-').is_some_and(is_for_version)
    }

    fn read_file(&mut self, path: &str, depth: u32) {
        let in_pod = self.settings.files.get(path);
        let objects = self.objects.as_ref();
        let key = objects.and_then(|objects| objects.key_at(path, in_pod));
        let (place, text) = match (objects.zip(key), in_pod) {
            _ if depth == MAX_INCLUDE_DEPTH => return,
            (Some((objects, key)), _) => objects.place_of(key),
            (None, Some(file)) => (self.place_in_pod(path), file.text.as_str()),
            (None, None) => return,
        };
        self.read_keys.extend(key);
        let obstacle = match in_pod {
            Some(file) if file.is_world_writable => Some("every user may write to it"),
            Some(file) if file.is_unreadable => Some("the server's user may not read it"),
            _ => None,
        };
        if let Some(obstacle) = obstacle {
            let reason =
                format!("MariaDB ignores {path}, because {obstacle}; mount it with mode 0644");
            return self
                .ignored
                .extend(self.unread_options(&place, text, &reason));
        }

        let (mut group, mut end_of_group) = (String::new(), None);
        for line in parse_lines(text) {
            match &line.entry {
                Entry::Group(name) => group = name.to_lowercase(),
                Entry::Include(file) => self.read_file(file, depth + 1),
                Entry::IncludeFolder(folder) => {
                    for file in self.files_in(folder) {
                        self.read_file(&file, depth + 1);
                    }
                }
                Entry::Option { name, value } => {
                    let mut declared = self.declare(name, value.as_deref(), &place);
                    declared.is_new = in_pod.is_none_or(|file| {
                        file.is_newer_than_server || !file.text.contains(line.text.trim_end())
                    });
                    if self.is_server_group(&group) {
                        let spot = Spot::Line {
                            offset: line.offset,
                            text: line.text.to_owned(),
                        };
                        declared
                            .spots
                            .extend(place.field.is_some().then(|| (place.clone(), spot)));
                        self.declarations.push(declared);
                    } else if key.is_some() && is_misplaced(&group, &declared.name) {
                        let reason = format!(
                            "it is in the group [{group}], which this server does not read"
                        );
                        self.ignored.push((declared, reason));
                    }
                }
            }
            if SERVER_GROUPS.contains(&group.as_str()) {
                end_of_group = Some((line.offset + line.text.len(), self.declarations.len()));
            }
        }
        self.open_file(place, text, end_of_group);
    }

    /// Records where options can be added to a file: at `end_of_group`, or else in a new group.
    fn open_file(&mut self, place: Place, text: &str, end_of_group: Option<(usize, usize)>) {
        let (offset, position) = end_of_group.unwrap_or((text.len(), self.declarations.len()));
        let line_break = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let mut prefix = String::new();
        if offset > 0 && !text[..offset].ends_with('\n') {
            prefix += line_break;
        }
        if end_of_group.is_none() {
            prefix.extend(["[mysqld]", line_break]);
        }
        let addition = Addition::Lines {
            offset,
            prefix,
            line_break,
        };
        self.open(place, addition, position);
    }

    pub fn open(&mut self, place: Place, addition: Addition, position: usize) {
        if place.field.is_some() {
            self.openings.push(Opening {
                place,
                addition,
                position,
            });
        }
    }

    /// mariadb-operator mounts `spec.myCnf` as soon as there is one.
    fn open_missing_operator_file(&mut self) {
        if let Some(objects) = &self.objects
            && let Some(spec) = objects
                .sources
                .mariadb
                .as_ref()
                .map(|object| &object["spec"])
            && spec["myCnfConfigMapKeyRef"].is_null()
            && spec["updateStrategy"]["type"] != "Never"
        {
            let text = spec["myCnf"].as_str().unwrap_or_default();
            self.open_file(objects.operator_place(), text, None);
        }
    }

    fn place_in_pod(&self, path: &str) -> Place {
        let object = match &self.objects {
            Some(objects) if let Some(secret) = objects.secret_at(path) => {
                format!("secret/{secret}")
            }
            Some(objects) => {
                let mut mounts = objects.set.pod_layout.mounts.iter();
                let mount = mounts.find(|mount| Path::new(path).starts_with(&mount.path));
                mount.map_or_else(
                    || IMAGE.to_owned(),
                    |mount| format!("volume {}", mount.volume),
                )
            }
            None => "file".to_owned(),
        };
        Place {
            object,
            part: path.to_owned(),
            field: None,
        }
    }

    fn files_in(&self, folder: &str) -> BTreeSet<String> {
        let mounted = self
            .objects
            .iter()
            .flat_map(|objects| objects.own_keys.keys());
        let paths = self.settings.files.keys().chain(mounted);
        let is_in_folder = |path: &&String| Path::new(path).parent() == Some(Path::new(folder));
        paths
            .filter(is_in_folder)
            .filter(|path| path.ends_with(".cnf"))
            .cloned()
            .collect()
    }

    pub fn declare(&self, name: &str, value: Option<&str>, place: &Place) -> Declaration {
        let (name, text) = self.settings.resolve_option(name, value);
        let value = self.settings.read_value(&name, text.as_deref());
        let means_off =
            |word: &String| ["0", "off", "false", "no"].contains(&word.to_lowercase().as_str());
        Declaration {
            unknown_word: text.filter(|word| value == "OFF" && !means_off(word)),
            name,
            value,
            place: place.clone(),
            spots: Vec::new(),
            is_new: false,
        }
    }

    fn unread_options(
        &self,
        place: &Place,
        text: &str,
        reason: &str,
    ) -> Vec<(Declaration, String)> {
        let mut group = String::new();
        let options = parse_lines(text).filter_map(|line| {
            match line.entry {
                Entry::Group(name) => group = name.to_lowercase(),
                Entry::Option { name, value }
                    if group.is_empty() || self.is_server_group(&group) =>
                {
                    return Some((
                        self.declare(name, value.as_deref(), place),
                        reason.to_owned(),
                    ));
                }
                _ => {}
            }
            None
        });
        options.collect()
    }

    /// The options in the pod's ConfigMaps that are not among `read_keys`, each with the reason.
    pub(crate) fn options_in_other_keys(
        &self,
        read_keys: &[MountedKey<'a>],
    ) -> Vec<(Declaration, String)> {
        let Some(objects) = &self.objects else {
            return Vec::new();
        };
        let mut options = Vec::new();
        for (config_map, object) in &objects.sources.config_maps {
            for (key, text) in object["data"].as_object().into_iter().flatten() {
                let text = text.as_str().unwrap_or_default();
                let key = MountedKey {
                    config_map,
                    key,
                    text,
                };
                let has_group = parse_lines(text)
                    .next()
                    .is_some_and(|line| matches!(line.entry, Entry::Group(_)));
                if !(has_group || key.key.ends_with(".cnf"))
                    || read_keys.contains(&key)
                    || objects.init_keys.contains(&key)
                {
                    continue;
                }
                let reason = match objects
                    .own_keys
                    .iter()
                    .find(|(_, mounted)| **mounted == key)
                {
                    None => "the container of the server does not mount this file".to_owned(),
                    Some((path, _)) if !path.ends_with(".cnf") => {
                        format!(
                            "the server reads only files that end in .cnf, and not {}",
                            file_name(path)
                        )
                    }
                    Some((path, _)) => {
                        format!("it is mounted at {path}, where the server does not look")
                    }
                };
                let (place, text) = objects.place_of(key);
                options.extend(self.unread_options(&place, text, &reason));
            }
        }
        options
    }
}

/// Whether an option in a group that the server does not read can only be meant for the server.
fn is_misplaced(group: &str, name: &str) -> bool {
    if CLIENT_GROUPS.contains(&group) {
        !CLIENT_OPTIONS
            .split(' ')
            .any(|start| name.starts_with(start))
    } else {
        !TOOL_GROUP_WORDS.split(' ').any(|word| group.contains(word))
    }
}
