use super::*;

fn login_with_privileges(privileges: &str) -> Result<ReplicaLogin, LoginError> {
    ReplicaLogin::parse(&format!(
        "server_id\t11\nSsl_server_not_after\tJan  1 00:00:00 2030 GMT\n\
         GRANT {privileges} ON *.* TO `copier`@`%` IDENTIFIED BY PASSWORD '*01' REQUIRE X509\n"
    ))
}

#[test]
fn a_login_counts_only_with_the_privilege_to_replicate() {
    for privileges in ["RELOAD, REPLICATION SLAVE", "ALL PRIVILEGES"] {
        let login = login_with_privileges(privileges).unwrap();
        assert_eq!((login.server_id, login.certificate_validity.len()), (11, 1));
    }
    for privileges in ["USAGE", "REPLICATION SLAVE ADMIN"] {
        assert_eq!(
            login_with_privileges(privileges),
            Err(LoginError::NoReplicationPrivilege)
        );
    }
}

#[test]
fn only_some_errors_depend_on_the_host_name() {
    for (output, expected) in [
        (
            "ERROR 2026 (HY000): TLS/SSL error: Hostname verification failed",
            true,
        ),
        (
            "ERROR 2005 (HY000): Unknown server host 'db-1.db' (-2)",
            true,
        ),
        (
            "ERROR 1045 (28000): Access denied for user 'copier'@'10.0.0.7'",
            false,
        ),
        ("mariadb: unknown option '--ssl'", false),
    ] {
        let error = ReplicaLogin::parse(output).unwrap_err();
        assert_eq!(
            (error.depends_on_host_name(), error.to_string()),
            (expected, output.into())
        );
    }
}
