use super::*;
use crate::decide::operation::lifecycle::task::Task;

/// A variant that is missing from both lists would be lost when a journal is read.
#[test]
fn every_task_is_found_in_a_journal() {
    let message = serde_json::from_value::<Task>(json!("?"))
        .unwrap_err()
        .to_string();
    let has_data = |name: &&str| serde_json::from_value::<Task>(json!({*name: null})).is_err();
    let mut variants: Vec<&str> = message
        .split('`')
        .skip(3)
        .step_by(2)
        .filter(has_data)
        .collect();

    let mut listed = [FLATTENED_TASK_KEYS.as_slice(), NESTED_TASK_KEYS.as_slice()].concat();
    variants.sort_unstable();
    listed.sort_unstable();
    assert_eq!(variants, listed, "{message}");
}
