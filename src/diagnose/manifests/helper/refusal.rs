//! Finds out from its log why the script of a helper pod failed.

/// The prefix of the line that a script prints when it gives up.
const REFUSAL_PREFIX: &str = "kubectl-mariadb: refused: ";
/// Lower-case keywords that mark a log line as the cause of a failure.
const ERROR_KEYWORDS: [&str; 6] = [
    "error",
    "denied",
    "read-only",
    "no space",
    "cannot ",
    "can't ",
];

/// Finds the reason why a helper script gave up, in its log. The result says what the script could
/// not do, followed by the output line that shows the cause. `None` if the script did not give up.
pub(super) fn find_script_refusal(log: &str) -> Option<String> {
    let (earlier, rest) = log.rsplit_once(REFUSAL_PREFIX)?;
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
            && ERROR_KEYWORDS.iter().any(|sign| line.contains(sign))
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
mod tests;
