use super::*;
use model::testing::{
    healthy_replication, make_unresponsive, replica_left_behind, server_report_mut,
};

#[test]
fn unknown_servers_are_not_called_read_only() {
    let mut snapshot = healthy_replication();
    assert_eq!(
        describe_writable_servers(&snapshot).unwrap(),
        "db-0 accepts writes"
    );
    server_report_mut(&mut snapshot, 0).read_only = true;
    assert_eq!(
        describe_writable_servers(&snapshot).unwrap(),
        "No server accepts writes"
    );
    make_unresponsive(&mut snapshot, 1);
    assert_eq!(
        describe_writable_servers(&snapshot).unwrap(),
        "No server that responds accepts writes; db-1 could not be queried"
    );
    assert_eq!(
        describe_writable_servers(&replica_left_behind()).unwrap(),
        "db-0 and db-1 accept writes"
    );
}
