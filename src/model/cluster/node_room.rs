//! How much memory and CPU a node has left for the scheduler.

use serde_json::Value;

use crate::cluster::transfer::ByteSize;
use crate::containers::usage::Millicores;
use crate::kubernetes::json::items;
use crate::kubernetes::pod_amounts::charged_amount;
use crate::volumes::quantity::parse_thousandths;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    pub memory_bytes: u64,
    pub millicores: u64,
}

impl Resources {
    /// The bytes of `memory`, or else the thousandths, that a quantity has. 0 if it is missing.
    #[must_use]
    pub fn amount_of(key: &str, quantity: &Value) -> u64 {
        let text = quantity
            .as_str()
            .map_or_else(|| quantity.to_string(), str::to_owned);
        Self::from_thousandths(key, parse_thousandths(&text).unwrap_or(0))
    }

    fn from_thousandths(key: &str, thousandths: u128) -> u64 {
        u64::try_from(if key == "memory" {
            thousandths / 1000
        } else {
            thousandths
        })
        .unwrap_or(u64::MAX)
    }

    fn of_each(amount: impl Fn(&str) -> u64) -> Self {
        Self {
            memory_bytes: amount("memory"),
            millicores: amount("cpu"),
        }
    }

    /// By the `resources` of a container. A missing request is as large as the limit.
    #[must_use]
    pub fn requested_by(resources: &Value) -> Self {
        Self::of_each(|key| {
            Self::amount_of(
                key,
                resources["requests"]
                    .get(key)
                    .unwrap_or(&resources["limits"][key]),
            )
        })
    }

    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
            millicores: self.millicores.saturating_add(other.millicores),
        }
    }

    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self {
            memory_bytes: self.memory_bytes.saturating_sub(other.memory_bytes),
            millicores: self.millicores.saturating_sub(other.millicores),
        }
    }

    #[must_use]
    pub const fn fits(self, room: Self) -> bool {
        self.memory_bytes <= room.memory_bytes && self.millicores <= room.millicores
    }
}

impl std::fmt::Display for Resources {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} and {} CPU",
            ByteSize(self.memory_bytes),
            Millicores(self.millicores)
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRoom {
    pub name: String,
    /// Whether it is neither cordoned nor tainted.
    pub is_open: bool,
    /// Most volumes cannot leave theirs.
    pub zone: Option<String>,
    pub allocatable: Resources,
    pub requested: Resources,
}

impl NodeRoom {
    /// `pods` are those of all nodes that have not ended.
    #[must_use]
    pub fn new(node: &Value, pods: &[Value]) -> Self {
        let name = &node["metadata"]["name"];
        let own = pods.iter().filter(|pod| pod["spec"]["nodeName"] == *name);
        let requests = own.map(|pod| {
            Resources::of_each(|key| {
                Resources::from_thousandths(
                    key,
                    charged_amount(&pod["spec"], key, &[]).unwrap_or(0),
                )
            })
        });
        Self {
            name: name.as_str().unwrap_or_default().to_owned(),
            is_open: items(&node["spec"]["taints"])
                .iter()
                .all(|taint| taint["effect"] == "PreferNoSchedule"),
            zone: node["metadata"]["labels"]["topology.kubernetes.io/zone"]
                .as_str()
                .map(str::to_owned),
            allocatable: Resources::of_each(|key| {
                Resources::amount_of(key, &node["status"]["allocatable"][key])
            }),
            requested: requests.fold(Resources::default(), Resources::plus),
        }
    }
}
