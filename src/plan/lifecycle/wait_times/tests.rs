use super::*;

/// For each check, given as (second, limit): the seconds spent under its limit.
fn seconds_spent(checks: &[(u64, u64)]) -> Vec<u64> {
    let mut waits = WaitTimes::default();
    let seconds = Duration::from_secs;
    checks
        .iter()
        .map(|(at, limit)| waits.record_wait(seconds(*limit), seconds(*at)).as_secs())
        .collect()
}

#[test]
fn a_long_transfer_does_not_count_against_the_short_limit_that_follows() {
    assert_eq!(
        seconds_spent(&[(0, 3600), (599, 3600), (600, 120), (605, 120)]),
        [0, 599, 0, 5]
    );
}

#[test]
fn reasons_that_alternate_reach_their_limits() {
    assert_eq!(
        seconds_spent(&[(0, 120), (70, 3600), (80, 120), (150, 3600), (160, 120)]),
        [0, 0, 70, 10, 140]
    );
}
