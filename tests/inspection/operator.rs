//! Objects of a real mariadb-operator in trouble, through real requests, into findings. No server
//! is queried: the findings come from the objects alone.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::compute_verdict;
use jiff::Timestamp;
use kubectl_mariadb::process::Clock;
use model::names::Target;
use observe::{ObserveOptions, observe_cluster};
use serde_json::{Value, json};

use crate::support::{FakeApiServer, FakeResponse};

/// A server with the objects of `tests/fixtures/operator/NAME.yaml`.
async fn recorded(name: &str) -> (FakeApiServer, Target) {
    changed(name, |_| ()).await
}

/// The same with another `MariaDB` object.
async fn changed(name: &str, change: impl FnOnce(&mut Value)) -> (FakeApiServer, Target) {
    let path = format!(
        "{}/tests/fixtures/operator/{name}.yaml",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut documents: Vec<Value> =
        serde_saphyr::from_multiple(&std::fs::read_to_string(path).unwrap()).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let cluster = documents
        .iter_mut()
        .find(|document| document["kind"] == "MariaDB")
        .unwrap();
    change(cluster);
    let target = Target {
        namespace: text(&cluster["metadata"]["namespace"]),
        name: text(&cluster["metadata"]["name"]),
    };
    let server = FakeApiServer::start(move |request| {
        let parts: Vec<&str> = request
            .path
            .split('/')
            .skip_while(|part| *part != "namespaces")
            .skip(2)
            .collect();
        let plural =
            |document: &Value| format!("{}s", document["kind"].as_str().unwrap().to_lowercase());
        let of_kind = |kind: &str| {
            documents
                .iter()
                .filter(|document| plural(document) == kind)
                .cloned()
                .collect::<Vec<_>>()
        };
        match parts.as_slice() {
            [kind] => FakeResponse::Json(json!({ "metadata": {}, "items": of_kind(kind) })),
            [kind, name] => match of_kind(kind)
                .into_iter()
                .find(|document| document["metadata"]["name"] == *name)
            {
                Some(document) => FakeResponse::Json(document),
                None => FakeResponse::error(404, "not found"),
            },
            _ => FakeResponse::error(404, "not found"),
        }
    })
    .await;
    (server, target)
}

/// The codes that are about managers and backups, at a time of that day.
async fn codes(name: &str, time: &str) -> BTreeSet<&'static str> {
    codes_of(recorded(name).await, time).await
}

async fn codes_of((server, target): (FakeApiServer, Target), time: &str) -> BTreeSet<&'static str> {
    let taken: Timestamp = format!("2026-11-20T{time}Z").parse().unwrap();
    let depth = ObserveOptions::new(Duration::from_secs(2), Clock::Fixed(taken)).with_exec(false);
    let snapshot = observe_cluster(&server.connect().await, &target, depth)
        .await
        .unwrap();
    let findings = compute_verdict(&snapshot).findings;
    let about_managers = findings
        .iter()
        .map(|finding| finding.rule.code)
        .filter(|code| ["MDB5", "MDB6"].contains(&&code[..4]));
    about_managers.collect()
}

#[tokio::test]
async fn what_a_new_replica_is_copied_from_is_read() {
    for (name, from, scales) in [
        ("scale-out-leaked-claim", Some("rb-tpl"), true),
        ("galera-ready", None, false),
    ] {
        let (server, target) = recorded(name).await;
        let depth =
            ObserveOptions::new(Duration::from_secs(2), Clock::Fixed(Timestamp::UNIX_EPOCH))
                .with_exec(false);
        let snapshot = observe_cluster(&server.connect().await, &target, depth)
            .await
            .unwrap();
        let view = snapshot.objects.manager.mariadb_object().unwrap();
        assert_eq!(
            view.spec.replica_bootstrap_backup.as_deref(),
            from,
            "{name}"
        );
        assert_eq!(
            (
                view.status.scale_out_initial_index.is_some(),
                view.status.is_condition_false("ScaledOut")
            ),
            (scales, scales),
            "{name}"
        );
    }
}

/// As the API of 26.6 has it.
#[tokio::test]
async fn maintenance_and_an_archive_that_fails_are_read() {
    let maintained = changed("replication-ready", |object| {
        object["spec"]["maintenance"] =
            json!({ "enabled": true, "cordon": true, "drainGracePeriodSeconds": 30 });
        let archived = json!({ "type": "BinlogsArchived", "status": "False", "reason": "ArchiveBinlogsError", "message": "no bucket",
            "lastTransitionTime": "2026-11-20T21:00:00Z" });
        object["status"]["conditions"]
            .as_array_mut()
            .unwrap()
            .push(archived);
    });
    let expected = BTreeSet::from(["MDB526", "MDB527", "MDB532", "MDB601"]);
    assert_eq!(codes_of(maintained.await, "21:07:00").await, expected);
    let ended = changed("replication-ready", |object| {
        object["spec"]["maintenance"] = json!({ "enabled": false, "readOnly": true });
    });
    assert_eq!(
        codes_of(ended.await, "21:07:00").await,
        BTreeSet::from(["MDB532", "MDB601"])
    );
}

#[tokio::test]
async fn recorded_troubles_are_found() {
    for (name, time, expected) in [
        ("galera-ready", "21:07:00", vec!["MDB531", "MDB601"]),
        ("replication-ready", "21:07:00", vec!["MDB532", "MDB601"]),
        (
            "scaled-to-one",
            "21:30:30",
            vec!["MDB502", "MDB518", "MDB519", "MDB520", "MDB532"],
        ),
        (
            "scale-out-stale-claim",
            "21:24:00",
            vec!["MDB504", "MDB532"],
        ),
        (
            "scale-out-leaked-claim",
            "21:40:00",
            vec!["MDB524", "MDB532"],
        ),
        (
            "partition-paused",
            "21:19:00",
            vec!["MDB516", "MDB532", "MDB605"],
        ),
        ("on-delete", "21:25:00", vec!["MDB532"]),
        ("never", "21:31:00", vec!["MDB519", "MDB532"]),
        ("backups", "21:25:00", vec!["MDB532"]),
        (
            "stuck-switchover",
            "21:35:30",
            vec!["MDB512", "MDB519", "MDB520", "MDB532"],
        ),
        (
            "stuck-switchover",
            "21:34:00",
            vec!["MDB511", "MDB519", "MDB520", "MDB532"],
        ),
        (
            "wrong-source",
            "21:28:00",
            vec!["MDB511", "MDB519", "MDB520", "MDB532"],
        ),
        ("recovered", "21:12:00", vec!["MDB520", "MDB531", "MDB601"]),
        (
            "force-left",
            "21:25:00",
            vec!["MDB505", "MDB520", "MDB531", "MDB601"],
        ),
        (
            "suspended",
            "21:23:00",
            vec!["MDB501", "MDB518", "MDB519", "MDB520", "MDB532"],
        ),
    ] {
        assert_eq!(
            codes(name, time).await,
            expected.into_iter().collect(),
            "{name} at {time}"
        );
    }
}
