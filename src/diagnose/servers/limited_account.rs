//! What the plugin cannot do with an account that is not an administrator.

use model::cluster::snapshot::Snapshot;

use crate::evidence::start_fault::system_tables_version;
use crate::report::advice::{ADMINISTRATOR_HINT, SpecChange};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::refusal::Refusal;
use crate::report::rules::unreadable::LIMITED_ACCOUNT;

/// The user that the plugin logs in as, if that is not an administrator.
#[must_use]
pub fn limited_account(snapshot: &Snapshot) -> Option<&str> {
    let mut members = snapshot.members.values();
    members.find_map(|member| member.server.known()?.limited_account.as_deref())
}

#[must_use]
pub fn limited_account_finding(snapshot: &Snapshot) -> Option<Finding> {
    let user = limited_account(snapshot)?;
    let summary = format!(
        "logged in as {user}, not as an administrator: only its own databases and sessions are visible"
    );
    Some(
        Finding::new(&LIMITED_ACCOUNT, summary)
            .with_evidence("CURRENT_USER()", user)
            .suggest(Verb::Explain, "MDB910"),
    )
}

/// Refuses an upgrade that may change the series, if neither the plugin nor the image would convert
/// the system tables afterwards.
#[must_use]
pub fn refuse_unconverted_upgrade(snapshot: &Snapshot, image: &str) -> Option<Refusal> {
    let user = limited_account(snapshot)?;
    let workload = snapshot.target_workload();
    let layout = &workload.pod_layout;
    let keeps_series = snapshot.servers_by_member().all(|(member, server)| {
        // After a downgrade, the way back to the series of the data converts nothing.
        let data = system_tables_version(snapshot, member)
            .filter(|it| it.is_of_later_series(&server.version));
        let version = data.as_ref().unwrap_or(&server.version);
        let series = format!(":{}.{}", version.major, version.minor);
        image
            .split_once(&series)
            .is_some_and(|(_, rest)| !rest.starts_with(|c: char| c.is_ascii_digit()))
    });
    if keeps_series || layout.upgrades_system_tables {
        return None;
    }

    let summary = format!("{user} may not convert the system tables, as a new series requires");
    let mut refusal =
        Refusal::new(&LIMITED_ACCOUNT, summary).with_evidence([ADMINISTRATOR_HINT.to_owned()]);
    let Some((variable, value)) = layout.profile.upgrade_variable else {
        return Some(refusal);
    };

    let path = workload.path();
    let change = SpecChange::SetVariable {
        container: layout.server_container.clone(),
        assignment: format!("{variable}={value}"),
    };
    if workload.overlapping_strategy.is_some() {
        let spec = serde_json::json!({});
        refusal = refusal.with_command(NextCommand::merge_into_spec(workload, spec));
    }
    Some(refusal
        .with_evidence([format!("or let the image convert them: set {variable}={value}, which restarts the server, and repeat the upgrade")])
        .with_command(change.of(&path))
        .suggest_kubectl(&format!("rollout status {path}")))
}

#[cfg(test)]
mod tests;
