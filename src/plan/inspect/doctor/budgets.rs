//! Checks whether PodDisruptionBudgets let a drain evict one member at a time.

use serde_json::json;

use diagnose::report::advice::SpecChange;
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::NextCommand;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::cluster::member_lookup::member_pod;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::kubernetes::disruption::DisruptionBudget;
use model::kubernetes::{POD_NAME_LABEL, Workload, WorkloadKind};

use super::context::{AuditContext, required};
use super::fix::{fix_by_values, known_release};

/// A pod of the cluster, and the budgets that cover it.
struct Coverage<'a> {
    pod: &'a str,
    set: &'a Workload,
    budgets: Vec<&'a DisruptionBudget>,
}

pub(super) fn check_budgets(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let snapshot = context.snapshot;
    let all_budgets = required(&context.facts.budgets)?;
    let coverage: Vec<Coverage> = snapshot
        .desired_ordinals()
        .filter_map(|ordinal| {
            let pod = &member_pod(snapshot, ordinal)?.name;
            let budgets = all_budgets
                .iter()
                .filter(|it| it.covered_pods.contains(pod));
            Some(Coverage {
                pod,
                set: snapshot.workload_of(ordinal),
                budgets: budgets.collect(),
            })
        })
        .collect();
    if coverage.is_empty() {
        return Err(context.why_no_server());
    }

    let mut findings = Vec::new();
    findings.extend(overlap_finding(&coverage));
    for budget in all_budgets {
        if let Some(covered) = coverage.iter().find(|it| it.budgets.contains(&budget)) {
            findings.extend(unsuitable_budget_finding(context, covered.set, budget));
        }
    }

    if snapshot.desired_member_count() == 1 || !snapshot.target_workload().is_stateful_set() {
        return Ok(CheckOutcome::from_findings(
            findings,
            "drains are not blocked",
        ));
    }
    findings.extend(uncovered_pods_finding(context, &coverage));
    Ok(CheckOutcome::from_findings(
        findings,
        "a PodDisruptionBudget covers each pod",
    ))
}

fn overlap_finding(coverage: &[Coverage]) -> Option<AuditFinding> {
    let Coverage { pod, budgets, .. } = coverage.iter().find(|it| it.budgets.len() > 1)?;
    let names: Vec<&str> = budgets.iter().map(|budget| budget.name.as_str()).collect();

    let summary = format!("{pod} can never be evicted: several PodDisruptionBudgets cover it");
    let finding = Finding::new(&rules::BUDGET_BLOCKS_DRAINS, summary)
        .with_evidence("selected by", names.join(", "))
        .with_pods([*pod])
        .suggest_kubectl(&format!("describe pdb {}", names.join(" ")));
    let fix = "Delete all but one of these budgets, or narrow their selectors.";
    Some(AuditFinding::new(finding, fix))
}

/// The finding if `budget` allows no eviction at all, or too many.
fn unsuitable_budget_finding<'a>(
    context: &AuditContext<'a>,
    set: &'a Workload,
    budget: &DisruptionBudget,
) -> Option<AuditFinding> {
    let (name, allowed) = (&budget.name, budget.disruptions_allowed);
    let members = context.snapshot.desired_member_count();
    let fatal_count = if context.topology == Topology::Galera {
        members.div_ceil(2)
    } else {
        members
    };

    let finding = if budget.requires_all_pods {
        let summary =
            format!("PodDisruptionBudget {name} requires all pods, so no drain can finish");
        Finding::new(&rules::BUDGET_BLOCKS_DRAINS, summary)
    } else if members > 1 && allowed >= fatal_count.max(2) {
        let summary = format!("PodDisruptionBudget {name} allows {allowed} evictions at once");
        Finding::new(&rules::NO_DISRUPTION_BUDGET, summary)
    } else {
        return None;
    };
    let finding = finding.with_evidence(format!("disruptionsAllowed of {name}"), allowed);

    if set.kind == WorkloadKind::Pod || context.loses_data_with_pod(set) {
        let fix = "Keep the budget until the server has a PVC, and a Deployment or a StatefulSet: \
                   after an eviction it would not come back with its data.";
        return Some(AuditFinding::new(finding, fix).with_commands([context.backup_command()]));
    }

    // A budget of the chart has the name of its StatefulSet.
    if let Some(fix) = fix_by_chart(context, set, &finding).filter(|_| *name == set.name) {
        return Some(fix);
    }
    let patch = json!({"spec": {"minAvailable": null, "maxUnavailable": 1}});
    let command = SpecChange::Merge(patch["spec"].clone()).of(format!("pdb {name}"));
    Some(AuditFinding::new(finding, format!("{ALLOW_ONE}.")).with_commands([command]))
}

fn uncovered_pods_finding<'a>(
    context: &AuditContext<'a>,
    coverage: &[Coverage<'a>],
) -> Option<AuditFinding> {
    let uncovered: Vec<&Coverage> = coverage.iter().filter(|it| it.budgets.is_empty()).collect();
    let set = uncovered.first()?.set;
    let pods: Vec<&str> = uncovered.iter().map(|it| it.pod).collect();

    let summary = "drains may evict several members at once";
    let finding = Finding::new(&rules::NO_DISRUPTION_BUDGET, summary)
        .with_evidence("pods without a PodDisruptionBudget", pods.join(", "))
        .with_pods(pods.iter().copied());
    if let Some(fix) = fix_by_chart(context, set, &finding) {
        return Some(fix);
    }

    let is_whole_set =
        (coverage.iter()).all(|it| (it.set.name == set.name) == it.budgets.is_empty());
    let selector = if is_whole_set && !set.selector.is_empty() {
        let labels = set
            .selector
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        labels.collect::<Vec<_>>().join(",")
    } else {
        format!("{POD_NAME_LABEL} in ({})", pods.join(","))
    };
    let (name, selector) = (
        format!("{}-members", set.name),
        format!("--selector={selector}"),
    );
    let arguments = ["create", "pdb", &name, &selector, "--max-unavailable=1"];
    let command = NextCommand::Kubectl(arguments.map(str::to_owned).to_vec());
    Some(AuditFinding::new(finding, format!("{ALLOW_ONE}.")).with_commands([command]))
}

const ALLOW_ONE: &str = "Allow one eviction at a time";

fn fix_by_chart(context: &AuditContext, set: &Workload, finding: &Finding) -> Option<AuditFinding> {
    let release = known_release(context, set)?;
    let values = release.chart.budget_values()?;
    Some(fix_by_values(&release, finding.clone(), ALLOW_ONE, values))
}
