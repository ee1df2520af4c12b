//! A member that ended alone in a primary component, and members that may have been with it. Only
//! that member's files show this, and the writes before the bootstrap erase it from them.

use std::collections::BTreeMap;

use uuid::Uuid;

use diagnose::galera::stop_record::BootstrapNode;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::grastate::Grastate;
use model::galera::position::GaleraPosition;
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::names::Ordinal;
use model::testing::{healthy_galera, running_server_disk};
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::VolumeReadResults;
use crate::engine::decision::{Decision, Plan};
use crate::operations::galera::progress::BootstrapChoice;
use crate::testing::NewOperation;

const STATE_UUID: Uuid = uuid::uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");
fn bootstrap_node() -> BootstrapNode {
    BootstrapNode {
        ordinal: Ordinal::new(2),
        state_uuid: STATE_UUID,
    }
}

/// A cluster whose members all shut down gracefully, with db-2 ahead of the others. `isolated` is
/// the member with `safe_to_bootstrap: 1`.
fn stopped_cluster(seqnos: [u64; 3], isolated: usize) -> (Snapshot, NewOperation) {
    let mut snapshot = healthy_galera();
    let mut recovery = NewOperation::recovery(&snapshot);
    let files = (0..3).zip(seqnos).map(|(ordinal, seqno)| {
        let safe_to_bootstrap = Some(ordinal as usize == isolated);
        let state = Grastate {
            version: None,
            uuid: STATE_UUID,
            seqno: Some(seqno),
            safe_to_bootstrap,
        };
        let files = DataDirState {
            grastate: StateFile::Parsed(state),
            gvwstate: StateFile::Absent,
            process: ServerProcess::NotRunning,
            ..running_server_disk(None)
        };
        (Ordinal::new(ordinal), files)
    });
    recovery.volume_read_results.data_directories = files.collect::<BTreeMap<_, _>>();

    snapshot.target_workload_mut().replicas = 0;
    recovery.expected_ordinal_ranges = vec![snapshot.ordinal_range()];
    recovery.bootstrap().bootstrap_node = Some(bootstrap_node());
    snapshot.members.clear();
    (snapshot, recovery)
}

fn recovery_plan(snapshot: &Snapshot, recovery: &NewOperation) -> Plan {
    match recovery.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => plan,
        other => panic!("{other:?}"),
    }
}

/// Resets `recovery` to what a new operation would know after reading the current files.
fn reset_to_new_operation(snapshot: &Snapshot, recovery: &mut NewOperation, seqnos: [u64; 3]) {
    recovery.bootstrap().bootstrap_node = None;
    recovery.volume_read_results = VolumeReadResults {
        data_directories: recovery.volume_read_results.data_directories.clone(),
        ..VolumeReadResults::default()
    };

    if let Ok(Decision::Proceed(plan)) = recovery.decide_next(snapshot)
        && let Action::RecoverPositions { datadirs } = &plan.steps[0].action
    {
        let positions = datadirs.keys().map(|ordinal| {
            let position = GaleraPosition {
                uuid: STATE_UUID,
                seqno: Some(seqnos[ordinal.number() as usize]),
                gtid: None,
            };
            (
                *ordinal,
                RecoveredPosition {
                    recovered_by: RecoveredBy::HelperPod,
                    position: Fact::Known(position),
                },
            )
        });
        recovery.volume_read_results.recovered_positions = positions.collect();
    }
}

fn accept_loss_of(recovery: &mut NewOperation, loss: &str) {
    recovery.bootstrap().recovery.bootstrap_choice = Some(BootstrapChoice {
        ordinal: bootstrap_node().ordinal,
        accepted_loss: Some(DataLossToken(loss.to_owned())),
    });
}

#[test]
fn what_an_isolated_member_wrote_is_erased_only_if_that_is_accepted() {
    let seqnos = [150, 149, 200];
    let (snapshot, mut recovery) = stopped_cluster(seqnos, 0);
    reset_to_new_operation(&snapshot, &mut recovery, seqnos);
    let Ok(Decision::Refuse(refusal)) = recovery.decide_next(&snapshot) else {
        panic!("it is not refused");
    };
    let commands = format!("{:?}", refusal.suggested_commands);
    assert!(
        commands.contains("--accept-data-loss=db-0:alone-until-150"),
        "{commands}"
    );

    accept_loss_of(&mut recovery, "db-0:alone-until-150");
    assert_eq!(
        recovery_plan(&snapshot, &recovery)
            .possible_data_losses
            .len(),
        1
    );
}

#[test]
fn members_of_an_isolated_component_are_remembered_between_two_writes() {
    for (seqnos, isolated) in [([150, 149, 200], 0), ([149, 150, 200], 1)] {
        for is_interrupted in [false, true] {
            let (snapshot, mut recovery) = stopped_cluster(seqnos, isolated);
            let mut written = Vec::new();
            for _ in 0..4 {
                if is_interrupted {
                    reset_to_new_operation(&snapshot, &mut recovery, seqnos);
                    accept_loss_of(&mut recovery, &format!("db-{isolated}:alone-until-150"));
                }
                let next = recovery_plan(&snapshot, &recovery)
                    .steps
                    .into_iter()
                    .find_map(|step| match step.action {
                        Action::WriteGrastate {
                            ordinal, change, ..
                        } => Some((ordinal, change.after.unwrap())),
                        _ => None,
                    });
                let Some((ordinal, after)) = next else { break };
                written.push((ordinal.number(), after.uuid));
                recovery
                    .volume_read_results
                    .data_directories
                    .get_mut(&ordinal)
                    .unwrap()
                    .grastate = StateFile::Parsed(after);
            }

            let last = u32::try_from(isolated).unwrap();
            assert_eq!(written.last(), Some(&(last, Uuid::nil())), "{written:?}");
            written.sort_unstable();
            assert_eq!(
                written,
                [(0, Uuid::nil()), (1, Uuid::nil()), (2, STATE_UUID)],
                "died: {is_interrupted}"
            );
        }
    }
}
