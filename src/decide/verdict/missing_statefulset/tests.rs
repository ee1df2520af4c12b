use super::*;
use crate::model::operator::Condition;
use crate::model::testing::{healthy_operator_view, noon};

#[test]
fn it_reports_the_state_of_the_object() {
    let mut view = healthy_operator_view();
    view.status.conditions = vec![Condition {
        name: "Ready".into(),
        status: Some(false),
        reason: "Failed".into(),
        message: "no permission".into(),
        since: None,
    }];
    view.spec.is_suspended = true;
    let verdict = verdict_without_statefulset(&UncreatedCluster {
        taken_at: noon(),
        view: view.clone(),
        failed_jobs: Vec::new(),
    });
    assert_eq!(
        verdict.headline,
        "Critical: MariaDB db has no StatefulSet: its condition Ready is False (Failed: no permission); it is suspended"
    );
    assert_eq!(verdict.findings[0].evidence.len(), 3);

    view.status.conditions.clear();
    view.deletion_timestamp = Some(noon());
    let verdict = verdict_without_statefulset(&UncreatedCluster {
        taken_at: noon(),
        view,
        failed_jobs: Vec::new(),
    });
    assert!(
        verdict.headline.contains("has not reported a status yet"),
        "{}",
        verdict.headline
    );
    assert!(
        verdict
            .headline
            .ends_with("it is suspended; it is being deleted"),
        "{}",
        verdict.headline
    );
}
