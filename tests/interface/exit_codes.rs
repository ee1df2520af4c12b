//! Causes that have the same exit code in every command.

use super::permissions::{controlled, replicating};
use crate::support::program::run_quickly;

#[tokio::test]
async fn a_forbidden_exec_is_named_and_exits_with_8() {
    let on_galera = ["galera recover db -y", "galera bootstrap db-0 -y"];
    let on_replication = [
        "restart db -y",
        "upgrade db --image mariadb:11.8.9 -y",
        "switchover db -y",
        "failover db -y",
        "repair db -y",
        "verify-data db",
        "restore db --from FILE -y",
        "backup logs FILE",
        "backup show db --from FILE",
        "backup verify FILE --level start",
        "backup list pvc/backups",
        "backup prune pvc/backups --keep 1 -y",
    ];

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("db.sql").display().to_string();
    let backup = run_quickly(
        &replicating().serve().await,
        &["backup", "create", "db", "--to", &file],
    )
    .await;
    assert_eq!(backup.exit_code, 0, "{}", backup.stderr);

    for (world, commands) in [
        (controlled(), &on_galera[..]),
        (replicating(), &on_replication[..]),
    ] {
        world.lock().denied_permissions.insert("get pods/exec");
        let server = world.serve().await;
        for command in commands {
            let args: Vec<&str> = command
                .split(' ')
                .map(|it| if it == "FILE" { file.as_str() } else { it })
                .collect();
            let run = run_quickly(&server, &args).await;
            assert!(
                run.exit_code == 8
                    && run.stderr.contains("pods/exec")
                    && !run.stderr.contains("do not rely"),
                "{command}: {}",
                run.snapshot_text(&server)
            );
        }
    }
}
