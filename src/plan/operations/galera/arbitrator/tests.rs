use super::*;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::{Plan, Step, StepId};
use crate::operations::galera::stop::begin_stop;
use model::names::Ordinal;
use model::testing::{healthy_galera, recorded_galera};

#[test]
fn the_refusal_beside_an_arbitrator_has_the_command_that_stops_it() {
    let mut snapshot = recorded_galera(["garbd-n1", "garbd-n2", "garbd-n3"]);
    snapshot.members_outside_stateful_set.arbitrator_paths = vec!["deployment/vote".to_owned()];
    let Ok(BeginDecision::Refuse(refusal)) = begin_stop(&snapshot, None) else {
        panic!("the stop is not refused")
    };
    let first = format!("{:?}", refusal.suggested_commands[0]);
    assert!(first.contains("deployment/vote"), "{refusal:?}");
}

#[test]
fn only_an_arbitrator_that_has_not_come_back_is_remarked() {
    let record = ExternalMembersRecord {
        arbitrator_count: 1,
        ..Default::default()
    };
    let joined = recorded_galera(["garbd-n1", "garbd-n2", "garbd-n3"]);
    assert!(missing_vote_remark(&healthy_galera(), &record).is_some());
    assert_eq!(missing_vote_remark(&joined, &record), None);
}

#[test]
fn a_bootstrap_is_held_until_the_pod_of_the_arbitrator_is_gone() {
    let decide = |paths: &[&str], pods: &[&str]| {
        let mut snapshot = healthy_galera();
        let outside = &mut snapshot.members_outside_stateful_set;
        outside.arbitrator_paths = paths.iter().map(ToString::to_string).collect();
        outside.addressed_arbitrator_pods = pods.iter().map(ToString::to_string).collect();
        let ordinal = Ordinal::new(0);
        let action = Action::CreateBootstrapPod {
            ordinal,
            blocks_service_traffic: false,
            host_name_ordinal: None,
        };
        let steps = vec![Step::new(StepId::Bootstrap(ordinal), "bootstrap", action)];
        hold_bootstrap(
            &snapshot,
            Decision::Proceed(Plan {
                steps,
                ..Plan::default()
            }),
        )
    };
    assert!(matches!(
        decide(&["deployment/vote"], &["vote-a"]),
        Decision::Refuse(_)
    ));
    assert!(matches!(decide(&[], &["vote-a"]), Decision::Wait { .. }));
    assert!(matches!(
        decide(&["deployment/vote"], &[]),
        Decision::Proceed(_)
    ));
}
