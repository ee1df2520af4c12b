use super::*;
use crate::lifecycle::intent::Intent;
use crate::testing::{begin_test_operation, default_intent, try_begin_operation};
use diagnose::operation::goal::Goal;
use model::fact::Fact;
use model::kubernetes::POD_NAME_LABEL;
use model::testing::{
    noon, replication_in_two_sets, server_report_mut, snapshot_from_servers, writable_server,
};

#[test]
fn independent_servers_restart_unless_one_may_be_a_replica() {
    let mut snapshot = snapshot_from_servers((0..3).map(writable_server));
    let Ok(BeginDecision::Begin(memo, restart)) = begin_restart(None, &snapshot) else {
        panic!("the restart does not begin")
    };
    let decision = restart.decide(&snapshot, &memo);
    assert!(
        matches!(&decision, Ok(Decision::Proceed(plan)) if plan.steps.len() == 3),
        "{decision:?}"
    );

    server_report_mut(&mut snapshot, 2).read_only = true;
    assert!(matches!(
        begin_restart(None, &snapshot),
        Ok(BeginDecision::Refuse(_))
    ));
}

#[test]
fn a_terminating_pvc_of_the_primary_prevents_a_restart_under_either_name() {
    let mut cluster = replication_in_two_sets();
    let mut claims = cluster.objects.claims.as_result().unwrap().clone();
    claims[0].deletion_timestamp = Some(noon());
    cluster.objects.claims = Fact::Known(claims);
    for name in ["db", "db-replica"] {
        let snapshot = cluster.targeting(name).unwrap();
        let Err(Ok(refusal)) = try_begin_operation(&default_intent(Goal::Restart), &snapshot)
        else {
            panic!("the restart of {name} is not refused")
        };
        assert_eq!(refusal.rule.code, "MDB709", "{name}");
    }
}

#[test]
fn an_operator_before_26_10_restarts_only_the_replicas_of_mariadb_12_3() {
    let mut snapshot = model::testing::operator_managed_replication();
    let operator = model::testing::operator_view_mut(&mut snapshot);
    operator.spec.data_plane_image = Some("operator:26.6.0".to_owned());
    let mut primary_service = snapshot.objects.services.known().unwrap()[0].clone();
    primary_service.is_headless = false;
    (primary_service.selector).insert(POD_NAME_LABEL.to_owned(), "db-0".to_owned());
    snapshot.objects.services = Fact::Known(vec![primary_service]);
    let refusal = |snapshot: &Snapshot, pod: Option<u32>| {
        let restart = begin_test_operation(&Intent::Restart(pod.map(Ordinal::new)), snapshot);
        match restart.decide_next(snapshot).unwrap() {
            Decision::Refuse(refusal) => Some(refusal.rule.code),
            _ => None,
        }
    };
    assert_eq!(refusal(&snapshot, None), None);

    for ordinal in 0..3 {
        server_report_mut(&mut snapshot, ordinal).version = "12.3.2-MariaDB".parse().unwrap();
    }
    let codes = [None, Some(0), Some(1)].map(|pod| refusal(&snapshot, pod));
    assert_eq!(codes, [Some("MDB801"), Some("MDB801"), None]);
}
