//! Reads the journals of operations, which explain states such as a StatefulSet that is scaled to 0
//! in the middle of one.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::options::unknown_on_timeout;
use crate::api::Api;
use crate::api::objects::{NamespaceScope, list_journals};
use crate::model::fact::{Fact, Why};
use crate::model::journal_summary::JournalSummary;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// The journal ConfigMaps of one namespace or of all; unknown if they cannot be listed.
pub struct ListedJournals(Fact<Vec<Value>>);

impl ListedJournals {
    pub async fn list(api: &Api, scope: NamespaceScope<'_>, limit: Duration) -> Self {
        Self(unknown_on_timeout(limit, list_journals(api, scope)).await)
    }

    /// Adds the cluster's journal to a snapshot. If the journal belongs to a deleted StatefulSet of
    /// the same name, only its last backup is used.
    pub fn add_to_snapshot(&self, snapshot: &mut Snapshot) {
        snapshot.objects.last_promoted_member = self.recorded_primary(snapshot);
        let set_uid = snapshot.objects.stateful_set.uid.as_str();
        snapshot.objects.journal_summary = match &self.0 {
            Fact::Known(_) => self
                .find_config_map(snapshot)
                .map_or(Ok(JournalSummary::default()), |config_map| {
                    parse_summary(config_map, config_map["data"]["setUid"] == set_uid)
                })
                .into(),
            Fact::Unknown(why) => Fact::Unknown(why.clone()),
        };
    }

    /// Returns the member that was last promoted to primary, according to the cluster's journal.
    pub fn recorded_primary(&self, snapshot: &Snapshot) -> Option<Ordinal> {
        let config_map = self.find_config_map(snapshot)?;
        let is_of_this_set =
            config_map["data"]["setUid"] == snapshot.objects.stateful_set.uid.as_str();
        parse_journal_key(config_map, "primary")
            .ok()?
            .filter(|_| is_of_this_set)
    }

    fn find_config_map(&self, snapshot: &Snapshot) -> Option<&Value> {
        let set = &snapshot.objects.stateful_set;
        self.0.as_result().ok()?.iter().find(|config_map| {
            config_map["metadata"]["namespace"] == set.namespace.as_str()
                && config_map["metadata"]["labels"]["kubectl-mariadb/set"] == set.name.as_str()
        })
    }
}

fn parse_summary(config_map: &Value, is_of_this_set: bool) -> Result<JournalSummary, Why> {
    let last_backup = parse_journal_key(config_map, "backup")?;
    if !is_of_this_set {
        return Ok(JournalSummary {
            last_backup,
            ..JournalSummary::default()
        });
    }
    Ok(JournalSummary {
        unfinished_operation: parse_journal_key(config_map, "current")?,
        stop_record: parse_journal_key(config_map, "stopped")?,
        last_backup,
    })
}

fn parse_journal_key<T: DeserializeOwned>(
    config_map: &Value,
    name: &str,
) -> Result<Option<T>, Why> {
    let text = config_map["data"][name].as_str().unwrap_or("null");
    serde_json::from_str(text).map_err(|problem| {
        Why::Failed(format!(
            "`{name}` in the journal is not understood: {problem}"
        ))
    })
}
