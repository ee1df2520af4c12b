use super::*;
use model::failure::FailureKind;
use model::testing::{healthy_replication, single_server_snapshot};

#[test]
fn the_image_decides_only_while_no_container_was_checked() {
    let mut snapshot = single_server_snapshot();
    snapshot.target_workload_mut().pod_layout.image = "mysql:8.4".to_owned();
    assert_eq!(ensure_is_mariadb(&snapshot), Ok(()));

    for member in snapshot.members.values_mut() {
        member.server = Fact::Unknown(Why::NotRequested);
        member.data_dir = Fact::Unknown(Why::NotRequested);
    }
    let failure = ensure_is_mariadb(&snapshot).unwrap_err();
    assert_eq!(failure.message, "db runs MySQL, not MariaDB");
}

#[test]
fn one_old_member_does_not_rule_out_its_cluster_but_another_product_does() {
    let old = UnsupportedServer::OldMariaDb("10.4.34".parse().unwrap());
    let mysql = UnsupportedServer::OtherProduct("MySQL".to_owned());
    for (server, count, expected) in [
        (&old, 1, Ok(())),
        (&old, 3, Err(FailureKind::Unobserved)),
        (&mysql, 1, Err(FailureKind::Refused)),
    ] {
        let mut snapshot = healthy_replication();
        for member in snapshot.members.values_mut().take(count) {
            member.server = Fact::Unknown(Why::Unsupported(server.clone().into()));
        }
        assert_eq!(
            ensure_is_supported(&snapshot).map_err(|it| it.kind),
            expected
        );
    }
}
