//! `backup extract` of the plugin's own dumps, which needs no cluster.

use std::fs;
use std::path::Path;

use crate::support::program::{RunOutput, run_plugin};
use crate::support::world::World;

const FIXTURES: &str = "tests/fixtures";
const PLAIN: &str = "backups-dfa7c86/lost-accounts.sql";

/// Runs the command where no cluster exists.
async fn extract(backup: &Path, to: &Path, flags: &[&str]) -> RunOutput {
    let server = World::with_clusters([]).serve().await;
    let (backup, to) = (backup.to_str().unwrap(), to.to_str().unwrap());
    let args = ["backup", "extract", backup, "--to", to];
    run_plugin(&server, &[&args, flags].concat()).await
}

#[tokio::test]
async fn a_backup_of_each_release_becomes_a_backup_of_its_database() {
    let key = format!("{FIXTURES}/backups-63404d80/sample.key");
    for (backup, flags) in [
        ("e6c7f58/local/logical.sql", &[][..]),
        ("dfa7c86/shop.sql.zst", &[]),
        ("368ead8d/deployment.sql.zst", &[]),
        ("63404d80/encrypted.sql.zst.age", &["--decrypt-with", &key]),
        ("2c79fed5/plain.sql.gz", &[]),
        ("cc3a7e89/four.sql.zst", &[]),
        ("bfcc8ad6/shop.sql.zst", &[]),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (packed, plain) = (folder.path().join("a.gz"), folder.path().join("b.sql"));
        let backup = Path::new(FIXTURES).join(format!("backups-{backup}"));
        let run = extract(&backup, &packed, &[flags, &["-D", "shop"]].concat()).await;
        assert_eq!(run.exit_code, 0, "{backup:?}: {}", run.stderr);
        let is_announced = run.stderr.contains("will not be encrypted");
        assert_eq!(is_announced, !flags.is_empty(), "{}", run.stderr);

        // This reads the description, and compares the checksum.
        let again = extract(&packed, &plain, &[]).await;
        assert_eq!(again.exit_code, 0, "{}", again.stderr);
        let text = fs::read_to_string(plain).unwrap();
        assert!(text.contains("\nINSERT INTO "), "{backup:?}: {text}");
        assert!(!text.contains("`trial`;"), "{backup:?}: {text}");
    }
}

#[tokio::test]
async fn the_extract_of_an_incomplete_backup_is_incomplete() {
    let folder = tempfile::tempdir().unwrap();
    let backup = Path::new(FIXTURES).join(PLAIN);
    let run = extract(&backup, &folder.path().join("a.sql"), &[]).await;
    assert_eq!(run.exit_code, 3, "{}", run.stderr);
}

#[tokio::test]
async fn an_extract_cannot_be_named_like_an_encrypted_file() {
    let folder = tempfile::tempdir().unwrap();
    let backup = Path::new(FIXTURES).join(PLAIN);
    let run = extract(&backup, &folder.path().join("a.sql.age"), &[]).await;
    assert_eq!(run.exit_code, 2, "{}", run.stderr);
}

#[tokio::test]
async fn a_changed_or_cut_backup_gives_no_output() {
    let original = Path::new(FIXTURES).join(PLAIN);
    let text = fs::read_to_string(&original).unwrap();
    for damaged in [
        &text.replacen("INSERT", "insert", 1),
        &text[..text.len() / 2],
    ] {
        let folder = tempfile::tempdir().unwrap();
        let backup = folder.path().join("b.sql");
        fs::write(&backup, damaged).unwrap();
        let description = |file: &Path| file.with_extension("sql.json");
        fs::copy(description(&original), description(&backup)).unwrap();

        for to in [&folder.path().join("a.sql"), Path::new("-")] {
            let run = extract(&backup, to, &[]).await;
            assert_eq!((run.exit_code, &*run.stdout), (1, ""), "{}", run.stderr);
            assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        }
    }
}
