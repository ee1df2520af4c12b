//! The fix of a finding, in the form of what defines the cluster: a `MariaDB` object, the values of
//! a chart, a Git repository, or the workload itself.

use serde_json::{Value, json};

use diagnose::manager::chart::{KnownRelease, place_options};
use diagnose::manager::{grace_period_field, mariadb_object};
use diagnose::manifests::config::values::why_fixed;
use diagnose::report::advice::SpecChange;
use diagnose::report::check::{AuditFinding, Snippet};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use model::kubernetes::{Workload, WorkloadKind};

use super::context::AuditContext;

/// Adds what must come first if the user follows the fix by replacing the pods of `set`.
pub(super) fn with_precautions(
    mut found: AuditFinding,
    context: &AuditContext,
    set: &Workload,
) -> AuditFinding {
    let precaution = if context.loses_data_with_pod(set) {
        found
            .finding
            .next_commands
            .insert(0, context.backup_command());
        "A new pod starts without the data: back it up first, and restore it afterwards."
    } else if set.overlapping_strategy.is_some() {
        "Change the pod template only with the strategy Recreate."
    } else {
        return found;
    };
    if let Some(fix) = &mut found.fix {
        fix.description = format!("{precaution} {}", fix.description);
    }
    found
}

pub(super) fn known_release<'a>(
    context: &AuditContext<'a>,
    set: &Workload,
) -> Option<KnownRelease<'a>> {
    let controllers = &context.definition(set).ok()?.controllers;
    KnownRelease::new(controllers.helm_release.as_deref(), &set.pod_layout)
}

pub(super) fn fix_by_values(
    release: &KnownRelease,
    finding: Finding,
    action: &str,
    values: Value,
) -> AuditFinding {
    let description = format!("{action}. Upgrade Helm release {} with:", release.name);
    AuditFinding::new(finding, description).with_snippet(Snippet::Yaml(values))
}

/// One change of the pods of a StatefulSet, in each form that it can take.
pub(super) struct PodChange {
    /// An imperative sentence without its full stop.
    pub action: String,
    /// A strategic merge patch of the pod's spec.
    pub pod_spec: Value,
    /// A merge patch of the spec of a `MariaDB` object. `None` for the grace period, which only some
    /// versions of the operator have.
    pub operator_spec: Option<Value>,
    /// `None` if the chart is not known, or has no such value.
    pub chart_values: Option<Value>,
}

/// Fixes `finding` by a change of the pods of `set`. No command is suggested that a GitOps tool
/// would revert, or that replaces pods although `upgrade` would refuse to.
pub(super) fn fix_by_pod_change<'a>(
    context: &AuditContext<'a>,
    set: &'a Workload,
    finding: Finding,
    change: PodChange,
) -> AuditFinding {
    let name = &set.name;
    let mut action = change.action;
    if !context.can_replace_pods {
        action.push_str(" (this replaces the pods, which is not known to be safe now)");
    } else if set.replicas == 1 {
        action.push_str(" (this restarts the server)");
    } else {
        action.push_str(" (this restarts every pod)");
    }
    if let Some(release) = known_release(context, set)
        && let Some(values) = change
            .chart_values
            .and_then(|it| release.chart.place_values(it))
    {
        return with_precautions(
            fix_by_values(&release, finding, &action, values),
            context,
            set,
        );
    }

    let (patch, commands) = match (mariadb_object(context.snapshot), change.operator_spec) {
        (Some(_), None) => {
            let field = grace_period_field(context.snapshot);
            let found = AuditFinding::new(finding, format!("{action}: set {field}."));
            return with_precautions(found, context, set);
        }
        (Some(object), Some(spec)) => {
            let patch = json!({ "spec": spec });
            let command = SpecChange::Merge(spec).of_mariadb(object.api_group, name);
            let wait = Verb::Wait.command(&format!("{name} --for healthy"));
            (patch, vec![command, wait])
        }
        (None, _) => patch_pod_spec(set, &change.pod_spec),
    };

    if context.can_replace_pods {
        fix_by_patch(context, set, finding, &action, patch, Some(commands))
    } else {
        with_precautions(
            fix_by_patch(context, set, finding, &action, patch, None),
            context,
            set,
        )
    }
}

/// Fixes `finding` by `commands`. Without them, or if a GitOps tool would revert them, the fix shows
/// `patch` as a part of the manifest.
pub(super) fn fix_by_patch(
    context: &AuditContext,
    set: &Workload,
    finding: Finding,
    action: &str,
    patch: Value,
    commands: Option<Vec<NextCommand>>,
) -> AuditFinding {
    let controllers = context.definition(set).ok().map(|set| &set.controllers);
    let place = match (
        controllers.and_then(|it| it.gitops_owner.as_ref()),
        commands,
    ) {
        (Some(owner), _) => format!(", in the source of {owner}"),
        (None, Some(commands)) => {
            let release = controllers.and_then(|controllers| controllers.helm_release.as_ref());
            let reminder = release.map_or_else(
                || " Change your manifest, too.".to_owned(),
                |release| {
                    format!(
                        " If the chart of Helm release {release} has this value, set it there too."
                    )
                },
            );
            return AuditFinding::new(finding, format!("{action}.{reminder}"))
                .with_commands(commands);
        }
        (None, None) => String::new(),
    };

    let kind = mariadb_object(context.snapshot)
        .map_or_else(|| set.kind.to_string(), |_| "MariaDB".to_owned());
    AuditFinding::new(
        finding,
        format!("{action}. Set in {kind} {}{place}:", set.object_name),
    )
    .with_snippet(Snippet::Yaml(patch))
}

pub(super) fn recreate_strategy() -> Value {
    json!({"type": "Recreate", "rollingUpdate": null})
}

/// The part of the manifest of `set` that changes its pods, and the commands that roll it out.
fn patch_pod_spec(set: &Workload, pod_spec: &Value) -> (Value, Vec<NextCommand>) {
    let command =
        |patch: &Value| SpecChange::MergeByKeys(patch["spec"].clone()).of(set.reference());
    let mut patch = json!({"spec": {"template": {"spec": pod_spec}}});
    let commands = match set.kind {
        WorkloadKind::Pod => return (json!({"spec": pod_spec}), Vec::new()),
        // The partition holds all pods back. `upgrade` then replaces them with its checks, where
        // Kubernetes would rely on readiness alone.
        WorkloadKind::StatefulSet => {
            let mut held = patch.clone();
            held["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": set.replicas}});
            vec![command(&held), Verb::Upgrade.command(&set.name)]
        }
        WorkloadKind::Deployment => {
            patch["spec"]["strategy"] = recreate_strategy();
            [vec![command(&patch)], commands_to_await_pod(set)].concat()
        }
    };
    (patch, commands)
}

/// Waits until Kubernetes has replaced the pod of `set`, and its server responds.
pub(super) fn commands_to_await_pod(set: &Workload) -> Vec<NextCommand> {
    vec![
        NextCommand::kubectl(&format!("rollout status {}", set.path())),
        Verb::Wait.command(&format!("{} --for healthy", set.name)),
    ]
}

/// Fixes `finding` by server options, each written as `NAME=VALUE`, for the servers of `set`.
pub(super) fn fix_by_options<'a>(
    context: &AuditContext<'a>,
    set: &'a Workload,
    finding: Finding,
    action: &str,
    options: Vec<String>,
) -> AuditFinding {
    let is_settable =
        |option: &String| why_fixed(option.split('=').next().unwrap_or_default()).is_none();
    if !options.is_empty() && options.iter().all(is_settable) {
        let words = ["config", "set", context.cluster_name()].map(str::to_owned);
        let command = NextCommand::from_words(words.into_iter().chain(options.clone()));
        return AuditFinding::new(finding, format!("{action}."))
            .with_snippet(Snippet::SetOptions(options))
            .with_commands([command]);
    }
    let release = known_release(context, set);
    let (place, options) = place_options(context.snapshot, release.as_ref(), options);
    let found = AuditFinding::new(finding, format!("{action}. Add to {place}:"))
        .with_snippet(Snippet::Lines(options));
    with_precautions(found, context, set)
}
