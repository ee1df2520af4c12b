use super::*;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::manager::primary::{BRIEF, waits_again};
use crate::decide::operation::testing::{New, begun};
use crate::model::fact::Fact;
use crate::model::gitops::GitOps;
use crate::model::kubernetes::{EndpointSlice, POD_NAME, Service};
use crate::model::testing::{
    condition, healthy_galera, healthy_replication, operated_replication, server_of, view_of,
};

/// A Service selects only this pod.
fn led_to(mut seen: Snapshot, pod: &str) -> Snapshot {
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    let mut clients = Service {
        name: "db-sql".to_owned(),
        publishes_not_ready: false,
        ..services[0].clone()
    };
    clients.selector.insert(POD_NAME.to_owned(), pod.to_owned());
    services.push(clients);
    seen
}

fn asked(seen: &Snapshot, promotion: Promotion) -> Result<New, String> {
    let told = |refusal: Refusal| {
        format!(
            "{} {} {}",
            refusal.rule.code,
            refusal.summary,
            refusal.because.join("; ")
        )
    };
    begun(
        &Intent::Switchover(Promotion {
            max_lag: 1,
            ..promotion
        }),
        seen,
    )
    .map_err(|why| why.map_or_else(|why| why, told))
}

fn steps(seen: &Snapshot, memo: &New) -> Result<Vec<String>, String> {
    match memo.next(seen).unwrap() {
        Decision::Go(plan) => Ok(plan.steps.into_iter().map(|step| step.id).collect()),
        Decision::Done => Ok(Vec::new()),
        Decision::Wait { why, .. } => Err(why),
        Decision::Refuse(refusal) => Err(refusal.summary),
    }
}

#[test]
fn the_closest_replica_that_can_is_chosen() {
    let seen = led_to(healthy_replication(), "db-0");
    let chosen =
        |seen: &Snapshot| asked(seen, Promotion::default()).map(|mut memo| memo.switchover().to.0);
    assert_eq!(chosen(&seen), Ok(1));
    let mut behind = seen.clone();
    server_of(&mut behind, 1).channels[0].lag_seconds = Some(1);
    assert_eq!(chosen(&behind), Ok(2));
    let mut unlogged = behind.clone();
    server_of(&mut unlogged, 2).binlog.logs_replicated = false;
    assert_eq!(
        chosen(&unlogged),
        Ok(1),
        "no server could replicate from db-2"
    );
    server_of(&mut unlogged, 1).binlog.logs_replicated = false;
    let none = chosen(&unlogged).unwrap_err();
    assert!(
        none.starts_with("MDB794")
            && none.contains("db-1 does not log")
            && none.contains("db-2 does not log"),
        "{none}"
    );
    let to = |pod: &str| {
        asked(
            &seen,
            Promotion {
                to: Some(pod.to_owned()),
                ..Promotion::default()
            },
        )
    };
    assert_eq!(to("db-2").unwrap().switchover().to, Ordinal(2));
    assert!(to("db-0").unwrap_err().contains("already"));
}

#[test]
fn an_operator_is_told_while_it_is_at_rest() {
    let mut seen = operated_replication();
    for ordinal in 0..3 {
        server_of(&mut seen, ordinal).semi_sync_timeout_ms = Some(10_000);
    }
    let mut memo = asked(&seen, Promotion::default()).unwrap();
    assert_eq!(steps(&seen, &memo).unwrap(), ["make db-1 the primary"]);
    server_of(&mut seen, 1).semi_sync_timeout_ms = Some(BRIEF);
    memo.switchover().moved = true;
    view_of(&mut seen).spec.primary_index = Some(Ordinal(1));
    assert!(
        steps(&seen, &memo)
            .unwrap_err()
            .contains("has not made db-1 the primary yet")
    );
    // It has no deadline of its own.
    let switchover = memo.switchover().clone();
    let off = switchover.settled(&seen, &memo, &[]).unwrap();
    assert_eq!(off.act, Action::MovePrimary { to: Ordinal(0) });
    view_of(&mut seen).status.current_primary_index = Some(Ordinal(1));
    assert_eq!(switchover.settled(&seen, &memo, &[]), None);
    assert!(
        steps(&seen, &memo).is_err(),
        "the others do not replicate from it yet"
    );
    let old = server_of(&mut seen, 1).channels.remove(0);
    server_of(&mut seen, 1).read_only = false;
    for ordinal in [0, 2] {
        let source_host = old.source_host.replacen("db-0", "db-1", 1);
        let channel = crate::model::replica::Channel {
            source_host,
            ..old.clone()
        };
        let server = server_of(&mut seen, ordinal);
        (server.channels, server.read_only) = (vec![channel], true);
    }
    // The plugin was killed before it restored the variable.
    assert_eq!(
        steps(&seen, &memo).unwrap(),
        ["restore rpl_semi_sync_master_timeout of db-1"]
    );
    server_of(&mut seen, 1).semi_sync_timeout_ms = Some(10_000);
    assert_eq!(steps(&seen, &memo).unwrap(), Vec::<String>::new());
    view_of(&mut seen).spec.primary_index = Some(Ordinal(2));
    assert!(
        steps(&seen, &memo)
            .unwrap_err()
            .contains("another client chose a primary")
    );
}

/// `replication.semiSyncAckTimeout` may be as short.
#[test]
fn a_short_wait_for_replicas_that_all_servers_have_stays() {
    let mut seen = operated_replication();
    for ordinal in 0..3 {
        server_of(&mut seen, ordinal).semi_sync_timeout_ms = Some(BRIEF);
    }
    assert_eq!(waits_again(&seen), None);
    server_of(&mut seen, 2).semi_sync_timeout_ms = Some(700);
    let act = waits_again(&seen).expect("a step").act;
    assert_eq!(
        act,
        Action::Acknowledge {
            ordinal: Ordinal(0),
            milliseconds: 700
        }
    );
}

#[test]
fn a_switchover_is_refused_while_the_operator_is_busy_or_suspended() {
    let refused = |change: &dyn Fn(&mut Snapshot)| {
        let mut seen = operated_replication();
        change(&mut seen);
        let refusal = begun(&Intent::Switchover(Promotion::default()), &seen)
            .unwrap_err()
            .expect("a refusal");
        (
            refusal.may_pass,
            format!("{} {}", refusal.summary, refusal.because.join("; ")),
        )
    };
    let (passes, suspended) = refused(&|seen| view_of(seen).spec.suspended = true);
    assert!(!passes && suspended.contains("suspended"), "{suspended}");
    let (passes, left) = refused(&|seen| view_of(seen).spec.max_scale = Some("scale".to_owned()));
    assert!(!passes && left.contains("MaxScale scale"), "{left}");
    // Right after a switchover its replicas are not Ready for a moment.
    for name in ["Updated", "Ready"] {
        let (passes, busy) = refused(&|seen| deny(seen, name));
        assert!(
            passes && busy.contains(&format!("condition {name}")),
            "{busy}"
        );
    }
}

fn deny(seen: &mut Snapshot, name: &str) {
    let conditions = &mut view_of(seen).status.conditions;
    conditions.retain(|condition| condition.name != name);
    conditions.push(condition(name, false, "Updating"));
}

/// A tool that applies the Service would lead clients back to the old primary, which is read-only then.
#[test]
fn a_service_from_a_repository_is_not_pointed_elsewhere_unless_that_is_paused() {
    let mut seen = led_to(healthy_replication(), "db-0");
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    services
        .iter_mut()
        .for_each(|service| service.gitops = Some(GitOps::Argo("shop".to_owned())));
    let why = asked(&seen, Promotion::default()).unwrap_err();
    assert!(why.contains("MDB703"), "{why}");
    assert!(
        asked(
            &seen,
            Promotion {
                external: true,
                ..Promotion::default()
            }
        )
        .is_ok()
    );
}

#[test]
fn the_writers_of_galera_go_where_their_service_leads() {
    let seen = led_to(healthy_galera(), "db-1");
    let memo = asked(
        &seen,
        Promotion {
            to: Some("db-2".to_owned()),
            ..Promotion::default()
        },
    )
    .unwrap();
    assert_eq!(steps(&seen, &memo).unwrap(), ["lead clients to db-2"]);
    let mut moved = led_to(healthy_galera(), "db-2");
    assert_eq!(
        steps(&moved, &memo).unwrap_err(),
        "db-2 is not a ready endpoint of Service db-sql yet"
    );
    let slice = EndpointSlice {
        service: "db-sql".to_owned(),
        endpoints: [("db-2".to_owned(), true)].into(),
        ..Default::default()
    };
    moved.objects.endpoint_slices = Fact::Known(vec![slice]);
    assert_eq!(steps(&moved, &memo).unwrap(), Vec::<String>::new());
    assert!(
        asked(&healthy_galera(), Promotion::default())
            .unwrap_err()
            .contains("every member is writable")
    );
    let two = led_to(led_to(healthy_galera(), "db-1"), "db-0");
    assert!(
        asked(&two, Promotion::default())
            .unwrap_err()
            .contains("several Services")
    );
}

/// The operator would promote it.
#[test]
fn an_operator_is_not_given_a_replica_with_other_data() {
    let mut seen = operated_replication();
    server_of(&mut seen, 1).channels[0].delay_seconds = 600;
    assert_eq!(
        asked(&seen, Promotion::default()).unwrap().switchover().to,
        Ordinal(2)
    );
    let id = server_of(&mut seen, 2).server_id;
    server_of(&mut seen, 2).gtid.binlog_state = format!("0-{id}-3515").parse().unwrap();
    let why = asked(&seen, Promotion::default()).unwrap_err();
    assert!(
        why.contains("db-1 has a replication delay")
            && why.contains("db-2 has transactions that db-0 lacks"),
        "{why}"
    );
}
