use super::OperationLoopState;

#[test]
fn a_step_has_not_run_only_if_none_of_its_attempts_has() {
    let mut state = OperationLoopState::new();
    for is_in_journal in [false, true] {
        state.record_possible_run("never", is_in_journal);
        assert!(state.record_not_run("never"));
        state.record_possible_run("response lost", is_in_journal);
    }
    assert!(!state.record_not_run("response lost"));

    state.record_possible_run("resumed", true);
    assert!(!state.record_not_run("resumed"));
}
