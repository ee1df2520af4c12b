//! The plugin definition for k9s.

use std::fs;
use std::path::Path;

use crate::support::program::run_plugin;
use crate::support::world::{SimCluster, World};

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
