use super::*;

#[test]
fn a_transaction_is_read() {
    let line = "#261223  3:12:52 server id 3000  end_log_pos 383 CRC32 0x2be7898f \tGTID 0-3000-7 ddl thread_id=9";
    let change: LoggedTransaction = line.parse().unwrap();
    assert_eq!(
        [change.time.to_string(), change.gtid.to_string()],
        ["2026-12-23T03:12:52Z", "0-3000-7"]
    );
    assert!(
        "kubectl-mariadb: compression gzip"
            .parse::<LoggedTransaction>()
            .is_err()
    );
}
