use serde_json::json;

use model::fact::Fact;
use model::testing::single_server_snapshot;

use super::*;

#[test]
fn only_a_running_operation_stops_a_change_that_may_cure_an_interrupted_one() {
    let mut snapshot = single_server_snapshot();
    let now = snapshot.taken_at;
    let mut is_unlocked = |holder| {
        let operation =
            json!({"goal": "restore", "started": now, "renewed": now, "holder": holder});
        snapshot.objects.journal_summary =
            Fact::Known(serde_json::from_value(json!({"unfinished": operation})).unwrap());
        [Conflict::Running, Conflict::Unfinished].map(|it| ensure_unlocked(&snapshot, it).is_ok())
    };

    assert_eq!(is_unlocked(json!({"who": "user@host"})), [false, false]);
    assert_eq!(is_unlocked(json!(null)), [true, false]);
}
