//! Why the script of a helper pod has failed, by its log.

/// Begins the line with which a script gives up.
const REFUSED: &str = "kubectl-mariadb: refused: ";
/// Parts of a line, in lower case, that states a cause.
const CAUSE_SIGNS: [&str; 6] = [
    "error",
    "denied",
    "read-only",
    "no space",
    "cannot ",
    "can't ",
];

/// What the script could not do, followed by the line of a program that shows why. `None`: the
/// script has not given up.
pub(super) fn refusal_in(log: &str) -> Option<String> {
    let (earlier, rest) = log.rsplit_once(REFUSED)?;
    let refusal = rest.lines().next().unwrap_or_default().trim_end();

    let output = || {
        earlier
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with("kubectl-mariadb: "))
    };
    let states_cause = |line: &&str| {
        let line = line.to_lowercase();
        !line.contains("[note]")
            && !line.contains("[warning]")
            && CAUSE_SIGNS.iter().any(|sign| line.contains(sign))
    };
    // Later errors are consequences of the first.
    Some(
        match output().find(states_cause).or_else(|| output().next_back()) {
            Some(cause) => format!("{refusal}: {cause}"),
            None => refusal.to_owned(),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_comes_with_the_line_that_caused_it() {
        let cause = "mariadb-backup: Can't create/write to file '/tmp/ibXXXXXX' (Errcode: 30 \"Read-only file system\")";
        let log = format!(
            "kubectl-mariadb: listening\n0 [Warning] io_uring_queue_init() failed: cannot allocate\n{cause}\n\
             0 [ERROR] InnoDB: Plugin initialization aborted\n{REFUSED}the copy could not be prepared\n"
        );
        assert_eq!(
            refusal_in(&log).unwrap(),
            format!("the copy could not be prepared: {cause}")
        );

        assert_eq!(
            refusal_in(&format!("one\nKilled\n{REFUSED}no copy\n")).unwrap(),
            "no copy: Killed"
        );
        assert_eq!(
            refusal_in(&format!("kubectl-mariadb: listening\n{REFUSED}no copy\n")).unwrap(),
            "no copy"
        );
        assert_eq!(
            refusal_in("[ERROR] retrying\nkubectl-mariadb: finished\n"),
            None
        );
    }
}
