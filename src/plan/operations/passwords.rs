//! `password reset` and `password rotate`. An account can have two passwords at once, so the old
//! one stays valid while containers need it. A server that lets no administrator in is held, and
//! gets its passwords in a helper pod without network.

pub mod begin;
mod clients;
pub mod cluster;
mod rotation;
pub mod secrets;
pub mod statements;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::effect::Effect;
use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::passwords::{AccountChange, PasswordWork, Rotation};
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::procedure::{GivenUp, Leftovers, OperationSummary, Procedure, Traits};
use crate::operations::hold::{ServerHold, lacks_primary_component};
use crate::operations::repair::is_login_denied;
use crate::operations::repair::running::can_administer;

/// Until this age, the end waits for a new pod to become Ready.
const READINESS_SECONDS: i64 = 120;

/// The state of the operation, as the journal stores it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PasswordChange {
    accounts: AccountChange,
    /// Until the Secret has the new password.
    rotation: Option<Rotation>,
    /// Whether the running servers have to be updated next.
    needs_update: bool,
    last_step_at: Option<Timestamp>,
    /// The servers that still let no administrator in, in the order in which they are stopped.
    locked_out: Vec<ServerHold>,
    restarted: Vec<ServerHold>,
    /// The members that were not seen to accept the passwords, each with the reason.
    unconfirmed: BTreeMap<Ordinal, String>,
    notes: Vec<Note>,
    remarks: Vec<String>,
    next_commands: Vec<NextCommand>,
}

impl PasswordChange {
    pub fn holds(&self) -> impl Iterator<Item = &ServerHold> {
        self.restarted.iter().chain(self.locked_out.first())
    }

    fn user_names(&self) -> String {
        Vec::from_iter(self.accounts.users.iter().map(String::as_str)).join(", ")
    }

    fn step(&self, id: StepId, description: String, work: PasswordWork) -> Step {
        Step::new(
            id,
            description,
            Action::ChangePasswords {
                accounts: Box::new(self.accounts.clone()),
                work,
            },
        )
    }

    fn update_step(&self) -> Step {
        let description = format!(
            "give the running servers the declared password of {}, and read it back",
            self.user_names()
        );
        self.step(StepId::SetPasswords, description, PasswordWork::SetDeclared)
            .into_unconfirmed()
    }

    /// Whether the new pod of a server may still come up. With `needs_ready`, responding is not enough.
    fn is_starting(snapshot: &Snapshot, hold: &ServerHold, needs_ready: bool) -> bool {
        let (Some(pod), Some(member)) = (
            hold.staying_pod(snapshot),
            snapshot.members.get(&hold.ordinal),
        ) else {
            return why_pod_would_not_be_recreated(snapshot, hold.ordinal).is_none();
        };
        let is_up = member
            .server
            .as_result()
            .map_or_else(is_login_denied, |it| {
                it.galera.as_ref().is_none_or(|it| it.status.is_synced())
            });
        let is_new = snapshot.taken_at.duration_since(pod.created_at).as_secs() < READINESS_SECONDS;
        let keeps_failing = pod.all_containers().any(|it| it.restart_count >= 2)
            || lacks_primary_component(snapshot);
        !keeps_failing && (!is_up || (needs_ready && is_new && !pod.is_ready))
    }

    fn decide_restarted(&self, snapshot: &Snapshot) -> Option<Decision> {
        self.restarted.iter().find_map(|hold| {
            hold.decide_release(snapshot)
                .or_else(|| Some(Decision::Done.with_steps_appended([hold.role_step(snapshot)?])))
                .or_else(|| {
                    Self::is_starting(snapshot, hold, !self.needs_update).then(|| {
                        wait_decision(
                            format!("{} is starting", hold.server_name(snapshot)),
                            MEMBER_JOIN_TIMEOUT,
                        )
                    })
                })
        })
    }

    /// Probes that were denied notice the change only at their next run.
    fn wait_for_probes(&self, snapshot: &Snapshot) -> Option<Decision> {
        self.last_step_at
            .filter(|at| snapshot.taken_at.duration_since(*at).as_secs() < READINESS_SECONDS / 2)?;
        let responding = snapshot
            .members
            .values()
            .filter(|it| it.server.as_result().is_ok());
        let pod = responding
            .filter_map(|it| it.pod.as_ref())
            .find(|pod| !pod.is_ready)?;
        Some(wait_decision(
            format!("{} is not Ready yet", pod.name),
            MEMBER_JOIN_TIMEOUT,
        ))
    }

    /// A further running server is stopped only if the earlier ones have come back.
    fn next_to_stop(&self, snapshot: &Snapshot) -> Option<&ServerHold> {
        let have_returned = self.restarted.iter().all(|it| {
            can_administer(snapshot, it.ordinal)
                && galera_state_of(snapshot, it.ordinal).is_none_or(|it| it.status.is_synced())
        });
        self.locked_out.first().filter(|it| {
            it.is_requested(snapshot)
                || (it.refusal(snapshot).is_none()
                    && (lacks_primary_component(snapshot) || have_returned))
        })
    }
}

impl Procedure for PasswordChange {
    fn decide(&self, snapshot: &Snapshot, _: &Memo) -> Result<Decision, Why> {
        if let Some(decision) = self.decide_restarted(snapshot) {
            return Ok(decision);
        }
        let mut notes = self.notes.clone();
        let mut decision = if self.needs_update {
            let rotate = self.rotation.clone().map(|it| {
                let description = format!(
                    "add a new random password for {} on all servers, then write it to secret/{}:{}",
                    self.user_names(),
                    it.secret,
                    it.key
                );
                self.step(
                    StepId::RotatePassword,
                    description,
                    PasswordWork::Rotate(it),
                )
            });
            Decision::Done.with_steps_appended(rotate.into_iter().chain([self.update_step()]))
        } else if let Some(hold) = self.next_to_stop(snapshot) {
            notes.push(Note::warning(format!(
                "No administrator can log in to {}, so it has to restart. It serves no client meanwhile.",
                hold.server_name(snapshot)
            )));
            let description = format!(
                "set the password of {} in a helper pod without network",
                self.user_names()
            );
            let set = hold.step(
                StepId::SetPasswordsOf(hold.ordinal),
                &description,
                Maintenance::SetPasswords(self.accounts.clone()),
            );
            hold.decide_around(snapshot, vec![set])
                .with_steps_appended([self.update_step()])
        } else {
            self.wait_for_probes(snapshot).unwrap_or(Decision::Done)
        };
        if let Decision::Proceed(plan) = &mut decision {
            plan.notes = notes;
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            later_effects: self
                .locked_out
                .iter()
                .map(|it| Effect::Holds(it.ordinal))
                .collect(),
            tolerates_network_partition: true,
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let commands = self
            .holds()
            .flat_map(|hold| hold.manual_release(given_up.snapshot));
        Leftovers::with_commands(commands.collect())
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let (name, users) = (&snapshot.target.name, self.user_names());
        if !self.unconfirmed.is_empty() {
            let members = Vec::from_iter(
                self.unconfirmed
                    .iter()
                    .map(|(it, why)| format!("{} ({why})", snapshot.pod_name(*it))),
            );
            let verb = if !self.locked_out.is_empty() && lacks_primary_component(snapshot) {
                "password reset"
            } else if lacks_primary_component(snapshot) {
                "galera recover"
            } else {
                "status"
            };
            return OperationSummary::new(format!(
                "The password of {users} could not be confirmed on {}.",
                members.join(", ")
            ))
            .with_command(NextCommand::plugin(&format!("{verb} {name}")));
        }
        let rest = if self.accounts.users_keeping_old.is_empty() {
            if self.accounts.is_reset {
                ""
            } else {
                ", and the old one no longer"
            }
        } else {
            ", and also the old one until the last of these commands"
        };
        OperationSummary {
            message: format!(
                "Every server of {name} accepts the declared password of {users}{rest}."
            ),
            next_commands: self.next_commands.clone(),
        }
    }

    fn has_missed_goal(&self, _: &Snapshot) -> bool {
        !self.unconfirmed.is_empty()
    }

    fn final_remarks(&self, _: &Snapshot) -> Vec<String> {
        self.remarks.clone()
    }

    fn plan_abort(&self, snapshot: &Snapshot, _: &Memo, _: &[StartedStep]) -> Decision {
        let cancel = self.rotation.clone().map(|it| {
            self.step(
                StepId::CancelRotation,
                "remove the new password from the servers, unless the Secret has it".to_owned(),
                PasswordWork::CancelRotation(it),
            )
        });
        let release = self.holds().find_map(|it| it.decide_release(snapshot));
        release
            .unwrap_or(Decision::Done)
            .with_steps_appended(cancel)
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _: &Memo,
        _: OperationSummary,
    ) -> OperationSummary {
        OperationSummary::new("The operation has ended, and holds no server. A declared password that was already set stays valid.".to_owned())
            .suggest(Verb::CheckPasswords, &snapshot.target.name)
    }

    fn tolerates_failed_start(&self, member: Ordinal) -> bool {
        self.restarted.iter().all(|it| it.ordinal != member)
    }

    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        // Replication, or a Secret that was put back, has ended the lockout.
        let count = self.locked_out.len();
        self.locked_out.retain(|it| {
            !can_administer(snapshot, it.ordinal) || it.decide_release(snapshot).is_some()
        });
        self.needs_update |= self.locked_out.len() < count
            && self
                .locked_out
                .first()
                .is_none_or(|it| !it.is_requested(snapshot));
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        self.last_step_at = Some(at);
        if let Some(hold) = self.locked_out.first_mut() {
            hold.record_step_start(step);
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _: bool) {
        self.remarks.retain(|it| !results.remarks.contains(it));
        self.remarks.extend_from_slice(&results.remarks);
        match action {
            Action::ChangePasswords {
                work: PasswordWork::SetDeclared,
                ..
            } => {
                self.needs_update = false;
                self.unconfirmed.clone_from(&results.unconfirmed_members);
            }
            Action::ChangePasswords { .. } => self.rotation = None,
            Action::Maintain { .. } if !self.locked_out.is_empty() => {
                let mut hold = self.locked_out.remove(0);
                hold.record_helper_removed();
                self.restarted.push(hold);
                self.needs_update = true;
                self.remarks.extend(
                    results
                        .diagnosis
                        .iter()
                        .map(|it| format!("The helper pod {}.", it.cause)),
                );
            }
            _ => {}
        }
    }
}
