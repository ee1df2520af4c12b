use jiff::{SignedDuration, Timestamp};

use super::{Clock, SessionFile, SleepDetector, session_path};

#[test]
fn only_an_unlocked_file_proves_that_a_run_is_gone() {
    let id = format!("{:032x}", std::process::id());
    assert!(
        SessionFile::find_abandoned(&id).is_none(),
        "it may run elsewhere"
    );
    let running = SessionFile::create(&id).unwrap();
    assert!(SessionFile::find_abandoned(&id).is_none());

    // A child process of another test may have the file open for a moment, so closing is not enough.
    running._lock.unlock().unwrap();
    SessionFile::find_abandoned(&id).unwrap().remove();
    assert!(!running.path.exists());
    assert_eq!(session_path("/../etc"), None);
}

#[test]
fn a_sleep_is_reported_until_it_is_taken() {
    let at = |seconds| Clock::Fixed(Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds));
    let mut detector = SleepDetector::new(at(0));
    for seconds in [15, 30] {
        detector.clock = at(seconds);
        assert!(!detector.has_slept());
    }
    detector.clock = at(180);
    assert!(detector.has_slept());
    assert!(detector.take_sleep());
    assert!(!detector.has_slept());
}
