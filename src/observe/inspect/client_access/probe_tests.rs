//! Runs the probe that keeps the pod of a responding server from being Ready. Its events are no
//! substitute: the kubelet drops most of them.

use std::time::Duration;

use futures::future::join_all;

use api::Api;
use api::PodRef;
use api::writes::ResourceKind;
use api::writes::read_object;
use diagnose::evidence::exit::database_container;
use model::cluster::applications::pods::containers_of;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::redact_log_line;
use model::kubernetes::json::items;
use model::names::Ordinal;
use model::passwords::ProbeKind;
use model::passwords::denied_login::DeniedLogin;
use model::passwords::probe_test::{ProbeTest, only_reads};
use sql::quote::shell_quote;

use crate::reading_script::read_with_script;

/// The command is sent on stdin, because it may contain a password.
const CALL: &str =
    r#"output=$(eval "$probe" 2>&1 </dev/null); printf '%s\n' "$?" "$output" "$end""#;

pub async fn add_probe_tests(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let tests = snapshot.servers_by_member().map(async |(member, _)| {
        let status =
            database_container(snapshot, &snapshot.members[&member]).filter(|it| !it.is_ready)?;
        let kind = match status.has_started {
            Some(false) => ProbeKind::Startup,
            _ => ProbeKind::Readiness,
        };
        let test = Box::pin(test_probe(api, snapshot, (member, kind), limit));
        Some((member, tokio::time::timeout(limit, test).await.ok()??))
    });
    snapshot.probe_tests = join_all(tests).await.into_iter().flatten().collect();
}

/// Describes a probe that fails now, although its pod still counts as Ready.
pub async fn find_newly_failing_probe(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> Option<String> {
    let members = snapshot.servers_by_member().map(|(member, _)| member);
    let ready = members.filter(|it| member_pod(snapshot, *it).is_some_and(|pod| pod.is_ready));
    let probes = ready.flat_map(|member| {
        [
            (member, ProbeKind::Readiness),
            (member, ProbeKind::Liveness),
        ]
    });
    let tests = probes.map(async |(member, kind)| {
        let test = Box::pin(test_probe(api, snapshot, (member, kind), limit));
        let failure = tokio::time::timeout(limit, test).await.ok()??.failure?;
        Some(format!(
            "the {} probe of {} failed ({failure})",
            kind.name(),
            snapshot.pod_name(member)
        ))
    });
    join_all(tests).await.into_iter().flatten().next()
}

/// `None` if there is no such probe, or if it cannot be run safely.
async fn test_probe(
    api: &Api,
    snapshot: &Snapshot,
    (member, kind): (Ordinal, ProbeKind),
    limit: Duration,
) -> Option<ProbeTest> {
    let running = member_pod(snapshot, member).filter(|it| it.deletion_timestamp.is_none())?;
    snapshot.layout_of(member).probes().next()?;
    // It may be a bootstrap pod.
    let pod = PodRef {
        name: running.name.clone(),
        ..PodRef::for_member(snapshot, member)
    };
    let object = read_object(api, ResourceKind::Pods, &pod.namespace, &pod.name)
        .await
        .ok()?;
    let container = containers_of(&object["spec"]).find(|it| it["name"] == pod.container)?;
    let probe = &container[format!("{}Probe", kind.name())];

    if let Some(port) = ["tcpSocket", "httpGet"]
        .iter()
        .find_map(|it| probe[it]["port"].as_u64())
    {
        // A sidecar may answer on that port.
        member_pod(snapshot, member).filter(|it| !it.is_ready)?;
        let ports = snapshot.listening_ports(member)?;
        let failure = Some(format!("nothing listens on its port {port}"));
        return ports
            .iter()
            .all(|it| u64::from(*it) != port)
            .then_some(ProbeTest {
                kind,
                failure,
                denial: None,
            });
    }

    let words = Vec::from_iter(
        items(&probe["exec"]["command"])
            .iter()
            .filter_map(|it| it.as_str()),
    );
    if words.is_empty() || !only_reads(&words.join(" ")) {
        return None;
    }
    let command = Vec::from_iter(words.into_iter().map(shell_quote)).join(" ");
    let result = read_with_script(api, &pod, &[("probe", &command)], (&[], CALL), limit)
        .await
        .ok()?;
    let (code, output) = result.split_once('\n')?;
    let has_failed = code.parse::<u8>().ok()? != 0;
    let is_error = |line: &&str| {
        !line.starts_with('+')
            && ["ERROR", "error:", "not found"]
                .iter()
                .any(|it| line.contains(it))
    };
    let error = output
        .lines()
        .find(is_error)
        .map_or_else(|| format!("exit code {code}"), redact_log_line);
    Some(ProbeTest {
        kind,
        failure: has_failed.then_some(error),
        denial: DeniedLogin::parse(output).filter(|_| has_failed),
    })
}
