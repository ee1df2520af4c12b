use super::*;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::procedure::Procedure;
use crate::operations::rolling::restart::begin_restart;
use model::kubernetes::{OUTDATED_REVISION, Pod};
use model::testing::deployment::deployment_with_pods;

/// The planned actions, or `None` for a wait.
fn actions_of(decision: Decision) -> Option<Vec<Action>> {
    match decision {
        Decision::Proceed(plan) => Some(plan.steps.into_iter().map(|it| it.action).collect()),
        Decision::Done => Some(Vec::new()),
        Decision::Wait { .. } => None,
        Decision::Refuse(refusal) => panic!("{refusal:?}"),
    }
}

fn only_pod(snapshot: &mut Snapshot) -> &mut Pod {
    let member = snapshot.members.values_mut().next().unwrap();
    member.pod.as_mut().unwrap()
}

#[test]
fn the_strategy_returns_only_when_the_old_pod_is_gone() {
    let mut snapshot = deployment_with_pods(1);
    let original = snapshot.target_workload().clone();
    let Ok(BeginDecision::Begin(memo, restart)) = begin_restart(None, &snapshot) else {
        panic!("the restart does not begin")
    };
    let forward_and_abort = |snapshot: &Snapshot| {
        [
            restart.decide(snapshot, &memo).unwrap(),
            restart.plan_abort(snapshot, &memo, &[]),
        ]
        .map(actions_of)
    };
    let restore = Action::SetDeploymentStrategy {
        strategy: original.overlapping_strategy.clone().unwrap(),
    };
    assert_eq!(
        forward_and_abort(&snapshot),
        [
            Some(vec![
                Action::RecreatePod,
                Action::MakeWritable {
                    ordinal: original.first_ordinal()
                },
                restore.clone()
            ]),
            Some(vec![])
        ]
    );

    snapshot.target_workload_mut().overlapping_strategy = None;
    snapshot.target_workload_mut().generation += 1;
    assert_eq!(forward_and_abort(&snapshot), [None, None], "unseen");

    snapshot.target_workload_mut().observed_generation += 1;
    snapshot.target_workload_mut().current_revision = OUTDATED_REVISION.to_owned();
    assert_eq!(forward_and_abort(&snapshot), [None, None], "not deleted");

    snapshot.target_workload_mut().current_revision = original.current_revision.clone();
    only_pod(&mut snapshot).deletion_timestamp = Some(snapshot.taken_at);
    assert_eq!(forward_and_abort(&snapshot), [None, None], "stopping");

    only_pod(&mut snapshot).deletion_timestamp = None;
    only_pod(&mut snapshot).uid = "new".to_owned();
    assert_eq!(
        forward_and_abort(&snapshot),
        [Some(vec![restore.clone()]), Some(vec![restore])]
    );

    *snapshot.target_workload_mut() = original;
    assert_eq!(forward_and_abort(&snapshot), [Some(vec![]), Some(vec![])]);
}
