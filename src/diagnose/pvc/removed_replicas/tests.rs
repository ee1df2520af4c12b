use super::*;
use model::fact::Fact;
use model::testing::{gtid_variables, healthy_replication, server_report_mut};

/// Scales from three servers to two, and stores the record as the journal would.
fn scaled_in(mut snapshot: Snapshot) -> Snapshot {
    let harmless = replicas_without_own_data(&snapshot);
    snapshot.members.remove(&Ordinal::new(2));
    snapshot.target_workload_mut().replicas = 2;
    snapshot.objects.removed_replicas =
        Vec::from_iter(record_removed_replicas(&snapshot, &harmless));
    snapshot
}

#[test]
fn the_volume_of_a_replica_that_scale_removed_is_redundant() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 2).binlog.is_enabled = false;
    let snapshot = scaled_in(snapshot);

    assert_eq!(redundant_leftovers(&snapshot), [Ordinal::new(2)].into());
    assert!(replicas_without_own_data(&snapshot).contains(&Ordinal::new(2)));
}

#[test]
fn a_replica_that_may_have_its_own_writes_is_not_recorded() {
    let changes: [fn(&mut Server); 2] = [
        |replica| replica.read_only = false,
        |replica| replica.gtid_variables.binlog_state = "0-10-3514,0-12-3515".parse().unwrap(),
    ];
    for change in changes {
        let mut snapshot = healthy_replication();
        change(server_report_mut(&mut snapshot, 2));
        assert_eq!(redundant_leftovers(&scaled_in(snapshot)), BTreeSet::new());
    }
}

#[test]
fn the_record_does_not_outlast_what_it_saw() {
    type Change = fn(&mut Snapshot);
    let changes: [(&str, Change); 4] = [
        ("scaled since", |snapshot| {
            snapshot.target_workload_mut().generation += 1;
        }),
        ("another PVC", |snapshot| {
            if let Fact::Known(claims) = &mut snapshot.objects.claims {
                claims[2].uid = "restored".to_owned();
            }
        }),
        ("a replica lags", |snapshot| {
            server_report_mut(snapshot, 1).gtid_variables =
                gtid_variables("0-10-3000", "0-10-3000");
        }),
        ("a failover lost transactions", |snapshot| {
            for ordinal in 0..2 {
                server_report_mut(snapshot, ordinal).gtid_variables =
                    gtid_variables("0-11-4000", "0-10-3000");
            }
        }),
    ];
    for (what, change) in changes {
        let mut snapshot = scaled_in(healthy_replication());
        change(&mut snapshot);
        assert_eq!(redundant_leftovers(&snapshot), BTreeSet::new(), "{what}");
    }
}
