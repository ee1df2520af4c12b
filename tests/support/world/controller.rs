//! The StatefulSet controller and the kubelets, as far as starting and stopping pods goes: one step per check, so that every state
//! in between is seen.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::super::server::{Answer, Request};
use super::checks::Read;
use super::{Asked, Cluster, Engine, ExecState, Pod, Shared, Sql, World};

/// What of a set only matters when it changes.
#[derive(Default)]
pub struct Controller {
    /// Without it the pods stay as a test has set them.
    pub acts: bool,
    pub ordered: bool,
    pub start: u32,
    pub deletes_claims: bool,
    pub generation: u64,
    observed: u64,
    leaving: BTreeSet<u32>,
    bootstrap_node: Option<BootstrapNode>,
    /// A bootstrap node's server ends at once.
    pub bootstrap_node_fails: bool,
    /// The first start of this ordinal as a joiner fails: its server keeps running and has left the group for good.
    pub stuck: Option<u32>,
    /// The bootstrap node ends once, when so many have joined it: evicted, which is a graceful shutdown, or killed.
    pub bootstrap_node_ends: Option<BootstrapNodeEnds>,
    /// No node has room for the pod of this ordinal.
    pub no_room: Option<u32>,
    /// The test allows the deletion of PVCs.
    pub prunes: bool,
    /// A pod of this ordinal bootstraps a cluster of its own instead of joining.
    pub stray: Option<u32>,
    /// Volumes that outlive the node they were made for.
    pub network_volumes: bool,
    /// The controller does nothing, as if it were down.
    pub idle: bool,
    pub labels: Value,
    /// The set has the object `ordinals`, which its author has left out.
    pub writes_ordinals: bool,
    /// The request that began the current check, until the other one arrives.
    pub(super) check: Option<Read>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BootstrapNodeEnds {
    pub joined: usize,
    pub cleanly: bool,
}

struct BootstrapNode {
    ordinal: u32,
    object: Value,
    state: State,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Starting,
    Running,
    Leaving,
    Ended,
}

const CREATING: Pod = Pod::Waiting {
    reason: "ContainerCreating",
    message: "",
};

impl Cluster {
    /// A set whose controller acts.
    pub fn controlled(mut self, ordered: bool) -> Self {
        self.controller.acts = true;
        self.controller.ordered = ordered;
        (self.controller.generation, self.controller.observed) = (1, 1);
        self
    }

    fn wants(&self, ordinal: u32) -> bool {
        (self.controller.start..self.controller.start + self.replicas).contains(&ordinal)
    }

    /// One step of the controllers that act on the set.
    pub fn tick(&mut self) {
        if !self.controller.acts || self.controller.idle {
            return;
        }
        self.controller.observed = self.controller.generation;
        self.tick_operator();
        self.tick_bootstrap_node();
        self.tick_kubelets();
        self.tick_controller();
        for (ordinal, member) in &mut self.members {
            if let Pod::Running { ready } = &mut member.pod {
                *ready = match &self.engine {
                    Engine::Galera(galera) => galera.serves(*ordinal),
                    Engine::Gtid(_) => true,
                };
            }
        }
    }

    fn end_bootstrap_node(&mut self) {
        let Some(bootstrap_node) = self
            .controller
            .bootstrap_node
            .as_ref()
            .filter(|bootstrap_node| bootstrap_node.state == State::Running)
        else {
            return;
        };
        let (ordinal, Some(ends)) = (bootstrap_node.ordinal, self.controller.bootstrap_node_ends)
        else {
            return;
        };
        if !self
            .as_galera()
            .primaries()
            .iter()
            .any(|members| members.contains(&ordinal) && members.len() > ends.joined)
        {
            return;
        }
        if ends.cleanly {
            self.as_galera().stop(ordinal);
        } else {
            self.as_galera().kill(&[ordinal]);
        }
        self.controller.bootstrap_node_ends = None;
        self.controller.bootstrap_node.as_mut().unwrap().state = State::Ended;
    }

    fn tick_bootstrap_node(&mut self) {
        self.end_bootstrap_node();
        let fails = self.controller.bootstrap_node_fails;
        let pod = self
            .controller
            .bootstrap_node
            .as_ref()
            .map(|node| &node.object);
        let is_blocked = pod.is_some_and(|pod| self.init_fails_in(&pod["spec"]));
        let Some(bootstrap_node) = &mut self.controller.bootstrap_node else {
            return;
        };
        let ordinal = bootstrap_node.ordinal;
        match bootstrap_node.state {
            State::Starting if is_blocked => {}
            State::Starting => {
                bootstrap_node.state = if fails { State::Ended } else { State::Running };
                self.as_galera().bootstrap(ordinal, !fails);
            }
            State::Leaving => {
                self.controller.bootstrap_node = None;
                if self.engine.runs(ordinal) {
                    self.as_galera().stop(ordinal);
                }
            }
            State::Running | State::Ended => {}
        }
    }

    fn tick_kubelets(&mut self) {
        for ordinal in std::mem::take(&mut self.controller.leaving) {
            if self.lingers(ordinal) {
                self.controller.leaving.insert(ordinal);
                continue;
            }
            // A server that crashed keeps the files of its crash.
            if self.engine.runs(ordinal) {
                self.engine.stop(ordinal);
            }
            if self.seeding.parked.contains(&ordinal) {
                self.controller.leaving.insert(ordinal);
                continue;
            }
            let member = self.member(ordinal);
            member.pod = Pod::Absent;
            member.remade += 1;
            member.role = None;
            member.starts_read_only = member.next_starts_read_only.or(member.starts_read_only);
            // Kubernetes keeps a PVC as long as its pod exists.
            if std::mem::take(&mut member.claim_deleted) {
                member.has_claim = false;
            }
        }
        let creating: Vec<u32> = self
            .members
            .iter()
            .filter(|(_, member)| member.pod == CREATING)
            .map(|(ordinal, _)| *ordinal)
            .collect();
        for ordinal in creating {
            assert!(
                !self.engine.runs(ordinal),
                "two servers on the volume of {}",
                self.pod(ordinal)
            );
            if let Some(pod) = self.comes_up(ordinal) {
                self.member(ordinal).pod = pod;
                continue;
            }
            if self.controller.stray == Some(ordinal) {
                self.as_galera().cut(&[&[], &[ordinal]]);
                self.as_galera().mark_safe(ordinal);
                self.as_galera().bootstrap(ordinal, true);
            } else {
                self.start_server(ordinal);
            }
            if self.controller.stuck == Some(ordinal) {
                self.controller.stuck = None;
                self.as_galera().disconnect(ordinal);
            }
            self.member(ordinal).pod = Pod::Running { ready: false };
        }
    }

    fn tick_controller(&mut self) {
        let present: Vec<u32> = self
            .members
            .iter()
            .filter(|(_, member)| member.pod != Pod::Absent)
            .map(|(o, _)| *o)
            .collect();
        let ready = |cluster: &Self, ordinal: u32| {
            cluster.members[&ordinal].pod == Pod::Running { ready: true }
        };
        let ordered = self.controller.ordered;
        for ordinal in present
            .iter()
            .rev()
            .copied()
            .filter(|ordinal| !self.wants(*ordinal))
            .collect::<Vec<_>>()
        {
            // The controller waits for an unready pod below before it continues from the top (safety B1).
            if ordered
                && present
                    .iter()
                    .any(|other| *other != ordinal && !ready(self, *other))
            {
                return;
            }
            self.controller.leaving.insert(ordinal);
            if self.controller.deletes_claims {
                self.member(ordinal).has_claim = false;
            }
            if ordered {
                return;
            }
        }
        let wanted: Vec<u32> =
            (self.controller.start..self.controller.start + self.replicas).collect();
        for ordinal in wanted {
            let bootstrap_pod = self
                .controller
                .bootstrap_node
                .as_ref()
                .map(|node| &node.object);
            assert!(
                bootstrap_pod.is_none_or(|pod| pod["spec"]["hostname"] != self.pod(ordinal)),
                "two pods have the host name {}",
                self.pod(ordinal)
            );
            if !self.members.contains_key(&ordinal) {
                self.grow(ordinal);
            }
            let room = self.controller.no_room != Some(ordinal);
            if self.members[&ordinal].pod == Pod::Absent {
                self.make(ordinal);
                let member = self.member(ordinal);
                // The process that hung was in the previous pod.
                if member.sql == Sql::Unresponsive {
                    member.sql = Sql::Answers;
                }
                member.pod = if room {
                    CREATING
                } else {
                    Pod::Pending("0/3 nodes are available: 3 Insufficient memory.")
                };
                if !member.has_claim {
                    if member.claim_node.take().is_some() {
                        member.node = "n1".to_owned();
                    }
                    member.has_claim = true;
                    member.claims_remade += 1;
                    match &mut self.engine {
                        Engine::Galera(galera) => galera.wipe(ordinal),
                        Engine::Gtid(replication) => replication.wipe(ordinal),
                    }
                }
                if ordered {
                    return;
                }
            } else if ordered && !ready(self, ordinal) {
                return;
            }
        }
        self.roll();
    }

    pub(super) fn leave(&mut self, ordinal: u32) {
        self.controller.leaving.insert(ordinal);
    }

    pub fn is_leaving(&self, ordinal: u32) -> bool {
        self.controller.leaving.contains(&ordinal)
    }

    pub fn generation(&self) -> u64 {
        self.controller.generation.max(1)
    }

    pub fn observed_generation(&self) -> u64 {
        self.controller.observed.max(1)
    }

    /// The bootstrap pod, as the API server has it.
    pub fn bootstrap_node(&self) -> Option<Value> {
        let bootstrap_node = self.controller.bootstrap_node.as_ref()?;
        let running =
            bootstrap_node.state == State::Running || bootstrap_node.state == State::Leaving;
        let state = match bootstrap_node.state {
            State::Starting => json!({ "waiting": { "reason": "ContainerCreating" } }),
            State::Running | State::Leaving => json!({ "running": {} }),
            State::Ended => json!({ "terminated": { "exitCode": 1, "reason": "Error" } }),
        };
        let mut object = bootstrap_node.object.clone();
        if bootstrap_node.state == State::Leaving {
            object["metadata"]["deletionTimestamp"] = json!("2026-01-02T04:00:00Z");
        }
        object["spec"]["nodeName"] = json!("n1");
        // No readiness gate is ever satisfied here.
        let ready = running && object["spec"]["readinessGates"].is_null();
        object["status"] = json!({
            "phase": if bootstrap_node.state == State::Ended { "Failed" } else { "Running" }, "podIP": self.ip(bootstrap_node.ordinal),
            "conditions": [{ "type": "Ready", "status": if ready { "True" } else { "False" } }],
            "containerStatuses": [{ "name": "mariadb", "image": self.image, "imageID": "i@sha256:1", "ready": running,
                "restartCount": 0, "state": state, "lastState": {} }],
        });
        self.fail_init_container(&mut object);
        Some(object)
    }

    /// Applies JSON-patch operations as RFC 6902 has it; `None`: a test does not hold, or the parent of a field is not there.
    fn patch(&mut self, operations: &Value) -> Option<()> {
        let mut object = self.stateful_set();
        apply(&mut object, operations)?;
        let (spec, number) = (&object["spec"], |value: &Value| {
            u32::try_from(value.as_u64().unwrap_or(0)).unwrap()
        });
        self.replicas = number(&spec["replicas"]);
        self.controller.start = number(&spec["ordinals"]["start"]);
        self.controller.writes_ordinals = !spec["ordinals"].is_null();
        self.controller.deletes_claims =
            spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete";
        self.patch_rollout(spec);
        assert_eq!(
            self.stateful_set()["spec"],
            *spec,
            "no change of this world: {operations}"
        );
        self.controller.generation += 1;
        Some(())
    }

    /// Another client scales the set.
    pub fn scale_from_outside(&mut self, replicas: u32) {
        self.replicas = replicas;
        self.controller.generation += 1;
    }
}

/// Changes `object` by JSON-patch operations, all of them or none.
pub(super) fn apply(object: &mut Value, operations: &Value) -> Option<()> {
    let tests = operations
        .as_array()
        .unwrap()
        .iter()
        .filter(|operation| operation["op"] == "test")
        .count();
    // JSON Patch cannot test that a label is absent.
    let only_labels = operations.as_array().unwrap().iter().all(|operation| {
        let path = operation["path"].as_str().unwrap();
        operation["op"] == "test" || path.starts_with("/metadata/labels/")
    });
    assert!(
        tests >= 2 || (tests == 1 && only_labels),
        "a change must test what it was made for: {operations}"
    );
    let operations: json_patch::Patch = serde_json::from_value(operations.clone()).unwrap();
    json_patch::patch(object, &operations).ok()
}

impl Shared {
    /// What operations write, and read of it.
    pub(super) fn operations(
        &self,
        world: &mut World,
        asked: &Asked,
        request: &Request,
    ) -> Option<Answer> {
        let namespace = asked.namespace.clone().unwrap_or_default();
        let body = || serde_json::from_slice::<Value>(&request.body).unwrap();
        // A command may wait for the deletion of a pod.
        if let ("get", "pods", Some(name)) =
            (asked.verb, asked.resource.as_str(), asked.name.as_deref())
        {
            let goes = |cluster: &&mut Cluster| {
                cluster
                    .members
                    .keys()
                    .any(|ordinal| cluster.is_leaving(*ordinal) && cluster.pod(*ordinal) == name)
            };
            world
                .clusters
                .iter_mut()
                .filter(goes)
                .for_each(Cluster::tick);
        }
        match (asked.verb, asked.resource.as_str(), asked.name.as_deref()) {
            // A command may wait for the operator to move the primary.
            ("get", "mariadbs", Some(name)) => {
                world
                    .clusters
                    .iter_mut()
                    .filter(|cluster| cluster.name == name)
                    .for_each(Cluster::move_primary);
                None
            }
            ("create", "configmaps", None) => Some(world.config_maps.create(&namespace, body())),
            ("patch", "configmaps", Some(name)) => Some(world.config_maps.merge(name, &body())),
            ("patch", "mariadbs", Some(name)) => {
                let dry_run = request.query("dryRun").is_some();
                let answer = world.cluster(name).patch_operator(&body(), dry_run);
                let refused = || {
                    Answer::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, Answer::Json))
            }
            ("patch", "services", Some(name)) => {
                let leads = |cluster: &&mut Cluster| {
                    cluster
                        .services()
                        .iter()
                        .any(|service| service["metadata"]["name"] == name)
                };
                let cluster = world.clusters.iter_mut().find(leads)?;
                let answer =
                    cluster.patch_service(name, &body(), request.query("dryRun").is_some());
                let refused = || {
                    Answer::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, Answer::Json))
            }
            ("patch", "statefulsets", Some(name)) => {
                let cluster = world.cluster(name);
                let old = (
                    cluster.replicas,
                    cluster.controller.start,
                    cluster.controller.deletes_claims,
                    cluster.controller.generation,
                );
                let template = (
                    cluster.image.clone(),
                    cluster.partition,
                    cluster.rolling.clone(),
                );
                if cluster.patch(&body()).is_none() {
                    return Some(Answer::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    ));
                }
                let object = cluster.stateful_set();
                if request.query("dryRun").is_some() {
                    let controller = &mut cluster.controller;
                    (
                        cluster.replicas,
                        controller.start,
                        controller.deletes_claims,
                        controller.generation,
                    ) = old;
                    (cluster.image, cluster.partition, cluster.rolling) = template;
                }
                Some(Answer::Json(object))
            }
            ("create", "persistentvolumeclaims", None) => {
                let object = body();
                let set = object["metadata"]["labels"]["app"]
                    .as_str()
                    .unwrap()
                    .to_owned();
                Some(world.cluster(&set).make_claim(&object, request))
            }
            ("create", "pods", None) if request.query("dryRun").is_none() => {
                Some(create(world, &namespace, body()))
            }
            ("delete", "persistentvolumeclaims", Some(name)) => {
                let claim = world
                    .clusters
                    .iter()
                    .flat_map(Cluster::claims)
                    .find(|claim| claim["metadata"]["name"] == name)?;
                assert_eq!(
                    body()["preconditions"]["uid"],
                    claim["metadata"]["uid"],
                    "a claim is deleted by its uid"
                );
                if is_dry(request) {
                    return Some(Answer::Json(claim));
                }
                for cluster in &mut world.clusters {
                    cluster
                        .volumes
                        .others
                        .retain(|other| other["metadata"]["name"] != name);
                }
                let Some((set, ordinal)) = name
                    .strip_prefix("data-")
                    .and_then(|name| name.rsplit_once('-'))
                else {
                    return Some(Answer::Json(claim));
                };
                super::volumes::delete(world.cluster(set), name, ordinal.parse().unwrap());
                Some(Answer::Json(claim))
            }
            ("create", "pods/eviction", Some(name)) => {
                let allowed = world.clusters.iter().any(|cluster| {
                    name.starts_with(&cluster.name) && cluster.disruptions_allowed > 0
                });
                if !allowed {
                    world.held_back += u32::from(request.query("dryRun").is_none());
                    return Some(Answer::error(
                        429,
                        "Cannot evict pod as it would violate the pod's disruption budget.",
                    ));
                }
                let options = body()["deleteOptions"].clone();
                Some(delete(
                    world,
                    name,
                    &options,
                    request.query("dryRun") == Some("All"),
                ))
            }
            ("patch", "pods", Some(name)) => {
                let cluster = world
                    .clusters
                    .iter_mut()
                    .find(|cluster| cluster.members.keys().any(|it| cluster.pod(*it) == name))?;
                let answer = cluster.patch_pod(name, &body(), request.query("dryRun").is_some());
                let refused = || {
                    Answer::error(
                        422,
                        "the server rejected our request due to an error in our request",
                    )
                };
                Some(answer.map_or_else(refused, Answer::Json))
            }
            ("delete", "pods", Some(name)) => Some(delete(world, name, &body(), is_dry(request))),
            ("get", "pods", Some(name)) => world
                .clusters
                .iter()
                .filter_map(Cluster::bootstrap_node)
                .find_map(|pod| (pod["metadata"]["name"] == name).then_some(Answer::Json(pod))),
            ("get", "pods/exec", Some(name)) => {
                let (set, ordinal) = world.clusters.iter().find_map(|cluster| {
                    let bootstrap_node = cluster.controller.bootstrap_node.as_ref()?;
                    (bootstrap_node.object["metadata"]["name"] == name)
                        .then(|| (cluster.name.clone(), bootstrap_node.ordinal))
                })?;
                let shared = self.clone();
                Some(Answer::exec(move |exec| {
                    shared.run(exec, set, ordinal, ExecState::Answers)
                }))
            }
            _ => None,
        }
    }
}

fn create(world: &mut World, namespace: &str, mut object: Value) -> Answer {
    let name = object["metadata"]["name"].as_str().unwrap().to_owned();
    let set = object["metadata"]["labels"]["kubectl-mariadb/bootstrap"]
        .as_str()
        .expect("no other bare pod is created")
        .to_owned();
    let cluster = world.cluster(&set);
    if cluster.bootstrap_node().is_some() {
        return Answer::error(409, format!("pods \"{name}\" already exists"));
    }
    let ordinal: u32 = name
        .trim_end_matches("-bootstrap")
        .rsplit('-')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    assert!(
        !cluster.wants(ordinal),
        "the set would start a second server on that volume"
    );
    object["metadata"]["namespace"] = json!(namespace);
    object["metadata"]["creationTimestamp"] = json!("2026-01-02T04:00:00Z");
    object["metadata"]["uid"] = json!(format!("uid-{name}"));
    cluster.controller.bootstrap_node_fails |= cluster.fails_to_bootstrap(&object);
    cluster.controller.bootstrap_node = Some(BootstrapNode {
        ordinal,
        object: object.clone(),
        state: State::Starting,
    });
    Answer::Json(object)
}

/// Whether it is a dry run; requested twice, because a proxy may drop the body of a DELETE.
fn is_dry(request: &Request) -> bool {
    let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    let (said, dry) = (
        body["dryRun"] == json!(["All"]),
        request.query("dryRun") == Some("All"),
    );
    assert_eq!(said, dry, "the body and the query of a DELETE must agree");
    dry
}

fn delete(world: &mut World, name: &str, options: &Value, dry_run: bool) -> Answer {
    let member = world.clusters.iter_mut().find_map(|cluster| {
        let ordinal = cluster
            .members
            .keys()
            .copied()
            .find(|ordinal| cluster.pod(*ordinal) == name)?;
        Some((cluster, ordinal))
    });
    if let Some((cluster, ordinal)) = member {
        let Some(pod) = cluster.pod_object(ordinal) else {
            return Answer::error(404, format!("pods \"{name}\" not found"));
        };
        assert_eq!(
            options["preconditions"]["uid"], pod["metadata"]["uid"],
            "a pod is deleted by its uid"
        );
        if !dry_run {
            cluster.controller.leaving.insert(ordinal);
        }
        return Answer::Json(pod);
    }
    let mut bootstrap_nodes = world
        .clusters
        .iter_mut()
        .filter_map(|cluster| cluster.controller.bootstrap_node.as_mut());
    let Some(bootstrap_node) =
        bootstrap_nodes.find(|bootstrap_node| bootstrap_node.object["metadata"]["name"] == name)
    else {
        return Answer::error(404, format!("pods \"{name}\" not found"));
    };
    assert_eq!(
        options["preconditions"]["uid"], bootstrap_node.object["metadata"]["uid"],
        "a pod is deleted by its uid"
    );
    bootstrap_node.state = State::Leaving;
    Answer::Json(bootstrap_node.object.clone())
}
