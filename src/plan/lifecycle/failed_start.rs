//! Ends the wait for a pod whose fault no waiting clears.

use diagnose::evidence::start_fault::{logged_failure, upgrade_to_rejoin};
use diagnose::passwords::reset_command;
use diagnose::report::age::seconds_since;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::start::RESTORE_INCOMPLETE;
use diagnose::volumes::data_volume::list_restore_pvcs_command;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::{LoggedFailureCause, log_message_suffix, redact_log_line};
use model::kubernetes::{Container, Event, Pod};
use model::names::Ordinal;

use super::journal::Operation;
use crate::engine::decision::StepId;

/// After this many failures of a probe or a container, the next attempt is not awaited.
const REPEATED_FAILURE_COUNT: u32 = 3;
/// On an empty volume, a server rejects its password until the start script has set it.
const SETUP_SECS: i64 = 60;

impl Operation {
    /// The refusal to wait any longer for pods to start.
    pub(super) fn failed_start_refusal(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let events = snapshot
            .objects
            .events
            .as_result()
            .map_or(&[][..], Vec::as_slice);
        snapshot.members.iter().find_map(|(ordinal, member)| {
            if let Some(refusal) = self.rejected_password_refusal(snapshot, *ordinal) {
                return Some(refusal);
            }
            let pod = member
                .pod
                .as_ref()
                .filter(|pod| self.awaits_pod(snapshot, *ordinal, pod))?;
            let fault = pod
                .all_containers()
                .find_map(|container| self.container_fault(snapshot, pod, container))
                .or_else(|| pod.mount_fault(events))
                .or_else(|| {
                    let stuck = snapshot.describe_start_loop(*ordinal);
                    stuck.filter(|_| self.expects_plain_start())
                })
                .or_else(|| {
                    self.probe_fault(pod, events, responding_server(snapshot, *ordinal).is_some())
                })?;

            let name = &snapshot.target.name;
            if let Some(failure) = logged_failure(snapshot, *ordinal)
                .filter(|it| it.cause == Some(LoggedFailureCause::RestoreIncomplete))
            {
                let summary = format!("{} does not start: {}", pod.name, failure.explain());
                let refusal = Refusal::new(&RESTORE_INCOMPLETE, summary);
                let advice =
                    "repeat `restore --method physical`, from the backup or from the old data";
                if self.task.traits().only_starts_servers && !self.is_aborting {
                    return Some(
                        refusal
                            .with_evidence([advice.to_owned()])
                            .with_command(list_restore_pvcs_command()),
                    );
                }
                let way_out = if self.can_abort() && !self.is_aborting {
                    Verb::Abort
                } else {
                    Verb::GiveUp
                };
                return Some(
                    refusal
                        .with_evidence([format!("end this operation; then {advice}")])
                        .suggest(way_out, name),
                );
            }
            let summary = format!("{} does not become Ready: {fault}", pod.name);
            let refusal = Refusal::new(&rules::DOES_NOT_COME_UP, summary);
            if let Some(upgrade) = upgrade_to_rejoin(snapshot, *ordinal) {
                return Some(refusal.suggest(Verb::GiveUp, name).with_command(upgrade));
            }
            if fault.contains("Access denied for user 'root'")
                && self.task.traits().yields_to_repair
                && !self.is_aborting
            {
                return Some(refusal.with_command(reset_command(snapshot, "root")));
            }
            let verb = if self.is_aborting {
                Verb::Abort
            } else {
                Verb::Resume
            };
            let advice =
                "waiting does not help: correct this first, then delete the pod and continue";
            Some(
                refusal
                    .with_evidence([advice.to_owned()])
                    .with_command(NextCommand::replace_pod(snapshot, *ordinal))
                    .suggest(verb, name),
            )
        })
    }

    /// A pod whose probes need no password becomes Ready although its server rejects the plugin.
    fn rejected_password_refusal(&self, snapshot: &Snapshot, ordinal: Ordinal) -> Option<Refusal> {
        let member = &snapshot.members[&ordinal];
        let why = member
            .server
            .as_result()
            .err()
            .filter(|it| it.is_wrong_password())?;
        let pod = member
            .pod
            .as_ref()
            .filter(|it| it.is_ready && it.deletion_timestamp.is_none())?;
        let is_final = self.task.traits().only_starts_servers
            && !self.is_aborting
            && !self.task.tolerates_failed_start(ordinal)
            && seconds_since(snapshot.taken_at, pod.created_at) >= SETUP_SECS;
        is_final.then(|| {
            Refusal::new(
                &rules::DOES_NOT_COME_UP,
                format!("{} runs, but {why}", pod.name),
            )
            .with_command(reset_command(snapshot, "root"))
        })
    }

    /// Whether the operation needs this pod to become Ready, and will not itself remove it.
    fn awaits_pod(&self, snapshot: &Snapshot, ordinal: Ordinal, pod: &Pod) -> bool {
        let set = snapshot.workload_of(ordinal);
        let (kind, traits) = (self.goal.kind(), self.task.traits());
        let is_among_first = |count| ordinal.number() < set.start_ordinal + count;
        let is_needed = if self.task.tolerates_failed_start(ordinal) {
            false
        } else if !set.is_stateful_set() {
            let is_to_be_reverted = self.is_aborting
                && (self.task.as_upgrade())
                    .is_some_and(|upgrade| upgrade.from.image != set.pod_layout.image);
            set.includes_ordinal(ordinal)
                && set.observed_generation >= set.generation
                && pod.revision.as_ref() == Some(&set.update_revision)
                && !is_to_be_reverted
        } else if kind.changes_image && self.is_aborting {
            // An abort replaces the pods that have the new image, and removes those that were added.
            pod.revision.as_ref() == Some(&set.current_revision)
        } else if kind.changes_member_count && self.is_aborting {
            is_among_first(self.memo.original_ordinal_range.replicas)
        } else if kind.changes_image {
            pod.revision.as_ref() == Some(&set.update_revision)
        } else if let (Some(target), false) = (traits.target_ordinal, kind.elects_bootstrap_node) {
            target == ordinal
        } else {
            traits.desired_member_count.is_none_or(is_among_first)
        };
        is_needed
            && !pod.is_ready
            && pod.deletion_timestamp.is_none()
            && !self.has_changed_nothing()
    }

    /// Whether the pod starts on its own data beside healthy members. In other operations, a start
    /// may fail until another member is up, or until the data has arrived.
    fn expects_plain_start(&self) -> bool {
        self.goal.kind().replaces_pods_in_turn
            || (self.task.traits().only_starts_servers
                && self.memo.original_ordinal_range.replicas == 1)
    }

    fn container_fault(
        &self,
        snapshot: &Snapshot,
        pod: &Pod,
        container: &Container,
    ) -> Option<String> {
        if let Some(fault) = container
            .image_fault()
            .or_else(|| container.configuration_fault())
        {
            return Some(fault);
        }

        let exit_code = container.failed_exit_code()?;
        let mut logs = snapshot.failing_containers.iter();
        let log = logs.find(|log| log.pod == pod.name && log.container == container.name);
        let cause = log.and_then(|log| log.failure.known()?.as_ref()?.cause);
        // Shells and container runtimes report with these codes that a program cannot be run.
        let lacks_program = (126..=128).contains(&exit_code) && container.restart_count > 0;
        // A further attempt could get the canary as its donor.
        let has_chosen_donor_in_vain = cause == Some(LoggedFailureCause::SstFailed)
            && (self.started_steps.iter()).any(|step| matches!(step.id, StepId::Desync(_)));
        let has_copied_in_vain = pod.created_at >= self.started_at
            && (has_chosen_donor_in_vain || cause == Some(LoggedFailureCause::SstFileUnwritable));
        let is_repeated = (self.expects_plain_start() || has_copied_in_vain)
            && container.restart_count >= REPEATED_FAILURE_COUNT;

        (cause.is_some_and(LoggedFailureCause::is_permanent) || lacks_program || is_repeated).then(
            || {
                let message = log.map_or_else(String::new, |log| log_message_suffix(&log.failure));
                format!(
                    "container {} ended with exit code {exit_code}{message}",
                    container.name
                )
            },
        )
    }

    fn probe_fault(&self, pod: &Pod, events: &[Event], is_responding: bool) -> Option<String> {
        pod.events_with_reason(events, "Unhealthy")
            .find_map(|event| {
                let message = event.message.trim();
                // The container runtime's message begins with ids, and differs each time.
                let mut markers = ["exec: \"", "executable file"].into_iter();
                if let Some(start) = markers.find_map(|marker| message.find(marker)) {
                    return Some(format!("a probe cannot be run: {}", &message[start..]));
                }

                // With further lines, the script has continued without the program.
                let lacks_program =
                    is_responding && message.ends_with("not found") && !message.contains('\n');
                let has_client_error = self.expects_plain_start()
                    && [
                        "Access denied for user",
                        "unknown variable '",
                        "unknown option '",
                    ]
                    .iter()
                    .any(|error| message.contains(error));
                (event.count >= REPEATED_FAILURE_COUNT && (lacks_program || has_client_error))
                    .then(|| redact_log_line(&message.replace('\n', " ")))
            })
    }
}

#[cfg(test)]
mod tests {
    use crate::lifecycle::intent::Intent;
    use crate::testing::begin_test_operation;
    use model::fact::{Fact, SqlObstacle, Why};
    use model::testing::single_server_snapshot;

    #[test]
    fn a_start_does_not_wait_for_a_ready_server_that_keeps_rejecting_its_password() {
        let mut snapshot = single_server_snapshot();
        let mut stopped = snapshot.clone();
        stopped.members.clear();
        stopped.target_workload_mut().replicas = 0;
        let start = begin_test_operation(&Intent::Start(None), &stopped).into_operation();
        for (age, is_refused) in [(10, false), (70, true)] {
            let member = snapshot.members.values_mut().next().unwrap();
            member.server = Fact::Unknown(Why::SqlUnavailable {
                obstacle: SqlObstacle::WrongPassword,
                message: "ERROR 1045".to_owned(),
            });
            member.pod.as_mut().unwrap().created_at =
                snapshot.taken_at - jiff::SignedDuration::from_secs(age);
            let leads_to_reset = start
                .failed_start_refusal(&snapshot)
                .is_some_and(|it| it.suggested_commands[0].words()[0] == "password");
            assert_eq!(leads_to_reset, is_refused);
        }
    }
}
