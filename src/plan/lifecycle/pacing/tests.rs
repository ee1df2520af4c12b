use std::time::Duration;

use super::check_interval_after;

#[test]
fn a_wait_that_lasts_is_checked_less_often() {
    let shortest = Duration::from_millis(300);
    for (waited_secs, millis) in [(0, 300), (15, 300), (60, 1200), (3600, 2100)] {
        let interval = check_interval_after(Duration::from_secs(waited_secs), shortest);
        assert_eq!(interval, Duration::from_millis(millis));
    }
}
