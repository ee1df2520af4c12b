use super::*;

/// The ends of the lines that are printed if the watch looks at these seconds.
fn lines_at(seconds: &[u64], screen_user_count: usize) -> Vec<String> {
    let mut silence = Silence {
        since: None,
        lines_printed: 0,
        spinner: None,
        screen_user_count,
    };
    let (start, mut lines) = (Instant::now(), Vec::new());
    for second in seconds {
        let mut print = |line: &str| lines.extend(line.rsplit(' ').next().map(str::to_owned));
        silence.show_if_due(start + Duration::from_secs(*second), false, &mut print);
    }
    lines
}

#[test]
fn a_log_gets_a_line_every_four_seconds_and_one_after_a_suspension() {
    let lines = lines_at(&[0, 3, 4, 5, 7, 8, 61, 62, 64], 0);
    assert_eq!(lines, ["(4s)", "(8s)", "(61s)", "(64s)"]);
}

#[test]
fn a_question_is_not_disturbed() {
    assert!(lines_at(&[0, 10, 20], 1).is_empty());
}
