use super::*;

#[test]
fn a_value_counts_when_its_line_is_whole() {
    let mut stderr = ScriptStderr::default();
    stderr.push(b".\nkubectl-mariadb: sent 12");
    assert_eq!(stderr.reported_value("sent"), None);
    stderr.push(b"34\n");
    assert_eq!(stderr.reported_value("sent"), Some("1234"));
    assert_eq!(
        stderr
            .failure_reason(ExecFinalStatus::Exited(3))
            .to_string(),
        "kubectl-mariadb: sent 1234"
    );
}

#[test]
fn a_reported_cause_is_kept_out_of_the_message() {
    let mut stderr = ScriptStderr::default();
    stderr.push(b"kubectl-mariadb: cause needs-conversion\nthe backup is incremental\n");

    let error = stderr.failure_reason(ExecFinalStatus::Exited(1));
    assert_eq!(error.to_string(), "the backup is incremental");
    assert!(matches!(
        error,
        TransferError::ScriptFailed { reported_cause: Some(cause), .. } if cause == "needs-conversion"
    ));
}

#[test]
fn the_checksum_is_that_of_sha256sum() {
    let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    assert_eq!(
        size_and_sha256(&mut &b""[..]).unwrap(),
        (0, empty.to_owned())
    );
}
