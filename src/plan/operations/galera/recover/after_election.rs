//! The steps of a recovery once the bootstrap node is elected, or chosen by the user.

use diagnose::galera::bootstrap_election::{
    BootstrapDataLoss, BootstrapEligibility, Election, ElectionCandidate, ElectionOutcome,
};
use diagnose::galera::stop_record::BootstrapNode;
use diagnose::manager::has_operator;
use diagnose::recover::possibly_diverged_members;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::bootstrap_switch::OPERATOR_BOOTSTRAP_FILE;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, Plan, Step, StepId};
use crate::operations::galera::bootstrap_sequence::{bootstrap_sequence_steps, cleanup_steps};
use crate::operations::galera::chosen_bootstrap_node::{
    data_loss_refusal, validate_bootstrap_choice,
};
use crate::operations::galera::outside_members::ExternalMembersComparison;
use crate::operations::galera::progress::{BootstrapChoice, BootstrapProgress};
use crate::operations::galera::scaled_to_zero::member_without_pvc_note;
use crate::operations::galera::trial_start;

use super::compare_with_external_members;
use super::refusals::election_impossible_refusal;
use super::{planned_grastate_changes, run_election};

/// Plans all steps of a recovery in which the user has chosen the bootstrap node.
pub(super) fn plan_bootstrap_of_chosen_member(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    choice: &BootstrapChoice,
    current_range: OrdinalRange,
) -> Decision {
    let mut election = run_election(snapshot, memo);
    let outside =
        compare_with_external_members(snapshot, memo, progress, choice.ordinal, &election);
    if let Some(refusal) = outside
        .as_ref()
        .and_then(ExternalMembersComparison::refuse_second_primary_component)
    {
        return Decision::Refuse(refusal);
    }

    let mut other_losses = outside
        .as_ref()
        .map(ExternalMembersComparison::loss_tokens_and_descriptions)
        .unwrap_or_default();

    let had_zero_uuid = memo.new_state_uuid.is_some_and(|uuid| {
        let mut candidates = election.candidates.values();
        candidates.any(|it| it.state_uuids.contains(&uuid))
    });
    let loss_of_others = super::keep_one::accepted_loss_of_others(choice)
        .filter(|loss| had_zero_uuid || *loss == super::keep_one::split_loss_token(choice.ordinal));
    if let Some(chosen) = election.candidates.get_mut(&choice.ordinal)
        && let Some(loss) = loss_of_others
    {
        // The accepted loss includes later write sets, and those of a second cluster.
        chosen
            .data_lost_if_elected
            .retain(|it| matches!(it, BootstrapDataLoss::Unknown { .. }));
        let description = "lost: all that only the other members have".to_owned();
        other_losses.push((loss, description));
    } else {
        other_losses.extend(losses_of_isolated_members(
            snapshot,
            memo,
            choice.ordinal,
            &election,
        ));
    }
    let members = progress.recovery.member_count_from_user;
    let (bootstrap_node, loss) =
        match validate_bootstrap_choice(snapshot, choice, members, &election, &other_losses) {
            Ok(chosen) => chosen,
            Err(refusal) => return Decision::Refuse(refusal),
        };

    let positions = describe_positions(snapshot, choice.ordinal, &election);
    let mut notes = vec![Note::data(format!("{positions}."))];
    notes.extend(outside.iter().flat_map(ExternalMembersComparison::notes));
    notes.extend(bootstrap_notes(snapshot, memo, progress));
    let description = format!("use {} as the bootstrap node", choice.ordinal.name());
    let mut steps = vec![record_election_step(bootstrap_node, description)];
    steps.extend(steps_after_election(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
        &election,
    ));
    Decision::Proceed(Plan {
        steps,
        possible_data_losses: loss.into_iter().collect(),
        notes,
        ..Plan::default()
    })
}

/// Elects the bootstrap node and plans all remaining steps of the recovery.
pub(super) fn plan_bootstrap_of_elected_member(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    current_range: OrdinalRange,
) -> Result<Decision, Why> {
    let election = run_election(snapshot, memo);
    let ordinal = match &election.outcome {
        ElectionOutcome::Elected { ordinal, .. } => *ordinal,
        ElectionOutcome::Refused(reasons) => {
            return Ok(Decision::Refuse(election_impossible_refusal(
                snapshot,
                &progress.recovery,
                &election,
                reasons,
            )));
        }
        ElectionOutcome::NotNeeded { .. } => {
            return Err(Why::Failed(
                "a stopped cluster has a primary component".to_owned(),
            ));
        }
    };

    let position = election.candidates[&ordinal].electable_position();
    let Some((position, outside)) = position.zip(compare_with_external_members(
        snapshot, memo, progress, ordinal, &election,
    )) else {
        return Err(Why::Failed("the elected member has no position".to_owned()));
    };
    if let Some(refusal) = outside.refuse_any_conflict() {
        return Ok(Decision::Refuse(refusal));
    }

    let isolated_losses = losses_of_isolated_members(snapshot, memo, ordinal, &election);
    if !isolated_losses.is_empty() {
        return Ok(Decision::Refuse(data_loss_refusal(
            snapshot,
            &snapshot.pod_name(ordinal),
            progress.recovery.member_count_from_user,
            &election,
            &election.candidates[&ordinal].data_lost_if_elected,
            &isolated_losses,
        )));
    }

    // The evidence is shown before anything is started (safety A10).
    let summary = format!("use {} as the bootstrap node", snapshot.pod_name(ordinal));
    let mut evidence = describe_positions(snapshot, ordinal, &election);
    for (member, seqno) in &outside.assessment.seqnos_of_members_behind {
        evidence += &format!("; {member} is at {seqno}");
    }
    if outside.assessment.former_members.is_empty() {
        evidence += ". No known data is lost";
    }

    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: position.uuid,
    };
    let mut steps = vec![record_election_step(bootstrap_node, summary)];
    steps.extend(steps_after_election(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
        &election,
    ));

    let mut notes = outside.notes();
    notes.push(Note::data(evidence + "."));
    notes.extend(bootstrap_notes(snapshot, memo, progress));
    notes.push(Note::warning(
        "If innodb_flush_log_at_trx_commit was not 1, a server that was killed may lack up to one \
         second of the transactions that it acknowledged. No file shows that.",
    ));
    Ok(Decision::take_with_notes(steps, notes))
}

/// What every bootstrap may miss or change, whichever member it starts.
fn bootstrap_notes(snapshot: &Snapshot, memo: &Memo, progress: &BootstrapProgress) -> Vec<Note> {
    let mut notes = vec![Note::detail(
        "If the data rejects the root password of the pods, a further plan adds their passwords to its accounts.",
    )];
    if progress.recovery.member_count_from_user.is_some() {
        notes.push(member_without_pvc_note(
            snapshot,
            memo.original_ordinal_range,
        ));
    }
    notes
}

/// The writes that members may have accepted alone, which an SST from `bootstrap_node` erases.
fn losses_of_isolated_members(
    snapshot: &Snapshot,
    memo: &Memo,
    bootstrap_node: Ordinal,
    election: &Election,
) -> Vec<(DataLossToken, String)> {
    let position_of = |ordinal| election.candidates.get(&ordinal)?.known_position();
    let files = &memo.volume_read_results.data_directories;
    let isolated = position_of(bootstrap_node)
        .into_iter()
        .flat_map(|at| possibly_diverged_members(at, election, files));

    let loss_of = |ordinal| {
        let (pod, seqno) = (snapshot.pod_name(ordinal), position_of(ordinal)?.seqno);
        Some((
            DataLossToken(format!("{pod}:alone-until-{seqno}")),
            format!(
                "lost: what clients wrote to {pod} alone, if anything: its files show a primary component of its own, up to seqno {seqno}"
            ),
        ))
    };
    isolated.filter_map(loss_of).collect()
}

fn record_election_step(bootstrap_node: BootstrapNode, description: String) -> Step {
    let id = StepId::Elect(bootstrap_node.ordinal);
    Step::new(
        id,
        description,
        Action::RecordBootstrapNode { bootstrap_node },
    )
}

/// A recovery of mariadb-operator that has not ended leaves its switch on a volume. That member
/// would never join.
fn steps_to_remove_bootstrap_files(snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
    let directories = memo.volume_read_results.data_directories.iter();
    directories
        .filter(|_| has_operator(snapshot))
        .filter_map(|(&ordinal, disk)| {
            let mut files = disk
                .bootstrap_settings
                .iter()
                .filter_map(|it| it.strip_prefix("file "));
            let path = files
                .find(|it| it.ends_with(OPERATOR_BOOTSTRAP_FILE))?
                .to_owned();
            let description = (
                format!(
                    "remove {OPERATOR_BOOTSTRAP_FILE} from {}",
                    snapshot.pod_name(ordinal)
                ),
                ", which mariadb-operator has left there",
            );
            Some(Step::new(
                StepId::RemoveBootstrapFile(ordinal),
                description,
                Action::RemoveBootstrapFile { ordinal, path },
            ))
        })
        .collect()
}

/// All steps from the election to the running cluster.
pub(super) fn steps_after_election(
    snapshot: &Snapshot,
    memo: &Memo,
    progress: &BootstrapProgress,
    bootstrap_node: BootstrapNode,
    current_range: OrdinalRange,
    election: &Election,
) -> Vec<Step> {
    let mut steps = Vec::from_iter(trial_start::elected_member_startup_test_step(
        snapshot,
        memo,
        progress,
        bootstrap_node.ordinal,
    ));

    steps.extend(steps_to_remove_bootstrap_files(snapshot, memo));

    let bootstrap_position = election.candidates[&bootstrap_node.ordinal].known_position();
    let is_behind = |ordinal: Ordinal| {
        election.candidates[&ordinal]
            .known_position()
            .map(|at| at.seqno)
            < bootstrap_position.map(|at| at.seqno)
    };
    let isolated_members = bootstrap_position
        .map(|at| {
            possibly_diverged_members(at, election, &memo.volume_read_results.data_directories)
        })
        .unwrap_or_default();
    let mut grastate_changes =
        Vec::from_iter(planned_grastate_changes(memo, bootstrap_node, election));
    // Only their own files show that members were isolated. So the members that may have been with
    // them are written first.
    grastate_changes.sort_by_key(|(ordinal, _)| isolated_members.contains(ordinal));

    for (ordinal, change) in grastate_changes {
        let pod = snapshot.pod_name(ordinal);
        let seqno = change
            .after
            .as_ref()
            .and_then(|state| state.seqno)
            .map_or_else(String::new, |seqno| seqno.to_string());
        let description = if ordinal == bootstrap_node.ordinal {
            (
                format!("write seqno {seqno} and safe_to_bootstrap 1 into grastate.dat of {pod}"),
                if memo.new_state_uuid == Some(bootstrap_node.state_uuid) {
                    ", with a new state UUID"
                } else {
                    ": the cluster keeps its state UUID"
                },
            )
        } else if change
            .before
            .as_ref()
            .is_some_and(|it| it.uuid != bootstrap_node.state_uuid)
            || election.candidates[&ordinal]
                .known_position()
                .is_some_and(|it| it.uuid != bootstrap_node.state_uuid)
        {
            (
                format!("write safe_to_bootstrap 0 into grastate.dat of {pod}"),
                ", so that it joins with an SST",
            )
        } else if seqno.is_empty() && memo.new_state_uuid.is_some() {
            (
                format!("remove the position from grastate.dat of {pod}"),
                ", so that it takes an SST",
            )
        } else if seqno.is_empty() && is_behind(ordinal) && !isolated_members.contains(&ordinal) {
            (
                format!("remove the position from grastate.dat of {pod}"),
                ", so that it takes an SST: another member was Primary without the bootstrap node, \
                 and this one may have been with it",
            )
        } else if isolated_members.contains(&ordinal) {
            (
                format!("remove the position from grastate.dat of {pod}"),
                ", so that it takes an SST: it ended alone in a primary component, behind the \
                 bootstrap node. Rows that only it may have are erased",
            )
        } else if seqno.is_empty() {
            (
                format!("remove the position from grastate.dat of {pod}"),
                ", so that it takes an SST: it is ahead of the bootstrap node",
            )
        } else {
            (
                format!("write seqno {seqno} into grastate.dat of {pod}"),
                ", so that it can join without an SST",
            )
        };

        let datadir = memo.volume_read_results.data_directories[&ordinal]
            .datadir
            .clone();
        let undo_action = Some(Action::WriteGrastate {
            ordinal,
            datadir: datadir.clone(),
            change: change.reversed(),
        });
        let step = Step::new(
            StepId::WriteGrastate(ordinal),
            description,
            Action::WriteGrastate {
                ordinal,
                datadir,
                change,
            },
        );
        steps.push(Step {
            undo_action,
            ..step
        });
    }

    steps.extend(bootstrap_sequence_steps(
        snapshot,
        memo,
        progress,
        bootstrap_node,
        current_range,
    ));
    steps.extend(cleanup_steps(snapshot, memo));
    steps
}

/// Describes the positions of the bootstrap node and of the other members.
fn describe_positions(snapshot: &Snapshot, bootstrap_node: Ordinal, election: &Election) -> String {
    let describe_position = |candidate: &ElectionCandidate| match candidate.known_position() {
        Some(at) if candidate.leads_without_data => {
            format!("at {}, which is only the departure of the others", at.seqno)
        }
        Some(at) if candidate.electable_position().is_some() => format!("at {}", at.seqno),
        Some(at) => format!("at {}, but its data must not be used", at.seqno),
        None if matches!(
            candidate.eligibility,
            BootstrapEligibility::FilesUnreadable(_)
        ) =>
        {
            "given up, because its files could not be read".to_owned()
        }
        None => "without a position, and its data must not be used".to_owned(),
    };

    let elected = &election.candidates[&bootstrap_node];
    let state_uuid = elected
        .electable_position()
        .map(|at| at.uuid.to_string())
        .unwrap_or_default();
    let others: Vec<String> = election
        .candidates
        .iter()
        .filter(|(ordinal, _)| **ordinal != bootstrap_node)
        .map(|(ordinal, candidate)| {
            format!(
                "{} is {}",
                snapshot.pod_name(*ordinal),
                describe_position(candidate)
            )
        })
        .collect();
    let others = if others.is_empty() {
        String::new()
    } else {
        format!("; {}", others.join(", "))
    };

    format!(
        "{} is {} of {state_uuid}{others}",
        bootstrap_node.name(),
        describe_position(elected)
    )
}
