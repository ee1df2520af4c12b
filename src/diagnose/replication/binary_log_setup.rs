//! The way back to replication after a server without a binary log has become the primary.

use serde_json::{Value, json};

use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{ServerArguments, UpdateStrategy};
use model::names::Ordinal;

use crate::report::advice::SpecChange;
use crate::report::command::Verb;

use crate::report::command::NextCommand;

/// Whether a server responds, and has no binary log.
#[must_use]
pub fn lacks_binary_log(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal).is_some_and(|server| !server.binlog.is_enabled)
}

/// The next commands that give `primary` a binary log, which requires a restart.
///
/// Members that are down come first: the StatefulSet controller replaces no pod while another one
/// is not Ready, and a start script may wait for the first pod.
#[must_use]
pub fn commands_to_enable_binary_log(snapshot: &Snapshot, primary: Ordinal) -> Vec<NextCommand> {
    let set = snapshot.workload_of(primary);
    let name = &set.name;
    let is_down = |ordinal: &Ordinal| responding_server(snapshot, *ordinal).is_none();
    let is_outdated = member_pod(snapshot, primary)
        .is_some_and(|pod| pod.revision.as_ref() != Some(&set.update_revision));
    let is_rolled_out = set.update_strategy == UpdateStrategy::RollingUpdate { partition: 0 };

    let mut commands = Vec::new();
    match set.desired_ordinals().find(is_down) {
        Some(down) if !is_outdated || down < primary => {
            let pod = snapshot.pod_name(down);
            return vec![Verb::Rebuild.command(&pod)];
        }
        _ if is_outdated => {}
        _ => {
            let patch = |it| append_options_patch(it, &binary_log_options(snapshot));
            let patch = set.pod_layout.server_arguments.map(patch);
            commands.push(
                patch
                    .map_or(SpecChange::Edit, SpecChange::JsonPatch)
                    .of(set.reference()),
            );
        }
    }

    commands.push(if is_rolled_out {
        NextCommand::kubectl(&format!("rollout status statefulset {name}"))
    } else {
        NextCommand::replace_pod(snapshot, primary)
    });
    commands.push(Verb::Status.command(&snapshot.target.name));
    commands
}

/// The options for a complete binary log. An old primary keeps the name of its log, which may have
/// transactions that no other server has, and must not be writable after the restart.
fn binary_log_options(snapshot: &Snapshot) -> [String; 3] {
    let mut members = snapshot.members.keys();
    let basename = members.find_map(|ordinal| {
        let binlog = &responding_server(snapshot, *ordinal)?.binlog;
        binlog
            .basename
            .as_deref()
            .filter(|path| binlog.is_enabled && !path.is_empty() && !path.contains(' '))
    });
    [
        format!("--log-bin={}", basename.unwrap_or("mariadb-bin")),
        "--log-slave-updates".to_owned(),
        "--read-only=ON".to_owned(),
    ]
}

/// A JSON patch of a workload that adds options to the arguments of its server.
#[must_use]
pub(crate) fn append_options_patch(arguments: ServerArguments, options: &[String]) -> Value {
    let path = format!(
        "/spec/template/spec/containers/{}/args",
        arguments.container_index
    );
    if arguments.is_empty {
        return json!([{"op": "add", "path": path, "value": options}]);
    }
    options
        .iter()
        .map(|option| json!({"op": "add", "path": format!("{path}/-"), "value": option}))
        .collect()
}

#[cfg(test)]
mod tests;
