use uuid::uuid;

use super::*;
use crate::testing::{fixture, fixtures_ending_with, parse_tsv_variables};

fn parse_status(fixture: &str) -> WsrepStatus {
    WsrepStatus::from_variables(&parse_tsv_variables(fixture)).unwrap()
}

#[test]
fn a_healthy_member_reads_completely() {
    assert_eq!(
        parse_status(crate::testing::HEALTHY_STATUSES[0]),
        WsrepStatus {
            cluster_status: ClusterStatus::Primary,
            local_state: LocalState::Synced,
            state_comment: "Synced".to_owned(),
            is_ready: true,
            is_connected: true,
            cluster_size: 3,
            cluster_weight: Some(3),
            incoming_addresses: ["127.0.0.11:3306", "127.0.0.12:3306", "127.0.0.13:3306"]
                .map(str::to_owned)
                .to_vec(),
            conf_id: Some(3),
            cluster_state_uuid: uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170"),
            local_state_uuid: uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170"),
            last_committed: Some(3),
            gcomm_uuid: Some(uuid!("2ec756a1-e4f6-11f1-b132-2eafade3384b")),
            evs_state: Some("OPERATIONAL".to_owned()),
            recv_queue: 0,
            applier_threads: Some(1),
            recv_queue_avg: 0.2,
            send_queue: 0,
            flow_control: FlowControl {
                paused_ns: 0,
                paused_fraction: 0.0,
                pauses_sent: 0,
                pauses_received: 0,
                is_active: false
            },
            cached_downto: Some(1),
            desync_count: Some(0),
            provider_version: "4.23(rXXXX)".to_owned(),
            protocols: Some(GaleraProtocols {
                gcs: 5,
                replicator: 11,
                application: 4
            }),
        }
    );
}

#[test]
fn every_recorded_state_is_read() {
    use ClusterStatus::{Disconnected, NonPrimary, Primary};
    use LocalState::{DonorDesynced, Initialized, Synced};
    for (fixture, cluster_status, local_state, conf_id, last_committed) in [
        (
            fixture!("galera-11.8/healthy-n1-status.tsv"),
            Primary,
            Synced,
            Some(6),
            Some(20553),
        ),
        (
            fixture!("galera-10.11/desynced-n3-status.tsv"),
            Primary,
            DonorDesynced,
            Some(7),
            Some(15),
        ),
        (
            fixture!("galera-10.11/e4-pc-recovery-zero-uuid-n1-status.tsv"),
            Primary,
            Synced,
            Some(0),
            Some(0),
        ),
        (
            fixture!("galera-10.11/nonprimary-1of3-n2-status.tsv"),
            NonPrimary,
            Initialized,
            None,
            Some(33),
        ),
        (
            fixture!("galera-10.11/zombie-disconnected-n1-status.tsv"),
            Disconnected,
            Initialized,
            None,
            Some(6),
        ),
        (
            crate::testing::VOTED_OUT_STATUS,
            Disconnected,
            LocalState::Inconsistent,
            None,
            None,
        ),
    ] {
        let read = parse_status(fixture);
        assert_eq!(
            (read.cluster_status, read.local_state),
            (cluster_status, local_state)
        );
        assert_eq!(
            (read.conf_id, read.last_committed),
            (conf_id, last_committed)
        );
    }
}

#[test]
fn every_recorded_status_is_readable() {
    for (path, bytes) in fixtures_ending_with("status.tsv") {
        let read =
            WsrepStatus::from_variables(&parse_tsv_variables(&String::from_utf8(bytes).unwrap()));
        assert!(read.is_ok(), "{path}: {read:?}");
    }
}

#[test]
fn an_empty_uuid_is_nil_and_a_server_without_a_group_has_no_gcomm_uuid() {
    let reformed = parse_status(fixture!(
        "galera-10.11/e4-pc-recovery-zero-uuid-n1-status.tsv"
    ));
    assert!(reformed.cluster_state_uuid.is_nil() && reformed.local_state_uuid.is_nil());

    let zombie = parse_status(fixture!("galera-10.11/zombie-disconnected-n1-status.tsv"));
    assert_eq!(
        (zombie.gcomm_uuid, zombie.evs_state, zombie.cluster_weight),
        (None, None, None)
    );
    assert!(zombie.incoming_addresses.is_empty());

    let with_arbitrator = parse_status(fixture!("galera-10.11/two-nodes-plus-garbd-n1-status.tsv"));
    assert_eq!(
        with_arbitrator.incoming_addresses,
        ["127.0.0.11:3306", "127.0.0.12:3306", ""]
    );
}

#[test]
fn a_missing_or_invalid_variable_is_named_in_the_error() {
    let mut all = parse_tsv_variables(crate::testing::HEALTHY_STATUSES[0]);
    all.insert("wsrep_cluster_conf_id".to_owned(), "-1".to_owned());
    all.insert(
        "wsrep_incoming_addresses".to_owned(),
        "AUTO,AUTO".to_owned(),
    );
    all.insert("wsrep_local_state".to_owned(), "7".to_owned());

    let read = WsrepStatus::from_variables(&all).unwrap();
    assert_eq!(
        (read.conf_id, read.local_state),
        (None, LocalState::Other("7".to_owned()))
    );
    assert_eq!(read.incoming_addresses, ["AUTO", "AUTO"]);

    for (name, value, problem) in [
        (
            "wsrep_ready",
            Some("MAYBE"),
            "wsrep_ready is `MAYBE`, neither on nor off",
        ),
        (
            "wsrep_cluster_size",
            Some("three"),
            "wsrep_cluster_size is `three`, not a number",
        ),
        (
            "wsrep_cluster_state_uuid",
            Some("2ec8"),
            "wsrep_cluster_state_uuid: `2ec8` is no UUID",
        ),
        (
            "wsrep_last_committed",
            Some("x"),
            "wsrep_last_committed: `x` is no seqno",
        ),
        (
            "wsrep_cluster_status",
            None,
            "the server's status has no wsrep_cluster_status",
        ),
    ] {
        let mut damaged = all.clone();
        match value {
            Some(value) => damaged.insert(name.to_owned(), value.to_owned()),
            None => damaged.remove(name),
        };
        assert_eq!(
            WsrepStatus::from_variables(&damaged)
                .unwrap_err()
                .to_string(),
            problem
        );
    }
}

#[test]
fn provider_options_are_read_with_empty_values() {
    let options = parse_provider_options(
        &parse_tsv_variables(crate::testing::HEALTHY_VARIABLES)["wsrep_provider_options"],
    );
    assert_eq!(options["pc.weight"], "1");
    assert_eq!(options["gcache.size"], "32M");
    assert_eq!(options["gmcast.mcast_addr"], "");
    assert_eq!(options["socket.send_buf_size"], "auto");
    assert_eq!(options.len(), 72);
    assert!(parse_provider_options("").is_empty());
}
