use super::OperationLoopState;
use plan::engine::decision::StepId;

#[test]
fn a_step_has_not_run_only_if_none_of_its_attempts_has() {
    let mut state = OperationLoopState::new();
    for is_in_journal in [false, true] {
        state.record_possible_run(&StepId::StopAll, is_in_journal);
        assert!(state.record_not_run(&StepId::StopAll));
        state.record_possible_run(&StepId::DeletePods, is_in_journal);
    }
    assert!(!state.record_not_run(&StepId::DeletePods));

    state.record_possible_run(&StepId::StartAll, true);
    assert!(!state.record_not_run(&StepId::StartAll));
}
