use uuid::Uuid;

use model::galera::position::GaleraPosition;
use model::operator::GaleraRecovery;
use model::testing::{
    healthy_galera, operator_condition, operator_managed_replication, operator_view_mut,
    zero_uuid_galera,
};

use super::recovery_forecast::has_highest_position;
use super::*;
use crate::engine::decision::Plan;

#[test]
fn a_plan_stays_confirmed_when_the_operator_declares_the_cluster_lost() {
    let mut snapshot = operator_managed_replication();
    operator_view_mut(&mut snapshot).spec.mode = ClusterMode::Galera;
    let original = OperatorControls::from_mariadb_object(operator_view_mut(&mut snapshot));
    let range = snapshot.ordinal_range();
    operator_view_mut(&mut snapshot).spec.is_suspended = true;
    let plan = |snapshot: &Snapshot| Plan {
        steps: resume_operator_steps(
            snapshot,
            mariadb_object(snapshot).unwrap(),
            original.clone(),
            range,
        ),
        ..Plan::default()
    };

    let confirmed = plan(&snapshot);
    operator_view_mut(&mut snapshot).status.conditions =
        vec![operator_condition("GaleraReady", false, "GaleraNotReady")];
    assert_eq!((confirmed.steps.len(), plan(&snapshot).steps.len()), (1, 3));
    assert!(plan(&snapshot).is_covered_by_confirmed_plan(&confirmed));
}

#[test]
fn the_operators_choice_is_right_if_it_has_read_no_higher_position() {
    let snapshot = healthy_galera();
    let position = |state_uuid: u128, seqno| GaleraPosition {
        uuid: Uuid::from_u128(state_uuid),
        seqno,
        gtid: None,
    };
    let is_highest = |positions: &[GaleraPosition]| {
        let pods = (0..).map(|ordinal| snapshot.pod_name(Ordinal::new(ordinal)));
        let recovered_positions = pods.zip(positions.iter().cloned()).collect();
        has_highest_position(
            &snapshot,
            &GaleraRecovery {
                recovered_positions,
                ..GaleraRecovery::default()
            },
            Ordinal::new(1),
        )
    };

    let five = || position(1, Some(5));
    assert!(is_highest(&[five(), five(), five()]));
    assert!(
        is_highest(&[position(0, None), five(), five()]),
        "it holds nothing"
    );
    assert!(!is_highest(&[position(1, Some(6)), five(), five()]));
    assert!(!is_highest(&[position(2, Some(5)), five(), five()]));
    assert!(!is_highest(&[position(1, None), five(), five()]));
    assert!(
        !is_highest(&[five(), five()]),
        "what db-2 holds was not read"
    );
    assert!(!is_highest(&[]));
}

#[test]
fn the_operator_is_not_awaited_while_members_serve_with_a_zero_uuid() {
    let mut snapshot = operator_managed_replication();
    snapshot.members = zero_uuid_galera().members;
    let object = operator_view_mut(&mut snapshot);
    (object.spec.mode, object.spec.recovery_enabled) = (ClusterMode::Galera, Some(true));
    object.status.conditions = vec![operator_condition("GaleraReady", false, "GaleraNotReady")];

    let risk = ensure_operator_recovery_is_lossless(&snapshot).unwrap_err();
    assert!(risk.to_string().contains("second cluster"), "{risk}");
    assert!(begin_operator_recovery(&snapshot, None, false).is_none());
}
