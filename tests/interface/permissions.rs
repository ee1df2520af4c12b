//! `docs/rbac.md`: the requests of each command, and the permissions that it requires. The page is
//! measured: each command runs once to record its requests, and once more without each of these
//! permissions.

mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use futures::stream::{self, StreamExt as _};
use serde_json::json;

use crate::backups::backup_schedule;
use crate::inspection::doctor;
use crate::support::interruptions::is_exhaustive;
use crate::support::permission::Permission;
use crate::support::program::{run_quickly, start_plugin};
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::client::SqlReply;
use crate::support::world::{PodState, SharedWorld, SimCluster, SqlBehavior, World};
use page::place;

/// A command, and the arguments with which its permissions are recorded.
struct Command {
    name: &'static str,
    args: &'static [&'static str],
    world: fn() -> SharedWorld,
    /// Commands that run before it, if any.
    first: &'static [&'static str],
}

impl Command {
    const fn new(
        name: &'static str,
        args: &'static [&'static str],
        world: fn() -> SharedWorld,
    ) -> Self {
        Self {
            name,
            args,
            world,
            first: &[],
        }
    }

    const fn after(self, first: &'static [&'static str]) -> Self {
        Self { first, ..self }
    }

    /// Operations have a pace of their own.
    fn is_operation(&self) -> bool {
        const VERBS: [&str; 14] = [
            "binlog",
            "restore",
            "stop",
            "start",
            "suspend",
            "unsuspend",
            "upgrade",
            "restart",
            "switchover",
            "failover",
            "scale",
            "rebuild",
            "operation",
            "pvc",
        ];
        VERBS.contains(&self.args[0])
            || ["recover", "bootstrap"]
                .iter()
                .any(|verb| self.args.contains(verb))
    }
}

fn failing_storage() -> SharedWorld {
    let world = replicating();
    world.lock().backups.snapshot_error = Some("quota exceeded");
    world
}

fn galera() -> SharedWorld {
    World::with_clusters([SimCluster::galera("shop", "db", 3)])
}

pub fn controlled() -> SharedWorld {
    World::with_clusters([SimCluster::galera("shop", "db", 3).with_controller(false)])
}

/// Two members, and the volume of a third.
fn with_volume_left() -> SharedWorld {
    let world = controlled();
    world.lock().cluster("db").scale(2);
    world
}

/// Every server was killed, and none restarts by itself.
fn crashed() -> SharedWorld {
    let world = controlled();
    world.lock().cluster("db").as_galera().kill(&[0, 1, 2]);
    (0..3).for_each(|ordinal| world.lock().cluster("db").crash_loop(ordinal));
    world
}

/// One member is crash-looping, beside the others.
fn crashes() -> SharedWorld {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world.lock().cluster("db").crash_loop(2);
    world
}

/// The node with the volume of one member is gone.
fn without_node() -> SharedWorld {
    let world = controlled();
    let mut locked = world.lock();
    let cluster = locked.cluster("db");
    cluster.as_galera().kill(&[2]);
    cluster.member(2).pod = PodState::Pending("0/2 nodes are available");
    cluster.member(2).claim_node = Some("n3");
    locked.nodes.remove("n3");
    drop(locked);
    world
}

/// Three servers that replicate, with volumes larger than the template says.
pub fn replicating() -> SharedWorld {
    let mut cluster = SimCluster::replication("shop", "db", 3).with_controller(false);
    for ordinal in 0..3 {
        cluster.volumes.sizes.insert(ordinal, (2, 2));
    }
    World::with_clusters([cluster])
}

/// A client has written to the replica db-2.
pub fn diverged() -> SharedWorld {
    let world = replicating();
    world.lock().cluster("db").as_replication().write(2, 1);
    world
}

/// Three servers whose primary is not the pod that is replaced last.
pub fn led_by_another() -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3)
        .with_primary(1)
        .with_controller(false)])
}

/// The server of the primary does not respond.
fn hangs() -> SharedWorld {
    let world = led_by_another();
    world.lock().cluster("db").member(1).sql = SqlBehavior::Unresponsive;
    world
}

/// A scale-in has left two volumes: before the second deletion the journal is there already.
fn scaled_in() -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 5).with_controller(false);
    cluster.scale(3);
    World::with_clusters([cluster])
}

fn operated() -> SharedWorld {
    World::with_clusters([SimCluster::galera("shop", "db", 3)
        .with_controller(false)
        .with_active_operator()])
}

fn seeding() -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3)
        .with_controller(false)
        .with_seeding_operator()])
}

fn managed() -> SharedWorld {
    World::with_clusters([SimCluster::galera("shop", "db", 3).with_passive_operator()])
}

fn replication() -> SharedWorld {
    World::with_clusters([SimCluster::replication("shop", "db", 3)])
}

fn with_secret() -> SharedWorld {
    let world = galera();
    let secret = json!({ "metadata": { "name": "db-root", "namespace": "shop" }, "data": { "password": "c2VjcmV0" } });
    world.lock().secrets = vec![secret];
    world
}

fn fleet() -> SharedWorld {
    World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("shop", "users", 3).with_passive_operator(),
    ])
}

/// A server that answers the statement below.
fn answering() -> SharedWorld {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 3)]);
    world
        .lock()
        .set_reply("SELECT 1", SqlReply::rows(&["1"], &[&[Some("1")]]));
    world
}

/// Nothing runs, and no position is saved.
fn killed() -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 3);
    cluster.as_galera().kill(&[0, 1, 2]);
    cluster.replicas = 0;
    (0..3).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
    World::with_clusters([cluster])
}

const STOP: &[&str] = &["stop", "db", "--yes"];
const UPGRADE: &[&str] = &["upgrade", "db", "--image", "mariadb:11.8.9", "--yes"];
/// Stands for a file that each run has for itself.
const FILE: &str = "FILE";
const SNAPSHOT: &[&str] = &["backup", "create", "db", "--to", "volumesnapshot/a"];
const BACKUP: &[&str] = &["backup", "create", "db", "--to", FILE];
const SCHEDULE: &[&str] = &[
    "backup",
    "schedule",
    "db",
    "--cron=@daily",
    "--to=pvc/nightly",
    "--size=1Gi",
    "--keep=7",
    "--yes",
];
const SUSPEND: &[&str] = &["suspend", "db", "--yes"];

/// Every command that sends requests to the API server.
const COMMANDS: &[Command] = &[
    Command::new("status NAME", &["status", "db"], galera),
    Command::new(
        "status NAME (a member of Galera crashes)",
        &["status", "db"],
        crashes,
    ),
    Command::new(
        "status NAME (of mariadb-operator)",
        &["status", "db"],
        managed,
    ),
    Command::new("status (all of a namespace)", &["status"], fleet),
    Command::new("status -A", &["status", "-A"], fleet),
    Command::new("doctor NAME", &["doctor", "db"], doctor::with_operator),
    Command::new("doctor -A", &["doctor", "-A"], doctor::fleet),
    // The second check of `wait` comes after eight seconds: by then everything is watched.
    Command::new("wait NAME", &["wait", "db", "--for=healthy"], managed),
    Command::new("can-stop POD", &["can-stop", "db-0"], replication),
    Command::new(
        "can-stop --node NODE",
        &["can-stop", "--node", "n1"],
        managed,
    ),
    Command::new(
        "can-stop --zone ZONE",
        &["can-stop", "--zone", "zone-n1"],
        managed,
    ),
    Command::new(
        "status NAME --password-from …",
        &["status", "db", "--password-from", "secret/db-root:password"],
        with_secret,
    ),
    Command::new(
        "status NAME --no-exec",
        &["status", "db", "--no-exec"],
        galera,
    ),
    Command::new("logs NAME", &["logs", "db"], galera),
    Command::new("logs NAME --slow", &["logs", "db", "--slow"], galera),
    Command::new(
        "logs NAME --operator",
        &["logs", "db", "--operator"],
        managed,
    ),
    Command::new(
        "logs NAME --timeline",
        &["logs", "db", "--timeline"],
        galera,
    ),
    Command::new("report NAME", &["report", "db", "--to", FILE], galera),
    Command::new("sql NAME", &["sql", "db", "-e", "SELECT 1"], answering),
    Command::new(
        "sql (the only cluster)",
        &["sql", "-e", "SELECT 1"],
        answering,
    ),
    Command::new(
        "galera grastate NAME",
        &["galera", "grastate", "db"],
        galera,
    ),
    Command::new(
        "galera grastate NAME --recover-positions (everything down)",
        &["galera", "grastate", "db", "--recover-positions", "--yes"],
        killed,
    ),
    Command::new(
        "stop NAME --dry-run=server",
        &["stop", "db", "--dry-run=server"],
        controlled,
    ),
    Command::new("stop NAME", STOP, controlled),
    Command::new("start NAME", &["start", "db", "--yes"], controlled).after(STOP),
    Command::new("stop NAME (of mariadb-operator)", STOP, operated),
    Command::new(
        "start NAME (of mariadb-operator)",
        &["start", "db", "--yes"],
        operated,
    )
    .after(STOP),
    Command::new("suspend NAME", SUSPEND, operated),
    Command::new("unsuspend NAME", &["unsuspend", "db", "--yes"], operated).after(SUSPEND),
    Command::new(
        "galera recover NAME (everything down)",
        &["galera", "recover", "db", "--yes"],
        crashed,
    ),
    Command::new(
        "galera bootstrap POD (everything down)",
        &["galera", "bootstrap", "db-1", "--yes"],
        crashed,
    ),
    Command::new(
        "scale NAME --replicas N",
        &["scale", "db", "--replicas", "2", "--yes"],
        controlled,
    ),
    Command::new(
        "scale NAME --replicas N (a new replica)",
        &["scale", "db", "--replicas", "4", "--yes"],
        replicating,
    ),
    Command::new(
        "scale NAME --replicas N --prune-pvcs (a volume is left)",
        &["scale", "db", "--replicas", "3", "--prune-pvcs", "--yes"],
        with_volume_left,
    ),
    Command::new(
        "scale NAME --replicas N (of mariadb-operator)",
        &["scale", "db", "--replicas", "4", "--yes"],
        seeding,
    ),
    Command::new("rebuild POD", &["rebuild", "db-2", "--yes"], controlled),
    Command::new(
        "rebuild POD (a replica)",
        &["rebuild", "db-2", "--yes"],
        led_by_another,
    ),
    Command::new(
        "rebuild POD --new-volume (its node is lost)",
        &["rebuild", "db-2", "--new-volume", "--yes"],
        without_node,
    ),
    Command::new("upgrade NAME --image IMAGE", UPGRADE, controlled),
    Command::new(
        "upgrade NAME --image IMAGE (the primary moves first)",
        UPGRADE,
        led_by_another,
    ),
    Command::new(
        "upgrade NAME --image IMAGE (of mariadb-operator)",
        UPGRADE,
        operated,
    ),
    Command::new("restart NAME", &["restart", "db", "--yes"], controlled),
    Command::new(
        "restart NAME (replication of mariadb-operator)",
        &["restart", "db", "--yes"],
        seeding,
    ),
    Command::new(
        "switchover NAME (of mariadb-operator)",
        &["switchover", "db", "--yes"],
        seeding,
    ),
    Command::new(
        "switchover NAME",
        &["switchover", "db", "--yes"],
        led_by_another,
    ),
    Command::new(
        "failover NAME (the primary hangs)",
        &["failover", "db", "--yes", "--timeout", "2m"],
        hangs,
    ),
    Command::new("backup create NAME", BACKUP, replicating),
    Command::new(
        "backup create NAME (on a PVC)",
        &["backup", "create", "db", "--to", "pvc/backups/a"],
        replicating,
    ),
    Command::new(
        "backup create NAME --method snapshot",
        SNAPSHOT,
        replicating,
    ),
    Command::new(
        "backup create NAME --method snapshot (that fails)",
        SNAPSHOT,
        failing_storage,
    ),
    Command::new(
        "backup list volumesnapshot/",
        &["backup", "list", "volumesnapshot/"],
        replicating,
    ),
    Command::new("backup logs FILE", &["backup", "logs", FILE], replicating).after(BACKUP),
    Command::new(
        "backup schedule NAME",
        SCHEDULE,
        backup_schedule::replicating,
    ),
    Command::new(
        "backup schedule NAME (a change)",
        SCHEDULE,
        backup_schedule::replicating,
    )
    .after(SCHEDULE),
    Command::new(
        "backup schedule NAME --remove",
        &["backup", "schedule", "db", "--remove", "--yes"],
        backup_schedule::replicating,
    )
    .after(SCHEDULE),
    Command::new("backup show NAME", &["backup", "show", "db"], replicating),
    Command::new(
        "backup list pvc/NAME",
        &["backup", "list", "pvc/backups"],
        replicating,
    ),
    Command::new(
        "backup prune pvc/NAME",
        &["backup", "prune", "pvc/backups", "--keep=1", "--yes"],
        replicating,
    ),
    Command::new(
        "backup verify FILE --level start",
        &["backup", "verify", FILE, "--level", "start"],
        replicating,
    )
    .after(BACKUP),
    Command::new(
        "backup errant POD",
        &["backup", "errant", "db-2", "--to", FILE],
        diverged,
    ),
    Command::new(
        "restore NAME --method physical",
        &[
            "restore",
            "db",
            "--method",
            "physical",
            "--from",
            "volumesnapshot/a",
            "--yes",
        ],
        replicating,
    )
    .after(SNAPSHOT),
    Command::new(
        "restore NAME",
        &["restore", "db", "--from", FILE, "--yes"],
        replicating,
    )
    .after(BACKUP),
    Command::new(
        "top NAME",
        &["top", "db"],
        crate::inspection::sessions::blocked,
    ),
    Command::new(
        "kill NAME --blockers",
        &["kill", "db", "--blockers", "--yes"],
        crate::inspection::sessions::blocked,
    ),
    Command::new(
        "password check NAME",
        &["password", "check", "db"],
        crate::inspection::password_check::with_root_secret,
    ),
    Command::new("verify-data NAME", &["verify-data", "db"], replicating),
    Command::new("pvc list (all of a namespace)", &["pvc", "list"], fleet),
    Command::new("pvc list -A", &["pvc", "list", "-A"], fleet),
    Command::new("pvc list NAME", &["pvc", "list", "db"], scaled_in),
    Command::new(
        "pvc list NAME --inspect",
        &["pvc", "list", "db", "--inspect", "--yes"],
        scaled_in,
    ),
    Command::new(
        "pvc prune NAME",
        &["pvc", "prune", "db", "--yes"],
        scaled_in,
    ),
    Command::new(
        "pvc expand NAME --size SIZE",
        &["pvc", "expand", "db", "--size", "2Gi", "--yes"],
        controlled,
    ),
    Command::new("pvc usage NAME", &["pvc", "usage", "db"], replicating),
    Command::new(
        "binlog purge NAME",
        &["binlog", "purge", "db", "--keep", "3d", "--yes"],
        replicating,
    ),
    Command::new(
        "binlog purge NAME (a server is crash-looping)",
        &["binlog", "purge", "db", "--free", "80Mi", "--yes"],
        crate::backups::binlog_purge::crash_looping_on_full_volume,
    ),
    Command::new("operation list", &["operation", "list"], controlled).after(STOP),
    Command::new(
        "operation show NAME",
        &["operation", "show", "db"],
        controlled,
    )
    .after(STOP),
    Command::new("version", &["version"], fleet),
    Command::new(
        "completion of names of clusters",
        &["__complete", "status", ""],
        fleet,
    ),
    Command::new(
        "completion of names of pods",
        &["__complete", "can-stop", ""],
        fleet,
    ),
    Command::new(
        "completion of names of nodes",
        &["__complete", "can-stop", "--node", ""],
        fleet,
    ),
    Command::new(
        "completion of names of namespaces",
        &["__complete", "-n", ""],
        fleet,
    ),
];

/// Concurrent runs of one command: some wait eight seconds for a second check.
const AT_ONCE: usize = 16;

/// All runs share one thread with their servers, so a response can take seconds.
const PATIENT: &[&str] = &["--pod-timeout=1m", "--request-timeout=1m"];

const RBAC: &str = "rbac.authorization.k8s.io";

/// Commands that show what they can, whatever permission is missing.
const NEEDS_NOTHING: [&str; 2] = ["version", "completion"];

/// More than a reader should have, for the little that it gives: every Secret (a user who names one
/// grants that one).
const NOT_GRANTED: [&str; 1] = ["secrets"];

/// The permissions on objects of mariadb-operator that the simulated cluster does not run. The
/// trial `backup_schedule::by_the_operator` checks those on backups.
fn unmeasured_operator_permissions() -> BTreeSet<Permission> {
    let resources: [(&str, &[&str]); 3] = [
        ("backups", &["get", "create", "patch", "delete"]),
        ("physicalbackups", &["get", "create", "patch", "delete"]),
        ("restores", &["get", "list", "create", "delete"]),
    ];
    let on_resource = |(resource, verbs): (&'static str, &'static [&'static str])| {
        verbs.iter().map(move |&verb| Permission {
            group: "k8s.mariadb.com".to_owned(),
            resource: resource.to_owned(),
            verb,
            is_namespaced: true,
        })
    };
    resources.into_iter().flat_map(on_resource).collect()
}

/// Runs a command with `denied` refused; returns its exit code and the permissions that its
/// requests need.
async fn permissions_of(
    command: &Command,
    denied: Option<&Permission>,
) -> (u8, BTreeSet<Permission>) {
    let asked = Arc::new(Mutex::new(BTreeSet::new()));
    let world = (command.world)();
    let denied = denied.cloned();
    let log = Arc::clone(&asked);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup").display().to_string();
    let own = |args: &[&'static str]| -> Vec<String> {
        args.iter()
            .map(|arg| {
                if *arg == FILE {
                    file.clone()
                } else {
                    (*arg).to_owned()
                }
            })
            .collect()
    };
    if !command.first.is_empty() {
        let first = own(&[command.first, PATIENT].concat());
        let first: Vec<&str> = first.iter().map(String::as_str).collect();
        assert_eq!(
            run_quickly(&world.serve().await, &first).await.exit_code,
            0,
            "{first:?}"
        );
        if command.first[0] == "backup" {
            // The record of this backup: a later command cannot rely on it.
            drop(std::mem::take(&mut world.lock().config_maps));
        }
    }
    let server = FakeApiServer::start(move |request| {
        let Some(permission) = Permission::required_for(request) else {
            return world.respond(request);
        };
        log.lock().unwrap().insert(permission.clone());
        if Some(&permission) == denied.as_ref() {
            return FakeResponse::error(
                403,
                format!("User \"someone\" cannot {}", permission.name()),
            );
        }
        world.respond(request)
    })
    .await;
    let patient = [command.args, PATIENT].concat();
    let args = own(if command.args[0] == "__complete" {
        command.args
    } else {
        &patient
    });
    let args: &[&str] = &args.iter().map(String::as_str).collect::<Vec<_>>();
    let exit = if command.is_operation() {
        run_quickly(&server, args).await.exit_code
    } else {
        start_plugin(&server, args, false)
            .wait_for_exit()
            .await
            .exit_code
    };
    drop(server);
    let asked = asked.lock().unwrap().clone();
    (exit, asked)
}

/// The permissions of a command: whether it ends differently without each of them.
///
/// An operation takes seconds for each permission. Its requests are recorded each time; which
/// permissions it requires is taken from `page`, if its row has all of them, unless `EXHAUSTIVE=1`.
async fn table(command: &Command, page: &str, at_once: usize) -> BTreeMap<Permission, bool> {
    let (whole, asked) = permissions_of(command, None).await;
    let row = page
        .lines()
        .find_map(|line| line.strip_prefix(&format!("| `{}` |", command.name)));
    let names =
        |text: &str, permission: &Permission| text.contains(&format!("`{}`", place(permission)));
    let known = row.filter(|row| {
        command.is_operation()
            && !is_exhaustive()
            && asked.iter().all(|permission| names(row, permission))
    });
    if let Some(row) = known {
        let needed = row.split(" | ").next().unwrap_or_default();
        return asked
            .into_iter()
            .map(|permission| (permission.clone(), names(needed, &permission)))
            .collect();
    }
    let without = stream::iter(asked).map(async |permission| {
        let (without, _) = permissions_of(command, Some(&permission)).await;
        (permission, without != whole)
    });
    without.buffered(at_once).collect().await
}
