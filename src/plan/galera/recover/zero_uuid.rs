//! The recovery of a cluster that has formed with a zero UUID (MDB207).
//!
//! Its members have counted seqnos together since then, but may have differed before. So the seqnos
//! elect a member only if all have the same rows; otherwise the user chooses one. That member gets a
//! new state UUID, and the others take an SST from it. The user also chooses if a second cluster
//! runs beside it, which mariadb-operator can bootstrap.

#[cfg(test)]
mod tests;

use sha2::{Digest, Sha256};
use uuid::Uuid;

use diagnose::finding::Finding;
use diagnose::galera::bootstrap_election::{Election, ElectionCandidate};
use diagnose::refusal::Refusal;
use diagnose::refusal::loss_token::DataLossToken;
use diagnose::rules::galera::ZERO_UUID;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::names::Ordinal;
use model::volumes::disk::StateFile;

use crate::decision::memo::VolumeReadResults;
use crate::galera::chosen_bootstrap_node::{RecoveryRequest, bootstrap_command_line};
use crate::operator_settings::is_operator_recovering;

pub(super) const STOP_NOTE: &str = "The cluster has a zero UUID. Clients cannot connect until one \
    member is bootstrapped with a valid one; the others then take an SST from it. The command asks \
    again before that. Once the members have stopped, an abort may leave them down.";

/// The loss of all that only other members than `kept` have.
pub(super) fn loss_token(kept: Ordinal) -> DataLossToken {
    DataLossToken(format!("all-but-{}:zero-uuid", kept.name()))
}

/// The state UUID that replaces a zero one, if `request` allows that.
pub(super) fn new_state_uuid(request: &RecoveryRequest, snapshot: &Snapshot) -> Option<Uuid> {
    let is_allowed = match &request.bootstrap_choice {
        Some(choice) => {
            let mut accepted = choice
                .accepted_loss
                .iter()
                .flat_map(DataLossToken::individual_losses);
            accepted.any(|it| it == loss_token(choice.ordinal).0)
        }
        None => request.are_rows_identical,
    };
    let digest = Sha256::digest(format!("{:?} {}", snapshot.target, snapshot.taken_at));
    Uuid::from_slice(&digest[..16]).ok().filter(|_| is_allowed)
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
            .suggest_plugin_command(&format!("suspend {name}"));
    }
    if is_split {
        let components = GaleraComponents::from_snapshot(snapshot);
        for member in components
            .primary_components()
            .filter_map(|it| it.ordinals.first())
        {
            let pod = member.name();
            refusal = refusal.suggest_plugin_command(&format!(
                "backup create {name} --from {pod} --to {pod}.sql.gz"
            ));
        }
    } else {
        refusal = refusal.suggest_plugin_command(&format!("verify-data {name}"));
    }
    let choice = request.bootstrap_choice.as_ref();
    let members = snapshot
        .desired_ordinals()
        .filter(|it| choice.is_none_or(|choice| choice.ordinal == *it));
    members.fold(refusal, |refusal, member| {
        refusal.suggest_plugin_command(&command_keeping(member, None))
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
