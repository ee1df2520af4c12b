//! The journals of operations: they explain a StatefulSet that is scaled to 0 in the middle of one.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::depth::within;
use crate::api::Api;
use crate::api::objects::{Scope, list_journals};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::undertaking::Undertaking;

/// The journals of one namespace or of all. Optional.
pub struct Journals(Fact<Vec<Value>>);

impl Journals {
    pub async fn list(api: &Api, scope: Scope<'_>, limit: Duration) -> Self {
        Self(within(limit, list_journals(api, scope)).await)
    }

    /// Adds the journal of its StatefulSet to a snapshot. Of an older StatefulSet of the same name, only the last backup is still true.
    pub fn share(&self, snapshot: &mut Snapshot) {
        snapshot.objects.recorded_primary = self.recorded_primary(snapshot);
        let set_uid = snapshot.objects.stateful_set.uid.as_str();
        snapshot.objects.undertaking = match &self.0 {
            Fact::Known(_) => self
                .journal_of(snapshot)
                .map_or(Ok(Undertaking::default()), |map| {
                    read(map, map["data"]["setUid"] == set_uid)
                })
                .into(),
            Fact::Unknown(why) => Fact::Unknown(why.clone()),
        };
    }

    /// The server that was promoted last in the StatefulSet of a snapshot.
    pub fn recorded_primary(&self, snapshot: &Snapshot) -> Option<Ordinal> {
        let map = self.journal_of(snapshot)?;
        let is_of_this_set = map["data"]["setUid"] == snapshot.objects.stateful_set.uid.as_str();
        part(map, "primary").ok()?.filter(|_| is_of_this_set)
    }

    fn journal_of(&self, snapshot: &Snapshot) -> Option<&Value> {
        let set = &snapshot.objects.stateful_set;
        self.0.known().ok()?.iter().find(|map| {
            map["metadata"]["namespace"] == set.namespace.as_str()
                && map["metadata"]["labels"]["kubectl-mariadb/set"] == set.name.as_str()
        })
    }
}

fn read(map: &Value, is_of_this_set: bool) -> Result<Undertaking, Why> {
    let backup = part(map, "backup")?;
    if !is_of_this_set {
        return Ok(Undertaking {
            backup,
            ..Undertaking::default()
        });
    }
    Ok(Undertaking {
        unfinished: part(map, "current")?,
        stopped: part(map, "stopped")?,
        backup,
    })
}

fn part<T: DeserializeOwned>(map: &Value, name: &str) -> Result<Option<T>, Why> {
    let text = map["data"][name].as_str().unwrap_or("null");
    serde_json::from_str(text).map_err(|problem| {
        Why::Failed(format!(
            "`{name}` in the journal is not understood: {problem}"
        ))
    })
}
