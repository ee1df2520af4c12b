use super::*;
use crate::model::testing::{server_report_mut, snapshot_from_servers, writable_server};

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
