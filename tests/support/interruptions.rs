//! Where a run is interrupted: the request at which it dies, or loses a response.

/// How many interrupted runs execute concurrently; they mostly wait.
pub const CONCURRENT_RUNS: usize = 4;

/// Chooses at which of `request_count` requests to interrupt a run: an early, a middle and a late
/// one, or each with `EXHAUSTIVE=1`.
pub fn interruption_points(request_count: usize) -> Vec<usize> {
    if is_exhaustive() {
        return (1..=request_count).collect();
    }
    let mut points: Vec<usize> = [1, 3, 5]
        .into_iter()
        .map(|sixth| (request_count * sixth).div_ceil(6))
        .collect();
    points.dedup();
    points
}

/// Whether `EXHAUSTIVE` is set. Tests then take minutes to try every case, where seconds find most
/// faults.
pub fn is_exhaustive() -> bool {
    std::env::var_os("EXHAUSTIVE").is_some()
}
