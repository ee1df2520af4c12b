//! Messages of stop, start and the `operation` commands.

use super::*;

#[tokio::test]
async fn messages_of_stop_and_start() {
    let mut deleting = cluster(true);
    deleting.controller.deletes_claims = true;
    let world = World::with_clusters([deleting]);
    let server = serve(&world, &Fates::default()).await;
    insta::assert_snapshot!(
        "dry_run",
        played(&server, &["stop", "db", "--dry-run=server"], 0)
            .await
            .snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "no_terminal",
        played(&server, &["stop", "db"], 5)
            .await
            .snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "nothing_to_resume",
        played(&server, RESUME, 0).await.snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "start_of_what_runs",
        played(&server, START, 0).await.snapshot_text(&server)
    );
    let run = played(&server, STOP, 0).await;
    insta::assert_snapshot!("stopped", run.stdout);
    let files = played(&server, &["galera", "grastate", "db", "-y"], 0)
        .await
        .stdout;
    assert!(
        files.contains("→ kubectl mariadb start db\n") && !files.contains("galera recover"),
        "{files}"
    );
    insta::assert_snapshot!(
        "stopped_twice",
        played(&server, STOP, 0).await.snapshot_text(&server)
    );
    insta::assert_snapshot!(
        "show",
        played(&server, &["operation", "show", "db"], 0)
            .await
            .stdout
    );
    insta::assert_snapshot!(
        "list",
        played(&server, &["operation", "list"], 0).await.stdout
    );
}
