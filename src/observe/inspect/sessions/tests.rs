use super::*;

#[test]
fn sessions_are_read_before_their_locks() {
    let input = proof_client_input(true);
    let parts = [
        "wsrep_on=0",
        "processlist",
        "innodb_trx",
        "LOCK TABLES",
        PLUGIN_LOCKS_QUERY,
    ];
    assert!(
        parts.map(|part| input.find(part).unwrap()).is_sorted(),
        "{input}"
    );
}
