//! A stopped cluster whose data does not know the passwords of its pods, as after a new install on
//! old volumes. No member could be queried or pass its probes, so the volumes get them first.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::BOOTSTRAP_ENDED;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::{Decision, Step, StepId};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumePasswords {
    pub are_needed: bool,
    treated: BTreeSet<Ordinal>,
    /// Why volumes did not get them.
    failures: Vec<String>,
}

impl VolumePasswords {
    pub const fn is_unused(&self) -> bool {
        !self.are_needed
    }

    /// The steps for the members that keep their data. An SST brings the passwords to the others.
    pub fn steps(&self, members: &BTreeSet<Ordinal>) -> Vec<Step> {
        let step = |member: &Ordinal| {
            let description = (
                format!(
                    "add the passwords that the pods declare to the data of {}",
                    member.name()
                ),
                ", in a helper pod without network; the old ones stay valid",
            );
            let action = Action::Maintain {
                ordinal: *member,
                node: None,
                work: Box::new(Maintenance::AddPasswordsOfPods),
            };
            Step::new(StepId::SetPasswordsOf(*member), description, action)
        };
        members
            .difference(&self.treated)
            .filter(|_| self.are_needed)
            .map(step)
            .collect()
    }

    /// Decides what to do if the server in the bootstrap pod of `member` rejects its password. The
    /// plugin may have another way in, so the pod's probe counts too.
    pub(crate) fn decide_if_denied(
        &self,
        snapshot: &Snapshot,
        member: Ordinal,
    ) -> Option<Decision> {
        let server = snapshot.members.get(&member)?.server.as_result();
        let is_treated = self.treated.contains(&member);
        let denial = (snapshot.probe_tests.get(&member)).and_then(|test| test.denial.as_ref());
        let is_probe_denied =
            denial.is_some_and(|login| login.user == "root" && login.has_password);
        // No new password helps a probe that has one of its own.
        let may_help_probe = is_probe_denied && !is_treated;
        if !server.is_err_and(Why::is_wrong_password) && !may_help_probe {
            return None;
        }

        let pod = bootstrap_pod_name(member);
        if is_treated {
            let summary = format!("the server in {pod} still rejects the password of root");
            let refusal = Refusal::new(&BOOTSTRAP_ENDED, summary)
                .with_evidence(self.failures.iter().cloned())
                .with_evidence(["correct the Secret or --password-from, then continue".to_owned()]);
            return Some(Decision::Refuse(
                refusal.suggest(Verb::Resume, &snapshot.target.name),
            ));
        }

        let step = Step::new(
            StepId::EndDeniedBootstrapPod(member),
            format!("shut {pod} down: its data has another root password than its pod"),
            Action::DeleteBootstrapPod { ordinal: member },
        );
        Some(Decision::Done.with_steps_appended([step.into_unconfirmed()]))
    }

    pub const fn record_step_start(&mut self, step: &Step) {
        self.are_needed |= matches!(step.id, StepId::EndDeniedBootstrapPod(_));
    }

    pub fn record_result(&mut self, action: &Action, results: &ActionResults) {
        if let Action::Maintain { ordinal, .. } = action {
            self.treated.insert(*ordinal);
            let failure = results.diagnosis.iter();
            self.failures.extend(
                failure.map(|it| format!("the helper pod of {} {}", ordinal.name(), it.cause)),
            );
        }
    }

    /// The Secret may have been corrected since.
    pub(crate) fn forget_attempts(&mut self) {
        self.treated.clear();
        self.failures.clear();
    }

    pub(crate) fn final_remark(&self, name: &str) -> Option<String> {
        self.are_needed.then(|| {
            format!("The servers accept the passwords of their pods, and the old ones until `kubectl mariadb password rotate {name} --finish`.")
        })
    }
}
