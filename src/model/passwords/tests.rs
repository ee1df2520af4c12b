use base64::Engine as _;
use serde_json::{Value, json};

use super::account::predict_login;
use super::discovery::{CredentialDefinitions, find_credentials};
use super::environment::{DataKind, DataObject, ReferencedData};
use super::*;
use crate::testing::single_server_snapshot;

/// The credentials of a server's container, as `role user origin password probes`.
fn found_in(mut container: Value) -> Vec<String> {
    container["name"] = "mariadb".into();
    container["volumeMounts"] = json!([{"name": "files", "mountPath": "/run/s/"}]);
    let volume = json!({"name": "files", "secret": {"secretName": "s", "items": [{"key": "line", "path": "pw"}]}});
    let definitions = CredentialDefinitions {
        pod_specs: [(
            "db".to_owned(),
            json!({"containers": [container], "volumes": [volume]}),
        )]
        .into(),
        ..CredentialDefinitions::default()
    };
    let encode = |text: &str| base64::engine::general_purpose::STANDARD.encode(text);
    let secret =
        json!({"data": {"line": encode("pw\n"), "USER": encode("app"), "PASSWORD": encode("a")}});
    let mut data = ReferencedData::default();
    data.objects.insert(
        DataObject {
            kind: DataKind::Secret,
            name: "s".to_owned(),
        },
        Fact::Known(secret),
    );

    let describe = |it: &Credential| {
        let password = it.password.as_result().map_or("?", SecretText::reveal);
        format!(
            "{} {} {} {password} {:?}",
            it.role.name(),
            it.user.as_result().unwrap(),
            it.origin,
            it.probes()
        )
    };
    find_credentials(
        single_server_snapshot().workloads(),
        &definitions,
        &mut data,
    )
    .iter()
    .map(describe)
    .collect()
}

fn from_secret(name: &str, key: &str) -> Value {
    json!({"name": name, "valueFrom": {"secretKeyRef": {"name": "s", "key": key}}})
}

fn literal(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value})
}

#[test]
fn passwords_are_read_as_the_image_sees_them() {
    let root = from_secret("MYSQL_ROOT_PASSWORD", "line");
    let other = from_secret("X", "PASSWORD");
    for (variables, expected) in [
        (json!([root]), "root root secret/s:line pw\n []"),
        (
            json!([root, literal("MARIADB_ROOT_PASSWORD_FILE", "/run/s/pw")]),
            "root root secret/s:line pw []",
        ),
        (
            json!([other, literal("MYSQL_ROOT_PASSWORD", "$(X)")]),
            "root root secret/s:PASSWORD a []",
        ),
        (
            json!([other, literal("MYSQL_ROOT_PASSWORD", "p$$$(X)$(Y)")]),
            "root root the pod template p$a$(Y) []",
        ),
        (
            json!([root, literal("MYSQL_RANDOM_ROOT_PASSWORD", "no")]),
            "root root the first start (random) ? []",
        ),
        (
            json!([literal("MYSQL_ROOT_PASSWORD_FILE", "/vault/pw")]),
            "root root the container ? []",
        ),
        (
            json!([other, literal("DATA_SOURCE_NAME", "mon:$(X)@(localhost)/")]),
            "exporter mon secret/s:PASSWORD a []",
        ),
    ] {
        assert_eq!(found_in(json!({"env": variables})), [expected]);
    }
    let imported = json!({"envFrom": [{"prefix": "MYSQL_", "secretRef": {"name": "s"}}]});
    assert_eq!(
        found_in(imported),
        ["application app secret/s:PASSWORD a []"]
    );
}

#[test]
fn a_probe_needs_a_password_unless_it_only_pings() {
    let with_probe = |script: &str| {
        let variables = [
            literal("MYSQL_ROOT_PASSWORD", "r"),
            from_secret("X", "PASSWORD"),
        ];
        found_in(
            json!({"env": variables, "livenessProbe": {"exec": {"command": ["sh", "-c", script]}}}),
        )
    };
    let unused = "root root the pod template r []";
    assert_eq!(
        with_probe("mysqladmin ping -p$MYSQL_ROOT_PASSWORD"),
        [unused]
    );
    assert_eq!(
        with_probe("mysqladmin status -p\"${MYSQL_ROOT_PASSWORD}\""),
        ["root root the pod template r [Liveness]"]
    );
    assert_eq!(
        with_probe("mariadb -u mon -p\"$X\" -e 'DO 0'"),
        [unused, "probe mon secret/s:PASSWORD a [Liveness]"]
    );
}

#[test]
fn the_accounts_tell_what_a_login_would_do() {
    let hash = "*5C1F0591DA79B5E0848B1F83F4963FC6E060B50D";
    let same = json!({"authentication_string": hash});
    let other = json!({"authentication_string": "*00"});
    let with = |field: &str, value: Value| json!({"authentication_string": hash, field: value});
    for (rows, expected) in [
        (vec![], Some(LoginOutcome::NoAccount)),
        (vec![same.clone(), json!({})], Some(LoginOutcome::Accepted)),
        (
            vec![same, other.clone()],
            Some(LoginOutcome::AcceptedForSomeHosts),
        ),
        (vec![other], Some(LoginOutcome::WrongPassword)),
        (
            vec![with("auth_or", json!([{"plugin": "unix_socket"}, {}]))],
            Some(LoginOutcome::Accepted),
        ),
        (
            vec![with("account_locked", true.into())],
            Some(LoginOutcome::Locked),
        ),
        (
            vec![with("password_last_changed", 0.into())],
            Some(LoginOutcome::Expired),
        ),
        (vec![with("plugin", "ed25519".into())], None),
    ] {
        let accounts = Vec::from_iter(
            rows.iter()
                .filter_map(|it| ServerAccount::parse("u", "%", it, 1, 0)),
        );
        let password = SecretText::new("Blue-Harbour-7").native_hash();
        assert_eq!(predict_login(&accounts, &password), expected, "{rows:?}");
    }
}
