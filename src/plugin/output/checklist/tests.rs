use plan::lifecycle::events::OperationEvent;

use super::*;

fn three_phases() -> Checklist {
    let phases = ["check", "replace", "convert"].map(|title| PlannedPhase {
        title: format!("{title} db-2"),
        steps: vec![format!("{title} 1"), format!("{title} 2")],
        is_irreversible: false,
    });
    Checklist::new(&phases, &ASCII, false)
}

fn words(text: &str) -> String {
    Vec::from_iter(text.split_whitespace().filter(|word| word.len() > 1)).join(" ")
}

#[test]
fn a_phase_leaves_one_line_when_a_step_of_a_later_one_begins() {
    let checklist = three_phases();
    let begin = |id: &str| lock(&checklist.state).advance(&ProgressEvent::step(&id, id, 1, 1));

    assert_eq!(begin("check 1"), None);
    assert_eq!(begin("unforeseen"), None);
    assert!(begin("replace 2").unwrap().starts_with("+ check db-2 "));
    assert_eq!(begin("check 1"), None);
    assert!(checklist.end(false).unwrap().starts_with("x replace db-2 "));
}

#[test]
fn a_wait_shows_its_cause_in_any_width_and_cannot_control_the_terminal() {
    let checklist = three_phases();
    let mut state = lock(&checklist.state);
    let why = "its log ends with: \x1b[2J no space left on device";
    state.advance(&ProgressEvent::new(&OperationEvent::Waiting { why }));

    let wide = state.render(80, None);
    assert!(words(&wide).ends_with("no space left on device replace db-2 convert db-2"));
    assert!(wide.is_ascii() && !wide.contains('\x1b'), "{wide}");
    assert!(state.render(30, None).lines().all(|line| line.len() < 30));
}
