//! What the check of a cluster's credentials means: its findings, and what it could not tell.

pub mod restored;
#[cfg(test)]
mod tests;
pub mod user_objects;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::Failure;
use model::names::Ordinal;
use model::passwords::account::{LoginOutcome, ServerAccount};
use model::passwords::denied_login::LOCAL_HOSTS;
use model::passwords::{
    CheckedCredential, CheckedCredentials, Credential, CredentialRole, MemberLogin, ValueOrigin,
};
use sql::quote::quote_string;

use crate::MissingFact;
use crate::manifests::schedules::denied_schedule_findings;
use crate::report::advice::SpecChange;
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::rules::logins as rule;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LoginProblem {
    MissingSecret,
    RestartLocksOut,
    Refused(LoginOutcome),
    OutdatedContainer,
    SecondPassword,
}

/// The command that gives `user` the declared password.
#[must_use]
pub fn reset_command(snapshot: &Snapshot, user: &str) -> NextCommand {
    let mut words = vec!["password", "reset", &snapshot.target.name];
    if user != "root" {
        words.extend(["--account", user]);
    }
    NextCommand::from_words(words)
}

/// Adds the repair to a failure whose reason is a rejected password.
#[must_use]
pub fn with_reset_hint(failure: Failure, why: &Why) -> Failure {
    if !why.is_wrong_password() {
        return failure;
    }
    failure.with_hint("`kubectl mariadb password reset` gives the server the password of its Secret; --password-from names another one")
}

/// One finding for each problem of each credential, the most severe first.
#[must_use]
pub fn login_findings(snapshot: &Snapshot, checked: &CheckedCredentials) -> Vec<Finding> {
    let mut findings = Vec::new();
    for credential in &checked.credentials {
        let mut members_by_problem = BTreeMap::<_, Vec<_>>::new();
        for (member, login) in &credential.members {
            let problem = find_problem(snapshot, credential, *member, login);
            // Unlocking makes both passwords valid.
            let hides_second = problem == Some(LoginProblem::Refused(LoginOutcome::Locked))
                && credential.has_second_password();
            for problem in problem
                .into_iter()
                .chain(hides_second.then_some(LoginProblem::SecondPassword))
            {
                members_by_problem
                    .entry(problem)
                    .or_default()
                    .push((*member, login));
            }
        }
        for (problem, members) in members_by_problem {
            findings.push(problem_finding(
                snapshot,
                &credential.credential,
                problem,
                &members,
            ));
        }
    }
    findings.extend(denied_schedule_findings(checked));
    findings.sort_by_key(|it| Reverse(it.rule.severity));
    findings
        .into_iter()
        .map(|it| it.with_safe_advice(snapshot))
        .collect()
}

/// The finding that the probes of a new pod would be denied.
#[must_use]
pub fn find_lockout(snapshot: &Snapshot, checked: &CheckedCredentials) -> Option<Finding> {
    let mut findings = login_findings(snapshot, checked).into_iter();
    findings.find(|it| it.rule == &rule::RESTART_LOCKS_OUT)
}

/// The finding that only the running containers have the password of root. Without them, a reset
/// needs an outage.
#[must_use]
pub fn find_undeclared_root_password(
    snapshot: &Snapshot,
    checked: &CheckedCredentials,
) -> Option<Finding> {
    let root = checked
        .credentials
        .iter()
        .find(|it| it.credential.role == CredentialRole::Root)?;
    let problem = LoginProblem::Refused(LoginOutcome::WrongPassword);
    let members = Vec::from_iter(
        root.members
            .iter()
            .map(|(member, login)| (*member, login))
            .filter(|(member, login)| {
                login.running == Fact::Known(LoginOutcome::Accepted)
                    && find_problem(snapshot, root, *member, login) == Some(problem)
            }),
    );
    (!members.is_empty()).then(|| {
        problem_finding(snapshot, &root.credential, problem, &members)
            .with_evidence("after a restart", "no pod has the password that works")
    })
}

/// Why it is unknown whether a new container would get the password of root that works now.
#[must_use]
pub fn why_root_is_unchecked(checked: &CheckedCredentials) -> Option<&Why> {
    (checked.credentials.iter())
        .filter(|it| it.credential.role == CredentialRole::Root)
        .filter(|it| {
            !matches!(
                it.credential.origin,
                ValueOrigin::Random | ValueOrigin::Container
            )
        })
        .flat_map(|it| it.members.values())
        .filter(|login| login.running == Fact::Known(LoginOutcome::Accepted))
        .filter_map(|login| login.declared.as_result().err())
        .find(|why| **why != Why::NotRequested)
}

fn find_problem(
    snapshot: &Snapshot,
    checked: &CheckedCredential,
    member: Ordinal,
    login: &MemberLogin,
) -> Option<LoginProblem> {
    let credential = &checked.credential;
    if credential.is_origin_missing {
        return Some(LoginProblem::MissingSecret);
    }
    let is_outdated = login.is_container_outdated == Fact::Known(true);
    let is_needed_and_outdated = |it: &MemberLogin| {
        it.is_container_outdated == Fact::Known(true)
            && (credential.is_used_by_pods()
                || snapshot.layout_of(member).profile.sets_passwords_at_start)
    };
    let outcome = *login.best_known_outcome().ok()?;
    if is_outdated && snapshot.layout_of(member).profile.sets_passwords_at_start
        || outcome == LoginOutcome::Accepted
    {
        let is_unfinished = checked.has_second_password()
            && checked
                .members
                .values()
                .all(|it| !is_needed_and_outdated(it));
        return is_needed_and_outdated(login)
            .then_some(LoginProblem::OutdatedContainer)
            .or(is_unfinished.then_some(LoginProblem::SecondPassword));
    }
    if is_outdated && would_deny_probes(credential, member, login) {
        return Some(LoginProblem::RestartLocksOut);
    }

    (!checked.is_absent_as_usual(member)).then_some(LoginProblem::Refused(outcome))
}

/// Whether a probe logs in today, and could not with the declared password.
fn would_deny_probes(credential: &Credential, member: Ordinal, login: &MemberLogin) -> bool {
    use LoginOutcome::{Accepted, AcceptedForSomeHosts};

    let is_denied = login.declared != Fact::Known(AcceptedForSomeHosts)
        || refusing_accounts(credential, login).any(|it| LOCAL_HOSTS.contains(&it.host.as_str()));
    credential.uses_of(member).any(|it| !it.probes.is_empty())
        && matches!(login.running, Fact::Known(Accepted | AcceptedForSomeHosts))
        && is_denied
}

fn refusing_accounts<'a>(
    credential: &'a Credential,
    login: &'a MemberLogin,
) -> impl Iterator<Item = &'a ServerAccount> {
    let accounts = login.accounts.known_items();
    accounts.filter(|account| {
        let outcome = credential
            .hash
            .known()
            .and_then(|it| account.predict_login(it));
        outcome.is_some_and(|it| it != LoginOutcome::Accepted)
    })
}

fn problem_finding(
    snapshot: &Snapshot,
    credential: &Credential,
    problem: LoginProblem,
    members: &[(Ordinal, &MemberLogin)],
) -> Finding {
    use LoginOutcome::{Blocked, Expired, Locked, NoAccount};

    let names = Vec::from_iter(members.iter().map(|(member, _)| snapshot.pod_name(*member)));
    let pods = names.join(", ");
    let user = credential.user.as_result().map_or("?", String::as_str);
    let origin = &credential.origin;
    let reset = reset_command(snapshot, user);
    let (rule, summary, command) = match problem {
        LoginProblem::MissingSecret => (
            &rule::SECRET_MISSING,
            format!("{origin}, with the password of {user}, does not exist"),
            None,
        ),
        LoginProblem::RestartLocksOut => (
            &rule::RESTART_LOCKS_OUT,
            format!(
                "the password of {user} has changed in {origin}, but not in the server: after a restart, the probes of {pods} get \"Access denied\""
            ),
            Some(reset),
        ),
        LoginProblem::SecondPassword => (
            &rule::SECOND_PASSWORD,
            format!("{user} still has a second password on {pods}"),
            Some(Verb::RotatePassword.command(&format!("{} --finish", snapshot.target.name))),
        ),
        LoginProblem::OutdatedContainer => (
            &rule::CONTAINER_OUTDATED,
            format!("the password of {user} in {origin} has changed since the start of {pods}"),
            Some(Verb::Restart.command(&snapshot.target.name)),
        ),
        LoginProblem::Refused(outcome @ (NoAccount | Locked | Expired | Blocked)) => (
            &rule::ACCOUNT_UNUSABLE,
            format!("{user} cannot log in to {pods}: {}", outcome.description()),
            match outcome {
                Expired | NoAccount | Blocked => Some(reset),
                Locked => unlock_command(snapshot, members),
                _ => None,
            },
        ),
        LoginProblem::Refused(outcome) => {
            let source = credential
                .hash
                .as_result()
                .map_or(&ValueOrigin::Container, |_| origin);
            let summary = format!(
                "the password of {user} in {source} does not work on {pods}: {}",
                outcome.description()
            );
            // Root keeps the password of its own variable, so it is the probe or exporter that is wrong.
            let is_stray_copy = user == "root"
                && credential.role != CredentialRole::Root
                && matches!(origin, ValueOrigin::Literal | ValueOrigin::DataSourceName);
            let edit = SpecChange::Edit.of(snapshot.workload_of(members[0].0).reference());
            (
                &rule::PASSWORD_REJECTED,
                summary,
                Some(if is_stray_copy { edit } else { reset }),
            )
        }
    };

    let mut finding = Finding::new(rule, summary).with_pods(&names);
    finding
        .next_commands
        .push(command.unwrap_or_else(|| Verb::Explain.command(rule.code)));
    for ((_, login), pod) in members.iter().zip(&names) {
        let accounts =
            Vec::from_iter(refusing_accounts(credential, login).map(ServerAccount::name));
        if !accounts.is_empty() {
            finding = finding.with_evidence(format!("refused on {pod} by"), accounts.join(", "));
        }
        if let (Fact::Known(true), Fact::Known(outcome)) =
            (&login.is_container_outdated, &login.running)
        {
            finding = finding.with_evidence(
                format!("earlier password, in the container of {pod}"),
                outcome.description(),
            );
        }
    }
    if credential
        .password
        .as_result()
        .is_ok_and(|it| it.reveal().ends_with('\n'))
    {
        finding = finding.with_evidence(
            origin.to_string(),
            "ends with a newline, as from `echo` without -n",
        );
    }
    let probes = Vec::from_iter(credential.probes().into_iter().map(|it| it.name()));
    if !probes.is_empty() {
        finding = finding.with_evidence("probes that use it", probes.join(", "));
    }
    finding
}

fn unlock_command(snapshot: &Snapshot, members: &[(Ordinal, &MemberLogin)]) -> Option<NextCommand> {
    let accounts = members.first()?.1.accounts.known()?;
    let name =
        |it: &ServerAccount| format!("{}@{}", quote_string(&it.user), quote_string(&it.host));
    let names = Vec::from_iter(accounts.iter().filter(|it| it.is_locked).map(name)).join(", ");
    let statement = format!("ALTER USER IF EXISTS {names} ACCOUNT UNLOCK");
    Some(NextCommand::sql_write(
        &snapshot.target.name,
        "primary",
        &statement,
    ))
}

/// What keeps the check from being complete. A random password is declared nowhere, so it is not
/// missing.
#[must_use]
pub fn unchecked_logins(snapshot: &Snapshot, checked: &CheckedCredentials) -> Vec<MissingFact> {
    let mut missing: Vec<MissingFact> = Vec::new();
    let mut add = |subject, pod: Option<String>, why: &Why| {
        if !missing
            .iter()
            .any(|it| it.why == *why && (it.pod.is_none() || it.pod == pod))
        {
            missing.push(MissingFact {
                subject,
                pod,
                why: why.clone(),
            });
        }
    };
    for (_, why) in &checked.unread {
        add("declared passwords", None, why);
    }
    for login in &checked.schedules {
        if let Fact::Unknown(why) = &login.outcome {
            add("logins of schedules", None, why);
        }
    }
    if snapshot.members.is_empty() {
        add(
            "logins",
            None,
            &Why::NotRunning("no server runs".to_owned()),
        );
    }
    for CheckedCredential {
        credential,
        members,
    } in &checked.credentials
    {
        for (member, login) in members {
            let outcome = match credential.origin {
                ValueOrigin::Random => continue,
                ValueOrigin::Container => &login.running,
                _ => &login.declared,
            };
            if let Fact::Unknown(why) = outcome
                && *why != Why::NotRequested
                && !credential.is_origin_missing
            {
                add("logins", Some(snapshot.pod_name(*member)), why);
            }
        }
    }
    missing
}
