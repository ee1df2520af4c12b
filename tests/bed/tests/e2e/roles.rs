//! The role of the primary on clusters with unkind habits: a replica that cannot follow, a
//! missing account, role labels, and a certificate with a single name.
//! Each trial begins with db-0 as the primary.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::shape::{CLIENT_SERVICE, WRITER_DATABASE};
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::json;

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::switchover_habits::wait_for_endpoints;
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is};

fn start_writers(stage: &TestStage) -> Result<Writers> {
    let service = WriteTarget::ServiceWithRoot(CLIENT_SERVICE.to_owned());
    let log = stage.artifacts_folder.join("acknowledged");
    Writers::start_steady(&stage.cluster, &service, 2, Duration::from_millis(50), &log)
}

fn expect_refusal(stage: &TestStage, args: &[&str], code: &str) -> Result<()> {
    let ended = run_expecting_exit(
        stage,
        &[args, &["--yes", LONG_POD_TIMEOUT_FLAG]].concat(),
        5,
    )?;
    ensure!(stdout_contains(&ended, code), "{}", describe_output(&ended));
    Ok(())
}

/// db-2 needs binary logs that were purged, so a failover leaves it on db-0, which then returns
/// writable.
pub fn replica_left_behind(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(2, "STOP SLAVE")?;
    cluster.sql(
        0,
        &format!("CREATE TABLE {WRITER_DATABASE}.missed (id INT PRIMARY KEY)"),
    )?;
    for ordinal in [0, 1] {
        // Newer servers keep logs until a replica has read them.
        cluster
            .sql(ordinal, "SET GLOBAL slave_connections_needed_for_purge = 0")
            .ok();
        cluster.sql(
            ordinal,
            "DO SLEEP(1); FLUSH LOGS; FLUSH LOGS; DO SLEEP(2); PURGE BINARY LOGS BEFORE NOW()",
        )?;
    }
    cluster.sql(2, "START SLAVE")?;

    // The failover ends before the old primary is back.
    cluster.exec(0, "chmod 000 /var/lib/mysql/ibdata1", "")?;
    cluster.sql(0, "SHUTDOWN")?;
    wait_until("db-0 is crash-looping", 2 * DEFAULT_WAIT_TIMEOUT, || {
        let pod = cluster.get_object("pod/db-0")?.to_string();
        ensure!(pod.contains("CrashLoopBackOff"), "it still starts");
        Ok(())
    })?;
    let failover = run_expecting_exit(
        stage,
        &["failover", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    ensure!(
        stdout_contains(&failover, "rebuild db-2")
            && stdout_contains(&failover, "db-1 accepts writes"),
        "{}",
        describe_output(&failover)
    );
    let writers = start_writers(stage)?;

    // With OrderedReady, Kubernetes does not create this pod again while db-0 is down.
    run_expecting_exit(
        stage,
        &["rebuild", "db-2", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    let pod = cluster.get_object("pod/db-2")?;
    ensure!(
        pod["metadata"]["ownerReferences"][0]["name"] == "db",
        "db-2 was not adopted"
    );

    let volume = stage
        .faults
        .host_path(cluster.pod(0)?.node()?, &cluster.volume_path(0)?)?;
    fs::set_permissions(volume.join("ibdata1"), Permissions::from_mode(0o660))?;
    // The user overrules the failover, as MDB125 shows.
    let release = r#"{"metadata":{"finalizers":null}}"#;
    cluster.kubectl(&["patch", "pod", "db-0", "--type=merge", "-p", release])?;
    wait_until("db-0 is back", 3 * DEFAULT_WAIT_TIMEOUT, || {
        cluster.make_writable(0)
    })?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB303"],
        forbidden_codes: &["MDB357"],
        ..ExpectedStatus::default()
    })?;
    expect_refusal(stage, &["rebuild", "db-1"], "db-1 is the primary")?;
    expect_refusal(stage, &["rebuild", "db-0"], "MDB811")?;

    run_expecting_exit(
        stage,
        &[
            "switchover",
            "db",
            "--to",
            "db-1",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let written = writers.stop()?;
    ensure_primary_is(stage, 1)?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "a failover leaves a replica on the old primary, which returns writable",
        "kept the promoted server as the primary, and rebuilt the replica from it",
    )
}

/// Services select labels that were added to the pods by hand.
pub fn labels_survive_a_restart(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let service = |name: &str, role: &str| {
        let spec = json!({"selector": {"app": "db", "role": role}, "ports": [{"port": 3306}]});
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})
    };
    cluster.kubectl(&["delete", "service", CLIENT_SERVICE])?;
    cluster.kubectl(&["label", "pod", "db-0", "role=primary"])?;
    cluster.kubectl(&["label", "pod", "db-1", "db-2", "role=replica"])?;
    cluster.apply(&[
        service(CLIENT_SERVICE, "primary"),
        service("db-read", "replica"),
    ])?;
    wait_for_endpoints(stage, CLIENT_SERVICE, &["db-0"])?;

    let writers = start_writers(stage)?;
    run_expecting_exit(stage, &["restart", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
    wait_for_endpoints(stage, CLIENT_SERVICE, &["db-0"])?;
    wait_for_endpoints(stage, "db-read", &["db-1", "db-2"])?;

    let written = writers.stop()?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "Services select role labels that are not in the template",
        "`restart` labelled each new pod",
    )
}

/// After a switchover, the servers are stopped by `stop`, and then by a plain scale to 0.
pub fn stop_and_start(stage: &TestStage) -> Result<()> {
    let run = |args: &[&str]| {
        run_expecting_exit(
            stage,
            &[args, &["--yes", LONG_POD_TIMEOUT_FLAG]].concat(),
            0,
        )
    };
    let writers = start_writers(stage)?;
    run(&["switchover", "db", "--to", "db-1"])?;
    run(&["stop", "db"])?;
    run(&["start", "db"])?;
    ensure_primary_is(stage, 1)?;

    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    run(&["start", "db"])?;
    let written = writers.stop()?;
    ensure_primary_is(stage, 1)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_message(
        "all servers are stopped after a switchover",
        "`start` made the same server the only writable one",
    )
}

/// On db-1 alone, the replication account is first missing, and then lacks its
/// privilege.
pub fn account_is_missing(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let switchover = ["switchover", "db", "--to", "db-1"];
    let unlogged = |statement: &str| cluster.sql(1, &format!("SET sql_log_bin = 0; {statement}"));
    let writers = start_writers(stage)?;

    unlogged("RENAME USER replication TO other")?;
    expect_refusal(stage, &switchover, "ERROR 1045")?;
    unlogged("RENAME USER other TO replication; REVOKE REPLICATION SLAVE ON *.* FROM replication")?;
    expect_refusal(stage, &switchover, "lacks REPLICATION SLAVE")?;

    unlogged("GRANT REPLICATION SLAVE ON *.* TO replication")?;
    run_expecting_exit(
        stage,
        &[&switchover[..], &["--yes", LONG_POD_TIMEOUT_FLAG]].concat(),
        0,
    )?;
    let written = writers.stop()?;
    ensure_primary_is(stage, 1)?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "the replication account does not work on the new primary",
        "refused before writes stopped",
    )
}

/// The replicas verify a certificate whose only name is that of the Service for clients.
pub fn certificate_names_the_service(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let issued = rcgen::generate_simple_self_signed([CLIENT_SERVICE.to_owned()])?;
    let configuration = cluster.get_object("configmap/db")?["data"]["db.cnf"].take();
    let patch = json!({"data": {
        "tls.crt": issued.cert.pem(),
        "tls.key": issued.signing_key.serialize_pem(),
        "db.cnf": format!(
            "{}ssl_cert=/config/tls.crt\nssl_key=/config/tls.key\n",
            configuration.as_str().unwrap_or_default()
        ),
    }});
    cluster.kubectl(&["patch", "configmap", "db", "-p", &patch.to_string()])?;
    run_expecting_exit(stage, &["restart", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;

    let change = format!(
        "STOP SLAVE; CHANGE MASTER TO MASTER_HOST='{CLIENT_SERVICE}', MASTER_SSL=1, \
         MASTER_SSL_CA='/config/tls.crt', MASTER_SSL_VERIFY_SERVER_CERT=1; START SLAVE"
    );
    for replica in [1, 2] {
        cluster.sql(replica, &change)?;
    }

    let writers = start_writers(stage)?;
    for pod in ["db-1", "db-0"] {
        let ended = run_expecting_exit(
            stage,
            &[
                "switchover",
                "db",
                "--to",
                pod,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        ensure!(
            stdout_contains(&ended, &format!("{pod} accepts writes")),
            "{}",
            describe_output(&ended)
        );
    }
    let written = writers.stop()?;
    for replica in [1, 2] {
        let source = cluster.replication_source(replica)?;
        ensure!(
            source.as_deref() == Some(CLIENT_SERVICE),
            "db-{replica} replicates from {source:?}"
        );
    }
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "the certificate names only the Service of the primary",
        "attached the replicas through that Service",
    )
}

/// The configuration starts db-0 writable and the others read-only.
pub fn roles_by_ordinal(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let run = |args: &[&str]| {
        run_expecting_exit(
            stage,
            &[args, &["--yes", LONG_POD_TIMEOUT_FLAG]].concat(),
            0,
        )
    };
    let script = cluster.get_object("configmap/db")?["data"]["start.sh"].take();
    let server = "exec docker-entrypoint.sh mariadbd";
    let by_ordinal = format!("{server} $([ \"$(hostname)\" != db-0 ] || echo --read-only=OFF)");
    let script = script
        .as_str()
        .unwrap_or_default()
        .replace(server, &by_ordinal);
    let patch = json!({"data": {"start.sh": script}});
    cluster.kubectl(&["patch", "configmap", "db", "-p", &patch.to_string()])?;
    run(&["restart", "db", "--pod", "db-0"])?;

    let writers = start_writers(stage)?;
    let to_db1 = ["switchover", "db", "--to", "db-1"];
    let ended = run(&to_db1)?;
    ensure!(
        stdout_contains(&ended, "a restart of db-0 makes that replica writable"),
        "{}",
        describe_output(&ended)
    );
    run(&["restart", "db"])?;
    ensure_primary_is(stage, 1)?;

    cluster.kubectl(&["delete", "pod", "db-0", "db-1"])?;
    wait_until("both are back", 3 * DEFAULT_WAIT_TIMEOUT, || {
        let ready = [
            "wait",
            "--for=condition=Ready",
            "--timeout=5s",
            "pod/db-0",
            "pod/db-1",
        ];
        cluster.kubectl(&ready).map(drop)
    })?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB302", "MDB342"],
        ..ExpectedStatus::default()
    })?;
    run(&to_db1)?;

    let written = writers.stop()?;
    ensure_primary_is(stage, 1)?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "the configuration ties the roles to ordinals, and pods restart after a switchover",
        "restored the roles with one command",
    )
}
