use std::collections::BTreeSet;

use jiff::SignedDuration;
use proptest::prelude::*;

use model::fact::Why;
use model::galera::wsrep::LocalState;
use model::kubernetes::VolumeSource;
use model::testing::{
    galera_state_mut, healthy_galera, healthy_replication, make_unresponsive, member_files_mut,
    noon, ring_of_three_servers, running_channel_from, server_report_mut, single_server_snapshot,
    split_brain_galera, zero_uuid_galera,
};

use super::*;

fn scope_of(ordinals: &[u32]) -> PodStopRequest {
    PodStopRequest {
        ordinals: ordinals.iter().copied().map(Ordinal::new).collect(),
        stops_nodes_too: false,
        tolerated_load: ToleratedLoad::NearlyIdle,
        shutdown_mode: MemberShutdownMode::PossiblyAbrupt,
    }
}

fn empty_context() -> PodBudgetsAndVolumes {
    PodBudgetsAndVolumes {
        disruption_budgets: Fact::Known(Vec::new()),
        local_volumes: Fact::Known(Vec::new()),
    }
}

fn context_with_budget(disruptions_allowed: u32) -> PodBudgetsAndVolumes {
    let covered_pods = (0..3).map(|ordinal| format!("db-{ordinal}")).collect();
    let budget = DisruptionBudget {
        requires_all_pods: false,
        name: "db".into(),
        namespace: "shop".into(),
        disruptions_allowed,
        is_status_up_to_date: true,
        covered_pods,
    };
    PodBudgetsAndVolumes {
        disruption_budgets: Fact::Known(vec![budget]),
        ..empty_context()
    }
}

/// The answer, and the reasons that led to it in one line.
fn answer_and_reasons(
    snapshot: &Snapshot,
    scope: &PodStopRequest,
    pod_context: &PodBudgetsAndVolumes,
) -> (CanStopAnswer, String) {
    let decision = decide_stop(snapshot, scope, pod_context);
    let weight = match decision.answer() {
        CanStopAnswer::Yes => StopReasonSeverity::Note,
        CanStopAnswer::Unknown => StopReasonSeverity::MissingInformation,
        CanStopAnswer::No => StopReasonSeverity::Blocker,
    };
    let all = decision
        .cluster_reasons
        .iter()
        .chain(decision.pod_reasons.values().flatten());
    let texts: Vec<&str> = all
        .filter(|reason| reason.severity == weight)
        .map(|reason| reason.text.as_str())
        .collect();
    (decision.answer(), texts.join("; "))
}

fn refusal_text(snapshot: &Snapshot, scope: &PodStopRequest) -> String {
    let (answer, text) = answer_and_reasons(snapshot, scope, &empty_context());
    assert_eq!(answer, CanStopAnswer::No, "{text}");
    text
}

fn set_local_state(snapshot: &mut Snapshot, ordinal: u32, state: LocalState, comment: &str) {
    let galera = galera_state_mut(snapshot, ordinal);
    galera.status.local_state = state;
    galera.status.state_comment = comment.to_owned();
}

/// Removes the pod of a member.
fn remove_pod(snapshot: &mut Snapshot, ordinal: u32) {
    let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
    member.pod = None;
    let why = Why::NotRunning(format!("there is no pod db-{ordinal}"));
    member.server = Fact::Unknown(why.clone());
    member.data_dir = Fact::Unknown(why);
}

/// Removes the pod of a member, and the member from the views of the others.
fn leave_cluster(snapshot: &mut Snapshot, ordinal: u32) {
    let gone = galera_state_mut(snapshot, ordinal).status.gcomm_uuid;
    remove_pod(snapshot, ordinal);
    for other in (0..3).filter(|other| *other != ordinal) {
        let galera = galera_state_mut(snapshot, other);
        galera
            .last_primary_view_members
            .retain(|member| Some(member.uuid) != gone);
        galera.status.cluster_weight = Some(2);
        galera.status.cluster_size = 2;
        galera.status.incoming_addresses.truncate(2);
    }
}

#[test]
fn one_member_of_three_may_stop() {
    let (answer, text) =
        answer_and_reasons(&healthy_galera(), &scope_of(&[1]), &context_with_budget(1));
    assert_eq!((answer, text.as_str()), (CanStopAnswer::Yes, ""));
    assert_eq!(
        answer_and_reasons(
            &healthy_replication(),
            &scope_of(&[2]),
            &context_with_budget(1)
        )
        .0,
        CanStopAnswer::Yes
    );
}

#[test]
fn galera_is_refused_for_each_reason() {
    type Change = fn(&mut Snapshot);
    let cases: [(Change, &[u32], &str); 11] = [
        (
            |snapshot| leave_cluster(snapshot, 0),
            &[1],
            "without it, the others have no majority of the 2 votes",
        ),
        (
            |snapshot| leave_cluster(snapshot, 0),
            &[1],
            "db-0 is already down",
        ),
        (|_| (), &[0, 1], "db-0 and db-1 would stop at the same time"),
        (
            |snapshot| set_local_state(snapshot, 1, LocalState::DonorDesynced, "Donor/Desynced"),
            &[1],
            "it is a donor",
        ),
        (
            |snapshot| set_local_state(snapshot, 1, LocalState::Joining, "Joining"),
            &[1],
            "it is a joiner",
        ),
        (
            |snapshot| set_local_state(snapshot, 0, LocalState::DonorDesynced, "Donor/Desynced"),
            &[1],
            "db-0 is not Synced (Donor/Desynced)",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 0).status.evs_state = Some("GATHER".into()),
            &[1],
            "membership is being negotiated",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 2).status.recv_queue = 9,
            &[1],
            "db-2 is behind in applying (9 write sets wait",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 2).status.flow_control.is_active = true,
            &[1],
            "writes are paused by flow control (db-2)",
        ),
        (
            |snapshot| {
                member_files_mut(snapshot, 1)
                    .bootstrap_settings
                    .push("file x".into());
            },
            &[1],
            "would bootstrap a cluster of its own (file x)",
        ),
        (
            |snapshot| {
                snapshot
                    .members
                    .get_mut(&Ordinal::new(2))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .deletion_timestamp = Some(noon());
            },
            &[1],
            "db-2 is already being stopped",
        ),
    ];

    for (change, ordinals, expected) in cases {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        let text = refusal_text(&snapshot, &scope_of(ordinals));
        assert!(text.contains(expected), "{expected}: {text}");
    }

    assert!(
        refusal_text(&split_brain_galera(), &scope_of(&[1]))
            .contains("different primary components")
    );
    assert!(refusal_text(&zero_uuid_galera(), &scope_of(&[1])).contains("zero UUID"));
}

#[test]
fn storage_rollouts_and_budgets_can_forbid_a_stop() {
    type Change = fn(&mut Snapshot);
    let cases: [(Change, &str); 4] = [
        (
            |snapshot| {
                snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
            },
            "on volume data (emptyDir), which is deleted together with the pod",
        ),
        (
            |snapshot| snapshot.target_workload_mut().pod_layout.mounts.clear(),
            "on no volume",
        ),
        (
            |snapshot| {
                let Fact::Known(claims) = &mut snapshot.objects.claims else {
                    panic!("claims")
                };
                claims[1].deletion_timestamp = Some(noon());
            },
            "its PVC data-db-1 is being deleted",
        ),
        (
            |snapshot| snapshot.target_workload_mut().update_revision = "db-new".into(),
            "a rollout is in progress",
        ),
    ];

    for (change, expected) in cases {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        let text = refusal_text(&snapshot, &scope_of(&[1]));
        assert!(text.contains(expected), "{expected}: {text}");
    }

    let (answer, text) =
        answer_and_reasons(&healthy_galera(), &scope_of(&[1]), &context_with_budget(0));
    assert_eq!(
        (answer, text.as_str()),
        (
            CanStopAnswer::No,
            "PodDisruptionBudget db allows no disruption now"
        )
    );
}

#[test]
fn a_missing_fact_prevents_a_yes_unless_it_is_optional() {
    let mut snapshot = healthy_galera();
    make_unresponsive(&mut snapshot, 2);
    let (answer, text) = answer_and_reasons(&snapshot, &scope_of(&[1]), &empty_context());
    assert_eq!(answer, CanStopAnswer::Unknown);
    assert!(
        text.starts_with("db-2 could not be queried: no response within 3s; without it, the majority depends on db-2"),
        "{text}"
    );

    let why = || Why::Forbidden("list poddisruptionbudgets.policy in namespace shop".into());
    let pod_context = PodBudgetsAndVolumes {
        disruption_budgets: Fact::Unknown(why()),
        local_volumes: Fact::Unknown(why()),
    };
    let (answer, text) = answer_and_reasons(&healthy_galera(), &scope_of(&[1]), &pod_context);
    assert_eq!(answer, CanStopAnswer::Yes);
    assert!(
        text.contains("? whether a PodDisruptionBudget allows it: you may not list"),
        "{text}"
    );
}

#[test]
fn a_member_that_is_already_down_may_stop() {
    let mut snapshot = healthy_galera();
    leave_cluster(&mut snapshot, 2);
    let (answer, text) = answer_and_reasons(&snapshot, &scope_of(&[2]), &empty_context());
    assert_eq!(
        (answer, text.as_str()),
        (
            CanStopAnswer::Yes,
            "it is already down: stopping it changes nothing"
        )
    );
}

#[test]
fn a_member_that_was_desynced_by_hand_may_stop_while_the_others_are_synced() {
    let mut snapshot = healthy_galera();
    set_local_state(
        &mut snapshot,
        1,
        LocalState::DonorDesynced,
        "Donor/Desynced",
    );
    galera_state_mut(&mut snapshot, 1).desync = true;
    assert_eq!(
        answer_and_reasons(&snapshot, &scope_of(&[1]), &empty_context()).0,
        CanStopAnswer::Yes
    );
}

#[test]
fn replication_keeps_its_primary_and_its_sources() {
    let snapshot = healthy_replication();
    assert!(refusal_text(&snapshot, &scope_of(&[0])).starts_with("it is the primary"));

    let mut chain = healthy_replication();
    server_report_mut(&mut chain, 2).channels = vec![running_channel_from(1, "0-10-3514")];
    assert_eq!(
        refusal_text(&chain, &scope_of(&[1])),
        "db-2 replicates from it"
    );
    let restart = PodStopRequest {
        shutdown_mode: MemberShutdownMode::Restart,
        ..scope_of(&[1])
    };
    assert_eq!(
        answer_and_reasons(&chain, &restart, &empty_context()).0,
        CanStopAnswer::Yes
    );

    let mut last = healthy_replication();
    server_report_mut(&mut last, 2).channels[0].is_sql_thread_running = false;
    assert!(
        refusal_text(&last, &scope_of(&[1]))
            .contains("without this one, the primary has the only good copy")
    );
    assert_eq!(
        answer_and_reasons(&last, &scope_of(&[2]), &empty_context()).0,
        CanStopAnswer::Yes
    );
    assert!(refusal_text(&single_server_snapshot(), &scope_of(&[0])).contains("the only server"));
}

/// db-0 is the primary, by whatever name the replicas reach it. Without proof to the contrary, the
/// answer is not yes.
#[test]
fn a_primary_may_never_stop_however_its_replicas_reach_it() {
    for host in [
        "db-primary",
        "db-primary.shop.svc.cluster.local",
        "10.96.0.7",
        "db.example.org",
        "203.0.113.7",
    ] {
        let mut snapshot = healthy_replication();
        for replica in [1, 2] {
            let channel = &mut server_report_mut(&mut snapshot, replica).channels[0];
            (channel.source_host, channel.source_server_id) = (host.to_owned(), 0);
        }
        let text = refusal_text(&snapshot, &scope_of(&[0]));
        assert!(
            text.contains("it may be a primary itself"),
            "{host}: {text}"
        );
    }

    let mut alone = single_server_snapshot();
    server_report_mut(&mut alone, 0).connected_replica_count = 1;
    assert!(refusal_text(&alone, &scope_of(&[0])).starts_with("it is the primary"));
    assert!(
        refusal_text(&ring_of_three_servers(), &scope_of(&[1])).contains("db-2 replicates from it")
    );
}

#[test]
fn a_writable_replica_may_stop() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).read_only = false;
    assert_eq!(
        answer_and_reasons(&snapshot, &scope_of(&[1]), &empty_context()).0,
        CanStopAnswer::Yes
    );
}

#[test]
fn a_local_volume_is_reported_and_may_be_lost_with_its_node() {
    let local_volumes = Fact::Known(vec![LocalVolume {
        name: "pv-1".into(),
        source_type: "local".into(),
        nodes: Vec::new(),
    }]);
    let pod_context = PodBudgetsAndVolumes {
        local_volumes,
        ..context_with_budget(1)
    };
    let (_, pod) = answer_and_reasons(&healthy_galera(), &scope_of(&[1]), &pod_context);
    let (_, node) = answer_and_reasons(
        &healthy_galera(),
        &PodStopRequest {
            stops_nodes_too: true,
            ..scope_of(&[1])
        },
        &pod_context,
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
    second.taken_at = noon() + SignedDuration::from_secs(10);
    for ordinal in 0..3 {
        server_report_mut(&mut second, ordinal).queried_at = second.taken_at;
        galera_state_mut(&mut second, ordinal).status.last_committed = Some(13);
    }

    let decision =
        decide_stop_from_two_snapshots(&first, &second, &scope_of(&[1]), &context_with_budget(1));
    assert_eq!(decision.answer(), CanStopAnswer::Yes);
    let notes: Vec<&str> = decision
        .cluster_reasons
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
    galera_state_mut(&mut second, 1).status.last_committed = Some(15);
    let late =
        decide_stop_from_two_snapshots(&first, &second, &scope_of(&[1]), &context_with_budget(1));
    assert!(
        late.cluster_reasons
            .iter()
            .any(|reason| reason.text.contains("returns by IST")),
        "{late:?}"
    );

    assert_eq!(
        decide_stop_from_two_snapshots(&first, &first, &scope_of(&[1]), &context_with_budget(1))
            .answer(),
        CanStopAnswer::Unknown
    );

    galera_state_mut(&mut second, 0).status.conf_id = Some(9);
    assert_eq!(
        decide_stop_from_two_snapshots(&first, &second, &scope_of(&[1]), &context_with_budget(1))
            .answer(),
        CanStopAnswer::No
    );

    let mut busy = first;
    galera_state_mut(&mut busy, 0).status.recv_queue = 100;
    galera_state_mut(&mut second, 0).status.conf_id = Some(3);
    assert_eq!(
        decide_stop_from_two_snapshots(&busy, &second, &scope_of(&[1]), &context_with_budget(1))
            .answer(),
        CanStopAnswer::No
    );
}

/// Galera clusters with members in various states and weights from 0 to 3, and the ordinals to
/// stop.
fn any_cluster_and_stop() -> impl Strategy<Value = (Snapshot, BTreeSet<u32>)> {
    let member = (0..6_u8, 0..4_u32);
    (
        proptest::collection::vec(member, 3),
        proptest::collection::btree_set(0..3_u32, 1..3),
    )
        .prop_map(|(members, stopping)| {
            let mut snapshot = healthy_galera();
            let weight: u32 = members.iter().map(|(_, weight)| weight).sum();
            for (ordinal, (_, member_weight)) in (0..).zip(&members) {
                let galera = galera_state_mut(&mut snapshot, ordinal);
                galera
                    .provider_options
                    .insert("pc.weight".into(), member_weight.to_string());
                galera.status.cluster_weight = Some(weight);
            }

            for (ordinal, (kind, _)) in (0..).zip(&members) {
                match kind {
                    0 | 1 => {}
                    2 => set_local_state(
                        &mut snapshot,
                        ordinal,
                        LocalState::DonorDesynced,
                        "Donor/Desynced",
                    ),
                    3 => set_local_state(&mut snapshot, ordinal, LocalState::Joined, "Joined"),
                    4 => make_unresponsive(&mut snapshot, ordinal),
                    _ => remove_pod(&mut snapshot, ordinal),
                }
            }
            (snapshot, stopping)
        })
}

#[test]
fn a_past_bootstrap_flag_does_not_forbid_a_stop() {
    let mut snapshot = healthy_galera();
    member_files_mut(&mut snapshot, 0)
        .bootstrap_settings
        .push("flag --wsrep-new-cluster of the running server".into());
    assert_eq!(
        decide_stop(&snapshot, &scope_of(&[0]), &empty_context()).answer(),
        CanStopAnswer::Yes
    );
}

proptest! {
    #[test]
    fn after_a_yes_the_others_have_the_majority_and_a_synced_donor((snapshot, scope) in any_cluster_and_stop(), stops_nodes_too: bool) {
        let scope = PodStopRequest { ordinals: scope.into_iter().map(Ordinal::new).collect(), stops_nodes_too, tolerated_load: ToleratedLoad::NearlyIdle, shutdown_mode: MemberShutdownMode::PossiblyAbrupt };
        if decide_stop(&snapshot, &scope, &empty_context()).answer() == CanStopAnswer::Yes {
            let groups = GaleraComponents::from_snapshot(&snapshot);
            let primaries: Vec<_> = groups.primary_components().collect();
            let running: Vec<Ordinal> =
                scope.ordinals.iter().copied().filter(|ordinal| server_availability(&snapshot, *ordinal) != ServerAvailability::Down).collect();
            if running.is_empty() {
                return Ok(());
            }
            prop_assert_eq!(primaries.len(), 1);
            prop_assert!(running.len() == 1);
            let quorum = primaries[0].quorum(&snapshot).unwrap();
            let known: Vec<u32> = (0..3)
                .filter(|ordinal| !scope.ordinals.contains(&Ordinal::new(*ordinal)))
                .filter_map(|ordinal| snapshot.members[&Ordinal::new(ordinal)].server.as_result().ok()?.galera.as_ref())
                .map(|galera| galera.provider_options["pc.weight"].parse().unwrap())
                .collect();
            // Strictly more than half of all votes respond and stay.
            prop_assert!(2 * known.iter().sum::<u32>() > quorum.total_weight(), "{:?} of {}", known, quorum.total_weight());
            let synced = (0..3).filter(|ordinal| !scope.ordinals.contains(&Ordinal::new(*ordinal))).any(|ordinal| {
                let server = snapshot.members[&Ordinal::new(ordinal)].server.as_result().ok();
                server.and_then(|server| server.galera.as_ref()).is_some_and(|galera| galera.status.local_state == LocalState::Synced)
            });
            prop_assert!(synced);
        }
    }
}

#[test]
fn what_the_first_check_could_not_read_stays_unknown() {
    let mut first = healthy_replication();
    let mut second = first.clone();
    second.taken_at += std::time::Duration::from_secs(9);
    make_unresponsive(&mut first, 1);

    let decision =
        decide_stop_from_two_snapshots(&first, &second, &scope_of(&[1]), &context_with_budget(1));
    assert!(decision.cluster_reasons.iter().any(|reason| {
        reason.severity == StopReasonSeverity::MissingInformation
            && reason.text.contains("db-1 could not be queried")
    }));
}

#[test]
fn the_pod_at_which_a_rollout_has_stalled_can_stop() {
    let mut snapshot = healthy_replication();
    snapshot.target_workload_mut().update_revision = "db-new".into();
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    let pod = member.pod.as_mut().unwrap();
    (pod.revision, pod.is_ready) = (Some("db-new".into()), false);

    let awaits_rollout = |member| {
        let (_, reasons) = answer_and_reasons(&snapshot, &scope_of(&[member]), &empty_context());
        reasons.contains("a rollout is in progress")
    };
    assert!(!awaits_rollout(2));
    assert!(awaits_rollout(1));
}
