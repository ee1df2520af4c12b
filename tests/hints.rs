//! Printed commands are part of the product. From generated states of the model world, a user
//! begins with `status` and follows the first printed command again and again.
//!
//! `SEED=17 cargo thorough hints::from_any --nocapture` replays one state and prints the session.

mod faults;
mod kubectl;
mod rows;
mod screen;
mod shell;
mod site;
mod user;

use futures::{StreamExt, stream};

use crate::support::interruptions::{CONCURRENT_RUNS, is_exhaustive};

use faults::{Fault, Scenario, Shape};
use site::ObstacleKind;
use user::{Defect, User};

/// Seeds beyond those of the single faults. Each of them combines two or three faults.
fn combination_count() -> u64 {
    if is_exhaustive() { 190 } else { 10 }
}

fn seeds() -> Vec<u64> {
    let Ok(chosen) = std::env::var("SEED") else {
        return (0..Scenario::single_fault_count() + combination_count()).collect();
    };
    let parse_range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        first.parse::<u64>().unwrap()..=last.parse().unwrap()
    };
    chosen.split(',').flat_map(parse_range).collect()
}

/// The transcript of the session; as an error if the printed commands have failed the user.
async fn follow_hints((label, scenario): (String, Scenario)) -> Result<String, String> {
    let title = format!("{label} {scenario:?}");

    // In a task of its own, so that a panic of the world is reported with its seed.
    let session = tokio::spawn(async move {
        let mut user = User::new(scenario.build().await);
        (user.follow_hints().await, user.transcript)
    });
    match session.await {
        Ok((Ok(()), transcript)) => Ok(format!("=== {title}\n{transcript}")),
        Ok((Err(defect), transcript)) => Err(format!("=== {title}: {defect:?}\n{transcript}")),
        Err(panic) => Err(format!("=== {title}: {panic}")),
    }
}

async fn assert_all_end_healthy(scenarios: Vec<(String, Scenario)>) {
    let sessions = stream::iter(scenarios)
        .map(follow_hints)
        .buffered(CONCURRENT_RUNS);
    let sessions: Vec<Result<String, String>> = sessions.collect().await;

    let mut failures = Vec::new();
    for session in sessions {
        match session {
            Ok(transcript) => println!("{transcript}"),
            Err(failure) => failures.push(failure),
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[tokio::test]
#[ignore = "sweep"]
async fn from_any_state_the_printed_commands_lead_to_a_healthy_cluster() {
    let generate = |seed| (format!("SEED={seed}"), Scenario::generate(seed));
    assert_all_end_healthy(seeds().into_iter().map(generate).collect()).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn beside_a_held_canary_the_printed_commands_lead_to_a_healthy_cluster() {
    let scenarios = Scenario::with_held_canary().into_iter().enumerate();
    let labelled = scenarios.map(|(index, scenario)| (format!("canary {index}"), scenario));
    assert_all_end_healthy(labelled.collect()).await;
}

/// In each of these, the repair of one fault has to take the other one into account.
#[tokio::test]
#[ignore = "sweep"]
async fn two_faults_do_not_block_each_others_repair() {
    use Fault::*;
    use Shape::{Galera, Replication};

    let killed = Obstacle(ObstacleKind::BackOff);
    let pairs = [
        (Galera, [(Interrupted("restart db"), 0), (Outage, 1)]),
        (Galera, [(Interrupted("restart db"), 0), (HungServer, 1)]),
        (Galera, [(QuorumLost, 2), (ScaledToZero, 2)]),
        (Galera, [(Disconnected, 0), (killed, 2)]),
        (
            Galera,
            [(Obstacle(ObstacleKind::NodeDestroyed), 2), (Outage, 1)],
        ),
        (Replication, [(HungServer, 1), (DuplicateKey, 2)]),
        (
            Replication,
            [
                (DetachedReplica, 2),
                (Obstacle(ObstacleKind::NodeDestroyed), 1),
            ],
        ),
        (Replication, [(DetachedReplica, 1), (DetachedReplica, 2)]),
        (Replication, [(HungPrimary, 0), (HungServer, 2)]),
    ];

    let scenarios = (pairs.iter().enumerate())
        .map(|(index, (shape, faults))| (format!("pair {index}"), Scenario::of(*shape, faults)));
    assert_all_end_healthy(scenarios.collect()).await;
}

/// The result of a session in which each `→` line that contains `printed` reads `instead`.
async fn with_wrong_hint(
    fault: Fault,
    printed: &'static str,
    instead: &'static str,
) -> Result<(), Defect> {
    let scenario = Scenario::of(Shape::Replication, &[(fault, 2)]);
    let mut user = User::new(scenario.build().await);
    user.wrong_hint = Some((printed, instead));
    user.follow_hints().await
}

#[tokio::test]
async fn a_hint_that_leads_nowhere_is_detected() {
    let explain = "kubectl mariadb explain MDB319";
    let result = with_wrong_hint(Fault::StoppedReplica, "db-2", explain).await;
    assert!(matches!(result, Err(Defect::DeadEnd)), "{result:?}");

    let status = "kubectl mariadb status db -n shop --context prod";
    let result = with_wrong_hint(Fault::StoppedReplica, "db-2", status).await;
    assert!(matches!(result, Err(Defect::Loop)), "{result:?}");
}

#[tokio::test]
async fn a_hint_that_is_refused_is_detected() {
    let failover = "kubectl mariadb failover db -n shop --context prod";
    let result = with_wrong_hint(Fault::StoppedReplica, "db-2", failover).await;
    assert!(matches!(result, Err(Defect::Refused(_))), "{result:?}");
}

#[tokio::test]
async fn a_hint_that_cannot_be_pasted_is_detected() {
    for (printed, instead) in [
        ("pvc expand", "kubectl mariadb pvc expand db --size 2Gi"),
        (
            "get statefulset",
            "kubectl get statefulset db -o yaml -n shop --context prod",
        ),
    ] {
        let result = with_wrong_hint(Fault::FullVolume, printed, instead).await;
        assert!(matches!(result, Err(Defect::Unusable(_))), "{result:?}");
    }
}

#[tokio::test]
async fn a_hint_that_loses_rows_is_detected() {
    let delete = "kubectl delete pvc data-db-2 --wait=false -n shop --context prod \
                  && kubectl delete pod db-2 -n shop --context prod";
    let result = with_wrong_hint(Fault::ErrantReplica, "rebuild db-2", delete).await;
    assert!(matches!(result, Err(Defect::RowsLost(_))), "{result:?}");
}
