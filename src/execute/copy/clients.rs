//! Finds the clients of one side of a move, and switches the Services that they use.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, apply_json_patch};
use diagnose::client_access::service_switch::{ServiceSwitch, ServiceSwitchRequest};
use diagnose::client_access::{ClientCheck, check_client};
use diagnose::report::check::Check;
use model::client_access::ClientFacts;
use model::failure::Failure;
use observe::copy::ComparedServer;
use observe::copy::read_service_domain;
use observe::inspect::client_access::application::observe_client;
use observe::inspect::client_access::application::read_routes;
use observe::inspect::client_access::password_holders::find_password_holders;

use super::pauses::Pauses;
use super::{Move, Side, unread};
use crate::lease::Lease;

/// The clients of further users are found only if they are connected.
const MAX_IDLE_USERS: usize = 20;
/// kube-proxy follows a Service within a second or two.
const DISCONNECTIONS: (u32, Duration) = (8, Duration::from_millis(250));

#[derive(Default)]
pub struct FoundClients {
    /// Each with its checks on that side.
    pub clients: Vec<(ClientFacts, Vec<Check>)>,
    /// A sentence for each client or user that could not be read.
    pub gaps: Vec<String>,
    /// Those of them that are or may be connected, such as an address outside Kubernetes.
    unidentified: Vec<String>,
}

impl FoundClients {
    /// Whether the address of a client is seen to lead to this side.
    pub(crate) fn is_led_here(&self, client: &ClientFacts) -> bool {
        let mut own = self.clients.iter().filter(|(it, _)| {
            (&it.namespace, it.name.path()) == (&client.namespace, client.name.path())
        });
        own.any(|(_, checks)| ClientCheck::Service.has_passed_in(checks))
    }

    pub fn names(&self) -> Vec<String> {
        let known = self.clients.iter().map(|it| it.0.name.to_string());
        known.chain(self.unidentified.iter().cloned()).collect()
    }
}

pub(super) async fn find_clients(
    side: &Side,
    server: &mut ComparedServer,
    users: &BTreeSet<String>,
    limit: Duration,
) -> Result<FoundClients, Failure> {
    let (api, snapshot) = (&side.api, &side.snapshot);
    let connected = server.read_connected_users().await.map_err(unread)?;
    let (mut found, mut holders) = (FoundClients::default(), Vec::new());
    for (_, user) in users
        .iter()
        .enumerate()
        .filter(|(index, user)| *index < MAX_IDLE_USERS || connected.contains(user))
    {
        match Box::pin(find_password_holders(api, snapshot, user, None, &[])).await {
            Ok(of_user) => holders.extend(of_user),
            Err(why) => {
                found
                    .gaps
                    .push(format!("The clients of {user} are unknown: {why}."));
                found.unidentified.extend(
                    connected
                        .contains(user)
                        .then(|| format!("a client of {user}")),
                );
            }
        }
    }
    holders.sort_by_key(|it| (it.name(), !it.is_connected));
    holders.dedup_by_key(|it| it.name());

    for holder in holders {
        let facts = match &holder.client {
            Ok(name) => Box::pin(observe_client(api, snapshot, name, limit))
                .await
                .map_err(|it| it.message),
            Err(_) => Err("it is no known pod".to_owned()),
        };
        match facts {
            Ok(facts) => {
                let checks = check_client(snapshot, &facts);
                if holder.is_connected || !ClientCheck::Service.has_fault_in(&checks) {
                    found.clients.push((facts, checks));
                }
            }
            Err(why) => {
                let name = holder.name();
                found
                    .gaps
                    .push(format!("Switch the client {name} yourself: {why}."));
                found
                    .unidentified
                    .extend(holder.is_connected.then_some(name));
            }
        }
    }
    Ok(found)
}

/// The switches that the API server would accept, and a sentence for each other Service of the clients.
pub async fn plan_services(
    servers: &Move<'_>,
    is_gitops_paused: bool,
) -> (Vec<ServiceSwitch>, Vec<String>) {
    let Move { source, target, .. } = *servers;
    let pod = target.pod(servers.target_server);
    let (old, new, domain) = tokio::join!(
        read_routes(&source.api, &source.snapshot.target.namespace),
        read_routes(&target.api, &target.snapshot.target.namespace),
        read_service_domain(&target.api, &pod, servers.pod_timeout),
    );
    let request = ServiceSwitchRequest {
        source: (&source.snapshot, &old),
        target: (&target.snapshot, &new),
        service_domain: domain.as_deref(),
        is_gitops_paused,
    };
    let (mut switches, mut refusals) = (Vec::new(), Vec::new());
    for planned in request.plan() {
        let (name, why) = match planned {
            Ok(switch) => match patch_service(&source.api.dry_run(), source, &switch).await {
                Ok(()) => {
                    switches.push(switch);
                    continue;
                }
                Err(why) => (switch.name, why.to_string()),
            },
            Err(refusal) => refusal,
        };
        refusals.push(format!("Service {name} is not switched: {why}."));
    }
    (switches, refusals)
}

async fn patch_service(
    api: &Api,
    source: &Side,
    switch: &ServiceSwitch,
) -> Result<(), ChangeFailure> {
    let namespace = &source.snapshot.target.namespace;
    apply_json_patch(
        api,
        ResourceKind::Services,
        namespace,
        &switch.name,
        &switch.patch,
    )
    .await
    .map(drop)
}

/// Returns a sentence for each Service that may still lead to the source.
pub async fn switch_services(source: &Side, switches: &[ServiceSwitch]) -> Vec<String> {
    let patches = switches.iter().map(async |switch| {
        let why = patch_service(&source.api, source, switch).await.err()?;
        Some(format!("Service {} was NOT switched: {why}.", switch.name))
    });
    join_all(patches).await.into_iter().flatten().collect()
}

/// A client that has reconnected before its node knew of the switch would stay with the source.
pub async fn disconnect_late_clients(pauses: &Pauses<'_>) {
    for _ in 0..DISCONNECTIONS.0 {
        tokio::time::sleep(DISCONNECTIONS.1).await;
        // The stop of the source disconnects them, too.
        join_all(pauses.of_source.iter().map(Lease::disconnect_clients)).await;
    }
}
