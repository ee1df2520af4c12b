//! Saves the transactions that only one server has.

use std::fmt::Display;
use std::path::Path;

use api::{Api, PodRef};
use diagnose::replication::errant;
use execute::backup::errant::save_errant_transactions;
use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use model::names::Ordinal;
use observe::ObserveOptions;

use super::new_file::ensure_can_create_file;
use crate::output::errant::SavedTransactions;

/// Saves the transactions that the server of `ordinal` has and `primary` lacks. If there are none,
/// no file is created.
pub async fn save_errant_to_file(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
    (ordinal, primary): (Ordinal, Ordinal),
    file: &Path,
) -> Result<SavedTransactions, Failure> {
    ensure_can_create_file(file)?;
    observe::add_binlog_starts(api, snapshot, observe_options).await;

    let pod = PodRef::for_member(snapshot, ordinal);
    let not_saved_error = |kind, cause: &dyn Display| {
        let name = &snapshot.target.name;
        let pod = &pod.name;
        Failure::new(kind, format!("the transactions of {pod} were not all saved: {cause}"))
            .with_hint(format!("save all of its data instead: `kubectl mariadb backup create {name} --from {pod} --to {pod}.sql`"))
    };
    let gtids = errant::errant_transactions(snapshot, ordinal, primary)
        .map_err(|why| not_saved_error(FailureKind::Unobserved, &why))?;
    let empty_report = SavedTransactions::empty(snapshot, ordinal, primary);
    if gtids.is_empty() {
        return Ok(empty_report);
    }

    let extracted = save_errant_transactions(api, &pod, &gtids, file)
        .await
        .map_err(|error| not_saved_error(FailureKind::Other, &error))?;
    let incompleteness = match errant::binlog_contains_all_errant(snapshot, ordinal, &gtids) {
        Some(true) => return Ok(empty_report.with_saved_file(file, &extracted)),
        Some(false) => "earlier ones were purged from its binary log",
        None => "it is unknown whether earlier ones were purged from its binary log",
    };
    Err(not_saved_error(
        FailureKind::Other,
        &format!(
            "{} has the last {}, but {incompleteness}",
            file.display(),
            extracted.transaction_count
        ),
    ))
}
