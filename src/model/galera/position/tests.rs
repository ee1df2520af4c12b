use proptest::prelude::*;
use uuid::uuid;

use super::*;
use crate::testing::fixture;

#[test]
fn real_recovery_logs_give_the_position() {
    for (log, expected) in [
        (
            fixture!("galera-10.11/e4-wsrep-recover-after-kill9.log"),
            "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170:81",
        ),
        (
            fixture!("galera-10.11/e4-kill9-all-under-load-n1-recovered.txt"),
            "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170:7459",
        ),
        (
            fixture!("galera-10.11/e9-joiner-killed-mid-rsync-SST-recover.log"),
            "00000000-0000-0000-0000-000000000000:-1",
        ),
        (
            fixture!("galera-10.11/e9b-joiner-killed-mid-rsync-SST-recover.log"),
            "169d522a-e4f8-11f1-b6d3-3a2b48115ae6:18",
        ),
        (
            fixture!("galera-10.11/wsrep-recover-gtid-mode-on.txt"),
            "169d522a-e4f8-11f1-b6d3-3a2b48115ae6:55,77-1-12190",
        ),
        (
            fixture!("galera-11.8/kill9-all-n2-wsrep-recover.log"),
            "72b28e72-e4fc-11f1-865b-c6b6a0870b7b:1887",
        ),
        (
            fixture!("galera-11.8/wsrep-recover-gtid-mode-on.log"),
            "169d522a-e4f8-11f1-b6d3-3a2b48115ae6:20558,0-1-32682",
        ),
    ] {
        assert_eq!(
            GaleraPosition::from_recover_log(log)
                .unwrap()
                .unwrap()
                .to_string(),
            expected
        );
    }
}

#[test]
fn a_log_without_a_position_is_none_only_when_galera_was_off() {
    let off = "2026-11-20 15:45:00 0 [Note] WSREP: disabled, skipping position recovery\n";
    assert_eq!(GaleraPosition::from_recover_log(off), Ok(None));
    assert!(
        GaleraPosition::from_recover_log(fixture!("galera-10.11/recover-while-running.log"))
            .is_err()
    );
    assert!(GaleraPosition::from_recover_log("").is_err());
}

#[test]
fn the_last_line_counts_even_when_it_is_unreadable() {
    let line = |position: &str| format!("[Note] WSREP: Recovered position: {position} \r\n");
    let first = "650ade90-e4f7-11f1-9ccc-d3c02d18f50e:5";
    let second = "650ade90-e4f7-11f1-9ccc-d3c02d18f50e:9";
    let last = GaleraPosition::from_recover_log(&(line(first) + &line(second)))
        .unwrap()
        .unwrap();
    assert_eq!(
        last.uuid_and_seqno(),
        Some((uuid!("650ade90-e4f7-11f1-9ccc-d3c02d18f50e"), 9))
    );

    assert!(GaleraPosition::from_recover_log(&(line(first) + &line("650ade90"))).is_err());
    assert!(
        GaleraPosition::from_recover_log(&line("650ade90-e4f7-11f1-9ccc-d3c02d18f50e:9 and more"))
            .is_err()
    );
}

#[test]
fn a_nil_uuid_or_minus_one_is_no_position() {
    for text in [
        "00000000-0000-0000-0000-000000000000:-1",
        "00000000-0000-0000-0000-000000000000:7",
        "650ade90-e4f7-11f1-9ccc-d3c02d18f50e:-1",
    ] {
        assert_eq!(
            GaleraPosition::parse(text).unwrap().uuid_and_seqno(),
            None,
            "{text}"
        );
    }
}

proptest! {
    #[test]
    fn what_is_printed_reads_back(
        uuid: u128,
        seqno in proptest::option::of(0..=i64::MAX.cast_unsigned()),
        gtid in proptest::option::of((any::<u32>(), any::<u32>(), any::<u64>())),
    ) {
        let gtid = gtid.map(|(domain, server, sequence)| Gtid { domain, server, sequence });
        let position = GaleraPosition { uuid: Uuid::from_u128(uuid), seqno, gtid };
        prop_assert_eq!(GaleraPosition::parse(&position.to_string()), Ok(position));
    }

    #[test]
    fn any_text_is_read_or_refused(text in "\\PC*") {
        let _ = GaleraPosition::parse(&text);
        let _ = GaleraPosition::from_recover_log(&text);
    }
}
