//! Finds the clients of one side of a move.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::client_access::{ClientCheck, check_client};
use diagnose::report::check::Check;
use model::client_access::ClientFacts;
use model::failure::Failure;
use observe::copy::ComparedServer;
use observe::inspect::client_access::application::observe_client;
use observe::inspect::client_access::password_holders::find_password_holders;

use super::{Side, unread};

/// The clients of further users are found only if they are connected.
const MAX_IDLE_USERS: usize = 20;

#[derive(Default)]
pub(super) struct FoundClients {
    /// Each with its checks on that side.
    pub clients: Vec<(ClientFacts, Vec<Check>)>,
    /// A sentence for each client or user that could not be read.
    pub gaps: Vec<String>,
}

impl FoundClients {
    pub fn names(&self) -> Vec<String> {
        self.clients
            .iter()
            .map(|it| it.0.name.to_string())
            .collect()
    }
}

pub(super) async fn find_clients(
    side: &Side<'_>,
    server: &mut ComparedServer,
    users: &BTreeSet<String>,
    limit: Duration,
) -> Result<FoundClients, Failure> {
    let (api, snapshot) = (&side.cluster.api, &side.snapshot);
    let connected = server.read_connected_users().await.map_err(unread)?;
    let (mut found, mut holders) = (FoundClients::default(), Vec::new());
    for (_, user) in users
        .iter()
        .enumerate()
        .filter(|(index, user)| *index < MAX_IDLE_USERS || connected.contains(user))
    {
        match Box::pin(find_password_holders(api, snapshot, user, None, &[])).await {
            Ok(of_user) => holders.extend(of_user),
            Err(why) => found
                .gaps
                .push(format!("The clients of {user} are unknown: {why}.")),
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
            Err(why) => found.gaps.push(format!(
                "Switch the client {} yourself: {why}.",
                holder.name()
            )),
        }
    }
    Ok(found)
}
