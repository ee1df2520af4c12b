use serde_json::json;

use super::*;

#[test]
fn a_mariadb_deployment_is_recognised_by_its_template() {
    let deployment = |image: &str, folder: &str| {
        json!({
            "metadata": { "name": "mariadb", "namespace": "shop" },
            "spec": { "selector": { "matchLabels": { "app": "mariadb" } }, "strategy": { "type": "Recreate" }, "template": { "spec": {
                "containers": [{ "name": "db", "image": image, "volumeMounts": [{ "name": "data", "mountPath": folder }] }],
                "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "mariadb-pvc" } }],
            } } },
        })
    };
    let found =
        MariaDbDeployment::from_json(&deployment("mariadb:11.8", "/var/lib/mysql")).unwrap();
    assert_eq!(
        (found.name.as_str(), found.mounted_pvc_names.as_slice()),
        ("mariadb", &["mariadb-pvc".to_owned()][..])
    );
    assert_eq!(
        MariaDbDeployment::from_json(&deployment("wordpress:6", "/var/www/html")),
        None
    );
}
