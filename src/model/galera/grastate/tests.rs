use proptest::prelude::*;
use uuid::uuid;

use super::*;
use crate::testing::fixture;

fn grastate(uuid: Uuid, seqno: Option<u64>, safe: bool) -> Grastate {
    Grastate {
        version: Some("2.1".to_owned()),
        uuid,
        seqno,
        safe_to_bootstrap: Some(safe),
    }
}

#[test]
fn recorded_files_are_parsed() {
    let stopped = uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");
    let history = uuid!("650ade90-e4f7-11f1-9ccc-d3c02d18f50e");
    for (text, expected) in [
        (
            fixture!("galera-10.11/running-grastate.dat"),
            grastate(stopped, None, false),
        ),
        (
            fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n1-grastate.dat"),
            grastate(stopped, Some(58), true),
        ),
        (
            fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n3-grastate.dat"),
            grastate(stopped, Some(56), false),
        ),
        (
            fixture!("galera-10.11/e4-after-kill9-grastate.dat"),
            grastate(stopped, None, false),
        ),
        (
            fixture!("galera-10.11/e4-kill9-all-under-load-n1-grastate.dat"),
            grastate(stopped, None, false),
        ),
        (
            fixture!("galera-10.11/paused-by-FTWRL-grastate.dat"),
            grastate(history, Some(9), false),
        ),
        (
            fixture!("galera-10.11/inconsistency-voted-out-n3-grastate.dat"),
            grastate(Uuid::nil(), None, false),
        ),
        (
            fixture!("galera-10.11/e4-pc-recovery-zero-uuid-n1-grastate.dat"),
            grastate(Uuid::nil(), None, false),
        ),
    ] {
        assert_eq!(Grastate::parse(text), Ok(expected), "{text}");
    }
}

#[test]
fn a_recorded_file_round_trips_except_for_padding() {
    for text in [
        fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n1-grastate.dat"),
        fixture!("galera-10.11/inconsistency-voted-out-n3-grastate.dat"),
        fixture!("galera-11.8/kill9-all-n1-grastate.dat"),
    ] {
        assert_eq!(
            Grastate::parse(text).unwrap().to_string(),
            text.trim_end_matches(' ')
        );
    }
}

#[test]
fn files_written_by_other_programs_are_parsed() {
    let uuid = uuid!("05f061bd-02a3-11ee-857c-aa370ff6666b");
    let operator =
        "version: 2.1\nuuid: 05f061bd-02a3-11ee-857c-aa370ff6666b\nseqno: 1\nsafe_to_bootstrap: 1";
    assert_eq!(Grastate::parse(operator), Ok(grastate(uuid, Some(1), true)));
    assert_eq!(
        Grastate::parse(&operator.replace('\n', "\r\n")),
        Ok(grastate(uuid, Some(1), true))
    );
    assert_eq!(
        Grastate::parse(&format!("{operator}\ncert_index:\nfuture: 7\n")),
        Ok(grastate(uuid, Some(1), true))
    );

    let old = "uuid: 05f061bd-02a3-11ee-857c-aa370ff6666b\nseqno: -1\n";
    assert_eq!(
        Grastate::parse(old),
        Ok(Grastate {
            version: None,
            uuid,
            seqno: None,
            safe_to_bootstrap: None
        })
    );
}

#[test]
fn damage_is_an_error_that_names_the_line() {
    let uuid = "uuid: 05f061bd-02a3-11ee-857c-aa370ff6666b\n";
    for (text, problem) in [
        ("", "it has no `uuid:` line"),
        ("\0\0\0\0", "it has no `uuid:` line"),
        (uuid, "it has no `seqno:` line"),
        ("uuid: 05f0\nseqno: 1\n", "`05f0` is no UUID"),
        (&format!("{uuid}seqno: -2\n"), "`-2` is no seqno"),
        (
            &format!("{uuid}seqno: 1\nsafe_to_bootstrap: yes\n"),
            "safe_to_bootstrap is `yes`, not 0 or 1",
        ),
    ] {
        assert_eq!(
            Grastate::parse(text).unwrap_err().to_string(),
            problem,
            "{text:?}"
        );
    }
}

proptest! {
    #[test]
    fn what_is_printed_reads_back(
        version in proptest::option::of("[0-9]\\.[0-9]"),
        uuid: u128,
        seqno in proptest::option::of(0..=i64::MAX.cast_unsigned()),
        safe_to_bootstrap: Option<bool>,
        padding in "[ ]{0,4}",
    ) {
        let state = Grastate { version, uuid: Uuid::from_u128(uuid), seqno, safe_to_bootstrap };
        prop_assert_eq!(Grastate::parse(&format!("{state}{padding}")), Ok(state));
    }
}
