//! What it means for an operation whether the application still works after it (safety N4).

use std::time::Duration;

use diagnose::report::command::Verb;
use model::cluster::service_address::{LoginResult, WorkingLogin};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use super::journal::Operation;
use crate::engine::decision::Plan;
use crate::engine::decision::action::Action;
use crate::engine::procedure::OperationSummary;

/// Whether an error may have nothing to do with the operation. The application's own connections may have
/// reached a limit, and a NetworkPolicy may drop those that come from a server's pod.
fn is_inconclusive(error: &str) -> bool {
    let limits = ["ERROR 1040 ", "ERROR 1203 ", "ERROR 1226 "];
    limits.iter().any(|it| error.starts_with(it))
        || error.starts_with("ERROR 2002 ") && error.ends_with("(110)")
}

/// From the best to the worst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ApplicationVerdict {
    Works,
    /// With a sentence for the user.
    Unknown(String),
    /// With what fails, and the error.
    Fails(String),
}

#[must_use]
pub fn judge_login(before: &WorkingLogin, after: &Result<LoginResult, Why>) -> ApplicationVerdict {
    let (user, service) = (
        &before.user,
        before.address.host.split('.').next().unwrap_or_default(),
    );
    let unknown = |why: &dyn std::fmt::Display| {
        ApplicationVerdict::Unknown(format!(
            "Whether {user} can still log in is unknown: {why}."
        ))
    };
    match after {
        Ok(LoginResult::Works { can_write: false }) if before.can_write => {
            ApplicationVerdict::Fails(format!(
                "{user} could no longer write through Service {service}"
            ))
        }
        Ok(LoginResult::Works { .. }) => ApplicationVerdict::Works,
        Ok(LoginResult::Fails(error)) if is_inconclusive(error) => unknown(error),
        Ok(LoginResult::Fails(error)) => ApplicationVerdict::Fails(format!(
            "{user} could no longer work through Service {service} ({error})"
        )),
        Err(why) => unknown(why),
    }
}

impl Operation {
    /// Whether the logins that have worked before are tried again at its end.
    #[must_use]
    pub fn checks_application(&self) -> bool {
        (!self.memo.working_logins.is_empty() || self.has_set_variables()) && !self.is_aborting
    }

    /// Then the probes are tried, too. The kubelet would notice their failure only after the end.
    #[must_use]
    pub fn has_set_variables(&self) -> bool {
        (self.started_steps.iter()).any(|step| matches!(step.action, Action::SetVariables { .. }))
    }

    /// Whether they are also tried before `plan`: the running servers have just got new values, and pods
    /// are about to restart for a change that may not stay.
    #[must_use]
    pub fn checks_application_before(&self, snapshot: &Snapshot, plan: &Plan) -> bool {
        let sets_values = |action: &Action| matches!(action, Action::SetVariables { .. });
        self.checks_application()
            && self
                .started_steps
                .last()
                .is_some_and(|step| sets_values(&step.action))
            && plan.steps.iter().all(|step| !sets_values(&step.action))
            && plan
                .steps
                .iter()
                .any(|step| !step.action.effects(snapshot).is_empty())
    }

    /// How long a login may fail. A Service needs a while to follow new pods or a new primary.
    #[must_use]
    pub fn patience_with_application(&self, snapshot: &Snapshot, settle: Duration) -> Duration {
        let has_moved_clients = self.started_steps.iter().any(|step| {
            matches!(
                step.action,
                Action::RepointServices { .. } | Action::RequestOperatorSwitchover { .. }
            ) || !step.action.effects(snapshot).is_empty()
        });
        if has_moved_clients {
            4 * settle
        } else {
            settle / 4
        }
    }

    /// Whether it has ended in order, but without success. Its summary then says why.
    #[must_use]
    pub fn has_missed_goal(&self, snapshot: &Snapshot) -> bool {
        self.memo.application_fault.is_some() || self.task.has_missed_goal(snapshot)
    }

    /// Puts the failure of the application before `summary`.
    pub(super) fn with_application_fault(
        &self,
        cluster: &str,
        summary: OperationSummary,
    ) -> OperationSummary {
        let Some(fault) = &self.memo.application_fault else {
            return summary;
        };
        let command = self.goal.command_name();
        let failed = OperationSummary::new(format!(
            "The application fails: after the {command}, {fault}. {}",
            summary.message
        ));
        let failed = failed.suggest(Verb::Status, cluster);
        if self.task.traits().has_undo {
            failed.suggest(Verb::Upgrade, &format!("{cluster} --undo"))
        } else {
            failed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_limit_or_a_dropped_packet_proves_nothing() {
        for (error, expected) in [
            (
                "ERROR 1203 (42000): User shop already has more than 'max_user_connections' active connections",
                true,
            ),
            (
                "ERROR 2002 (HY000): Can't connect to server on 'db' (110)",
                true,
            ),
            (
                "ERROR 2002 (HY000): Can't connect to server on 'db' (115)",
                false,
            ),
            (
                "ERROR 1045 (28000): Access denied for user 'shop'@'10.0.0.7'",
                false,
            ),
        ] {
            assert_eq!(is_inconclusive(error), expected, "{error}");
        }
    }
}
