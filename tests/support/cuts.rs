//! Where a run is interrupted: the request at which it dies, or loses a response.

/// Concurrent interrupted runs: most of their time they wait.
pub const AT_ONCE: usize = 4;

/// Which of so many requests are cut points: an early one, one in the middle and a late one; with `EXHAUSTIVE=1` each.
pub fn points(all: usize) -> Vec<usize> {
    if is_exhaustive() {
        return (1..=all).collect();
    }
    let mut few: Vec<usize> = [1, 3, 5]
        .into_iter()
        .map(|sixth| (all * sixth).div_ceil(6))
        .collect();
    few.dedup();
    few
}

/// `EXHAUSTIVE=1`: minutes for what seconds show in most cases.
pub fn is_exhaustive() -> bool {
    std::env::var_os("EXHAUSTIVE").is_some()
}
