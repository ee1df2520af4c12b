use super::*;
use model::testing::{
    healthy_galera, healthy_replication, operator_managed_replication, operator_view_mut,
    server_report_mut,
};

#[test]
fn a_galera_member_with_a_channel_makes_its_cluster_a_standby() {
    let mut replication = healthy_replication();
    let mut galera = healthy_galera();
    assert!(
        refuse_restore_into_standby(&replication).is_none()
            && refuse_restore_into_standby(&galera).is_none()
    );

    let channel = server_report_mut(&mut replication, 1).channels.remove(0);
    server_report_mut(&mut galera, 2)
        .channels
        .push(ReplicationChannel {
            name: "east".to_owned(),
            ..channel
        });
    let detach = NextCommand::sql_write("db", "db-2", "STOP SLAVE 'east'; RESET SLAVE 'east' ALL");
    assert_eq!(
        refuse_restore_into_standby(&galera)
            .unwrap()
            .suggested_commands,
        [detach]
    );
}

#[test]
fn the_operator_knows_of_a_standby_whatever_its_servers_show() {
    let mut snapshot = operator_managed_replication();
    operator_view_mut(&mut snapshot).spec.primary_cluster = Some("db".to_owned());
    assert!(refuse_restore_into_standby(&snapshot).is_none());

    operator_view_mut(&mut snapshot).spec.primary_cluster = Some("db-east".to_owned());
    assert!(
        refuse_restore_into_standby(&snapshot)
            .unwrap()
            .summary
            .contains("standby of the cluster db-east")
    );
}
