//! The responses of the API server of the model world.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::deployments::SimWorkload;
use super::{
    SharedWorld, SimCluster, World, init_containers, objects, restoring, volumes, watches,
};

impl World {
    fn collect_objects(
        &self,
        scope: Option<&str>,
        objects: impl Fn(&SimCluster) -> Vec<Value>,
    ) -> Vec<Value> {
        self.clusters
            .iter()
            .filter(|cluster| scope.is_none_or(|namespace| cluster.namespace == namespace))
            .flat_map(objects)
            .collect()
    }

    pub(super) fn list_objects(
        &self,
        group: &str,
        resource: &str,
        scope: Option<&str>,
    ) -> Option<Vec<Value>> {
        let uses_group = |cluster: &SimCluster| {
            cluster
                .operator
                .as_ref()
                .is_some_and(|operator| operator.group == group)
        };
        if group != "batch" && self.clusters.iter().any(uses_group) {
            let operator_objects = |cluster: &SimCluster| {
                if uses_group(cluster) {
                    cluster.operator_objects(resource)
                } else {
                    Vec::new()
                }
            };
            return Some(self.collect_objects(scope, operator_objects));
        }

        Some(match resource {
            "jobs" => [
                self.collect_objects(scope, |cluster| {
                    cluster
                        .operator
                        .as_ref()
                        .map_or_else(Vec::new, |operator| operator.jobs.clone())
                }),
                self.schedules.objects_of("jobs"),
            ]
            .concat(),
            "statefulsets" => self.collect_objects(scope, |cluster| {
                let has_set = cluster
                    .operator
                    .as_ref()
                    .is_none_or(|operator| !operator.is_set_missing);
                if has_set && matches!(cluster.workload, SimWorkload::StatefulSet) {
                    vec![cluster.stateful_set()]
                } else {
                    Vec::new()
                }
            }),
            "pods" => {
                let seeded_ordinals = self
                    .clusters
                    .iter()
                    .flat_map(|cluster| cluster.seeding.donor_by_ordinal.keys().copied())
                    .collect();
                let mut helpers = self.helpers.pods(scope, &seeded_ordinals);
                for cluster in &self.clusters {
                    for pod in &mut helpers {
                        cluster.fail_init_container(pod);
                    }
                }
                let clients = self.collect_objects(scope, super::sessions::client_pods);
                [
                    self.collect_objects(scope, SimCluster::pods),
                    helpers,
                    clients,
                    self.other_pods.clone(),
                ]
                .into_iter()
                .flatten()
                .collect()
            }
            "persistentvolumeclaims" => self.collect_objects(scope, SimCluster::claims),
            "services" => self.collect_objects(scope, SimCluster::services),
            "endpointslices" => self.collect_objects(scope, SimCluster::endpoint_slices),
            "events" => self.collect_objects(scope, SimCluster::events),
            "deployments" => self
                .operator_images
                .iter()
                .map(|image| objects::operator_deployment(image))
                .chain(self.collect_objects(scope, SimCluster::deployments))
                .collect(),
            "namespaces" => {
                let names: BTreeSet<&String> = self
                    .clusters
                    .iter()
                    .map(|cluster| &cluster.namespace)
                    .collect();
                names
                    .into_iter()
                    .map(|name| json!({ "metadata": { "name": name } }))
                    .collect()
            }
            "limitranges" | "resourcequotas" => Vec::new(),
            "poddisruptionbudgets" => self.collect_objects(scope, SimCluster::disruption_budgets),
            "persistentvolumes" => self.collect_objects(None, SimCluster::persistent_volumes),
            "storageclasses" => self
                .clusters
                .first()
                .map(|cluster| cluster.volumes.storage_class())
                .into_iter()
                .collect(),
            "secrets" => {
                let is_in_scope = |secret: &&Value| {
                    scope.is_none_or(|namespace| secret["metadata"]["namespace"] == namespace)
                };
                self.secrets.iter().filter(is_in_scope).cloned().collect()
            }
            "cronjobs" => [
                self.backups.cron_jobs.clone(),
                self.schedules.objects_of("cronjobs"),
            ]
            .concat(),
            "volumesnapshots" => self.backups.snapshots.values().cloned().collect(),
            "configmaps" => self.config_maps.objects(scope),
            "horizontalpodautoscalers" => self.horizontal_autoscalers.clone(),
            "verticalpodautoscalers" if !self.vertical_autoscalers.is_empty() => {
                self.vertical_autoscalers.clone()
            }
            "nodes" => self
                .nodes
                .iter()
                .map(|(name, node)| node.to_object(name))
                .collect(),
            _ => return None,
        })
    }
}

impl SharedWorld {
    /// The response to a request.
    pub fn respond(&self, request: &Request) -> FakeResponse {
        let mut world = self.lock_quietly();
        if let Some((code, message)) = world.api_error {
            return FakeResponse::error(code, message);
        }
        if request.path == "/version" {
            return FakeResponse::Json(
                json!({ "major": "1", "minor": "34", "gitVersion": "v1.34.4" }),
            );
        }
        if request.path == "/apis" {
            let groups: BTreeSet<&str> = world
                .clusters
                .iter()
                .filter_map(|cluster| Some(cluster.operator.as_ref()?.group))
                .collect();
            let groups: Vec<Value> = groups
                .into_iter()
                .map(|name| json!({ "name": name }))
                .collect();
            return FakeResponse::Json(json!({ "groups": groups }));
        }

        let Some(api_call) = ApiCall::parse(request) else {
            return FakeResponse::error(404, "the server could not find the requested resource");
        };
        if let Some(refusal) = api_call.forbidden_response(&world) {
            return refusal;
        }

        for cluster in &mut world.clusters {
            cluster.tick_on_new_check(&api_call, request);
        }
        if let Some(answer) =
            super::schedules::handle_schedule_request(&mut world, &api_call, request)
                .or_else(|| restoring::handle_restore_request(&mut world, &api_call, request))
                .or_else(|| volumes::handle_claim_request(&mut world, &api_call, request))
                .or_else(|| init_containers::handle_log_request(&api_call, request))
        {
            return answer;
        }
        if let Some(answer) = self.handle_operation_request(&mut world, &api_call, request) {
            return answer;
        }
        if let Some(answer) = self.handle_helper_request(&mut world, &api_call, request) {
            return answer;
        }

        if api_call.resource == "pods/exec" {
            return self.handle_exec(&world, &api_call);
        }
        if api_call.verb == "watch" {
            return watches::start_watch(self, &world, &api_call, request);
        }

        let Some(objects) = world.list_objects(
            &api_call.group,
            &api_call.resource,
            api_call.namespace.as_deref(),
        ) else {
            return FakeResponse::error(404, "the server could not find the requested resource");
        };
        match &api_call.name {
            None => {
                let version = self.resource_version();
                let items = filter_by_selectors(objects, request);
                world.list_history.record(request, version, &items);
                // Within `json!`, the items would be copied.
                let mut list = json!({ "metadata": { "resourceVersion": version.to_string() } });
                list["items"] = Value::Array(items);
                FakeResponse::Json(list)
            }
            Some(name) => match objects
                .into_iter()
                .find(|object| object["metadata"]["name"] == name.as_str())
            {
                Some(object) => FakeResponse::Json(object),
                None => {
                    FakeResponse::error(404, format!("{} \"{name}\" not found", api_call.resource))
                }
            },
        }
    }
}

/// A request parsed into its API group, verb, resource, namespace and name.
pub struct ApiCall {
    /// The API group; empty for the core group.
    pub group: String,
    pub verb: &'static str,
    pub resource: String,
    pub namespace: Option<String>,
    pub name: Option<String>,
}

impl ApiCall {
    pub fn parse(request: &Request) -> Option<Self> {
        let parts: Vec<&str> = request
            .path
            .split('/')
            .filter(|part| !part.is_empty())
            .collect();
        let (group, parts) = match parts.as_slice() {
            ["api", _, parts @ ..] => ("", parts),
            ["apis", group, _, parts @ ..] => (*group, parts),
            _ => return None,
        };
        let (namespace, parts) = match parts {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => {
                (Some((*namespace).to_owned()), rest)
            }
            rest => (None, rest),
        };
        let (resource, name) = match parts {
            [resource] => ((*resource).to_owned(), None),
            [resource, name] => ((*resource).to_owned(), Some((*name).to_owned())),
            [resource, name, part] => (format!("{resource}/{part}"), Some((*name).to_owned())),
            _ => return None,
        };

        let is_watch = request
            .query_param("watch")
            .is_some_and(|value| value == "true");
        let verb = match request.method.as_str() {
            "POST" => "create",
            "DELETE" => "delete",
            _ if is_watch => "watch",
            "PATCH" => "patch",
            _ if name.is_some() => "get",
            _ => "list",
        };
        Some(Self {
            group: group.to_owned(),
            verb,
            resource,
            namespace,
            name,
        })
    }

    /// The API server's 403 response, if the permission for this call is denied.
    fn forbidden_response(&self, world: &World) -> Option<FakeResponse> {
        let Self { verb, resource, .. } = self;
        world.denied_permissions.contains(format!("{verb} {resource}").as_str()).then(|| {
            let name = self.name.as_ref().map_or_else(String::new, |name| format!(" \"{name}\""));
            let scope = match &self.namespace {
                Some(namespace) => format!("in the namespace \"{namespace}\""),
                None => "at the cluster scope".to_owned(),
            };
            let message = format!(
                "{resource}{name} is forbidden: User \"someone\" cannot {verb} resource \"{resource}\" in API group \"{}\" {scope}",
                self.group
            );
            FakeResponse::error(403, message)
        })
    }
}

/// Filters `objects` by the request's selectors, as far as the program uses them: the field
/// `metadata.name`, and the labels `key`, `key=value` and `key in (a,b)`.
pub fn filter_by_selectors(mut objects: Vec<Value>, request: &Request) -> Vec<Value> {
    if let Some(name) = request
        .query_param("fieldSelector")
        .and_then(|fields| fields.strip_prefix("metadata.name="))
    {
        objects.retain(|object| object["metadata"]["name"] == name);
    }

    let Some(selector) = request
        .query_param("labelSelector")
        .filter(|it| !it.is_empty())
    else {
        return objects;
    };
    let matches = |object: &Value| {
        let label = |key: &str| object["metadata"]["labels"][key.trim()].as_str();
        if let Some((key, values)) = selector.split_once(" in (") {
            return label(key).is_some_and(|actual| {
                values
                    .trim_end_matches(')')
                    .split(',')
                    .any(|value| value == actual)
            });
        }
        selector.split(',').all(
            |term| match (term.split_once('='), term.strip_prefix('!')) {
                (Some((key, value)), _) => label(key) == Some(value),
                (None, Some(key)) => label(key).is_none(),
                (None, None) => label(term).is_some(),
            },
        )
    };
    objects.into_iter().filter(matches).collect()
}
