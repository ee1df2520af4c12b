//! Causes from logs: every known cause, and the time in which a container runs between two
//! failures.

use model::cluster::failing_container::FailingContainer;
use model::cluster::topology::Topology;
use model::containers::start_failure::{LoggedFailureCause, StartFailure};
use model::passwords::CheckedCredential;
use model::passwords::Credential;
use model::passwords::CredentialRole;
use model::passwords::MemberLogin;
use model::passwords::ValueOrigin;
use model::passwords::account::LoginOutcome;
use model::passwords::denied_login::DeniedLogin;
use model::testing::member_files_mut;
use model::testing::{healthy_galera, healthy_replication, single_server_snapshot};

use super::*;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::{galera, kubernetes, start as rule};

pub(super) fn start_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &kubernetes::SERVER_OLDER_THAN_DATA,
            base: single_server_snapshot,
            trigger: |snapshot| {
                member_files_mut(snapshot, 0).upgrade_info_file_text =
                    Some("11.8.6-MariaDB".to_owned());
            },
            near_miss: |snapshot| {
                member_files_mut(snapshot, 0).upgrade_info_file_text =
                    Some("10.11.99-MariaDB".to_owned());
            },
        },
        RuleCase {
            rule: &kubernetes::TABLES_NOT_UPGRADED,
            base: single_server_snapshot,
            trigger: |snapshot| {
                member_files_mut(snapshot, 0).upgrade_info_file_text =
                    Some("10.5.23-MariaDB".to_owned());
            },
            near_miss: |snapshot| {
                member_files_mut(snapshot, 0).upgrade_info_file_text =
                    Some("10.11.2-MariaDB".to_owned());
            },
        },
        RuleCase {
            rule: &kubernetes::CLIENTS_DENIED,
            base: single_server_snapshot,
            trigger: |snapshot| deny_declared_user(snapshot, 2),
            near_miss: |snapshot| deny_declared_user(snapshot, 1),
        },
        RuleCase {
            rule: &rule::JOB_FAILS,
            base: healthy_galera,
            trigger: |snapshot| {
                add_failed_start(snapshot, 0, Some(LoggedFailureCause::UnknownSetting));
                snapshot.failing_containers[0].job = Some("db-0-recovery".to_owned());
            },
            near_miss: |snapshot| {
                add_failed_start(snapshot, 0, Some(LoggedFailureCause::UnknownSetting));
            },
        },
    ]
}

/// The rule codes of all causes.
pub(super) fn cause_codes() -> BTreeSet<&'static str> {
    LoggedFailureCause::ALL
        .iter()
        .map(|cause| {
            finding_for_cause(*cause)
                .start_error
                .unwrap()
                .rule
                .unwrap()
                .code
        })
        .collect()
}

/// Adds a failed start of this member, whose log shows this cause.
fn add_failed_start(snapshot: &mut Snapshot, ordinal: u32, cause: Option<LoggedFailureCause>) {
    let failure = StartFailure {
        cause,
        log_line: "the line".to_owned(),
        logged_by_pod: None,
    };
    let container = snapshot
        .target_workload()
        .pod_layout
        .server_container
        .clone();
    let pod = snapshot.pod_name(Ordinal::new(ordinal));
    snapshot.failing_containers.push(FailingContainer {
        named_variable: None,
        denied_login: None,
        pod,
        container,
        job: None,
        replication_error: None,
        failure: Fact::Known(Some(failure)),
    });
}

fn finding_for_cause(cause: LoggedFailureCause) -> Finding {
    let mut snapshot = single_server_snapshot();
    crash_loop(&mut snapshot, 0, "Error", 1);
    add_failed_start(&mut snapshot, 0, Some(cause));
    let finding = compute_verdict(&snapshot)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == kubernetes::CRASH_LOOP.code);
    finding.unwrap()
}

#[test]
fn a_member_with_too_old_a_protocol_gets_the_image_of_the_others() {
    let mut snapshot = healthy_galera();
    crash_loop(&mut snapshot, 0, "Error", 139);
    add_failed_start(&mut snapshot, 0, Some(LoggedFailureCause::ProtocolTooOld));
    let advice = |snapshot: &Snapshot| {
        let mut findings = compute_verdict(snapshot).findings.into_iter();
        findings
            .find(|it| it.rule == &kubernetes::CRASH_LOOP)
            .unwrap()
            .next_commands
            .remove(0)
    };
    assert_eq!(
        advice(&snapshot),
        Verb::Upgrade.command("db --image docker.io/library/mariadb@sha256:0123"),
        "all pods have the same tag"
    );
    for ordinal in [1, 2] {
        let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
        member.pod.as_mut().unwrap().containers[0].image = "db:new".to_owned();
    }
    assert_eq!(
        advice(&snapshot),
        Verb::Upgrade.command("db --image db:new")
    );
}

#[test]
fn every_cause_has_a_reason_and_an_action_in_one_line() {
    for cause in LoggedFailureCause::ALL {
        let finding = finding_for_cause(*cause);
        let (reason, action) = finding
            .summary
            .strip_prefix("db-0 does not start: ")
            .unwrap()
            .split_once(". ")
            .unwrap();
        assert!(
            reason.len() > 5 && action.len() > 20 && !action.ends_with('.'),
            "{}",
            finding.summary
        );
        assert!(
            !finding.summary.contains(['\n', '\t']) && !finding.summary.contains("LINE"),
            "{}",
            finding.summary
        );
        assert!(
            finding
                .evidence
                .iter()
                .any(|evidence| evidence.value == "the line"),
            "{finding:?}"
        );
    }
}

/// Otherwise the exit code of `status` would change with every start and every end.
#[test]
fn a_container_that_runs_between_two_failures_has_the_same_finding() {
    let codes_between_failures = |cause: Option<LoggedFailureCause>, running: i64| {
        let mut snapshot = healthy_galera();
        close_sql_socket(&mut snapshot, 2);
        let container = container_of(&mut snapshot, 2);
        container.state = ContainerState::Running {
            since: Some(time_at(-running)),
        };
        container.restart_count = 1;
        // It ran for 20 s.
        container.last_termination = Some(container_end("Error", 1, running + 5));
        add_failed_start(&mut snapshot, 2, cause);
        finding_codes(&snapshot)
    };

    let is_starting = |codes: &BTreeSet<&str>| {
        codes.contains(kubernetes::STARTING.code) || codes.contains(galera::JOINING.code)
    };
    let is_crash_looping = |codes: &BTreeSet<&str>| codes.contains(kubernetes::CRASH_LOOP.code);

    let refused = codes_between_failures(Some(LoggedFailureCause::SstLoginRejected), 15);
    assert!(
        is_crash_looping(&refused) && !is_starting(&refused),
        "{refused:?}"
    );

    // It runs for longer than before: the cause is gone.
    let later = codes_between_failures(Some(LoggedFailureCause::SstLoginRejected), 40);
    assert!(
        !is_crash_looping(&later) && is_starting(&later),
        "{later:?}"
    );
    for transient in [Some(LoggedFailureCause::NoPrimaryComponent), None] {
        assert!(
            !is_crash_looping(&codes_between_failures(transient, 15)),
            "{transient:?}"
        );
    }
}

#[test]
fn logs_show_a_galera_outage_if_the_pod_template_does_not() {
    for (cause, is_outage) in [
        (LoggedFailureCause::PeersNotResolved, true),
        (LoggedFailureCause::NoPrimaryComponent, true),
        (LoggedFailureCause::UnknownSetting, false),
    ] {
        let mut snapshot = healthy_replication();
        for ordinal in 0..3 {
            crash_loop(&mut snapshot, ordinal, "Error", 1);
            add_failed_start(&mut snapshot, ordinal, Some(cause));
        }
        let is_galera = Topology::from_snapshot(&snapshot) == Topology::Galera;
        assert_eq!(is_galera, is_outage, "{cause:?}");
    }
}

fn deny_declared_user(snapshot: &mut Snapshot, times: usize) {
    let member = Ordinal::new(0);
    let denial =
        DeniedLogin::parse("Access denied for user 'shop'@'10.0.0.7' (using password: YES)");
    let credential = Credential {
        role: CredentialRole::Application,
        user: Fact::Known("shop".to_owned()),
        origin: ValueOrigin::Literal,
        password: Fact::Unknown(Why::NotRequested),
        hash: Fact::Unknown(Why::NotRequested),
        is_origin_missing: false,
        uses: Vec::new(),
    };
    let wrong = Fact::Known(LoginOutcome::WrongPassword);
    let login = MemberLogin {
        accounts: Fact::Unknown(Why::NotRequested),
        declared: wrong.clone(),
        running: wrong,
        is_container_outdated: Fact::Known(false),
    };
    let survey = std::sync::Arc::make_mut(&mut snapshot.clients);
    survey.denials = vec![(member, denial.unwrap()); times];
    survey.credentials.credentials.push(CheckedCredential {
        credential,
        members: [(member, login)].into(),
    });
}
