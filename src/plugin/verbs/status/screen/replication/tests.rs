use diagnose::compute_verdict;
use model::testing::{healthy_replication, server_report_mut};

use super::*;

#[test]
fn errant_transactions_are_those_that_the_verdict_reports() {
    for (name, state, is_connected, expected) in [
        (
            "written after the primary responded",
            "0-10-3600",
            true,
            None,
        ),
        (
            "written on the replica",
            "0-10-3514,0-12-3515",
            true,
            Some("MDB341"),
        ),
        ("lost by the primary", "0-10-3600", false, Some("MDB356")),
    ] {
        let mut snapshot = healthy_replication();
        let replica = server_report_mut(&mut snapshot, 2);
        replica.gtid_variables.binlog_state = state.parse().unwrap();
        if !is_connected {
            replica.channels[0].io_thread = IoThreadState::No;
        }

        let status = ReplicationStatus::new(&snapshot, &ReplicationPrimary::Pod(Ordinal::new(0)));
        let listed = status.replicas[1].errant_transactions.as_ref().unwrap();
        let mut codes = compute_verdict(&snapshot)
            .findings
            .into_iter()
            .map(|finding| finding.rule.code);
        let reported = codes.find(|code| ["MDB341", "MDB356"].contains(code));
        assert_eq!(reported, expected, "{name}");
        assert_eq!(listed.len(), usize::from(expected.is_some()), "{name}");
    }
}
