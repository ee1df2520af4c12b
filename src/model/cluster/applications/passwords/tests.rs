use serde_json::json;

use super::*;
use crate::passwords::PasswordHash;
use crate::passwords::SecretText;
use crate::passwords::ValueOrigin;
use crate::passwords::account::AuthMethod;
use crate::passwords::account::ServerAccount;
use crate::testing::single_server_snapshot;

fn text(name: &str, text: &str) -> NamedText {
    NamedText {
        name: name.to_owned(),
        origin: ValueOrigin::Literal,
        text: SecretText::new(text),
    }
}

fn hash(password: &str) -> PasswordHash {
    SecretText::new(password).native_hash()
}

#[test]
fn copies_are_found_in_variables_urls_and_files() {
    for (name, value, is_copy) in [
        ("APP_DBPASS", "s@p", true),
        ("STORE", "mysql://shop:s%40p@db/shop", true),
        ("DSN", "shop:s@p@tcp(db:3306)/shop", true),
        ("config.php", "<?php\n'dbpassword' => 's@p',", true),
        ("app.yaml", "db:\n  password: s@p", true),
        (".env", "A=1\nDB_PASSWORD=s@p", true),
        ("DB_NAME", "s@p", false),
    ] {
        assert_eq!(
            text(name, value).password_hashes().contains(&hash("s@p")),
            is_copy,
            "{name}"
        );
    }
}

#[test]
fn only_the_password_of_this_login_is_replaced() {
    let snapshot = single_server_snapshot();
    let replace = |url, old| text("url", url).with_password(&snapshot, "app", (old, "new"));
    let expected = Some(SecretText::new("mysql://app:new@db-0/app"));
    assert_eq!(replace("mysql://app:app@db-0/app", "app"), expected);
    assert_eq!(replace("mysql://app:a%2Fb@db-0/app", "a/b"), expected);
    assert_eq!(replace("mysql://other:app@db-0/app", "app"), None);
    assert_eq!(replace("mysql://app:app@db.example.org/app", "app"), None);
}

#[test]
fn a_client_needs_the_old_password_until_it_is_known_to_have_the_new_one() {
    use OldPasswordUse::{Copy, NotRestarted, Unknown};
    let mut account =
        ServerAccount::parse("app", "%", &json!({"password_last_changed": 100}), 0, 0).unwrap();
    account.methods = ["new", "old"]
        .map(|it| AuthMethod::Native(hash(it)))
        .to_vec();
    for (declared, running, started, is_connected, expected) in [
        ("new", "new", 50, true, None),
        ("new", "old", 50, false, Some(NotRestarted)),
        ("new", "", 50, false, Some(NotRestarted)),
        ("new", "", 150, true, None),
        ("old", "old", 150, false, Some(Copy(ValueOrigin::Literal))),
        ("wrong", "wrong", 50, false, None),
        ("wrong", "wrong", 50, true, Some(Unknown)),
    ] {
        let holder = PasswordHolder {
            client: Err("web".to_owned()),
            is_connected,
            keeps_own_copy: false,
            declared: vec![(ValueOrigin::Literal, hash(declared))],
            pods: vec![HolderPod {
                started_at: Timestamp::from_second(started).ok(),
                hashes: text("PASS", running).password_hashes(),
            }],
        };
        assert_eq!(
            holder.old_password_use(&[&account], &hash("new")),
            expected,
            "{declared} {running}"
        );
    }
}

#[test]
fn a_login_is_found_in_a_command() {
    for command in [
        json!(["mariadb-dump", "-h", "db-0", "-uapp", "-pold", "shop"]),
        json!([
            "sh",
            "-c",
            "MYSQL_PWD='old' mysql --host=db-0 \\\n --user app"
        ]),
        json!(["migrate", "--url=mysql://app:old@db-0/shop"]),
    ] {
        let texts = declared_texts(
            &json!({"containers": [{"command": command}]}),
            &mut ReferencedData::default(),
        );
        assert!(
            texts
                .iter()
                .any(|it| it.names_cluster(&single_server_snapshot())),
            "{command}"
        );
        assert!(texts.iter().any(|it| it.names_user("app")), "{command}");
        assert!(
            texts
                .iter()
                .any(|it| it.password_hashes().contains(&hash("old"))),
            "{command}"
        );
    }
}
