//! Finds the pods whose logs are read, also those that appear while the logs are followed.

use std::time::Duration;

use tokio::sync::mpsc;

use api::Api;
use api::objects::{NamespaceScope, PodFilter, list_pods};
use diagnose::servers::logs::{LogSelection, OperatorChoice, SelectedLog};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::failure::FailureKind;
use model::kubernetes::Workload;

/// The interval at which new pods and restarted containers are found.
const LISTING_INTERVAL: Duration = Duration::from_secs(1);
/// The operator's pods are rarely replaced, and listing them concerns all namespaces.
const LISTINGS_PER_OPERATOR_LISTING: u32 = 10;
const OPERATOR_POD_SELECTOR: &str =
    "app.kubernetes.io/name in (mariadb-operator,mariadb-enterprise-operator)";

pub(super) struct PodLister {
    api: Api,
    sets: Vec<Workload>,
    selection: LogSelection,
}

impl PodLister {
    pub(super) fn new(api: &Api, snapshot: &Snapshot, selection: LogSelection) -> Self {
        Self {
            api: api.clone(),
            sets: snapshot.workloads().cloned().collect(),
            selection,
        }
    }

    pub(super) fn member_logs_in(&self, snapshot: &Snapshot) -> Vec<SelectedLog> {
        let logs = snapshot.members.iter().filter_map(|(ordinal, member)| {
            let set = snapshot.workload_of(*ordinal);
            Some(self.selection.logs_of_member(set, member.pod.as_ref()?))
        });
        logs.flatten().collect()
    }

    /// The logs of the operator's pods, if they are selected. They are not looked for again
    /// if that is forbidden.
    pub(super) async fn operator_logs(&mut self) -> Result<Vec<SelectedLog>, Why> {
        if self.selection.operator == OperatorChoice::Omitted {
            return Ok(Vec::new());
        }

        let filter = PodFilter::LabelSelector(OPERATOR_POD_SELECTOR);
        let pods = match list_pods(&self.api, NamespaceScope::AllNamespaces, &filter).await {
            Ok(pods) if pods.is_empty() => {
                let reason = "no pod has the label app.kubernetes.io/name=mariadb-operator";
                return Err(Why::Failed(reason.to_owned()));
            }
            Ok(pods) => pods,
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                self.selection.operator = OperatorChoice::Omitted;
                return Err(Why::Forbidden("list pods in all namespaces".to_owned()));
            }
            Err(failure) => return Err(Why::Failed(failure.message)),
        };

        let logs = pods.iter().flat_map(|(namespace, pods)| {
            (pods.iter()).filter_map(|owned| SelectedLog::of_operator(namespace, &owned.pod))
        });
        Ok(logs.collect())
    }

    /// Sends the logs that exist at each interval. If the pods cannot be listed, the readers have
    /// failed too, and report why.
    pub(super) async fn keep_listing(mut self, sender: mpsc::Sender<Vec<SelectedLog>>) {
        for count in (1..=LISTINGS_PER_OPERATOR_LISTING).cycle() {
            tokio::time::sleep(LISTING_INTERVAL).await;
            let mut logs = Vec::new();
            for set in &self.sets {
                logs.extend(self.list_member_logs(set).await);
            }
            if count == LISTINGS_PER_OPERATOR_LISTING {
                logs.extend(self.operator_logs().await.unwrap_or_default());
            }

            if sender.send(logs).await.is_err() {
                return;
            }
        }
    }

    /// Pods count by name and labels, so a StatefulSet that is deleted and created again is followed
    /// too.
    async fn list_member_logs(&self, set: &Workload) -> Vec<SelectedLog> {
        let selector = set.label_selector();
        let scope = NamespaceScope::Namespace(&set.namespace);
        let listed = list_pods(&self.api, scope, &PodFilter::LabelSelector(&selector)).await;

        let pods = listed.unwrap_or_default().into_values().flatten();
        pods.filter(|owned| {
            owned.belongs_to(set)
                || (set.is_stateful_set() && set.ordinal_of_pod(&owned.pod.name).is_some())
        })
        .flat_map(|owned| self.selection.logs_of_member(set, &owned.pod))
        .collect()
    }
}
