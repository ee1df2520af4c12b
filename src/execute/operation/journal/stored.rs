//! Reads and abandons a journal that may be damaged, or of a newer version.

use serde_json::{Value, json};

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, apply_merge_patch, read_object};
use diagnose::galera::stop_record::ClusterStopRecord;
use model::cluster::journal_summary::journal_name;
use model::failure::Failure;
use model::kubernetes::gitops::record::GitOpsRecord;
use model::names::Target;
use plan::lifecycle::journal::{FinishedOperation, GIVEN_UP_OPERATION_KEY, Journal, LockHolder};

use super::{FORMAT_VERSION, JournalParseError, journal_failure, parse_journal, parse_journal_key};

/// The stored journal, whether it can be parsed or not.
pub struct StoredJournal {
    config_map: Value,
    pub journal: Result<Journal, JournalParseError>,
}

impl StoredJournal {
    /// Reads the stored journal of a cluster; `None` if there is none.
    pub async fn read(api: &Api, target: &Target) -> Result<Option<Self>, Failure> {
        match read_object(
            api,
            ResourceKind::ConfigMaps,
            &target.namespace,
            &journal_name(&target.name),
        )
        .await
        {
            Ok(config_map) => Ok(Some(Self {
                journal: parse_journal(&config_map, target),
                config_map,
            })),
            Err(ChangeFailure::NotFound) => Ok(None),
            Err(cause) => Err(journal_failure(cause, target)),
        }
    }

    /// Whether the journal prevents new operations from starting: it has an unfinished operation,
    /// or it cannot be parsed.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.journal
            .as_ref()
            .map_or(true, |journal| journal.current_operation.is_some())
    }

    /// Returns the client that holds the lock, or `None` if there is no holder. `Some(None)` means
    /// that the holder is unknown, because the journal has an operation that cannot be parsed.
    #[must_use]
    pub fn holder(&self) -> Option<Option<&LockHolder>> {
        match &self.journal {
            Ok(journal) => journal
                .current_operation
                .as_ref()?
                .lock_holder
                .as_ref()
                .map(Some),
            Err(_) => self.config_map["data"]["current"]
                .is_string()
                .then_some(None),
        }
    }

    /// The journal as it applies to the workload with this uid. `None` if it cannot be parsed.
    #[must_use]
    pub fn for_workload(&self, uid: &str) -> Option<Journal> {
        let mut journal = self.journal.as_ref().ok()?.clone();
        if let Some(operation) = &mut journal.current_operation
            && self.config_map["data"]["setUid"] != uid
        {
            operation.adopt_new_workload();
        }
        Some(journal)
    }

    /// Whether this journal stores exactly the same current operation as `earlier`.
    #[must_use]
    pub fn has_same_operation_as(&self, earlier: &Self) -> bool {
        self.config_map["data"]["current"] == earlier.config_map["data"]["current"]
    }

    /// Abandons the current operation, which releases the lock. The operation's JSON is kept under
    /// another key of the ConfigMap.
    ///
    /// # Errors
    /// Another client has changed the journal after it was read, or the journal cannot be written.
    pub async fn abandon_operation(
        &self,
        api: &Api,
        target: &Target,
        by: &str,
        at: jiff::Timestamp,
    ) -> Result<(), Failure> {
        let name = journal_name(&target.name);
        let stored = &self.config_map["data"];
        let mut data = json!({
            "current": stored["suspended"],
            "suspended": null,
            GIVEN_UP_OPERATION_KEY: stored["current"],
        });
        if let Ok(journal) = &self.journal {
            let mut journal = journal.clone();
            journal.give_up(by, at);
            data["history"] = json!(json!(journal.history).to_string());
            if journal.stop_record.is_none() {
                data["stopped"] = Value::Null;
            }
        } else {
            // A newer format, and other parts that cannot be parsed, would also prevent every
            // command.
            data["format"] = json!(FORMAT_VERSION.to_string());
            let history =
                parse_journal_key::<Vec<FinishedOperation>>(&self.config_map["data"], "history");
            let stopped =
                parse_journal_key::<ClusterStopRecord>(&self.config_map["data"], "stopped");
            let gitops = parse_journal_key::<GitOpsRecord>(&self.config_map["data"], "gitops");
            for (key, is_broken) in [
                ("history", history.is_err()),
                ("stopped", stopped.is_err()),
                ("gitops", gitops.is_err()),
            ] {
                if is_broken {
                    data[key] = Value::Null;
                    data[format!("{GIVEN_UP_OPERATION_KEY}.{key}")] =
                        self.config_map["data"][key].clone();
                }
            }
        }

        let patch = json!({"metadata": {"resourceVersion": self.config_map["metadata"]["resourceVersion"]}, "data": data});
        apply_merge_patch(
            api,
            ResourceKind::ConfigMaps,
            &target.namespace,
            &name,
            &patch,
        )
        .await
        .map(drop)
        .map_err(|cause| journal_failure(cause, target))
    }
}
