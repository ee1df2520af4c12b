//! When a Galera member counts as ahead of the others.

use super::*;

fn is_refused_as_loss(snapshot: &Snapshot) -> bool {
    let operation = try_begin_rebuild(&rebuild_request(2), snapshot).unwrap();
    next_plan(snapshot, &operation) == Err("MDB728".to_owned())
}

#[test]
fn nothing_is_lost_that_one_other_member_has() {
    for (own_seqno, is_loss) in [(90, false), (91, true)] {
        let mut snapshot = with_inconsistent_member();
        for (ordinal, seqno) in [(0, 80), (1, 90), (2, own_seqno)] {
            galera_state_mut(&mut snapshot, ordinal)
                .status
                .last_committed = Some(seqno);
        }
        assert_eq!(is_refused_as_loss(&snapshot), is_loss);
    }
}

#[test]
fn a_saved_seqno_counts_only_after_a_graceful_shutdown() {
    let mut snapshot = with_inconsistent_member();
    let StateFile::Parsed(state) = &mut member_files_mut(&mut snapshot, 2).grastate else {
        panic!("grastate")
    };
    state.seqno = Some(900_000);
    assert!(!is_refused_as_loss(&snapshot));

    member_files_mut(&mut snapshot, 2).gvwstate = StateFile::Absent;
    assert!(is_refused_as_loss(&snapshot));
}
