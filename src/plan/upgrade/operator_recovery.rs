//! Disables the Galera recovery of mariadb-operator while a canary of another series is held. After a
//! total outage, it would open all volumes with the new image.

use diagnose::manager::mariadb_object;
use model::cluster::snapshot::Snapshot;
use model::operator::OperatorControls;

use super::Upgrade;
use crate::decision::action::Action;
use crate::decision::{Note, Step, StepId};

impl Upgrade {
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
