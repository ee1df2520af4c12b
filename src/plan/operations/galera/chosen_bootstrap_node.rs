//! `galera bootstrap`: the user chooses the bootstrap node. The state files still show what this
//! choice loses, and which data cannot be used.

use super::progress::BootstrapChoice;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use diagnose::galera::bootstrap_election::{
    BootstrapDataLoss, BootstrapEligibility, Disqualification, Election, ElectionCandidate,
    elect_bootstrap_node,
};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

use diagnose::galera::stop_record::BootstrapNode;

/// The user's options for a recovery.
#[derive(Clone, Debug, Default)]
pub struct RecoveryRequest {
    /// The bootstrap node that the user has chosen. `None`: a node is elected.
    pub bootstrap_choice: Option<BootstrapChoice>,
    /// The number of members to start, as the user gave it for a StatefulSet that is scaled to 0.
    pub member_count_from_user: Option<u32>,
    /// Whether the recovery pauses before clients can reach the cluster (`--hold-traffic`).
    pub holds_traffic: bool,
    /// Whether the recovery is part of a `password reset`.
    pub adds_passwords: bool,
    /// Whether this command has compared the rows of all members, and found no difference.
    pub are_rows_identical: bool,
}

impl RecoveryRequest {
    pub(crate) fn command_flags(&self) -> String {
        let hold_flag = if self.holds_traffic {
            " --hold-traffic"
        } else {
            ""
        };
        let replicas_flag = self
            .member_count_from_user
            .map_or_else(String::new, |requested_members| {
                format!(" --replicas {requested_members}")
            });
        format!("{hold_flag}{replicas_flag}")
    }

    /// The command line for this request, including the accepted loss.
    pub fn command_line(&self, set_name: &str) -> String {
        let command = match &self.bootstrap_choice {
            Some(choice) => format!("galera bootstrap {}", choice.ordinal.name()),
            None => format!("galera recover {set_name}"),
        };
        let accepted_loss = self
            .bootstrap_choice
            .as_ref()
            .and_then(|choice| choice.accepted_loss.as_ref());
        let loss_flag = accepted_loss.map_or_else(String::new, |loss| {
            format!(" --accept-data-loss={}", loss.0)
        });

        format!("{command}{}{loss_flag}", self.command_flags())
    }
}

/// Validates the member that the user chose to bootstrap. Returns it as the bootstrap node together
/// with the data loss that this causes, or refuses. `other_losses` lists the data that members
/// would lose whatever their seqno, or outside the StatefulSet, each with a description.
pub(crate) fn validate_bootstrap_choice(
    snapshot: &Snapshot,
    choice: &BootstrapChoice,
    requested_members: Option<u32>,
    election: &Election,
    other_losses: &[(DataLossToken, String)],
) -> Result<(BootstrapNode, Option<DataLossToken>), Refusal> {
    let ordinal = choice.ordinal;
    let pod = snapshot.pod_name(ordinal);
    let Some(candidate) = election.candidates.get(&ordinal) else {
        let summary = format!("{pod} has no data directory that could be bootstrapped");
        return Err(Refusal::new(&rules::UNUSABLE_DIRECTORY, summary)
            .suggest(Verb::Grastate, &snapshot.target.name));
    };

    let refuse_unusable = || {
        unusable_data_refusal(snapshot, &pod, candidate).suggest(Verb::Abort, &snapshot.target.name)
    };
    if candidate.eligibility != BootstrapEligibility::Eligible {
        return Err(refuse_unusable());
    }

    // Checked before positions are recovered: that writes, and a data directory that cannot be read
    // now may become readable (safety A2, A4).
    if !accepts_loss_of_unreadable_data(snapshot, choice, election) {
        return Err(data_loss_refusal(
            snapshot,
            &pod,
            requested_members,
            election,
            &[BootstrapDataLoss::Unknown {
                members: election.unread_members().into_keys().collect(),
            }],
            &[],
        ));
    }

    let Some(position) = candidate.electable_position() else {
        return Err(refuse_unusable());
    };
    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: position.uuid,
    };
    if candidate.data_lost_if_elected.is_empty() && other_losses.is_empty() {
        return Ok((bootstrap_node, None));
    }

    let loss = combined_loss_token(
        snapshot,
        election,
        &candidate.data_lost_if_elected,
        other_losses,
    );
    if choice
        .accepted_loss
        .as_ref()
        .is_some_and(|accepted| accepted.is_same_loss(&loss))
    {
        return Ok((bootstrap_node, Some(loss)));
    }

    Err(data_loss_refusal(
        snapshot,
        &pod,
        requested_members,
        election,
        &candidate.data_lost_if_elected,
        other_losses,
    ))
}

fn combined_loss_token(
    snapshot: &Snapshot,
    election: &Election,
    losses: &[BootstrapDataLoss],
    other_losses: &[(DataLossToken, String)],
) -> DataLossToken {
    let members_loss = (!losses.is_empty()).then(|| loss_token_for(snapshot, election, losses));
    DataLossToken::join(
        members_loss
            .iter()
            .chain(other_losses.iter().map(|(loss, _)| loss)),
    )
}

pub(crate) fn data_loss_refusal(
    snapshot: &Snapshot,
    pod: &str,
    requested_members: Option<u32>,
    election: &Election,
    losses: &[BootstrapDataLoss],
    other_losses: &[(DataLossToken, String)],
) -> Refusal {
    let summary = if election.unread_members().is_empty() {
        format!("a bootstrap of {pod} erases data that only other members have")
    } else {
        format!(
            "a bootstrap of {pod} erases data that only other members have, and data that could not be read"
        )
    };

    Refusal::new(&rules::WOULD_LOSE_DATA, summary)
        .with_evidence(
            losses
                .iter()
                .flat_map(|lost| describe_loss(snapshot, election, lost))
                .chain(
                    other_losses
                        .iter()
                        .map(|(_, description)| description.clone()),
                )
                .collect::<Vec<_>>(),
        )
        .suggest(Verb::Abort, &snapshot.target.name)
        .suggest_plugin_command(&bootstrap_command_line(
            pod,
            requested_members,
            &combined_loss_token(snapshot, election, losses, other_losses).0,
        ))
}

pub(super) fn bootstrap_command_line(
    pod: &str,
    requested_members: Option<u32>,
    loss_token: &str,
) -> String {
    let replicas_flag =
        requested_members.map_or_else(String::new, |count| format!(" --replicas {count}"));
    let command = format!("galera bootstrap {pod}{replicas_flag}");
    if loss_token.is_empty() {
        command
    } else {
        format!("{command} --accept-data-loss={loss_token}")
    }
}

/// Whether the user has passed an `--accept-data-loss` value for each data directory that could not
/// be read.
pub(crate) fn accepts_loss_of_unreadable_data(
    snapshot: &Snapshot,
    choice: &BootstrapChoice,
    election: &Election,
) -> bool {
    let accepted: Vec<&str> = choice
        .accepted_loss
        .iter()
        .flat_map(DataLossToken::individual_losses)
        .collect();
    let is_choice_usable = election
        .candidates
        .get(&choice.ordinal)
        .is_some_and(|candidate| candidate.eligibility == BootstrapEligibility::Eligible);

    is_choice_usable
        && election.unread_members().keys().all(|ordinal| {
            accepted.contains(&loss_token_for_unreadable_data(snapshot, *ordinal).as_str())
        })
}

/// The `galera bootstrap` commands for the most advanced member of each history.
pub(crate) fn commands_keeping_each_history(
    snapshot: &Snapshot,
    requested_members: Option<u32>,
    election: &Election,
) -> Vec<String> {
    let mut candidates = Vec::from_iter(election.candidates.iter().filter_map(|(member, it)| {
        Some((it.electable_position()?, member, &it.data_lost_if_elected))
    }));
    candidates.sort_by_key(|(position, _, losses)| {
        (position.uuid, Reverse(position.seqno), losses.len())
    });
    candidates.dedup_by_key(|it| it.0.uuid);
    candidates
        .iter()
        .filter(|(.., losses)| candidates.len() == 1 || !losses.is_empty())
        .map(|(_, member, losses)| {
            bootstrap_command_line(
                &snapshot.pod_name(**member),
                requested_members,
                &loss_token_for(snapshot, election, losses).0,
            )
        })
        .collect()
}

/// The `galera bootstrap` command to suggest when unreadable data prevents an election. The command
/// names the best readable member and accepts the loss of the unreadable data.
pub(crate) fn command_accepting_unreadable_data_loss(
    snapshot: &Snapshot,
    requested_members: Option<u32>,
    election: &Election,
) -> Option<String> {
    let lost = BootstrapDataLoss::Unknown {
        members: election.unread_members().into_keys().collect(),
    };
    let usable_candidates = election
        .candidates
        .iter()
        .filter(|(_, candidate)| candidate.eligibility == BootstrapEligibility::Eligible);
    let (ordinal, _) = usable_candidates.max_by_key(|(ordinal, candidate)| {
        (
            candidate.known_position().map(|at| at.seqno),
            Reverse(**ordinal),
        )
    })?;

    let loss_token = loss_token_for(snapshot, election, &[lost]).0;
    (!loss_token.is_empty()).then(|| {
        bootstrap_command_line(&snapshot.pod_name(*ordinal), requested_members, &loss_token)
    })
}

/// The `--accept-data-loss` value for a member's unreadable data. The value contains the volume's
/// name, so that it cannot apply to any other volume.
fn loss_token_for_unreadable_data(snapshot: &Snapshot, ordinal: Ordinal) -> String {
    let set = snapshot.workload_of(ordinal);
    let is_data_pvc = |claim: &String| {
        set.pod_layout
            .mounts
            .first()
            .is_some_and(|mount| claim.starts_with(&format!("{}-", mount.volume)))
    };
    let name = set
        .claim_names(ordinal)
        .find(is_data_pvc)
        .or_else(|| set.claim_names(ordinal).next());

    let claim = snapshot
        .known_claims()
        .find(|claim| Some(&claim.name) == name.as_ref());
    let volume = claim
        .and_then(|claim| claim.volume_name.as_deref())
        .unwrap_or("no-volume");

    format!("{}:unread:{volume}", snapshot.pod_name(ordinal))
}

/// Refuses early if the member that the user chose to bootstrap is not in the StatefulSet, or its
/// data is already known to be unusable.
pub(crate) fn refuse_unusable_chosen_member(
    snapshot: &Snapshot,
    choice: &BootstrapChoice,
) -> Option<Refusal> {
    let pod = snapshot.pod_name(choice.ordinal);
    if !snapshot
        .ordinal_range()
        .ordinals()
        .any(|ordinal| ordinal == choice.ordinal)
    {
        return Some(
            pod_not_in_stateful_set_refusal(snapshot, &pod)
                .suggest(Verb::Status, &snapshot.target.name),
        );
    }

    let election = elect_bootstrap_node(snapshot, &BTreeMap::new());
    let candidate = election
        .candidates
        .get(&choice.ordinal)
        .filter(|candidate| {
            matches!(candidate.eligibility, BootstrapEligibility::Disqualified(_))
        })?;
    Some(unusable_data_refusal(snapshot, &pod, candidate))
}

pub(crate) fn pod_not_in_stateful_set_refusal(snapshot: &Snapshot, pod: &str) -> Refusal {
    Refusal::new(
        &rules::UNUSABLE_DIRECTORY,
        format!("{pod} is not one of the pods of {}", snapshot.target.name),
    )
}

/// The refusal to bootstrap from an incomplete data directory. `--accept-data-loss` cannot override
/// this refusal, because the directory may not hold a usable database at all (safety A3).
fn unusable_data_refusal(snapshot: &Snapshot, pod: &str, candidate: &ElectionCandidate) -> Refusal {
    let evidence: Vec<String> = match &candidate.eligibility {
        BootstrapEligibility::Eligible => vec!["its position is unknown".to_owned()],
        BootstrapEligibility::FilesUnreadable(why) => vec![format!("files: {why}")],
        BootstrapEligibility::Disqualified(defects) => {
            defects.iter().map(describe_data_defect).collect()
        }
    };

    let name = &snapshot.target.name;
    Refusal::new(
        &rules::UNUSABLE_DIRECTORY,
        format!("the data of {pod} cannot be used to bootstrap the cluster"),
    )
    .with_evidence(evidence)
    .suggest(Verb::Grastate, name)
}

fn describe_data_defect(bar: &Disqualification) -> String {
    match bar {
        Disqualification::InterruptedTransfer(marks) => format!(
            "an interrupted SST left its data incomplete: {}",
            marks.join(", ")
        ),
        Disqualification::EmptyGrastate => {
            "its first SST was never completed: grastate.dat has 0 bytes".to_owned()
        }
        Disqualification::ZeroUuid => {
            "grastate.dat: zero UUID, so the data must not be trusted".to_owned()
        }
        Disqualification::NoGrastate => "grastate.dat: missing".to_owned(),
        Disqualification::DamagedGrastate(problem) => format!("grastate.dat: {problem}"),
        Disqualification::NoDatabase => "no database".to_owned(),
        Disqualification::WithoutGalera => "its server runs without Galera".to_owned(),
    }
}

/// The `--accept-data-loss` value that accepts exactly these losses. The value contains positions
/// or volume names, so that it cannot apply to any other loss.
fn loss_token_for(
    snapshot: &Snapshot,
    election: &Election,
    losses: &[BootstrapDataLoss],
) -> DataLossToken {
    let tokens_of = |lost: &BootstrapDataLoss| match lost {
        BootstrapDataLoss::WriteSets {
            members,
            first_seqno,
            last_seqno,
        } => {
            vec![format!(
                "{}:{first_seqno}-{last_seqno}",
                join_pod_names(snapshot, members)
            )]
        }
        BootstrapDataLoss::OtherStateUuid { uuid, members } => {
            vec![format!("{}:{uuid}", join_pod_names(snapshot, members))]
        }
        BootstrapDataLoss::Unknown { members } => {
            let (unreadable, readable) = split_by_readability(election, members);
            let readable_token = (!readable.is_empty())
                .then(|| format!("{}:unknown", join_pod_names(snapshot, &readable)));
            readable_token
                .into_iter()
                .chain(
                    unreadable
                        .keys()
                        .map(|ordinal| loss_token_for_unreadable_data(snapshot, *ordinal)),
                )
                .collect()
        }
    };
    DataLossToken(
        losses
            .iter()
            .flat_map(tokens_of)
            .collect::<Vec<_>>()
            .join("+"),
    )
}

fn describe_loss(
    snapshot: &Snapshot,
    election: &Election,
    lost: &BootstrapDataLoss,
) -> Vec<String> {
    match lost {
        BootstrapDataLoss::WriteSets {
            members,
            first_seqno,
            last_seqno,
        } => vec![format!(
            "lost: write sets {first_seqno} to {last_seqno}, only on {}",
            join_pod_names(snapshot, members)
        )],
        BootstrapDataLoss::OtherStateUuid { uuid, members } => vec![format!(
            "lost: all data with state UUID {uuid}, on {}",
            join_pod_names(snapshot, members)
        )],
        BootstrapDataLoss::Unknown { members } => {
            let (unreadable, readable) = split_by_readability(election, members);
            let describe =
                |of: &str| format!("lost: data that only {of} may have; the position is unknown");
            let readable_line =
                (!readable.is_empty()).then(|| describe(&join_pod_names(snapshot, &readable)));
            let unreadable = unreadable.into_iter().map(|(ordinal, why)| {
                let pod = snapshot.pod_name(ordinal);
                format!("lost: data that only {pod} may have; its files could not be read: {why}")
            });
            readable_line.into_iter().chain(unreadable).collect()
        }
    }
}

/// Splits `ordinals` into two groups: first the members whose files could not be read, each with
/// the reason, and then the readable members.
fn split_by_readability(
    election: &Election,
    ordinals: &BTreeSet<Ordinal>,
) -> (BTreeMap<Ordinal, Why>, BTreeSet<Ordinal>) {
    let unread = election.unread_members();
    let readable = ordinals
        .iter()
        .copied()
        .filter(|ordinal| !unread.contains_key(ordinal))
        .collect();

    (
        unread
            .into_iter()
            .filter(|(ordinal, _)| ordinals.contains(ordinal))
            .collect(),
        readable,
    )
}

fn join_pod_names<'a>(
    snapshot: &Snapshot,
    ordinals: impl IntoIterator<Item = &'a Ordinal>,
) -> String {
    ordinals
        .into_iter()
        .map(|ordinal| snapshot.pod_name(*ordinal))
        .collect::<Vec<_>>()
        .join(",")
}
