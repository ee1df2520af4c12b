//! The recovery of members that may have different rows: the data of one is kept, and the others
//! take an SST from it.
//!
//! Of separate primary components (MDB203, MDB205), the user chooses that member. In a cluster with
//! a zero UUID (MDB207), the seqnos elect it if all have the same rows; it gets a new state UUID.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Debug;

use jiff::Timestamp;
use sha2::{Digest, Sha256};
use uuid::Uuid;

use diagnose::galera::bootstrap_election::{Election, ElectionCandidate};
use diagnose::galera::stop_record::BootstrapNode;
use diagnose::manifests::helper::GrastateChange;
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::galera::ZERO_UUID;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::grastate::Grastate;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile};

use crate::engine::decision::memo::VolumeReadResults;
use crate::engine::operator_settings::is_operator_recovering;
use crate::operations::galera::chosen_bootstrap_node::{RecoveryRequest, bootstrap_command_line};
use crate::operations::galera::progress::BootstrapChoice;

/// The loss of all that only other members than `kept` have, in a cluster with a zero UUID.
fn loss_token(kept: Ordinal) -> DataLossToken {
    DataLossToken(format!("all-but-{}:zero-uuid", kept.name()))
}

/// The same loss, of separate primary components.
pub(super) fn split_loss_token(kept: Ordinal) -> DataLossToken {
    DataLossToken(format!("all-but-{}:other-clusters", kept.name()))
}

pub(super) fn accepted_loss_of_others(choice: &BootstrapChoice) -> Option<DataLossToken> {
    let accepted = choice.accepted_loss.as_ref()?;
    [loss_token(choice.ordinal), split_loss_token(choice.ordinal)]
        .into_iter()
        .find(|loss| {
            accepted
                .individual_losses()
                .into_iter()
                .any(|part| part == loss.0)
        })
}

pub(super) fn keeps_one_member(request: &RecoveryRequest) -> bool {
    match &request.bootstrap_choice {
        Some(choice) => accepted_loss_of_others(choice).is_some(),
        None => request.are_rows_identical,
    }
}

/// The state UUID that replaces a zero one, if `request` keeps one member.
pub(crate) fn new_state_uuid(
    request: &RecoveryRequest,
    cluster: &impl Debug,
    now: Timestamp,
) -> Option<Uuid> {
    let digest = Sha256::digest(format!("{cluster:?} {now}"));
    let uuid = Uuid::from_slice(&digest[..16]).ok()?;
    keeps_one_member(request).then_some(uuid)
}

/// Erases the positions of the members that share the history of `kept`. After a split brain, equal
/// seqnos stand for different rows.
pub(super) fn require_ssts(
    changes: &mut BTreeMap<Ordinal, GrastateChange>,
    kept: BootstrapNode,
    files: &BTreeMap<Ordinal, DataDirState>,
) {
    for (member, disk) in files.iter().filter(|(member, _)| **member != kept.ordinal) {
        if let Some(before) = disk
            .grastate
            .parsed()
            .filter(|state| state.uuid == kept.state_uuid)
        {
            let after = Grastate {
                uuid: Uuid::nil(),
                seqno: None,
                safe_to_bootstrap: Some(false),
                ..before.clone()
            };
            let (before, after) = (Some(before.clone()), Some(after));
            changes.insert(*member, GrastateChange { before, after });
        }
    }
}

/// Prepares the volumes for an election, as if their zero UUID were `uuid`.
pub(super) fn replace_zero_uuid(volumes: &mut VolumeReadResults, uuid: Uuid) {
    for disk in volumes.data_directories.values_mut() {
        if let StateFile::Parsed(state) = &mut disk.grastate
            && state.uuid.is_nil()
        {
            (state.uuid, state.seqno) = (uuid, None);
        }
    }
    for recovered in volumes.recovered_positions.values_mut() {
        if let Fact::Known(position) = &mut recovered.position
            && position.uuid.is_nil()
        {
            position.uuid = uuid;
        }
    }
}

/// The refusal for a running cluster whose members may have different rows.
pub(super) fn choice_required_refusal(
    request: &RecoveryRequest,
    snapshot: &Snapshot,
    finding: &Finding,
) -> Refusal {
    let name = &snapshot.target.name;
    let is_split = finding.rule != &ZERO_UUID;
    let summary = if is_split {
        finding.summary.clone()
    } else {
        format!("{name} has a zero UUID, and its members are not known to have the same rows")
    };
    let advice = "stop the clients that write, compare the members, and choose one to keep: rows \
                  that only the others have are erased";
    let mut refusal = Refusal::new(finding.rule, summary).with_evidence([advice.to_owned()]);
    if is_operator_recovering(snapshot) {
        let risk = "suspend mariadb-operator first: its recovery would erase the newest rows";
        refusal = refusal
            .with_evidence([risk.to_owned()])
            .suggest(Verb::Suspend, name);
    }
    if !is_split {
        refusal = refusal.suggest(Verb::VerifyData, name);
    }

    // One member of each component, the one with the most write sets first.
    let components = GaleraComponents::from_snapshot(snapshot);
    let seqno = |member: Ordinal| galera_state_of(snapshot, member)?.status.last_committed;
    let sides = components.primary_components().filter(|_| is_split);
    let mut sides: Vec<Ordinal> = sides
        .filter_map(|side| side.ordinals.first().copied())
        .collect();
    sides.sort_by_key(|member| Reverse(seqno(*member)));
    for member in &sides {
        let pod = member.name();
        refusal = refusal
            .with_evidence(seqno(*member).map(|seqno| format!("write sets on {pod}: {seqno}")))
            .suggest_plugin_command(&format!(
                "backup create {name} --from {pod} --to {pod}.sql.gz"
            ));
    }

    let has_zero_uuid = components.has_primary_with_zero_uuid();
    let members = match &request.bootstrap_choice {
        Some(choice) if snapshot.is_desired(choice.ordinal) => vec![choice.ordinal],
        _ if has_zero_uuid => snapshot.desired_ordinals().collect(),
        _ => sides,
    };
    members.into_iter().fold(refusal, |refusal, member| {
        let loss = if has_zero_uuid {
            loss_token
        } else {
            split_loss_token
        };
        refusal.suggest_plugin_command(&bootstrap_command_line(
            &member.name(),
            None,
            &loss(member).0,
        ))
    })
}

/// The commands to choose from if all members have stopped, and a cluster had a zero UUID.
pub(super) fn choices_after_stop(election: &Election, member_count: Option<u32>) -> Vec<String> {
    let candidates = || election.candidates.values();
    let had_zero_uuid = candidates().any(ElectionCandidate::has_zero_uuid_in_data);
    if !candidates()
        .all(|it| it.has_only_zero_uuid() || had_zero_uuid && it.electable_position().is_some())
    {
        return Vec::new();
    }
    election
        .candidates
        .keys()
        .map(|it| command_keeping(*it, member_count))
        .collect()
}

fn command_keeping(member: Ordinal, member_count: Option<u32>) -> String {
    bootstrap_command_line(&member.name(), member_count, &loss_token(member).0)
}
