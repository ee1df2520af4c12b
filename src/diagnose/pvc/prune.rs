//! Which left-over volumes can be deleted: never the best copy, never the only one (safety D5).

mod member_data;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::other_controllers::OtherControllers;
use model::names::Ordinal;
use model::volumes::claims::{PodsByPvc, PvcDetails, StoredData};
use model::volumes::disk::DataDirState;

use crate::galera::stop_record::ClusterStopRecord;
use crate::manager::refusals;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::refusal::loss_token::DataLossToken;
use crate::report::rules::operations as rules;
use crate::report::rules::volumes::DESIRED_MEMBERS_NOT_RUNNING;
use crate::volumes::data_volume::data_claim_template;

use super::removed_replicas::{can_rely_on_record, redundant_leftovers};
pub use member_data::{
    DataOnAllMembers, RemainingMemberProblem, confirm_data_on_all_members, data_on_all_members,
    is_same_history, unhealthy_cluster_refusal,
};

/// The volumes of an ordinal that the StatefulSet no longer has.
#[derive(Clone, Debug, PartialEq)]
pub struct LeftoverVolumes {
    pub ordinal: Ordinal,
    /// The name of the pod that used these volumes.
    pub pod: String,
    /// The PVCs of the ordinal. The data PVC comes first, if it exists.
    pub claims: Vec<PvcDetails>,
    /// The pods that use any of these PVCs.
    pub used_by: Fact<BTreeSet<String>>,
    /// The files of the data directory, read while no server used it.
    pub data_dir_state: Fact<DataDirState>,
    /// Whether `scale` removed the replica when it had no data of its own, and no pod has used the
    /// volumes since.
    pub is_recorded_as_redundant: bool,
    /// The names of the PVCs that are not for the server's files, and are not read.
    pub claims_with_other_files: Vec<String>,
}

/// Why a blank PVC can be deleted in any state of the members.
pub const BLANK_PVC_REASON: &str = "it never had a volume";

impl LeftoverVolumes {
    /// Whether these PVCs never had a volume, and no pod waits for one.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.is_unused() && self.claims.iter().all(|claim| claim.is_blank)
    }

    /// Whether it is certain that no pod uses these volumes. The plugin reads only unused volumes.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.used_by.as_result().is_ok_and(BTreeSet::is_empty)
    }
}

/// Whether a left-over volume is deleted or kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeftoverDecision {
    /// The volume is deleted. `accepted_loss` is the data loss that the user accepted to allow
    /// this, if any.
    Delete {
        reason: String,
        accepted_loss: Option<DataLossToken>,
    },
    /// The volume is kept. If `loss_to_accept` is set, the user can delete the volume by accepting
    /// that data loss. Otherwise it cannot be deleted now.
    Keep {
        reason: String,
        loss_to_accept: Option<DataLossToken>,
    },
}

/// The left-over volumes of the StatefulSet, by ordinal, without PVCs that are already being
/// deleted.
#[must_use]
pub fn find_leftovers(
    snapshot: &Snapshot,
    volumes: &[PvcDetails],
    mounts: &Fact<PodsByPvc>,
) -> Vec<LeftoverVolumes> {
    let set = snapshot.target_workload();
    let data_prefix = data_claim_template(snapshot).map(|template| format!("{template}-"));

    let mut found: BTreeMap<Ordinal, Vec<PvcDetails>> = BTreeMap::new();
    for volume in volumes
        .iter()
        .filter(|volume| volume.deletion_timestamp.is_none())
    {
        if let Some(ordinal) = set
            .ordinal_of_claim(&volume.name)
            .filter(|ordinal| !set.includes_ordinal(*ordinal))
            && set
                .server_claim_names(ordinal)
                .any(|name| name == volume.name)
        {
            found.entry(ordinal).or_default().push(volume.clone());
        }
    }

    let redundant = redundant_leftovers(snapshot);
    let to_leftover = |(ordinal, mut claims): (Ordinal, Vec<PvcDetails>)| {
        claims.sort_by_key(|claim| {
            !data_prefix
                .as_ref()
                .is_some_and(|data_prefix| claim.name.starts_with(data_prefix))
        });

        let member = snapshot.members.get(&ordinal);
        let own_pod = member
            .and_then(|member| member.pod.as_ref())
            .map(|pod| pod.name.clone());
        let used_by = mounts.clone().map(|mounts| {
            let others = claims
                .iter()
                .filter_map(|claim| mounts.get(&claim.name))
                .flatten()
                .cloned();
            others.chain(own_pod).collect()
        });

        LeftoverVolumes {
            ordinal,
            pod: snapshot.pod_name(ordinal),
            claims,
            used_by,
            data_dir_state: Fact::Unknown(Why::NotRequested),
            is_recorded_as_redundant: redundant.contains(&ordinal),
            claims_with_other_files: snapshot.claims_with_other_files(ordinal),
        }
    };
    found.into_iter().map(to_leftover).collect()
}

/// Refuses pruning because of the state of the StatefulSet itself, whatever the servers report.
///
/// # Errors
/// If the settings of mariadb-operator are unknown.
pub fn stateful_set_refusal(snapshot: &Snapshot) -> Result<Option<Refusal>, Why> {
    let set = snapshot.target_workload();
    let name = &set.name;
    if set.deletion_timestamp.is_some() {
        return Ok(Some(Refusal::new(
            &rules::SET_BEING_DELETED,
            format!("the {} {name} is being deleted", set.kind),
        )));
    }

    if set.observed_generation < set.generation {
        let summary = format!("Kubernetes has not processed the last change of {name} yet");
        let because = format!(
            "status.observedGeneration: {} of {}",
            set.observed_generation, set.generation
        );
        return Ok(Some(
            Refusal::new(&DESIRED_MEMBERS_NOT_RUNNING, summary)
                .with_evidence([because])
                .suggest(Verb::PrunePvcs, name),
        ));
    }

    refusals::volume_prune_refusal(snapshot)
}

/// Refuses to prune volumes with data while the cluster is stopped or scaled to 0.
#[must_use]
pub fn no_members_refusal(
    snapshot: &Snapshot,
    stopped: Option<&ClusterStopRecord>,
) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let (summary, evidence, command) = match stopped {
        Some(stopped) => (
            format!("{name} was stopped, so its volumes may have the only copy of its data"),
            format!(
                "record of the stop: {} by {}",
                stopped.stopped_at, stopped.stopped_by
            ),
            "start",
        ),
        None if snapshot.desired_member_count() == 0 => (
            format!(
                "{name} is scaled to 0: no member runs that could have the data of its volumes"
            ),
            "spec.replicas: 0".to_owned(),
            "status",
        ),
        None => return None,
    };

    let refusal = Refusal::new(&DESIRED_MEMBERS_NOT_RUNNING, summary).with_evidence([evidence]);
    Some(refusal.suggest_plugin_command(&format!("{command} {name}")))
}

/// Returns a refusal to prune PVCs if an autoscaler may add members.
#[must_use]
pub fn autoscaler_refusal(name: &str, other_controllers: &OtherControllers) -> Option<Refusal> {
    let scalers = other_controllers.horizontal_autoscalers.known_items();
    let scalers: Vec<_> = scalers.collect();
    let first = scalers.first()?;

    let summary = format!(
        "{} may add members to {name} at any moment, which would use the left-over volumes",
        first.kind_and_name()
    );
    let refusal = Refusal::new(&rules::AUTOSCALED, summary).with_evidence(
        scalers
            .iter()
            .map(|scaler| format!("target of {}: StatefulSet {name}", scaler.kind_and_name())),
    );

    Some(scalers.iter().fold(refusal, |refusal, scaler| {
        refusal.suggest_kubectl(&scaler.pause_arguments())
    }))
}

/// Finds a left-over volume of this Galera cluster whose server was alone in a primary component
/// when it stopped.
///
/// The data on that volume may have diverged from the current members. The same then holds for
/// every other left-over volume, because no file shows which servers were in that component
/// earlier.
#[must_use]
pub fn find_possibly_diverged_leftover<'a>(
    leftovers: &'a [LeftoverVolumes],
    member_data: &DataOnAllMembers,
) -> Option<&'a LeftoverVolumes> {
    let DataOnAllMembers::Galera { state_uuid, .. } = member_data else {
        return None;
    };

    leftovers.iter().find(|leftover| {
        let files = leftover.data_dir_state.known();
        files.is_some_and(|files| {
            files.was_sole_member()
                && files
                    .grastate
                    .parsed()
                    .is_some_and(|state| state.uuid == *state_uuid)
        })
    })
}

/// Decides whether the left-over volumes of one ordinal are deleted. `isolated` is a left-over
/// volume whose server may have diverged from the cluster, if any: see
/// [`find_possibly_diverged_leftover`].
#[must_use]
pub fn decide_leftover(
    leftover: &LeftoverVolumes,
    isolated: Option<&LeftoverVolumes>,
    member_data: &DataOnAllMembers,
    accepted: &[DataLossToken],
) -> LeftoverDecision {
    let decision = decide_by_server_files(leftover, isolated, member_data, accepted);
    let unread: Vec<&PvcDetails> = (leftover.claims.iter())
        .filter(|it| !it.is_blank && leftover.claims_with_other_files.contains(&it.name))
        .collect();
    let (reason, loss) = match decision {
        _ if unread.is_empty() => return decision,
        LeftoverDecision::Keep {
            loss_to_accept: None,
            ..
        } => return decision,
        LeftoverDecision::Keep {
            reason,
            loss_to_accept: loss,
        }
        | LeftoverDecision::Delete {
            reason,
            accepted_loss: loss,
        } => (reason, loss),
    };

    let names: Vec<&str> = unread.iter().map(|claim| claim.name.as_str()).collect();
    let others = unread
        .iter()
        .map(|it| DataLossToken(format!("{}:unknown:{}", it.name, it.uid)));
    let losses: Vec<DataLossToken> = loss.into_iter().chain(others).collect();
    let reason = format!(
        "the files on {} are not the server's, and were not read; of the data: {reason}",
        names.join(", ")
    );
    delete_if_accepted(reason, DataLossToken::join(&losses), accepted)
}

fn decide_by_server_files(
    leftover: &LeftoverVolumes,
    isolated: Option<&LeftoverVolumes>,
    member_data: &DataOnAllMembers,
    accepted: &[DataLossToken],
) -> LeftoverDecision {
    let keep = |reason: String| LeftoverDecision::Keep {
        reason,
        loss_to_accept: None,
    };

    match leftover.used_by.as_result() {
        Err(why) => return keep(format!("it is unknown which pods use it: {why}")),
        Ok(pods) if !pods.is_empty() => {
            let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
            return keep(format!("it is used by {}", pods.join(", ")));
        }
        Ok(_) => {}
    }

    let history = match member_data {
        DataOnAllMembers::Replication { binlog_history } => Some(binlog_history),
        DataOnAllMembers::Galera { .. } | DataOnAllMembers::NotComparable(_) => None,
    };
    let files = leftover.data_dir_state.as_result();
    if leftover.is_recorded_as_redundant
        && files.is_ok_and(|files| can_rely_on_record(&leftover.pod, files, history))
    {
        return LeftoverDecision::Delete {
            reason: "it was a read-only replica when `scale` removed it, and every member has all \
                     that it can have replicated"
                .to_owned(),
            accepted_loss: None,
        };
    }

    let (reason, lost_data) = match (
        leftover
            .data_dir_state
            .as_result()
            .map(|files| (StoredData::from_stopped_server(files), files)),
        member_data,
    ) {
        (Ok((StoredData::Empty, _)), _) => {
            return LeftoverDecision::Delete {
                reason: "it is empty".to_owned(),
                accepted_loss: None,
            };
        }
        (
            Ok((
                StoredData::StoppedAtGaleraPosition {
                    uuid,
                    seqno,
                    was_sole_member,
                },
                _,
            )),
            survivors,
        ) => match compare_galera_position(uuid, seqno, was_sole_member, isolated, survivors) {
            VolumeRedundancy::Redundant(reason) => {
                return LeftoverDecision::Delete {
                    reason,
                    accepted_loss: None,
                };
            }
            VolumeRedundancy::MayBeUnique(reason) => (reason, format!("{uuid}:{seqno}")),
        },
        (
            Ok((StoredData::StoppedAtBinlogPosition(_), files)),
            DataOnAllMembers::Replication { binlog_history },
        ) => match binlog_history.final_log_state(&leftover.pod, files) {
            Err(why) => (
                format!("its transactions are unknown: {why}"),
                loss_id_for_unknown_position(leftover),
            ),
            Ok(state) => {
                let lacking = binlog_history.missing_ranges(&state);
                if lacking.is_empty() {
                    let reason =
                        format!("every member has all transactions of its log, up to {state}");
                    return LeftoverDecision::Delete {
                        reason,
                        accepted_loss: None,
                    };
                }
                let lacking = lacking.into_iter().collect::<Vec<_>>().join("+");
                (
                    format!(
                        "its log has transactions that the primary has not logged or a replica has not reached: {lacking}"
                    ),
                    lacking,
                )
            }
        },
        (
            Ok((logged @ StoredData::StoppedAtBinlogPosition(_), _)),
            DataOnAllMembers::NotComparable(why),
        ) => (
            format!(
                "its log ended with {logged}, and the members have no log to compare it with: {why}"
            ),
            loss_id_for_unknown_position(leftover),
        ),
        (
            Ok((logged @ StoredData::StoppedAtBinlogPosition(_), _)),
            DataOnAllMembers::Galera { .. },
        ) => (
            format!("its log ended with {logged}, and the members have no log to compare it with"),
            loss_id_for_unknown_position(leftover),
        ),
        (Ok((StoredData::Unknown(why), _)), _) => (
            format!("its position is unknown: {why}"),
            loss_id_for_unknown_position(leftover),
        ),
        (Err(why), _) => (
            format!("its files could not be read: {why}"),
            loss_id_for_unknown_position(leftover),
        ),
    };

    let name = leftover
        .claims
        .first()
        .map_or("", |claim| claim.name.as_str());
    delete_if_accepted(
        reason,
        DataLossToken(format!("{name}:{lost_data}")),
        accepted,
    )
}

fn delete_if_accepted(
    reason: String,
    loss: DataLossToken,
    accepted: &[DataLossToken],
) -> LeftoverDecision {
    // One value of the flag may name several volumes, and one volume several GTID ranges.
    if loss.individual_losses().all(|part| {
        accepted
            .iter()
            .flat_map(DataLossToken::individual_losses)
            .any(|accepted| accepted == part)
    }) {
        return LeftoverDecision::Delete {
            reason: format!("its loss was accepted; {reason}"),
            accepted_loss: Some(loss),
        };
    }

    LeftoverDecision::Keep {
        reason,
        loss_to_accept: Some(loss),
    }
}

/// Whether the members have the data of a volume, with the explanation for the user.
enum VolumeRedundancy {
    /// Every member has the data.
    Redundant(String),
    /// The volume may have the only copy of some write sets.
    MayBeUnique(String),
}

/// Determines whether the current members have all the data of a left-over volume whose Galera
/// server stopped at `uuid:seqno`.
fn compare_galera_position(
    uuid: Uuid,
    seqno: u64,
    was_alone: bool,
    isolated: Option<&LeftoverVolumes>,
    member_data: &DataOnAllMembers,
) -> VolumeRedundancy {
    let committed = match member_data {
        DataOnAllMembers::Galera {
            state_uuid,
            last_committed,
        } if uuid == *state_uuid => *last_committed,
        _ => {
            return VolumeRedundancy::MayBeUnique(
                "it has another state UUID than the members: no other server has its data"
                    .to_owned(),
            );
        }
    };

    if seqno > committed {
        return VolumeRedundancy::MayBeUnique(format!(
            "it is ahead of the members, which are at {committed}: no other server has its last write sets"
        ));
    }

    let divergence_note = "the same seqnos may be other rows there";
    match isolated {
        _ if was_alone => VolumeRedundancy::MayBeUnique(format!(
            "its server was alone in a primary component when it ended, and the members continued without it: {divergence_note}"
        )),
        Some(isolated) => VolumeRedundancy::MayBeUnique(format!(
            "the server of {} was alone in a primary component when it ended, and this one may have been with it before: {divergence_note}",
            isolated.pod
        )),
        None => VolumeRedundancy::Redundant(format!(
            "every member has {uuid}:{seqno} and all before it: the members are at {committed} or later"
        )),
    }
}

/// Returns the `--accept-data-loss` id for a volume whose position is unknown. It contains the uid
/// of the PVC, so that it cannot match any other volume.
fn loss_id_for_unknown_position(leftover: &LeftoverVolumes) -> String {
    format!(
        "unknown:{}",
        leftover
            .claims
            .first()
            .map_or("", |claim| claim.uid.as_str())
    )
}
