use serde_json::json;

use super::*;
use crate::containers::logs::LogKind;

fn redact(text: &str) -> String {
    TextRedactor::new(&KnownSecrets::default()).redact_text(text)
}

#[test]
fn a_slow_log_keeps_its_figures_and_the_form_of_its_statements() {
    let log = include_str!("../../../../tests/fixtures/logs/switchover/db-0-slow.log");

    let secrets = KnownSecrets::default();
    let redacted = TextRedactor::for_log(&secrets, LogKind::Slow).redact_text(log);

    assert!(
        !redacted.contains("hunter2") && !redacted.contains("two"),
        "{redacted}"
    );
    assert!(redacted.contains("# Query_time: 0.606256  Lock_time: 0.000167"));
    assert!(redacted.contains("insert into shop.t select ?, concat((removed)\n(removed)\n"));
}

#[test]
fn logs_without_secrets_stay_as_they_are() {
    for log in [
        include_str!("../../../../tests/fixtures/logs/restarts/db-1.previous.log"),
        include_str!("../../../../tests/fixtures/logs/switchover/db-1.err"),
        "Access denied for user 'app'@'10.0.0.1' (using password: YES)",
        "pod token-db-0 mounts /run/secrets/x, and runs mariadb:11.8@sha256:0123",
    ] {
        assert_eq!(redact(log), log);
    }
}

#[test]
fn a_password_that_is_a_common_word_hides_no_other_one() {
    let mut secrets = KnownSecrets::default();
    secrets.add("password");
    secrets.add("my-secret word");

    let redact = |line| TextRedactor::new(&secrets).redact_line(line);

    assert_eq!(redact("password=hunter2"), "(removed) (removed)");
    assert_eq!(redact("it is my-secret word."), "it is (removed).");
}

#[test]
fn references_to_secrets_are_found_and_kept() {
    let mut spec = json!({
        "rootPasswordSecretKeyRef": {"name": "root", "key": "password"},
        "envFrom": [{"secretRef": {"name": "env"}}],
        "volumes": [{"secret": {"secretName": "tls"}}],
    });
    let original = spec.clone();
    let mut names = std::collections::BTreeSet::new();

    referenced_secrets(&spec, &mut names);
    redact_object(&mut spec, &KnownSecrets::default());

    assert_eq!(Vec::from_iter(names), ["env", "root", "tls"]);
    assert_eq!(spec, original);
}

fn redacted_object(mut object: serde_json::Value) -> serde_json::Value {
    let secrets = KnownSecrets::from_objects([&object]);
    redact_object(&mut object, &secrets);
    object
}

#[test]
fn a_value_in_any_place_is_removed_with_its_echo() {
    let places = [
        json!({"env": [{"name": "LICENCE_NAME", "value": "VALUE"}]}),
        json!({"env": [{"name": "MARIADB_HOST", "value": "app:VALUE@db"}]}),
        json!({"env": [{"name": "MARIADB_EXTRA_FLAGS", "value": "--log-bin --x=VALUE"}]}),
        json!({"args": ["login", "VALUE"]}),
        json!({"args": ["-aVALUE"]}),
        json!({"args": ["--user=app:VALUE"]}),
        json!({"command": ["sh", "-c", "set -e\nopenssl enc -k VALUE | gzip"]}),
        json!({"httpGet": {"path": "/ping/VALUE"}}),
        json!({"httpHeaders": [{"name": "X-Name", "value": "VALUE"}]}),
        json!({"annotations": {"kubernetes.io/change-cause": "kubectl set env A=VALUE"}}),
        json!({"annotations": {"message": "VALUE"}, "labels": {"key": "VALUE"}}),
        json!({"volumeAttributes": {"key": "VALUE"}}),
        json!({"data": {"a.cnf": "[x]\n# was VALUE\nport=1 # VALUE\ninit_connect=DO 'VALUE'"}}),
        json!({"data": {"keys.cnf": "1;VALUE\nVALUE\nVALUE="}}),
        json!({"myCnf": "wsrep_provider_options='gcache.size=1G;x.y=VALUE'"}),
        json!({"fieldOfANewOperator": ["VALUE"]}),
    ];
    for place in places {
        for value in ["correcthorse", "Tr0ub4dor", "73914682", "Blue-Harbour-7"] {
            let status = json!({"message": "rejected VALUE."});
            let object = json!({"spec": place, "status": status}).to_string();
            let object = serde_json::from_str(&object.replace("VALUE", value)).unwrap();

            let redacted = redacted_object(object).to_string();

            assert!(
                !redacted.contains(value) && redacted.contains("rejected"),
                "{redacted}"
            );
        }
    }
}

#[test]
fn what_a_diagnosis_requires_is_kept() {
    let object = json!({
        "image": "mariadb:11.8@sha256:0123",
        "args": ["--innodb-buffer-pool-size=32M", "--wsrep-new-cluster", "--datadir", "/srv/x"],
        "command": ["/bin/sh", "-ec", "mysqladmin ping -uroot -p${MARIADB_ROOT_PASSWORD}"],
        "env": [{"name": "MARIADB_ROOT_PASSWORD_FILE", "value": "/run/secrets/root"}],
        "limits": {"memory": "1Gi"},
        "selector": {"app": "shop"},
        "myCnf": "[mariadb]\nskip-name-resolve\ninnodb_bufer_pool=1G\n\
                  wsrep_cluster_address=gcomm://db-0.db:4567,db-1.db\n\
                  wsrep_provider_options=gcache.size=1G;evs.suspect_timeout=PT5S",
    });
    assert_eq!(redacted_object(object.clone()), object);
}

#[test]
fn the_prose_of_a_script_stays_in_the_logs() {
    let script = json!({"data": {"start.sh": "echo \"MariaDB is ready for connections\""}});
    let line = "MariaDB is ready for connections";
    let secrets = KnownSecrets::from_objects([&script]);
    assert_eq!(TextRedactor::new(&secrets).redact_line(line), line);
}
