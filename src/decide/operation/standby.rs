//! A cluster that replicates from another one. It is not restored: its data would differ from that
//! of its source, and what replication writes meanwhile would be lost.

use crate::decide::finding::NextCommand;
use crate::decide::rules::restore::STANDBY;
use crate::model::replica::Channel;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of};

use super::manager;
use super::plan::Refusal;

/// The refusal to restore a standby. `None`: the cluster is not known to be one.
pub(super) fn standby_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let name = &snapshot.target.name;
    if let Some(primary) = manager::primary_cluster(snapshot) {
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
        let Ok(server) = member.server.known() else {
            continue;
        };
        let pod = snapshot.pod_name(*ordinal);
        // Galera members need no channel between them.
        let leads_outside = |channel: &&Channel| {
            server.galera.is_some()
                || matches!(
                    source_of(snapshot, *ordinal, channel),
                    Source::Outside { .. }
                )
        };
        for channel in server.channels.iter().filter(leads_outside) {
            let source = format!(
                "{pod} replicates from {}:{}",
                channel.source_host, channel.source_port
            );
            refusal = refusal.because([source]).commands(vec![NextCommand::write(
                name,
                &pod,
                &detach_statements(channel),
            )]);
        }
    }
    (!refusal.because.is_empty()).then_some(refusal)
}

fn detach_statements(channel: &Channel) -> String {
    let name = match channel.name.as_str() {
        "" => String::new(),
        name => format!(" '{}'", name.replace('\\', "\\\\").replace('\'', "''")),
    };
    format!("STOP SLAVE{name}; RESET SLAVE{name} ALL")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{
        healthy_galera, healthy_replication, operated_replication, server_of, view_of,
    };

    #[test]
    fn a_galera_member_with_a_channel_makes_its_cluster_a_standby() {
        let mut replication = healthy_replication();
        let mut galera = healthy_galera();
        assert!(standby_refusal(&replication).is_none() && standby_refusal(&galera).is_none());

        let channel = server_of(&mut replication, 1).channels.remove(0);
        server_of(&mut galera, 2).channels.push(Channel {
            name: "east".to_owned(),
            ..channel
        });
        let detach = NextCommand::write("db", "db-2", "STOP SLAVE 'east'; RESET SLAVE 'east' ALL");
        assert_eq!(standby_refusal(&galera).unwrap().by_hand, [detach]);
    }

    #[test]
    fn the_operator_knows_of_a_standby_whatever_its_servers_show() {
        let mut snapshot = operated_replication();
        view_of(&mut snapshot).spec.primary_cluster = Some("db".to_owned());
        assert!(standby_refusal(&snapshot).is_none());

        view_of(&mut snapshot).spec.primary_cluster = Some("db-east".to_owned());
        assert!(
            standby_refusal(&snapshot)
                .unwrap()
                .summary
                .contains("standby of the cluster db-east")
        );
    }
}
