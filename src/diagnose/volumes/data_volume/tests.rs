use jiff::ToSpan as _;

use model::testing::{bound_claim, healthy_galera, noon};

use super::*;

#[test]
fn data_is_gone_only_if_every_member_has_a_new_volume() {
    let claim = |ordinal, hours: i32, volume: &str| Claim {
        uid: "own".to_owned(),
        unconfirmed_since: Some(noon() + hours.hours()),
        volume_name: Some(volume.to_owned()),
        ..bound_claim(ordinal)
    };
    let snapshot = healthy_galera();
    let has_data = |claims: &[Claim]| {
        may_have_data_from(
            snapshot.target_workload(),
            snapshot.ordinal_range(),
            claims,
            noon(),
        )
    };

    assert!(has_data(&[]));
    assert!(has_data(&[Claim {
        volume_name: None,
        ..claim(0, 1, "")
    }]));
    assert!(!has_data(&[claim(0, 1, "pvc-own"), claim(1, 1, "pvc-own")]));
    assert!(has_data(&[claim(0, 1, "pvc-own"), claim(1, -1, "pvc-own")]));
    assert!(has_data(&[claim(0, 1, "pvc-earlier")]));

    let mut with_logs = snapshot.target_workload().clone();
    with_logs.pod_layout.mounts.clear();
    with_logs.claim_template_names.push("logs".to_owned());
    let new_logs = Claim {
        name: "logs-db-0".to_owned(),
        ..claim(0, 1, "pvc-own")
    };
    assert!(may_have_data_from(
        &with_logs,
        snapshot.ordinal_range(),
        &[claim(0, -1, "pvc-own"), new_logs],
        noon()
    ));
}
