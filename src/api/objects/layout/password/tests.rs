use serde_json::{Value, json};

use super::*;

fn secrets_of(container: Value) -> Vec<String> {
    find_root_password_secrets(&serde_json::from_value(container).unwrap())
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn a_variable_names_its_secret_and_hides_env_from() {
    let reference = json!({"secretKeyRef": {"name": "root", "key": "password"}});
    let env_from = json!([{"secretRef": {"name": "all"}}]);

    let from_secret = json!([{"name": "MYSQL_ROOT_PASSWORD", "valueFrom": reference}]);
    assert_eq!(
        secrets_of(json!({"env": from_secret, "envFrom": env_from})),
        ["secret/root:password"]
    );

    let literal = json!([{"name": "MARIADB_ROOT_PASSWORD", "value": "x"}]);
    assert!(secrets_of(json!({"env": literal, "envFrom": env_from})).is_empty());
}

#[test]
fn env_from_names_the_keys_that_could_set_a_password_variable() {
    let env_from = json!([
        {"configMapRef": {"name": "settings"}},
        {"prefix": "MYSQL_", "secretRef": {"name": "all"}},
    ]);
    assert_eq!(
        secrets_of(json!({"envFrom": env_from})),
        ["secret/all:ROOT_PASSWORD"]
    );
}
