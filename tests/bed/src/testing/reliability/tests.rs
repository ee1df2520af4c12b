use serde_json::{Value, json};

use super::rows::ROWS;
use super::*;

const STORED_RECORDS: &str = include_str!("../../../reliability.json");

#[test]
fn the_page_is_what_the_data_says() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reliability.md");
    let page = render_page(STORED_RECORDS).unwrap();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "docs/reliability.md is out of date; run: UPDATE_DOCS=1 cargo quick reliability"
    );
}

#[test]
fn each_row_has_a_trial_and_each_trial_at_most_one_row() {
    let records: Vec<StoredRecord> = serde_json::from_str(STORED_RECORDS).unwrap();
    for row in ROWS {
        assert!(
            records.iter().any(|record| row.covers_trial(&record.trial)),
            "no trial: {}",
            row.scenario
        );
    }
    for record in records {
        let rows = ROWS
            .iter()
            .filter(|row| row.covers_trial(&record.trial))
            .count();
        assert!(rows < 2, "{} is in {rows} rows", record.trial);
    }
}

const TRIAL: &str = "disk::crash_loop::10.11";
const SIBLING_TRIAL: &str = "disk::primary_full::11.8";
const CLAIM: &str = "prints a `binlog purge`";
const OLD_VERSION: &str = "2026-11-22T10:00:00 bbbbbbbb";
const NEW_VERSION: &str = "2026-12-28T10:00:00 aaaaaaaa";

fn passed_record(trial: &str, version: &str) -> Value {
    json!({
        "trial": trial, "plugin": version, "topology": "Single", "source": "StatefulSet",
        "version": "10.11", "fault": "a fault", "did": "a repair", "acknowledged": 12,
    })
}

fn render_records(records: &[Value]) -> String {
    render_page(&json!(records).to_string()).unwrap()
}

#[test]
fn one_failed_trial_removes_the_claim_of_its_row() {
    let mut failed = passed_record(TRIAL, NEW_VERSION);
    failed["failed"] = json!(true);
    let page = render_records(&[failed, passed_record(SIBLING_TRIAL, OLD_VERSION)]);

    assert!(!page.contains(CLAIM), "{page}");
    assert!(page.contains(&format!("* `{TRIAL}`\n")));
    assert!(page.contains("Trials that passed and checked rows: 1."));
}

#[test]
fn missing_rows_are_those_of_the_records() {
    let mut record = passed_record(TRIAL, NEW_VERSION);
    assert!(render_records(&[record.clone()]).contains("None of them found rows missing."));

    record["missing"] = json!(3);
    let page = render_records(&[record]);
    assert!(!page.contains("None of them"), "{page}");
    assert!(page.contains(&format!("| `{TRIAL}` | a fault | 3 | a repair |")));
}

#[test]
fn records_of_deleted_trials_are_removed() {
    let root = tempfile::tempdir().unwrap();
    save_trial_names(root.path(), &[TRIAL.to_owned()]).unwrap();
    let before = json!([
        passed_record(TRIAL, OLD_VERSION),
        passed_record("deleted", OLD_VERSION)
    ]);

    let after = merge_records(root.path(), &before.to_string()).unwrap();
    assert!(
        after.contains(TRIAL) && !after.contains("deleted"),
        "{after}"
    );
}

#[test]
fn the_latest_result_of_a_trial_counts() {
    let root = tempfile::tempdir().unwrap();
    let version = serde_json::from_value(json!(NEW_VERSION)).unwrap();
    let record = passed_record(TRIAL, OLD_VERSION);
    let mut data = json!([record]).to_string();

    for (has_failed, has_observation) in
        [(true, false), (false, true), (true, true), (false, false)]
    {
        let observation = has_observation.then(|| serde_json::from_value(record.clone()).unwrap());
        save_record(root.path(), TRIAL, &version, has_failed, observation).unwrap();
        data = merge_records(root.path(), &data).unwrap();

        let page = render_page(&data).unwrap();
        assert_eq!(page.contains(CLAIM), has_observation && !has_failed);
        assert_eq!(page.contains(TRIAL), has_failed);
        assert!(data.contains(NEW_VERSION) && !data.contains(OLD_VERSION));
    }
}
