use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use super::*;

const ABC_SHA256: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

fn run_through_exec(calls: &str, stdin: &str) -> Output {
    let mut shell = Command::new("sh")
        .args(["-c", &(relay_preamble(&THROUGH_EXEC) + calls)])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = shell.stdin.take().unwrap();
    input.write_all(stdin.as_bytes()).unwrap();
    drop(input);
    shell.wait_with_output().unwrap()
}

#[test]
fn a_sender_reports_size_and_checksum() {
    let calls = "begin_sending; echo other; printf abc | send_to_peer";
    let output = run_through_exec(calls, "received\n");

    assert!(output.status.success());
    assert_eq!(output.stdout, b"abc");
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        format!("other\nkubectl-mariadb: relayed 3 {ABC_SHA256}\n")
    );
}

#[test]
fn a_receiver_accepts_only_complete_and_unchanged_data() {
    let receive = |stdin: &str| run_through_exec("begin_receiving; receive_from_peer", stdin);

    let whole = receive(&format!("chunk 2\nabchunk 1\ncend 3 {ABC_SHA256}\n"));
    assert!(whole.status.success());
    assert_eq!(whole.stdout, b"abc");

    for damaged in [
        format!("chunk 3\nabdend 3 {ABC_SHA256}\n"),
        format!("chunk 3\nabcend 4 {ABC_SHA256}\n"),
        "chunk 3\nabc".to_owned(),
        "chunk 3\nab".to_owned(),
        String::new(),
    ] {
        assert!(!receive(&damaged).status.success(), "{damaged}");
    }
}
