use super::*;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::testing::{healthy_galera, healthy_replication, server_report_mut};

#[test]
fn tls_on_any_link_counts() {
    let mut replication = healthy_replication();
    assert_eq!(
        MemberTrafficEncryption::from_snapshot(&replication),
        MemberTrafficEncryption::Unencrypted
    );
    server_report_mut(&mut replication, 2).channels[0].uses_tls = true;
    assert_eq!(
        MemberTrafficEncryption::from_snapshot(&replication),
        MemberTrafficEncryption::Encrypted
    );

    let mut galera = healthy_galera();
    assert_eq!(
        MemberTrafficEncryption::from_snapshot(&galera),
        MemberTrafficEncryption::Unencrypted
    );
    let options = &mut server_report_mut(&mut galera, 1)
        .galera
        .as_mut()
        .unwrap()
        .provider_options;
    options.insert("socket.ssl".to_owned(), "YES".to_owned());
    assert_eq!(
        MemberTrafficEncryption::from_snapshot(&galera),
        MemberTrafficEncryption::Encrypted
    );
}

#[test]
fn a_primary_alone_does_not_show_how_its_replicas_connect() {
    let mut snapshot = healthy_replication();
    for (ordinal, expected) in [
        (1, MemberTrafficEncryption::Unencrypted),
        (2, MemberTrafficEncryption::Unknown),
    ] {
        snapshot
            .members
            .get_mut(&Ordinal::new(ordinal))
            .unwrap()
            .server = Fact::Unknown(Why::NotRequested);
        assert_eq!(MemberTrafficEncryption::from_snapshot(&snapshot), expected);
    }
}

#[test]
fn only_an_unencrypted_cluster_with_an_open_port_copies_directly() {
    use MemberTrafficEncryption::{Encrypted, Unencrypted, Unknown};
    for traffic in [Unencrypted, Encrypted, Unknown] {
        assert_eq!(
            choose_copy_route(traffic, None).is_none(),
            traffic == Unencrypted
        );
        for probe in [
            PortProbeResult::Connected,
            PortProbeResult::NoSocat,
            PortProbeResult::Blocked,
        ] {
            assert_eq!(
                choose_copy_route(traffic, Some(probe)) == Some(CopyRoute::Direct),
                (traffic, probe) == (Unencrypted, PortProbeResult::Connected)
            );
        }
    }
}

#[test]
fn a_receiver_accepts_only_the_sender() {
    assert_eq!(
        socat_listen_address("10.0.0.12"),
        "TCP4-LISTEN:4444,reuseaddr,range=10.0.0.12/32"
    );
    assert_eq!(
        socat_listen_address("fd00::c"),
        "TCP6-LISTEN:4444,reuseaddr,range=[fd00::c]/128"
    );
    assert_eq!(socat_connect_address("fd00::9"), "TCP6:[fd00::9]:4444");
}
