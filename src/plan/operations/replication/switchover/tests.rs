use super::*;
use crate::lifecycle::intent::Intent;
use crate::testing::{NewOperation, begin_test_operation, try_begin_operation};
use model::fact::Fact;
use model::kubernetes::{EndpointSlice, POD_NAME_LABEL, Service};
use model::testing::{
    healthy_galera, healthy_replication, operator_condition, operator_managed_replication,
    operator_view_mut, server_report_mut,
};

/// Adds a Service that selects only `pod`.
fn with_service_selecting(mut snapshot: Snapshot, pod: &str) -> Snapshot {
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    let mut clients = Service {
        name: "db-sql".to_owned(),
        is_headless: false,
        publishes_not_ready_addresses: false,
        unchanged_ports: vec![3306],
        ..services[0].clone()
    };
    clients
        .selector
        .insert(POD_NAME_LABEL.to_owned(), pod.to_owned());
    services.push(clients);
    snapshot
}

fn switchover_intent(request: SwitchoverRequest) -> Intent {
    Intent::Switchover(SwitchoverRequest {
        max_lag_seconds: 1,
        ..request
    })
}

fn begin_test_switchover(snapshot: &Snapshot, request: SwitchoverRequest) -> NewOperation {
    begin_test_operation(&switchover_intent(request), snapshot)
}

/// The code, summary and evidence of the refusal, or another reason why no switchover begins.
fn why_not_begun(snapshot: &Snapshot, request: SwitchoverRequest) -> String {
    match try_begin_operation(&switchover_intent(request), snapshot).unwrap_err() {
        Ok(refusal) => format!(
            "{} {} {}",
            refusal.rule.code,
            refusal.summary,
            refusal.evidence.join("; ")
        ),
        Err(why) => why,
    }
}

fn next_step_ids(snapshot: &Snapshot, operation: &NewOperation) -> Vec<String> {
    match operation.decide_next(snapshot).unwrap() {
        Decision::Proceed(plan) => plan
            .steps
            .into_iter()
            .map(|step| step.id.to_string())
            .collect(),
        Decision::Done => Vec::new(),
        other => panic!("{other:?}"),
    }
}

/// What the operation waits for, or the summary of its refusal.
fn why_no_next_step(snapshot: &Snapshot, operation: &NewOperation) -> String {
    match operation.decide_next(snapshot).unwrap() {
        Decision::Wait { why, .. } => why,
        Decision::Refuse(refusal) => refusal.summary,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_eligible_replica_with_the_least_lag_is_chosen() {
    let snapshot = with_service_selecting(healthy_replication(), "db-0");
    let chosen = |snapshot: &Snapshot| {
        begin_test_switchover(snapshot, SwitchoverRequest::default())
            .switchover()
            .to
            .number()
    };
    assert_eq!(chosen(&snapshot), 1);

    let mut behind = snapshot.clone();
    server_report_mut(&mut behind, 1).channels[0].lag_seconds = Some(1);
    assert_eq!(
        chosen(&behind),
        1,
        "a busy replica is often a second behind"
    );
    server_report_mut(&mut behind, 1).channels[0].lag_seconds = Some(2);
    let by_lag = candidates::replicas_by_lag(&behind, Ordinal::new(0));
    assert_eq!(by_lag, [2, 1].map(Ordinal::new));

    let mut unlogged = snapshot.clone();
    server_report_mut(&mut unlogged, 1)
        .binlog
        .logs_replica_updates = false;
    assert_eq!(chosen(&unlogged), 2, "db-2 logs what it replicates");

    server_report_mut(&mut unlogged, 2)
        .binlog
        .logs_replica_updates = false;
    assert_eq!(chosen(&unlogged), 1);

    let request_for = |pod: &str| SwitchoverRequest {
        to: Some(pod.to_owned()),
        ..SwitchoverRequest::default()
    };
    assert_eq!(
        begin_test_switchover(&snapshot, request_for("db-2"))
            .switchover()
            .to,
        Ordinal::new(2)
    );
    assert!(why_not_begun(&healthy_replication(), request_for("db-0")).contains("already"));
}

#[test]
fn a_switchover_is_refused_while_the_operator_is_busy_or_suspended() {
    let refused = |change: &dyn Fn(&mut Snapshot)| {
        let mut snapshot = operator_managed_replication();
        change(&mut snapshot);
        let refusal =
            try_begin_operation(&Intent::Switchover(SwitchoverRequest::default()), &snapshot)
                .unwrap_err()
                .expect("a refusal");
        (
            refusal.may_be_transient,
            format!("{} {}", refusal.summary, refusal.evidence.join("; ")),
        )
    };

    let (is_temporary, suspended) =
        refused(&|snapshot| operator_view_mut(snapshot).spec.is_suspended = true);
    assert!(
        !is_temporary && suspended.contains("suspended"),
        "{suspended}"
    );
    let (is_temporary, max_scale_reason) = refused(&|snapshot| {
        operator_view_mut(snapshot).spec.max_scale_ref = Some("scale".to_owned());
    });
    assert!(
        !is_temporary && max_scale_reason.contains("MaxScale scale"),
        "{max_scale_reason}"
    );

    // Right after a switchover its replicas are not Ready for a moment.
    for name in ["Updated", "Ready"] {
        let (is_temporary, busy) = refused(&|snapshot| set_condition_false(snapshot, name));
        assert!(
            is_temporary && busy.contains(&format!("condition {name}")),
            "{busy}"
        );
    }
}

fn set_condition_false(snapshot: &mut Snapshot, name: &str) {
    let conditions = &mut operator_view_mut(snapshot).status.conditions;
    conditions.retain(|condition| condition.name != name);
    conditions.push(operator_condition(name, false, "Updating"));
}

#[test]
fn a_galera_switchover_repoints_the_writer_service() {
    let snapshot = with_service_selecting(healthy_galera(), "db-1");
    let operation = begin_test_switchover(
        &snapshot,
        SwitchoverRequest {
            to: Some("db-2".to_owned()),
            ..SwitchoverRequest::default()
        },
    );
    assert_eq!(
        next_step_ids(&snapshot, &operation),
        ["lead clients to db-2"]
    );

    let mut moved = with_service_selecting(healthy_galera(), "db-2");
    assert_eq!(
        why_no_next_step(&moved, &operation),
        "db-2 is not a ready endpoint of Service db-sql yet"
    );

    let slice = EndpointSlice {
        service: "db-sql".to_owned(),
        is_ready_by_pod: [("db-2".to_owned(), true)].into(),
        ..Default::default()
    };
    moved.objects.endpoint_slices = Fact::Known(vec![slice]);
    assert_eq!(next_step_ids(&moved, &operation), Vec::<String>::new());

    assert!(
        why_not_begun(&healthy_galera(), SwitchoverRequest::default())
            .contains("every member is writable")
    );
    let two = with_service_selecting(with_service_selecting(healthy_galera(), "db-1"), "db-0");
    assert!(why_not_begun(&two, SwitchoverRequest::default()).contains("several Services"));
}

#[test]
fn a_galera_member_needs_no_binary_log_to_become_the_operators_primary() {
    let mut snapshot = model::testing::operator_managed_galera();
    for ordinal in 0..3 {
        server_report_mut(&mut snapshot, ordinal).binlog.is_enabled = false;
    }
    let operation = begin_test_switchover(&snapshot, SwitchoverRequest::default());
    assert_eq!(next_step_ids(&snapshot, &operation).len(), 1);
}

/// The operator would promote such a replica.
#[test]
fn an_operator_is_not_given_a_replica_with_other_data() {
    let mut snapshot = with_service_selecting(operator_managed_replication(), "db-0");
    server_report_mut(&mut snapshot, 1).channels[0].delay_seconds = 600;
    assert_eq!(
        begin_test_switchover(&snapshot, SwitchoverRequest::default())
            .switchover()
            .to,
        Ordinal::new(2)
    );

    let id = server_report_mut(&mut snapshot, 2).server_id;
    server_report_mut(&mut snapshot, 2)
        .gtid_variables
        .binlog_state = format!("0-{id}-3515").parse().unwrap();
    let why = why_not_begun(&snapshot, SwitchoverRequest::default());
    assert!(
        why.contains("db-1 has a replication delay")
            && why.contains("db-2 has transactions that db-0 lacks"),
        "{why}"
    );
}

fn request_for_primary() -> SwitchoverRequest {
    SwitchoverRequest {
        to: Some("db-0".to_owned()),
        ..SwitchoverRequest::default()
    }
}

fn steps_to_restore_roles(snapshot: &Snapshot) -> Vec<String> {
    let operation = begin_test_switchover(snapshot, request_for_primary());
    next_step_ids(snapshot, &operation)
}

#[test]
fn a_switchover_to_the_primary_makes_it_the_only_writable_server() {
    let mut snapshot = with_service_selecting(healthy_replication(), "db-2");
    server_report_mut(&mut snapshot, 0).read_only = true;
    server_report_mut(&mut snapshot, 1).read_only = false;
    assert_eq!(
        steps_to_restore_roles(&snapshot),
        ["close db-1", "open db-0", "lead clients to db-0"]
    );

    let request = SwitchoverRequest {
        has_external_routing: true,
        ..request_for_primary()
    };
    let operation = begin_test_switchover(&snapshot, request);
    assert_eq!(
        next_step_ids(&snapshot, &operation),
        ["close db-1", "open db-0"]
    );

    snapshot.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    assert_eq!(
        steps_to_restore_roles(&snapshot),
        ["close db-1", "open db-0"]
    );
}

#[test]
fn a_primary_that_a_start_script_has_made_a_replica_is_promoted_again() {
    let mut snapshot = with_service_selecting(healthy_replication(), "db-0");
    let mut channel = server_report_mut(&mut snapshot, 2).channels[0].clone();
    channel.source_host = channel.source_host.replacen("db-0", "db-1", 1);
    channel.source_server_id = server_report_mut(&mut snapshot, 1).server_id;
    let primary = server_report_mut(&mut snapshot, 0);
    (primary.read_only, primary.channels) = (true, vec![channel]);
    assert_eq!(steps_to_restore_roles(&snapshot), ["promote db-0"]);

    server_report_mut(&mut snapshot, 1).read_only = false;
    assert_eq!(
        steps_to_restore_roles(&snapshot),
        ["close db-1", "promote db-0"]
    );
}

#[test]
fn a_primary_on_which_clients_cannot_write_is_never_reported_as_fine() {
    let refusal_after = |change: &dyn Fn(&mut Snapshot)| {
        let mut snapshot = healthy_replication();
        change(&mut snapshot);
        let why = why_not_begun(&snapshot, request_for_primary());
        assert!(why.starts_with("MDB816"), "{why}");
        why
    };

    let down = refusal_after(&|snapshot| model::testing::make_unresponsive(snapshot, 0));
    assert!(down.contains("db-0 does not respond"));
    let blocked = refusal_after(&|snapshot| {
        server_report_mut(snapshot, 0).client_access.tx_read_only = true;
    });
    assert!(blocked.contains("tx_read_only"));

    // It has started on a new volume with another server id, and the replicas have no binary log.
    let emptied = refusal_after(&|snapshot| {
        for ordinal in 0..3 {
            let gtid = &mut server_report_mut(snapshot, ordinal).gtid_variables;
            (gtid.binlog_pos, gtid.binlog_state) = Default::default();
        }
        let primary = server_report_mut(snapshot, 0);
        (primary.read_only, primary.server_id) = (true, 777);
        primary.gtid_variables.slave_pos = "".parse().unwrap();
    });
    assert!(emptied.contains("it has lost"), "{emptied}");
}

#[test]
fn a_replica_without_a_binary_log_is_promoted_only_by_name() {
    let mut snapshot = with_service_selecting(healthy_replication(), "db-0");
    for replica in [1, 2] {
        server_report_mut(&mut snapshot, replica).binlog.is_enabled = false;
    }
    let refusal = why_not_begun(&snapshot, SwitchoverRequest::default());
    assert!(refusal.contains("db-2 has no binary log"), "{refusal}");

    let request = SwitchoverRequest {
        to: Some("db-1".to_owned()),
        ..SwitchoverRequest::default()
    };
    let steps = next_step_ids(&snapshot, &begin_test_switchover(&snapshot, request));
    assert_eq!(
        steps[1..],
        [
            "close db-0",
            "promote db-1",
            "lead clients to db-1",
            "note db-1"
        ]
    );
}

#[test]
fn progress_does_not_prolong_the_wait_for_the_operator_to_move_the_primary() {
    let snapshot = with_service_selecting(operator_managed_replication(), "db-0");
    let operation = begin_test_switchover(&snapshot, SwitchoverRequest::default()).into_operation();
    let mut moving = snapshot.clone();
    set_condition_false(&mut moving, "PrimarySwitched");
    assert!(!operation.can_prolong_wait(&moving, CONVERGENCE_TIMEOUT));
    assert!(operation.can_prolong_wait(&snapshot, CONVERGENCE_TIMEOUT));
    assert!(!operation.can_prolong_wait(&snapshot, WRITE_OUTAGE_TIMEOUT));
}

#[test]
fn no_candidate_is_fit_while_the_services_are_unknown() {
    let mut snapshot = healthy_replication();
    snapshot.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    let (from, to) = (Ordinal::new(0), Ordinal::new(1));
    assert!(candidates::find_candidate_promotion_obstacle(&snapshot, from, to, false).is_err());
}
