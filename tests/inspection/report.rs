//! `report`: the archive is complete, and contains no secret.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::program::run_plugin;
use crate::support::server::{FakeApiServer, FakeResponse, Request};
use crate::support::world::{SharedWorld, SimCluster, World};

/// Every planted value begins with this text, or is this number.
const PLANTED: [&str; 2] = ["zq9", "4111222233334444"];

/// Secrets that are recognized by their place.
const CONTAINER_LOG: &str = "\
2026-01-02T03:00:00Z 2026-01-02 03:00:00+00:00 [Note] [Entrypoint]: GENERATED ROOT PASSWORD: zq9generated
2026-01-02T03:00:01Z + mariadb --user root -e 'DO 1' zq9traced
2026-01-02T03:00:02Z 2026-01-02  3:00:02 0 [ERROR] mariadbd: unknown variable 'wsrep_sst_auth=root:zq9option'
2026-01-02T03:00:02Z 2026-01-02  3:00:02 0 [Note] WSREP: Running: 'wsrep_sst_x --address 'sst:zq9address@10.0.0.1''
2026-01-02T03:00:03Z 2026-01-02  3:00:03 0 [Note] connecting to mysql://app:zq9url@db/shop
2026-01-02T03:00:03Z 2026-01-02  3:00:03 0 [Note] the script has read zq9-from-a-variable and zq9-from-the-file
2026-01-02T03:00:04Z 2026-01-02  3:00:04 0 [Note] mariadbd: ready for connections.
";
/// Secrets that are recognized only by their value, which is in a Secret.
const LOG_WITH_SECRET_VALUES: &str = "\
2026-01-02T03:00:05Z echo zq9-of-a-Secret
2026-01-02T03:00:06Z echo enE5LW9mLWEtU2VjcmV0
";
const ERROR_LOG: &str = "\
zq9cut', 4111222233334444)
2026-01-02  3:01:00 7 [ERROR] Slave SQL: Error 'Duplicate entry 'zq9key' for key 'PRIMARY'' on query. Default database: ''. Query: 'insert into t values ('zq9row',
'zq9next')', Gtid 0-11-10
2026-01-02  3:02:00 7 [ERROR] Slave SQL: Error 'Table 'shop.t' doesn't exist' on query. Default database: 'shop'. Query: 'UPDATE t SET card = 4111222233334444, a = \"zq9double\" /* zq9comment */', Gtid 0-11-10
2026-01-02  3:03:00 9 [Warning] Unsafe statement written to the binary log. Statement: DO f('zq9unsafe')
2026-01-02  3:04:00 9 [Note] InnoDB: Transactions deadlock detected, dumping detailed information.
MariaDB thread id 5, OS thread handle 1, query id 10 localhost root Updating
WITH x AS (TABLE t) DO 'zq9deadlock'
*** WAITING FOR THIS LOCK TO BE GRANTED:
 1: len 7; hex 7a7139; asc zq9record;;
260102  3:05:00 [ERROR] mariadbd got signal 11 ;
Query (0x7f4e): SET @a = 'a\\', @b = 'zq9backslash'
Connection ID (thread ID): 9
";
const SLOW_LOG: &str = "\
# Time: 260102  3:06:00
# User@Host: root[root] @ localhost []
# Query_time: 10.0  Lock_time: 0.0  Rows_sent: 0  Rows_examined: 0
SET timestamp=1767323160;
CREATE USER repl IDENTIFIED BY 'zq9user';
# User@Host: root[root] @ localhost []
SET timestamp=1767323160;
INSERT INTO orders VALUES (4111222233334444, 0x7a7139, 'one
2026-01-02  3:06:00 0 [Note] zq9lines');
";

fn world_with_secrets() -> SharedWorld {
    let mut cluster = SimCluster::galera("shop", "db", 3).with_passive_operator();
    cluster.member(0).log = CONTAINER_LOG;
    cluster.member(2).log = CONTAINER_LOG;
    cluster.crash_loop(2);
    let probe_output = "Liveness probe failed: mariadb-admin -pzq9event ping";
    cluster
        .warning_events
        .push(("Pod/db-0".to_owned(), "FailedPostStartHook", probe_output));

    let world = World::with_clusters([cluster]);
    let mut locked = world.lock();
    locked.secrets = vec![json!({
        "kind": "Secret",
        "metadata": {"name": "planted", "namespace": "shop"},
        "data": {"password": STANDARD.encode("zq9-of-a-Secret")},
    })];
    locked.log_files.options = "--log-error=error.log\n--wsrep_provider=/galera.so";
    let sst_log = "[00] 2026-01-02 03:07:00 recognized client arguments: --password=zq9sst\n";
    locked.log_files.files.extend([
        ((1, "/var/lib/mysql/error.log"), ERROR_LOG.to_owned()),
        ((1, "/var/lib/mysql/db-1-slow.log"), SLOW_LOG.to_owned()),
        (
            (1, "/var/lib/mysql/mariabackup.backup.log"),
            sst_log.to_owned(),
        ),
    ]);
    drop(locked);
    world
}

/// Adds secrets to each object, pod template and `MariaDB` spec in a response.
fn plant_in_objects(value: &mut Value) {
    if let Some(items) = value.get_mut("items").and_then(Value::as_array_mut) {
        return items.iter_mut().for_each(plant_in_objects);
    }
    if value.get("metadata").is_none() {
        return;
    }

    value["metadata"]["annotations"] = json!({
        "kubectl.kubernetes.io/last-applied-configuration": "{\"x\": \"zq9applied\"}",
        "example.com/token": "zq9annotation",
    });
    if value.pointer("/spec/replicas").is_some() {
        value["spec"]["myCnf"] = json!("[client]\npassword = zq9spec\n");
    }
    for path in ["/spec/template/spec", "/spec"] {
        if let Some(spec) = value
            .pointer_mut(path)
            .filter(|it| it["containers"].is_array())
        {
            plant_in_pod_spec(spec);
        }
    }
}

fn plant_in_pod_spec(spec: &mut Value) {
    spec["volumes"] = json!([{"name": "config", "configMap": {"name": "planted"}}]);
    let container = &mut spec["containers"][0];
    container["env"] = json!([
        {"name": "MARIADB_ROOT_PASSWORD", "value": "zq9-from-a-variable"},
        {"name": "ANYTHING", "value": "zq9unnamed"},
        {"name": "MARIADB_EXTRA_FLAGS", "value": "--wsrep-sst-auth=root:zq9flags"},
        {"name": "OTHER", "valueFrom": {"secretKeyRef": {"name": "planted", "key": "password"}}},
    ]);
    container["args"] = json!(["--password", "zq9argument", "--api-key=zq9assigned"]);
    container["lifecycle"] = json!({"postStart": {"exec": {"command": [
        "sh",
        "-c",
        "export MYSQL_PWD=zq9script\nmariadb -e \"INSERT INTO t VALUES ('zq9hook')\"",
    ]}}});
    container["livenessProbe"] = json!({"periodSeconds": 10, "failureThreshold": 3, "httpGet": {
        "path": "/",
        "httpHeaders": [{"name": "Authorization", "value": "Basic zq9header"}],
    }});
}

fn respond_with_secrets(world: &SharedWorld, request: &Request) -> FakeResponse {
    if request.path.ends_with("/configmaps/planted") {
        return FakeResponse::Json(json!({
            "kind": "ConfigMap",
            "metadata": {"name": "planted"},
            "data": {
                "galera.cnf": "[mariadb]\nwsrep_sst_auth = \"root:zq9-from-the-file\"\nwsrep_on=ON\n",
                "init.sql": "DO zq9sql",
            },
        }));
    }

    match world.respond(request) {
        FakeResponse::Json(mut value) => {
            plant_in_objects(&mut value);
            FakeResponse::Json(value)
        }
        other => other,
    }
}

/// The files of an archive, by their paths below its directory.
fn unpack(path: &Path) -> BTreeMap<String, String> {
    let file = std::fs::File::open(path).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let read_entry = |entry: std::io::Result<tar::Entry<_>>| {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        let path = entry.path().unwrap().display().to_string();
        (path.split_once('/').unwrap().1.to_owned(), text)
    };
    archive.entries().unwrap().map(read_entry).collect()
}

/// Runs `report`, asserts that the archive has no planted value, and returns the output and files.
async fn report_without_secrets(world: SharedWorld) -> (String, BTreeMap<String, String>) {
    let server = FakeApiServer::start(move |request| respond_with_secrets(&world, request)).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db.tar.gz");
    let args = [
        "report",
        "db",
        "--slow",
        "--to",
        path.to_str().unwrap(),
        "--token=zq9flag",
    ];

    let run = run_plugin(&server, &args).await;
    assert_eq!(run.exit_code, 0, "{}", run.stderr);

    let files = unpack(&path);
    let is_leak = |line: &&str| {
        let encoded = ["enE5", "7a7139"];
        PLANTED.iter().chain(&encoded).any(|it| line.contains(it))
    };
    let leaks = files.iter().flat_map(|(path, text)| {
        (text.lines().filter(is_leak)).map(move |line| format!("{path}: {line}"))
    });
    assert_eq!(leaks.collect::<Vec<_>>(), [""; 0]);
    (run.stdout, files)
}

#[tokio::test]
async fn no_planted_secret_is_in_the_archive() {
    let world = world_with_secrets();
    world.lock().cluster("db").member(1).log = LOG_WITH_SECRET_VALUES;

    let (_, files) = report_without_secrets(world).await;

    // Each place of a secret is in the archive, with what stood beside it.
    for (path, kept) in [
        ("report.json", "clientVersion"),
        ("status.txt", "db-2"),
        ("status.json", "findings"),
        ("timeline.txt", "crashed with signal 11"),
        ("objects/statefulsets/db.json", "MARIADB_ROOT_PASSWORD"),
        ("objects/mariadbs/db.json", "[client]"),
        ("objects/pods/db-0.json", "--wsrep-sst-auth="),
        ("objects/configmaps/planted.json", "wsrep_on=ON"),
        ("objects/events.json", "FailedPostStartHook"),
        ("state/db-0/files.json", "safeToBootstrap"),
        ("logs/db-0/mariadb.log", "ready for connections"),
        ("logs/db-1/mariadb.log", "echo (removed)"),
        (
            "logs/db-1/files/error.log",
            "UPDATE t SET card = ?, a = ? ?",
        ),
        ("logs/db-1/files/sst.log", "recognized client arguments"),
        (
            "logs/db-1/files/slow.log",
            "INSERT INTO orders VALUES (?, ?, ",
        ),
    ] {
        let text = files
            .get(path)
            .unwrap_or_else(|| panic!("{path} is not in {:?}", files.keys()));
        assert!(text.contains(kept), "{path} lacks {kept}:\n{text}");
    }
}

#[tokio::test]
async fn without_permission_for_secrets_their_usual_places_are_cleared() {
    let world = world_with_secrets();
    world.lock().denied_permissions.insert("get secrets");

    let (output, _) = report_without_secrets(world).await;

    assert!(output.contains("cannot read the secrets"), "{output}");
}

#[tokio::test]
async fn no_file_is_replaced_or_left_behind() {
    let server = world_with_secrets().serve().await;
    let folder = tempfile::tempdir().unwrap();
    let existing = folder.path().join("existing");
    std::fs::write(&existing, "kept").unwrap();

    for (cluster, file, exit_code) in [("db", "existing", 2), ("db", "a/b", 2), ("other", "new", 1)]
    {
        let path = folder.path().join(file);
        let run = run_plugin(
            &server,
            &["report", cluster, "--to", path.to_str().unwrap()],
        )
        .await;
        assert_eq!(run.exit_code, exit_code, "{}", run.stderr);
    }

    assert_eq!(std::fs::read_to_string(existing).unwrap(), "kept");
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
}
