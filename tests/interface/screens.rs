//! `docs/screens/*.svg`: what a terminal shows, drawn from what the program printed, so that the
//! documents show no screen that does not exist.

use std::path::Path;

use anstyle_svg::Term;
use jiff::Timestamp;
use kubectl_mariadb::process::Process;

use crate::interface::permissions::led_by_another;
use crate::support::world::{PodState, SharedWorld, SimCluster, SqlBehavior, World};

/// A picture: a cluster in some trouble, a command, and the width of the terminal.
struct Picture {
    file: &'static str,
    columns: u16,
    args: &'static [&'static str],
    world: fn() -> SharedWorld,
}

const PICTURES: &[Picture] = &[
    Picture {
        file: "status",
        columns: 80,
        args: &["status", "db"],
        world: hung_member,
    },
    Picture {
        file: "fleet",
        columns: 80,
        args: &["status", "-A"],
        world: fleet,
    },
    Picture {
        file: "split-brain",
        columns: 80,
        args: &["status", "db"],
        world: split_brain,
    },
    Picture {
        file: "no-exec-permission",
        columns: 80,
        args: &["status", "db"],
        world: no_exec_permission,
    },
    Picture {
        file: "grastate",
        columns: 80,
        args: &["galera", "grastate", "db", "--recover-positions", "--yes"],
        world: killed,
    },
    Picture {
        file: "can-stop",
        columns: 80,
        args: &["can-stop", "--node", "n1"],
        world: node,
    },
];

fn hung_member() -> SharedWorld {
    let mut db = SimCluster::galera("shop", "db", 3);
    db.member(2).sql = SqlBehavior::Unresponsive;
    World::with_clusters([db])
}

fn fleet() -> SharedWorld {
    let mut orders = SimCluster::galera("shop", "orders", 3);
    orders.as_galera().kill(&[0, 1, 2]);
    for ordinal in 0..3 {
        orders.member(ordinal).pod = PodState::Waiting {
            reason: "CrashLoopBackOff",
            message: "back-off 5m0s restarting failed container",
        };
    }
    let mut users = SimCluster::replication("shop", "users", 3);
    users.member(1).used_percent = 93;
    World::with_clusters([SimCluster::galera("crm", "db", 3), orders, users])
}

/// Both sides of a network partition were bootstrapped.
fn split_brain() -> SharedWorld {
    let mut db = SimCluster::galera("shop", "db", 3);
    db.as_galera().partition_network(&[&[0, 1], &[2]]);
    db.as_galera().pc_bootstrap(2);
    World::with_clusters([db])
}

fn no_exec_permission() -> SharedWorld {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 3)]);
    world
        .lock()
        .denied_permissions
        .extend(["get pods/exec", "list events"]);
    world
}

/// All killed at one moment with db-1 further than the others; the set is scaled to 0.
fn killed() -> SharedWorld {
    let mut db = SimCluster::galera("shop", "db", 3);
    db.as_galera().kill(&[0, 1, 2]);
    db.as_galera().fall_behind(0, 6);
    db.as_galera().fall_behind(2, 1);
    db.replicas = 0;
    (0..3).for_each(|ordinal| db.member(ordinal).pod = PodState::Absent);
    World::with_clusters([db])
}

/// The first pod of each cluster is on n1: a member that others can do without, and a primary.
fn node() -> SharedWorld {
    World::with_clusters([
        SimCluster::galera("shop", "db", 3),
        SimCluster::replication("shop", "users", 2),
    ])
}

/// As a terminal of this width would get it. `colour`: the option for that.
async fn shown(picture: &Picture, colour: &str) -> String {
    let server = (picture.world)().serve().await;
    let now: Timestamp = "2026-01-02T04:00:00Z".parse().unwrap();
    let (mut process, captured) = Process::captured(
        picture
            .args
            .iter()
            .copied()
            .chain([colour, "--pod-timeout=2m"]),
        now,
    );
    process.env.insert(
        "KUBECONFIG".into(),
        server.kubeconfig().display().to_string(),
    );
    process.terminal.width = Some(picture.columns);
    tokio::task::spawn_blocking(move || kubectl_mariadb::run(process))
        .await
        .unwrap();
    // Progress messages come before the result.
    format!(
        "$ kubectl mariadb {}\n{}{}",
        picture.args.join(" "),
        captured.stderr(),
        captured.stdout()
    )
}

#[tokio::test]
async fn the_documents_show_real_screens() {
    for picture in PICTURES {
        let svg = Term::new().render_svg(&shown(picture, "--color=always").await);
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("docs/screens")
            .join(picture.file)
            .with_extension("svg");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, &svg).unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap_or_default();
        let update = "UPDATE_DOCS=1 cargo test --test hermetic screens";
        assert!(
            written == svg,
            "{} is not what the program prints; run: {update}",
            path.display()
        );
    }
}

/// Commands are not wrapped, so that they can be copied.
#[tokio::test]
#[ignore = "sweep"]
async fn screens_fit_the_terminal_and_say_the_same_without_colour() {
    let switchover = Picture {
        file: "switchover",
        columns: 80,
        args: &["switchover", "db", "--dry-run=server"],
        world: led_by_another,
    };
    let pictures = PICTURES.iter().filter(|picture| picture.file != "can-stop");
    for picture in pictures.chain([&switchover]) {
        for columns in [60, 80, 120] {
            let picture = Picture {
                columns,
                ..*picture
            };
            let (coloured, plain) = tokio::join!(
                shown(&picture, "--color=always"),
                shown(&picture, "--color=never")
            );
            assert_eq!(anstream::adapter::strip_str(&coloured).to_string(), plain);
            let wide = plain
                .lines()
                .find(|line| line.chars().count() > columns.into() && !line.contains("kubectl "));
            assert_eq!(wide, None, "{} at {columns} columns", picture.file);
        }
    }
}
