use super::*;
use crate::report::command::NextCommand;
use model::testing::{operator_managed_galera, operator_managed_replication, operator_view_mut};

fn behind_max_scale(mut snapshot: Snapshot) -> Snapshot {
    operator_view_mut(&mut snapshot).spec.max_scale_ref = Some("proxy".to_owned());
    snapshot
}

/// The resource, the name and the body of the patch that the refusal suggests.
fn suggested_patch(refusal: Option<Refusal>) -> (String, Value) {
    let commands = refusal.unwrap().suggested_commands;
    let words = commands
        .iter()
        .find(|it| !NextCommand::is_plugin(it))
        .unwrap()
        .words();
    let patch = serde_json::from_str(words.last().unwrap()).unwrap();
    (words[1..3].join(" "), patch)
}

#[test]
fn the_primary_is_moved_through_the_max_scale_object() {
    let snapshot = behind_max_scale(operator_managed_replication());
    let (object, patch) = suggested_patch(switchover_refusal(&snapshot, Some(Ordinal::new(2))));
    assert_eq!(object, "maxscales.k8s.mariadb.com proxy");
    assert_eq!(patch, json!({"spec": {"primaryServer": "db-2"}}));

    let (_, patch) = suggested_patch(failover_refusal(&snapshot));
    assert_eq!(patch["spec"]["monitor"]["params"]["auto_failover"], "true");
}

#[test]
fn a_galera_member_is_put_into_maintenance_only_if_the_list_names_it_there() {
    let snapshot = behind_max_scale(operator_managed_galera());
    let (_, patch) = suggested_patch(switchover_refusal(&snapshot, Some(Ordinal::new(1))));
    assert_eq!(
        patch[0],
        json!({"op": "test", "path": "/spec/servers/0/name", "value": "db-0"})
    );
    assert_eq!(patch[1]["path"], "/spec/servers/0/maintenance");
}

#[test]
fn only_what_moves_the_primary_of_a_replication_cluster_is_refused() {
    let all = [0, 1, 2].map(Ordinal::new);
    let replication = behind_max_scale(operator_managed_replication());
    assert!(restart_refusal(&replication, &all).is_some());
    assert_eq!(restart_refusal(&replication, &all[1..]), None);
    let (_, patch) = suggested_patch(upgrade_refusal(&replication, Some("mariadb:11.8")));
    assert_eq!(patch["spec"]["image"], "mariadb:11.8");

    for snapshot in [
        behind_max_scale(operator_managed_galera()),
        operator_managed_replication(),
    ] {
        assert_eq!(restart_refusal(&snapshot, &all), None);
        assert_eq!(upgrade_refusal(&snapshot, None), None);
        assert_eq!(failover_refusal(&snapshot), None);
    }
}
