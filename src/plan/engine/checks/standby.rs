//! Refuses to restore a standby, a cluster that replicates from another one. Its data would differ
//! from that of its source, and what replication writes during the restore would be lost.

use diagnose::report::command::NextCommand;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::restore::STANDBY;
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::snapshot::Snapshot;
use model::replication::replica::ReplicationChannel;
use sql::quote::quote_string;

use diagnose::manager;

/// Refuses to restore a backup into a standby cluster, which is one that replicates from another
/// cluster. Returns `None` if nothing shows that this cluster is a standby.
pub(crate) fn refuse_restore_into_standby(snapshot: &Snapshot) -> Option<Refusal> {
    let name = &snapshot.target.name;
    if let Some(primary) = manager::primary_cluster_of_standby(snapshot) {
        let summary = format!(
            "{name} is a standby of the cluster {primary}: restore that one, or first set spec.multiCluster.primary of {name} to {name}"
        );
        return Some(Refusal::new(&STANDBY, summary));
    }

    let summary = format!(
        "{name} replicates from another cluster: restore that one, or first end this replication for good"
    );
    let mut refusal = Refusal::new(&STANDBY, summary);
    for (ordinal, member) in &snapshot.members {
        let Ok(server) = member.server.as_result() else {
            continue;
        };
        let pod = snapshot.pod_name(*ordinal);
        // Galera members need no channel between them.
        let has_external_source = |channel: &&ReplicationChannel| {
            server.galera.is_some()
                || matches!(
                    resolve_channel_source(snapshot, *ordinal, channel),
                    ReplicationSource::OutsideStatefulSet { .. }
                )
        };
        for channel in server.channels.iter().filter(has_external_source) {
            let source = format!(
                "{pod} replicates from {}:{}",
                channel.source_host, channel.source_port
            );
            refusal = refusal
                .with_evidence([source])
                .with_commands(vec![NextCommand::sql_write(
                    name,
                    &pod,
                    &sql_to_remove_channel(channel),
                )]);
        }
    }

    (!refusal.evidence.is_empty()).then_some(refusal)
}

fn sql_to_remove_channel(channel: &ReplicationChannel) -> String {
    let name = match channel.name.as_str() {
        "" => String::new(),
        name => format!(" {}", quote_string(name)),
    };
    format!("STOP SLAVE{name}; RESET SLAVE{name} ALL")
}

#[cfg(test)]
mod tests;
