use super::super::{BeginDecision, begin_recovery};
use super::*;
use crate::operations::galera::progress::BootstrapChoice;
use diagnose::report::command::NextCommand;
use model::testing::{galera_state_mut, split_brain_galera, zero_uuid_galera};

#[test]
fn a_zero_uuid_is_replaced_only_with_identical_rows_or_an_accepted_loss() {
    let keep_first = |accepted: Option<u32>| {
        Some(BootstrapChoice {
            ordinal: Ordinal::new(0),
            accepted_loss: accepted.map(|it| loss_token(Ordinal::new(it))),
        })
    };
    for (are_rows_identical, bootstrap_choice, begins) in [
        (false, None, false),
        (true, None, true),
        (false, keep_first(None), false),
        (false, keep_first(Some(1)), false),
        (false, keep_first(Some(0)), true),
    ] {
        let request = RecoveryRequest {
            bootstrap_choice,
            are_rows_identical,
            ..RecoveryRequest::default()
        };
        match begin_recovery(&request, &zero_uuid_galera(), None).unwrap() {
            BeginDecision::Begin(memo, _) => assert!(begins && memo.new_state_uuid.is_some()),
            BeginDecision::Refuse(refusal) => assert!(!begins && refusal.rule == &ZERO_UUID),
            _ => panic!("{request:?} neither begins nor is refused"),
        }
    }
}

#[test]
fn one_of_two_clusters_can_be_kept_if_one_has_a_zero_uuid() {
    let mut snapshot = split_brain_galera();
    for member in [0, 1] {
        galera_state_mut(&mut snapshot, member)
            .status
            .cluster_state_uuid = Uuid::nil();
    }
    let begin = |bootstrap_choice| {
        let request = RecoveryRequest {
            bootstrap_choice,
            ..RecoveryRequest::default()
        };
        begin_recovery(&request, &snapshot, None).unwrap()
    };
    let BeginDecision::Refuse(refusal) = begin(None) else {
        panic!("a side was chosen without the user")
    };
    for ordinal in snapshot.desired_ordinals() {
        assert!(
            refusal
                .suggested_commands
                .contains(&NextCommand::plugin(&command_keeping(ordinal, None)))
        );
        let accepted_loss = Some(loss_token(ordinal));
        assert!(matches!(
            begin(Some(BootstrapChoice {
                ordinal,
                accepted_loss
            })),
            BeginDecision::Begin(..)
        ));
    }
}

#[test]
fn one_member_of_each_separate_cluster_is_offered() {
    let snapshot = split_brain_galera();
    let BeginDecision::Refuse(refusal) =
        begin_recovery(&RecoveryRequest::default(), &snapshot, None).unwrap()
    else {
        panic!("a side was chosen without the user")
    };
    let offers = |ordinal: &Ordinal| {
        let line = bootstrap_command_line(&ordinal.name(), None, &split_loss_token(*ordinal).0);
        refusal
            .suggested_commands
            .contains(&NextCommand::plugin(&line))
    };
    let offered: Vec<Ordinal> = snapshot.desired_ordinals().filter(offers).collect();
    assert_eq!(offered.len(), 2, "{refusal:?}");

    let request = RecoveryRequest {
        bootstrap_choice: Some(BootstrapChoice {
            ordinal: offered[0],
            accepted_loss: Some(split_loss_token(offered[0])),
        }),
        ..RecoveryRequest::default()
    };
    assert!(matches!(
        begin_recovery(&request, &snapshot, None),
        Ok(BeginDecision::Begin(..))
    ));
}
