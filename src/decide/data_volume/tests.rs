use jiff::ToSpan as _;

use super::*;
use crate::model::testing::{bound_claim, healthy_galera, noon};

#[test]
fn data_is_gone_only_if_every_member_has_a_new_volume() {
    let claim = |ordinal, hours: i32, volume: &str| Claim {
        uid: "own".to_owned(),
        unconfirmed_since: Some(noon() + hours.hours()),
        volume_name: Some(volume.to_owned()),
        ..bound_claim(ordinal)
    };
    let snapshot = healthy_galera();
    let has_data =
        |claims: &[Claim]| may_have_data_from(snapshot.target_workload(), claims, noon());

    assert!(!has_data(&[]));
    assert!(!has_data(&[claim(0, 1, "pvc-own"), claim(1, 1, "pvc-own")]));
    assert!(has_data(&[claim(0, 1, "pvc-own"), claim(1, -1, "pvc-own")]));
    assert!(has_data(&[claim(0, 1, "pvc-earlier")]));
}
