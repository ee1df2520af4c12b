//! The variables and files that the kubelet would give a new container.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::{SecretText, ValueOrigin};
use crate::fact::{Fact, Why};
use crate::kubernetes::json::items;
use crate::names::secret_key::SecretKey;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DataKind {
    Secret,
    ConfigMap,
}

/// A Secret or a ConfigMap.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataObject {
    pub kind: DataKind,
    pub name: String,
}

impl DataObject {
    /// The object that `parent` names in one of two fields, and that field.
    fn named_in<'a>(
        parent: &'a Value,
        secret: &str,
        config_map: &str,
    ) -> Option<(Self, &'a Value)> {
        let (kind, reference) = match parent.get(secret) {
            Some(reference) => (DataKind::Secret, reference),
            None => (DataKind::ConfigMap, parent.get(config_map)?),
        };
        let name = reference.get("secretName").unwrap_or(&reference["name"]);
        let name = name.as_str()?.to_owned();
        Some((Self { kind, name }, reference))
    }
}

impl std::fmt::Display for DataObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.kind {
            DataKind::Secret => write!(f, "secret/{}", self.name),
            DataKind::ConfigMap => write!(f, "configmap/{}", self.name),
        }
    }
}

/// The Secrets and ConfigMaps that have been read. A lookup notes the objects that it lacks, so
/// that only those are read.
#[derive(Default)]
pub struct ReferencedData {
    /// `null` for an object that does not exist.
    pub objects: BTreeMap<DataObject, Fact<Value>>,
    pub wanted: BTreeSet<DataObject>,
}

/// The value of a variable or a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredValue {
    pub origin: ValueOrigin,
    pub text: Fact<SecretText>,
    /// Whether the object or its key does not exist.
    pub is_missing: bool,
    pub file: Option<String>,
}

impl DeclaredValue {
    pub(super) const fn new(origin: ValueOrigin, text: Fact<SecretText>) -> Self {
        Self {
            origin,
            text,
            is_missing: false,
            file: None,
        }
    }

    pub(super) fn literal(text: &str) -> Self {
        Self::new(ValueOrigin::Literal, Fact::Known(SecretText::new(text)))
    }

    #[must_use]
    pub(crate) fn only_in_container() -> Self {
        let why = Why::Failed("only a running container has the value".to_owned());
        Self::new(ValueOrigin::Container, Fact::Unknown(why))
    }

    #[must_use]
    pub fn known_text(&self) -> Option<&str> {
        self.text.known().map(SecretText::reveal)
    }
}

impl ReferencedData {
    /// The keys of the Secrets and ConfigMaps that a volume shows.
    pub(crate) fn keys_of_volume(&mut self, volume: &Value) -> Vec<(String, DeclaredValue)> {
        let sources = items(&volume["projected"]["sources"])
            .iter()
            .chain([volume]);
        let mut values = Vec::new();
        for (object, reference) in
            sources.filter_map(|it| DataObject::named_in(it, "secret", "configMap"))
        {
            let listed = items(&reference["items"]);
            for key in self.keys_of(&object) {
                if listed.is_empty() || listed.iter().any(|it| it["key"] == key) {
                    values.push((key.clone(), self.look_up(&object, &key)));
                }
            }
        }
        values
    }

    fn keys_of(&mut self, object: &DataObject) -> Vec<String> {
        let Some(content) = self.objects.get(object) else {
            self.wanted.insert(object.clone());
            return Vec::new();
        };
        let entries = content.known().and_then(|it| it["data"].as_object());
        entries
            .into_iter()
            .flat_map(|it| it.keys().cloned())
            .collect()
    }

    pub fn look_up(&mut self, object: &DataObject, key: &str) -> DeclaredValue {
        let name = object.name.clone();
        let origin = match object.kind {
            DataKind::Secret => ValueOrigin::Secret(SecretKey {
                name,
                key: key.to_owned(),
            }),
            DataKind::ConfigMap => ValueOrigin::ConfigMap {
                name,
                key: key.to_owned(),
            },
        };
        let stored = match self.objects.get(object) {
            Some(Fact::Known(content)) => content["data"][key].as_str(),
            Some(Fact::Unknown(why)) => {
                return DeclaredValue::new(origin, Fact::Unknown(why.clone()));
            }
            None => {
                self.wanted.insert(object.clone());
                return DeclaredValue::new(origin, Fact::Unknown(Why::NotRequested));
            }
        };

        let decoded = stored.and_then(|stored| match object.kind {
            DataKind::Secret => String::from_utf8(STANDARD.decode(stored).ok()?).ok(),
            DataKind::ConfigMap => Some(stored.to_owned()),
        });
        let problem = stored.map_or("does not exist", |_| "is not UTF-8 text");
        let text = decoded.filter(|it| !it.contains('\0')).map(SecretText);
        let text = text.ok_or_else(|| Why::Failed(format!("{origin} {problem}")));
        DeclaredValue {
            is_missing: stored.is_none(),
            ..DeclaredValue::new(origin, text.into())
        }
    }
}

/// The settings that a running container has: the value of a user name, the hash of a password.
/// The key is the name of a variable without `_FILE`, or the path of a file.
pub type RunningSettings = BTreeMap<String, SecretText>;

/// One container of a pod spec.
pub struct ContainerEnvironment<'a> {
    pub pod_spec: &'a Value,
    pub container: &'a Value,
    pub data: &'a mut ReferencedData,
    /// Shows which variables an unreadable object of `envFrom` sets.
    pub running: Option<&'a RunningSettings>,
}

impl ContainerEnvironment<'_> {
    /// The variable `name` unless it is empty, or else the file that `name_FILE` or `FILE__name`
    /// names.
    pub fn setting(&mut self, name: &str) -> Option<DeclaredValue> {
        let is_set = |it: &DeclaredValue| it.known_text() != Some("");
        let direct = self.variable(name).filter(is_set);
        if direct.as_ref().is_some_and(|it| it.known_text().is_some()) {
            return direct;
        }
        let names = [format!("{name}_FILE"), format!("FILE__{name}")];
        let Some(path) = names.iter().find_map(|it| self.variable(it).filter(is_set)) else {
            return direct;
        };
        Some(
            path.known_text()
                .map_or_else(DeclaredValue::only_in_container, |it| self.file(it)),
        )
    }

    /// The names in `env`, and those of the objects of `envFrom` that can be read.
    pub fn variable_names(&mut self) -> Vec<String> {
        let declared = items(&self.container["env"])
            .iter()
            .filter_map(|it| it["name"].as_str());
        let mut names = Vec::from_iter(declared.map(str::to_owned));
        for source in items(&self.container["envFrom"]) {
            let Some((object, _)) = DataObject::named_in(source, "secretRef", "configMapRef")
            else {
                continue;
            };
            let prefix = source["prefix"].as_str().unwrap_or("");
            names.extend(
                self.data
                    .keys_of(&object)
                    .iter()
                    .map(|key| format!("{prefix}{key}")),
            );
        }
        names
    }

    pub fn variable(&mut self, name: &str) -> Option<DeclaredValue> {
        self.variable_among(items(&self.container["env"]), name)
    }

    fn variable_among(&mut self, entries: &[Value], name: &str) -> Option<DeclaredValue> {
        let Some(position) = entries.iter().rposition(|it| it["name"] == name) else {
            return self.imported_variable(name);
        };
        let (earlier, entry) = (&entries[..position], &entries[position]);
        let Some(source) = entry.get("valueFrom") else {
            return Some(self.expand(earlier, entry["value"].as_str().unwrap_or("")));
        };
        let Some((object, reference)) =
            DataObject::named_in(source, "secretKeyRef", "configMapKeyRef")
        else {
            return Some(DeclaredValue::only_in_container());
        };

        let value = self.data.look_up(&object, reference["key"].as_str()?);
        if value.is_missing && reference["optional"] == true {
            return self.variable_among(earlier, name);
        }
        Some(value)
    }

    /// Replaces `$(NAME)` and `$$`, as the kubelet does.
    fn expand(&mut self, earlier: &[Value], text: &str) -> DeclaredValue {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let reference = after.strip_prefix('(').and_then(|it| it.split_once(')'));
            let Some((name, tail)) = reference else {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            let is_whole_text = expanded.is_empty() && tail.is_empty();
            match self.variable_among(earlier, name) {
                Some(value) => match value.known_text() {
                    Some(part) if !is_whole_text => expanded.push_str(part),
                    _ => return value,
                },
                None => expanded.push_str(&format!("$({name})")),
            }
            rest = tail;
        }
        DeclaredValue::literal(&(expanded + rest))
    }

    /// A variable of `envFrom`, where the last source wins.
    fn imported_variable(&mut self, name: &str) -> Option<DeclaredValue> {
        let is_in_container = self.running.is_some_and(|it| it.contains_key(name));
        items(&self.container["envFrom"])
            .iter()
            .rev()
            .find_map(|source| {
                let key = name.strip_prefix(source["prefix"].as_str().unwrap_or(""))?;
                let (object, reference) =
                    DataObject::named_in(source, "secretRef", "configMapRef")?;
                let value = self.data.look_up(&object, key);
                let is_set = match self.data.objects.get(&object)? {
                    Fact::Known(Value::Null) => is_in_container && reference["optional"] != true,
                    Fact::Known(_) => !value.is_missing,
                    Fact::Unknown(_) => is_in_container,
                };
                is_set.then_some(value)
            })
    }

    /// The content of a file without its final newlines, as a shell reads it.
    pub fn file(&mut self, path: &str) -> DeclaredValue {
        let value = self
            .mounted_file(path)
            .unwrap_or_else(DeclaredValue::only_in_container);
        DeclaredValue {
            text: value
                .text
                .map(|it| SecretText::new(it.0.trim_end_matches('\n'))),
            file: Some(path.to_owned()),
            ..value
        }
    }

    fn mounted_file(&mut self, path: &str) -> Option<DeclaredValue> {
        let mounts = items(&self.container["volumeMounts"])
            .iter()
            .filter_map(|mount| {
                let rest = path.strip_prefix(mount["mountPath"].as_str()?.trim_end_matches('/'))?;
                (rest.is_empty() || rest.starts_with('/')).then_some((mount, rest))
            });
        let (mount, rest) = mounts.min_by_key(|(_, rest)| rest.len())?;
        let in_volume = format!("{}{rest}", mount["subPath"].as_str().unwrap_or(""));
        let in_volume = in_volume.trim_start_matches('/');
        let volume = items(&self.pod_spec["volumes"])
            .iter()
            .find(|it| it["name"] == mount["name"])?;

        let sources = items(&volume["projected"]["sources"])
            .iter()
            .rev()
            .chain([volume]);
        let values = sources.filter_map(|source| {
            let (object, reference) = DataObject::named_in(source, "secret", "configMap")?;
            let key = match items(&reference["items"]) {
                [] => in_volume,
                listed => listed.iter().find(|it| it["path"] == in_volume)?["key"].as_str()?,
            };
            Some(self.data.look_up(&object, key))
        });
        values.min_by_key(|it| it.is_missing)
    }
}
