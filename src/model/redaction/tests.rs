use serde_json::json;

use super::*;
use crate::model::text_log::LogKind;

fn redact(text: &str) -> String {
    TextRedactor::new(&KnownSecrets::default()).redact_text(text)
}

#[test]
fn a_slow_log_keeps_its_figures_and_the_form_of_its_statements() {
    let log = include_str!("../../../tests/fixtures/logs/switchover/db-0-slow.log");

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
        include_str!("../../../tests/fixtures/logs/restarts/db-1.previous.log"),
        include_str!("../../../tests/fixtures/logs/switchover/db-1.err"),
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
    redact_document(&mut spec, &KnownSecrets::default());

    assert_eq!(Vec::from_iter(names), ["env", "root", "tls"]);
    assert_eq!(spec, original);
}
