//! Pods and their containers: why a server does not run.

use crate::evidence::start_fault::{StartFault, outdated_system_tables, system_tables_version};
use crate::manifests::limits::Limits;
use crate::replication::errant::find_replication_primary;
use crate::replication::roles::{restore_roles_arguments, successor_of_held_primary};
use crate::report::command::{NextCommand, Verb};
use crate::volumes::pod_loss::commands_to_save_files;
use jiff::Timestamp;
use model::cluster::member_lookup::responding_server;
use model::version::{Version, image_with_version};
use model::volumes::disk::ServerProcess;

use model::fact::Why;
use model::kubernetes::{
    BLOCK_REPLACEMENT_FINALIZER, Container, ContainerState, ContainerTermination, Pod,
};
use model::names::Ordinal;

use crate::evidence::exit::ServerAvailability;
use crate::report::age::{format_age, format_seconds, seconds_since};
use crate::report::finding::{Finding, Rule};
use crate::report::rules::kubernetes as rule;
use crate::report::rules::replication::HELD_BY_FAILOVER;
use crate::verdict::context::{VerdictContext, describe_process};
use crate::verdict::storage;

/// How many seconds a starting server may take to respond before its start counts as unusually
/// long.
const SLOW_START_THRESHOLD_SECS: i64 = 600;
/// A container that exits within this many seconds counts as having failed to start.
const FAILED_START_WINDOW_SECS: i64 = 120;

/// Seconds that Kubernetes is given to catch up: to remove a pod after its grace period, or to mark
/// a healthy one Ready.
pub(super) const KUBELET_TOLERANCE_SECS: i64 = 30;

/// The finding that says why the server of this pod does not respond, as far as Kubernetes knows.
pub(super) fn check_pod(context: &VerdictContext, ordinal: Ordinal, pod: &Pod) -> Option<Finding> {
    let taken = context.snapshot.taken_at;
    let name = &pod.name;
    let describe = format!("describe pod {name}");

    if pod.is_held_by_failover() {
        let summary = format!("{name} is kept stopped, because it could accept writes");
        let mut finding = Finding::new(&HELD_BY_FAILOVER, summary).with_evidence(
            format!("finalizer of pod/{name}"),
            BLOCK_REPLACEMENT_FINALIZER,
        );
        let primary = successor_of_held_primary(context.snapshot);
        finding.next_commands.push(match primary {
            Some(primary) => {
                NextCommand::plugin(&restore_roles_arguments(context.snapshot, primary))
            }
            None => Verb::Failover.command(&format!(
                "{} --routing external",
                context.snapshot.target.name
            )),
        });
        return Some(finding.with_pods([name]));
    }
    if let Some(deadline) = pod.deletion_timestamp {
        let overdue_secs = seconds_since(taken, deadline);
        let (rule, summary) = if overdue_secs > KUBELET_TOLERANCE_SECS {
            (
                &rule::TERMINATING_LONG,
                format!(
                    "{name} still exists {} after its grace period",
                    format_age(taken, deadline)
                ),
            )
        } else {
            (&rule::TERMINATING, format!("{name} is being deleted"))
        };
        let mut finding = Finding::new(rule, summary).with_evidence(
            format!("metadata.deletionTimestamp of pod/{name}"),
            deadline,
        );
        if pod.has_replacement_blocking_finalizer {
            finding.summary += ": an operation holds it (`kubectl mariadb explain MDB125`)";
        }
        return Some(finding.suggest_kubectl(&describe).with_pods([name]));
    }

    let finding = match context.availability(ordinal) {
        ServerAvailability::Responding | ServerAvailability::Unknown(_) => return None,
        ServerAvailability::Hung => hung_server_finding(context, ordinal, name),
        ServerAvailability::NotAcceptingSql if context.is_galera() => return None,
        ServerAvailability::NotAcceptingSql => not_accepting_sql_finding(context, ordinal, pod),
        ServerAvailability::Down => check_down_pod(context, ordinal, pod)?,
    };
    Some(finding.suggest_kubectl(&describe).with_pods([name]))
}

/// The finding for a server process that does not respond.
fn hung_server_finding(context: &VerdictContext, ordinal: Ordinal, name: &str) -> Finding {
    let mut finding = Finding::new(
        &rule::SERVER_HANGS,
        format!("the server of {name} runs but does not respond"),
    );
    if let Some(why) = context.server_error(ordinal) {
        finding = finding.with_evidence(format!("SQL on {name}"), why);
    }
    finding = context.with_testimony(finding, ordinal);
    match context.data_dir_state(ordinal) {
        Some(disk) => {
            finding.with_evidence(format!("server process of {name}"), describe_process(disk))
        }
        None => finding,
    }
}

/// Builds the finding for a running container whose server accepts no SQL. For Galera, the caller
/// looks for more specific causes first.
pub(in crate::verdict) fn not_accepting_sql_finding(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Finding {
    let name = &pod.name;
    let taken = context.snapshot.taken_at;
    if let Some(fault @ StartFault::Idle(_)) = StartFault::find(context.snapshot, ordinal) {
        let summary = format!("{name} does not start: {}", fault.explain());
        return Finding::new(&rule::START_STUCK, summary)
            .suggest(Verb::Repair, &context.snapshot.target.name);
    }
    let waits_for_failed_server = || {
        context
            .snapshot
            .layout_of(ordinal)
            .profile
            .hidden_error_advice
            .is_some()
            && matches!(
                StartFault::find(context.snapshot, ordinal),
                Some(StartFault::Logged(_) | StartFault::Hidden)
            )
            && container_age_secs(context, ordinal).is_some_and(|it| it > 5)
    };
    if context.data_dir_state(ordinal).is_some_and(|disk| {
        disk.has_server_exited
            || (disk.process == ServerProcess::NotRunning && waits_for_failed_server())
    }) {
        return dead_server_finding(context, ordinal, name);
    }

    let container = context.database_container(ordinal);
    if let Some(end) = container.and_then(|container| crash_loop_termination(container, taken)) {
        return crash_loop_finding(name, container, end)
            .suggest_kubectl(&format!("logs {name} --previous --tail=50"));
    }

    let (rule, summary) = match container_age_secs(context, ordinal) {
        Some(running) if running > SLOW_START_THRESHOLD_SECS => (
            &rule::SLOW_START,
            format!(
                "the server of {name} has been starting for {}",
                format_seconds(running)
            ),
        ),
        _ => (&rule::STARTING, format!("the server of {name} is starting")),
    };

    let mut finding = Finding::new(rule, summary);
    if let Some(why) = context.server_error(ordinal) {
        finding = finding.with_evidence(format!("SQL on {name}"), why);
    }
    if let Some(disk) = context.data_dir_state(ordinal) {
        finding =
            finding.with_evidence(format!("server process of {name}"), describe_process(disk));
    }
    finding.suggest_kubectl(&format!("logs {name} --tail=50"))
}

/// Returns the finding for a running container whose server process has died. Any restart that the
/// finding suggests keeps the pod's data.
fn dead_server_finding(context: &VerdictContext, ordinal: Ordinal, name: &str) -> Finding {
    let set = &context.snapshot.target.name;
    let container = &context.snapshot.layout_of(ordinal).server_container;
    let finding = Finding::new(
        &rule::SERVER_DIED,
        format!("the server of {name} has died, but its container still runs"),
    )
    .with_evidence(
        format!("server process of {name}"),
        "none runs, although one was started in this container",
    )
    .suggest_kubectl(&format!("logs {name} -c {container} --tail=50"));

    if let Some(folder) = context.snapshot.folder_lost_with_pod(ordinal) {
        let mut finding =
            finding.with_evidence(format!("{} in {name} is on", folder.path), &folder.medium);
        finding
            .next_commands
            .extend(commands_to_save_files(context.snapshot, ordinal, &folder));
        return finding;
    }

    let has_cluster = !context.is_galera() || context.components.has_primary();
    finding.suggest_plugin_command(&if has_cluster {
        format!("restart {set} --pod {name}")
    } else {
        format!("galera recover {set}")
    })
}

/// Returns the finding for a pod whose database container does not run. `None` if the cause is a
/// PVC, which the storage checks report.
fn check_down_pod(context: &VerdictContext, ordinal: Ordinal, pod: &Pod) -> Option<Finding> {
    let name = &pod.name;
    if pod.phase == "Failed" {
        let evicted = if pod
            .status_reason
            .as_ref()
            .is_some_and(|reason| reason.starts_with("Evicted"))
        {
            ": it was evicted"
        } else {
            ""
        };
        let finding = Finding::new(&rule::POD_FAILED, format!("{name} has failed{evicted}"));
        let finding = finding.with_evidence(format!("status.phase of pod/{name}"), &pod.phase);
        return Some(match &pod.status_reason {
            Some(reason) => finding.with_evidence(format!("status.reason of pod/{name}"), reason),
            None => finding,
        });
    }

    if let Some(reason) = &pod.unscheduled_reason {
        let is_claim_problem = storage::is_blocked_by_claim(context, pod);
        let finding = Finding::new(
            &rule::UNSCHEDULABLE,
            format!("{name} cannot be scheduled on any node"),
        );
        return (!is_claim_problem).then(|| {
            finding.with_evidence(format!("condition PodScheduled of pod/{name}"), reason)
        });
    }

    for container in
        pod.init_containers_awaited_by(&context.snapshot.layout_of(ordinal).server_container)
    {
        if let Some(finding) = check_init_container(name, container) {
            return Some(finding);
        }
    }

    let Some(container) = context.database_container(ordinal) else {
        let finding = Finding::new(&rule::STARTING, format!("{name} is starting"));
        return Some(finding.with_evidence(format!("status.phase of pod/{name}"), &pod.phase));
    };
    if !pod.claim_names.is_empty() && storage::is_blocked_by_claim(context, pod) {
        return None;
    }
    Some(down_container_finding(context, ordinal, name, container))
}

/// The finding for an init container that cannot succeed.
fn check_init_container(pod: &str, container: &Container) -> Option<Finding> {
    let subject = format!("init container {} of {pod}", container.name);
    let finding = match &container.state {
        ContainerState::Waiting { reason, message } if is_image_pull_failure(reason) => {
            image_pull_finding(&subject, &container.image, reason, message)
        }
        ContainerState::Waiting { reason, .. } if reason == "CrashLoopBackOff" => {
            let end = container
                .last_termination
                .as_ref()
                .map_or_else(|| reason.clone(), describe_termination);
            Finding::new(&rule::INIT_FAILING, format!("{subject} is crash-looping"))
                .with_evidence(format!("last end of {subject}"), end)
        }
        ContainerState::Terminated(end) if end.exit_code != 0 => {
            Finding::new(&rule::INIT_FAILING, format!("{subject} has failed"))
                .with_evidence(format!("state of {subject}"), describe_termination(end))
        }
        _ => return None,
    };
    Some(finding.suggest_kubectl(&format!("logs {pod} -c {} --tail=50", container.name)))
}

fn down_container_finding(
    context: &VerdictContext,
    ordinal: Ordinal,
    name: &str,
    container: &Container,
) -> Finding {
    let state_source = format!("state of container {} in {name}", container.name);
    let logs = format!("logs {name} -c {} --previous --tail=50", container.name);

    match &container.state {
        ContainerState::Waiting { reason, message } if is_image_pull_failure(reason) => {
            image_pull_finding(
                &format!("container {} of {name}", container.name),
                &container.image,
                reason,
                message,
            )
        }
        ContainerState::Waiting { reason, .. } if reason == "CrashLoopBackOff" => {
            match &container.last_termination {
                Some(end) => crash_loop_finding(name, Some(container), end).suggest_kubectl(&logs),
                None => Finding::new(
                    &rule::CRASH_LOOP,
                    format!("the server of {name} is crash-looping"),
                )
                .with_evidence(state_source, reason),
            }
        }
        ContainerState::Waiting { reason, message } if means_container_is_starting(reason) => {
            Finding::new(&rule::STARTING, format!("{name} is starting"))
                .with_evidence(state_source, join_reason_message(reason, message))
        }
        ContainerState::Waiting { reason, message } => {
            let summary = format!("container {} of {name} cannot be created", container.name);
            Finding::new(&rule::CANNOT_START, summary)
                .with_evidence(state_source, join_reason_message(reason, message))
        }
        ContainerState::Terminated(end) if end.reason == "OOMKilled" => {
            crash_loop_finding(name, Some(container), end).suggest_kubectl(&logs)
        }
        ContainerState::Terminated(end) => container_ended_finding(name)
            .with_evidence(state_source, describe_termination(end))
            .suggest_kubectl(&logs),
        ContainerState::Unreported => Finding::new(&rule::STARTING, format!("{name} is starting"))
            .with_evidence(state_source, "not reported"),
        ContainerState::Running { .. } => match context.server_error(ordinal) {
            Some(Why::NotRunning(what)) => {
                container_ended_finding(name).with_evidence(format!("exec in {name}"), what)
            }
            _ => container_ended_finding(name),
        },
    }
}

fn container_ended_finding(name: &str) -> Finding {
    Finding::new(
        &rule::CONTAINER_ENDED,
        format!("the server's container of {name} has ended"),
    )
}

/// Returns the finding for a crash-looping container. The reason of its last termination selects
/// the rule.
fn crash_loop_finding(
    name: &str,
    container: Option<&Container>,
    end: &ContainerTermination,
) -> Finding {
    let restarts = container.map_or(0, |container| container.restart_count);
    let (rule, what, advice): (&'static Rule, _, _) = match end.reason.as_str() {
        "OOMKilled" => (
            &rule::OOM_LOOP,
            "is OOMKilled",
            ". Raise its memory limit (resources.limits.memory) or lower innodb_buffer_pool_size",
        ),
        _ => (&rule::CRASH_LOOP, "is crash-looping", ""),
    };

    Finding::new(
        rule,
        format!(
            "the server of {name} {what} (exit code {}, {restarts} restarts){advice}",
            end.exit_code
        ),
    )
    .with_evidence(
        format!("last end of the container in {name}"),
        describe_termination(end),
    )
}

fn image_pull_finding(container: &str, image: &str, reason: &str, message: &str) -> Finding {
    Finding::new(
        &rule::IMAGE_PULL,
        format!("the image {image} of {container} cannot be pulled"),
    )
    .with_evidence(
        format!("state of {container}"),
        join_reason_message(reason, message),
    )
}

fn is_image_pull_failure(reason: &str) -> bool {
    [
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "ErrImageNeverPull",
        "RegistryUnavailable",
    ]
    .contains(&reason)
}

fn means_container_is_starting(reason: &str) -> bool {
    ["ContainerCreating", "PodInitializing"].contains(&reason)
}

/// Returns the last termination of a running container if it is crash-looping. That means at least
/// two restarts, and a failure shortly after a start within the last ten minutes.
fn crash_loop_termination(container: &Container, now: Timestamp) -> Option<&ContainerTermination> {
    let is_recent_failure = |end: &&ContainerTermination| {
        end.exit_code != 0
            && end
                .finished_at
                .is_some_and(|at| seconds_since(now, at) < SLOW_START_THRESHOLD_SECS)
    };
    // A server that ran for long and was killed once more does not crash in a loop.
    let was_short_run = |end: &&ContainerTermination| {
        end.started_at
            .zip(end.finished_at)
            .is_some_and(|(started, at)| seconds_since(at, started) < FAILED_START_WINDOW_SECS)
    };

    container
        .last_termination
        .as_ref()
        .filter(is_recent_failure)
        .filter(was_short_run)
        .filter(|_| container.restart_count >= 2)
}

/// The finding that a running server was OOMKilled within the last day, or restarted within the
/// last hour.
pub(super) fn check_recent_restart(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let taken = context.snapshot.taken_at;
    let name = &pod.name;
    let container = context
        .database_container(ordinal)
        .filter(|_| context.availability(ordinal) == ServerAvailability::Responding)?;
    let end = container.last_termination.as_ref()?;
    let at = end.finished_at?;
    let ago = format_age(taken, at);

    let (rule, summary) = match seconds_since(taken, at) {
        age if end.reason == "OOMKilled" && age < 86_400 => (
            &rule::OOM_KILLED,
            format!("the server of {name} was OOMKilled {ago} ago"),
        ),
        age if age < 3600 => (
            &rule::RESTARTED,
            format!("the server of {name} was restarted {ago} ago"),
        ),
        _ => return None,
    };

    let mut finding = Finding::new(rule, summary);
    if let Some(limit) = context
        .snapshot
        .memory_limit_of(ordinal)
        .filter(|_| rule == &rule::OOM_KILLED)
    {
        let limits = Limits {
            memory_bytes: Some(limit.saturating_mul(2)),
            millicores: None,
        };
        finding = finding.with_command(limits.command(&context.snapshot.target.name));
    }
    Some(
        finding
            .with_evidence(
                format!("last end of the container in {name}"),
                describe_termination(end),
            )
            .with_evidence(
                format!("restarts of the container in {name}"),
                container.restart_count,
            )
            .suggest_kubectl(&format!(
                "logs {name} -c {} --previous --tail=50",
                container.name
            ))
            .with_pods([name]),
    )
}

/// Seconds since the database container was started.
pub(in crate::verdict) fn container_age_secs(
    context: &VerdictContext,
    ordinal: Ordinal,
) -> Option<i64> {
    context
        .database_container(ordinal)
        .and_then(running_since)
        .map(|since| seconds_since(context.snapshot.taken_at, since))
}

fn running_since(container: &Container) -> Option<Timestamp> {
    match container.state {
        ContainerState::Running { since } => since,
        _ => None,
    }
}

fn describe_termination(end: &ContainerTermination) -> String {
    let signal = end
        .signal
        .map(|signal| format!(", signal {signal}"))
        .unwrap_or_default();
    let at = end
        .finished_at
        .map(|at| format!(" at {at}"))
        .unwrap_or_default();
    format!("exit code {}{signal} ({}){at}", end.exit_code, end.reason)
}

fn join_reason_message(reason: &str, message: &str) -> String {
    if message.is_empty() {
        reason.to_owned()
    } else {
        format!("{reason}: {message}")
    }
}

/// An unfinished upgrade converts the tables itself.
pub(super) fn check_system_tables(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let snapshot = context.snapshot;
    let has_operation = snapshot
        .objects
        .journal_summary
        .as_result()
        .is_ok_and(|it| it.unfinished_operation.is_some());
    let tables = outdated_system_tables(snapshot, ordinal).filter(|_| !has_operation)?;
    let summary = format!(
        "mariadb-upgrade is due on {}: its system tables are still those of {}",
        pod.name,
        tables.series()
    );
    Some(
        Finding::new(&rule::TABLES_NOT_UPGRADED, summary)
            .with_evidence(
                format!("last upgrade of the tables of {}", pod.name),
                tables,
            )
            .suggest(Verb::Repair, &snapshot.target.name)
            .with_pods([&pod.name]),
    )
}

pub(super) fn check_downgrade(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let snapshot = context.snapshot;
    let server = &responding_server(snapshot, ordinal)?.version;
    let data =
        system_tables_version(snapshot, ordinal).filter(|it| it.is_of_later_series(server))?;
    let summary = format!(
        "{} runs MariaDB {} on data of {}, which may damage it",
        pod.name,
        server.series(),
        data.series()
    );
    let image = image_with_version(&snapshot.layout_of(ordinal).image, &data.series())
        .unwrap_or_else(|| "IMAGE".to_owned());
    let skips_lts = !Version::lts_series_between(server, &data).is_empty();
    let flag = if skips_lts { " --allow-lts-skip" } else { "" };
    // A copy from such a member upgrades nothing, and so comes first.
    let has_older_data = |other: Ordinal| {
        responding_server(snapshot, other).is_some()
            && snapshot.volume_series(other).proven == Some(server.series_numbers())
    };
    let is_held = (snapshot.held_rollout(snapshot.workload_of(ordinal))).is_some();
    let is_primary = find_replication_primary(snapshot) == Some(ordinal);
    let cure = if !is_primary && snapshot.desired_ordinals().any(has_older_data) {
        format!("rebuild {}", pod.name)
    } else if is_held {
        format!("upgrade {}", snapshot.target.name)
    } else {
        format!("upgrade {} --image {image}{flag}", snapshot.target.name)
    };
    Some(
        Finding::new(&rule::SERVER_OLDER_THAN_DATA, summary)
            .with_evidence(format!("last upgrade of the tables of {}", pod.name), data)
            .suggest_plugin_command(&cure)
            .with_pods([&pod.name]),
    )
}
