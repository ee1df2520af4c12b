//! ConfigMaps with resource versions: a change that names an old version is refused.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::super::server::FakeResponse;

#[derive(Default)]
pub struct ConfigMapStore {
    maps: BTreeMap<String, Value>,
    version: u64,
}

impl ConfigMapStore {
    pub fn objects(&self, namespace: Option<&str>) -> Vec<Value> {
        let is_in_namespace = |map: &&Value| {
            namespace.is_none_or(|namespace| map["metadata"]["namespace"] == namespace)
        };
        self.maps
            .values()
            .filter(is_in_namespace)
            .cloned()
            .collect()
    }

    /// The value under `key` in the ConfigMap `name`, parsed as JSON; null if there is none.
    pub fn json_value(&self, name: &str, key: &str) -> Value {
        self.maps
            .get(name)
            .and_then(|map| serde_json::from_str(map["data"][key].as_str()?).ok())
            .unwrap_or_default()
    }

    pub fn create(&mut self, namespace: &str, mut map: Value) -> FakeResponse {
        let name = map["metadata"]["name"].as_str().unwrap().to_owned();
        if self.maps.contains_key(&name) {
            return FakeResponse::error(409, format!("configmaps \"{name}\" already exists"));
        }
        map["metadata"]["namespace"] = json!(namespace);
        FakeResponse::Json(self.store(&name, map))
    }

    pub fn merge_patch(&mut self, name: &str, patch: &Value) -> FakeResponse {
        let Some(mut map) = self.maps.get(name).cloned() else {
            return FakeResponse::error(404, format!("configmaps \"{name}\" not found"));
        };

        // These records depend on nothing else in the ConfigMap, so they need no version.
        let mut keys = patch["data"].as_object().unwrap().keys();
        let is_record = keys.all(|key| {
            [
                "backup",
                "backupOf",
                "backupTested",
                "backupTestedOf",
                "moved",
                "moving",
            ]
            .contains(&key.as_str())
                || key.starts_with("result.")
        });
        assert!(
            is_record || patch["metadata"]["resourceVersion"].is_string(),
            "every change names the version it is made for"
        );
        if !is_record && patch["metadata"]["resourceVersion"] != map["metadata"]["resourceVersion"]
        {
            return FakeResponse::error(
                409,
                format!(
                    "Operation cannot be fulfilled on configmaps \"{name}\": the object has been modified"
                ),
            );
        }

        for (key, value) in patch["data"].as_object().unwrap() {
            let data = map["data"].as_object_mut().unwrap();
            match value {
                Value::Null => drop(data.remove(key)),
                value => drop(data.insert(key.clone(), value.clone())),
            }
        }
        FakeResponse::Json(self.store(name, map))
    }

    /// The resource version of the ConfigMap that was written last.
    pub fn latest_version(&self) -> String {
        self.version.to_string()
    }

    fn store(&mut self, name: &str, mut map: Value) -> Value {
        self.version += 1;
        map["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.maps.insert(name.to_owned(), map.clone());
        map
    }
}
