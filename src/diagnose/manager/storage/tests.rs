use super::*;
use model::fact::Fact;
use model::names::Ordinal;
use model::testing::{bound_claim, operator_managed_replication, set_operator_suspension};

#[test]
fn everything_that_would_stall_the_operator_in_a_resize_is_named_at_once() {
    let mut snapshot = operator_managed_replication();
    assert_eq!(operator_resize_obstacles(&snapshot), [""; 0]);

    set_operator_suspension(&mut snapshot, true, true);
    snapshot.members.get_mut(&Ordinal::new(1)).unwrap().pod = None;
    snapshot.objects.claims = Fact::Known((0..4).map(bound_claim).collect());
    let obstacles = operator_resize_obstacles(&snapshot).join("; ");
    for expected in ["unsuspend db", "db-1 is not Ready", "pvc prune db"] {
        assert!(obstacles.contains(expected), "{obstacles}");
    }
}
