//! `backup prune` in a local folder.

use std::fs;

use crate::interface::permissions::replicating;
use crate::support::program::run_plugin;

#[tokio::test]
async fn old_backups_are_deleted_with_their_logs_unless_the_newer_ones_are_damaged() {
    let server = replicating().serve().await;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    // Of backups with the same time, the last name counts as the newest.
    for name in ["1", "2", "3"] {
        let file = path(name);
        let made = run_plugin(
            &server,
            &["backup", "create", "db", "--to", file.to_str().unwrap()],
        )
        .await;
        assert_eq!(made.exit_code, 0, "{}", made.snapshot_text(&server));
    }
    fs::create_dir(path("1.binlogs")).unwrap();
    fs::write(path("1.binlogs/until"), "").unwrap();
    fs::write(path("other.sql"), "SELECT 1;").unwrap();
    let mut newest = fs::read(path("3")).unwrap();
    *newest.last_mut().unwrap() ^= 1;
    fs::write(path("3"), newest).unwrap();

    let prune = async |flag: &str, exit: u8| {
        let folder = folder.path().to_str().unwrap();
        let pruned = run_plugin(&server, &["backup", "prune", folder, "--keep", "1", flag]).await;
        assert_eq!(pruned.exit_code, exit, "{}", pruned.snapshot_text(&server));
        let names = fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    };
    assert_eq!(prune("--dry-run", 0).await.len(), 8);
    assert_eq!(
        prune("--no-headers", 5).await.len(),
        8,
        "there is no terminal to confirm at"
    );
    assert_eq!(
        prune("-y", 0).await,
        ["2", "2.json", "3", "3.json", "other.sql"]
    );
}
