//! A member whose data cannot be read: no election ignores it, and its loss is accepted only by the
//! token that names its volume.

use std::collections::BTreeMap;

use uuid::Uuid;

use diagnose::galera::stop_record::BootstrapNode;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::grastate::Grastate;
use model::galera::position::GaleraPosition;
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::names::Ordinal;
use model::testing::healthy_galera;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, Plan};
use crate::operations::galera::progress::BootstrapChoice;
use crate::testing::NewOperation;

const STATE_UUID: Uuid = uuid::uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");
const LOSS_TOKEN: &str = "db-2:unread:pv-2";

/// A cluster in which no server runs. db-0 and db-1 were killed, and the files of db-2 could not be
/// read.
fn crashed_cluster(choice: Option<(u32, Option<&str>)>) -> (Snapshot, NewOperation) {
    let mut snapshot = healthy_galera();
    let mut recovery = NewOperation::recovery(&snapshot);
    let disk = || -> DataDirState {
        let Fact::Known(mut disk) = healthy_galera().members[&Ordinal::new(0)].data_dir.clone()
        else {
            panic!("files")
        };
        let state = Grastate {
            version: None,
            uuid: STATE_UUID,
            seqno: None,
            safe_to_bootstrap: Some(false),
        };
        (disk.grastate, disk.process) = (StateFile::Parsed(state), ServerProcess::NotRunning);
        disk
    };

    if let Some((ordinal, accepted)) = choice {
        recovery.choose(BootstrapChoice {
            ordinal: Ordinal::new(ordinal),
            accepted_loss: accepted.map(|words| DataLossToken(words.to_owned())),
        });
    }
    recovery.volume_read_results.data_directories =
        BTreeMap::from([(Ordinal::new(0), disk()), (Ordinal::new(1), disk())]);
    recovery.volume_read_results.unreadable_directories = BTreeMap::from([(
        Ordinal::new(2),
        Why::Failed("its helper pod did not start".to_owned()),
    )]);

    snapshot.target_workload_mut().replicas = 0;
    recovery.expected_ordinal_ranges = vec![snapshot.ordinal_range()];
    snapshot.members.clear();
    (snapshot, recovery)
}

fn set_recovered_positions(recovery: &mut NewOperation, seqnos: [u64; 2]) {
    recovery.volume_read_results.recovered_positions = (0..2)
        .map(|ordinal| {
            let position = GaleraPosition {
                uuid: STATE_UUID,
                seqno: Some(seqnos[ordinal as usize]),
                gtid: None,
            };
            (
                Ordinal::new(ordinal),
                RecoveredPosition {
                    recovered_by: RecoveredBy::HelperPod,
                    position: Fact::Known(position),
                },
            )
        })
        .collect();
}

fn expect_plan(snapshot: &Snapshot, recovery: &NewOperation) -> Plan {
    match recovery.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => plan,
        other => panic!("{other:?}"),
    }
}

fn expect_refusal(snapshot: &Snapshot, recovery: &NewOperation) -> Refusal {
    match recovery.decide_next(snapshot) {
        Ok(Decision::Refuse(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

fn step_ids(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(|step| step.id.to_string()).collect()
}

fn suggested_commands_text(refusal: &Refusal) -> String {
    format!("{:?}", refusal.suggested_commands)
}

#[test]
fn no_member_is_elected_while_data_is_unread_and_the_refusal_names_the_command() {
    let (snapshot, mut recovery) = crashed_cluster(None);
    let refusal = expect_refusal(&snapshot, &recovery);
    assert_eq!(refusal.rule.code, "MDB723");
    assert!(
        refusal
            .evidence
            .iter()
            .any(|why| why.contains("db-2 (its helper pod did not start)")),
        "{refusal:?}"
    );
    assert!(
        suggested_commands_text(&refusal)
            .contains(&format!("db-0\", \"--accept-data-loss={LOSS_TOKEN}")),
        "{refusal:?}"
    );

    // A member that is known to be ahead is the better one to name.
    set_recovered_positions(&mut recovery, [57, 60]);
    let refusal = expect_refusal(&snapshot, &recovery);
    assert!(
        suggested_commands_text(&refusal)
            .contains(&format!("db-1\", \"--accept-data-loss={LOSS_TOKEN}")),
        "{refusal:?}"
    );
}

#[test]
fn unreadable_data_is_given_up_only_by_its_own_token() {
    // The refusal comes before positions are recovered, because that writes (safety A4).
    for accepted in [
        None,
        Some("db-2:unread:pv-other"),
        Some("db-1:unread:pv-2"),
        Some("db-2:unknown"),
        Some("db-2:unread:pv-2,pv-1"),
    ] {
        let (snapshot, recovery) = crashed_cluster(Some((0, accepted)));
        let refusal = expect_refusal(&snapshot, &recovery);
        assert_eq!(refusal.rule.code, "MDB732", "{accepted:?}");
        assert!(
            refusal.evidence[0].contains("data that only db-2 may have"),
            "{refusal:?}"
        );
        assert!(
            suggested_commands_text(&refusal)
                .contains(&format!("--accept-data-loss={LOSS_TOKEN}\"")),
            "{refusal:?}"
        );
    }

    let (snapshot, mut recovery) = crashed_cluster(Some((0, Some(LOSS_TOKEN))));
    assert_eq!(
        step_ids(&expect_plan(&snapshot, &recovery)),
        ["recover positions"]
    );
    set_recovered_positions(&mut recovery, [60, 60]);
    let election_plan = expect_plan(&snapshot, &recovery);
    assert_eq!(
        (
            election_plan.steps[0].id.to_string().as_str(),
            &election_plan.possible_data_losses
        ),
        ("elect db-0", &vec![DataLossToken(LOSS_TOKEN.to_owned())])
    );
    assert!(
        step_ids(&election_plan).contains(&"mark db-2".into()),
        "it is confirmed with everything else: {:?}",
        step_ids(&election_plan)
    );

    let writes_to_unreadable = |plan: &Plan| {
        plan.steps.iter().any(|step| {
            matches!(
                step.action,
                Action::WriteGrastate {
                    ordinal, .. } if ordinal == Ordinal::new(2)
            )
        })
    };
    assert!(
        !writes_to_unreadable(&election_plan),
        "nothing is written to what could not be read"
    );
}

#[test]
fn the_loss_of_a_member_that_is_ahead_is_named_as_well() {
    let both = format!("db-1:58-60+{LOSS_TOKEN}");
    let (snapshot, mut recovery) = crashed_cluster(Some((0, Some(LOSS_TOKEN))));
    set_recovered_positions(&mut recovery, [57, 60]);
    let refusal = expect_refusal(&snapshot, &recovery);
    assert!(
        refusal.rule.code == "MDB732" && suggested_commands_text(&refusal).contains(&both),
        "{refusal:?}"
    );

    let (snapshot, mut recovery) = crashed_cluster(Some((0, Some(&both))));
    assert_eq!(
        step_ids(&expect_plan(&snapshot, &recovery)),
        ["recover positions"]
    );
    set_recovered_positions(&mut recovery, [57, 60]);
    assert_eq!(
        expect_plan(&snapshot, &recovery).possible_data_losses,
        [DataLossToken(both)]
    );

    // A token that names more than is lost was meant for another state.
    set_recovered_positions(&mut recovery, [60, 60]);
    assert_eq!(expect_refusal(&snapshot, &recovery).rule.code, "MDB732");
}

#[test]
fn an_unreadable_member_is_never_the_bootstrap_node() {
    let (snapshot, recovery) = crashed_cluster(Some((2, Some(LOSS_TOKEN))));
    assert_eq!(expect_refusal(&snapshot, &recovery).rule.code, "MDB731");
}

/// With a position of its own, the member might take an IST and keep rows that no other member has.
#[test]
fn an_unreadable_member_is_invalidated_before_it_starts() {
    for (bootstrap_node, marked_before) in [(0, "start db-2"), (1, "start db-2")] {
        let (mut snapshot, mut recovery) =
            crashed_cluster(Some((bootstrap_node, Some(LOSS_TOKEN))));
        set_recovered_positions(&mut recovery, [60, 60]);
        recovery.bootstrap().bootstrap_node = Some(BootstrapNode {
            ordinal: Ordinal::new(bootstrap_node),
            state_uuid: STATE_UUID,
        });

        let steps = expect_plan(&snapshot, &recovery);
        let steps = step_ids(&steps);
        let mark = steps
            .iter()
            .position(|id| *id == "mark db-2")
            .unwrap_or_else(|| panic!("{steps:?}"));
        assert_eq!(steps[mark + 1], marked_before, "{steps:?}");
        assert_eq!(
            steps.iter().filter(|id| id.starts_with("mark ")).count(),
            1,
            "{steps:?}"
        );

        // A deleted PVC returns empty.
        let Fact::Known(claims) = &mut snapshot.objects.claims else {
            panic!("known")
        };
        claims.retain(|claim| claim.name != "data-db-2");
        assert!(!step_ids(&expect_plan(&snapshot, &recovery)).contains(&"mark db-2".into()));

        // An unknown PVC may still exist.
        snapshot.objects.claims = Fact::Unknown(Why::NotRequested);
        assert!(step_ids(&expect_plan(&snapshot, &recovery)).contains(&"mark db-2".into()));
    }
}
