use super::*;

#[test]
fn pauses_grow_up_to_the_longest_and_start_small_after_a_success() {
    let initial_delay = Duration::from_millis(100);
    let max_delay = Duration::from_millis(350);
    let mut backoff = Backoff::new(initial_delay, max_delay);
    for full_delay in [100, 200, 350, 350] {
        let pause = backoff.next_delay().as_millis();
        assert!(
            (full_delay / 2..=full_delay).contains(&pause),
            "{pause} of {full_delay}"
        );
    }
    backoff.reset();
    assert!(backoff.next_delay() <= initial_delay);
}
