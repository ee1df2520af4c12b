use super::StepCounter;
use crate::engine::decision::Step;
use crate::engine::decision::action::Action;
use model::names::Ordinal;

/// The numbers of the steps `begun` of the plan `confirmed`. Each letter is a step.
fn reported_numbers(last_number: usize, confirmed: &str, begun: &str) -> String {
    let ordinal = Ordinal::new(0);
    let step = |id: char| Step::new(id.to_string().into(), "", Action::MakeReadOnly { ordinal });
    let confirmed: Vec<Step> = confirmed.chars().map(step).collect();

    let mut counter = StepCounter::after(last_number);
    let places = begun.chars().map(|id| {
        let place = counter.count(&confirmed, &step(id), 0);
        format!("{}/{}", place.number, place.total)
    });
    places.collect::<Vec<_>>().join(" ")
}

#[test]
fn numbers_follow_the_plan_and_only_grow() {
    assert_eq!(reported_numbers(0, "abc", "abc"), "1/3 2/3 3/3");
    assert_eq!(
        reported_numbers(0, "abc", "ac"),
        "1/3 3/3",
        "a step is skipped"
    );
    assert_eq!(
        reported_numbers(0, "abc", "axbc"),
        "1/3 2/4 3/4 4/4",
        "unforeseen"
    );
    assert_eq!(
        reported_numbers(0, "abc", "abac"),
        "1/3 2/3 3/4 4/4",
        "repeated"
    );
    assert_eq!(
        reported_numbers(0, "ab", "abx"),
        "1/2 2/2 3/3",
        "one more at the end"
    );
    assert_eq!(reported_numbers(5, "ab", "ab"), "6/7 7/7", "a second plan");
}
