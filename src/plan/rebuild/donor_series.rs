//! Keeps a Galera member from taking its SST from a newer series. Galera chooses any Synced member as
//! the donor, so the newer ones are desynced until it has chosen.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use diagnose::finding::NextCommand;
use diagnose::refusal::Refusal;
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::settings::VariableValue;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::volumes::disk::TransferSide;

use super::donor::DonorComponent;
use crate::decision::action::Action;
use crate::decision::{Step, StepId};
use crate::guards::newer_donor_refusal;
use crate::held_rollout::continue_rollout_step;

const DESYNC: &str = "wsrep_desync";

/// The members with data of a newer series than the rebuilt one runs, as the journal stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NewerDonors {
    /// Whether no other donor exists, so that the rebuilt member has to get their revision.
    pub are_only_donors: bool,
    to_desync: BTreeSet<Ordinal>,
    /// Those for which the step has begun, and was not taken back.
    desynced: BTreeSet<Ordinal>,
}

impl NewerDonors {
    /// # Errors
    /// All donors are newer, and no held rollout can give `member` their series.
    pub(super) fn find(
        snapshot: &Snapshot,
        member: Ordinal,
        source: &DonorComponent,
    ) -> Result<Self, Refusal> {
        let image = snapshot.revision_of(member).image;
        let refusal_of = |donor: &Ordinal| newer_donor_refusal(snapshot, *donor, member, &image);
        let (newer, fitting): (BTreeSet<Ordinal>, BTreeSet<Ordinal>) =
            (source.possible_donors.iter()).partition(|donor| refusal_of(donor).is_some());
        if !fitting.is_empty() {
            return Ok(Self {
                to_desync: newer,
                ..Self::default()
            });
        }
        let start = snapshot.workload_of(member).start_ordinal;
        match newer.iter().find_map(refusal_of) {
            Some(refusal) if continue_rollout_step(snapshot, member, start).is_none() => Err(refusal),
            _ => Ok(Self {
                are_only_donors: true,
                ..Self::default()
            }),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn is_any_desynced(&self) -> bool {
        !self.desynced.is_empty()
    }

    pub(super) fn exclude_from(&self, source: &mut DonorComponent) {
        (source.possible_donors).retain(|donor| !self.to_desync.contains(donor));
    }

    pub(super) fn has_older_donor_begun(&self, snapshot: &Snapshot, joiner: Ordinal) -> bool {
        let is_sending = |member: &Ordinal| {
            let script = member_datadir_state(snapshot, *member).and_then(|files| files.sst_process.as_ref());
            script.is_some_and(|script| script.side == TransferSide::Donor)
        };
        let mut others = snapshot.members.keys().filter(|member| **member != joiner);
        others.any(is_sending)
    }

    pub(super) fn desync_steps(&self, joiner: Ordinal) -> impl Iterator<Item = Step> {
        self.to_desync.iter().map(move |member| {
            let description = (
                format!("keep {} from being the donor", member.name()),
                format!(", by {DESYNC}: {} must not get data of a newer series", joiner.name()),
            );
            Step {
                undo_action: Some(set_desync(*member, "OFF")),
                ..Step::new(StepId::Desync(*member), description, set_desync(*member, "ON"))
            }
        })
    }

    pub(super) fn resync_steps(&self) -> impl Iterator<Item = Step> {
        self.desynced.iter().map(|member| {
            let description = format!("switch {DESYNC} off on {}", member.name());
            Step::new(StepId::Resync(*member), description, set_desync(*member, "OFF")).into_unconfirmed()
        })
    }

    pub(crate) fn resync_commands(&self, cluster: &str) -> impl Iterator<Item = NextCommand> {
        let sql = format!("SET GLOBAL {DESYNC} = OFF");
        (self.desynced.iter()).map(move |member| NextCommand::sql_write(cluster, &member.name(), &sql))
    }

    pub(super) fn record_step_start(&mut self, step: &Step) {
        if let StepId::Desync(member) = step.id {
            self.desynced.insert(member);
        }
    }

    pub(super) fn record_result(&mut self, action: &Action) {
        self.to_desync.retain(|member| *action != set_desync(*member, "ON"));
        self.desynced.retain(|member| *action != set_desync(*member, "OFF"));
    }
}

fn set_desync(ordinal: Ordinal, value: &str) -> Action {
    let values = vec![VariableValue {
        name: DESYNC.to_owned(),
        value: Some(value.to_owned()),
        is_number: false,
    }];
    Action::SetVariables { ordinal, values }
}
