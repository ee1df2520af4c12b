//! Every operation on sets as people really write them, judged by what must hold on any cluster: a
//! refusal comes before anything is changed, a success keeps the data and the set as it was, and an
//! unfinished operation can be continued or undone.

use bed::testing::shape::ClusterKind;
use bed::testing::shape::mix::StartCommand;
use futures::stream::{self, StreamExt as _};
use serde_json::{Value, json};

use super::upgrade::NEWER;
use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, is_exhaustive};

const COMMANDS: [&[&str]; 6] = [
    &["restart", "db"],
    &["upgrade", "db", "--image", NEWER],
    &["scale", "db", "--replicas", "+1"],
    &["scale", "db", "--replicas", "-1"],
    &["stop", "db"],
    &["galera", "recover", "db"],
];

/// What may not change, and how often each pod was recreated.
#[derive(Debug, PartialEq)]
struct Form {
    spec: Value,
    remade: Vec<u32>,
}

#[tokio::test]
#[ignore = "sweep"]
async fn no_habit_costs_data_or_leaves_a_lock() {
    let numbers = 0..if is_exhaustive() { 200 } else { 16 };
    let cases = numbers.flat_map(|number| COMMANDS.map(|args| (number, args)));
    let judged = |(number, args): (u64, &'static [&'static str])| async move {
        // A case runs up to six commands.
        let ended = tokio::time::timeout(6 * HANG_TIMEOUT, judge(number, args)).await;
        ended.unwrap_or_else(|_| Err(format!("{number} {args:?}: no end in sight")))
    };
    let wrong = stream::iter(cases)
        .map(judged)
        .buffer_unordered(CONCURRENT_RUNS);
    let wrong: Vec<String> = wrong
        .filter_map(|wrong| async { wrong.err() })
        .collect()
        .await;
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

async fn judge(number: u64, args: &[&str]) -> Result<(), String> {
    let cluster = SimCluster::with_habits(number);
    let habits = cluster.habits.as_ref().unwrap();
    let mix = habits.mix;
    let kind = habits.kind;
    let members = cluster.replicas;
    let command = if args[0] == "galera" {
        "recover"
    } else {
        args[0]
    };
    if (command == "recover" && kind != ClusterKind::Galera)
        || (args.contains(&"-1") && members == 1)
    {
        return Ok(());
    }
    let world = World::with_clusters([cluster]);
    if mix.program == StartCommand::DefaultsFile {
        world.lock().helpers.trial_log =
            Some("[Note] Starting MariaDB 11.8.6-MariaDB as process 1\n");
    }
    let before = form(&world);
    let more = (members + 1).to_string();
    let fewer = (members - 1).to_string();
    let as_many = members.to_string();
    let mut words: Vec<&str> = args.to_vec();
    for word in &mut words {
        *word = match *word {
            "+1" => &more,
            "-1" => &fewer,
            word => word,
        };
    }
    if command == "recover" {
        scaled_to_zero(&world);
        words.extend(["--replicas", &as_many]);
    }
    let stopped = form(&world);
    // The timeout is short where the first member that was killed keeps the others waiting.
    let timeouts: &[&str] = match mix.program {
        StartCommand::IgnoresSignals => &["5s", "20s", "60s"],
        _ => &["60s"],
    };
    let server = serve(&world, &Fates::default()).await;
    let attempt = async |timeout| {
        run_quickly(
            &server,
            &[&words[..], &["-y", "--timeout", timeout]].concat(),
        )
        .await
    };
    let mut run = attempt(timeouts[0]).await;
    for timeout in &timeouts[1..] {
        // On a busy machine, it may have expired before the first step.
        if run.exit_code == 6 && !unfinished(&world) && form(&world) == stopped {
            run = attempt(timeout).await;
        }
    }
    let fault = |what: &str| {
        Err(format!(
            "{number} ({kind:?} of {members}: {mix})\n{words:?}: {what}: exit {}\n{}{}",
            run.exit_code, run.stdout, run.stderr
        ))
    };
    let after = form(&world);
    if unfinished(&world) {
        if mix.program != StartCommand::IgnoresSignals {
            return fault("it did not come to an end");
        }
        let mut said = String::new();
        // The last attempt is for a machine on which the short ones were too slow.
        for (way, timeout) in [(ABORT, "5s"), (RESUME, "5s"), (RESUME, "60s")] {
            let way = run_quickly(&server, &[way, &["--timeout", timeout]].concat()).await;
            said += &format!("{}{}", way.stdout, way.stderr);
            if way.exit_code == 0 {
                break;
            }
        }
        if unfinished(&world) {
            return fault(&format!("neither leads on: {said}"));
        }
        return Ok(());
    }
    if run.exit_code == 5 {
        return match () {
            () if !mix.may_refuse(kind, members, command) => fault("an ordinary set is refused"),
            () if after != stopped => fault("it was refused, and something has changed"),
            () => Ok(()),
        };
    }
    if run.exit_code != 0 {
        return fault("it failed");
    }
    if command == "stop" && run_quickly(&server, START).await.exit_code != 0 {
        return fault("it does not start again");
    }
    let mut world = world.lock();
    let cluster = world.cluster("db");
    if cluster
        .members
        .values()
        .any(|member| member.claim_recreations > 0)
    {
        return fault("data is lost");
    }
    let runs = (0..cluster.replicas).all(|ordinal| cluster.engine.is_running(ordinal));
    if !runs || cluster.bootstrap_pod().is_some() {
        return fault("not every server runs as before");
    }
    if spec(cluster) == before.spec {
        Ok(())
    } else {
        fault("the set is another one")
    }
}

fn form(world: &SharedWorld) -> Form {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    Form {
        spec: spec(cluster),
        remade: cluster
            .members
            .values()
            .map(|member| member.pod_recreations)
            .collect(),
    }
}

/// Without what the commands are asked to change.
fn spec(cluster: &SimCluster) -> Value {
    let mut spec = cluster.stateful_set()["spec"].clone();
    spec["replicas"] = json!(null);
    spec["updateStrategy"] = json!(null);
    for container in spec["template"]["spec"]["containers"]
        .as_array_mut()
        .unwrap()
    {
        if container["name"] == "mariadb" {
            container["image"] = json!(null);
        }
    }
    spec
}

/// Scaled to 0 by hand: no record says which member stopped last.
fn scaled_to_zero(world: &SharedWorld) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    cluster.scale_from_outside(0);
    for _ in 0..200 {
        cluster.tick();
    }
    assert!(
        (0..10).all(|ordinal| !cluster.members.contains_key(&ordinal)
            || !cluster.engine.is_running(ordinal)),
        "a server is left"
    );
}
