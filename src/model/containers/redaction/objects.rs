//! Removes secrets from Kubernetes objects and from this program's documents.

use std::collections::BTreeSet;

use serde_json::Value;

use sql::statement::values::error_without_values;

use super::harmless::{is_harmless_anywhere, is_harmless_field, is_harmless_metadata};
use super::known::is_secret_name;
use super::settings::ValueFilter;
use super::{KnownSecrets, REMOVED, TextRedactor};

/// Fields that repeat the whole object.
const COPIES: [&str; 3] = [
    "managedFields",
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
];
/// The fields of an object's status in which controllers write free text.
const MESSAGE_FIELDS: [&str; 3] = ["message", "lastIOError", "lastSQLError"];

/// Removes every string of a Kubernetes object that is not known to be harmless.
pub fn redact_object(object: &mut Value, secrets: &KnownSecrets) {
    filter_object(object, &mut ValueFilter::default());
    for_each_string(object, "", "", &mut |_, name, text| {
        if name == "lastSQLError" {
            *text = error_without_values(text);
        }
        *text = if MESSAGE_FIELDS.contains(&name) {
            TextRedactor::new(secrets).redact_text(text)
        } else {
            secrets.remove_from(std::mem::take(text), |_| true)
        };
    });
}

/// Redacts a document of this program. Its fields are a fixed selection of facts, but its
/// sentences may quote anything.
pub fn redact_document(document: &mut Value, secrets: &KnownSecrets) {
    for_each_string(document, "", "", &mut |parent, name, text| {
        let redactor = TextRedactor::new(secrets);
        *text = match (parent, name) {
            ("providerOptions", _) => {
                redactor.redact_text(&ValueFilter::default().filter_setting(name, text))
            }
            (_, "statement" | "query") => redactor.redact_whole_statement(text),
            _ if is_secret_name(name) => REMOVED.to_owned(),
            _ => redactor.redact_text(text),
        };
    });
}

/// Visits each string with the names of its field's parent and of its field.
fn for_each_string(
    value: &mut Value,
    parent: &str,
    name: &str,
    visit: &mut dyn FnMut(&str, &str, &mut String),
) {
    match value {
        Value::String(text) => visit(parent, name, text),
        Value::Array(items) => {
            for item in items {
                for_each_string(item, parent, name, visit);
            }
        }
        Value::Object(fields) => {
            for (child, field) in fields {
                for_each_string(field, name, child, visit);
            }
        }
        _ => {}
    }
}

pub(super) fn filter_object(object: &mut Value, filter: &mut ValueFilter) {
    filter_field(object, "", "", filter);
}

fn filter_field(value: &mut Value, parent: &str, name: &str, filter: &mut ValueFilter) {
    match value {
        Value::String(text) => *text = filter_string(text, parent, name, filter),
        Value::Array(items) => {
            let mut previous = String::new();
            for item in items {
                match item {
                    Value::String(argument) if matches!(name, "command" | "args") => {
                        let filtered = filter.filter_argument(&previous, argument);
                        previous = std::mem::replace(argument, filtered);
                    }
                    _ => filter_field(item, parent, name, filter),
                }
            }
        }
        Value::Object(fields) => {
            fields.retain(|child, _| !COPIES.contains(&child.as_str()));
            let own_name = fields.get("name").or_else(|| fields.get("key"));
            let own_name = own_name
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned();
            for (child, field) in fields {
                match (name, child.as_str()) {
                    ("env", "value") => filter_field(field, "data", &own_name, filter),
                    ("matchExpressions", "values") => {
                        filter_field(field, "labels", &own_name, filter);
                    }
                    _ => filter_field(field, name, child, filter),
                }
            }
        }
        _ => {}
    }
}

fn filter_string(text: &str, parent: &str, name: &str, filter: &mut ValueFilter) -> String {
    let is_harmless = match (parent, name) {
        ("data" | "providerOptions", _) | (_, "myCnf") => return filter.filter_setting(name, text),
        ("annotations" | "labels" | "matchLabels" | "nodeSelector" | "selector", _) => {
            is_harmless_metadata(name, text)
        }
        // The user chooses the keys of these maps, so they say nothing about the values.
        ("binaryData" | "options" | "parameters" | "params" | "volumeAttributes", _) => false,
        ("httpGet", "path") => is_harmless_anywhere(text),
        _ if MESSAGE_FIELDS.contains(&name) => return text.to_owned(),
        _ => is_harmless_field(name, text) || (!is_secret_name(name) && is_harmless_anywhere(text)),
    };
    filter.keep_if(is_harmless, text)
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
