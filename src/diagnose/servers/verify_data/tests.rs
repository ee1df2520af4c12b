use super::*;
use model::cluster::verify_data::table_check::TableCondition;
use model::testing::{healthy_galera, healthy_replication, single_server_snapshot};

/// `conditions` has a character for each member: `x` is damaged, `?` unknown, and `.` intact.
fn commands(snapshot: &Snapshot, engine: &str, conditions: &str) -> Vec<String> {
    let members = snapshot
        .members
        .keys()
        .zip(conditions.chars())
        .map(|(ordinal, condition)| {
            let table = StoredTable {
                database: "s".to_owned(),
                name: "t".to_owned(),
                engine: Some(engine.to_owned()),
            };
            let condition = match condition {
                'x' => TableCondition::Damaged("Corrupt".to_owned()),
                '?' => TableCondition::Unknown("locked".to_owned()),
                _ => TableCondition::Intact,
            };
            MemberTables {
                ordinal: *ordinal,
                tables: vec![(table, condition)],
                incomplete_reason: None,
            }
        });
    let findings = damaged_table_findings(snapshot, &Vec::from_iter(members));
    findings
        .iter()
        .flat_map(|it| &it.next_commands)
        .map(|it| it.words().join(" "))
        .collect()
}

#[test]
fn a_single_server_and_a_primary_are_repaired() {
    assert_eq!(
        commands(&single_server_snapshot(), "Aria", "x"),
        ["repair db --table s.t"]
    );
    assert_eq!(
        commands(&healthy_replication(), "Aria", "x.."),
        ["repair db --table s.t"]
    );
}

#[test]
fn a_member_is_rebuilt_only_if_another_one_is_known_to_have_its_rows() {
    for snapshot in [healthy_replication(), healthy_galera()] {
        assert_eq!(commands(&snapshot, "InnoDB", ".x."), ["rebuild db-1"]);
        assert_eq!(
            commands(&snapshot, "InnoDB", "?x?"),
            ["repair db --pod db-1 --table s.t"]
        );
    }
    assert_eq!(
        commands(&healthy_galera(), "MyISAM", ".x."),
        ["repair db --pod db-1 --table s.t"]
    );
}
