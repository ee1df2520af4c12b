use super::*;
use crate::testing::healthy_galera;

#[test]
fn a_host_is_a_pod_by_its_name_here_or_its_ip() {
    let snapshot = healthy_galera();
    for host in [
        "db-1",
        "db-1.db",
        "db-1.db.shop",
        "db-1.db.shop.svc.cluster.local",
        "127.0.0.12",
    ] {
        assert_eq!(
            snapshot.ordinal_for_host(host),
            Some(Ordinal::new(1)),
            "{host}"
        );
    }
    for host in [
        "",
        "db",
        "db-7",
        "db-1.db.other.svc",
        "db-1.example.org",
        "10.0.0.1",
        "db-01",
    ] {
        assert_eq!(snapshot.ordinal_for_host(host), None, "{host}");
    }
}
