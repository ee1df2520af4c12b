//! Removes secrets from Kubernetes objects and from this program's documents.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::known::is_secret_name;
use super::{KnownSecrets, REMOVED, TextRedactor, find_secret_start};

/// Fields that repeat the whole object.
const COPIES: [&str; 3] = [
    "managedFields",
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
];
/// The ends of the names of variables whose values are shown. Any other may be a secret.
const HARMLESS_VARIABLE_ENDS: [&str; 14] = [
    "_ADDRESS",
    "_BOOTSTRAP",
    "_DATABASE",
    "_DEBUG",
    "_DIR",
    "_ENABLED",
    "_FILE",
    "_FLAGS",
    "_HOST",
    "_MODE",
    "_NAME",
    "_PORT",
    "_USER",
    "TZ",
];

/// Redacts every string of an object or a document.
pub fn redact_document(value: &mut Value, secrets: &KnownSecrets) {
    match value {
        Value::String(text) => *text = TextRedactor::new(secrets).redact_text(text),
        Value::Array(items) => redact_list(items, secrets),
        Value::Object(fields) => redact_fields(fields, secrets),
        _ => {}
    }
}

/// In the arguments of a command, a password may follow its option.
fn redact_list(items: &mut [Value], secrets: &KnownSecrets) {
    let mut follows_secret_option = false;
    for item in items {
        let is_secret_option = item.as_str().is_some_and(|word| {
            let has_marker = find_secret_start(&format!("{word} ")).is_some();
            word.starts_with('-') && !word.contains('=') && (has_marker || is_secret_name(word))
        });

        if std::mem::replace(&mut follows_secret_option, is_secret_option) {
            *item = REMOVED.into();
        } else {
            redact_document(item, secrets);
        }
    }
}

fn redact_fields(fields: &mut Map<String, Value>, secrets: &KnownSecrets) {
    fields.retain(|name, _| !COPIES.contains(&name.as_str()));
    let text_of = |name: &str| fields.get(name).and_then(Value::as_str);
    let is_config_map = text_of("kind") == Some("ConfigMap");
    let hides_value = text_of("name").is_some_and(|variable| {
        !(HARMLESS_VARIABLE_ENDS.iter()).any(|end| variable.ends_with(end))
    });

    for (name, field) in fields {
        match (name.as_str(), &mut *field) {
            ("data" | "binaryData", Value::Object(files)) if is_config_map => {
                redact_files(files, secrets);
            }
            ("value", Value::String(_)) if hides_value => *field = REMOVED.into(),
            ("statement" | "query", Value::String(text)) => {
                *text = TextRedactor::new(secrets).redact_whole_statement(text);
            }
            (name, Value::String(_)) if is_secret_name(name) => *field = REMOVED.into(),
            _ => redact_document(field, secrets),
        }
    }
}

/// Only the server's configuration is kept. Scripts and SQL files may have secrets anywhere.
fn redact_files(files: &mut Map<String, Value>, secrets: &KnownSecrets) {
    for (name, contents) in files {
        let is_configuration = name.rsplit('.').next() == Some("cnf");
        // The base64 of `binaryData` has no section.
        if is_configuration && contents.as_str().is_some_and(|text| text.contains('[')) {
            redact_document(contents, secrets);
        } else {
            *contents = REMOVED.into();
        }
    }
}

/// Adds the names of the Secrets to which an object refers.
pub fn referenced_secrets(value: &Value, names: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|it| referenced_secrets(it, names)),
        Value::Object(fields) => {
            for (key, field) in fields {
                let key = key.to_ascii_lowercase();
                let is_reference = ["secret", "secretref", "secretkeyref"];
                let name = match field.as_str() {
                    Some(name) if key == "secretname" => Some(name),
                    _ if is_reference.iter().any(|end| key.ends_with(end)) => {
                        field["name"].as_str()
                    }
                    _ => None,
                };
                names.extend(name.filter(|it| !it.is_empty()).map(str::to_owned));
                referenced_secrets(field, names);
            }
        }
        _ => {}
    }
}
