//! The cause leads, and its command looks at what is set. The log lines are those of 10.11 and 11.8.

use model::cluster::failing_container::FailingContainer;
use model::containers::start_failure::certificate_error::find_join_certificate_error;
use model::kubernetes::{Probe, ProbeHandler, SecretMount};
use model::replication::logged_error::parse_replication_error;
use model::testing::{healthy_galera, healthy_replication, member_files_mut, server_report_mut};
use model::volumes::disk::{Certificate, CertificateAuthority};

use super::*;
use crate::report::rules::managers::CERTIFICATE_REJECTED;

const DUPLICATE_KEY: &str = "2026-12-27 21:40:43 9 [ERROR] Slave SQL: Error 'Duplicate entry 'alice' for key \
    'PRIMARY'' on query. Default database: ''. Query: 'insert into shop.t\nvalues('alice',1)', Gtid 0-10-8, \
    Internal MariaDB error code: 1062\n";
const SQL_THREAD_START: &str = "2026-12-27 21:40:51 9 [Note] Slave SQL thread initialized\n";
const SHUTDOWN: &str =
    "2026-12-27 21:41:12 0 [Note] mariadbd (initiated by: unknown): Normal shutdown\n";
const OTHER_CA: &str = "2026-12-27 21:51:19 0 [Note] WSREP: Failed to establish connection: certificate \
    verify failed: self-signed certificate in certificate chain\n";
const YEAR_SECS: i64 = 365 * 86_400;

/// The code and the commands that `status` leads with.
fn lead(snapshot: &Snapshot) -> String {
    let verdict = compute_verdict(snapshot);
    let focus = verdict.focus(None).unwrap();
    let commands: Vec<String> = focus
        .command_chain
        .iter()
        .map(|it| it.words().join(" "))
        .collect();
    format!(
        "{} {}",
        verdict.findings[focus.cause].rule.code,
        commands.join(" && ")
    )
}

fn replica_in_back_off(log: &[&str], exit_code: i32) -> Snapshot {
    let mut snapshot = healthy_replication();
    snapshot.target_workload_mut().pod_layout.liveness_probe = Some(Probe {
        initial_delay_seconds: 20,
        period_seconds: 10,
        failure_threshold: 3,
        timeout_seconds: 1,
        handler: ProbeHandler::Network("/liveness".to_owned()),
    });
    crash_loop(&mut snapshot, 2, "Completed", exit_code);
    snapshot.failing_containers.push(FailingContainer {
        named_variable: None,
        pod: "db-2".to_owned(),
        container: "mariadb".to_owned(),
        job: None,
        denied_login: None,
        failure: Fact::Known(None),
        replication_error: parse_replication_error(&log.concat()),
    });
    snapshot
}

#[test]
fn the_logged_error_of_a_killed_replica_leads_unless_it_was_over_or_the_server_crashed() {
    let killed = replica_in_back_off(&[DUPLICATE_KEY, SHUTDOWN], 0);
    assert_eq!(lead(&killed), "MDB317 rebuild db-2");
    assert!(!format!("{:?}", compute_verdict(&killed)).contains("alice"));

    for other in [
        replica_in_back_off(&[DUPLICATE_KEY, SQL_THREAD_START, SHUTDOWN], 0),
        replica_in_back_off(&[DUPLICATE_KEY], 137),
        replica_in_back_off(&[DUPLICATE_KEY, SHUTDOWN], 139),
    ] {
        assert!(!finding_codes(&other).contains("MDB317"));
    }
}

/// All pods have a new certificate, which db-0 has not loaded.
fn galera_with_new_certificate() -> Snapshot {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().pod_layout.secret_mounts = vec![SecretMount {
        path: "/tls".to_owned(),
        secret: "db-tls".to_owned(),
        is_updated: true,
    }];
    for ordinal in 0..3 {
        member_files_mut(&mut snapshot, ordinal).certificate = Some(Certificate {
            path: "/tls/tls.crt".to_owned(),
            not_before: time_at(-60),
            not_after: time_at(YEAR_SECS),
            loaded_not_after: Some(time_at(YEAR_SECS)),
            authority: Some(Box::new(CertificateAuthority {
                path: "/tls/ca.crt".to_owned(),
                digest: "new".to_owned(),
                has_signed: Some(true),
                server_names: Vec::new(),
            })),
        });
    }
    certificate_of(&mut snapshot, 0).loaded_not_after = Some(time_at(YEAR_SECS / 2));
    snapshot
}

fn start_with_log(snapshot: &mut Snapshot, log: &str) {
    close_sql_socket(snapshot, 2);
    let error = find_join_certificate_error(log).map(|error| (Ordinal::new(2), error));
    snapshot.certificate_errors.extend(error);
}

fn authority_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut CertificateAuthority {
    certificate_of(snapshot, ordinal)
        .authority
        .as_mut()
        .unwrap()
}

fn certificate_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut Certificate {
    member_files_mut(snapshot, ordinal)
        .certificate
        .as_mut()
        .unwrap()
}

pub(super) fn certificate_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &CERTIFICATE_REJECTED,
            base: galera_with_new_certificate,
            trigger: |snapshot| start_with_log(snapshot, OTHER_CA),
            near_miss: |snapshot| {
                start_with_log(
                    snapshot,
                    &format!("{OTHER_CA}WSREP: New COMPONENT: primary = yes"),
                );
            },
        },
        RuleCase {
            rule: &crate::report::rules::managers::PENDING_DOWNGRADE,
            base: healthy_galera,
            trigger: |snapshot| declare_image(snapshot, "mariadb:10.6.20"),
            near_miss: |snapshot| declare_image(snapshot, "mariadb:12.3.2"),
        },
    ]
}

fn declare_image(snapshot: &mut Snapshot, image: &str) {
    let declarer = model::declared::Declarer::KubectlApply;
    snapshot.target_workload_mut().next_applied_image = Some((declarer, image.to_owned()));
}

#[test]
fn a_certificate_is_reloaded_only_where_it_is_new_and_valid() {
    let reload = "sql db --on db-0 --write --execute FLUSH LOCAL SSL";
    let mut snapshot = galera_with_new_certificate();
    certificate_of(&mut snapshot, 0).loaded_not_after = Some(time_at(-1));
    assert_eq!(lead(&snapshot), format!("MDB542 {reload}"));
    start_with_log(&mut snapshot, OTHER_CA);
    assert_eq!(lead(&snapshot), format!("MDB555 {reload}"));

    let mut reloaded = galera_with_new_certificate();
    certificate_of(&mut reloaded, 0).loaded_not_after = Some(time_at(YEAR_SECS));
    start_with_log(
        &mut reloaded,
        "[Warning] WSREP: read_handler(): tlsv1 alert decrypt error",
    );
    assert_eq!(lead(&reloaded), "MDB555 edit secret db-tls");

    let mut unsigned = snapshot.clone();
    authority_of(&mut unsigned, 2).has_signed = Some(false);
    assert_eq!(lead(&unsigned), "MDB555 edit secret db-tls");

    authority_of(&mut snapshot, 0).digest = "old".to_owned();
    assert!(lead(&snapshot).starts_with("MDB555 annotate pod db-0"));
    snapshot.target_workload_mut().pod_layout.secret_mounts[0].is_updated = false;
    assert_eq!(lead(&snapshot), "MDB555 edit secret db-tls");
}

#[test]
fn a_retained_volume_is_not_patched_again() {
    let mut snapshot = healthy_galera();
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("known")
    };
    claims[0].deletion_timestamp = Some(time_at(-5));
    claims[0].volume_name = Some("pv-0".to_owned());
    assert!(lead(&snapshot).contains("Retain"), "{}", lead(&snapshot));

    snapshot.storage.retained_volumes = [("pv-0".to_owned(), None)].into();
    assert!(lead(&snapshot).contains("claimRef"), "{}", lead(&snapshot));
}

#[test]
fn a_replica_is_switched_to_gtid_only_at_a_current_position() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).channels[0].uses_gtid = false;
    assert!(lead(&snapshot).contains("MASTER_USE_GTID"));
    server_report_mut(&mut snapshot, 1)
        .gtid_variables
        .slave_pos
        .0
        .clear();
    assert!(!lead(&snapshot).contains("MASTER_USE_GTID"));
}
