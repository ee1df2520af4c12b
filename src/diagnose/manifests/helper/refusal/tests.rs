use super::*;

#[test]
fn a_refusal_comes_with_the_line_that_caused_it() {
    let cause = "mariadb-backup: Can't create/write to file '/tmp/ibXXXXXX' (Errcode: 30 \"Read-only file system\")";
    let log = format!(
        "kubectl-mariadb: listening\n0 [Warning] io_uring_queue_init() failed: cannot allocate\n{cause}\n\
         0 [ERROR] InnoDB: Plugin initialization aborted\n{REFUSAL_PREFIX}the copy could not be prepared\n"
    );
    assert_eq!(
        find_script_refusal(&log).unwrap(),
        format!("the copy could not be prepared: {cause}")
    );

    assert_eq!(
        find_script_refusal(&format!("one\nKilled\n{REFUSAL_PREFIX}no copy\n")).unwrap(),
        "no copy: Killed"
    );
    assert_eq!(
        find_script_refusal(&format!(
            "kubectl-mariadb: listening\n{REFUSAL_PREFIX}no copy\n"
        ))
        .unwrap(),
        "no copy"
    );
    assert_eq!(
        find_script_refusal("[ERROR] retrying\nkubectl-mariadb: finished\n"),
        None
    );
}
