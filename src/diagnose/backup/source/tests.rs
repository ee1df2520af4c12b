use super::*;
use model::testing::{healthy_galera, healthy_replication, server_report_mut};

#[test]
fn the_primary_is_spared() {
    let chosen = |snapshot: &Snapshot, requested_pod| {
        choose_backup_source(snapshot, requested_pod)
            .map(|choice| choice.ordinal)
            .unwrap()
    };
    assert_eq!(chosen(&healthy_galera(), None), Ordinal::new(2));
    let mut snapshot = healthy_replication();
    assert_eq!(chosen(&snapshot, None), Ordinal::new(1));
    assert_eq!(chosen(&snapshot, Some("db-0")), Ordinal::new(0));
    assert_eq!(
        catch_up_target(&snapshot, Ordinal::new(0)),
        CatchUpTarget::Nothing
    );
    assert!(matches!(
        catch_up_target(&snapshot, Ordinal::new(1)),
        CatchUpTarget::PrimaryPosition(_)
    ));

    let mut partial = snapshot.clone();
    server_report_mut(&mut partial, 1).channels[0].filters =
        vec!["Replicate_Do_DB: shop".to_owned()];
    assert_eq!(chosen(&partial, None), Ordinal::new(2), "it lacks rows");
    server_report_mut(&mut partial, 2).error_skipping_settings =
        vec!["slave_skip_errors: ALL".to_owned()];
    assert_eq!(chosen(&partial, None), Ordinal::new(0), "both lack rows");

    for ordinal in [1, 2] {
        server_report_mut(&mut snapshot, ordinal).channels[0].is_sql_thread_running = false;
    }
    assert_eq!(
        catch_up_target(&snapshot, Ordinal::new(1)),
        CatchUpTarget::Nothing,
        "it would never catch up"
    );
    assert_eq!(
        chosen(&snapshot, None),
        Ordinal::new(0),
        "no replica keeps up"
    );
}

#[test]
fn a_canary_is_not_backed_up() {
    let chosen = |mut snapshot: Snapshot, canaries: &[u32]| {
        for canary in canaries {
            server_report_mut(&mut snapshot, *canary).version = "12.3.2-MariaDB".parse().unwrap();
        }
        let choice = choose_backup_source(&snapshot, None).unwrap();
        choice.ordinal.number()
    };
    assert_eq!(chosen(healthy_galera(), &[2]), 1);
    assert_eq!(chosen(healthy_galera(), &[0, 1, 2]), 2);
    assert_eq!(chosen(healthy_replication(), &[1, 2]), 0);
}
