use serde_json::{Value, json};

use model::fact::Fact;
use model::passwords::account::{ServerAccount, stored_methods};
use model::passwords::{Credential, CredentialRole, SecretText, ValueOrigin};

use super::secrets::{refers_to, source_of_secret};
use super::statements::WantedLogin;

/// The statements for the user `u`, with the hash of `password` as NEW, and a `!` before those that
/// must not be logged.
fn statements(
    role: CredentialRole,
    password: &str,
    rows: &[(&str, Value)],
    adapt: fn(&mut WantedLogin<'_>),
) -> Vec<String> {
    let password = SecretText::new(password);
    let hash = password.native_hash();
    let credential = Credential {
        role,
        user: Fact::Known("u".to_owned()),
        origin: ValueOrigin::Literal,
        password: Fact::Known(password),
        hash: Fact::Known(hash.clone()),
        is_origin_missing: false,
        uses: Vec::new(),
    };
    let mut wanted = WantedLogin {
        user: "u",
        credentials: vec![&credential],
        new_password: None,
        keeps_old: false,
        used_method: None,
        is_reset: true,
        database: Some("my_shop"),
        root_host: "%",
        user_host: "%",
        needs_clear_text: false,
    };
    adapt(&mut wanted);
    let accounts = Vec::from_iter(rows.iter().map(|(host, row)| {
        (
            ServerAccount::parse("u", host, row, 0, 0).unwrap(),
            stored_methods(row),
        )
    }));
    let shorten = |sql: &str| {
        sql.replace(hash.reveal(), "NEW")
            .replace("`mysql_native_password` USING ", "")
    };
    wanted
        .statements(&accounts)
        .iter()
        .map(|it| "!".repeat(it.has_clear_text.into()) + &shorten(it.sql.reveal()))
        .collect()
}

#[test]
fn other_ways_to_log_in_are_kept() {
    let rows = [
        ("localhost", json!({})),
        (
            "%",
            json!({"authentication_string": "*OLD", "auth_or": [{}, {"plugin": "unix_socket"}]}),
        ),
    ];
    assert_eq!(
        statements(CredentialRole::Root, "p", &rows, |_| {}),
        ["ALTER USER IF EXISTS 'u'@'%' IDENTIFIED VIA 'NEW' OR `unix_socket`"]
    );
    assert_eq!(
        statements(CredentialRole::Root, "p", &rows, |it| it.keeps_old = true),
        ["ALTER USER IF EXISTS 'u'@'%' IDENTIFIED VIA 'NEW' OR '*OLD' OR `unix_socket`"]
    );
}

#[test]
fn the_old_password_that_clients_have_comes_second() {
    let row = |first: &str, second: &str, third: Option<&str>| {
        let method =
            |hash| json!({"plugin": "mysql_native_password", "authentication_string": hash});
        let methods = [first, second].into_iter().chain(third).map(method);
        [("%", json!({"auth_or": Vec::from_iter(methods)}))]
    };
    let new = SecretText::new("p").native_hash();
    let moved = row(new.reveal(), "*USED", Some("*UNUSED"));
    for rows in [row("*UNUSED", "*USED", None), moved] {
        assert_eq!(
            statements(CredentialRole::Application, "p", &rows, |wanted| {
                (wanted.keeps_old, wanted.used_method) = (true, Some(1));
            }),
            ["ALTER USER IF EXISTS 'u'@'%' IDENTIFIED VIA 'NEW' OR '*USED' OR '*UNUSED'"]
        );
    }
}

#[test]
fn no_password_becomes_empty_and_a_rotation_spares_accounts_with_another_one() {
    let rows = [("%", json!({"authentication_string": "*OTHER"}))];
    assert!(statements(CredentialRole::Root, "", &rows, |_| {}).is_empty());
    assert!(statements(CredentialRole::Root, "p", &rows, |it| it.is_reset = false).is_empty());
}

#[test]
fn clear_text_is_quoted_and_never_logged() {
    let rows = [(
        "%",
        json!({"plugin": "ed25519", "authentication_string": "old"}),
    )];
    assert_eq!(
        statements(CredentialRole::Application, r"a'\", &rows, |_| {}),
        [r"!ALTER USER IF EXISTS 'u'@'%' IDENTIFIED VIA `ed25519` USING PASSWORD('a''\\')"]
    );
}

#[test]
fn a_missing_application_account_gets_only_its_database() {
    assert_eq!(
        statements(CredentialRole::Application, "p", &[], |_| {}),
        [
            "CREATE USER IF NOT EXISTS 'u'@'%' IDENTIFIED VIA 'NEW'",
            "CREATE DATABASE IF NOT EXISTS `my_shop`",
            r"GRANT ALL ON `my\_shop`.* TO 'u'@'%'",
        ]
    );
}

#[test]
fn a_secret_is_written_only_if_nothing_sets_it_back() {
    let owned_by = |kind| json!({"ownerReferences": [{"kind": kind, "name": "db"}]});
    let of_helm = json!({"annotations": {"meta.helm.sh/release-name": "db"}});
    for (metadata, is_of_bitnami, has_source) in [
        (json!({}), false, false),
        (owned_by("MariaDB"), false, false),
        (of_helm.clone(), true, false),
        (of_helm, false, true),
        (owned_by("ExternalSecret"), true, true),
        (
            json!({"labels": {"argocd.argoproj.io/instance": "db"}}),
            true,
            true,
        ),
    ] {
        assert_eq!(
            source_of_secret(&json!({"metadata": metadata}), is_of_bitnami).is_some(),
            has_source,
            "{metadata}"
        );
    }
}

#[test]
fn a_workload_that_reads_another_key_needs_no_restart() {
    let key = "secret/db:root".parse().unwrap();
    for (part, is_reader) in [
        (
            json!({"valueFrom": {"secretKeyRef": {"name": "db", "key": "root"}}}),
            true,
        ),
        (
            json!({"valueFrom": {"secretKeyRef": {"name": "db", "key": "shop"}}}),
            false,
        ),
        (json!({"secretRef": {"name": "db"}}), true),
        (
            json!({"secret": {"secretName": "db", "items": [{"key": "shop"}]}}),
            false,
        ),
    ] {
        assert_eq!(refers_to(&json!([part]), &key), is_reader, "{part}");
    }
}

#[test]
fn with_validation_only_a_new_password_is_sent_as_text() {
    let present = SecretText::new("p").native_hash();
    let rows = [("%", json!({"authentication_string": present.reveal()}))];
    let change = |password| {
        statements(CredentialRole::Application, password, &rows, |it| {
            it.needs_clear_text = true;
            it.keeps_old = true;
        })
        .remove(0)
    };
    assert!(change("q").contains(
        "validation = 0; ALTER USER IF EXISTS 'u'@'%' IDENTIFIED VIA PASSWORD('q') OR '*"
    ));
    assert!(change("p").contains("VIA 'NEW'; SET GLOBAL strict_password_validation = 1"));
}

#[test]
fn an_old_sha2_password_ends() {
    let rows = [(
        "%",
        json!({"plugin": "caching_sha2_password", "authentication_string": "old"}),
    )];
    assert!(
        statements(CredentialRole::Application, "p", &rows, |_| {})[0]
            .ends_with("VIA `caching_sha2_password` USING PASSWORD('p')")
    );
}
