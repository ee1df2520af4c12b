//! Reads the journals of operations, which explain states such as a StatefulSet that is scaled to 0
//! in the middle of one.

use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use api::Api;
use api::lookup::workloads::get_workload;
use api::objects::{NamespaceScope, list_claims, list_journals};
use api::writes::gitops::has_pause_ended;
use diagnose::backup::data_location::DataLocation;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::operation::goal::Goal;
use diagnose::volumes::data_volume::may_have_data_from;
use model::cluster::journal_summary::{
    GitOpsPauseSummary, JournalSummary, MoveRecord, OpenMove, RecordedPeers, RestoreProgress,
};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Failure, FailureKind};
use model::kubernetes::Workload;
use model::kubernetes::gitops::record::GitOpsRecord;
use model::names::{Target, in_journal_of};

use crate::options::unknown_on_timeout;

/// The label with the name of a journal's StatefulSet.
const SET_LABEL: &str = "kubectl-mariadb/set";

/// The journal ConfigMaps of one namespace or of all; unknown if they cannot be listed.
pub struct ListedJournals(Fact<Vec<Value>>);

impl ListedJournals {
    pub async fn list(api: &Api, scope: NamespaceScope<'_>, limit: Duration) -> Self {
        let listing = async {
            let mut journals = list_journals(api, scope).await;
            if let Fact::Known(known) = &mut journals {
                let checks = known
                    .iter_mut()
                    .map(|it| Box::pin(inherit_restore(api, it)));
                if let Err(failure) = futures::future::try_join_all(checks).await {
                    return Fact::Unknown(Why::Failed(failure.to_string()));
                }
            }
            journals
        };
        let mut journals = unknown_on_timeout(limit, listing).await;
        if let Fact::Known(journals) = &mut journals {
            let checks = journals
                .iter_mut()
                .map(|it| Box::pin(drop_ended_pause(api, it)));
            tokio::time::timeout(limit, futures::future::join_all(checks))
                .await
                .ok();
        }
        Self(journals)
    }

    /// Adds the cluster's journals to a snapshot. If a journal belongs to a deleted StatefulSet of
    /// the same name, only its last backup is used.
    pub fn add_to_snapshot(&self, snapshot: &mut Snapshot) {
        if !snapshot.has_peers() {
            self.add_records_to_snapshot(snapshot);
        }
        self.add_summary_to_snapshot(snapshot);
    }

    pub(crate) fn add_summary_to_snapshot(&self, snapshot: &mut Snapshot) {
        let summaries = snapshot.workloads().map(|set| self.summary(set));
        let summaries: Result<Vec<JournalSummary>, Why> = summaries.collect();
        let joined = summaries.map(|all| all.into_iter().reduce(JournalSummary::join_peer));
        snapshot.objects.journal_summary = joined.map(Option::unwrap_or_default).into();
    }

    /// Adds the last promotion and the recorded peers to the snapshot of a single StatefulSet.
    pub(crate) fn add_records_to_snapshot(&self, snapshot: &mut Snapshot) {
        snapshot.objects.last_promoted_member = self.record(snapshot.target_workload(), "primary");
        snapshot.objects.removed_replicas =
            Vec::from_iter(self.record(snapshot.target_workload(), "removed"));
        snapshot.objects.recorded_peers = self.recorded_peers(snapshot.target_workload());
    }

    pub(crate) fn recorded_peers(&self, set: &Workload) -> RecordedPeers {
        let has_key = |key| self.record::<IgnoredAny>(set, key).is_some();
        let names = self.record(set, "peers");
        RecordedPeers {
            names: names
                .filter(|_| {
                    has_key("current")
                        || has_key("primary")
                        || self.find_config_map(set).is_some_and(has_stopped_peers)
                })
                .unwrap_or_default(),
            promoted_at: self.record(set, "promoted"),
        }
    }

    fn summary(&self, set: &Workload) -> Result<JournalSummary, Why> {
        self.0.required()?;
        self.find_config_map(set)
            .map_or(Ok(JournalSummary::default()), |config_map| {
                parse_summary(config_map, set)
            })
    }

    /// The value of one key in the journal of `set`, if it can be parsed.
    fn record<T: DeserializeOwned>(&self, set: &Workload, key: &str) -> Option<T> {
        let config_map = self
            .find_config_map(set)
            .filter(|config_map| config_map["data"]["setUid"] == set.uid.as_str())?;
        in_journal_of(&set.name, || parse_journal_key(config_map, key)).ok()?
    }

    fn find_config_map(&self, set: &Workload) -> Option<&Value> {
        self.0.known()?.iter().find(|config_map| {
            config_map["metadata"]["namespace"] == set.namespace.as_str()
                && config_map["metadata"]["labels"][SET_LABEL] == set.name.as_str()
        })
    }
}

/// The StatefulSet whose journal has the unfinished operation of `named`'s cluster: a peer, if the
/// operation was begun there, and otherwise `named` itself.
pub async fn find_operation_target(api: &Api, named: &Target) -> Target {
    find_journal_owner(api, named, |it| it["data"].get("current").is_some()).await
}

/// The StatefulSet whose journal records the stop of `named`'s cluster, or else `named` itself.
pub async fn find_stop_target(api: &Api, named: &Target) -> Target {
    find_journal_owner(api, named, has_stopped_peers).await
}

/// What `stop` has recorded about `set`. `None` also if the journal cannot be read.
pub async fn read_stop_record(
    api: &Api,
    set: &Workload,
    limit: Duration,
) -> Option<ClusterStopRecord> {
    let listing = list_journals(api, NamespaceScope::Namespace(&set.namespace));
    ListedJournals(unknown_on_timeout(limit, listing).await).record(set, "stopped")
}

fn has_stopped_peers(journal: &Value) -> bool {
    let record = parse_journal_key::<Value>(journal, "stopped")
        .ok()
        .flatten();
    record.is_some_and(|it| it.pointer("/servers/workloads/1").is_some())
}

async fn find_journal_owner(api: &Api, named: &Target, is_wanted: fn(&Value) -> bool) -> Target {
    let journals = list_journals(api, NamespaceScope::Namespace(&named.namespace)).await;
    let listed = journals.known_items();
    let wanted = listed.filter(|it| is_wanted(it)).filter_map(|it| {
        let peers: Option<Vec<String>> = parse_journal_key(it, "peers").ok()?;
        Some((
            it["metadata"]["labels"][SET_LABEL].as_str()?,
            peers.unwrap_or_default(),
        ))
    });

    let owner = wanted
        .filter(|(set, peers)| *set == named.name || peers.contains(&named.name))
        .min_by_key(|(set, _)| *set != named.name);
    named.sibling(owner.map_or(named.name.as_str(), |(set, _)| set))
}

fn recorded_pause(journal: &Value) -> Option<GitOpsRecord> {
    let record: GitOpsRecord = parse_journal_key(journal, "gitops").ok()??;
    (!record.pauses.is_empty()).then_some(record)
}

/// A user may resume Argo CD or Flux without this program.
async fn drop_ended_pause(api: &Api, journal: &mut Value) {
    if let Some(record) = recorded_pause(journal)
        && journal["data"]["current"].is_null()
        && has_pause_ended(api, &record).await
    {
        journal["data"]["gitops"] = Value::Null;
    }
}

/// Hands an unfinished restore to a workload that was created again, unless the half-restored data
/// is gone. The next write of the journal stores that.
pub async fn inherit_restore(api: &Api, journal: &mut Value) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Unfinished {
        goal: Goal,
        started: Timestamp,
        #[serde(default)]
        memo: Volumes,
    }
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Volumes {
        data_locations: Vec<DataLocation>,
    }

    let restore = ["current", "suspended"].into_iter().find_map(|key| {
        let Unfinished {
            goal,
            started,
            memo,
        } = parse_journal_key(journal, key).ok()??;
        goal.restores_backup()
            .then_some((key, started, memo.data_locations))
    });
    let metadata = &journal["metadata"];
    let (Some((key, started, volumes)), Some(namespace), Some(name)) = (
        restore,
        metadata["namespace"].as_str(),
        metadata["labels"][SET_LABEL].as_str(),
    ) else {
        return Ok(());
    };
    let set = match get_workload(api, namespace, name).await {
        Ok(set) if journal["data"]["setUid"] != set.uid.as_str() => set,
        Err(failure) if failure.kind != FailureKind::NotFound => return Err(failure),
        _ => return Ok(()),
    };
    if let Fact::Known(mut claims) = list_claims(api, NamespaceScope::Namespace(namespace)).await
        && let claims = claims.remove(namespace).unwrap_or_default()
        && !may_have_data_from(&set, set.ordinal_range(), &claims, started)
        && !volumes.iter().any(|it| it.is_available(&claims))
    {
        return Ok(());
    }

    let data = &mut journal["data"];
    data["setUid"] = set.uid.into();
    data["current"] = data[key].take();
    for outdated in ["suspended", "stopped", "primary"] {
        data[outdated] = Value::Null;
    }
    Ok(())
}

fn parse_summary(config_map: &Value, set: &Workload) -> Result<JournalSummary, Why> {
    let data = &config_map["data"];
    let (mut last_backup, mut backup_tested_at) = (None, None);
    // A Deployment and a StatefulSet of one name share the ConfigMap.
    if data["backupOf"].as_str() == set.recorded_kind() {
        last_backup = parse_journal_key(config_map, "backup")?;
    }
    if data["backupTestedOf"].as_str() == set.recorded_kind() {
        backup_tested_at = parse_journal_key(config_map, "backupTested")?;
    }
    let gitops_pauses = Vec::from_iter(recorded_pause(config_map).and_then(|record| {
        Some(GitOpsPauseSummary {
            workload: set.name.clone(),
            owners: record.paused_owners(),
            paused_at: record.paused_at?,
            holds_pods: !record.rollout_holds.is_empty(),
        })
    }));
    let move_record: Option<MoveRecord> = parse_journal_key(config_map, "moved")?;
    let move_record = move_record.filter(|it| it.workload_uid == set.uid);
    let open_move: Option<OpenMove> = parse_journal_key(config_map, "moving")?;
    let open_move = open_move.filter(|it| it.concerns(&set.uid));
    if data["setUid"] != set.uid.as_str() {
        return Ok(JournalSummary {
            open_move,
            last_backup,
            backup_tested_at,
            gitops_pauses,
            move_record,
            ..JournalSummary::default()
        });
    }
    let current: RestoreProgress = parse_journal_key(config_map, "current")?.unwrap_or_default();
    let suspended: RestoreProgress =
        parse_journal_key(config_map, "suspended")?.unwrap_or_default();
    let history: Vec<Value> = parse_journal_key(config_map, "history")
        .ok()
        .flatten()
        .unwrap_or_default();
    let last_change = history
        .iter()
        .filter(|past| past["goal"] == "configure" || past["command"] == "config set")
        .find(|past| past["outcome"] == "done");
    Ok(JournalSummary {
        settings_changed_at: last_change.and_then(|past| past["ended"].as_str()?.parse().ok()),
        unfinished_operation: parse_journal_key(config_map, "current")?,
        stop_record: parse_journal_key(config_map, "stopped")?,
        is_overwriting_databases: current.is_loading_in_place() || suspended.is_loading_in_place(),
        is_swapping_tables: current.is_swapping_tables(),
        last_backup,
        backup_tested_at,
        gitops_pauses,
        move_record,
        open_move,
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
