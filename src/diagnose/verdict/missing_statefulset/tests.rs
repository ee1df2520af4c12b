use super::*;
use model::operator::Condition;
use model::testing::{healthy_operator_view, noon};

#[test]
fn it_reports_the_state_of_the_object() {
    let mut mariadb_object = healthy_operator_view();
    mariadb_object.status.conditions = vec![Condition {
        name: "Ready".into(),
        status: Some(false),
        reason: "Failed".into(),
        message: "no permission".into(),
        since: None,
    }];
    mariadb_object.spec.is_suspended = true;
    let verdict = verdict_without_statefulset(&ClusterWithoutStatefulSet {
        observed_at: noon(),
        mariadb_object: mariadb_object.clone(),
        failing_job_containers: Vec::new(),
    });
    assert_eq!(
        verdict.headline,
        "Critical: MariaDB db has no StatefulSet: its condition Ready is False (Failed: no permission); it is suspended"
    );
    assert_eq!(verdict.findings[0].evidence.len(), 3);
    assert_eq!(verdict.findings[0].next_commands[0].words()[0], "patch");

    mariadb_object.status.conditions.clear();
    mariadb_object.deletion_timestamp = Some(noon());
    let verdict = verdict_without_statefulset(&ClusterWithoutStatefulSet {
        observed_at: noon(),
        mariadb_object,
        failing_job_containers: Vec::new(),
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
