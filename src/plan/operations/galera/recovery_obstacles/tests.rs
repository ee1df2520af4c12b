use super::*;
use crate::operations::galera::outside_members::external_members_in_last_view;
use model::fact::Fact;
use model::galera::wsrep::ViewMember;
use model::testing::{galera_state_mut, healthy_galera};

fn refusal_code(change: impl Fn(&mut Snapshot)) -> Option<&'static str> {
    let mut snapshot = healthy_galera();
    change(&mut snapshot);
    let recovery = RecoveryProgress {
        members_outside_stateful_set: external_members_in_last_view(&snapshot),
        ..RecoveryProgress::default()
    };
    refuse_unsafe_recovery(&snapshot, &Memo::new(&snapshot), &recovery)
        .map(|refusal| refusal.rule.code)
}

#[test]
fn an_unobserved_outside_member_prevents_a_recovery() {
    assert_eq!(refusal_code(|_| {}), None);
    let with_outside_member = |name: &'static str, address: &'static str| {
        refusal_code(move |snapshot| {
            let view = &mut galera_state_mut(snapshot, 0).last_primary_view_members;
            let row = ViewMember {
                name: name.to_owned(),
                address: address.to_owned(),
                ..view[0].clone()
            };
            view.push(row);
        })
    };

    assert_eq!(
        with_outside_member("db-b-0", "10.0.1.7:3306"),
        Some("MDB767")
    );
    assert_eq!(
        with_outside_member("garb", ""),
        None,
        "an arbitrator has no data"
    );
}

#[test]
fn data_of_a_newer_series_is_not_opened() {
    let with_data_version = |version: &'static str| {
        refusal_code(move |snapshot| {
            snapshot.target_workload_mut().pod_layout.image = "mariadb:10.11.18".to_owned();
            let Fact::Known(disk) =
                &mut snapshot.members.get_mut(&Ordinal::new(2)).unwrap().data_dir
            else {
                panic!("files")
            };
            disk.upgrade_info_file_text = Some(version.to_owned());
        })
    };

    assert_eq!(with_data_version("11.8.6-MariaDB\n"), Some("MDB768"));
    for older in ["10.11.9-MariaDB", "10.6.20-MariaDB"] {
        assert_eq!(with_data_version(older), None, "{older}");
    }
}
