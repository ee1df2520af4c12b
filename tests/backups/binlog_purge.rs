//! `binlog purge` and `pvc usage`.

use crate::interface::permissions::{controlled, replicating};
use crate::support::program::{run_plugin, run_quickly};
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::{ExecBehavior, SharedWorld};

/// A Galera cluster with a member that does not start on its full volume.
pub fn crash_looping_on_full_volume() -> SharedWorld {
    let world = controlled();
    world.lock().cluster("db").as_galera().kill(&[2]);
    world.lock().cluster("db").crash_loop(2);
    world.lock().cluster("db").member(2).used_percent = 100;
    world
}

fn purged_counts(world: &SharedWorld) -> [usize; 3] {
    [0, 1, 2].map(|ordinal| world.lock().cluster("db").member(ordinal).purged_log_count)
}

#[tokio::test]
async fn logs_are_deleted_only_after_a_confirmation_and_valid_arguments() {
    let world = replicating();
    let server = world.serve().await;
    let purge = async |flags: &str, exit: u8| {
        let line = format!("binlog purge db {flags}");
        let ran = run_plugin(&server, &Vec::from_iter(line.split(' '))).await;
        assert_eq!(ran.exit_code, exit, "{line}: {}{}", ran.stdout, ran.stderr);
        purged_counts(&world)
    };

    assert_eq!(purge("-y", 2).await, [0; 3]);
    assert_eq!(purge("--keep 3 -y", 2).await, [0; 3]);
    assert_eq!(purge("--keep 3d --free 1Gi -y", 2).await, [0; 3]);
    assert_eq!(purge("--keep 3d --on db-7 -y", 2).await, [0; 3]);
    assert_eq!(purge("--keep 3d --dry-run", 0).await, [0; 3]);
    assert_eq!(purge("--keep 3d", 5).await, [0; 3]);
    assert_eq!(purge("--keep 3d --on db-1 -y", 0).await, [0, 2, 0]);
    assert_eq!(purge("--free 1Ti -y", 1).await, [3; 3]);
}

#[tokio::test]
async fn logs_are_kept_for_a_replica_that_does_not_respond_until_the_printed_command_ignores_it() {
    let world = replicating();
    world.lock().cluster("db").member(2).exec = ExecBehavior::ContainerMissing;
    let server = world.serve().await;

    let args = [
        "binlog", "purge", "db", "--keep", "3d", "--on", "db-0", "-y",
    ];
    let kept = run_plugin(&server, &args).await;
    assert_eq!(
        (kept.exit_code, purged_counts(&world)),
        (5, [0; 3]),
        "{}",
        kept.stdout
    );

    let mut commands = kept.stdout.lines().rev();
    let printed = commands.find_map(|line| Some(line.split_once(" → kubectl mariadb binlog")?.1));
    let line = format!("binlog{} -y", printed.unwrap());
    let purged = run_plugin(&server, &Vec::from_iter(line.split(' '))).await;
    assert_eq!(
        (purged.exit_code, purged_counts(&world)),
        (0, [2, 0, 0]),
        "{}",
        purged.stdout
    );
    assert!(purged.stderr.contains("rebuild db-2"), "{}", purged.stderr);
}

#[tokio::test]
async fn the_logs_of_a_crash_looping_member_are_deleted_in_a_helper_pod() {
    let world = crash_looping_on_full_volume();
    let server = world.serve().await;

    let ran = run_quickly(&server, &["binlog", "purge", "db", "--free", "80Mi", "-y"]).await;
    assert_eq!(ran.exit_code, 0, "{}{}", ran.stdout, ran.stderr);
    assert_eq!(purged_counts(&world), [0, 0, 2]);
}

#[tokio::test]
async fn the_usage_of_the_other_pods_is_shown_beside_one_that_cannot_be_read() {
    let server = crash_looping_on_full_volume().serve().await;
    let ran = run_plugin(&server, &["pvc", "usage", "db", "-o", "json"]).await;
    let document: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();

    assert_eq!(ran.exit_code, 4);
    assert_eq!(document["unread"][0]["pod"], "db-2");
    assert_eq!(document["volumes"][1]["contents"][1]["kind"], "binaryLogs");
}

#[tokio::test]
async fn an_unreadable_journal_keeps_the_logs() {
    for status in [500, 403] {
        let world = replicating();
        let served = world.clone();
        let server = FakeApiServer::start(move |request| {
            if request.path.contains("/configmaps") {
                return FakeResponse::error(status, "cannot list configmaps".to_owned());
            }
            served.respond(request)
        })
        .await;

        let ran = run_plugin(&server, &["binlog", "purge", "db", "--keep", "3d", "-y"]).await;
        let text = format!("{}{}", ran.stdout, ran.stderr);
        assert_eq!(
            (ran.exit_code, purged_counts(&world)),
            (5, [0; 3]),
            "{text}"
        );
        assert!(text.contains("journal"), "{text}");
    }
}
