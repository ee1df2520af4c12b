//! The plugin dies after a request that changes something, or loses its response: `operation
//! resume` and the same command, run again, lead to the same end.

use std::time::Duration;

use kubectl_mariadb::process::Pace;

use super::*;
use crate::support::interruptions::interruption_points;
use crate::support::program::{QUICK_PACE, run_at_pace};
use crate::support::time::{HANG_TIMEOUT, wait_until};

const RESUME: &[&str] = &["operation", "resume", "db", "-y"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Dies,
    Lost,
    Never,
}

/// The world behind an API server where one change has this fate.
async fn serve(
    world: &SharedWorld,
    number: usize,
    fate: Fate,
) -> (FakeApiServer, Arc<Mutex<usize>>) {
    let count = Arc::new(Mutex::new(0));
    let own = world.clone();
    let seen = Arc::clone(&count);
    let server = FakeApiServer::start(move |request| {
        let mut count = seen.lock().unwrap();
        let changes = matches!(request.method.as_str(), "POST" | "PATCH" | "DELETE")
            && request.query_param("dryRun").is_none();
        if fate == Fate::Dies && *count >= number && number > 0 {
            return FakeResponse::error(401, "Unauthorized");
        }
        *count += usize::from(changes);
        let hit = changes && *count == number;
        if hit && fate == Fate::Never {
            return FakeResponse::Truncated("");
        }
        let answer = own.respond(request);
        match fate {
            Fate::Dies if hit => FakeResponse::error(401, "Unauthorized"),
            Fate::Lost if hit => FakeResponse::Truncated(""),
            _ => answer,
        }
    })
    .await;
    (server, count)
}

/// Runs `args` with every fate of every change, and once more without an interruption.
async fn every_cut(
    args: &[&str],
    world: impl Fn() -> SharedWorld,
    holds: impl Fn(&SharedWorld, &str),
) {
    let whole = world();
    let (server, count) = serve(&whole, 0, Fate::Lost).await;
    assert_eq!(run_quickly(&server, args).await.exit_code, 0);
    let changes = *count.lock().unwrap();
    assert!(changes > 3, "{changes} changes");
    for (fate, resumes) in [
        (Fate::Dies, true),
        (Fate::Dies, false),
        (Fate::Lost, false),
        (Fate::Never, false),
    ] {
        for number in interruption_points(changes) {
            let world = world();
            let (server, _) = serve(&world, number, fate).await;
            let first = run_quickly(&server, args).await;
            // The Jobs that an earlier run left have ended at their deadline.
            let jobs: Vec<String> = world
                .lock()
                .helpers
                .job_names()
                .into_iter()
                .map(str::to_owned)
                .collect();
            jobs.iter()
                .for_each(|job| world.lock().helpers.expire_job(job));
            let clean = world.serve().await;
            let again = run_quickly(&clean, if resumes { RESUME } else { args }).await;
            let told = format!(
                "{fate:?} {number}\n{}\n--- again\n{}",
                first.snapshot_text(&server),
                again.snapshot_text(&clean)
            );
            assert_eq!(again.exit_code, 0, "{told}");
            holds(&world, &told);
            assert_nothing_is_left(&world);
        }
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_prune_that_was_cut_off_is_run_again() {
    let world = || {
        let world = scaled_in();
        world
            .lock()
            .cluster("db")
            .as_galera()
            .set_foreign_history(4, 90_000);
        world.lock().cluster("db").volumes.empty_ordinals = [].into();
        world
    };
    let loss = format!("--accept-data-loss=data-db-4:{FOREIGN}:90000");
    every_cut(
        &["pvc", "prune", "db", "-y", &loss],
        world,
        |world, told| {
            let mut world = world.lock();
            let cluster = world.cluster("db");
            let left: Vec<u32> = cluster
                .members
                .iter()
                .filter(|(_, member)| member.has_claim)
                .map(|(ordinal, _)| *ordinal)
                .collect();
            assert_eq!(left, [0, 1, 2], "{told}");
            let mut once = cluster.volumes.deleted_claims.clone();
            once.dedup();
            assert_eq!(
                once.len(),
                cluster.volumes.deleted_claims.len(),
                "deleted twice: {told}"
            );
        },
    )
    .await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn an_expansion_that_was_cut_off_is_run_again() {
    let world =
        || World::with_clusters([SimCluster::galera("shop", "db", 3).with_controller(false)]);
    every_cut(
        &["pvc", "expand", "db", "--size", "2Gi", "-y"],
        world,
        |world, told| {
            let mut world = world.lock();
            let volumes = &world.cluster("db").volumes;
            assert!(
                (0..3).all(|ordinal| volumes.size_gi(ordinal) == (2, 2))
                    && volumes.pending_resizes.is_empty(),
                "{told}"
            );
        },
    )
    .await;
}

/// A prune that has died just before its second deletion.
async fn half_pruned() -> SharedWorld {
    let world = scaled_in();
    let own = world.clone();
    let server = FakeApiServer::start(move |request| {
        if deleted(&own).is_empty() {
            own.respond(request)
        } else {
            FakeResponse::error(401, "Unauthorized")
        }
    })
    .await;
    assert_ne!(
        run_quickly(&server, &["pvc", "prune", "db", "-y"])
            .await
            .exit_code,
        0
    );
    assert_eq!(deleted(&world), ["data-db-3"]);
    world
}

#[tokio::test]
async fn a_resumed_prune_reads_the_volumes_again() {
    let world = half_pruned().await;
    world
        .lock()
        .cluster("db")
        .as_galera()
        .set_foreign_history(4, 90_000);
    let (exit, json) = document(&world, RESUME).await;
    assert_eq!(
        (exit, results(&json)),
        (0, vec![("data-db-3", "deleted"), ("data-db-4", "kept")]),
        "{json:#}"
    );
    assert_nothing_is_left(&world);
}

#[tokio::test]
async fn an_aborted_prune_keeps_the_remaining_volumes() {
    let world = half_pruned().await;
    assert!(
        played(&world, &["operation", "show", "db"], 0)
            .await
            .stdout
            .contains("pvc prune")
    );
    let run = played(&world, &["operation", "abort", "db", "-y"], 0).await;
    assert_eq!(
        run.stdout,
        "1 volume of db was deleted, 1 was not deleted.\n"
    );
    assert_eq!(deleted(&world), ["data-db-3"]);
    assert_nothing_is_left(&world);
}

#[tokio::test]
async fn a_running_expansion_does_not_delay_another_operation() {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3).with_controller(false)]);
    world.lock().cluster("db").volumes.stuck_expansion = Some(0);
    let stopping = async {
        wait_until(|| world.lock().cluster("db").volumes.size_gi(0).0 != 1).await;
        played(&world, &["stop", "db", "-y"], 0).await
    };
    // The expansion notices at its next heartbeat that it has lost the lock.
    let pace = Pace {
        beat: Duration::from_secs(1),
        check: Duration::from_millis(20),
        patience: HANG_TIMEOUT,
        ..QUICK_PACE
    };
    let server = world.serve().await;
    let expand = [
        "pvc",
        "expand",
        "db",
        "--size=2Gi",
        "-y",
        "--timeout=2m",
        "-ojson",
    ];
    let (run, _) = tokio::join!(run_at_pace(&server, &expand, pace), stopping);
    let json: Value = serde_json::from_str(&run.stdout).unwrap();
    assert_eq!(
        (run.exit_code, &json["code"]),
        (5, &json!("MDB762")),
        "{json:#}"
    );
    assert_eq!(world.lock().cluster("db").volumes.size_gi(1), (1, 1));
}

#[tokio::test]
async fn a_resumed_prune_ends_if_an_autoscaler_has_appeared() {
    let world = half_pruned().await;
    world.lock().horizontal_autoscalers = vec![
        json!({ "metadata": { "name": "load" }, "spec": { "scaleTargetRef": { "kind": "StatefulSet", "name": "db" } } }),
    ];
    assert!(played(&world, RESUME, 5).await.stdout.contains("MDB704"));
    assert_eq!(deleted(&world), ["data-db-3"]);
    assert_nothing_is_left(&world);
    assert!(
        world
            .lock()
            .config_maps
            .json_value("kubectl-mariadb.db", "history")
            .is_null(),
        "older versions can read the journal"
    );
}
