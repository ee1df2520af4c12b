//! Checks the passwords of unreadable Secrets without a helper pod. An ephemeral container needs
//! neither quota nor room on a node.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use api::writes::{ResourceKind, add_ephemeral_container, read_object};
use api::{Api, PodRef};
use diagnose::manifests::helper::password_container::build_password_container;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::json::items;
use model::names::Ordinal;
use model::passwords::{CheckedCredentials, ValueOrigin};
use observe::passwords::{check_pod_credentials, read_declared_credentials};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What the container has shown.
pub enum NextPasswords {
    Checked(CheckedCredentials),
    /// The kubelet cannot give it its variables, for example because a Secret is gone.
    Missing(String),
}

pub(crate) async fn check_next_passwords(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
) -> Result<NextPasswords, Why> {
    let (set, server) = (
        snapshot.workload_of(member),
        PodRef::for_member(snapshot, member),
    );
    let read_pod = || read_object(api, ResourceKind::Pods, &server.namespace, &server.name);
    let workload = read_object(api, set.kind.into(), &server.namespace, &set.object_name).await?;
    let credentials = Box::pin(read_declared_credentials(api, snapshot, QUERY_TIMEOUT)).await;
    let mounted_secrets =
        Vec::from_iter(
            credentials
                .iter()
                .filter_map(|credential| match &credential.origin {
                    ValueOrigin::Secret(key)
                        if credential.uses_of(member).any(|it| it.file.is_some()) =>
                    {
                        Some(key.name.as_str())
                    }
                    _ => None,
                }),
        );
    let container = build_password_container(
        &read_pod().await?,
        &workload["spec"]["template"],
        &server.container,
        &mounted_secrets,
    )
    .ok_or_else(|| {
        Why::Failed(format!(
            "{} has no container {}",
            server.name, server.container
        ))
    })?;
    add_ephemeral_container(api, &server.namespace, &server.name, &container).await?;

    let name = container["name"].as_str().unwrap_or_default();
    let starting = async {
        loop {
            let pod = read_pod().await?;
            for status in items(&pod["status"]["ephemeralContainerStatuses"])
                .iter()
                .filter(|it| it["name"] == name)
            {
                let waiting = &status["state"]["waiting"];
                if waiting.is_null() || waiting["reason"] == "CreateContainerConfigError" {
                    return Ok::<_, Why>(waiting["message"].as_str().map(str::to_owned));
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let started = timeout(START_TIMEOUT, starting).await;
    if let Some(why) =
        started.map_err(|_| Why::Failed(format!("the container {name} has not started")))??
    {
        return Ok(NextPasswords::Missing(why));
    }
    let pod = PodRef {
        container: name.to_owned(),
        ..server
    };
    Ok(NextPasswords::Checked(
        Box::pin(check_pod_credentials(
            api,
            snapshot,
            Some((member, pod)),
            QUERY_TIMEOUT,
        ))
        .await,
    ))
}
