//! Stops and starts servers without Galera: a single server, or a primary and its replicas. One
//! operation scales all workloads of the cluster. A physical restore shares the steps and the
//! return to the former roles.

pub(crate) mod roles;
pub(crate) mod start;
mod steps;
pub(crate) mod stop;
#[cfg(test)]
mod tests;

use model::cluster::snapshot::Snapshot;

use crate::engine::procedure::{Leftovers, plugin_command};

/// After `--give-up`, `start` does the rest. If all workloads are stopped, one command starts them all.
fn leftovers_of_stopped_workloads(snapshot: &Snapshot) -> Leftovers {
    let is_down = snapshot.desired_member_count() == 0;
    let stopped = snapshot.workloads().filter(|set| set.replicas == 0);
    let stopped = stopped.take(if is_down { 1 } else { usize::MAX });
    Leftovers {
        start_commands: Some(
            stopped
                .map(|set| plugin_command(&["start", &set.name]))
                .collect(),
        ),
        ..Leftovers::default()
    }
}
