//! Findings for settings that would bootstrap a second cluster.

use model::galera::bootstrap_switch::OPERATOR_BOOTSTRAP_FILE;
use model::kubernetes::PodLayout;

use crate::galera::bootstrap_switch::PodSwitches;
use crate::report::advice::SpecChange;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::galera as rule;
use crate::verdict::context::{VerdictContext, join_with_and};

pub(super) fn bootstrap_switch_findings(context: &VerdictContext) -> Vec<Finding> {
    let name = &context.snapshot.target.name;

    // The operator writes its file itself, and deletes it when the cluster runs.
    let is_operator_bootstrapping = (context.snapshot.mariadb_object()).is_some_and(|view| {
        view.status.is_condition_false("GaleraReady")
            || view.status.condition("GaleraConfigured").is_none()
    });
    let is_expected = |layout: &PodLayout, switch: &str| {
        let is_from_template =
            !layout.bootstrap_settings.is_empty() && switch.starts_with("environment ");
        is_from_template || (is_operator_bootstrapping && switch.ends_with(OPERATOR_BOOTSTRAP_FILE))
    };

    let (mut lasting, mut until_deleted) = (Vec::new(), Vec::new());
    for (ordinal, pod) in context.pods() {
        let Some(disk) = context.data_dir_state(ordinal) else {
            continue;
        };
        let layout = context.snapshot.layout_of(ordinal);
        let mut switches = PodSwitches::new(layout, disk);
        switches
            .lasting
            .retain(|switch| !is_expected(layout, switch));
        lasting.push((pod.name.as_str(), switches.lasting));
        until_deleted.push((pod.name.as_str(), switches.until_pod_is_deleted));
    }

    let left_on = pod_finding(
        &rule::BOOTSTRAP_SWITCH,
        "a bootstrap switch is left on",
        lasting,
    );
    let subject = "the bootstrap switch of an earlier start is still";
    let stale = pod_finding(&rule::STALE_BOOTSTRAP_SWITCH, subject, until_deleted).map(|finding| {
        let restart = format!("restart {name} --pod {}", finding.pods[0]);
        finding.suggest_plugin_command(&restart)
    });
    let bootstrapping = context
        .snapshot
        .workloads()
        .find(|it| !it.pod_layout.bootstrap_settings.is_empty());
    let in_template = bootstrapping.map(|set| {
        let summary = "the pod template bootstraps a new cluster at every start";
        Finding::new(&rule::BOOTSTRAP_IN_TEMPLATE, summary)
            .with_evidence(
                format!("template of {}", set.path()),
                set.pod_layout.bootstrap_settings.join("; "),
            )
            .with_command(SpecChange::Edit.of(set.reference()))
    });

    [left_on, stale, in_template]
        .into_iter()
        .flatten()
        .collect()
}

/// The finding about those pods that have any switch.
fn pod_finding(
    rule: &'static Rule,
    subject: &str,
    mut switches_by_pod: Vec<(&str, Vec<&str>)>,
) -> Option<Finding> {
    switches_by_pod.retain(|(_, switches)| !switches.is_empty());
    let names: Vec<String> = (switches_by_pod.iter())
        .map(|(pod, _)| (*pod).to_owned())
        .collect();
    if names.is_empty() {
        return None;
    }

    let mut finding = Finding::new(rule, format!("{subject} in {}", join_with_and(&names)));
    for (pod, switches) in switches_by_pod {
        finding = finding.with_evidence(format!("bootstrap switch of {pod}"), switches.join("; "));
    }
    Some(finding.with_pods(names))
}
