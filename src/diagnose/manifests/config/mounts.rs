//! The fields of objects that the option files and arguments of a server come from.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use model::cluster::audit::container_named;
use model::cluster::settings::ConfigSources;
use model::kubernetes::object_edit::EditedObject;
use model::kubernetes::{Workload, WorkloadKind};
use model::option_file::OptionFile;

use crate::manifests::helper::rehearsal::{MountedKey, mounted_keys};
use crate::manifests::helper::variables::array_items;

/// Where a setting is declared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// Such as `configmap/db`, or `image`.
    pub object: String,
    /// A key, a field or a path.
    pub part: String,
    /// The object and a JSON pointer into it, if an edit there lasts.
    pub field: Option<(EditedObject, String)>,
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.object, self.part)
    }
}

pub(super) struct PodObjects<'a> {
    pub set: &'a Workload,
    pub sources: &'a ConfigSources,
    /// What the server's container mounts, by path.
    pub own_keys: BTreeMap<String, MountedKey<'a>>,
    /// What init containers mount, and may copy.
    pub init_keys: Vec<MountedKey<'a>>,
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

impl<'a> PodObjects<'a> {
    pub fn new(set: &'a Workload, sources: &'a ConfigSources) -> Self {
        let template = &sources.workload["spec"]["template"];
        let keys_of = |container| {
            mounted_keys(
                container,
                &template["spec"]["volumes"],
                &sources.config_maps,
            )
        };
        let init_containers = array_items(&template["spec"]["initContainers"]);
        Self {
            set,
            sources,
            own_keys: keys_of(container_named(template, &set.pod_layout.server_container)),
            init_keys: init_containers
                .flat_map(|container| keys_of(container).into_values())
                .collect(),
        }
    }

    /// The key that the server reads at `path`. That can be a copy of the same name, which a start
    /// script or an init container makes.
    pub(crate) fn key_at(&self, path: &str, in_pod: Option<&OptionFile>) -> Option<MountedKey<'a>> {
        let mounted = self.own_keys.get(path);
        if let Some(key) = mounted.or_else(|| self.own_keys.get(&in_pod?.real_path)) {
            return Some(*key);
        }
        let layout = &self.set.pod_layout;
        let is_on_volume =
            (layout.mounts.iter()).any(|mount| Path::new(path).starts_with(&mount.path));
        let is_copy = in_pod.is_some()
            && self.sources.mariadb.is_none()
            && self.secret_at(path).is_none()
            && (is_on_volume || path.starts_with("/opt/bitnami/"));
        let keys = self.own_keys.values().chain(&self.init_keys);
        let mut namesakes = keys.filter(|key| is_copy && key.key == file_name(path));
        let first = namesakes.next()?;
        namesakes.all(|other| other == first).then_some(*first)
    }

    pub(crate) fn secret_at(&self, path: &str) -> Option<&'a str> {
        let mut mounts = self.set.pod_layout.secret_mounts.iter();
        Some(
            &mounts
                .find(|mount| Path::new(path).starts_with(&mount.path))?
                .secret,
        )
    }

    /// The place of a key, and its text there.
    pub(crate) fn place_of(&self, key: MountedKey<'a>) -> (Place, &'a str) {
        if let Some(spec) = self.sources.mariadb.as_ref().map(|object| &object["spec"])
            && spec["myCnfConfigMapKeyRef"]["name"] == key.config_map
            && let Some(text) = spec["myCnf"].as_str()
        {
            return (self.operator_place(), text);
        }
        let object = &self.sources.config_maps[key.config_map];
        let mut owners = array_items(&object["metadata"]["ownerReferences"]);
        let is_fixed =
            object["immutable"] == true || owners.any(|owner| owner["controller"] == true);
        let edited = EditedObject::ConfigMap(key.config_map.to_owned());
        let place = Place {
            object: format!("configmap/{}", key.config_map),
            part: key.key.to_owned(),
            field: (!is_fixed).then(|| (edited, format!("/data/{}", key.key))),
        };
        (place, key.text)
    }

    pub(crate) fn operator_place(&self) -> Place {
        Place {
            object: format!("mariadb/{}", self.set.name),
            part: "spec.myCnf".to_owned(),
            field: Some((EditedObject::MariaDb, "/spec/myCnf".to_owned())),
        }
    }

    /// A field of the server's container, in the object that declares it, and its value.
    pub(crate) fn container_field(&self, pointer: &str, part: &str) -> (Place, &'a Value) {
        let (name, edited, object, container) = match &self.sources.mariadb {
            Some(object) => {
                let name = format!("mariadb/{}", self.set.name);
                (name, EditedObject::MariaDb, object, "/spec".to_owned())
            }
            None => {
                let container = self
                    .sources
                    .container_pointer(&self.set.pod_layout.server_container);
                (
                    self.set.path(),
                    EditedObject::Workload,
                    &self.sources.workload,
                    container,
                )
            }
        };
        let pointer = container + pointer;
        let value = object.pointer(&pointer).unwrap_or(&Value::Null);
        let place = Place {
            object: name,
            part: part.to_owned(),
            field: (self.set.kind != WorkloadKind::Pod).then_some((edited, pointer)),
        };
        (place, value)
    }
}
