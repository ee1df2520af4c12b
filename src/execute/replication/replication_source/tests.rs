use super::*;

const MASTER_INFO: &str = "33\nmysql-bin.000002\n344\ndb-1.db\nrepl\nse'cr\\et\n3306\n2\n1\n/tls/ca.crt\n\n\n\n\n0\n30.000\n\n0\n\n0\n\n\n\n\
                    using_gtid=1\nEND_MARKER\n";

#[test]
fn the_client_logs_in_with_the_tls_options_of_the_replica() {
    let verifying = MASTER_INFO.replace("ca.crt\n\n\n\n\n0", "ca.crt\n\n/tls/tls.crt\n\n\n1");
    let plain = MASTER_INFO.replace("\n2\n1\n", "\n2\n0\n");
    for (file, verify, expected) in [
        (
            MASTER_INFO,
            true,
            "--user=repl --ssl --skip-ssl-verify-server-cert",
        ),
        (
            &plain,
            true,
            "--user=repl --skip-ssl --skip-ssl-verify-server-cert",
        ),
        (
            &verifying,
            true,
            "--ssl-cert=/tls/tls.crt --ssl-ca=/tls/ca.crt --ssl --ssl-verify-server-cert",
        ),
        (
            &verifying,
            false,
            "--ssl-cert=/tls/tls.crt --ssl --skip-ssl-verify-server-cert",
        ),
    ] {
        let account = MasterInfo(file.as_bytes().to_vec());
        let (options, password) = account.client_options("db-0.db", verify).unwrap();
        assert!(options.join(" ").ends_with(expected), "{options:?}");
        assert_eq!(password, "se'cr\\et");
    }
}

#[test]
fn another_server_replicates_with_the_same_account() {
    let master_info = MasterInfo(MASTER_INFO.as_bytes().to_vec());
    assert_eq!(
        master_info
            .change_master_statement("db-0.db", 3307)
            .unwrap(),
        "CHANGE MASTER TO MASTER_HOST='db-0.db', MASTER_PORT=3307, MASTER_USER='repl', MASTER_PASSWORD='se''cr\\\\et', \
         MASTER_CONNECT_RETRY=2, MASTER_SSL=1, MASTER_SSL_VERIFY_SERVER_CERT=0, MASTER_SSL_CA='/tls/ca.crt', \
         MASTER_USE_GTID=slave_pos"
    );
    assert_eq!(
        MasterInfo(b"33\nlog\n4\nhost\n".to_vec()).change_master_statement("db-0", 1),
        None
    );
    assert_eq!(
        MasterInfo(vec![0xff; 9]).change_master_statement("db-0", 1),
        None
    );
}
