//! Checks new limits of memory and CPU, and works out the edits that make them last.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use model::cluster::member_lookup::{member_datadir_state, member_pod};
use model::cluster::node_room::{NodeRoom, Resources};
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::containers::usage::Millicores;
use model::fact::Fact;
use model::failure::Failure;
use model::kubernetes::object_edit::{FieldChange, ObjectEdit};
use model::names::Ordinal;

use super::ClusterConfig;
use super::change::{ConfigChange, SettingsEdit, memory_needed};
use super::values::BUFFER_POOL;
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

    /// A request above the limit is lowered, and one of memory that equals it follows it. A request of
    /// CPU never grows: a missing one would be as large as the limit, and the node may lack that much.
    #[must_use]
    pub fn applied_to(self, resources: &Value) -> Value {
        let mut changed = resources.clone();
        for (key, limit) in self.fields() {
            changed["limits"][key] = json!(limit);
            let amount = |value: &Value| Resources::amount_of(key, value);
            let (request, former) = (&resources["requests"][key], &resources["limits"][key]);
            let is_lowered = |value| amount(value) > amount(&json!(limit));
            if is_lowered(request)
                || (key == "memory" && !request.is_null() && amount(request) == amount(former))
            {
                changed["requests"][key] = json!(limit);
            } else if key == "cpu"
                && request.is_null()
                && !former.is_null()
                && amount(former) < amount(&json!(limit))
            {
                changed["requests"][key] = former.clone();
            }
        }
        changed
    }
}

impl ClusterConfig<'_> {
    /// # Errors
    /// A server could not run with these limits, or no node has room for it.
    pub fn plan_resize(
        &self,
        limits: Limits,
        nodes: &Fact<Vec<NodeRoom>>,
    ) -> Result<ConfigChange, Failure> {
        let snapshot = self.snapshot;
        if limits
            .millicores
            .is_some_and(|amount| amount < MIN_MILLICORES)
        {
            return Err(Failure::refused(format!(
                "with less than {} of CPU, the server would not start in time",
                Millicores(MIN_MILLICORES)
            )));
        }
        if let Some(bytes) = limits.memory_bytes.filter(|bytes| *bytes < MIB) {
            return Err(
                Failure::usage(format!("a limit of {bytes} bytes is too small"))
                    .with_hint("add a unit, as in 512Mi or 2Gi"),
            );
        }
        let mut change = ConfigChange::default();
        let (mut nodes, mut largest_pool) = (nodes.clone(), 0);
        for (member, config) in &self.members {
            let pool = config
                .variable(BUFFER_POOL)
                .and_then(|(_, pool)| pool.value.parse().ok());
            let pool = pool.ok_or_else(|| {
                Failure::unobserved(format!(
                    "the buffer pool of {} is unknown",
                    snapshot.pod_name(*member)
                ))
            })?;
            largest_pool = largest_pool.max(pool);
            self.ensure_pool_fits(*member, pool, limits)?;

            let field = config
                .objects
                .as_ref()
                .map(|objects| objects.container_field("/resources", "resources"));
            let Some((place, from, (object, pointer))) =
                field.and_then(|(place, from)| Some((place.to_string(), from, place.field?)))
            else {
                return Err(Failure::refused(
                    "the limits of a pod without a controller cannot be changed",
                )
                .with_hint("change its manifest, and create it again"));
            };
            let to = limits.applied_to(from);
            if let Fact::Known(nodes) = &mut nodes {
                self.reserve_room(*member, limits, (from, &to), nodes)?;
            }
            if limits.present(snapshot, *member) != limits {
                change.static_names.insert("resources".to_owned());
            }
            if to != *from && change.edits.iter().all(|edit| edit.place != place) {
                let list = Vec::from_iter(
                    limits
                        .fields()
                        .into_iter()
                        .map(|(key, value)| format!("{key}={value}")),
                )
                .join(" ");
                let changes = vec![(
                    pointer,
                    FieldChange::Value {
                        from: from.clone(),
                        to,
                    },
                )];
                let edit = ObjectEdit {
                    description: format!("set the limits {list} in {place}"),
                    object,
                    changes,
                };
                change.edits.push(SettingsEdit {
                    member: *member,
                    edit,
                    place,
                    is_option_file: false,
                    lines: Vec::new(),
                });
            }
        }
        if limits
            .memory_bytes
            .is_some_and(|limit| limit < limit_for_pool(largest_pool))
        {
            let enough = limit_for_pool(largest_pool) / MIB;
            change.warnings.push(format!("Below {enough}Mi, a few connections or one large statement can get the server OOMKilled."));
        }
        if let Fact::Unknown(why) = nodes {
            change.warnings.push(format!("Whether a node has room is unknown: {why}. If a pod is not scheduled, the change is reverted."));
        }

        let former = self
            .members
            .keys()
            .next()
            .map(|member| limits.present(snapshot, *member));
        let data_bytes = self
            .members
            .keys()
            .filter_map(|member| member_datadir_state(snapshot, *member)?.data_bytes)
            .max();
        let useful = data_bytes.map_or(u64::MAX, |bytes| bytes.next_multiple_of(POOL_STEP));
        let offered_pool = limits
            .memory_bytes
            .map(|limit| pool_for_limit(limit).min(useful));
        change.resize = Some(Resize {
            limits,
            former: former.filter(|former| former.fields().len() == limits.fields().len()),
            offered_pool: offered_pool.filter(|pool| *pool >= largest_pool + largest_pool / 2),
        });
        Ok(change)
    }

    fn ensure_pool_fits(&self, member: Ordinal, pool: u64, limits: Limits) -> Result<(), Failure> {
        let needed = memory_needed(pool);
        let is_raised = |limit: u64| {
            self.snapshot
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
                ", or first run `kubectl mariadb config set {} {BUFFER_POOL}={smaller}M`",
                self.snapshot.target.name
            );
        }
        let pod = self.snapshot.pod_name(member);
        Err(Failure::refused(format!(
            "{pod} would be OOMKilled: with its buffer pool of {}, it uses {}",
            ByteSize(pool),
            ByteSize(needed)
        ))
        .with_hint(hint))
    }

    /// Books the new pod of `member` on its own node, or else on one to which its volumes can move.
    fn reserve_room(
        &self,
        member: Ordinal,
        limits: Limits,
        (from, to): (&Value, &Value),
        nodes: &mut [NodeRoom],
    ) -> Result<(), Failure> {
        let Some(pod) = member_pod(self.snapshot, member) else {
            return Ok(());
        };
        let mut claims = self
            .snapshot
            .known_claims()
            .filter(|claim| pod.claim_names.contains(&claim.name));
        let is_pinned = self.snapshot.layout_of(member).pinned_node.is_some()
            || claims.any(|claim| claim.is_node_local == Some(true));
        let is_own = |node: &NodeRoom| pod.node.as_ref() == Some(&node.name);
        let (old, new) = (Resources::requested_by(from), Resources::requested_by(to));
        let limit = Resources {
            memory_bytes: limits.memory_bytes.unwrap_or(0),
            millicores: limits.millicores.unwrap_or(0),
        };

        nodes.sort_by_key(|node| !is_own(node));
        let Some(own) = nodes.first_mut().filter(|node| is_own(node)) else {
            return Ok(());
        };
        own.requested = own.requested.minus(old);
        let (size, free) = (own.allocatable, own.allocatable.minus(own.requested));
        let mut candidates = nodes
            .iter_mut()
            .filter(|node| is_own(node) || (!is_pinned && node.is_open));
        if let Some(node) = candidates.find(|node| {
            limit.fits(node.allocatable) && new.fits(node.allocatable.minus(node.requested))
        }) {
            node.requested = node.requested.plus(new);
            return Ok(());
        }
        let others = if is_pinned {
            "It cannot leave that node"
        } else {
            "No other node has enough"
        };
        Err(Failure::refused(format!("no node has room for {}: its own has {size}, of which {free} are not requested by other pods. {others}", pod.name))
            .with_hint("choose lower limits, or make room"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_stay_valid_and_a_pod_needs_no_more_cpu_than_before() {
        let limits = Limits {
            memory_bytes: Some(1536 << 20),
            millicores: Some(2000),
        };
        let new = json!({"memory": "1536Mi", "cpu": "2"});
        for (before, requests) in [
            (json!({}), Value::Null),
            (
                json!({"limits": {"cpu": "500m", "memory": "1Gi"}}),
                json!({"cpu": "500m"}),
            ),
            (
                json!({"limits": {"memory": "1Gi"}, "requests": {"memory": "1024Mi", "cpu": 4}}),
                new.clone(),
            ),
            (
                json!({"limits": {"memory": "1Gi"}, "requests": {"memory": "256Mi"}}),
                json!({"memory": "256Mi"}),
            ),
        ] {
            let after = limits.applied_to(&before);
            assert_eq!(
                (&after["limits"], &after["requests"]),
                (&new, &requests),
                "{before}"
            );
        }
    }
}
