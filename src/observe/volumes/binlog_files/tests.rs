use super::*;

/// The first 420 bytes of `db-bin.000015` of MariaDB 11.8. They end within an event.
const HEAD: &str = "\
    fe62696ef647306b0f01000000fc000000000100000000040031312e382e392d4d6172696144422d302b64656231\
    3375312066726f6d2044656269616e2d6c6f67000000000000000000000000000013380d00080012000404040412\
    0000e400041a08000000080808020000000a0a0a0000000000000a0a0a0000000000000000000000000000000000\
    00000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000\
    00000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000\
    00000000000000000000041304000d0808080a0a0a016b62a435f647306ba3010000002b0000002b010000000001\
    00000000000000010000005d03000000000000244da226f647306ba101000000280000005301000000000d000000\
    64622d62696e2e303030303134306c3080f647306ba2010000002a0000007d01000008005e030000000000000000\
    00000c1005000000004bf75c60f647306ba0010000005100000000000000000075706461746520742e6120736574\
    20763d762b31";

fn output() -> String {
    let relay_head = format!("{}40{}", &HEAD[..42], &HEAD[44..]);
    format!(
        "now 1798326400
index 1024 186299 4096 0 51200 50943 /var/lib/mysql
missing /var/lib/mysql/db-bin.000013
file 4241187 1798326262 /var/lib/mysql/db-bin.000014
file 2699047 1798326263 /var/lib/mysql/db-bin.000015
head {HEAD}
file 0 1798326300 /var/lib/mysql/db-bin.000016
head \nindex 1024 186299 4096 0 51200 50943 /var/lib/mysql
file 900 1798326399 /var/lib/mysql/queue.000002
head {relay_head}
kubectl-mariadb: end
"
    )
}

#[test]
fn without_a_server_the_binary_log_is_told_from_a_newer_relay_log() {
    let logs = choose_binary_log(parse_indexes(&output()), None).unwrap();

    assert_eq!(logs.files.len(), 4);
    assert_eq!(logs.files[0].modified_at, None);
    assert_eq!(logs.files[2].head.start_position, "0-1-861".parse().ok());
    assert!(logs.usage.is_out_of_space());
}

#[test]
fn the_checkpoint_is_found_before_a_file_that_could_not_be_written() {
    let logs = choose_binary_log(parse_indexes(&output()), None).unwrap();
    assert_eq!(logs.checkpoint_index(), Some(1));
}

#[test]
fn the_name_that_a_server_reports_chooses_the_index() {
    let choose = |basename| choose_binary_log(parse_indexes(&output()), Some(basename));

    assert_eq!(choose("/var/lib/mysql/db-bin").unwrap().files.len(), 4);
    assert_eq!(choose("/var/lib/mysql/db"), None);
}
