use super::*;

#[test]
fn a_log_gets_a_line_every_four_seconds_and_one_after_a_suspension() {
    let (mut silence, start, mut times) = (Silence::ENDED, Instant::now(), Vec::new());
    for second in [0, 3, 4, 5, 7, 8, 61, 62, 64] {
        let mut print = |line: &str| times.extend(line.rsplit(' ').next().map(str::to_owned));
        silence.show_if_due(start + Duration::from_secs(second), false, &mut print);
    }
    assert_eq!(times, ["(4s)", "(8s)", "(61s)", "(64s)"]);
}
