//! Collects the statements of an application for `upgrade --check`.

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use api::{Api, PodRef};
use execute::upgrade_check::watch::StatementWatch;
use model::cluster::slow_log::SlowLogSummary;
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::statement_file::add_statement_file;
use model::failure::Failure;
use model::names::Ordinal;
use observe::inspect::logged_writes::read_logged_writes;
use observe::inspect::slow_log::read_slow_log;

use super::MAX_SILENCE;

const MAX_FILE_BYTES: u64 = 256 << 20;
const COLLECTION_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn read_statement_file(
    path: &Path,
    statements: &mut SlowLogSummary,
) -> Result<(), Failure> {
    let unusable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("{} cannot be read: {why}", path.display()))
    };
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| unusable(&error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(unusable(&"it has more than 256 MiB").with_hint("name a part of it"));
    }
    if bytes.iter().take(64).any(|it| *it == 0) {
        return Err(unusable(&"it is compressed, or no text in UTF-8"));
    }
    add_statement_file(&String::from_utf8_lossy(&bytes), statements)
        .map_err(|error| unusable(&format!("line {}: {}", error.line, error.message)))
}

/// Reads the slow logs and, unless these have all statements, the binary log of `primary`. Returns a
/// sentence for each kind of statement that they lack.
pub(super) async fn read_server_logs(
    api: &Api,
    (snapshot, primary): (&Snapshot, Ordinal),
    statements: &mut SlowLogSummary,
) -> Vec<String> {
    let mut gaps = Vec::new();
    for (member, _) in snapshot.servers_by_member() {
        let pod = PodRef::for_member(snapshot, member);
        let gap = match read_slow_log(api, &pod, 0, MAX_SILENCE, statements).await {
            Err(why) => format!("The slow log of {}: {why}.", pod.name),
            Ok(log) if !log.is_on || !log.uses_file => {
                "Most statements: the slow log is off.".to_owned()
            }
            Ok(log) if log.threshold_seconds > 0.0 => {
                format!(
                    "Most statements: the slow log has those of {} s or more.",
                    log.threshold_seconds
                )
            }
            Ok(_) => continue,
        };
        if !gaps.contains(&gap) {
            gaps.push(gap);
        }
    }
    if let Some(gap) = gaps.last_mut() {
        let pod = PodRef::for_member(snapshot, primary);
        match read_logged_writes(api, &pod, MAX_SILENCE, statements).await {
            Ok(true) => gap.push_str(" Some writes were taken from the binary log."),
            Ok(false) => {}
            Err(why) => gaps.push(format!("The binary log of {}: {why}.", pod.name)),
        }
    }
    gaps
}

/// What a watch lacks.
pub(super) struct WatchGaps {
    /// A sentence.
    pub unseen: String,
    /// A clause for each server whose watch has ended early.
    pub faults: Vec<String>,
}

/// Collects what all servers run during `period`.
pub(super) async fn watch_servers(
    api: &Api,
    snapshot: &Snapshot,
    period: Duration,
    statements: &mut SlowLogSummary,
) -> Result<WatchGaps, Failure> {
    let beginnings = snapshot.servers_by_member().map(async |(member, _)| {
        let pod = PodRef::for_member(snapshot, member);
        let failure = format!("{} cannot be watched", pod.name);
        (StatementWatch::begin(api, pod, period).await)
            .map_err(|why| Failure::unobserved(format!("{failure}: {why}")))
    });
    let mut watches = try_join_all(beginnings).await?;
    let (began_at, mut faults) = (Instant::now(), Vec::new());
    // A statement arrives in the second round after it has run.
    let mut final_rounds = 0;
    while final_rounds < 2 && !watches.is_empty() {
        let remaining = period.saturating_sub(began_at.elapsed());
        final_rounds += u32::from(remaining.is_zero());
        sleep(remaining.min(COLLECTION_INTERVAL)).await;
        for mut watch in std::mem::take(&mut watches) {
            match watch.collect(statements).await {
                Ok(()) => watches.push(watch),
                Err(why) => faults.push(format!(
                    "the watch of {} ended after {} s: {why}",
                    watch.pod.name,
                    began_at.elapsed().as_secs()
                )),
            }
        }
    }
    let skipped = if watches.iter().any(|watch| watch.has_skipped) {
        ", or that exceeded 4 MiB in a second"
    } else {
        ""
    };
    let unseen = format!(
        "Statements that did not run in these {} s{skipped}.",
        period.as_secs()
    );
    for watch in watches {
        let pod = watch.pod.name.clone();
        if let Err(failure) = watch.end().await {
            faults.push(format!(
                "it is unknown whether the general log of {pod} is off again: {failure}"
            ));
        }
    }
    Ok(WatchGaps { unseen, faults })
}
