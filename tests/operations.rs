//! Whole operations, in this process against the model world: stop, start, death of the plugin in
//! the middle, resume, abort.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kubectl_mariadb::process::Pace;

use crate::support::program::{
    QUICK_PACE, RunOutput, run_at_pace, run_at_terminal, run_quickly, run_until_timeout,
};
use crate::support::server::{FakeApiServer, FakeResponse, Request};
use crate::support::time::{HANG_TIMEOUT, wait_until, with_sufficient_timeout};
use crate::support::world::{ClusterEngine, SharedWorld, SimCluster, World};

mod canary;
mod cuts;
mod dry_run;
mod failover;
mod gitops;
mod grace;
mod habits;
mod hold;
mod init_containers;
mod left_behind;
mod leftover_volumes;
mod operator;
mod operator_primary;
mod outside;
mod physical_restore;
mod primary_move;
mod rebuild;
mod recover;
mod refusals;
mod rehearsal;
mod replaced_pods;
mod replica;
mod replica_logins;
mod restore;
mod roles;
mod round_trips;
mod scale;
mod scale_by_operator;
mod screens;
mod seeding;
mod stop_start;
mod stored;
mod stored_format_2;
mod switchover;
mod unread;
mod upgrade;
mod way_out;

const STOP: &[&str] = &["stop", "db", "-y"];
const START: &[&str] = &["start", "db", "-y"];
const RESUME: &[&str] = &["operation", "resume", "db", "-y"];
const ABORT: &[&str] = &["operation", "abort", "db", "-y"];

fn cluster(ordered: bool) -> SimCluster {
    SimCluster::galera("shop", "db", 3).with_controller(ordered)
}

/// What happens to one request on its way.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    /// It is carried out, and the client dies before the response.
    Dies,
    /// It is carried out, and the response is lost.
    Lost,
    /// The connection breaks before it arrives.
    Never,
    /// It and the next few do not arrive: the API server is unavailable for a while.
    Away,
}

/// Which requests are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Of {
    #[default]
    Changes,
    Execs,
    All,
}

/// How many requests an API server misses that is unavailable for a while.
const MISSED: usize = 12;

/// Counts requests, and gives one of them its fate.
#[derive(Clone, Default)]
struct Fates(Arc<Mutex<Counted>>);

#[derive(Default)]
struct Counted {
    of: Of,
    count: usize,
    fate: Option<(usize, Fate)>,
    dead: bool,
    missed: usize,
}

impl Fates {
    /// The request of this number, among those that `of` counts, has this fate.
    fn new(of: Of, fate: Option<(usize, Fate)>) -> Self {
        Self(Arc::new(Mutex::new(Counted {
            of,
            fate,
            ..Counted::default()
        })))
    }

    fn count(&self) -> usize {
        self.0.lock().unwrap().count
    }
}

impl Counted {
    fn fate_of(&mut self, request: &Request) -> Option<Fate> {
        let change = request.method != "GET" && request.query_param("dryRun").is_none();
        // The Job of a rehearsal precedes the operation, and ends by its own deadline.
        let is_rehearsal = request.path.contains("-rehearse")
            || String::from_utf8_lossy(&request.body).contains("-rehearse");
        // The result is stored when the operation has ended.
        let is_result = request.body.starts_with(br#"{"data":{"result."#);
        let counts = match self.of {
            Of::Changes => change && !is_rehearsal && !is_result,
            Of::Execs => request.path.ends_with("/exec"),
            Of::All => true,
        };
        self.count += usize::from(counts);
        let (number, fate) = self.fate?;
        let hit = counts && number == self.count;
        if fate == Fate::Away && (hit || (1..MISSED).contains(&self.missed)) {
            self.missed += 1;
            return Some(Fate::Away);
        }
        hit.then_some(fate)
    }
}

/// The world behind an API server. Checks after each request that there is at most one primary
/// component, and that no volume is deleted.
async fn serve(world: &SharedWorld, fates: &Fates) -> FakeApiServer {
    let world = world.clone();
    let fates = fates.clone();
    FakeApiServer::start(move |request| {
        let mut counted = fates.0.lock().unwrap();
        if counted.dead {
            return FakeResponse::error(401, "Unauthorized");
        }
        let fate = counted.fate_of(request);
        if matches!(fate, Some(Fate::Never | Fate::Away)) {
            return FakeResponse::Truncated("");
        }
        let answer = world.respond(request);
        watch(&world);
        match fate {
            Some(Fate::Dies) => {
                counted.dead = true;
                FakeResponse::error(401, "Unauthorized")
            }
            Some(Fate::Lost) => FakeResponse::Truncated(""),
            _ => answer,
        }
    })
    .await
}

fn watch(world: &SharedWorld) {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    if let ClusterEngine::Gtid(_) = cluster.engine {
        let ordinals: Vec<u32> = cluster.members.keys().copied().collect();
        let replication = cluster.as_replication();
        let writable = |ordinal: &&u32| {
            replication.is_running(**ordinal) && !replication.server(**ordinal).read_only
        };
        let writable = ordinals.iter().filter(writable).count();
        assert!(
            writable <= 1 || cluster.seeding.starts_writable,
            "two servers take writes"
        );
    } else if cluster.controller.stray_bootstrapper.is_none() {
        assert!(
            cluster.as_galera().primary_components().len() <= 1,
            "two primary components"
        );
    }
    let kept = cluster.controller.allows_claim_deletion
        || cluster.members.values().all(|member| member.has_claim);
    assert!(kept, "a volume was deleted");
}

/// The state of the set: replicas, start, whether it deletes volumes, the members that are Primary.
type Standing = (u32, u32, bool, Vec<Vec<u32>>);

fn standing(world: &SharedWorld) -> Standing {
    let mut world = world.lock();
    let cluster = world.cluster("db");
    let primaries = cluster
        .as_galera()
        .primary_components()
        .into_iter()
        .map(|members| members.into_iter().collect())
        .collect();
    (
        cluster.replicas,
        cluster.controller.first_ordinal,
        cluster.controller.deletes_claims,
        primaries,
    )
}

fn runs(deletes: bool) -> Standing {
    (3, 0, deletes, vec![vec![0, 1, 2]])
}

fn down() -> Standing {
    (0, 0, false, vec![])
}

fn unfinished(world: &SharedWorld) -> bool {
    !world
        .lock()
        .config_maps
        .json_value("kubectl-mariadb.db", "current")
        .is_null()
}

/// Without what was waited for, which differs from run to run.
pub fn without_waits(text: &str) -> String {
    let mut waits = false;
    let says = |line: &&str| {
        waits = line.trim_start().starts_with("waiting: ") || waits && line.starts_with("      ");
        !waits
    };
    text.lines().filter(says).collect::<Vec<_>>().join("\n")
}

async fn played(server: &FakeApiServer, args: &[&str], exit: u8) -> RunOutput {
    played_at_pace(server, args, exit, QUICK_PACE).await
}

async fn played_at_pace(server: &FakeApiServer, args: &[&str], exit: u8, pace: Pace) -> RunOutput {
    let run = run_at_pace(server, args, pace).await;
    run.assert_progress_is_readable();
    assert_eq!(
        run.exit_code, exit,
        "{args:?}\n{}{}",
        run.stdout, run.stderr
    );
    run
}

/// A cluster that was stopped.
async fn stopped(ordered: bool, deletes: bool) -> SharedWorld {
    let mut cluster = cluster(ordered);
    cluster.controller.deletes_claims = deletes;
    let world = World::with_clusters([cluster]);
    let server = serve(&world, &Fates::default()).await;
    played(&server, STOP, 0).await;
    world
}

#[tokio::test]
async fn a_cluster_stops_and_starts_again() {
    for (ordered, deletes) in [(true, false), (false, true), (true, true), (false, false)] {
        let world = stopped(ordered, deletes).await;
        assert_eq!(
            standing(&world),
            down(),
            "ordered {ordered}, deletes {deletes}"
        );
        assert!(!unfinished(&world));
        let position = world.lock().cluster("db").as_galera().recovered_position(0);
        let server = serve(&world, &Fates::default()).await;
        played(&server, START, 0).await;
        assert_eq!(standing(&world), runs(deletes));
        assert!(!unfinished(&world));
        assert!(
            world.lock().cluster("db").bootstrap_pod().is_none(),
            "the bootstrap pod still exists"
        );
        assert!(
            world
                .lock()
                .config_maps
                .json_value("kubectl-mariadb.db", "stopped")
                .is_null()
        );
        let history = |position: &str| position.split(':').next().unwrap().to_owned();
        assert_eq!(
            history(&world.lock().cluster("db").as_galera().recovered_position(2)),
            history(&position)
        );
    }
}

/// `--show-requests` prints every change that is sent, dry runs included.
#[tokio::test]
async fn every_request_that_changes_something_can_be_shown() {
    let world = World::with_clusters([cluster(false)]);
    let server = serve(&world, &Fates::default()).await;
    let quiet = played(&server, &["stop", "db", "--dry-run=server"], 0).await;
    assert!(!quiet.stderr.contains("PATCH "), "{}", quiet.stderr);
    let proven = played(
        &server,
        &["stop", "db", "--dry-run=server", "--show-requests"],
        0,
    )
    .await;
    let patches: Vec<&str> = proven
        .stderr
        .lines()
        .filter(|line| line.starts_with("PATCH "))
        .collect();
    assert!(
        patches.len() == 3 && patches.iter().all(|line| line.contains("dryRun=All")),
        "{}",
        proven.stderr
    );
    assert!(
        proven
            .stderr
            .contains(r#"{"op":"replace","path":"/spec/replicas","value":2}"#),
        "{}",
        proven.stderr
    );
    let done = played(&server, &["stop", "db", "-y", "--show-requests"], 0).await;
    let sent = done
        .stderr
        .lines()
        .filter(|line| line.starts_with("PATCH /apis/apps/v1/") && !line.contains("dryRun"))
        .count();
    assert_eq!((sent, standing(&world)), (3, down()), "{}", done.stderr);
}

#[tokio::test]
async fn two_at_once_do_not_take_each_others_steps() {
    let world = World::with_clusters([cluster(false)]);
    let server = serve(&world, &Fates::default()).await;
    // The run that gets the lock cannot finish before the other one has ended.
    world.lock().cluster("db").controller.is_down = true;
    let stop = async || {
        let run = beating(&server).await;
        world.lock().cluster("db").controller.is_down = false;
        run
    };
    let (one, other) = tokio::join!(stop(), stop());
    let mut exits = [one.exit_code, other.exit_code];
    exits.sort_unstable();
    assert_eq!(
        exits,
        [0, 5],
        "{}{}\n{}{}",
        one.stdout,
        one.stderr,
        other.stdout,
        other.stderr
    );
    assert_eq!(standing(&world), down());
}

/// For runs beside each other: they send heartbeats, and do not take a slow one for dead.
const CONCURRENT_PACE: Pace = Pace {
    beat: Duration::from_millis(20),
    silence: Duration::from_secs(30),
    patience: HANG_TIMEOUT,
    ..QUICK_PACE
};

/// The plugin that stops the cluster, with heartbeats.
fn beating(server: &FakeApiServer) -> impl Future<Output = RunOutput> {
    run_at_pace(server, STOP, CONCURRENT_PACE)
}

#[tokio::test]
async fn an_operation_that_is_being_carried_out_is_not_taken_over() {
    let world = World::with_clusters([cluster(false)]);
    world.lock().cluster("db").controller.is_down = true;
    let server = serve(&world, &Fates::default()).await;
    let other = async {
        wait_until(|| standing(&world).0 != 3).await;
        let run = played_at_pace(&server, RESUME, 5, CONCURRENT_PACE).await;
        assert!(run.stdout.contains("MDB721"), "{}", run.stdout);
        for (args, exit) in [
            (&["operation", "show", "db"][..], 0),
            (&["operation", "list"], 0),
            (START, 5),
        ] {
            let screen = played(&server, args, exit).await.stdout;
            assert!(
                screen.contains("running") && !screen.contains("unfinished"),
                "{screen}"
            );
        }
        let asked = played_at_pace(&server, &["operation", "stop", "db"], 0, CONCURRENT_PACE).await;
        assert!(
            asked.stdout.contains("is asked to stop"),
            "{}",
            asked.stdout
        );
        world.lock().cluster("db").controller.is_down = false;
    };
    let (first, ()) = tokio::join!(beating(&server), other);
    assert_eq!(first.exit_code, 130, "{}{}", first.stdout, first.stderr);
    assert!(
        first
            .stderr
            .contains("stopping after this step; press Ctrl-C again to exit at once"),
        "{}",
        first.stderr
    );
    let message = first
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        message.starts_with("Stopped after the step \"stop db-2, and wait"),
        "{message}"
    );
    assert!(
        message.contains("The stop of db is unfinished."),
        "{message}"
    );
    let shown = played(&server, &["operation", "show", "db"], 0)
        .await
        .stdout;
    assert!(shown.starts_with("unfinished: stop"), "{shown}");
    for (verb, question) in [
        ("resume", "Resume the stop of db"),
        ("abort", "Revert the stop of db"),
    ] {
        let run = run_at_terminal(&server, &["operation", verb, "db"], "n\n").await;
        assert!(run.stderr.contains(question), "{}", run.stderr);
    }
    played(&server, RESUME, 0).await;
    assert_eq!(standing(&world), down());
}
