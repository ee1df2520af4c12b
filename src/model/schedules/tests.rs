use super::*;

#[test]
fn a_schedule_gives_the_longest_time_between_two_runs() {
    for (schedule, hours) in [
        ("*/10 * * * *", Some(1)),
        ("0 3 * * *", Some(24)),
        ("0 3 ? * *", Some(24)),
        ("0 */6 * * *", Some(24)),
        ("30 2 * * 0", Some(7 * 24)),
        ("0 3 1 * *", Some(31 * 24)),
        ("0 3 1 1 *", Some(366 * 24)),
        ("@daily", Some(24)),
        ("@every 5m", None),
        ("", None),
    ] {
        assert_eq!(max_interval_hours(schedule), hours, "{schedule}");
    }
}
