//! What keeps the server of a pod from starting, as far as Kubernetes and the log show it.

use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::{Cure, LoggedFailureCause, StartFailure, redact_log_line};
use model::containers::usage::Millicores;
use model::fact::Why;
use model::kubernetes::{Container, ContainerState, Event, Pod, Probe, ProbeHandler};
use model::names::Ordinal;
use model::passwords::denied_login::DeniedLogin;
use model::passwords::probe_test::script_for_variables;
use model::version::{Version, image_repository};
use model::volumes::disk::ServerProcess;

use super::exit::{ServerAvailability, database_container, server_availability};
use crate::report::command::NextCommand;
use crate::report::command::Verb;

/// How long a start script may run without any server process.
const SETUP_SECONDS: i64 = 45;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartFault {
    ImageUnavailable(String),
    /// Kubernetes does not run the container, for this reason.
    Blocked(String),
    OutOfMemory,
    /// A probe or the command calls a program with a name of MySQL that the image lacks.
    ProgramMissing,
    /// A probe ends the server before it accepts connections.
    KilledWhileStarting,
    /// A probe ends a server that has this small CPU limit.
    TooLittleCpu(Millicores),
    /// The container runs this command instead of the server.
    Idle(String),
    ProbeDenied,
    /// A probe passes the name of a variable as its password.
    ProbeLacksShell,
    /// The account of `healthcheck.sh` is missing, or does not fit its file in the data directory.
    HealthcheckDenied,
    /// The volume was full at the last start, and has been expanded since.
    VolumeWasFull,
    /// The server runs, but the pod is not Ready, so its StatefulSet never gives it the new template.
    UnreadyAndOutdated,
    Logged(StartFailure),
    /// The server ends without an error in the log.
    Hidden,
}

/// The upgrade that lets a member join whose Galera protocol is too old for the others.
#[must_use]
pub fn upgrade_to_rejoin(snapshot: &Snapshot, ordinal: Ordinal) -> Option<NextCommand> {
    StartFault::find(snapshot, ordinal).filter(|it| it.cure() == Some(Cure::ImageOfOthers))?;
    let (version, newest) = (snapshot.members.iter())
        .filter_map(|(other, member)| Some((&responding_server(snapshot, *other)?.version, member)))
        .max_by_key(|it| it.0)?;
    let newest = database_container(snapshot, newest)?;
    let own = database_container(snapshot, snapshot.members.get(&ordinal)?)?;
    // A tag such as 11.8 names whatever each node has pulled.
    let image = match newest.image_by_digest() {
        _ if own.image != newest.image => newest.image.clone(),
        Some(image) => image.to_owned(),
        None => format!("{}:{version}", image_repository(&newest.image)),
    };
    let name = &snapshot.workload_of(ordinal).name;
    Some(Verb::Upgrade.command(&format!("{name} --image {image}")))
}

/// The command that takes back the new image of this member, while older pods lack it.
#[must_use]
pub(crate) fn undo_upgrade_command(snapshot: &Snapshot, member: Ordinal) -> Option<NextCommand> {
    let set = snapshot.workload_of(member);
    let has_new_image = |member: Ordinal| {
        let container = database_container(snapshot, snapshot.members.get(&member)?)?;
        Some(container.image == set.pod_layout.image)
    };
    let has_older_pod = (set.desired_ordinals()).any(|other| has_new_image(other) == Some(false));
    (has_older_pod && has_new_image(member)?)
        .then(|| Verb::Upgrade.command(&format!("{} --undo", set.name)))
}

/// Describes an option of the current configuration that a member rejects. No recovery that
/// restarts the members can succeed with it.
#[must_use]
pub fn describe_rejected_option(snapshot: &Snapshot) -> Option<String> {
    snapshot
        .desired_ordinals()
        .filter(|it| !has_outdated_pod(snapshot, *it))
        .find_map(|member| {
            let fault =
                StartFault::find(snapshot, member).filter(|it| it.cure() == Some(Cure::Option))?;
            Some(format!(
                "{} does not start: {}",
                snapshot.pod_name(member),
                fault.explain()
            ))
        })
}

impl StartFault {
    #[must_use]
    pub fn find(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Self> {
        let member = snapshot.members.get(&ordinal)?;
        let pod = member
            .pod
            .as_ref()
            .filter(|pod| pod.deletion_timestamp.is_none())?;
        let events = snapshot
            .objects
            .events
            .as_result()
            .map_or(&[][..], Vec::as_slice);
        let probe_says = |words: &[&str]| {
            let has_words = |output: &String| words.iter().all(|word| output.contains(word));
            match snapshot.probe_tests.get(&ordinal) {
                Some(test) => test.failure.as_ref().is_some_and(has_words),
                None => pod
                    .events_with_reason(events, "Unhealthy")
                    .any(|it| has_words(&it.message)),
            }
        };
        if is_unready_and_outdated(snapshot, ordinal, pod) {
            return Some(Self::UnreadyAndOutdated);
        }
        if !pod.is_ready && probe_says(&["mysql", "not found"]) {
            return Some(Self::ProgramMissing);
        }
        let lacks_shell = |it: &Probe| matches!(&it.handler, ProbeHandler::Exec(command) if script_for_variables(&Vec::from_iter(command.split(' '))).is_some());
        if !pod.is_ready
            && probe_says(&["Access denied"])
            && snapshot.layout_of(ordinal).probes().any(lacks_shell)
        {
            return Some(Self::ProbeLacksShell);
        }
        if !pod.is_ready && is_healthcheck_denied(snapshot, ordinal, pod, events) {
            return Some(Self::HealthcheckDenied);
        }
        let is_killed = pod
            .events_with_reason(events, "Killing")
            .any(|it| it.message.contains(" probe"));
        // Under such a limit, the check of the pod times out, too.
        let is_starved = is_killed
            && !pod.is_ready
            && snapshot.small_cpu_limit_of(ordinal).is_some()
            && matches!(member.server.as_result(), Err(Why::TimedOut(_)));
        if !is_starved
            && !matches!(
                server_availability(snapshot, ordinal),
                ServerAvailability::Down | ServerAvailability::NotAcceptingSql
            )
        {
            return None;
        }

        let cannot_pull = |it: &&Container| {
            it.image_fault()
                .or_else(|| {
                    it.describe_wait_if(|reason, _| {
                        reason == "ImagePullBackOff" || reason == "ErrImagePull"
                    })
                })
                .is_some()
        };
        if let Some(container) = pod.all_containers().find(cannot_pull) {
            return Some(Self::ImageUnavailable(container.image.clone()));
        }
        let obstacle = pod
            .all_containers()
            .find_map(Container::configuration_fault);
        if let Some(why) = obstacle
            .or_else(|| pod.mount_fault(events))
            .or_else(|| pod.unscheduled_reason.clone())
        {
            return Some(Self::Blocked(redact_log_line(&why)));
        }

        let logged = logged_failure(snapshot, ordinal);
        let container = database_container(snapshot, member)?;
        let end = match &container.state {
            ContainerState::Terminated(end) => Some(end),
            _ => container.last_termination.as_ref(),
        };
        let lacks_program = pod
            .events_with_reason(events, "Failed")
            .any(|it| it.message.contains("exec: \"mysql"));
        let mut claims = snapshot.known_claims();
        let is_expanded = end.and_then(|it| it.started_at).is_some_and(|at| {
            claims.any(|it| pod.claim_names.contains(&it.name) && it.status_changed_at > Some(at))
        });
        let hides_errors = snapshot
            .layout_of(ordinal)
            .profile
            .hidden_error_advice
            .is_some();
        let is_old = matches!(container.state, ContainerState::Running { since: Some(at) } if snapshot.taken_at.duration_since(at).as_secs() > SETUP_SECONDS);
        let has_no_server = member.data_dir.as_result().is_ok_and(|it| {
            it.has_server_exited
                || (hides_errors && is_old && it.process == ServerProcess::NotRunning)
        });
        let has_server = member
            .data_dir
            .as_result()
            .is_ok_and(|it| it.process != ServerProcess::NotRunning);
        if let Some(command) = snapshot
            .layout_of(ordinal)
            .idle_command
            .as_ref()
            .filter(|_| !has_server)
        {
            return Some(Self::Idle(command.clone()));
        }
        // A probe that ends the first start leaves damaged files, and would do so again.
        let is_cut_short = is_killed
            && snapshot.desired_member_count() == 1
            && (snapshot.small_cpu_limit_of(ordinal).is_some()
                || is_killed_before_start(pod, events));
        let logged = logged.filter(|it| !(is_cut_short && it.cure() == Some(Cure::Salvage)));
        if has_server && !has_no_server && !is_killed && is_past_last_failure(snapshot, container) {
            return None;
        }
        Some(match logged {
            Some(failure) if is_expanded && failure.cause == Some(LoggedFailureCause::DiskFull) => {
                Self::VolumeWasFull
            }
            _ if end.is_some_and(|end| end.reason == "OOMKilled") => Self::OutOfMemory,
            _ if lacks_program => Self::ProgramMissing,
            Some(failure)
                if failure.cause.is_some()
                    && !(is_killed
                        && failure.cause == Some(LoggedFailureCause::InitScriptFailed)) =>
            {
                Self::Logged(failure.clone())
            }
            _ if is_killed && probe_says(&["Access denied"]) => Self::ProbeDenied,
            _ if is_killed && let Some(limit) = snapshot.small_cpu_limit_of(ordinal) => {
                Self::TooLittleCpu(limit)
            }
            _ if is_killed_before_start(pod, events) => Self::KilledWhileStarting,
            Some(failure) if !hides_errors || !failure.log_line.contains("==>") => {
                Self::Logged(failure.clone())
            }
            _ if end.is_some() || has_no_server => Self::Hidden,
            _ => return None,
        })
    }

    #[must_use]
    pub fn explain(&self) -> String {
        match self {
            Self::ImageUnavailable(image) => format!("the image {image} cannot be pulled"),
            Self::Blocked(why) => why.clone(),
            Self::OutOfMemory => "it is OOMKilled".to_owned(),
            Self::ProgramMissing => "a probe or its command calls a mysql… program, \
                which the image has only as mariadb…"
                .to_owned(),
            Self::KilledWhileStarting => "a probe ends it before it accepts connections".to_owned(),
            Self::TooLittleCpu(limit) => {
                format!("a probe ends it, and its CPU limit is only {limit}")
            }
            Self::HealthcheckDenied => "it rejects the login of healthcheck.sh".to_owned(),
            Self::VolumeWasFull => "its volume was full, and Kubernetes \
                has not started it again since the expansion"
                .to_owned(),
            Self::ProbeLacksShell => {
                "a probe has no shell to expand the variable with its password".to_owned()
            }
            Self::UnreadyAndOutdated => "its server runs, but it does not become Ready".to_owned(),
            Self::Idle(command) => format!("its container runs `{command}` instead of the server"),
            Self::ProbeDenied => "it rejects the password of its probe".to_owned(),
            Self::Logged(failure) if failure.cause.is_some() => failure.explain(),
            Self::Logged(failure) => format!(
                "the cause is unknown; the first error is: {}",
                failure.log_line
            ),
            Self::Hidden => "the container's log does not show why".to_owned(),
        }
    }

    #[must_use]
    pub fn cure(&self) -> Option<Cure> {
        match self {
            Self::Logged(failure) => failure.cure(),
            Self::ImageUnavailable(_) => Some(Cure::OtherImage),
            Self::ProgramMissing => Some(Cure::ProgramName),
            _ => None,
        }
    }
}

/// Whether the probe that ends the container cannot connect. Every start fails the first attempts
/// of a startup probe, so these say nothing about a kill by the liveness probe.
fn is_killed_before_start(pod: &Pod, events: &[Event]) -> bool {
    ["Startup", "Liveness"].into_iter().any(|kind| {
        let kill = format!("failed {} probe", kind.to_lowercase());
        let cannot_connect = |event: &Event| {
            event.message.starts_with(kind)
                && ["Can't connect", "connection refused"]
                    .iter()
                    .any(|words| event.message.contains(words))
        };
        pod.events_with_reason(events, "Killing")
            .any(|event| event.message.contains(&kill))
            && pod
                .events_with_reason(events, "Unhealthy")
                .any(cannot_connect)
    })
}

/// A member that is busy with a state transfer, or a replica that catches up, is unready for a
/// reason. So beside a Ready pod, this one must have a revision that was given up.
fn is_unready_and_outdated(snapshot: &Snapshot, ordinal: Ordinal, pod: &Pod) -> bool {
    let set = snapshot.workload_of(ordinal);
    let is_given_up = pod.revision.as_ref() != Some(&set.current_revision);
    // A probe may end the server before it has run for long. It then exits with 0.
    let is_ended_by_probe = snapshot.server_container_of(ordinal).is_some_and(|it| {
        it.restart_count > 1
            && it
                .last_termination
                .as_ref()
                .is_some_and(|end| end.exit_code == 0)
    });
    let is_serving = responding_server(snapshot, ordinal).is_some_and(|server| {
        server.uptime.as_secs() > SETUP_SECONDS.unsigned_abs()
            && server
                .galera
                .as_ref()
                .is_none_or(|galera| galera.status.is_synced())
    });
    let has_ready_pod = snapshot
        .members
        .keys()
        .any(|member| member_pod(snapshot, *member).is_some_and(|pod| pod.is_ready));
    !pod.is_ready
        && (is_serving || is_given_up && is_ended_by_probe)
        && has_outdated_pod(snapshot, ordinal)
        && (is_given_up || !has_ready_pod)
}

/// Whether the last end of a running container says nothing about this start, which may be a long
/// crash recovery: that run had served, or this one has lasted longer.
fn is_past_last_failure(snapshot: &Snapshot, container: &Container) -> bool {
    const SERVING_SECONDS: i64 = 600;
    let ContainerState::Running { since: Some(since) } = container.state else {
        return false;
    };
    let last_run = container
        .last_termination
        .as_ref()
        .and_then(|it| Some(it.finished_at?.duration_since(it.started_at?).as_secs()));
    last_run.is_some_and(|seconds| {
        seconds > SERVING_SECONDS
            || snapshot.taken_at.duration_since(since).as_secs() > seconds + SETUP_SECONDS
    })
}

/// Without its file, the script logs in without a password. The temporary server of a first start
/// denies it too, so a denial counts only from the present server, or from one that was ended.
fn is_healthcheck_denied(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    pod: &Pod,
    events: &[Event],
) -> bool {
    let is_healthcheck = |it: &Probe| matches!(&it.handler, ProbeHandler::Exec(command) if command.contains("healthcheck.sh"));
    let is_current = |event: &&Event| match responding_server(snapshot, ordinal) {
        Some(server) => event.last_seen_at > Some(snapshot.taken_at - server.uptime),
        None => {
            pod.events_with_reason(events, "Killing").next().is_some()
                && logged_failure(snapshot, ordinal).is_none()
        }
    };
    let test = snapshot.probe_tests.get(&ordinal);
    let mut denials = pod
        .events_with_reason(events, "Unhealthy")
        .filter(is_current)
        .filter_map(|it| DeniedLogin::parse(&it.message))
        .filter(|_| test.is_none())
        .chain(test.and_then(|it| it.denial.clone()));
    snapshot.layout_of(ordinal).probes().any(is_healthcheck)
        && denials.any(|it| it.user == "healthcheck" || !it.has_password)
}

#[must_use]
pub fn logged_failure(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&StartFailure> {
    let log = snapshot
        .failing_containers
        .iter()
        .find(|it| it.pod == snapshot.pod_name(ordinal))?;
    log.failure.known()?.as_ref()
}

/// Whether a new pod would get another template than the present one. A StatefulSet does not
/// replace a pod that is not Ready.
#[must_use]
pub fn has_outdated_pod(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let set = snapshot.workload_of(ordinal);
    let is_held_back = ordinal.number() < set.first_released_ordinal()
        || (snapshot.held_rollout(set)).is_some_and(|rollout| rollout.holds_back(ordinal));
    let revision = member_pod(snapshot, ordinal).and_then(|pod| pod.revision.as_ref());
    set.is_stateful_set() && !is_held_back && revision.is_some_and(|it| *it != set.update_revision)
}

/// The version of a running server's system tables, if that is of an earlier series.
#[must_use]
pub fn outdated_system_tables(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Version> {
    let tables = system_tables_version(snapshot, ordinal)?;
    responding_server(snapshot, ordinal)?
        .version
        .is_of_later_series(&tables)
        .then_some(tables)
}

/// The version that has last upgraded the data directory.
#[must_use]
pub(crate) fn system_tables_version(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Version> {
    member_datadir_state(snapshot, ordinal)?.tables_version()
}
