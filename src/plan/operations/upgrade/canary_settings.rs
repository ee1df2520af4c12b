//! The settings of a Galera cluster that change while a canary of another series is held.
//!
//! The members prefer the held-back ones as donors, because the older series cannot copy the newer
//! one. And the recovery of mariadb-operator is off: it would open all volumes with the new image.

use std::collections::BTreeSet;

use diagnose::manager::mariadb_object;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::OperatorControls;

use super::Upgrade;
use crate::engine::decision::action::Action;
use crate::engine::decision::{Note, Step, StepId};

impl Upgrade {
    /// The step that brings the preferred donors in line with `partition`.
    pub(super) fn donors_step(&self, snapshot: &Snapshot, partition: u32) -> Option<Step> {
        let mut donors = BTreeSet::<Ordinal>::new();
        if self.is_galera() && self.changes_series() && partition > 1 {
            let members = snapshot.target_workload().desired_ordinals();
            donors.extend(members.take(partition as usize));
        }
        if donors == self.preferred_donors {
            return None;
        }
        if donors.is_empty() {
            let description = "remove wsrep_sst_donor from the option files again";
            let action = Action::PreferDonors { donors };
            return Some(Step::new(StepId::EndDonorPreference, description, action));
        }
        let description = (
            format!("prefer {} as donors", snapshot.pod_list(&donors)),
            " (wsrep_sst_donor in their option file), so that they do not copy a canary",
        );
        let action = Action::PreferDonors { donors };
        Some(Step::new(StepId::PreferDonors, description, action))
    }

    pub(super) fn disable_operator_recovery_step(&self, snapshot: &Snapshot) -> Option<Step> {
        let object = mariadb_object(snapshot)?;
        (object.recovers_galera() && self.to.partition > 0 && self.changes_series()).then(|| {
            let description = (
                "disable the Galera recovery of mariadb-operator",
                ", which would upgrade all members",
            );
            let action = set_recovery(OperatorControls::from_mariadb_object(object), false);
            Step::new(StepId::DisableOperatorRecovery, description, action)
        })
    }

    pub(super) fn enable_operator_recovery_step(&self, snapshot: &Snapshot) -> Option<Step> {
        let object = mariadb_object(snapshot)?;
        (self.has_disabled_operator_recovery && !object.recovers_galera()).then(|| {
            let description = "enable the Galera recovery of mariadb-operator again";
            let action = set_recovery(OperatorControls::from_mariadb_object(object), true);
            Step::new(StepId::EnableOperatorRecovery, description, action)
        })
    }

    pub(super) fn operator_recovery_note(&self, snapshot: &Snapshot) -> Option<Note> {
        self.disable_operator_recovery_step(snapshot)?;
        Some(Note::warning(format!(
            "Until the upgrade is finished or undone, mariadb-operator does not recover a total \
             outage: run `kubectl mariadb galera recover {}` then.",
            snapshot.target.name
        )))
    }
}

fn set_recovery(from: OperatorControls, is_enabled: bool) -> Action {
    let to = OperatorControls {
        recovery_enabled: Some(is_enabled),
        ..from.clone()
    };
    Action::SetOperatorSettings { from, to }
}
