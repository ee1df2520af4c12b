//! What may prevent the stop of a pod: PodDisruptionBudgets, local volumes, the nodes of a zone.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::{join, join_all};
use kube::core::params::ListParams;
use serde::Deserialize;

use model::fact::Fact;
use model::failure::{Failure, FailureKind};
use model::kubernetes::ZONE_LABEL;
use model::kubernetes::disruption::{DisruptionBudget, LocalVolume};

use crate::error::ApiError;
use crate::objects::raw::NamedObject;
use crate::objects::{NamespaceScope, list_objects, list_request};
use crate::{Api, ApiRequest};

#[derive(Deserialize)]
struct RawDisruptionBudget {
    metadata: BasicMetadata,
    #[serde(default)]
    spec: BudgetSpec,
    #[serde(default)]
    status: BudgetStatus,
}

/// The metadata that identifies an object and relates it to others.
#[derive(Default, Deserialize)]
#[serde(default)]
struct BasicMetadata {
    name: String,
    namespace: String,
    generation: i64,
    labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct LabelledObject {
    metadata: BasicMetadata,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct BudgetSpec {
    selector: Option<LabelSelector>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct BudgetStatus {
    disruptions_allowed: u32,
    desired_healthy: u32,
    expected_pods: u32,
    observed_generation: i64,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LabelSelector {
    match_labels: BTreeMap<String, String>,
    match_expressions: Vec<SelectorExpression>,
}

#[derive(Deserialize)]
struct SelectorExpression {
    key: String,
    operator: String,
    #[serde(default)]
    values: Vec<String>,
}

impl LabelSelector {
    /// Whether the labels match, by the rules of `metav1.LabelSelector`: an empty selector matches
    /// everything.
    fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let has_all_labels = self
            .match_labels
            .iter()
            .all(|(key, value)| labels.get(key) == Some(value));
        let matches_expression = |expression: &SelectorExpression| {
            let value = labels.get(&expression.key);
            let is_among_values = value.is_some_and(|value| expression.values.contains(value));
            match expression.operator.as_str() {
                "In" => is_among_values,
                "NotIn" => !is_among_values,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        };

        has_all_labels && self.match_expressions.iter().all(matches_expression)
    }
}

/// Lists the PodDisruptionBudgets, each with the pods that it covers.
pub async fn list_disruption_budgets(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<Vec<DisruptionBudget>> {
    let budgets = list_request("/apis/policy/v1", "poddisruptionbudgets", scope);
    let pods = list_request("/api/v1", "pods", scope);
    let (budgets, pods) = join(
        list_objects::<RawDisruptionBudget>(api, &budgets, ListParams::default()),
        list_objects::<LabelledObject>(api, &pods, ListParams::default()),
    )
    .await;

    let both = budgets.and_then(|budgets| Ok((budgets, pods?)));
    Fact::from(
        both.map(|(budgets, pods)| {
            budgets
                .into_iter()
                .map(|budget| budget_into_model(budget, &pods))
                .collect()
        })
        .map_err(Into::into),
    )
}

fn budget_into_model(budget: RawDisruptionBudget, pods: &[LabelledObject]) -> DisruptionBudget {
    let RawDisruptionBudget {
        metadata,
        spec,
        status,
    } = budget;
    let is_covered = |pod: &&LabelledObject| {
        // Without a selector, nothing matches.
        pod.metadata.namespace == metadata.namespace
            && spec
                .selector
                .as_ref()
                .is_some_and(|selector| selector.matches(&pod.metadata.labels))
    };

    let covered_pods: BTreeSet<String> = pods
        .iter()
        .filter(is_covered)
        .map(|pod| pod.metadata.name.clone())
        .collect();
    DisruptionBudget {
        disruptions_allowed: status.disruptions_allowed,
        requires_all_pods: (1..=status.desired_healthy).contains(&status.expected_pods),
        is_status_up_to_date: status.observed_generation >= metadata.generation,
        covered_pods,
        name: metadata.name,
        namespace: metadata.namespace,
    }
}

#[derive(Deserialize)]
struct RawNodeLocalVolume {
    metadata: BasicMetadata,
    #[serde(default)]
    spec: NodeLocalVolumeSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeLocalVolumeSpec {
    local: Option<serde::de::IgnoredAny>,
    host_path: Option<serde::de::IgnoredAny>,
    node_affinity: VolumeNodeAffinity,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct VolumeNodeAffinity {
    required: VolumeNodeSelector,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeNodeSelector {
    node_selector_terms: Vec<VolumeNodeSelectorTerm>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeNodeSelectorTerm {
    #[serde(default)]
    match_expressions: Vec<SelectorExpression>,
}

impl RawNodeLocalVolume {
    fn into_model(self) -> Option<LocalVolume> {
        let selects_hostname = |expression: &&SelectorExpression| {
            expression.key == "kubernetes.io/hostname" && expression.operator == "In"
        };
        let terms = self.spec.node_affinity.required.node_selector_terms;
        let hosts = terms
            .iter()
            .flat_map(|term| &term.match_expressions)
            .filter(selects_hostname);
        let nodes: Vec<String> = hosts
            .flat_map(|expression| &expression.values)
            .cloned()
            .collect();

        let kind = if self.spec.local.is_some() {
            "local"
        } else if self.spec.host_path.is_some() {
            "hostPath"
        } else if !nodes.is_empty() {
            "bound to its node"
        } else {
            return None;
        };

        Some(LocalVolume {
            name: self.metadata.name,
            source_type: kind.to_owned(),
            nodes,
        })
    }
}

/// Reads the named PersistentVolumes, and returns those that are stored on the local disk of a
/// node.
pub async fn get_local_volumes(
    api: &Api,
    names: impl IntoIterator<Item = &str>,
) -> Fact<Vec<LocalVolume>> {
    let gets = names.into_iter().map(|name| async move {
        let api_request = ApiRequest::get_core("persistentvolumes", None, name);
        api.get_object::<RawNodeLocalVolume>(&api_request).await
    });

    let mut local = Vec::new();
    for found in join_all(gets).await {
        match found {
            Ok(volume) => local.extend(volume.into_model()),
            Err(api_error) if api_error.kind == FailureKind::NotFound => {}
            Err(api_error) => return Fact::Unknown(api_error.into()),
        }
    }
    Fact::Known(local)
}

/// Lists the names of the nodes in a zone. Fails with `NotFound` if there are none.
pub async fn list_nodes_of_zone(api: &Api, zone: &str) -> Result<BTreeSet<String>, Failure> {
    let params = ListParams::default().labels(&format!("{ZONE_LABEL}={zone}"));
    let found: Result<Vec<NamedObject>, ApiError> = list_objects(
        api,
        &list_request("/api/v1", "nodes", NamespaceScope::AllNamespaces),
        params,
    )
    .await;
    let nodes: BTreeSet<String> = found?.iter().map(|node| node.name().to_owned()).collect();

    if nodes.is_empty() {
        return Err(
            Failure::not_found(format!("no node has the label {ZONE_LABEL}={zone}")).with_hint(
                format!("see the zones with `kubectl get nodes -L {ZONE_LABEL}`"),
            ),
        );
    }
    Ok(nodes)
}

/// Fails with `NotFound` if there is no node of this name. Without the permission to read nodes,
/// the name is accepted.
pub async fn ensure_node_exists(api: &Api, name: &str) -> Result<(), Failure> {
    let api_request = ApiRequest::get_core("nodes", None, name);

    match api.get_object::<NamedObject>(&api_request).await {
        Err(api_error) if matches!(api_error.kind, FailureKind::NotFound | FailureKind::Usage) => {
            Err(Failure::not_found(format!("there is no node {name}"))
                .with_hint("see them with `kubectl get nodes`"))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
