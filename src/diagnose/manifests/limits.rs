//! Checks new limits of memory and CPU, and works out the edits that make them last.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::node_room::{NodeRoom, Resources};
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::containers::usage::Millicores;
use model::fact::Fact;
use model::failure::Failure;
use model::kubernetes::WorkloadKind;
use model::kubernetes::json::set_at;
use model::kubernetes::object_edit::{EditedObject, FieldChange, ObjectEdit};
use model::names::Ordinal;

use crate::manifests::helper::memory::BASE_MEMORY_BYTES;
use crate::report::command::{NextCommand, Verb};

const MIB: u64 = 1 << 20;
/// Older servers round the pool up to this.
pub const POOL_STEP: u64 = 128 * MIB;
/// Below it, a start outlasts the usual probes.
const MIN_MILLICORES: u64 = 100;

/// `None` stands for a limit that stays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    pub memory_bytes: Option<u64>,
    pub millicores: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Resize {
    pub limits: Limits,
    /// `None` if there was no limit to return to.
    pub former: Option<Limits>,
    /// A larger buffer pool that fits, in bytes.
    pub offered_pool: Option<u64>,
}

/// What the scheduler is asked to reserve. Either way, a pod of the class Guaranteed stays in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requests {
    /// Memory for the largest buffer pool that makes sense. A pod above its request is evicted first.
    Ample,
    /// No more than before, for a node or a quota without room.
    Least,
}

#[derive(Clone, Debug)]
pub struct ResizePlan {
    pub resize: Resize,
    /// One for each workload that changes, with one of its members.
    pub edits: Vec<(Ordinal, ObjectEdit)>,
    /// The pod templates after these edits.
    pub next_templates: Vec<(Ordinal, Value)>,
    /// Whether a pod fits no present node, and could move to a new one.
    pub needs_new_node: bool,
    pub warnings: Vec<String>,
}

/// The memory that a server uses at least once its buffer pool is full.
#[must_use]
pub const fn memory_needed(pool: u64) -> u64 {
    pool + pool / 10 + BASE_MEMORY_BYTES
}

/// The largest buffer pool that leaves room for connections.
#[must_use]
pub const fn pool_for_limit(limit: u64) -> u64 {
    limit.saturating_sub(BASE_MEMORY_BYTES) / 4 * 3 / POOL_STEP * POOL_STEP
}

/// A limit that leaves room for connections and large statements beside this buffer pool.
#[must_use]
pub const fn limit_for_pool(pool: u64) -> u64 {
    (pool + pool / 4 + 2 * BASE_MEMORY_BYTES).next_multiple_of(POOL_STEP)
}

/// As the API server stores it.
fn format_memory(bytes: u64) -> String {
    let units = [
        ("Ti", 1 << 40),
        ("Gi", 1 << 30),
        ("Mi", MIB),
        ("T", 1_000_000_000_000),
        ("G", 1_000_000_000),
        ("M", 1_000_000),
        ("k", 1000),
    ];
    let unit = units
        .into_iter()
        .find(|(_, size)| bytes.is_multiple_of(*size));
    unit.map_or_else(
        || bytes.to_string(),
        |(name, size)| format!("{}{name}", bytes / size),
    )
}

impl Limits {
    /// Each key of `resources.limits`, with its value.
    #[must_use]
    pub fn fields(self) -> Vec<(&'static str, String)> {
        let memory = self
            .memory_bytes
            .map(|bytes| ("memory", format_memory(bytes)));
        memory
            .into_iter()
            .chain(
                self.millicores
                    .map(|amount| ("cpu", Millicores(amount).to_string())),
            )
            .collect()
    }

    #[must_use]
    pub fn command(self, cluster: &str) -> NextCommand {
        let flags = self
            .fields()
            .into_iter()
            .flat_map(|(key, value)| [format!("--{key}"), value]);
        Verb::Scale.with_arguments([cluster.to_owned()].into_iter().chain(flags))
    }

    /// What the pod of `member` has for each of these limits.
    #[must_use]
    pub fn present(self, snapshot: &Snapshot, member: Ordinal) -> Self {
        Self {
            memory_bytes: self.memory_bytes.and(snapshot.memory_limit_of(member)),
            millicores: self
                .millicores
                .and(snapshot.cpu_limit_of(member).map(|limit| limit.0)),
        }
    }

    /// A member whose pod has other limits.
    #[must_use]
    pub fn member_without(self, snapshot: &Snapshot) -> Option<Ordinal> {
        snapshot
            .desired_ordinals()
            .find(|member| self.present(snapshot, *member) != self)
    }

    /// The `resources` of a container with these limits. `memory` is what its buffer pool takes.
    fn applied_to(self, resources: &Value, requests: Requests, memory: u64) -> Value {
        let amount = |kind: &str, key| {
            resources[kind]
                .get(key)
                .map(|it| Resources::amount_of(key, it))
        };
        // Kubernetes takes the limit for a missing request.
        let request = |key| amount("requests", key).or(amount("limits", key));
        let is_fully_requested =
            |key| amount("limits", key).is_some() && request(key) == amount("limits", key);
        let is_guaranteed = is_fully_requested("memory") && is_fully_requested("cpu");

        let mut changed = resources.clone();
        for (key, limit) in [("memory", self.memory_bytes), ("cpu", self.millicores)] {
            let Some(limit) = limit.filter(|it| amount("limits", key) != Some(*it)) else {
                continue;
            };
            let (least, format): (u64, fn(u64) -> String) = match key {
                "memory" => (memory.next_multiple_of(POOL_STEP), format_memory),
                _ => (MIN_MILLICORES, |amount| Millicores(amount).to_string()),
            };
            let wanted = match (requests, request(key)) {
                _ if is_guaranteed => limit,
                (Requests::Ample, None) => limit,
                (Requests::Ample, Some(_)) if key == "memory" && is_fully_requested(key) => limit,
                (Requests::Ample, Some(present)) if key == "memory" => present.max(least),
                (_, present) => present.unwrap_or(least),
            };
            changed["limits"][key] = json!(format(limit));
            if wanted.min(limit) != amount("requests", key).unwrap_or(limit) {
                changed["requests"][key] = json!(format(wanted.min(limit)));
            }
        }
        changed
    }

    fn ensure_sensible(self) -> Result<(), Failure> {
        if self
            .millicores
            .is_some_and(|amount| amount < MIN_MILLICORES)
        {
            return Err(Failure::refused(format!(
                "with less than {} of CPU, the server would not start in time",
                Millicores(MIN_MILLICORES)
            )));
        }
        match self.memory_bytes.filter(|bytes| *bytes < MIB) {
            Some(bytes) => Err(Failure::usage(format!(
                "a memory limit of {} is too small",
                ByteSize(bytes)
            ))
            .with_hint("add a unit, as in 512Mi or 2Gi")),
            None => Ok(()),
        }
    }
}

impl ResizePlan {
    /// `sources` are by the name of the workload.
    ///
    /// # Errors
    /// A server could not run with these limits, or its only possible node has no room.
    pub fn new(
        snapshot: &Snapshot,
        sources: &BTreeMap<String, ConfigSources>,
        (limits, requests): (Limits, Requests),
        nodes: &Fact<Vec<NodeRoom>>,
    ) -> Result<Self, Failure> {
        limits.ensure_sensible()?;
        let pool = read_largest_pool(snapshot, limits)?;
        let data_bytes = snapshot
            .desired_ordinals()
            .filter_map(|member| member_datadir_state(snapshot, member)?.data_bytes)
            .max();
        let useful = data_bytes.map_or(u64::MAX, |bytes| bytes.next_multiple_of(POOL_STEP));
        let is_worth_it = |offer: &u64| *offer >= pool + pool / 2;
        let offer = limits
            .memory_bytes
            .map(|limit| pool_for_limit(limit).min(useful))
            .filter(is_worth_it);
        let former = snapshot
            .desired_ordinals()
            .next()
            .map(|member| limits.present(snapshot, member));
        let mut plan = Self {
            resize: Resize {
                limits,
                former: former.filter(|former| former.fields().len() == limits.fields().len()),
                offered_pool: None,
            },
            edits: Vec::new(),
            next_templates: Vec::new(),
            needs_new_node: false,
            warnings: Vec::new(),
        };

        let carried = offer
            .filter(|_| requests == Requests::Ample)
            .unwrap_or(pool);
        let (mut nodes, mut requested_bytes) = (nodes.clone(), u64::MAX);
        for member in snapshot.desired_ordinals() {
            let apply =
                |resources: &Value| limits.applied_to(resources, requests, memory_needed(carried));
            let (old, new) = plan.add_edit(
                snapshot,
                member,
                &sources[&snapshot.workload_of(member).name],
                apply,
            )?;
            requested_bytes = requested_bytes.min(new.memory_bytes);
            if let Fact::Known(nodes) = &mut nodes {
                plan.reserve_room(snapshot, member, (old, new), nodes)?;
            }
        }
        let smaller_offers = (1..=offer.unwrap_or(0) / POOL_STEP)
            .rev()
            .map(|steps| steps * POOL_STEP);
        plan.resize.offered_pool = smaller_offers
            .take_while(is_worth_it)
            .find(|offer| memory_needed(*offer) <= requested_bytes);

        if limits
            .memory_bytes
            .is_some_and(|limit| limit < limit_for_pool(pool))
        {
            let enough = limit_for_pool(pool) / MIB;
            plan.warnings.push(format!("Below {enough}Mi, a few connections or one large statement can get the server OOMKilled."));
        } else if plan.resize.offered_pool != offer {
            let request = ByteSize(requested_bytes);
            plan.warnings.push(format!("There is no room to request more than {request}. A pod that uses more than its request is evicted first."));
        }
        if let Fact::Unknown(why) = nodes {
            plan.warnings.push(format!("Whether a node has room is unknown: {why}. If a pod is not scheduled, the change is reverted."));
        }
        Ok(plan)
    }

    /// Adds the edit for the workload of `member`, and returns its old and new requests.
    fn add_edit(
        &mut self,
        snapshot: &Snapshot,
        member: Ordinal,
        sources: &ConfigSources,
        apply: impl Fn(&Value) -> Value,
    ) -> Result<(Resources, Resources), Failure> {
        let set = snapshot.workload_of(member);
        if set.kind == WorkloadKind::Pod {
            return Err(Failure::refused(
                "the limits of a pod without a controller cannot be changed",
            )
            .with_hint("change its manifest, and create it again"));
        }
        let in_workload =
            sources.container_pointer(&set.pod_layout.server_container) + "/resources";
        let (place, object, source, pointer) = match &sources.mariadb {
            Some(source) => (
                format!("mariadb/{}", set.name),
                EditedObject::MariaDb,
                source,
                "/spec/resources",
            ),
            None => (
                set.path(),
                EditedObject::Workload,
                &sources.workload,
                &*in_workload,
            ),
        };
        let from = source.pointer(pointer).cloned().unwrap_or_default();
        let to = apply(&from);
        let requests = (Resources::requested_by(&from), Resources::requested_by(&to));
        if to != from
            && !self
                .edits
                .iter()
                .any(|(other, _)| other.belongs_to(&set.name))
        {
            let mut next = sources.workload.clone();
            set_at(&mut next, &in_workload, to.clone());
            self.next_templates
                .push((member, next["spec"]["template"].take()));

            let list = |kind: &str| {
                let changed = to[kind]
                    .as_object()
                    .into_iter()
                    .flatten()
                    .filter(|(key, value)| from[kind][key] != **value);
                let list =
                    Vec::from_iter(changed.map(|(key, value)| {
                        format!("{key}={}", value.as_str().unwrap_or_default())
                    }));
                (!list.is_empty()).then(|| format!("the {kind} {}", list.join(" ")))
            };
            let lists = Vec::from_iter(["limits", "requests"].into_iter().filter_map(list));
            let description = format!("set {} in {place} (resources)", lists.join(" and "));
            let changes = vec![(pointer.to_owned(), FieldChange::Value { from, to })];
            self.edits.push((
                member,
                ObjectEdit {
                    description,
                    object,
                    changes,
                },
            ));
        }
        Ok(requests)
    }

    /// Books the new pod of `member` on its own node, or else on one to which its volumes can move.
    /// Only requests count: a limit may exceed the node.
    fn reserve_room(
        &mut self,
        snapshot: &Snapshot,
        member: Ordinal,
        (old, new): (Resources, Resources),
        nodes: &mut [NodeRoom],
    ) -> Result<(), Failure> {
        let Some(pod) = member_pod(snapshot, member) else {
            return Ok(());
        };
        let mut claims = snapshot
            .known_claims()
            .filter(|claim| pod.claim_names.contains(&claim.name));
        let is_pinned = snapshot.layout_of(member).pinned_node.is_some()
            || claims.any(|claim| claim.is_node_local == Some(true));
        let is_own = |node: &NodeRoom| pod.node.as_ref() == Some(&node.name);

        nodes.sort_by_key(|node| !is_own(node));
        let Some(own) = nodes.first_mut().filter(|node| is_own(node)) else {
            return Ok(());
        };
        own.requested = own.requested.minus(old);
        let size = own.allocatable.memory_bytes;
        if self.resize.limits.memory_bytes > Some(size)
            && snapshot.desired_ordinals().next() == Some(member)
        {
            self.warnings.push(format!(
                "This limit exceeds the memory of the node, {}, so it protects nothing.",
                ByteSize(size)
            ));
        }
        let (free, zone) = (own.allocatable.minus(own.requested), own.zone.clone());
        let mut candidates = nodes
            .iter_mut()
            .filter(|node| is_own(node) || (!is_pinned && node.is_open && node.zone == zone));
        if let Some(node) = candidates.find(|node| new.fits(node.allocatable.minus(node.requested)))
        {
            node.requested = node.requested.plus(new);
            return Ok(());
        }
        let shortage = format!(
            "{} would request {new}, and its node has {free} for it",
            pod.name
        );
        if is_pinned {
            return Err(Failure::refused(format!(
                "no node has room: {shortage}. It cannot leave that node"
            ))
            .with_hint("choose lower limits, or make room"));
        }
        if !std::mem::replace(&mut self.needs_new_node, true) {
            self.warnings.push(format!("No present node has room: {shortage}. It is down until an autoscaler adds one, or the change is reverted after two minutes."));
        }
        Ok(())
    }
}

fn read_largest_pool(snapshot: &Snapshot, limits: Limits) -> Result<u64, Failure> {
    snapshot.desired_ordinals().try_fold(0, |largest, member| {
        let pool = responding_server(snapshot, member).and_then(|server| server.buffer_pool_bytes);
        let pool = pool.ok_or_else(|| {
            Failure::unobserved(format!(
                "the buffer pool of {} cannot be read; nothing was changed",
                snapshot.pod_name(member)
            ))
            .with_hint(format!(
                "`kubectl mariadb status {}` says what to do first",
                snapshot.target.name
            ))
        })?;
        ensure_pool_fits(snapshot, member, pool, limits).map(|()| pool.max(largest))
    })
}

fn ensure_pool_fits(
    snapshot: &Snapshot,
    member: Ordinal,
    pool: u64,
    limits: Limits,
) -> Result<(), Failure> {
    let needed = memory_needed(pool);
    let is_raised = |limit: u64| {
        snapshot
            .memory_limit_of(member)
            .is_some_and(|present| limit >= present)
    };
    let Some(limit) = limits
        .memory_bytes
        .filter(|limit| *limit < needed && !is_raised(*limit))
    else {
        return Ok(());
    };
    let mut hint = format!("choose {}Mi or more", limit_for_pool(pool) / MIB);
    if let smaller @ 1.. = pool_for_limit(limit) / MIB {
        hint += &format!(
            ", or first run `kubectl mariadb config set {} innodb_buffer_pool_size={smaller}M`",
            snapshot.target.name
        );
    }
    let pod = snapshot.pod_name(member);
    Err(Failure::refused(format!(
        "{pod} would be OOMKilled: with its buffer pool of {}, it uses {}",
        ByteSize(pool),
        ByteSize(needed)
    ))
    .with_hint(hint))
}

#[cfg(test)]
mod tests {
    use super::Requests::{Ample, Least};
    use super::*;

    #[test]
    fn requests_carry_the_pool_keep_the_class_and_can_stay_as_they_were() {
        let limits = Limits {
            memory_bytes: Some(4 << 30),
            millicores: Some(2000),
        };
        let new = json!({"memory": "4Gi", "cpu": "2"});
        let small = json!({"memory": "1Gi", "cpu": "500m"});
        let preset = json!({"limits": small, "requests": {"memory": "512Mi", "cpu": "250m"}});
        let only_memory =
            json!({"limits": {"memory": "1Gi"}, "requests": {"memory": "1024Mi", "cpu": 4}});
        for (before, mode, requests) in [
            (&json!({}), Ample, Value::Null),
            (&json!({}), Least, json!({"memory": "3Gi", "cpu": "100m"})),
            (&preset, Ample, json!({"memory": "3Gi", "cpu": "250m"})),
            (&preset, Least, preset["requests"].clone()),
            (&json!({"limits": small}), Least, Value::Null),
            (
                &json!({"limits": small, "requests": small}),
                Least,
                new.clone(),
            ),
            (
                &json!({"limits": {"cpu": "500m"}}),
                Ample,
                json!({"cpu": "500m"}),
            ),
            (&only_memory, Ample, new.clone()),
            (&only_memory, Least, json!({"memory": "1024Mi", "cpu": "2"})),
        ] {
            let after = limits.applied_to(before, mode, 3000 * MIB);
            assert_eq!(
                (&after["limits"], &after["requests"]),
                (&new, &requests),
                "{before} {mode:?}"
            );
            assert_eq!(limits.applied_to(&after, Ample, 4000 * MIB), after);
        }
    }
}
