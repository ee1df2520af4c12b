//! What users read has standard terms: screens, messages and help in the snapshots, pages, and
//! descriptions in schemas.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::program::run_plugin;
use crate::support::world::{SimCluster, World};

/// Words of ours that say in a dialect what has a name, and what to write instead.
const GLOSSARY: [(&str, &str); 20] = [
    ("full copy", "SST"),
    ("full copies", "SSTs"),
    ("fresh copy", "SST"),
    ("founder", "bootstrap node"),
    ("founds a cluster", "bootstraps a cluster"),
    ("found the cluster", "bootstrap the cluster"),
    ("crashes again and again", "is crash-looping"),
    ("does not answer", "does not respond"),
    ("no answer within", "no response within"),
    ("goes on", "continues"),
    ("hand over", "switchover"),
    ("no way back", "irreversible"),
    ("for want of", "because … is missing"),
    ("missing right", "missing permission"),
    ("right is missing", "permission is missing"),
    ("two looks", "two checks"),
    ("whoever", "the pod, the member, the user"),
    ("somebody", "another client, the user"),
    ("nobody", "no client, no member"),
    ("say goodbye", "shut down gracefully"),
];

fn files(folder: &Path, extensions: &[&str], found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let is = |extension: &str| path.extension().is_some_and(|own| own == extension);
        if path.is_dir() {
            files(&path, extensions, found);
        } else if extensions.iter().copied().any(is) {
            found.push(path);
        }
    }
}

/// Whether `line` has these words, and not only as a part of a longer one.
fn says(line: &str, words: &str) -> bool {
    let is_letter = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
    line.match_indices(words).any(|(at, _)| {
        !is_letter(line[..at].chars().next_back())
            && !is_letter(line[at + words.len()..].chars().next())
    })
}

/// One complaint for each word of the glossary in a line.
fn dialect(file: &Path, line: &str) -> Vec<String> {
    let lower = line.to_lowercase();
    let found = GLOSSARY
        .iter()
        .filter(|(words, _)| lower.contains(words) && says(&lower, words));
    found
        .map(|(words, instead)| {
            format!("{}: {words:?} (write {instead:?}): {line}", file.display())
        })
        .collect()
}

#[test]
fn what_users_read_has_standard_terms() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut all = vec![root.join("README.md"), root.join("CONTRIBUTING.md")];
    for folder in [
        "docs",
        "tests/backups/snapshots",
        "tests/inspection/snapshots",
        "tests/interface/snapshots",
        "tests/operations/snapshots",
        "tests/pvc/snapshots",
        "src",
    ] {
        files(&root.join(folder), &["snap", "md", "json"], &mut all);
    }
    let mut wrong = Vec::new();
    for file in &all {
        let text = fs::read_to_string(file).unwrap();
        // The name and the source line of a snapshot are not shown to users.
        let body = if file.extension().is_some_and(|own| own == "snap") {
            text.splitn(3, "---").last()
        } else {
            Some(text.as_str())
        };
        wrong.extend(
            body.unwrap_or_default()
                .lines()
                .flat_map(|line| dialect(file, line)),
        );
    }
    assert!(all.len() > 100, "the snapshots were not found");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Also the messages that no snapshot shows, and comments.
#[test]
fn the_source_has_standard_terms() {
    let mut all = Vec::new();
    files(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("src"),
        &["rs", "sh"],
        &mut all,
    );
    assert!(all.len() > 100, "the source was not found");
    // Names in stored journals cannot change.
    let is_stored = |line: &str| line.contains("serde(") || line.contains("= \"hand over to");
    let mut wrong = Vec::new();
    for file in &all {
        let text = fs::read_to_string(file).unwrap();
        wrong.extend(
            text.lines()
                .filter(|line| !is_stored(line))
                .flat_map(|line| dialect(file, line)),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn words_are_whole() {
    assert!(says("nobody comes", "nobody") && says("(nobody)", "nobody"));
    assert!(!says("outcome: nobodytoask", "nobody"));
}

/// The arguments in `docs/k9s.yaml` are ones that the program understands.
#[tokio::test]
async fn the_plugin_for_k9s_shows_a_cluster() {
    let server = World::with_clusters([SimCluster::galera("shop", "db", 3)])
        .serve()
        .await;
    let text =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/k9s.yaml")).unwrap();
    let plugin: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
    let args = plugin["plugins"]["mariadb"]["args"].as_array().unwrap();
    let filled = args.iter().map(|arg| {
        arg.as_str()
            .unwrap()
            .replace("$NAMESPACE", "shop")
            .replace("$NAME", "db")
    });
    // The kubeconfig of the test has one context, and a watch would not end.
    let args: Vec<String> = filled
        .filter(|arg| !["mariadb", "--context", "$CONTEXT", "--watch"].contains(&arg.as_str()))
        .collect();
    let shown = run_plugin(
        &server,
        &args.iter().map(String::as_str).collect::<Vec<_>>(),
    )
    .await;
    assert!(
        shown.exit_code == 0 && shown.stdout.contains("shop/db"),
        "{}",
        shown.snapshot_text(&server)
    );
}
