use super::*;
use crate::testing::{healthy_galera, member_files_mut};

fn set_sst_process(
    snapshot: &mut Snapshot,
    ordinal: u32,
    side: TransferSide,
    peer: Option<&str>,
    elapsed_seconds: u64,
    mib: u64,
) {
    member_files_mut(snapshot, ordinal).sst_process = Some(SstProcess {
        side,
        method: "rsync".to_owned(),
        elapsed_seconds,
        joiner_host: peer.map(str::to_owned),
        data_size_bytes: Some(mib << 20),
    });
}

#[test]
fn donor_and_joiner_form_a_transfer_with_a_rate() {
    let mut snapshot = healthy_galera();
    set_sst_process(
        &mut snapshot,
        0,
        TransferSide::Donor,
        Some("db-2.db"),
        20,
        2000,
    );
    set_sst_process(&mut snapshot, 2, TransferSide::Joiner, None, 25, 400);
    let [transfer] =
        &StateTransfer::find_all(&snapshot, &GaleraComponents::from_snapshot(&snapshot))[..]
    else {
        panic!("one transfer")
    };
    assert_eq!(
        (transfer.joiner, transfer.donor),
        (Some(Ordinal::new(2)), Some(Ordinal::new(0)))
    );
    assert_eq!(
        (
            transfer.elapsed_seconds,
            transfer.bytes_per_second(),
            transfer.remaining_seconds()
        ),
        (Some(20), Some(20 << 20), Some(80))
    );

    // In its first seconds the rate is not meaningful.
    set_sst_process(
        &mut snapshot,
        0,
        TransferSide::Donor,
        Some("db-2.db"),
        9,
        2000,
    );
    let transfer =
        &StateTransfer::find_all(&snapshot, &GaleraComponents::from_snapshot(&snapshot))[0];
    assert_eq!(
        (
            transfer.bytes_per_second(),
            transfer.remaining_seconds(),
            transfer.remaining_bytes()
        ),
        (None, None, Some(1600 << 20))
    );
}

#[test]
fn an_unobserved_side_of_a_transfer_stays_unknown() {
    let mut snapshot = healthy_galera();
    set_sst_process(&mut snapshot, 2, TransferSide::Joiner, None, 25, 400);
    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().data_dir = Fact::Unknown(Why::NotRequested);
    let transfer =
        &StateTransfer::find_all(&snapshot, &GaleraComponents::from_snapshot(&snapshot))[0];
    assert_eq!(
        (
            transfer.donor,
            transfer.remaining_bytes(),
            transfer.remaining_seconds()
        ),
        (None, None, None)
    );
    assert_eq!(transfer.elapsed_seconds, Some(25), "since the joiner waits");

    let mut alone = healthy_galera();
    set_sst_process(
        &mut alone,
        0,
        TransferSide::Donor,
        Some("10.9.9.9"),
        20,
        2000,
    );
    let transfer = &StateTransfer::find_all(&alone, &GaleraComponents::from_snapshot(&alone))[0];
    assert_eq!(
        (transfer.joiner, transfer.donor),
        (None, Some(Ordinal::new(0)))
    );
}

#[test]
fn two_transfers_at_once_are_distinguished_by_their_targets() {
    let mut snapshot = healthy_galera();
    set_sst_process(
        &mut snapshot,
        0,
        TransferSide::Donor,
        Some("db-1.db"),
        20,
        2000,
    );
    set_sst_process(&mut snapshot, 1, TransferSide::Joiner, None, 25, 1);
    set_sst_process(&mut snapshot, 2, TransferSide::Joiner, None, 25, 1);
    let found = StateTransfer::find_all(&snapshot, &GaleraComponents::from_snapshot(&snapshot));
    assert_eq!(
        found
            .iter()
            .map(|one| (one.joiner, one.donor))
            .collect::<Vec<_>>(),
        [
            (Some(Ordinal::new(1)), Some(Ordinal::new(0))),
            (Some(Ordinal::new(2)), None)
        ]
    );
}

#[test]
fn bytes_are_written_with_two_digits_or_more() {
    for (bytes, text) in [
        (884, "884 B"),
        (5 << 10, "5 KiB"),
        (1 << 20, "1.0 MiB"),
        (45 << 20, "45 MiB"),
        (1_990_000_000, "1.8 GiB"),
        (u64::MAX, "16777215 TiB"),
    ] {
        assert_eq!(ByteSize(bytes).to_string(), text);
    }
}

#[test]
fn the_start_of_mariabackup_does_not_distort_the_time_left() {
    let seconds_left = |seconds: u64, mib: u64| {
        StateTransfer {
            joiner: None,
            donor: None,
            method: Some("mariabackup".to_owned()),
            elapsed_seconds: Some(seconds),
            received_bytes: Fact::Known(mib << 20),
            total_bytes: Fact::Known(5000 << 20),
        }
        .remaining_seconds()
    };
    assert_eq!(seconds_left(12, 100), None);
    assert_eq!(seconds_left(25, 1), None);
    assert_eq!(seconds_left(20, 1000), Some(40));
    assert_eq!(seconds_left(170, 40), Some(19_840));
}
