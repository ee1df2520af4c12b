use std::collections::BTreeSet;

use jiff::SignedDuration;
use proptest::prelude::*;

use super::*;
use crate::model::fact::Why;
use crate::model::kubernetes::VolumeSource;
use crate::model::testing::{
    channel, files_of, galera_of, healthy_galera, healthy_replication, in_a_ring, noon, server_of,
    silence, single, split_brain, zero_uuid,
};
use crate::model::wsrep::LocalState;

fn pods(ordinals: &[u32]) -> StopScope {
    StopScope {
        ordinals: ordinals.iter().copied().map(Ordinal).collect(),
        nodes: false,
        load: Load::Quiet,
        leave: Leave::EitherWay,
    }
}

fn nothing() -> PodContext {
    PodContext {
        budgets: Fact::Known(Vec::new()),
        volumes: Fact::Known(Vec::new()),
    }
}

fn budget(allowed: u32) -> PodContext {
    let pods = (0..3).map(|ordinal| format!("db-{ordinal}")).collect();
    let budget = Budget {
        name: "db".into(),
        namespace: "shop".into(),
        allowed,
        current: true,
        pods,
    };
    PodContext {
        budgets: Fact::Known(vec![budget]),
        ..nothing()
    }
}

/// The reasons for the answer, in one line.
fn decided(seen: &Snapshot, stop: &StopScope, beside: &PodContext) -> (Answer, String) {
    let decision = can_stop(seen, stop, beside);
    let weight = match decision.answer() {
        Answer::Yes => Weight::Note,
        Answer::Unknown => Weight::Unknown,
        Answer::No => Weight::Against,
    };
    let all = decision
        .whole
        .iter()
        .chain(decision.pods.values().flatten());
    let texts: Vec<&str> = all
        .filter(|reason| reason.weight == weight)
        .map(|reason| reason.text.as_str())
        .collect();
    (decision.answer(), texts.join("; "))
}

fn refused(seen: &Snapshot, stop: &StopScope) -> String {
    let (answer, text) = decided(seen, stop, &nothing());
    assert_eq!(answer, Answer::No, "{text}");
    text
}

fn state(seen: &mut Snapshot, ordinal: u32, state: LocalState, comment: &str) {
    let galera = galera_of(seen, ordinal);
    galera.status.local_state = state;
    galera.status.state_comment = comment.to_owned();
}

/// The pod runs no container.
fn down(seen: &mut Snapshot, ordinal: u32) {
    let member = seen.members.get_mut(&Ordinal(ordinal)).unwrap();
    member.pod = None;
    let why = Why::NotRunning(format!("there is no pod db-{ordinal}"));
    member.server = Fact::Unknown(why.clone());
    member.files = Fact::Unknown(why);
}

/// The others have noticed that it left.
fn left(seen: &mut Snapshot, ordinal: u32) {
    let gone = galera_of(seen, ordinal).status.gcomm_uuid;
    down(seen, ordinal);
    for other in (0..3).filter(|other| *other != ordinal) {
        let galera = galera_of(seen, other);
        galera.view.retain(|member| Some(member.uuid) != gone);
        galera.status.cluster_weight = Some(2);
        galera.status.cluster_size = 2;
        galera.status.incoming_addresses.truncate(2);
    }
}

#[test]
fn one_member_of_three_may_stop() {
    let (answer, text) = decided(&healthy_galera(), &pods(&[1]), &budget(1));
    assert_eq!((answer, text.as_str()), (Answer::Yes, ""));
    assert_eq!(
        decided(&healthy_replication(), &pods(&[2]), &budget(1)).0,
        Answer::Yes
    );
}

#[test]
fn galera_is_refused_for_each_reason() {
    type Change = fn(&mut Snapshot);
    let cases: [(Change, &[u32], &str); 11] = [
        (
            |seen| left(seen, 0),
            &[1],
            "without it, the others have no majority of the 2 votes",
        ),
        (|seen| left(seen, 0), &[1], "db-0 is already down"),
        (|_| (), &[0, 1], "db-0 and db-1 would stop at the same time"),
        (
            |seen| state(seen, 1, LocalState::DonorDesynced, "Donor/Desynced"),
            &[1],
            "it is a donor",
        ),
        (
            |seen| state(seen, 1, LocalState::Joining, "Joining"),
            &[1],
            "it is a joiner",
        ),
        (
            |seen| state(seen, 0, LocalState::DonorDesynced, "Donor/Desynced"),
            &[1],
            "db-0 is not Synced (Donor/Desynced)",
        ),
        (
            |seen| galera_of(seen, 0).status.evs_state = Some("GATHER".into()),
            &[1],
            "membership is being negotiated",
        ),
        (
            |seen| galera_of(seen, 2).status.recv_queue = 9,
            &[1],
            "db-2 is behind in applying (9 write sets wait",
        ),
        (
            |seen| galera_of(seen, 2).status.flow_control.active = true,
            &[1],
            "writes are paused by flow control (db-2)",
        ),
        (
            |seen| files_of(seen, 1).bootstrap_switches.push("file x".into()),
            &[1],
            "would bootstrap a cluster of its own (file x)",
        ),
        (
            |seen| {
                seen.members
                    .get_mut(&Ordinal(2))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .deletion = Some(noon());
            },
            &[1],
            "db-2 is already being stopped",
        ),
    ];
    for (change, stop, says) in cases {
        let mut seen = healthy_galera();
        change(&mut seen);
        let text = refused(&seen, &pods(stop));
        assert!(text.contains(says), "{says}: {text}");
    }
    assert!(refused(&split_brain(), &pods(&[1])).contains("different primary components"));
    assert!(refused(&zero_uuid(), &pods(&[1])).contains("zero UUID"));
}

#[test]
fn what_belongs_to_the_pod_or_the_set_is_refused_too() {
    type Change = fn(&mut Snapshot);
    let cases: [(Change, &str); 4] = [
        (
            |seen| seen.objects.stateful_set.layout.mounts[0].source = VolumeSource::EmptyDir,
            "on volume data (emptyDir), which is deleted together with the pod",
        ),
        (
            |seen| seen.objects.stateful_set.layout.mounts.clear(),
            "on no volume",
        ),
        (
            |seen| {
                let Fact::Known(claims) = &mut seen.objects.claims else {
                    panic!("claims")
                };
                claims[1].deletion = Some(noon());
            },
            "its PVC data-db-1 is being deleted",
        ),
        (
            |seen| seen.objects.stateful_set.update_revision = "db-new".into(),
            "a rollout is in progress",
        ),
    ];
    for (change, says) in cases {
        let mut seen = healthy_galera();
        change(&mut seen);
        let text = refused(&seen, &pods(&[1]));
        assert!(text.contains(says), "{says}: {text}");
    }
    let (answer, text) = decided(&healthy_galera(), &pods(&[1]), &budget(0));
    assert_eq!(
        (answer, text.as_str()),
        (
            Answer::No,
            "PodDisruptionBudget db allows no disruption now"
        )
    );
}

#[test]
fn a_missing_fact_prevents_a_yes_unless_it_is_optional() {
    let mut seen = healthy_galera();
    silence(&mut seen, 2);
    let (answer, text) = decided(&seen, &pods(&[1]), &nothing());
    assert_eq!(answer, Answer::Unknown);
    assert!(
        text.starts_with("db-2 could not be queried: no response within 3s; without it, the majority depends on db-2"),
        "{text}"
    );
    let why = || Why::Forbidden("list poddisruptionbudgets.policy in namespace shop".into());
    let beside = PodContext {
        budgets: Fact::Unknown(why()),
        volumes: Fact::Unknown(why()),
    };
    let (answer, text) = decided(&healthy_galera(), &pods(&[1]), &beside);
    assert_eq!(answer, Answer::Yes);
    assert!(
        text.contains("? whether a PodDisruptionBudget allows it: you may not list"),
        "{text}"
    );
}

#[test]
fn a_member_that_is_already_down_may_stop() {
    let mut seen = healthy_galera();
    left(&mut seen, 2);
    let (answer, text) = decided(&seen, &pods(&[2]), &nothing());
    assert_eq!(
        (answer, text.as_str()),
        (
            Answer::Yes,
            "it is already down: stopping it changes nothing"
        )
    );
}

#[test]
fn a_member_that_was_desynced_by_hand_may_stop_while_the_others_are_synced() {
    let mut seen = healthy_galera();
    state(&mut seen, 1, LocalState::DonorDesynced, "Donor/Desynced");
    galera_of(&mut seen, 1).desync = true;
    assert_eq!(decided(&seen, &pods(&[1]), &nothing()).0, Answer::Yes);
}

#[test]
fn replication_keeps_its_primary_and_its_sources() {
    let seen = healthy_replication();
    assert!(refused(&seen, &pods(&[0])).starts_with("it is the primary"));
    let mut chain = healthy_replication();
    server_of(&mut chain, 2).channels = vec![channel(1, "0-10-3514")];
    assert_eq!(refused(&chain, &pods(&[1])), "db-2 replicates from it");
    let restart = StopScope {
        leave: Leave::ToReturn,
        ..pods(&[1])
    };
    assert_eq!(decided(&chain, &restart, &nothing()).0, Answer::Yes);
    let mut last = healthy_replication();
    server_of(&mut last, 2).channels[0].sql_running = false;
    assert!(
        refused(&last, &pods(&[1]))
            .contains("without this one, the primary has the only good copy")
    );
    assert_eq!(decided(&last, &pods(&[2]), &nothing()).0, Answer::Yes);
    assert!(refused(&single(), &pods(&[0])).contains("the only server"));
}

/// db-0 is the primary, however the replicas name it; without proof the answer is not yes.
#[test]
fn a_primary_may_never_stop_however_its_replicas_reach_it() {
    for host in [
        "db-primary",
        "db-primary.shop.svc.cluster.local",
        "10.96.0.7",
        "db.example.org",
        "203.0.113.7",
    ] {
        let mut seen = healthy_replication();
        for replica in [1, 2] {
            let channel = &mut server_of(&mut seen, replica).channels[0];
            (channel.source_host, channel.source_server_id) = (host.to_owned(), 0);
        }
        let text = refused(&seen, &pods(&[0]));
        assert!(
            text.contains("it may be a primary itself"),
            "{host}: {text}"
        );
    }
    let mut alone = single();
    server_of(&mut alone, 0).replicas_connected = 1;
    assert!(refused(&alone, &pods(&[0])).starts_with("it is the primary"));
    assert!(refused(&in_a_ring(), &pods(&[1])).contains("db-2 replicates from it"));
}

#[test]
fn a_writable_replica_may_stop() {
    let mut seen = healthy_replication();
    server_of(&mut seen, 1).read_only = false;
    assert_eq!(decided(&seen, &pods(&[1]), &nothing()).0, Answer::Yes);
}

#[test]
fn a_local_volume_is_reported_and_may_be_lost_with_its_node() {
    let volumes = Fact::Known(vec![LocalVolume {
        name: "pv-1".into(),
        kind: "local".into(),
        nodes: Vec::new(),
    }]);
    let beside = PodContext {
        volumes,
        ..budget(1)
    };
    let (_, pod) = decided(&healthy_galera(), &pods(&[1]), &beside);
    let (_, node) = decided(
        &healthy_galera(),
        &StopScope {
            nodes: true,
            ..pods(&[1])
        },
        &beside,
    );
    assert_eq!(
        pod,
        "its volume pv-1 (local) is on node-1: the pod can run only there"
    );
    assert_eq!(
        node,
        "its volume pv-1 (local) is on node-1: if the node does not return, this copy is lost"
    );
}

#[test]
fn a_yes_requires_two_checks_without_a_change() {
    let first = healthy_galera();
    let mut second = first.clone();
    second.taken = noon() + SignedDuration::from_secs(10);
    for ordinal in 0..3 {
        server_of(&mut second, ordinal).asked = second.taken;
        galera_of(&mut second, ordinal).status.last_committed = Some(13);
    }
    let decision = confirmed(&first, &second, &pods(&[1]), &budget(1));
    assert_eq!(decision.answer(), Answer::Yes);
    let notes: Vec<&str> = decision
        .whole
        .iter()
        .map(|reason| reason.text.as_str())
        .collect();
    assert_eq!(
        notes,
        [
            "db-1 returns by IST while the donors keep the write sets that it lacks: they keep the last 13, \
          and 60 are written per minute now"
        ]
    );
    // Queried last while clients write, it reports a later position than the donors did.
    galera_of(&mut second, 1).status.last_committed = Some(15);
    let late = confirmed(&first, &second, &pods(&[1]), &budget(1));
    assert!(
        late.whole
            .iter()
            .any(|reason| reason.text.contains("returns by IST")),
        "{late:?}"
    );
    assert_eq!(
        confirmed(&first, &first, &pods(&[1]), &budget(1)).answer(),
        Answer::Unknown
    );
    galera_of(&mut second, 0).status.conf_id = Some(9);
    assert_eq!(
        confirmed(&first, &second, &pods(&[1]), &budget(1)).answer(),
        Answer::No
    );
    let mut busy = first;
    galera_of(&mut busy, 0).status.recv_queue = 100;
    galera_of(&mut second, 0).status.conf_id = Some(3);
    assert_eq!(
        confirmed(&busy, &second, &pods(&[1]), &budget(1)).answer(),
        Answer::No
    );
}

/// Every member in one of some states; weights from 0 to 3.
fn worlds() -> impl Strategy<Value = (Snapshot, BTreeSet<u32>)> {
    let member = (0..6_u8, 0..4_u32);
    (
        proptest::collection::vec(member, 3),
        proptest::collection::btree_set(0..3_u32, 1..3),
    )
        .prop_map(|(members, stop)| {
            let mut seen = healthy_galera();
            let weight: u32 = members.iter().map(|(_, weight)| weight).sum();
            for (ordinal, (_, own)) in (0..).zip(&members) {
                let galera = galera_of(&mut seen, ordinal);
                galera.options.insert("pc.weight".into(), own.to_string());
                galera.status.cluster_weight = Some(weight);
            }
            for (ordinal, (kind, _)) in (0..).zip(&members) {
                match kind {
                    0 | 1 => {}
                    2 => state(
                        &mut seen,
                        ordinal,
                        LocalState::DonorDesynced,
                        "Donor/Desynced",
                    ),
                    3 => state(&mut seen, ordinal, LocalState::Joined, "Joined"),
                    4 => silence(&mut seen, ordinal),
                    _ => down(&mut seen, ordinal),
                }
            }
            (seen, stop)
        })
}

#[test]
fn a_bootstrap_in_the_past_is_no_reason() {
    let mut seen = healthy_galera();
    files_of(&mut seen, 0)
        .bootstrap_switches
        .push("flag --wsrep-new-cluster of the running server".into());
    assert_eq!(
        can_stop(&seen, &pods(&[0]), &nothing()).answer(),
        Answer::Yes
    );
}

proptest! {
    #[test]
    fn after_a_yes_the_others_have_the_majority_and_a_synced_donor((seen, stop) in worlds(), nodes: bool) {
        let stop = StopScope { ordinals: stop.into_iter().map(Ordinal).collect(), nodes, load: Load::Quiet, leave: Leave::EitherWay };
        if can_stop(&seen, &stop, &nothing()).answer() == Answer::Yes {
            let groups = Groups::of(&seen);
            let primaries: Vec<_> = groups.primaries().collect();
            let running: Vec<Ordinal> =
                stop.ordinals.iter().copied().filter(|ordinal| standing(&seen, *ordinal) != Standing::Down).collect();
            if running.is_empty() {
                return Ok(());
            }
            prop_assert_eq!(primaries.len(), 1);
            prop_assert!(running.len() == 1);
            let quorum = primaries[0].quorum(&seen).unwrap();
            let known: Vec<u32> = (0..3)
                .filter(|ordinal| !stop.ordinals.contains(&Ordinal(*ordinal)))
                .filter_map(|ordinal| seen.members[&Ordinal(ordinal)].server.known().ok()?.galera.as_ref())
                .map(|galera| galera.options["pc.weight"].parse().unwrap())
                .collect();
            // Strictly more than half of all votes respond and stay.
            prop_assert!(2 * known.iter().sum::<u32>() > quorum.total(), "{:?} of {}", known, quorum.total());
            let synced = (0..3).filter(|ordinal| !stop.ordinals.contains(&Ordinal(*ordinal))).any(|ordinal| {
                let server = seen.members[&Ordinal(ordinal)].server.known().ok();
                server.and_then(|server| server.galera.as_ref()).is_some_and(|galera| galera.status.local_state == LocalState::Synced)
            });
            prop_assert!(synced);
        }
    }
}
