//! Rehearses the next start of a member in a helper pod.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use api::PodRef;
use api::exec::pod_log::{LogPart, read_log_tail};
use api::exec::{ExecOutcome, exec_command};
use api::objects::{NamespaceScope, list_events};
use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, read_object};
use diagnose::manifests::helper::rehearsal::{
    PREPARE_CONTAINER_NAME, ProgramCall, Rehearsal, RehearsalOutcome, RehearsalRequest,
    SettingsInUse, reported_missing_programs, reported_variables,
};
use diagnose::manifests::helper::{HELPER_CONTAINER_NAME, HelperBuilder, parse_server_version};
use diagnose::servers::progress::pod_setup::is_setup_in_time;
use model::cluster::pending_start::LastLogLine;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::{Container, ContainerState, Event, Pod};
use observe::config::read_config_maps;
use observe::passwords::check_pod_credentials;
use plan::lifecycle::rehearsal::RehearsalReport;

use crate::helper::next_passwords::{NextPasswords, check_next_passwords};
use crate::helper::pod_admission::find_obstacle_to_next_pod;

use super::progress::{HelperPodState, helper_pod_state};
use super::{CreatedJob, HelperPodError, HelperRunner, LOG_LINES, MAX_OUTPUT_BYTES};

/// How many polls a pod may wait for a node: 15 s.
const MAX_UNSCHEDULED_POLLS: u32 = 50;
/// How many polls its containers may run: 30 s. A start program may wait for other members forever.
const MAX_RUNNING_POLLS: u32 = 100;
const POLLS_PER_EVENT_READ: u32 = 15;
const POLLS_PER_LOG_READ: u32 = 7;
const MEMBER_QUERY_TIMEOUT: Duration = Duration::from_secs(30);
const PRINT_EXISTING_PROGRAMS_SCRIPT: &str =
    "for name; do command -v \"$name\" >/dev/null && echo \"$name\"; done; true";

impl HelperRunner<'_> {
    /// Rehearses a start. Whatever keeps the rehearsal from running makes it inconclusive.
    pub async fn rehearse_start(
        &self,
        snapshot: &Snapshot,
        request: &RehearsalRequest<'_>,
        run_id: &str,
    ) -> RehearsalReport {
        let member = PodRef::for_member(snapshot, request.ordinal);
        let report_without_start = |outcome| RehearsalReport {
            image: (request.new_image.map(str::to_owned))
                .unwrap_or_else(|| snapshot.revision_of(request.ordinal).image),
            version: None,
            start_seconds: None,
            variables: BTreeMap::new(),
            passwords: Fact::Unknown(Why::NotRequested),
            outcome,
        };
        let rehearsing = async {
            let set = snapshot.workload_of(request.ordinal);
            let reading = read_object(self.api, set.kind.into(), self.namespace, &set.object_name);
            let mut template = reading.await?["spec"]["template"].take();
            if request.new_image.is_none() {
                template = snapshot.template_of(request.ordinal, &template);
            }
            let admission = find_obstacle_to_next_pod(
                self.api,
                snapshot,
                request.ordinal,
                &template,
                request.new_image,
            )
            .await;
            if let Ok(Some(why)) = admission {
                return Ok(report_without_start(RehearsalOutcome::NotAdmitted(why)));
            }
            let rehearsal = self
                .build_rehearsal(snapshot, request, &template, &member, run_id)
                .await?;
            let helpers = std::slice::from_ref(&rehearsal.helper);
            if let Some((_, rejection)) = self.find_rejected_helpers(helpers).await.pop_first() {
                return Err(HelperPodError::from(rejection));
            }
            let job = self.create_job(&rehearsal.helper).await?;
            let report = self
                .collect_report(&rehearsal, &job, snapshot, request)
                .await;
            self.remove_without_waiting(&job).await;
            let mut report = report?;
            if let (Err(why), RehearsalOutcome::Passed) = (admission, &report.outcome) {
                report.outcome = RehearsalOutcome::Inconclusive(format!(
                    "it is unknown whether Kubernetes admits its next pod: {why}"
                ));
            }
            Ok(report)
        };
        let mut report = Box::pin(rehearsing).await.unwrap_or_else(|error| {
            report_without_start(RehearsalOutcome::Inconclusive(Why::from(error).to_string()))
        });
        if request.checks_passwords
            && report
                .why_passwords_are_unread(snapshot, request.ordinal)
                .is_some()
        {
            match Box::pin(check_next_passwords(self.api, snapshot, request.ordinal)).await {
                Ok(NextPasswords::Checked(checked)) => report.passwords = Fact::Known(checked),
                Ok(NextPasswords::Missing(why)) => report.outcome = RehearsalOutcome::Failed(why),
                Err(why) => report.passwords = Fact::Unknown(why),
            }
        }
        report
    }

    async fn build_rehearsal(
        &self,
        snapshot: &Snapshot,
        request: &RehearsalRequest<'_>,
        template: &Value,
        member: &PodRef,
        run_id: &str,
    ) -> Result<Rehearsal, ChangeFailure> {
        let set = snapshot.workload_of(request.ordinal);
        let config_maps = read_config_maps(self.api, self.namespace, template).await?;
        let state = &snapshot.members[&request.ordinal];
        let settings =
            if let (Fact::Unknown(_), Fact::Known(files)) = (&state.server, &state.data_dir) {
                // The server lets no one in, so only the plugins of its options are loaded.
                SettingsInUse {
                    datadir: files.datadir.trim_end_matches('/').to_owned(),
                    plugins: Vec::new(),
                }
            } else {
                let reading = timeout(MEMBER_QUERY_TIMEOUT, self.read_settings(member));
                reading.await.map_err(|_| {
                    ChangeFailure::NotRun(format!("{} did not report its settings", member.name))
                })??
            };

        HelperBuilder {
            set,
            pod_template: template,
        }
        .rehearsal(request, &config_maps, &settings, run_id)
        .map_err(|error| ChangeFailure::NotRun(error.to_string()))
    }

    async fn read_settings(&self, member: &PodRef) -> Result<SettingsInUse, ChangeFailure> {
        let mut connection = SqlConnection::open_read_only(self.api, member).await?;
        let datadir = connection.execute("SELECT @@datadir").await;
        let plugins = connection
            .query_or_fall_back(
                "SELECT DISTINCT dl FROM mysql.plugin",
                "SELECT DISTINCT PLUGIN_LIBRARY FROM information_schema.PLUGINS",
            )
            .await;
        connection.close();

        let datadir = datadir?
            .into_iter()
            .flatten()
            .flatten()
            .next()
            .ok_or_else(|| {
                ChangeFailure::NotRun(format!("{} did not report its data directory", member.name))
            })?;
        Ok(SettingsInUse {
            datadir: datadir.trim_end_matches('/').to_owned(),
            plugins: plugins?.into_iter().flatten().flatten().collect(),
        })
    }

    async fn collect_report(
        &self,
        rehearsal: &Rehearsal,
        job: &CreatedJob,
        snapshot: &Snapshot,
        request: &RehearsalRequest<'_>,
    ) -> Result<RehearsalReport, HelperPodError> {
        let member = &PodRef::for_member(snapshot, request.ordinal);
        let (pod, mut outcome) = self.wait_for_outcome(rehearsal, job).await?;
        let prepare_log = match self.read_container_log(&pod, PREPARE_CONTAINER_NAME).await {
            Err(error) if outcome == RehearsalOutcome::Passed => return Err(error),
            // The container may never have started.
            log => log.unwrap_or_default(),
        };
        if !pod.containers.iter().any(has_printed_result) {
            outcome = outcome.or_unknown_option(&prepare_log);
        }

        let outcome = match (
            self.describe_lost_programs(rehearsal, &prepare_log, member)
                .await,
            outcome,
        ) {
            (Ok(mut faults), outcome) if !faults.is_empty() => {
                if let RehearsalOutcome::Failed(why) = outcome {
                    faults.push(why);
                }
                RehearsalOutcome::Failed(faults.join("; "))
            }
            (Err(why), RehearsalOutcome::Passed) => RehearsalOutcome::Inconclusive(why.to_string()),
            (_, outcome) => outcome,
        };
        let (mut variables, mut start_seconds) = (BTreeMap::new(), None);
        if outcome == RehearsalOutcome::Passed {
            start_seconds = seconds_until_result(&pod);
            variables =
                reported_variables(&self.read_container_log(&pod, HELPER_CONTAINER_NAME).await?);
        }
        let mut passwords = Fact::Unknown(Why::NotRequested);
        if request.checks_passwords {
            let next_pod = PodRef {
                name: pod.name.clone(),
                ..member.clone()
            };
            passwords = Fact::Known(
                Box::pin(check_pod_credentials(
                    self.api,
                    snapshot,
                    Some((request.ordinal, next_pod)),
                    MEMBER_QUERY_TIMEOUT,
                ))
                .await,
            );
        }
        Ok(RehearsalReport {
            variables,
            start_seconds,
            passwords,
            image: rehearsal.helper.image.clone(),
            version: parse_server_version(&prepare_log).ok(),
            outcome,
        })
    }

    /// Describes the calls of programs that the image lacks. A name in a script counts only if it is
    /// a program in the running member.
    async fn describe_lost_programs(
        &self,
        rehearsal: &Rehearsal,
        prepare_log: &str,
        member: &PodRef,
    ) -> Result<Vec<String>, Why> {
        let missing: Vec<&str> = reported_missing_programs(prepare_log).collect();
        if missing.is_empty() {
            return Ok(Vec::new());
        }

        let argv = [
            &["sh", "-c", PRINT_EXISTING_PROGRAMS_SCRIPT, "sh"],
            &missing[..],
        ]
        .concat();
        let existing = match exec_command(
            self.api,
            member,
            &argv,
            b"",
            MEMBER_QUERY_TIMEOUT,
            MAX_OUTPUT_BYTES,
        )
        .await
        {
            ExecOutcome::OutputComplete { stdout } | ExecOutcome::Exited { stdout, .. } => {
                String::from_utf8_lossy(&stdout).into_owned()
            }
            ExecOutcome::NotRun(why) | ExecOutcome::MayHaveRun(why) => return Err(why),
        };
        let lost = rehearsal.program_calls.iter().filter(|call| {
            missing.contains(&call.program.as_str())
                && (call.is_unconditional || existing.lines().any(|name| name == call.program))
        });
        Ok(lost.map(ProgramCall::describe_missing).collect())
    }

    async fn wait_for_outcome(
        &self,
        rehearsal: &Rehearsal,
        job: &CreatedJob,
    ) -> Result<(Pod, RehearsalOutcome), HelperPodError> {
        let limit = rehearsal.helper.kind.max_run_time();
        let started_at = Instant::now();
        let mut setup_seen_at = started_at;
        let (mut unscheduled_polls, mut pending_polls, mut running_polls) = (0, 0, 0);
        let mut reason = "its pod was not created".to_owned();

        while unscheduled_polls < MAX_UNSCHEDULED_POLLS && setup_seen_at.elapsed() < limit {
            sleep(self.poll_interval).await;
            let Some(pod) = self
                .find_job_pod(job)
                .await
                .map_err(HelperPodError::PodsNotListed)?
            else {
                unscheduled_polls += 1;
                continue;
            };
            if let Some(outcome) = self.judge_pod(rehearsal, &pod).await? {
                return Ok((pod, outcome));
            }
            reason = match helper_pod_state(&pod) {
                HelperPodState::Pending(why) | HelperPodState::CannotStart(why) => why,
                HelperPodState::Running | HelperPodState::Ended => {
                    "its start program is running".to_owned()
                }
            };

            if pod.node.is_none() {
                unscheduled_polls += 1;
            } else if pod
                .all_containers()
                .any(|it| matches!(it.state, ContainerState::Running { .. }))
            {
                running_polls += 1;
                if running_polls % POLLS_PER_LOG_READ == 0
                    && let Some(why) = self.find_loop(&pod).await
                {
                    return Ok((pod, RehearsalOutcome::Inconclusive(why)));
                }
                if running_polls == MAX_RUNNING_POLLS {
                    let why = format!("{reason}, and may be waiting for other members");
                    return Ok((pod, RehearsalOutcome::Inconclusive(why)));
                }
            } else {
                pending_polls += 1;
                if pending_polls % POLLS_PER_EVENT_READ == 0 {
                    let events = self.read_events().await;
                    if let Some(fault) = events.as_ref().and_then(|it| pod.mount_fault(it)) {
                        return Ok((pod, RehearsalOutcome::Failed(fault)));
                    }
                    if is_setup_in_time(&pod, events.as_deref(), started_at.elapsed() + limit) {
                        setup_seen_at = Instant::now();
                    }
                }
            }
        }
        Err(HelperPodError::CannotStart {
            reason,
            init_log: String::new(),
        })
    }

    /// Describes an init container that keeps trying the same or needs a server, and so would not end.
    async fn find_loop(&self, pod: &Pod) -> Option<String> {
        let init = pod.blocking_init_container(HELPER_CONTAINER_NAME)?;
        let log = self.read_container_log(pod, &init.name).await.ok()?;
        let line = LastLogLine::parse(&log)
            .filter(|line| line.is_repeated || line.text.contains("Can't connect to"))?;
        Some(format!(
            "its container {} waits for something outside the pod: {}",
            init.name, line.text
        ))
    }

    /// The outcome of a rehearsal, or `None` while its pod may still make progress.
    async fn judge_pod(
        &self,
        rehearsal: &Rehearsal,
        pod: &Pod,
    ) -> Result<Option<RehearsalOutcome>, HelperPodError> {
        if pod.containers.iter().any(has_printed_result) {
            let log = self.read_container_log(pod, HELPER_CONTAINER_NAME).await?;
            return Ok(Some(rehearsal.judge_server_log(&log)));
        }

        for container in pod.all_containers() {
            // Even a passing fault of the registry would keep the member down.
            let pull_failure = container.describe_wait_if(|reason, _| reason == "ImagePullBackOff");
            if let Some(why) = container.image_fault().or(pull_failure) {
                return Ok(Some(if container.image == rehearsal.helper.image {
                    RehearsalOutcome::ImageUnavailable(why)
                } else {
                    RehearsalOutcome::Failed(why)
                }));
            }
            if let Some(why) = container.configuration_fault() {
                return Ok(Some(RehearsalOutcome::Failed(why)));
            }
            if let Some(why) =
                container.describe_wait_if(|reason, _| reason.starts_with("CreateContainer"))
            {
                return Ok(Some(RehearsalOutcome::Inconclusive(why)));
            }
            if let ContainerState::Terminated(end) = &container.state
                && (end.exit_code != 0 || container.name == rehearsal.server_container)
            {
                let log = self.read_container_log(pod, &container.name).await?;
                return Ok(Some(rehearsal.judge_early_exit(
                    &container.name,
                    end.exit_code,
                    &log,
                )));
            }
        }
        Ok(pod
            .status_reason
            .clone()
            .map(RehearsalOutcome::Inconclusive))
    }

    async fn read_events(&self) -> Option<Vec<Event>> {
        let events = list_events(self.api, NamespaceScope::Namespace(self.namespace)).await;
        let events = events.known()?.get(self.namespace);
        Some(events.cloned().unwrap_or_default())
    }

    async fn read_container_log(
        &self,
        pod: &Pod,
        container: &str,
    ) -> Result<String, HelperPodError> {
        let container = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name.clone(),
            container: container.to_owned(),
        };
        match read_log_tail(self.api, &container, LogPart::Latest, LOG_LINES).await {
            Fact::Known(log) => Ok(log),
            Fact::Unknown(why) => Err(HelperPodError::LogUnreadable(why)),
        }
    }
}

fn has_printed_result(container: &Container) -> bool {
    container.name == HELPER_CONTAINER_NAME
        && matches!(&container.state, ContainerState::Terminated(end) if end.exit_code == 0)
}

fn seconds_until_result(pod: &Pod) -> Option<u32> {
    let helper = pod
        .containers
        .iter()
        .find(|container| has_printed_result(container))?;
    let ContainerState::Terminated(end) = &helper.state else {
        return None;
    };
    end.finished_at?
        .duration_since(pod.created_at)
        .as_secs()
        .try_into()
        .ok()
}
