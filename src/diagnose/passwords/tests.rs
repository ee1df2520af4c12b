use serde_json::json;

use model::passwords::SecretText;
use model::passwords::account::LoginOutcome::{Accepted, Locked, NoAccount, WrongPassword};
use model::testing::{healthy_replication, probed};

use super::*;

fn codes(checked: &CheckedCredentials) -> Vec<&'static str> {
    login_findings(&healthy_replication(), checked)
        .iter()
        .map(|it| it.rule.code)
        .collect()
}

#[test]
fn each_disagreement_has_its_finding() {
    assert!(codes(&probed(&[(Accepted, Accepted)])).is_empty());
    assert_eq!(
        codes(&probed(&[(WrongPassword, WrongPassword)])),
        ["MDB550"]
    );
    assert_eq!(codes(&probed(&[(WrongPassword, Accepted)])), ["MDB551"]);
    assert_eq!(codes(&probed(&[(Accepted, WrongPassword)])), ["MDB552"]);
    assert_eq!(codes(&probed(&[(Locked, Locked)])), ["MDB560"]);

    let mut deleted = probed(&[(Accepted, Accepted)]);
    deleted.credentials[0].credential.is_origin_missing = true;
    assert_eq!(codes(&deleted), ["MDB561"]);
}

#[test]
fn only_a_replication_account_may_be_missing_on_some_members() {
    let mut checked = probed(&[(Accepted, Accepted), (NoAccount, NoAccount)]);
    assert_eq!(codes(&checked), ["MDB560"]);
    checked.credentials[0].credential.role = CredentialRole::Replication;
    assert!(codes(&checked).is_empty());
}

/// The application's credential on a server that has this row of `mysql.global_priv` for it.
fn application_with(row: &serde_json::Value) -> CheckedCredentials {
    let account = ServerAccount::parse("app", "%", row, 1, 0).unwrap();
    let outcome = account
        .predict_login(&SecretText::new("new").native_hash())
        .unwrap();
    let mut checked = probed(&[(outcome, outcome)]);
    let only = &mut checked.credentials[0];
    only.credential.role = CredentialRole::Application;
    only.credential.user = Fact::Known("app".to_owned());
    only.members.values_mut().next().unwrap().accounts = Fact::Known(vec![account]);
    checked
}

#[test]
fn an_account_without_a_password_is_not_just_unlocked() {
    let checked = application_with(&json!({"account_locked": true}));
    assert_eq!(
        login_findings(&healthy_replication(), &checked)[0].next_commands,
        [Verb::ResetPassword.command("db --account app")]
    );
}

#[test]
fn a_restore_sets_only_the_password_of_an_account_that_no_client_could_use() {
    use restored::RestoredLogin::{NeedsPassword, Rejected, Restricted};

    let row = |password, is_locked: bool| json!({"plugin": "mysql_native_password", "authentication_string": SecretText::new(password).native_hash().reveal(), "account_locked": is_locked});
    let placeholder = json!({"account_locked": true, "password_last_changed": 0});
    for (row, is_created, expected) in [
        (placeholder, false, Some(NeedsPassword)),
        (row("old", false), true, Some(NeedsPassword)),
        (row("old", false), false, Some(Rejected)),
        (row("", false), false, Some(Rejected)),
        (
            json!({"auth_or": [row("new", false), row("old", false)]}),
            true,
            Some(NeedsPassword),
        ),
        (
            json!({"auth_or": [row("new", false), row("old", false)]}),
            false,
            None,
        ),
        (
            row("old", true),
            true,
            Some(Restricted(LoginOutcome::Locked)),
        ),
        (row("new", false), true, None),
    ] {
        let checked = &application_with(&row).credentials[0];
        assert_eq!(
            restored::judge_restored_login(checked, |_| is_created),
            expected,
            "{row}"
        );
    }
}

#[test]
fn an_unreadable_account_is_not_taken_as_restored_well() {
    let why = model::fact::Why::Failed("the connection was lost".to_owned());
    let mut checked = application_with(&json!({})).credentials.remove(0);
    for login in checked.members.values_mut() {
        login.accounts = Fact::Unknown(why.clone());
        login.declared = Fact::Unknown(why.clone());
    }
    assert_eq!(
        restored::judge_restored_login(&checked, |_| true),
        Some(restored::RestoredLogin::Unchecked(why))
    );
}

#[test]
fn one_accepting_member_does_not_confirm_the_others() {
    let mut checked = application_with(&json!({})).credentials.remove(0);
    let mut login = checked.members.pop_first().unwrap().1;
    checked.members.clear();
    for (member, outcome) in [
        (0, LoginOutcome::WrongPassword),
        (1, LoginOutcome::Accepted),
    ] {
        login.declared = Fact::Known(outcome);
        checked.members.insert(Ordinal::new(member), login.clone());
    }
    assert_eq!(
        restored::judge_restored_login(&checked, |_| false),
        Some(restored::RestoredLogin::UnconfirmedOn(vec![Ordinal::new(
            0
        )]))
    );
}

#[test]
fn the_second_password_of_a_locked_account_is_reported() {
    let methods = ["new", "old"].map(|it| json!({"plugin": "mysql_native_password", "authentication_string": SecretText::new(it).native_hash().reveal()}));
    let checked = application_with(&json!({"account_locked": true, "auth_or": methods}));
    let findings = login_findings(&healthy_replication(), &checked);
    assert_eq!(
        Vec::from_iter(findings.iter().map(|it| it.rule.code)),
        ["MDB560", "MDB557"]
    );
}

#[test]
fn a_schedule_with_an_outdated_copy_is_refreshed_only_if_the_secret_is_its_own() {
    for (secret, verb) in [("login-of-nightly", "backup"), ("mine", "explain")] {
        let mut checked = probed(&[(Accepted, Accepted)]);
        checked.schedules.push(model::passwords::ScheduleLogin {
            schedule: "nightly".to_owned(),
            cluster: "db".to_owned(),
            user: "root".to_owned(),
            secret: format!("secret/{secret}:password").parse().unwrap(),
            password: Fact::Known(SecretText::new("an earlier one")),
            outcome: Fact::Known(WrongPassword),
        });
        let findings = login_findings(&healthy_replication(), &checked);
        assert_eq!(codes(&checked), ["MDB565"]);
        assert_eq!(findings[0].next_commands[0].words()[0], verb);

        checked.schedules[0].outcome = Fact::Known(Accepted);
        assert!(codes(&checked).is_empty());
    }
}
