use super::*;
use crate::testing::{
    fixture, galera_from_statuses, healthy_galera, healthy_replication, make_unresponsive,
    member_files_mut, running_channel_from, server_report_mut, single_server_snapshot,
    snapshot_from_servers, split_brain_galera, writable_server,
};

fn unknown_topology(unresponsive: &[u32]) -> Topology {
    Topology::Unknown {
        unresponsive: unresponsive.iter().copied().map(Ordinal::new).collect(),
    }
}

fn replication_topology(primary: ReplicationPrimary) -> Topology {
    Topology::Replication { primary }
}

fn ambiguous_topology(ordinals: &[u32]) -> Topology {
    replication_topology(ReplicationPrimary::Ambiguous(
        ordinals.iter().copied().map(Ordinal::new).collect(),
    ))
}

/// Servers 0, 1 … each replicating from these ordinals.
fn snapshot_with_sources(sources: &[&[u32]]) -> Snapshot {
    snapshot_from_servers((0..).zip(sources).map(|(ordinal, sources)| {
        let mut server = writable_server(ordinal);
        server.channels = sources
            .iter()
            .map(|source| running_channel_from(*source, "0-10-7"))
            .collect();
        server
    }))
}

#[test]
fn the_servers_determine_the_topology() {
    let zombies =
        galera_from_statuses(&[fixture!("galera-10.11/zombie-disconnected-n1-status.tsv")]);
    for (name, snapshot, expected) in [
        ("healthy galera", healthy_galera(), Topology::Galera),
        ("split brain", split_brain_galera(), Topology::Galera),
        ("zombie", zombies, Topology::Galera),
        (
            "replication",
            healthy_replication(),
            replication_topology(ReplicationPrimary::Pod(Ordinal::new(0))),
        ),
        ("single", single_server_snapshot(), Topology::SingleServer),
        (
            "no replication",
            snapshot_with_sources(&[&[], &[], &[]]),
            Topology::IndependentServers,
        ),
        (
            "chain",
            snapshot_with_sources(&[&[1], &[2], &[]]),
            replication_topology(ReplicationPrimary::Pod(Ordinal::new(2))),
        ),
        (
            "the old primary returned without replicas",
            snapshot_with_sources(&[&[], &[], &[1]]),
            replication_topology(ReplicationPrimary::Pod(Ordinal::new(1))),
        ),
        (
            "two primaries",
            snapshot_with_sources(&[&[], &[], &[0], &[1]]),
            ambiguous_topology(&[0, 1]),
        ),
        (
            "circle",
            snapshot_with_sources(&[&[1], &[0], &[0]]),
            ambiguous_topology(&[0, 1]),
        ),
        (
            "scaled to 0",
            snapshot_from_servers([]),
            unknown_topology(&[]),
        ),
    ] {
        assert_eq!(Topology::from_snapshot(&snapshot), expected, "{name}");
    }
}

#[test]
fn a_member_that_does_not_respond_still_counts() {
    for (name, mut snapshot, unresponsive, expected) in [
        (
            "one of three galera members",
            healthy_galera(),
            &[1][..],
            Topology::Galera,
        ),
        (
            "the primary",
            healthy_replication(),
            &[0],
            replication_topology(ReplicationPrimary::Pod(Ordinal::new(0))),
        ),
        (
            "the replicas",
            healthy_replication(),
            &[1, 2],
            replication_topology(ReplicationPrimary::Pod(Ordinal::new(0))),
        ),
        (
            "all of replication",
            healthy_replication(),
            &[0, 1, 2],
            unknown_topology(&[0, 1, 2]),
        ),
        (
            "the only one",
            single_server_snapshot(),
            &[0],
            unknown_topology(&[0]),
        ),
        (
            "one of two",
            snapshot_with_sources(&[&[], &[]]),
            &[1],
            unknown_topology(&[1]),
        ),
        (
            "all of galera, by their files",
            healthy_galera(),
            &[0, 1, 2],
            Topology::Galera,
        ),
    ] {
        for ordinal in unresponsive {
            make_unresponsive(&mut snapshot, *ordinal);
        }
        assert_eq!(Topology::from_snapshot(&snapshot), expected, "{name}");
    }
}

#[test]
fn an_empty_state_file_is_a_sign_of_galera_unless_the_server_responds() {
    let mut joining = single_server_snapshot();
    member_files_mut(&mut joining, 0).grastate = StateFile::Empty;
    assert_eq!(Topology::from_snapshot(&joining), Topology::SingleServer);
    make_unresponsive(&mut joining, 0);
    assert_eq!(Topology::from_snapshot(&joining), Topology::Galera);
}

#[test]
fn a_ring_is_listed_in_the_order_of_replication() {
    let ring_of = |sources| {
        replication_ring(&snapshot_with_sources(sources))
            .into_iter()
            .map(|ordinal| ordinal.number())
            .collect::<Vec<_>>()
    };
    assert_eq!(ring_of(&[&[2], &[0], &[1]]), [0, 2, 1]);
    assert_eq!(ring_of(&[&[], &[2], &[1]]), [1, 2]);
    assert!(ring_of(&[&[], &[0], &[1]]).is_empty());
    assert_eq!(ring_of(&[&[1], &[2], &[1]]), [1, 2]);
}

#[test]
fn one_server_with_replicas_elsewhere_is_a_primary() {
    let mut snapshot = single_server_snapshot();
    server_report_mut(&mut snapshot, 0).connected_replica_count = 2;
    assert_eq!(
        Topology::from_snapshot(&snapshot),
        replication_topology(ReplicationPrimary::Pod(Ordinal::new(0)))
    );
}

#[test]
fn a_replica_of_two_sources_belongs_to_the_one_inside() {
    let mut snapshot = snapshot_with_sources(&[&[], &[0, 0]]);
    server_report_mut(&mut snapshot, 1).channels[1].source_host = "db.example.org".to_owned();
    assert_eq!(
        Topology::from_snapshot(&snapshot),
        replication_topology(ReplicationPrimary::Pod(Ordinal::new(0)))
    );
}
