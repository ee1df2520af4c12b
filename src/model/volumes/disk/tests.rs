use super::*;
use crate::testing::{fixture, fixtures_ending_with};

#[test]
fn absent_empty_and_malformed_files_are_distinguished() {
    let read = |bytes: Option<&[u8]>| StateFile::from_bytes(bytes, Grastate::parse);
    assert_eq!(read(None), StateFile::Absent);

    let empty = fixture!("galera-10.11/e9-joiner-killed-mid-rsync-SST-grastate.dat");
    assert_eq!(read(Some(empty.as_bytes())), StateFile::Empty);
    assert!(
        read(Some(
            fixture!("galera-10.11/running-grastate.dat").as_bytes()
        ))
        .parsed()
        .is_some()
    );

    let damaged = StateFile::Malformed {
        text: "\u{fffd}".to_owned(),
        problem: "it has no `uuid:` line".to_owned(),
    };
    assert_eq!(read(Some(b"\xff")), damaged);
}

#[test]
fn every_recorded_file_is_readable_or_empty() {
    for (path, bytes) in fixtures_ending_with("grastate.dat") {
        let file = StateFile::from_bytes(Some(&bytes), Grastate::parse);
        assert!(
            file == StateFile::Empty || file.parsed().is_some(),
            "{path}: {file:?}"
        );
    }

    for (path, bytes) in fixtures_ending_with("gvwstate.dat") {
        assert!(
            StateFile::from_bytes(Some(&bytes), Gvwstate::parse)
                .parsed()
                .is_some(),
            "{path}"
        );
    }
}
