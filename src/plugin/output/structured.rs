//! Documents for machines: JSON, YAML, one value per line.

use serde::Serialize;

use model::failure::Failure;

use crate::flags::global::OutputFormat;

/// The `apiVersion` of every JSON or YAML document that the plugin prints. Until release 1.0,
/// changes to the documents are only additive.
pub const API_VERSION: &str = "kubectl-mariadb/v1alpha1";

/// A value with its `apiVersion` and `kind`, as it is printed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct VersionedDocument<'a> {
    api_version: &'static str,
    kind: &'static str,
    /// The contents of the document. This is a trait object, so that the serialization code of each
    /// type is compiled once instead of once per output format.
    #[serde(flatten)]
    value: &'a dyn erased_serde::Serialize,
}

/// Serializes a document in `format`, with a final newline. `None` if the format is text for users.
#[must_use]
pub fn serialize_document(
    format: OutputFormat,
    kind: &'static str,
    value: &dyn erased_serde::Serialize,
) -> Option<String> {
    let document = VersionedDocument {
        api_version: API_VERSION,
        kind,
        value,
    };
    let text = match format {
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => return None,
        OutputFormat::Json => {
            serde_json::to_string_pretty(&document).map_err(|error| error.to_string())
        }
        OutputFormat::Jsonl => serde_json::to_string(&document).map_err(|error| error.to_string()),
        OutputFormat::Yaml => serde_saphyr::to_string(&document).map_err(|error| error.to_string()),
    };

    // Our own types have string keys and no fallible serializers: nothing in them can fail to be
    // written.
    let text = text.expect("documents are plain maps, lists and strings");
    Some(if text.ends_with('\n') {
        text
    } else {
        text + "\n"
    })
}

/// The result of a command that failed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Failed"))]
pub struct FailureReport<'a> {
    pub reason: &'static str,
    pub message: &'a str,
    pub hint: Option<&'a str>,
    pub exit_code: u8,
}

impl<'a> FailureReport<'a> {
    pub const KIND: &'static str = "Failure";

    #[must_use]
    pub fn new(failure: &'a Failure) -> Self {
        Self {
            reason: failure.kind.reason(),
            message: &failure.message,
            hint: failure.hint.as_deref(),
            exit_code: failure.exit_code().code(),
        }
    }
}

/// A part of a manifest or of a chart's values, for the user to copy.
pub fn yaml_lines(value: &serde_json::Value) -> Vec<String> {
    // JSON is YAML, too.
    let text = serde_saphyr::to_string(value).unwrap_or_else(|_| value.to_string());
    text.lines().map(str::to_owned).collect()
}
