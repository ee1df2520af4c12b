//! JSON schemas of every document: files in `docs/schema/`, and a check for the tests of the
//! screens.

use schemars::transform::transform_subschemas;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::generated;
use crate::output::CommandOutput;
use crate::output::errant::SavedTransactions;
use crate::output::operation::volume_change::VolumeChange;
use crate::output::operation::{OperationReport, PlanOutput, ProgressEvent, RefusalOutput};
use crate::output::structured::{API_VERSION, FailureReport};
use crate::verbs::backup::logs::screen::BackupLogs;
use crate::verbs::backup::prune::screen::PrunedBackups;
use crate::verbs::backup::schedule::screen::ScheduleChange;
use crate::verbs::backup::screen::{BackupList, OperatorBackupReport, StoredBackup};
use crate::verbs::backup::show::screen::BackupSummary;
use crate::verbs::binlog::screen::BinlogPurgeReport;
use crate::verbs::can_stop::screen::CanStopReport;
use crate::verbs::config::screen::ConfigReport;
use crate::verbs::database::screen::{CreatedDatabase, DatabaseList};
use crate::verbs::doctor::screen::{AuditList, AuditReport};
use crate::verbs::explain::screen::{Explanation, ExplanationList};
use crate::verbs::galera::screen::GrastateOutput;
use crate::verbs::kill::screen::KillReport;
use crate::verbs::logs::screen::timeline::Timeline;
use crate::verbs::logs::screen::{LogLineOutput, LogsOutput};
use crate::verbs::monitor::screen::MonitorReport;
use crate::verbs::operation::screen::{JournalList, JournalStatus};
use crate::verbs::password::screen::PasswordCheckReport;
use crate::verbs::port_forward::screen::ForwardedPort;
use crate::verbs::pvc::list::screen::VolumeList;
use crate::verbs::pvc::usage::screen::VolumeUsageReport;
use crate::verbs::report::screen::ReportSummary;
use crate::verbs::restore::screen::OperatorRestoreReport;
use crate::verbs::sql::screen::document;
use crate::verbs::sql::screen::document::{SqlResult, SqlRow};
use crate::verbs::sql::screen::side_by_side::SqlComparison;
use crate::verbs::status::screen::{ClusterStatusReport, StatusList};
use crate::verbs::top::screen::TopReport;
use crate::verbs::top::slow::SlowStatements;
use crate::verbs::upgrade::check::screen::UpgradeCheck;
use crate::verbs::verify_data::screen::VerifyDataReport;
use crate::verbs::version::screen::VersionReport;
use crate::verbs::wait::screen::WaitReport;

/// Joins the wrapped lines of each description in `schema`. Breaks between paragraphs are kept.
fn join_description_lines(schema: &mut Schema) {
    if let Some(Value::String(description)) = schema.get_mut("description") {
        let paragraphs = description
            .split("\n\n")
            .map(|text| text.replace('\n', " "));
        *description = paragraphs.collect::<Vec<_>>().join("\n\n");
    }
    transform_subschemas(&mut join_description_lines, schema);
}

fn document_schema<T: JsonSchema>(kind: &str) -> Value {
    let mut schema = schemars::schema_for!(T);
    join_description_lines(&mut schema);

    let mut schema = schema.to_value();
    schema["title"] = json!(kind);
    schema["properties"]["apiVersion"] = json!({"type": "string", "const": API_VERSION});
    schema["properties"]["kind"] = json!({"type": "string", "const": kind});
    let required = schema["required"]
        .as_array_mut()
        .expect("a document has fields");
    required.splice(0..0, [json!("apiVersion"), json!("kind")]);
    schema
}

fn all_schemas() -> Vec<(&'static str, Value)> {
    vec![
        (
            MonitorReport::KIND,
            document_schema::<MonitorReport>(MonitorReport::KIND),
        ),
        (
            OperatorRestoreReport::KIND,
            document_schema::<OperatorRestoreReport>(OperatorRestoreReport::KIND),
        ),
        (
            PrunedBackups::KIND,
            document_schema::<PrunedBackups>(PrunedBackups::KIND),
        ),
        (
            BinlogPurgeReport::KIND,
            document_schema::<BinlogPurgeReport>(BinlogPurgeReport::KIND),
        ),
        (
            VolumeUsageReport::KIND,
            document_schema::<VolumeUsageReport>(VolumeUsageReport::KIND),
        ),
        (
            ScheduleChange::KIND,
            document_schema::<ScheduleChange>(ScheduleChange::KIND),
        ),
        (
            BackupSummary::KIND,
            document_schema::<BackupSummary>(BackupSummary::KIND),
        ),
        (
            BackupList::KIND,
            document_schema::<BackupList>(BackupList::KIND),
        ),
        (
            StoredBackup::KIND,
            document_schema::<StoredBackup>(StoredBackup::KIND),
        ),
        (
            SavedTransactions::KIND,
            document_schema::<SavedTransactions>(SavedTransactions::KIND),
        ),
        (
            OperatorBackupReport::KIND,
            document_schema::<OperatorBackupReport>(OperatorBackupReport::KIND),
        ),
        (
            BackupLogs::KIND,
            document_schema::<BackupLogs>(BackupLogs::KIND),
        ),
        (
            UpgradeCheck::KIND,
            document_schema::<UpgradeCheck>(UpgradeCheck::KIND),
        ),
        (
            SlowStatements::KIND,
            document_schema::<SlowStatements>(SlowStatements::KIND),
        ),
        (
            DatabaseList::KIND,
            document_schema::<DatabaseList>(DatabaseList::KIND),
        ),
        (
            CreatedDatabase::KIND,
            document_schema::<CreatedDatabase>(CreatedDatabase::KIND),
        ),
        (
            ConfigReport::KIND,
            document_schema::<ConfigReport>(ConfigReport::KIND),
        ),
        (
            ForwardedPort::KIND,
            document_schema::<ForwardedPort>(ForwardedPort::KIND),
        ),
        (
            TopReport::KIND,
            document_schema::<TopReport>(TopReport::KIND),
        ),
        (
            KillReport::KIND,
            document_schema::<KillReport>(KillReport::KIND),
        ),
        (
            CanStopReport::KIND,
            document_schema::<CanStopReport>(CanStopReport::KIND),
        ),
        (
            AuditReport::KIND,
            document_schema::<AuditReport>(AuditReport::KIND),
        ),
        (
            AuditList::KIND,
            document_schema::<AuditList>(AuditList::KIND),
        ),
        (
            Explanation::KIND,
            document_schema::<Explanation>(Explanation::KIND),
        ),
        (
            ExplanationList::KIND,
            document_schema::<ExplanationList>(ExplanationList::KIND),
        ),
        (
            FailureReport::KIND,
            document_schema::<FailureReport>(FailureReport::KIND),
        ),
        (
            GrastateOutput::KIND,
            document_schema::<GrastateOutput>(GrastateOutput::KIND),
        ),
        (
            LogLineOutput::KIND,
            document_schema::<LogLineOutput>(LogLineOutput::KIND),
        ),
        (
            LogsOutput::KIND,
            document_schema::<LogsOutput>(LogsOutput::KIND),
        ),
        (Timeline::KIND, document_schema::<Timeline>(Timeline::KIND)),
        (
            ReportSummary::KIND,
            document_schema::<ReportSummary>(ReportSummary::KIND),
        ),
        (
            SqlComparison::KIND,
            document_schema::<SqlComparison>(SqlComparison::KIND),
        ),
        (
            document::RESULT_DOCUMENT_KIND,
            document_schema::<SqlResult>(document::RESULT_DOCUMENT_KIND),
        ),
        (
            document::ROW_DOCUMENT_KIND,
            document_schema::<SqlRow>(document::ROW_DOCUMENT_KIND),
        ),
        (
            JournalStatus::KIND,
            document_schema::<JournalStatus>(JournalStatus::KIND),
        ),
        (
            JournalList::KIND,
            document_schema::<JournalList>(JournalList::KIND),
        ),
        (
            OperationReport::KIND,
            document_schema::<OperationReport>(OperationReport::KIND),
        ),
        (
            PlanOutput::KIND,
            document_schema::<PlanOutput>(PlanOutput::KIND),
        ),
        (
            ProgressEvent::KIND,
            document_schema::<ProgressEvent>(ProgressEvent::KIND),
        ),
        (
            RefusalOutput::KIND,
            document_schema::<RefusalOutput>(RefusalOutput::KIND),
        ),
        (
            ClusterStatusReport::KIND,
            document_schema::<ClusterStatusReport>(ClusterStatusReport::KIND),
        ),
        (
            StatusList::KIND,
            document_schema::<StatusList>(StatusList::KIND),
        ),
        (
            VolumeChange::KIND,
            document_schema::<VolumeChange>(VolumeChange::KIND),
        ),
        (
            VolumeList::KIND,
            document_schema::<VolumeList>(VolumeList::KIND),
        ),
        (
            PasswordCheckReport::KIND,
            document_schema::<PasswordCheckReport>(PasswordCheckReport::KIND),
        ),
        (
            VerifyDataReport::KIND,
            document_schema::<VerifyDataReport>(VerifyDataReport::KIND),
        ),
        (
            VersionReport::KIND,
            document_schema::<VersionReport>(VersionReport::KIND),
        ),
        (
            WaitReport::KIND,
            document_schema::<WaitReport>(WaitReport::KIND),
        ),
    ]
}

/// Makes a schema reject unknown fields, so that tests catch undocumented ones. The published
/// schemas allow unknown fields, because later releases may add some.
fn forbid_unknown_fields(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            fields.values_mut().for_each(forbid_unknown_fields);
            if fields.get("properties").is_some_and(Value::is_object)
                && fields.get("type") == Some(&json!("object"))
            {
                fields.insert("additionalProperties".to_owned(), json!(false));
            }
        }
        Value::Array(items) => items.iter_mut().for_each(forbid_unknown_fields),
        _ => {}
    }
}

/// Asserts that a printed document matches the schema of its kind.
pub fn assert_matches_schema(text: &str) {
    let document: Value = serde_json::from_str(text).expect("it is JSON");
    let (_, mut schema) = all_schemas()
        .into_iter()
        .find(|(kind, _)| document["kind"] == *kind)
        .unwrap_or_else(|| panic!("no schema for {text}"));
    forbid_unknown_fields(&mut schema);

    let validator = jsonschema::validator_for(&schema).expect("a schema");
    let mistakes: Vec<String> = validator
        .iter_errors(&document)
        .map(|error| format!("{}: {error}", error.instance_path()))
        .collect();
    assert!(mistakes.is_empty(), "{mistakes:#?}\n{text}");
}

#[test]
fn published_schemas_match_code() {
    for (kind, schema) in all_schemas() {
        let text = serde_json::to_string_pretty(&schema).expect("a schema is JSON") + "\n";
        generated::assert_doc_is_current(&format!("schema/{kind}.json"), &text);
    }
}

#[test]
fn undocumented_field_is_detected() {
    let known =
        r#"{"apiVersion": "kubectl-mariadb/v1alpha1", "kind": "Version", "clientVersion": "v1"}"#;
    assert_matches_schema(known);
    let unknown = known.replace("clientVersion", "client_version");
    assert!(std::panic::catch_unwind(|| assert_matches_schema(&unknown)).is_err());
}
