use super::UnsupportedServer;

#[test]
fn a_server_program_is_judged_by_its_product_and_series() {
    for (build, expected) in [
        ("10.5.23-MariaDB-0+deb11u1 for debian-linux-gnu", None),
        ("11.0.2-MariaDB for Linux", None),
        ("unknown", None),
        (
            "10.4.34-MariaDB for Linux",
            Some("MariaDB 10.4.34, and this plugin requires 10.5 or later"),
        ),
        ("8.4.2 for Linux", Some("MySQL 8.4.2, not MariaDB")),
        (
            "8.0.36-28 for Linux (Percona Server (GPL))",
            Some("Percona Server 8.0.36, not MariaDB"),
        ),
    ] {
        let server = UnsupportedServer::from_version_output(&format!("mysqld  Ver {build}\n"));
        assert_eq!(server.map(|it| it.to_string()).as_deref(), expected);
    }
}

#[test]
fn only_an_unambiguous_image_name_stands_for_another_product() {
    for (image, is_other) in [
        ("mysql", true),
        ("registry:5000/bitnami/mysql:8.0@sha256:ab", true),
        ("quay.io/sclorg/mysql-80-c9s", true),
        ("percona/percona-xtradb-cluster:8.0", true),
        ("shop/mysql:10.6", false),
        ("shop/mysql:mariadb", false),
        ("shop/mysql-galera:3", false),
        ("percona/percona-server-mongodb", false),
    ] {
        assert_eq!(
            UnsupportedServer::from_image_name(image).is_some(),
            is_other,
            "{image}"
        );
    }
}
