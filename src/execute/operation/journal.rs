//! The ConfigMap that is lock and journal. It is only written by compare-and-swap (safety E1).

mod stored;

use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use api::Api;
use api::objects::list_config_maps;
use api::process::Clock;
use api::writes::{ChangeFailure, ResourceKind, apply_merge_patch, create_object, read_object};
use model::backup::LastBackup;
use model::cluster::journal_summary::JOURNAL_LABEL as LABEL;
use model::cluster::journal_summary::{MoveRecord, OpenMove, OperationResult, journal_name};
use model::failure::{Failure, FailureKind};
use model::kubernetes::Workload;
use model::names::{Target, in_journal_of};
use observe::inherit_restore;
use plan::lifecycle::events::JournalWriteError;
use plan::lifecycle::journal::{Journal, LockHolder, Operation, Outcome};
use plan::lifecycle::migration::migrate_operation;

pub use stored::StoredJournal;

const JOURNAL_DATA_KEYS: [&str; 3] = ["current", "stopped", "history"];
/// The journal format that this release writes, and the newest that it can read. A journal without
/// the key `format` has format 1 or 2, which differ only in the kinds of operations.
const FORMAT_VERSION: u32 = 3;
/// What precedes the name of a command in the key of its last result.
const RESULT_KEY_PREFIX: &str = "result.";
const WRITE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A local copy of a cluster's journal, with the `resourceVersion` and other state needed to update
/// it by compare-and-swap.
pub struct JournalHandle<'a> {
    api: &'a Api,
    target: &'a Target,
    clock: Clock,
    holder: LockHolder,
    retry_timeout: Duration,
    /// The `resourceVersion` of the ConfigMap; `None` if it does not exist yet.
    resource_version: Option<String>,
    pub journal: Journal,
    /// The current operation as it was just before the most recent write. It stays available here
    /// if that write ended the operation.
    previous_operation: Option<Operation>,
    last_write_instant_and_timestamp: (Instant, jiff::Timestamp),
}

/// Why a stored journal cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum JournalParseError {
    #[error(
        "it has format {format}, and this version reads formats up to {FORMAT_VERSION}: upgrade kubectl mariadb"
    )]
    UnsupportedFormat { format: String },
    #[error(
        "`{key}` in the journal cannot be parsed ({source}); a newer version of this plugin may have written it"
    )]
    InvalidJsonInKey {
        key: &'static str,
        source: serde_json::Error,
    },
}

impl From<JournalParseError> for ChangeFailure {
    fn from(error: JournalParseError) -> Self {
        Self::Rejected(error.to_string())
    }
}

impl<'a> JournalHandle<'a> {
    /// Reads the journal of a cluster, which is empty if there is none. Fails if it cannot be read
    /// or parsed.
    pub async fn read(
        api: &'a Api,
        target: &'a Target,
        holder: LockHolder,
        clock: Clock,
        retry_timeout: Duration,
    ) -> Result<Self, Failure> {
        let (resource_version, journal) = load_journal(api, target)
            .await
            .map_err(|cause| journal_failure(cause, target))?;
        Ok(Self {
            api,
            target,
            clock,
            holder,
            retry_timeout,
            resource_version,
            journal,
            previous_operation: None,
            last_write_instant_and_timestamp: (Instant::now(), clock.now()),
        })
    }

    /// Reads the journal of another StatefulSet, for the same client.
    pub(crate) async fn read_other<'b>(
        &self,
        target: &'b Target,
    ) -> Result<JournalHandle<'b>, Failure>
    where
        'a: 'b,
    {
        let holder = self.holder.clone();
        JournalHandle::read(self.api, target, holder, self.clock, self.retry_timeout).await
    }

    /// Reloads the journal from the API server.
    pub async fn refresh(&mut self) -> Result<(), Failure> {
        (self.resource_version, self.journal) = load_journal(self.api, self.target)
            .await
            .map_err(|cause| journal_failure(cause, self.target))?;
        Ok(())
    }

    #[must_use]
    pub const fn holder(&self) -> &LockHolder {
        &self.holder
    }

    #[must_use]
    pub fn now(&self) -> jiff::Timestamp {
        self.clock.now()
    }

    /// Returns the time since this program last wrote the journal. It is the larger of the
    /// monotonic and the wall-clock time, because the monotonic clock stops while the machine
    /// sleeps.
    #[must_use]
    pub(crate) fn time_since_write(&self) -> Duration {
        let wall_clock_age = self
            .clock
            .now()
            .duration_since(self.last_write_instant_and_timestamp.1);
        self.last_write_instant_and_timestamp
            .0
            .elapsed()
            .max(Duration::try_from(wall_clock_age).unwrap_or_default())
    }

    /// Applies `change` to the journal, and writes it to the API server. Fails if another client
    /// has taken over the operation. A stop request from another client is not a conflict, and is
    /// preserved.
    pub async fn write(&mut self, change: impl Fn(&mut Journal)) -> Result<(), JournalWriteError> {
        let mut failing_since = None;
        let now = self.clock.now();
        self.previous_operation
            .clone_from(&self.journal.current_operation);

        loop {
            // The same value in every attempt, so that a write whose response was lost is
            // recognized.
            let mut next = self.journal.clone();
            change(&mut next);
            if let Some(operation) = &mut next.current_operation {
                operation.heartbeat_counter += 1;
                operation.lock_renewed_at = now;
            }

            let cause = match self.write_config_map(&next).await {
                Ok(stored) => {
                    self.update_after_write(&stored, next);
                    return Ok(());
                }
                Err(cause) => cause,
            };
            // The process may have slept during the first attempt.
            let started_at = *failing_since.get_or_insert_with(Instant::now);
            if matches!(
                cause,
                ChangeFailure::Forbidden(_) | ChangeFailure::Rejected(_)
            ) {
                return Err(JournalWriteError::Failed(journal_failure(
                    cause,
                    self.target,
                )));
            }

            match load_journal(self.api, self.target).await {
                // The response was lost, but the journal was written.
                Ok((resource_version, found)) if found == next.to_stored() => {
                    (self.resource_version, self.journal) = (resource_version, next);
                    self.last_write_instant_and_timestamp = (Instant::now(), self.clock.now());
                    return Ok(());
                }
                Ok((resource_version, found)) if self.can_overwrite(&found) => {
                    (self.resource_version, self.journal) = (resource_version, found);
                }
                Ok((_, found)) => {
                    return Err(JournalWriteError::TakenOver(
                        found
                            .current_operation
                            .and_then(|operation| operation.lock_holder),
                    ));
                }
                Err(cause @ (ChangeFailure::Forbidden(_) | ChangeFailure::Rejected(_))) => {
                    return Err(JournalWriteError::Failed(journal_failure(
                        cause,
                        self.target,
                    )));
                }
                Err(cause) if started_at.elapsed() > self.retry_timeout => {
                    return Err(JournalWriteError::Failed(journal_failure(
                        cause,
                        self.target,
                    )));
                }
                Err(_) => {}
            }

            if started_at.elapsed() > self.retry_timeout {
                return Err(JournalWriteError::Failed(journal_failure(
                    cause,
                    self.target,
                )));
            }
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
        }
    }

    /// Ends the current operation, and moves it to the history.
    pub async fn end_operation(&mut self, outcome: Outcome) -> Result<(), JournalWriteError> {
        let who = self.holder.user_at_host.clone();
        let now = self.now();
        self.write(|journal| journal.end_operation(outcome, &who, now))
            .await
    }

    /// Aborts the current operation if it is of a kind that other operations may replace, so that
    /// nothing is left to resume. A failed write is ignored, because the next operation replaces
    /// this one anyway.
    pub async fn abort_if_preemptible(&mut self) {
        if self
            .journal
            .current_operation
            .as_ref()
            .is_some_and(|operation| operation.goal.is_preemptible())
        {
            self.end_operation(Outcome::Aborted).await.ok();
        }
    }

    /// The current operation, or the one that this program has just ended.
    #[must_use]
    pub fn current_or_last_operation(&self) -> Option<&Operation> {
        self.journal
            .current_operation
            .as_ref()
            .or(self.previous_operation.as_ref())
    }

    /// Asks the holder of the operation to stop after the current step, without changing the
    /// heartbeat. Fails with [`JournalWriteError::TakenOver`] if no client holds the operation any
    /// more.
    pub async fn request_stop(&mut self) -> Result<(), JournalWriteError> {
        let started_at = Instant::now();
        loop {
            let mut next = self.journal.clone();
            match &mut next.current_operation {
                Some(operation) if operation.lock_holder.is_some() => {
                    operation.is_stop_requested = true;
                }
                _ => return Err(JournalWriteError::TakenOver(None)),
            }

            match self.write_config_map(&next).await {
                Ok(_) => return Ok(()),
                Err(cause) if started_at.elapsed() > self.retry_timeout => {
                    return Err(JournalWriteError::Failed(journal_failure(
                        cause,
                        self.target,
                    )));
                }
                Err(cause @ (ChangeFailure::Forbidden(_) | ChangeFailure::Rejected(_))) => {
                    return Err(JournalWriteError::Failed(journal_failure(
                        cause,
                        self.target,
                    )));
                }
                Err(_) => self.refresh().await.map_err(JournalWriteError::Failed)?,
            }
        }
    }

    /// Whether this program may overwrite the stored journal `found`. That is forbidden if another
    /// client has begun, taken over or continued an operation.
    fn can_overwrite(&self, found: &Journal) -> bool {
        match (&self.journal.current_operation, &found.current_operation) {
            (None, None) => self.journal.history == found.history,
            (Some(own), Some(found)) => {
                own.lock_holder == found.lock_holder
                    && own.heartbeat_counter == found.heartbeat_counter
                    && own.started_at == found.started_at
            }
            _ => false,
        }
    }

    fn update_after_write(&mut self, stored: &Value, journal: Journal) {
        self.resource_version = stored["metadata"]["resourceVersion"]
            .as_str()
            .map(str::to_owned);
        self.journal = journal;
        self.last_write_instant_and_timestamp = (Instant::now(), self.clock.now());
    }

    async fn write_config_map(&self, journal: &Journal) -> Result<Value, ChangeFailure> {
        let journal = journal.to_stored();
        let namespace = self.target.namespace.as_str();
        let name = journal_name(&self.target.name);
        let mut data = in_journal_of(&self.target.name, || {
            serde_json::Result::Ok(json!({
                "format": FORMAT_VERSION.to_string(),
                "setUid": journal.stateful_set_uid,
                "current": journal.current_operation.as_ref().map(serde_json::to_string).transpose()?,
                "suspended": journal.suspended_operation.as_ref().map(serde_json::to_string).transpose()?,
                "stopped": journal.stop_record.as_ref().map(serde_json::to_string).transpose()?,
                "history": (!journal.history.is_empty()).then(|| serde_json::to_string(&journal.history)).transpose()?,
                "primary": journal.last_promotion_target.map(|ordinal| json!(ordinal).to_string()),
            }))
        })
        .map_err(|problem| ChangeFailure::Rejected(problem.to_string()))?;
        if !journal.peer_set_names.is_empty() || !self.journal.peer_set_names.is_empty() {
            data["peers"] = json!(json!(journal.peer_set_names).to_string());
        }
        if journal.removed_replicas != self.journal.removed_replicas {
            data["removed"] = json!(
                journal
                    .removed_replicas
                    .as_ref()
                    .map(|it| json!(it).to_string())
            );
        }
        if journal.move_record.is_none() && self.journal.move_record.is_some() {
            data["moved"] = Value::Null;
        }
        if journal.gitops != self.journal.gitops {
            data["gitops"] = json!(json!(journal.gitops).to_string());
        }
        if let Some(promoted_at) = journal.last_promotion_at {
            data["promoted"] = json!(json!(promoted_at).to_string());
        }

        match &self.resource_version {
            Some(resource_version) => {
                let patch =
                    json!({"metadata": {"resourceVersion": resource_version}, "data": data});
                apply_merge_patch(self.api, ResourceKind::ConfigMaps, namespace, &name, &patch)
                    .await
            }
            None => {
                if let Some(data) = data.as_object_mut() {
                    data.retain(|_, value| !value.is_null());
                }
                create_object(
                    self.api,
                    ResourceKind::ConfigMaps,
                    namespace,
                    &new_config_map(self.target, &data),
                )
                .await
            }
        }
    }
}

/// Stores the last backup of a cluster in its journal, where `status` reads it.
pub async fn record_backup(
    api: &Api,
    target: &Target,
    workload: &Workload,
    backup: &LastBackup,
) -> Result<(), ChangeFailure> {
    let data = json!({"backup": json!(backup).to_string(), "backupOf": workload.recorded_kind()});
    write_unlocked_keys(api, target, workload, data).await
}

/// Stores that a backup of a cluster has passed a restore test.
pub async fn record_backup_test(
    api: &Api,
    target: &Target,
    workload: &Workload,
    tested_at: Timestamp,
) -> Result<(), ChangeFailure> {
    let data = json!({"backupTested": json!(tested_at).to_string(), "backupTestedOf": workload.recorded_kind()});
    write_unlocked_keys(api, target, workload, data).await
}

/// Stores, or with `None` forgets, that the data of a cluster has moved.
pub async fn record_move(
    api: &Api,
    target: &Target,
    workload: &Workload,
    moved: Option<&MoveRecord>,
) -> Result<(), ChangeFailure> {
    let data = json!({"moved": moved.map(|it| json!(it).to_string())});
    write_unlocked_keys(api, target, workload, data).await
}

/// Stores, or with `None` forgets, that a cluster has a part in an unfinished move.
pub(crate) async fn record_open_move(
    api: &Api,
    target: &Target,
    workload: &Workload,
    open: Option<&OpenMove>,
) -> Result<(), ChangeFailure> {
    let data = json!({"moving": open.map(|it| json!(it).to_string())});
    write_unlocked_keys(api, target, workload, data).await
}

/// Stores the result of an operation for `operation show`, in place of the last one of its command.
pub async fn record_result(
    api: &Api,
    target: &Target,
    result: &OperationResult,
) -> Result<(), ChangeFailure> {
    let key = format!("{RESULT_KEY_PREFIX}{}", result.operation.replace(' ', "-"));
    let patch = json!({"data": {key: json!(result).to_string()}});
    let name = journal_name(&target.name);
    apply_merge_patch(
        api,
        ResourceKind::ConfigMaps,
        &target.namespace,
        &name,
        &patch,
    )
    .await
    .map(drop)
}

/// Writes keys that are no part of the lock. The other keys are not needed or changed.
async fn write_unlocked_keys(
    api: &Api,
    target: &Target,
    workload: &Workload,
    mut data: Value,
) -> Result<(), ChangeFailure> {
    let name = journal_name(&target.name);
    let patch = json!({"data": data});
    let merged = apply_merge_patch(
        api,
        ResourceKind::ConfigMaps,
        &target.namespace,
        &name,
        &patch,
    )
    .await;
    if !matches!(merged, Err(ChangeFailure::NotFound)) {
        return merged.map(drop);
    }

    if let Some(data) = data.as_object_mut() {
        data.retain(|_, value| !value.is_null());
    }
    data["format"] = json!(FORMAT_VERSION.to_string());
    data["setUid"] = json!(workload.uid);
    create_object(
        api,
        ResourceKind::ConfigMaps,
        &target.namespace,
        &new_config_map(target, &data),
    )
    .await
    .map(drop)
}

/// Builds the journal ConfigMap for a cluster that has none yet.
fn new_config_map(target: &Target, data: &Value) -> Value {
    let labels = [LABEL, ("kubectl-mariadb/set", &target.name)];
    let metadata = ObjectMeta {
        name: Some(journal_name(&target.name)),
        labels: Some(labels.map(|(key, value)| (key.into(), value.into())).into()),
        ..Default::default()
    };
    let mut config_map = json!(ConfigMap {
        metadata,
        ..Default::default()
    });
    config_map["data"] = data.clone();
    config_map
}

async fn load_journal(
    api: &Api,
    target: &Target,
) -> Result<(Option<String>, Journal), ChangeFailure> {
    match read_object(
        api,
        ResourceKind::ConfigMaps,
        &target.namespace,
        &journal_name(&target.name),
    )
    .await
    {
        Ok(mut config_map) => {
            let stored_uid = config_map["data"]["setUid"].clone();
            Box::pin(inherit_restore(api, &mut config_map))
                .await
                .map_err(|it| ChangeFailure::NotRun(it.to_string()))?;
            let resource_version = config_map["metadata"]["resourceVersion"]
                .as_str()
                .map(str::to_owned);
            let mut journal = parse_journal(&config_map, target)?;
            if config_map["data"]["setUid"] != stored_uid
                && let Some(restore) = &mut journal.current_operation
            {
                restore.adopt_new_workload();
            }
            Ok((resource_version, journal))
        }
        Err(ChangeFailure::NotFound) => Ok((None, Journal::default())),
        Err(cause) => Err(cause),
    }
}

/// Parses the journal in a ConfigMap.
fn parse_journal(config_map: &Value, target: &Target) -> Result<Journal, JournalParseError> {
    in_journal_of(&target.name, || parse_journal_data(&config_map["data"]))
}

fn parse_journal_data(data: &Value) -> Result<Journal, JournalParseError> {
    if let Some(format) = data["format"].as_str().filter(|format| {
        !format
            .parse()
            .is_ok_and(|format: u32| format <= FORMAT_VERSION)
    }) {
        return Err(JournalParseError::UnsupportedFormat {
            format: format.to_owned(),
        });
    }

    let keys = data.as_object().into_iter().flatten();
    let mut results: Vec<OperationResult> = keys
        .filter(|(key, _)| key.starts_with(RESULT_KEY_PREFIX))
        .filter_map(|(_, text)| serde_json::from_str(text.as_str()?).ok())
        .collect();
    results.sort_by_key(|result| std::cmp::Reverse(result.ended));

    let [current, stopped, history] = JOURNAL_DATA_KEYS;
    Ok(Journal {
        results,
        move_record: parse_journal_key(data, "moved").unwrap_or_default(),
        open_move: parse_journal_key(data, "moving").unwrap_or_default(),
        stateful_set_uid: data["setUid"].as_str().unwrap_or_default().to_owned(),
        current_operation: parse_journal_key(data, current)?
            .map(parse_operation)
            .transpose()?,
        suspended_operation: parse_journal_key(data, "suspended")?
            .filter(|_| data[current].is_string())
            .map(|it| parse_operation(it).map(Box::new))
            .transpose()?,
        stop_record: parse_journal_key(data, stopped)?,
        history: parse_journal_key(data, history)?.unwrap_or_default(),
        gitops: parse_journal_key(data, "gitops")?.unwrap_or_default(),
        // Only one piece of evidence among others: if it is damaged, no command has to fail.
        last_promotion_target: parse_journal_key(data, "primary").unwrap_or_default(),
        removed_replicas: parse_journal_key(data, "removed").unwrap_or_default(),
        last_promotion_at: parse_journal_key(data, "promoted").unwrap_or_default(),
        peer_set_names: parse_journal_key(data, "peers")
            .ok()
            .flatten()
            .unwrap_or_default(),
    })
}

fn parse_journal_key<T: DeserializeOwned>(
    data: &Value,
    key: &'static str,
) -> Result<Option<T>, JournalParseError> {
    let Some(text) = data[key].as_str() else {
        return Ok(None);
    };
    serde_json::from_str(text)
        .map(Some)
        .map_err(|source| JournalParseError::InvalidJsonInKey { key, source })
}

fn parse_operation(stored: Value) -> Result<Operation, JournalParseError> {
    serde_json::from_value(migrate_operation(stored)).map_err(|source| {
        JournalParseError::InvalidJsonInKey {
            key: JOURNAL_DATA_KEYS[0],
            source,
        }
    })
}

fn journal_failure(cause: ChangeFailure, target: &Target) -> Failure {
    let name = journal_name(&target.name);
    match cause {
        ChangeFailure::Forbidden(permission) => {
            Failure::new(FailureKind::Forbidden, format!("configmaps \"{name}\", the journal of this cluster, is forbidden"))
                .with_hint(format!("you need the permission to {permission}"))
        }
        ChangeFailure::Rejected(_)
        | ChangeFailure::SqlError { .. }
        | ChangeFailure::NotRun(_)
        | ChangeFailure::Busy(_) => Failure::other(format!("the journal {name} cannot be used: {cause}"),
        )
        .with_hint(format!("to remove the lock and keep the record: `kubectl mariadb operation abort {} --give-up`", target.name)),
        ChangeFailure::NotFound | ChangeFailure::Conflict | ChangeFailure::AlreadyExists => {
            Failure::other(format!("the journal {name} could not be written, because other clients keep changing it"))
        }
        ChangeFailure::OutcomeUnknown(message) => Failure::new(FailureKind::Unreachable, format!("the journal {name} cannot be reached: {message}")),
    }
}

/// Lists the journals in a namespace that contain a current or past operation, each with its
/// cluster. Fails if a journal cannot be parsed.
pub async fn list_operation_journals(
    api: &Api,
    namespace: &str,
) -> Result<Vec<(Target, Journal)>, Failure> {
    let selector = format!("{}={}", LABEL.0, LABEL.1);
    let config_maps = list_config_maps(api, namespace, &selector).await?;

    let mut journals = Vec::new();
    for config_map in config_maps {
        let Some(set) = config_map["metadata"]["labels"]["kubectl-mariadb/set"].as_str() else {
            continue;
        };
        let target = Target {
            namespace: namespace.to_owned(),
            name: set.to_owned(),
        };
        let journal = parse_journal(&config_map, &target)
            .map_err(|error| journal_failure(error.into(), &target))?;
        if journal.current_operation.is_some()
            || journal.stop_record.is_some()
            || !journal.history.is_empty()
        {
            journals.push((target, journal));
        }
    }

    Ok(journals)
}
