//! The log of mariadb-operator, which has the lines of all its clusters.

use serde_json::{Map, Value};

use crate::names::{Ordinal, Target};

/// The fields that are the same in all lines about a cluster, or of no use to its administrator.
const OMITTED_FIELDS: [&str; 12] = [
    "controller",
    "controllerGroup",
    "controllerKind",
    "level",
    "logger",
    "mariadb",
    "msg",
    "name",
    "namespace",
    "reconcileID",
    "stacktrace",
    "ts",
];

/// Returns a line as `LEVEL LOGGER: MESSAGE key=value…`, if it is about the cluster or one of its
/// pods. With `--log-dev`, only the fields are JSON, and the text before them is kept.
#[must_use]
pub fn line_about_cluster(line: &str, cluster: &Target) -> Option<String> {
    if !line.contains(&cluster.namespace) {
        return None;
    }
    let (before_fields, fields) = line.split_at(line.find("{\"")?);
    let fields: Map<String, Value> = serde_json::from_str(fields).ok()?;
    let field = |name: &str| fields.get(name).and_then(Value::as_str);

    let name = field("name")?;
    let is_own_name = name == cluster.name || Ordinal::from_pod_name(&cluster.name, name).is_some();
    if !is_own_name || field("namespace")? != cluster.namespace {
        return None;
    }

    let logger = field("logger").map(|logger| format!("{logger}:"));
    let message = [
        Some(before_fields.trim()).filter(|text| !text.is_empty()),
        field("level"),
        logger.as_deref(),
        field("msg"),
    ];
    let details = fields
        .iter()
        .filter(|(key, value)| !OMITTED_FIELDS.contains(&key.as_str()) && !value.is_object())
        .map(|(key, value)| format!("{key}={value}"));
    let words: Vec<String> = (message.into_iter().flatten().map(str::to_owned))
        .chain(details)
        .collect();
    Some(words.join(" "))
}
