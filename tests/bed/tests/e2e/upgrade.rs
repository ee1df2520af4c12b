//! `upgrade` and `restart` while writers write: by partition, to the next series, back again, and
//! with an image that does not work.

mod failures;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::images::{self, ServerImage, UpgradePair};
use bed::testing::audit::AuditLogCursor;
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{CLIENT_SERVICE, ClusterKind, ManifestSource, MariadbSeries};
use bed::testing::writers::{WriteReport, WriteTarget, Writers};
use serde_json::Value;

use crate::operations::{
    describe_output, get_stateful_set, measure_seconds, run_and_kill_on_cluster_state,
    run_expecting_exit, stdout_contains,
};
use crate::permissions::run_with_documented_roles;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
pub use failures::{does_not_come_up, killed, last_old_member_restarts};

/// With this label a Service selects one pod.
const POD_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The flag that gives pods a long time to respond, because the test machine may be busy.
pub const LONG_POD_TIMEOUT_FLAG: &str = "--pod-timeout=15s";

/// Runs `work` while clients insert rows, and returns the clients' report.
pub fn run_under_load(stage: &TestStage, work: impl FnOnce() -> Result<()>) -> Result<WriteReport> {
    let target = match stage.cluster.shape.kind {
        // The primary moves during an upgrade.
        ClusterKind::Replication if is_operated(stage) => {
            WriteTarget::ServiceWithRoot("db-primary".to_owned())
        }
        ClusterKind::Replication => WriteTarget::Pod(0),
        _ => WriteTarget::Any,
    };
    run_under_load_on(stage, &target, Duration::ZERO, work)
}

/// Runs `work` while clients insert rows on `target`, and returns the clients' report. Each client
/// waits for `pause` after each row.
pub fn run_under_load_on(
    stage: &TestStage,
    target: &WriteTarget,
    pause: Duration,
    work: impl FnOnce() -> Result<()>,
) -> Result<WriteReport> {
    let writers = Writers::start_with_delay(
        &stage.cluster,
        target,
        3,
        pause,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    std::thread::sleep(Duration::from_secs(2));
    work()?;
    std::thread::sleep(Duration::from_secs(2));
    let written = writers.stop()?;
    ensure!(
        written.acknowledged.row_count() > 100,
        "hardly a row was written: {written:?}"
    );
    Ok(written)
}

fn is_operated(stage: &TestStage) -> bool {
    stage.cluster.shape.source == ManifestSource::Operator
}

/// Checks that each of the three members runs its `expected` image, according to both its pod and
/// its server.
pub fn ensure_member_images(stage: &TestStage, expected: [&ServerImage; 3]) -> Result<()> {
    (0..)
        .zip(expected)
        .try_for_each(|(ordinal, server)| ensure_member_image(stage, ordinal, server))
}

/// Checks that a member runs the image `server`, according to both its pod and its server.
pub fn ensure_member_image(stage: &TestStage, ordinal: u32, server: &ServerImage) -> Result<()> {
    let pod = stage.cluster.get_object(&format!("pod/db-{ordinal}"))?;
    let own = stage.cluster.shape.layout().container;
    let container = pod["spec"]["containers"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|container| container["name"] == own);
    let image = container
        .map(|container| &container["image"])
        .context("the pod has the container")?;
    let version = stage.cluster.sql(ordinal, "SELECT @@version")?;
    let told = version.split('-').next().unwrap_or_default();
    ensure!(
        *image == server.image.as_str() && told == server.version,
        "db-{ordinal} runs {image}, version {version}, and not {server:?}"
    );
    Ok(())
}

/// Checks that the cluster is healthy, has every acknowledged row, and has no unfinished operation.
/// The StatefulSet's update partition must equal `partition`.
pub fn ensure_cluster_intact(
    stage: &TestStage,
    written: &WriteReport,
    partition: u64,
) -> Result<()> {
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    let set = get_stateful_set(stage)?;
    let now = &set["spec"]["updateStrategy"]["rollingUpdate"]["partition"];
    ensure!(now.as_u64().unwrap_or(0) == partition, "partition {now}");
    let jobs =
        stage
            .cluster
            .kubectl(&["get", "jobs", "-l", "kubectl-mariadb/helper", "-o", "name"])?;
    ensure!(jobs.trim().is_empty(), "left: {jobs}");
    let journal: Value = serde_json::from_str(&stage.cluster.kubectl(&[
        "get",
        "configmap",
        "kubectl-mariadb.db",
        "-o",
        "json",
    ])?)?;
    ensure!(
        journal["data"]["current"].is_null(),
        "the journal is not closed: {journal:#}"
    );
    Ok(())
}

pub fn upgrade<'a>(image: &'a str, partition: &'a str) -> Vec<&'a str> {
    vec![
        "upgrade",
        "db",
        "--image",
        image,
        "--partition",
        partition,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ]
}

/// By partition 2, 1 and 0, and back to the old image: no row is lost, and each upgrade stops at
/// its partition.
pub fn by_partition(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    ensure_member_images(stage, [newest; 3])?;
    let mut took = 0.0;
    let written = run_under_load(stage, || {
        for (partition, versions) in [
            ("2", [newest, newest, other]),
            ("1", [newest, other, other]),
            ("0", [other, other, other]),
        ] {
            let (seconds, ended) = measure_seconds(|| {
                run_expecting_exit(stage, &upgrade(&other.image, partition), 0)
            })?;
            took += seconds;
            eprintln!("         partition {partition}: {seconds:.1} s");
            ensure!(
                stdout_contains(&ended, &other.version),
                "{}",
                describe_output(&ended)
            );
            ensure_member_images(stage, versions)?;
            if partition == "2" && !is_operated(stage) {
                stage.expect_status(&ExpectedStatus {
                    table_texts: &["held by partition 2"],
                    ..ExpectedStatus::default()
                })?;
            }
        }
        Ok(())
    })?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    let back = run_under_load(stage, || {
        run_expecting_exit(
            stage,
            &[
                "upgrade",
                "db",
                "--image",
                &newest.image,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [newest; 3])?;
    ensure_cluster_intact(stage, &back, 0)?;
    print_write_report(&back);
    stage.record_result(TrialRecord {
        fault: "none: an upgrade by partition 2, 1, 0, and back, while writers write".to_owned(),
        plugin_actions: format!("replaced one pod after the other, each gated by the servers; longest gap between writes {}", gap(&written)),
        duration: Some(Duration::from_secs_f32(took)),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The primary is not the pod that is replaced last: a switchover comes before the first
/// replacement, and clients follow.
pub fn primary_elsewhere(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    ensure_member_images(stage, [other; 3])?;
    lead_from_db_1(stage)?;
    let planned = run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &newest.image,
            "--dry-run",
            "--output=wide",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let note = format!("Clients reach db-0 instead of db-1 through Service {CLIENT_SERVICE}.");
    ensure!(
        stdout_contains(&planned, &note) && stdout_contains(&planned, "Nothing was changed"),
        "{}",
        describe_output(&planned)
    );
    ensure_primary_is(stage, 1)?;
    let audit = AuditLogCursor::from_now(stage.cluster.bed.layout())?;
    let mut took = 0.0;
    // No client can write until the replicas have applied all earlier writes: they must not be far
    // behind.
    let clients = WriteTarget::ServiceWithRoot(CLIENT_SERVICE.to_owned());
    let rest = Duration::from_millis(4);
    let written = run_under_load_on(stage, &clients, rest, || {
        let (seconds, ended) = measure_seconds(|| {
            run_with_documented_roles(stage, &["upgrade", "db", "--image", &newest.image, "--yes"])
        })?;
        took = seconds;
        eprintln!("         upgraded in {took:.1} s");
        let journal =
            stage
                .cluster
                .kubectl(&["get", "configmap", "kubectl-mariadb.db", "-o", "json"])?;
        let seen = [ended.stdout, ended.stderr, journal, audit.read_new_lines()?];
        let secrets = stage.cluster.secrets.all();
        ensure!(
            !seen
                .iter()
                .any(|text| secrets.iter().any(|secret| text.contains(secret))),
            "a password is seen"
        );
        Ok(())
    })?;
    ensure_member_images(stage, [newest; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    ensure_primary_is(stage, 0)?;
    // The old primary has no transactions of its own either.
    stage.expect_status(&ExpectedStatus::default())?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "none: an upgrade while the primary is db-1, while writers write".to_owned(),
        plugin_actions: format!(
            "handed the role and the clients of db-1 over to db-0, then replaced one pod after the other; longest gap between writes {}",
            gap(&written)
        ),
        duration: Some(Duration::from_secs_f32(took)),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The plugin is killed during the switchover, while no client can write: the upgrade is aborted,
/// and then resumed.
pub fn interrupted_switchover(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    lead_from_db_1(stage)?;
    let upgrade = [
        "upgrade",
        "db",
        "--image",
        &newest.image,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let is_closed = |_: &Value, _: &[String]| {
        stage
            .cluster
            .sql(1, IS_READ_ONLY_SQL)
            .is_ok_and(|value| value == "1")
    };
    let began = Instant::now();
    let mut went_back = false;
    let clients = WriteTarget::ServiceWithRoot(CLIENT_SERVICE.to_owned());
    let rest = Duration::from_millis(4);
    let written = run_under_load_on(stage, &clients, rest, || {
        run_and_kill_on_cluster_state(stage, &upgrade, is_closed)?;
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        ensure_member_images(stage, [other; 3])?;
        // The switchover is not reverted once the new primary may be writable.
        went_back = stage.cluster.sql(0, IS_READ_ONLY_SQL)? == "1";
        ensure_primary_is(stage, u32::from(went_back))?;
        if went_back {
            run_and_kill_on_cluster_state(stage, &upgrade, is_closed)?;
            run_expecting_exit(
                stage,
                &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
                0,
            )?;
            ensure_member_images(stage, [newest; 3])?;
        }
        Ok(())
    })?;
    ensure_cluster_intact(stage, &written, 0)?;
    ensure_primary_is(stage, 0)?;
    print_write_report(&written);
    if !went_back {
        // The next trial expects the newest version.
        run_expecting_exit(stage, &upgrade, 0)?;
    }
    let taken_back = if went_back {
        "`operation abort` gave the role back to db-1; killed again, `operation resume` finished it"
    } else {
        "too late: the role stayed with db-0"
    };
    stage.record_result(TrialRecord {
        fault: "the plugin is killed while it hands the primary over from db-1 to db-0, and nobody can write".to_owned(),
        plugin_actions: format!("{taken_back}; longest gap between writes {}", gap(&written)),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Makes db-1 the primary in place of db-0, as an administrator does by hand while no client
/// writes.
fn lead_from_db_1(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, "SET GLOBAL read_only=1")?;
    let position = cluster.sql(0, "SELECT @@gtid_binlog_pos")?;
    for replica in [1, 2] {
        let waited = cluster.sql(
            replica,
            &format!("SELECT MASTER_GTID_WAIT('{position}', 10)"),
        )?;
        ensure!(waited == "0", "db-{replica} has not applied {position}");
    }
    cluster.sql(1, "STOP SLAVE; RESET SLAVE ALL")?;
    let password = &cluster.secrets.replication;
    let follow = format!(
        "CHANGE MASTER TO MASTER_HOST='db-1.db', MASTER_USER='replication', MASTER_PASSWORD='{password}', \
         MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=2, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE"
    );
    // It must not request the transactions that it has written itself.
    cluster.sql(
        0,
        &format!("SET GLOBAL gtid_slave_pos='{position}'; {follow}"),
    )?;
    cluster.sql(2, &format!("STOP SLAVE; {follow}"))?;
    let selector = serde_json::json!({"spec": {"selector": {POD_LABEL: "db-1"}}}).to_string();
    cluster.kubectl(&[
        "patch",
        "service",
        CLIENT_SERVICE,
        "--type=merge",
        "-p",
        &selector,
    ])?;
    cluster.make_writable(1)?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_primary_is(stage, 1)
}

/// Checks that only the member `primary` accepts writes, that the others replicate from it, and
/// that the clients' Service selects it.
pub fn ensure_primary_is(stage: &TestStage, primary: u32) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    for ordinal in 0..3 {
        let is_open = cluster.sql(ordinal, IS_READ_ONLY_SQL)? == "0";
        ensure!(
            is_open == (ordinal == primary),
            "db-{ordinal} accepts writes: {is_open}"
        );
        let source = cluster.replication_source(ordinal)?;
        let pod = source.as_ref().and_then(|host| host.split('.').next());
        let expected = (ordinal != primary).then(|| format!("db-{primary}"));
        ensure!(
            pod == expected.as_deref(),
            "db-{ordinal} copies from {source:?} instead of {expected:?}"
        );
    }
    let selected = cluster.get_object(&format!("service/{CLIENT_SERVICE}"))?["spec"]["selector"]
        [POD_LABEL]
        .clone();
    ensure!(
        selected == format!("db-{primary}"),
        "the Service selects {selected}"
    );
    Ok(())
}

fn gap(written: &WriteReport) -> String {
    format!("{:.1} s", written.longest_gap.as_secs_f32())
}

pub fn print_write_report(written: &WriteReport) {
    let rows = written.acknowledged.row_count();
    let errors = written.error_count;
    eprintln!(
        "         {rows} rows acknowledged, {errors} errors, longest gap {}",
        gap(written)
    );
}

/// The update strategy of the operator is restored in the end.
pub fn strategies(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let began = Instant::now();
    let written = run_under_load(stage, || {
        for (strategy, server) in [("RollingUpdate", other), ("OnDelete", newest)] {
            let patch =
                serde_json::json!({"spec": {"updateStrategy": {"type": strategy}}}).to_string();
            stage
                .cluster
                .kubectl(&["patch", "mariadb", "db", "--type=merge", "-p", &patch])?;
            let passed_on = if strategy == "OnDelete" {
                "OnDelete"
            } else {
                "RollingUpdate"
            };
            wait_until(
                "the operator has passed it on",
                DEFAULT_WAIT_TIMEOUT,
                || {
                    let now = get_stateful_set(stage)?["spec"]["updateStrategy"]["type"].clone();
                    ensure!(now == passed_on, "it is {now}");
                    Ok(())
                },
            )?;
            let (seconds, _) = measure_seconds(|| {
                run_expecting_exit(
                    stage,
                    &[
                        "upgrade",
                        "db",
                        "--image",
                        &server.image,
                        "--yes",
                        LONG_POD_TIMEOUT_FLAG,
                    ],
                    0,
                )
            })?;
            eprintln!("         {strategy}: {seconds:.1} s");
            ensure_member_images(stage, [server; 3])?;
            let told =
                stage.cluster.get_object("mariadb/db")?["spec"]["updateStrategy"]["type"].clone();
            ensure!(told == strategy, "the operator's strategy is {told}");
        }
        Ok(())
    })?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "none: upgrades while the operator's own update strategy is RollingUpdate, and OnDelete".to_owned(),
        plugin_actions: format!(
            "steered by the MariaDB object alone, and gave its strategy back; longest gap between writes {}",
            gap(&written)
        ),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// To the next long-term series, as the user requires: the tables of every server are converted,
/// which cannot be undone.
pub fn next_series(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, .. } = &stage.upgrade_images;
    let next = &images::upgrade_versions(&MariadbSeries::V11_8.to_string())?.newest;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    if is_galera {
        let refused = run_expecting_exit(stage, &upgrade(&next.image, "2"), 5)?;
        ensure!(
            stdout_contains(&refused, "MDB735") && stdout_contains(&refused, "Nothing was changed"),
            "{}",
            describe_output(&refused)
        );
    }
    let mut took = 0.0;
    let written = run_under_load(stage, || {
        for (partition, versions) in [
            ("2", [newest, newest, next]),
            ("1", [newest, next, next]),
            ("0", [next; 3]),
        ] {
            let skip = is_galera.then_some("--allow-lts-skip");
            let args: Vec<&str> = upgrade(&next.image, partition)
                .into_iter()
                .chain(skip)
                .collect();
            let (seconds, ended) = measure_seconds(|| run_expecting_exit(stage, &args, 0))?;
            took += seconds;
            eprintln!("         partition {partition}: {seconds:.1} s");
            ensure_member_images(stage, versions)?;
            let planned = ended
                .stderr
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ");
            ensure!(
                planned.contains("While versions are mixed, do not change tables"),
                "{}",
                describe_output(&ended)
            );
            if partition == "1" {
                let back = run_expecting_exit(
                    stage,
                    &[
                        "upgrade",
                        "db",
                        "--image",
                        &newest.image,
                        "--yes",
                        LONG_POD_TIMEOUT_FLAG,
                    ],
                    5,
                )?;
                ensure!(
                    stdout_contains(&back, "MDB741") && stdout_contains(&back, "--undo"),
                    "{}",
                    describe_output(&back)
                );
                run_expecting_exit(stage, &["upgrade", "db", "--undo", "--yes"], 0)?;
                ensure_member_images(stage, [newest; 3])?;
                run_expecting_exit(stage, &args, 0)?;
            }
        }
        Ok(())
    })?;
    for ordinal in 0..3 {
        let info = stage.cluster.exec(
            ordinal,
            "cat /var/lib/mysql/mariadb_upgrade_info /var/lib/mysql/mysql_upgrade_info 2>/dev/null",
            "",
        )?;
        ensure!(
            info.stdout.contains("11.8"),
            "the tables of db-{ordinal} are of {:?}",
            info.stdout
        );
    }
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "none: an upgrade from 10.11 to 11.8 by partition 2, 1, 0, while writers write".to_owned(),
        plugin_actions: format!(
            "{}warned of tables changed meanwhile; converted the tables of each server; `--undo` copied the data of the canary again; longest gap between writes {}",
            if is_galera { "refused without --allow-lts-skip; " } else { "" },
            gap(&written)
        ),
        duration: Some(Duration::from_secs_f32(took)),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

pub fn update_partition(set: &Value) -> u64 {
    set["spec"]["updateStrategy"]["rollingUpdate"]["partition"]
        .as_u64()
        .unwrap_or(0)
}

/// Pods restart one after the other, and the template does not change.
pub fn restart(stage: &TestStage) -> Result<()> {
    let before = get_stateful_set(stage)?["status"]["updateRevision"].clone();
    let old: Vec<String> = stage
        .cluster
        .pods()?
        .into_iter()
        .map(|pod| pod.uid)
        .collect();
    let mut took = 0.0;
    let written = run_under_load(stage, || {
        took = measure_seconds(|| {
            run_expecting_exit(stage, &["restart", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)
        })?
        .0;
        eprintln!("         restarted in {took:.1} s");
        Ok(())
    })?;
    let new: Vec<String> = stage
        .cluster
        .pods()?
        .into_iter()
        .map(|pod| pod.uid)
        .collect();
    ensure!(
        old.iter().all(|uid| !new.contains(uid)),
        "a pod was not replaced"
    );
    ensure!(
        get_stateful_set(stage)?["status"]["updateRevision"] == before,
        "the template was changed"
    );
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "none: `restart` of every pod, while writers write".to_owned(),
        plugin_actions: format!(
            "evicted one after the other, each gated by the servers; longest gap between writes {}",
            gap(&written)
        ),
        duration: Some(Duration::from_secs_f32(took)),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// For six seconds after a cut, all members still say Primary. A stop of db-2 in that time would
/// cost db-1 its quorum.
pub fn restart_in_partition(stage: &TestStage) -> Result<()> {
    let pods = stage.cluster.pods()?;
    let cut = stage.faults.partition(&[&pods[0]], &[&pods[1], &pods[2]])?;
    let args = ["restart", "--pod", "db-2", "--yes", "--skip-rehearsal"];
    let refused = run_expecting_exit(stage, &args, 5);
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    let refused = refused?;
    ensure!(
        stage.cluster.pod(2)?.uid == pods[2].uid,
        "{}",
        describe_output(&refused)
    );
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.record_message(
        "a member is cut off just before `restart` of another",
        "refused, and stopped no pod",
    )
}

/// For comparison: `kubectl set image`, where Kubernetes waits only for Ready.
pub fn plain_way(stage: &TestStage) -> Result<()> {
    let UpgradePair { other, .. } = &stage.upgrade_images;
    let mut took = Duration::ZERO;
    let written = run_under_load(stage, || {
        let container = stage.cluster.shape.layout().container;
        stage.cluster.kubectl(&[
            "set",
            "image",
            "statefulset/db",
            &format!("{container}={}", other.image),
        ])?;
        took = wait_until(
            "every server runs the image",
            Duration::from_secs(400),
            || ensure_member_images(stage, [other; 3]),
        )?;
        Ok(())
    })?;
    let mut gap = format!("longest gap between writes {}", gap(&written));
    if stage.cluster.shape.kind == ClusterKind::Replication
        && stage.cluster.sql(0, IS_READ_ONLY_SQL)?.trim() == "1"
    {
        // This gap has no end, so `longest_gap` does not include it.
        gap = "the primary came back read-only, and no write succeeded until somebody opened it"
            .to_owned();
        stage.cluster.sql(0, "SET GLOBAL read_only=0")?;
    }
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "`kubectl set image` while writers write: the plain way, for comparison".to_owned(),
        plugin_actions: format!("nothing: {} failed statements, {gap}", written.error_count),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
