//! The requests with which an operation changes the simulated cluster.

use serde_json::{Value, json};

use super::super::super::server::{FakeResponse, Request};
use super::super::{ApiCall, ClusterEngine, ExecBehavior, SharedWorld, SimCluster, World};
use super::{BootstrapNode, BootstrapNodeState};

impl SharedWorld {
    /// Handles the writes of operations, and the reads of what they wrote. Returns `None` for other
    /// requests.
    pub fn handle_operation_request(
        &self,
        world: &mut World,
        api_call: &ApiCall,
        request: &Request,
    ) -> Option<FakeResponse> {
        let namespace = api_call.namespace.clone().unwrap_or_default();
        let body = || serde_json::from_slice::<Value>(&request.body).unwrap();
        // A command may wait for the deletion of a pod.
        if let ("get", "pods", Some(name)) = (
            api_call.verb,
            api_call.resource.as_str(),
            api_call.name.as_deref(),
        ) {
            let is_terminating_pod = |cluster: &&mut SimCluster| {
                cluster.members.keys().any(|ordinal| {
                    cluster.is_terminating(*ordinal) && cluster.pod_name(*ordinal) == name
                })
            };
            world
                .clusters
                .iter_mut()
                .filter(is_terminating_pod)
                .for_each(SimCluster::tick);
        }

        match (
            api_call.verb,
            api_call.resource.as_str(),
            api_call.name.as_deref(),
        ) {
            // A command may wait for the operator to move the primary.
            ("get", "mariadbs", Some(name)) => {
                world
                    .clusters
                    .iter_mut()
                    .filter(|cluster| cluster.name == name)
                    .for_each(SimCluster::move_primary);
                None
            }
            ("create", "configmaps", None) => Some(world.config_maps.create(&namespace, body())),
            ("patch", "configmaps", Some(name)) => {
                Some(world.config_maps.merge_patch(name, &body()))
            }
            ("patch", "mariadbs", Some(name)) => {
                let dry_run = request.query_param("dryRun").is_some();
                let answer = world.cluster(name).patch_operator(&body(), dry_run);
                let refused = || {
                    FakeResponse::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, FakeResponse::Json))
            }
            ("patch", "mariadbs/status", Some(name)) => {
                let is_dry_run = request.query_param("dryRun").is_some();
                let object =
                    (world.cluster(name)).patch_operator_status(&body()["status"], is_dry_run);
                Some(FakeResponse::Json(object))
            }
            ("patch", "services", Some(name)) => {
                let has_service = |cluster: &&mut SimCluster| {
                    cluster
                        .services()
                        .iter()
                        .any(|service| service["metadata"]["name"] == name)
                };
                let cluster = world.clusters.iter_mut().find(has_service)?;
                let answer =
                    cluster.patch_service(name, &body(), request.query_param("dryRun").is_some());
                let refused = || {
                    FakeResponse::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, FakeResponse::Json))
            }
            ("patch", "statefulsets", Some(name)) => {
                let cluster = world.cluster(name);
                let previous_spec = (
                    cluster.replicas,
                    cluster.controller.first_ordinal,
                    cluster.controller.deletes_claims,
                    cluster.controller.generation,
                );
                let previous_template = (
                    cluster.image.clone(),
                    cluster.partition,
                    cluster.rollout.clone(),
                );
                if cluster.patch_stateful_set(&body()).is_none() {
                    return Some(FakeResponse::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    ));
                }
                let object = cluster.stateful_set();
                if request.query_param("dryRun").is_some() {
                    let controller = &mut cluster.controller;
                    (
                        cluster.replicas,
                        controller.first_ordinal,
                        controller.deletes_claims,
                        controller.generation,
                    ) = previous_spec;
                    (cluster.image, cluster.partition, cluster.rollout) = previous_template;
                }
                Some(FakeResponse::Json(object))
            }
            ("create", "persistentvolumeclaims", None) => {
                let object = body();
                let set = object["metadata"]["labels"]["app"]
                    .as_str()
                    .unwrap()
                    .to_owned();
                Some(world.cluster(&set).create_claim(&object, request))
            }
            ("create", "pods", None)
                if body()["metadata"]["name"].is_string()
                    && body()["metadata"]["name"] == body()["spec"]["hostname"] =>
            {
                Some(create_member_pod(world, body()))
            }
            ("create", "pods", None) if request.query_param("dryRun").is_none() => {
                Some(create_bootstrap_pod(world, &namespace, body()))
            }
            ("delete", "persistentvolumeclaims", Some(name)) => {
                let claim = world
                    .clusters
                    .iter()
                    .flat_map(SimCluster::claims)
                    .find(|claim| claim["metadata"]["name"] == name)?;
                assert_eq!(
                    body()["preconditions"]["uid"],
                    claim["metadata"]["uid"],
                    "a claim is deleted by its uid"
                );
                if is_dry_run_delete(request) {
                    return Some(FakeResponse::Json(claim));
                }
                for cluster in &mut world.clusters {
                    cluster
                        .volumes
                        .other_claims
                        .retain(|other| other["metadata"]["name"] != name);
                }
                let Some((set, ordinal)) = name
                    .strip_prefix("data-")
                    .and_then(|name| name.rsplit_once('-'))
                else {
                    return Some(FakeResponse::Json(claim));
                };
                super::super::volumes::delete_claim(
                    world.cluster(set),
                    name,
                    ordinal.parse().unwrap(),
                );
                Some(FakeResponse::Json(claim))
            }
            ("create", "pods/eviction", Some(name)) => {
                let allowed = world.clusters.iter().any(|cluster| {
                    name.starts_with(&cluster.name) && cluster.disruptions_allowed > 0
                });
                if !allowed {
                    world.refused_evictions += u32::from(request.query_param("dryRun").is_none());
                    return Some(FakeResponse::error(
                        429,
                        "Cannot evict pod as it would violate the pod's disruption budget.",
                    ));
                }
                let options = body()["deleteOptions"].clone();
                Some(delete_pod(
                    world,
                    name,
                    &options,
                    request.query_param("dryRun") == Some("All"),
                ))
            }
            ("patch", "pods", Some(name)) => {
                let cluster = world.clusters.iter_mut().find(|cluster| {
                    cluster
                        .members
                        .keys()
                        .any(|ordinal| cluster.pod_name(*ordinal) == name)
                })?;
                let answer =
                    cluster.patch_pod(name, &body(), request.query_param("dryRun").is_some());
                let refused = || {
                    FakeResponse::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, FakeResponse::Json))
            }
            ("delete", "pods", Some(name)) => {
                Some(delete_pod(world, name, &body(), is_dry_run_delete(request)))
            }
            ("get", "pods", Some(name)) => world
                .clusters
                .iter()
                .filter_map(SimCluster::bootstrap_pod)
                .find_map(|pod| {
                    (pod["metadata"]["name"] == name).then_some(FakeResponse::Json(pod))
                }),
            ("get", "pods/exec", Some(name)) => {
                let (set, ordinal) = world.clusters.iter().find_map(|cluster| {
                    let bootstrap_node = cluster.controller.bootstrap_node.as_ref()?;
                    (bootstrap_node.object["metadata"]["name"] == name)
                        .then(|| (cluster.name.clone(), bootstrap_node.ordinal))
                })?;
                let shared = self.clone();
                Some(FakeResponse::exec(move |exec| {
                    shared.run_script(exec, set, ordinal, ExecBehavior::Responds)
                }))
            }
            _ => None,
        }
    }
}

fn create_member_pod(world: &mut World, object: Value) -> FakeResponse {
    let name = object["metadata"]["name"].as_str().unwrap();
    let (set, ordinal) = name.rsplit_once('-').unwrap();
    let (cluster, ordinal) = (world.cluster(set), ordinal.parse().unwrap());
    if cluster.pod_object(ordinal).is_some() {
        return FakeResponse::error(409, format!("pods \"{name}\" already exists"));
    }
    cluster.assign_revision(ordinal);
    cluster.member(ordinal).pod = super::CONTAINER_CREATING;
    FakeResponse::Json(object)
}

fn create_bootstrap_pod(world: &mut World, namespace: &str, mut object: Value) -> FakeResponse {
    let name = object["metadata"]["name"].as_str().unwrap().to_owned();
    let set = object["metadata"]["labels"]["kubectl-mariadb/bootstrap"]
        .as_str()
        .expect("no other bare pod is created")
        .to_owned();
    let cluster = world.cluster(&set);
    if cluster.bootstrap_pod().is_some() {
        return FakeResponse::error(409, format!("pods \"{name}\" already exists"));
    }

    let ordinal: u32 = name
        .trim_end_matches("-bootstrap")
        .rsplit('-')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    assert!(
        !cluster.is_desired_ordinal(ordinal),
        "the set would start a second server on that volume"
    );

    object["metadata"]["namespace"] = json!(namespace);
    object["metadata"]["creationTimestamp"] = json!("2026-01-02T04:00:00Z");
    object["metadata"]["uid"] = json!(format!("uid-{name}"));
    cluster.controller.bootstrap_node_fails |= cluster.fails_to_bootstrap(&object);
    cluster.controller.bootstrap_node = Some(BootstrapNode {
        ordinal,
        object: object.clone(),
        state: BootstrapNodeState::Starting,
    });
    FakeResponse::Json(object)
}

/// Whether a DELETE is a dry run. It must say so in both body and query, because a proxy may drop
/// the body.
fn is_dry_run_delete(request: &Request) -> bool {
    let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    let in_body = body["dryRun"] == json!(["All"]);
    let in_query = request.query_param("dryRun") == Some("All");
    assert_eq!(
        in_body, in_query,
        "the body and the query of a DELETE must agree"
    );
    in_query
}

fn delete_pod(world: &mut World, name: &str, options: &Value, dry_run: bool) -> FakeResponse {
    let member = world.clusters.iter_mut().find_map(|cluster| {
        let ordinal = cluster
            .members
            .keys()
            .copied()
            .find(|ordinal| cluster.pod_name(*ordinal) == name)?;
        Some((cluster, ordinal))
    });
    if let Some((cluster, ordinal)) = member {
        let Some(pod) = cluster.pod_object(ordinal) else {
            return FakeResponse::error(404, format!("pods \"{name}\" not found"));
        };
        assert_eq!(
            options["preconditions"]["uid"], pod["metadata"]["uid"],
            "a pod is deleted by its uid"
        );
        if !dry_run {
            let is_first_deletion = cluster.controller.terminating.insert(ordinal);
            if is_first_deletion
                && options["gracePeriodSeconds"] == 1
                && matches!(cluster.engine, ClusterEngine::Galera(_))
            {
                cluster.controller.in_short_grace_period.insert(ordinal);
            }
        }
        return FakeResponse::Json(pod);
    }

    let mut bootstrap_nodes = world
        .clusters
        .iter_mut()
        .filter_map(|cluster| cluster.controller.bootstrap_node.as_mut());
    let Some(bootstrap_node) =
        bootstrap_nodes.find(|bootstrap_node| bootstrap_node.object["metadata"]["name"] == name)
    else {
        return FakeResponse::error(404, format!("pods \"{name}\" not found"));
    };
    assert_eq!(
        options["preconditions"]["uid"], bootstrap_node.object["metadata"]["uid"],
        "a pod is deleted by its uid"
    );
    bootstrap_node.state = BootstrapNodeState::Terminating;
    FakeResponse::Json(bootstrap_node.object.clone())
}
