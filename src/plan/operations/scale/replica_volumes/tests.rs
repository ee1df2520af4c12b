use super::*;
use model::testing::running_server_disk;
use model::volumes::disk::{ServerProcess, StateFile};

#[test]
fn only_data_that_every_server_has_is_deleted_or_reused_by_a_replica() {
    let stopped_replica = |logged: Option<&str>, has_source: bool| {
        let mut files = running_server_disk(None);
        (files.process, files.grastate, files.has_replication_source) =
            (ServerProcess::NotRunning, StateFile::Absent, has_source);
        files.binlog_states = logged
            .map(|state| ("binlog".to_owned(), state.parse().unwrap()))
            .into_iter()
            .collect();
        files
    };
    let empty = DataDirState {
        is_empty: true,
        ..stopped_replica(None, false)
    };
    let replica_positions = [("db-1".to_owned(), "0-1-110".parse().unwrap())].into();
    let binlog_history = Ok(BinlogHistory {
        primary_binlog_state: "0-1-120".parse().unwrap(),
        replica_positions,
        log_name: "binlog".to_owned(),
        omits_replicated_changes: false,
        has_setup_transaction: false,
    });

    let cases = [
        (stopped_replica(Some("0-1-110"), true), "", ""),
        (
            stopped_replica(Some("0-1-110"), false),
            "no master.info",
            "",
        ),
        (
            stopped_replica(Some("0-1-115"), true),
            "0-1-111..115",
            "0-1-111..115",
        ),
        (stopped_replica(None, true), "are unknown", "are unknown"),
        (empty, "is empty", ""),
        (running_server_disk(None), "a server runs", "a server runs"),
    ];

    for (files, reused, pruned) in cases {
        for (volumes, expected) in [
            (ExistingVolumePolicy::Reuse, reused),
            (ExistingVolumePolicy::Prune, pruned),
        ] {
            let result =
                ensure_no_volume_data_loss("db-3", "uid-3", &files, &binlog_history, volumes);
            let matches = result.as_ref().map_or_else(
                |objection| objection.why.contains(expected),
                |()| expected.is_empty(),
            );
            assert!(
                matches && (expected.is_empty() == result.is_ok()),
                "{volumes:?}, {expected:?} was expected: {result:?}"
            );
            let named_loss = result.err().and_then(|objection| objection.loss_token);
            assert_eq!(
                named_loss.is_some(),
                volumes == ExistingVolumePolicy::Prune && !expected.is_empty(),
                "{expected}: {named_loss:?}"
            );
        }
    }

    let no_history = Err(IncomparableBinlog::BinlogDisabled);
    let objection = ensure_no_volume_data_loss(
        "db-3",
        "uid-3",
        &stopped_replica(Some("0-1-1"), true),
        &no_history,
        ExistingVolumePolicy::Prune,
    )
    .unwrap_err();
    assert!(objection.why.contains("has no binary log"), "{objection:?}");
    assert_eq!(
        objection.loss_token,
        Some(DataLossToken("db-3:unknown:uid-3".to_owned())),
        "unknown contents are named by the volume"
    );

    let objection = ensure_no_volume_data_loss(
        "db-3",
        "uid-3",
        &stopped_replica(Some("0-1-115"), true),
        &binlog_history,
        ExistingVolumePolicy::Prune,
    )
    .unwrap_err();
    assert_eq!(
        objection.loss_token,
        Some(DataLossToken("db-3:0-1-111..115".to_owned()))
    );

    // A log that was renamed: what the server logged afterwards is unknown.
    let mut renamed_log = stopped_replica(None, true);
    renamed_log.binlog_states = [("old".to_owned(), "0-1-1".parse().unwrap())].into();
    assert!(
        ensure_no_volume_data_loss(
            "db-3",
            "uid-3",
            &renamed_log,
            &binlog_history,
            ExistingVolumePolicy::Prune
        )
        .unwrap_err()
        .why
        .contains("its contents are unknown")
    );
}
