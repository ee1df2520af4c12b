mod cases;

pub(super) use cases::manager_cases;

use model::cluster::manager::ClusterManager;
use model::galera::wsrep::ClusterStatus;
use model::kubernetes::{Claim, RoleLabel, Service, UpdateStrategy};
use model::operator::operator_version::OperatorDeployment;
use model::operator::{
    BackupKind, BackupRun, BackupRunState, ClusterMode, Condition, OperatorBackup,
};
use model::testing::{
    galera_state_mut, healthy_galera, healthy_operator_view, healthy_replication,
    managing_operator_mut, member_files_mut, operator_view_mut, server_report_mut,
};

use super::*;

/// A cluster that mariadb-operator manages and considers healthy.
fn managed_by_operator(mut snapshot: Snapshot, mode: ClusterMode) -> Snapshot {
    let mut view = healthy_operator_view();
    view.spec.mode = mode;
    snapshot.objects.manager =
        ClusterManager::detect(snapshot.target_workload(), Fact::Known(Some(view)));
    let operator = managing_operator_mut(&mut snapshot);
    operator.owns_stateful_set = true;
    operator.backups = Fact::Known(vec![nightly_backup()]);

    if mode == ClusterMode::Galera {
        set_condition(
            &mut snapshot,
            "GaleraReady",
            true,
            "GaleraReady",
            "Galera ready",
            3600,
        );
        set_condition(
            &mut snapshot,
            "GaleraConfigured",
            true,
            "GaleraConfigured",
            "Galera configured",
            3600,
        );
    }
    snapshot
}

fn managed_replication() -> Snapshot {
    managed_by_operator(healthy_replication(), ClusterMode::Replication)
}

fn managed_galera() -> Snapshot {
    managed_by_operator(healthy_galera(), ClusterMode::Galera)
}

/// Replaces a condition of the `MariaDB` object with one that is `age` seconds old.
fn set_condition(
    snapshot: &mut Snapshot,
    name: &str,
    holds: bool,
    reason: &str,
    message: &str,
    age: i64,
) {
    let conditions = &mut operator_view_mut(snapshot).status.conditions;
    conditions.retain(|condition| condition.name != name);
    conditions.push(new_condition(name, holds, reason, message, age));
}

fn new_condition(name: &str, holds: bool, reason: &str, message: &str, age: i64) -> Condition {
    Condition {
        name: name.into(),
        status: Some(holds),
        reason: reason.into(),
        message: message.into(),
        since: Some(time_at(-age)),
    }
}

/// A scheduled backup that succeeded nine hours before the check.
fn nightly_backup() -> OperatorBackup {
    let done = time_at(-9 * 3600);
    OperatorBackup {
        storage_location: None,
        kind: BackupKind::Physical,
        name: "nightly".into(),
        uid: "1".into(),
        created_at: Some(time_at(-30 * 86_400)),
        schedule: Some("0 3 * * *".into()),
        is_suspended: false,
        complete_condition: Some(new_condition(
            "Complete",
            true,
            "JobComplete",
            "Success",
            9 * 3600,
        )),
        last_scheduled_at: Some(done),
        last_one_off_success_at: None,
        ignores_global_priv: None,
        own_retention: None,
        time_zone: None,
        runs: Fact::Known(vec![BackupRun {
            job: "nightly-1".into(),
            started_at: Some(done),
            state: BackupRunState::Succeeded { at: Some(done) },
        }]),
    }
}

fn backup_of(snapshot: &mut Snapshot) -> &mut OperatorBackup {
    match &mut managing_operator_mut(snapshot).backups {
        Fact::Known(backups) => &mut backups[0],
        Fact::Unknown(why) => panic!("the backups are unknown: {why}"),
    }
}

fn fail_backup(snapshot: &mut Snapshot) {
    let state = BackupRunState::Failed {
        at: Some(time_at(-3600)),
        reason: "BackoffLimitExceeded".into(),
    };
    let run = BackupRun {
        job: "nightly-2".into(),
        started_at: Some(time_at(-3700)),
        state,
    };
    let backup = backup_of(snapshot);
    if let Fact::Known(runs) = &mut backup.runs {
        runs.push(run);
    }
    backup.complete_condition = Some(new_condition("Complete", true, "JobFailed", "Failed", 3600));
}

fn add_claim(snapshot: &mut Snapshot, name: &str) {
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("no PVCs")
    };
    let claim = Claim {
        name: name.into(),
        ..claims[0].clone()
    };
    claims.push(claim);
}

fn set_agent_version(snapshot: &mut Snapshot, version: &str) {
    operator_view_mut(snapshot).spec.data_plane_image = Some(format!("mariadb-operator:{version}"));
}

fn set_operator_version(snapshot: &mut Snapshot, version: &str) {
    let namespace = "ops".to_owned();
    let name = "mariadb-operator".to_owned();
    let image = format!("mariadb-operator:{version}");
    managing_operator_mut(snapshot).deployments = Fact::Known(vec![OperatorDeployment {
        namespace,
        name,
        image,
    }]);
}

fn add_primary_service(snapshot: &mut Snapshot, pod: &str) {
    let selector = [(
        "statefulset.kubernetes.io/pod-name".to_owned(),
        pod.to_owned(),
    )]
    .into();
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("no services")
    };
    services.push(Service {
        name: "db-primary".into(),
        is_headless: false,
        selector,
        ..Service::default()
    });
}

fn hold_rollout(snapshot: &mut Snapshot, strategy: &str, age: i64) {
    operator_view_mut(snapshot).spec.update_strategy = Some(strategy.into());
    set_condition(snapshot, "Updated", false, "Updating", "Updating", age);
    set_condition(snapshot, "Ready", false, "Updating", "Updating", age);
    snapshot.target_workload_mut().update_revision = "db-new".into();
    snapshot.target_workload_mut().update_strategy = match strategy {
        "RollingUpdate" => UpdateStrategy::RollingUpdate { partition: 2 },
        _ => UpdateStrategy::OnDelete,
    };
}

/// Sets the field that makes the operator bootstrap db-0.
fn force_bootstrap(snapshot: &mut Snapshot) {
    operator_view_mut(snapshot).spec.force_bootstrap_pod = Some("db-0".into());
}

fn set_galera_not_ready(snapshot: &mut Snapshot) {
    set_condition(
        snapshot,
        "GaleraReady",
        false,
        "GaleraNotReady",
        "Galera not ready",
        30,
    );
}

/// Disconnects db-2, without the operator noticing.
fn disconnect_last_member(snapshot: &mut Snapshot) {
    galera_state_mut(snapshot, 2).status.cluster_status = ClusterStatus::Disconnected;
}

fn start_writable(snapshot: &mut Snapshot, ordinal: u32) {
    member_files_mut(snapshot, ordinal).starts_read_only = Some(false);
}

/// Makes the server certificate expire `seconds` after the check.
fn set_certificate_expiry(snapshot: &mut Snapshot, seconds: i64) {
    operator_view_mut(snapshot)
        .status
        .server_certificate_not_after = Some(time_at(seconds));
}

/// Makes the operator report a switchover to db-1 that began `age` seconds ago.
fn switch_primary(snapshot: &mut Snapshot, age: i64) {
    set_condition(
        snapshot,
        "PrimarySwitched",
        false,
        "SwitchPrimary",
        "Switching primary to 'db-1'",
        age,
    );
}

fn scale_out(snapshot: &mut Snapshot, age: i64) {
    set_condition(
        snapshot,
        "ScaledOut",
        false,
        "ScalingOut",
        "Scaling out",
        age,
    );
}

/// Adds the PVC of the temporary backup that a scale-out leaves behind.
fn add_scale_out_claim(snapshot: &mut Snapshot) {
    add_claim(snapshot, "db-pb-scaleout");
}

fn set_role_label(snapshot: &mut Snapshot, ordinal: u32, value: &str) {
    pod_of(snapshot, ordinal).role_label = RoleLabel::from_label("k8s.mariadb.com/role", value);
}

#[test]
fn a_healthy_operator_adds_no_finding() {
    for snapshot in [managed_replication(), managed_galera()] {
        assert_eq!(
            warning_codes(&snapshot),
            Vec::<&str>::new(),
            "{:#?}",
            compute_verdict(&snapshot)
        );
    }
}

#[test]
fn what_the_operator_does_after_each_start_is_no_error() {
    let mut snapshot = managed_replication();
    for ordinal in 1..3 {
        start_writable(&mut snapshot, ordinal);
        server_report_mut(&mut snapshot, ordinal)
            .binlog
            .logs_replica_updates = false;
    }
    assert_eq!(
        warning_codes(&snapshot),
        Vec::<&str>::new(),
        "{:#?}",
        compute_verdict(&snapshot)
    );
    operator_view_mut(&mut snapshot).spec.is_suspended = true;
    assert!(
        finding_codes(&snapshot).contains("MDB343") && finding_codes(&snapshot).contains("MDB345")
    );
}

#[test]
fn the_bootstrap_file_is_the_operators_own_while_it_recovers() {
    let mut snapshot = managed_galera();
    member_files_mut(&mut snapshot, 0).bootstrap_settings =
        vec!["file /etc/mysql/mariadb.conf.d/1-bootstrap.cnf".into()];
    assert!(finding_codes(&snapshot).contains("MDB243"));
    set_galera_not_ready(&mut snapshot);
    assert!(!finding_codes(&snapshot).contains("MDB243"));
}

#[test]
fn an_unreadable_object_is_optional_information() {
    let mut snapshot = managed_replication();
    managing_operator_mut(&mut snapshot).mariadb_object = Fact::Unknown(Why::Forbidden(
        "get mariadbs.k8s.mariadb.com in namespace shop".into(),
    ));
    assert_eq!(warning_codes(&snapshot), Vec::<&str>::new());
    assert!(finding_codes(&snapshot).contains("MDB921"));
}

#[test]
fn a_stateful_set_configured_for_galera_is_galera_if_no_server_responds() {
    let mut snapshot = healthy_galera();
    (0..3).for_each(|ordinal| crash_loop(&mut snapshot, ordinal, "Error", 1));
    assert!(!finding_codes(&snapshot).contains("MDB202"));
    snapshot.target_workload_mut().pod_layout.galera_indicators = vec!["port: 4567".into()];
    assert!(
        finding_codes(&snapshot).contains("MDB202"),
        "{:#?}",
        compute_verdict(&snapshot)
    );
}

#[test]
fn labels_of_a_galera_cluster_are_compared_with_the_operators_primary() {
    let rule = &crate::report::rules::managers::ROLE_LABEL;
    let label_finding = |snapshot: &Snapshot| {
        compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == rule)
    };

    let mut snapshot = managed_galera();
    set_role_label(&mut snapshot, 0, "primary");
    set_role_label(&mut snapshot, 1, "replica");
    assert_eq!(label_finding(&snapshot), None);
    set_role_label(&mut snapshot, 1, "primary");
    let finding = label_finding(&snapshot).unwrap();
    assert_eq!(
        finding.summary,
        "db-1 is labelled primary, but for the operator db-0 is the primary"
    );
    assert_eq!(finding.pods, ["db-1"]);
}

#[test]
fn a_certificate_in_a_container_is_reported_by_its_own_validity() {
    let codes_for = |starts: i64, ends: i64| {
        let mut snapshot = healthy_galera();
        let path = "/etc/mysql/tls/server.pem".to_owned();
        member_files_mut(&mut snapshot, 1).certificate = Some(model::volumes::disk::Certificate {
            authority: None,
            loaded_not_after: None,
            path,
            not_before: time_at(starts),
            not_after: time_at(ends),
        });
        warning_codes(&snapshot)
    };

    const DAY: i64 = 86_400;
    assert_eq!(codes_for(-300 * DAY, 20 * DAY), Vec::<&str>::new());
    assert_eq!(codes_for(-300 * DAY, 10 * DAY), ["MDB541"]);
    assert_eq!(codes_for(-300 * DAY, -DAY), ["MDB542"]);
    // Made for a day, and as good as new.
    assert_eq!(codes_for(-3600, 20 * 3600), Vec::<&str>::new());
    assert_eq!(codes_for(-20 * 3600, 4 * 3600), ["MDB541"]);
}

#[test]
fn a_switchover_that_blocks_all_writes_leads_with_failover() {
    let mut snapshot = managed_replication();
    switch_primary(&mut snapshot, 90);
    operator_view_mut(&mut snapshot).spec.primary_index = Some(Ordinal::new(1));
    for ordinal in 0..3 {
        let server = server_report_mut(&mut snapshot, ordinal);
        server.read_only = true;
        server.channels.clear();
    }

    let verdict = compute_verdict(&snapshot);
    assert!(
        verdict
            .headline
            .starts_with("Critical: clients cannot write"),
        "{verdict:#?}"
    );
    assert_eq!(
        verdict.findings[0].next_commands[0].words(),
        ["failover", "db"]
    );
    assert!(!finding_codes(&snapshot).contains("MDB304"));
}
