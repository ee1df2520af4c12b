//! The verdict on an object whose cluster does not exist.

use super::{State, Verdict, start};
use crate::decide::finding::Finding;
use crate::decide::rules::managers as rule;
use crate::model::unmade::Unmade;

/// No server runs, so clients cannot connect, whatever the reason.
#[must_use]
pub fn of_unmade(unmade: &Unmade) -> Verdict {
    let view = &unmade.view;
    let object = format!("mariadb/{}", view.name);
    let mut finding = Finding::new(
        &rule::NO_SET,
        format!("MariaDB {} has no StatefulSet: {}", view.name, view.says()),
    );
    for condition in view
        .status
        .conditions
        .iter()
        .filter(|condition| condition.holds != Some(true))
    {
        finding = finding.seen(
            format!("condition {} of {object}", condition.name),
            condition,
        );
    }
    if view.spec.suspended {
        finding = finding.seen(format!("spec.suspend of {object}"), true);
    }
    if let Some(at) = view.deletion {
        finding = finding.seen(format!("metadata.deletionTimestamp of {object}"), at);
    }
    let mut finding = finding
        .seen(format!("spec.replicas of {object}"), view.spec.replicas)
        .kubectl(&format!(
            "describe mariadbs.{} {}",
            view.group.name(),
            view.name
        ));
    if let Some(job) = unmade.failed_jobs.first() {
        start::blame_job(&mut finding, job);
    }
    let state = State::Critical;
    Verdict {
        state,
        headline: format!("{}: {}", state.name(), finding.summary),
        findings: vec![finding],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::operator::Condition;
    use crate::model::testing::{noon, operator_view};

    #[test]
    fn it_reports_the_state_of_the_object() {
        let mut view = operator_view();
        view.status.conditions = vec![Condition {
            name: "Ready".into(),
            holds: Some(false),
            reason: "Failed".into(),
            message: "no permission".into(),
            since: None,
        }];
        view.spec.suspended = true;
        let verdict = of_unmade(&Unmade {
            taken: noon(),
            view: view.clone(),
            failed_jobs: Vec::new(),
        });
        assert_eq!(
            verdict.headline,
            "Critical: MariaDB db has no StatefulSet: its condition Ready is False (Failed: no permission); it is suspended"
        );
        assert_eq!(verdict.findings[0].evidence.len(), 3);
        view.status.conditions.clear();
        view.deletion = Some(noon());
        let verdict = of_unmade(&Unmade {
            taken: noon(),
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
}
