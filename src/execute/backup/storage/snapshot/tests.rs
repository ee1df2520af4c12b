use super::*;

#[tokio::test(start_paused = true)]
async fn only_a_persistent_error_ends_the_wait() {
    let throttled = || Some("rpc error: request limit exceeded".to_owned());
    let mut errors = PersistentErrorDetector::new(ERROR_TIMEOUT_AFTER_UNLOCK);
    for error in [throttled(), None, throttled(), throttled()] {
        assert!(errors.record_poll_result(error).is_ok());
        sleep(ERROR_TIMEOUT_AFTER_UNLOCK * 2 / 3).await;
    }
    assert!(errors.record_poll_result(throttled()).is_err());
}
