//! `pvc …`, the whole program against the model world: its output, what it deletes and changes, and
//! what it keeps.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::support::program::{RunOutput, run_at_terminal, run_quickly};
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::volumes::standalone_claim;
use crate::support::world::{PodState, SharedWorld, SimCluster, World};

mod cuts;
mod expand;
mod list;
mod prune;

const FOREIGN: &str = "650ade90-e4f6-11f1-ad8a-000000000002";

/// Three healthy members, and the volumes of two more that a scale-in has left: shut down
/// gracefully, and of the members' history.
fn scaled_in() -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 5).with_controller(false);
    cluster.scale(3);
    cluster.as_galera().write(0, 7);
    World::with_clusters([cluster])
}

async fn played(world: &SharedWorld, args: &[&str], exit: u8) -> RunOutput {
    let server = world.serve().await;
    let run = run_quickly(&server, args).await;
    assert_eq!(
        run.exit_code,
        exit,
        "{args:?}\n{}",
        run.snapshot_text(&server)
    );
    run
}

async fn shown(world: &SharedWorld, args: &[&str]) -> String {
    let server = world.serve().await;
    run_quickly(&server, args).await.snapshot_text(&server)
}

async fn document(world: &SharedWorld, args: &[&str]) -> (u8, Value) {
    let server = world.serve().await;
    let run = run_quickly(&server, &[args, &["-o", "json"]].concat()).await;
    (
        run.exit_code,
        serde_json::from_str(&run.stdout)
            .unwrap_or_else(|why| panic!("{why}: {}{}", run.stdout, run.stderr)),
    )
}

/// The names of the deleted PVCs.
fn deleted(world: &SharedWorld) -> Vec<String> {
    world.lock().cluster("db").volumes.deleted_claims.clone()
}

fn assert_nothing_is_left(world: &SharedWorld) {
    assert_eq!(world.lock().helpers.job_names(), Vec::<&str>::new());
    assert!(
        world
            .lock()
            .config_maps
            .json_value("kubectl-mariadb.db", "current")
            .is_null(),
        "a lock is left"
    );
}

/// The name and the result of each volume of a document.
fn results(document: &Value) -> Vec<(&str, &str)> {
    let volumes = document["volumes"]
        .as_array()
        .unwrap_or_else(|| panic!("{document:#}"));
    volumes
        .iter()
        .map(|volume| {
            (
                volume["name"].as_str().unwrap(),
                volume["result"].as_str().unwrap(),
            )
        })
        .collect()
}
