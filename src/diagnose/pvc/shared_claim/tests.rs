use serde_json::json;

use super::reaches_server_files;

#[test]
fn only_a_folder_beside_that_of_the_server_is_harmless() {
    let spec = |folder: &str| {
        json!({
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "site"}}],
            "containers": [{"name": "c", "volumeMounts": [{"name": "v", "subPath": folder}]}],
        })
    };
    for (other, own, expected) in [
        ("html", "db", false),
        ("db2", "db", false),
        ("./db/", "db", true),
        ("db/shop", "db", true),
        ("", "db", true),
        ("html", "", true),
    ] {
        assert_eq!(
            reaches_server_files(&spec(other), &spec(own), "c", "site"),
            expected,
            "{other} and {own}"
        );
    }
    assert!(!reaches_server_files(&spec(""), &spec(""), "c", "another"));
}
